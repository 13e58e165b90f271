//! The sections of `INFO` that every port has.

use bytes::Bytes;

use super::{Mode, Server};
use crate::Value;

/// The version of Redis whose commands and errors the server follows. Libraries choose their features by it.
pub const REDIS_VERSION: &str = "7.4.0";

impl Server {
    /// The sections `Server`, `Clients` and `Stats`. An empty line follows each.
    #[must_use]
    pub fn info(&self, mode: Mode, blocked_clients: usize) -> String {
        let counts = self.counts();
        let uptime = self.started.elapsed().as_secs();
        let lines = [
            "# Server".to_owned(),
            format!("redis_version:{REDIS_VERSION}"),
            format!("conclave_version:{}", env!("CARGO_PKG_VERSION")),
            format!("redis_mode:{}", mode.word()),
            format!("uptime_in_seconds:{uptime}"),
            format!("uptime_in_days:{}", uptime / 86_400),
            "\r\n# Clients".to_owned(),
            format!("connected_clients:{}", self.client_count()),
            format!("blocked_clients:{blocked_clients}"),
            "\r\n# Stats".to_owned(),
            format!("total_commands_processed:{}", counts.commands),
            format!("total_error_replies:{}", counts.errors),
            format!("acl_access_denied_auth:{}", counts.failed_logins),
            "\r\n".to_owned(),
        ];
        lines.join("\r\n")
    }
}

/// The reply to `INFO` with these arguments. `info` has all sections, each below a line `# Name`.
#[must_use]
pub fn select_sections(info: &str, names: &[Bytes]) -> Value {
    let is_named = |section: &str| names.iter().any(|name| name.eq_ignore_ascii_case(section.as_bytes()));
    let wants_all = names.is_empty() || ["all", "default", "everything"].into_iter().any(is_named);
    let mut text = String::new();
    let mut is_shown = false;
    for line in info.lines().filter(|line| !line.is_empty()) {
        if let Some(section) = line.strip_prefix("# ") {
            is_shown = wants_all || is_named(section);
            if is_shown && !text.is_empty() {
                text.push_str("\r\n");
            }
        }
        if is_shown {
            text.extend([line, "\r\n"]);
        }
    }
    Value::Verbatim(text.into())
}
