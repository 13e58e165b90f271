//! The addresses of a development cluster that other hosts reach, and the secret of its admin address.
//!
//! The peer ports stay on loopback. A forwarded port can make any client look local, so no client is an operator by its address.

use std::io::Write as _;
use std::path::Path;

use anyhow::Context as _;
use settings::translation::{LOOPBACK_HOST, host_of, is_any};

use crate::commands::common::dev_defaults::CREDENTIALS;
use crate::commands::config::init::password;
use crate::config::{ADMIN, Port};

/// The values of `--host` and `--advertise`.
pub(super) struct Exposure {
    /// The host on which the ports listen.
    pub(super) listen: String,
    /// The host that clients are told.
    pub(super) advertised: String,
}

pub(super) fn parse_host(text: &str) -> Result<String, &'static str> {
    host_of(text).ok_or("use a host name or an IP address without a port, such as 0.0.0.0")
}

impl Exposure {
    pub(super) fn new(listen: String, advertised: Option<String>) -> Exposure {
        // A container's runtime makes this name known to the other containers of its network.
        let machine =
            || std::fs::read_to_string("/proc/sys/kernel/hostname").ok().and_then(|name| host_of(name.trim()));
        let usual =
            || if is_any(&listen) { machine().unwrap_or_else(|| "localhost".to_owned()) } else { listen.clone() };
        Exposure { advertised: advertised.unwrap_or_else(usual), listen }
    }

    /// The address of a port in the list of members, and the one on which it listens. The first member has the standard port.
    pub(super) fn addresses(&self, port: Port, place: u16) -> [String; 2] {
        let own = if is_any(&self.listen) { LOOPBACK_HOST } else { &self.listen };
        // Members and commands ask the admin address, also where the advertised name leads elsewhere.
        let listed = if port.name == ADMIN { own } else { &self.advertised };
        [listed, &self.listen].map(|host| format!("{host}:{}", port.standard() + place))
    }

    /// The keys that close the admin address.
    pub(super) fn settings(&self) -> [(&'static str, &str); 3] {
        [("admin.operators_file", CREDENTIALS), ("admin.anonymous_role", "monitor"), ("admin.hosts", &self.advertised)]
    }

    pub(super) fn warning(&self) -> String {
        format!(
            "warning: by default the protocols' ports on {} have no login and no TLS. Each client that reaches one can read and \
             change its data. Use this cluster only for tests.",
            self.listen
        )
    }
}

/// Gives the folder an operator with a random password, unless it has one. Only the owner can read the file.
pub(super) fn write_credentials(folder: &Path) -> anyhow::Result<()> {
    let path = folder.join(CREDENTIALS);
    if path.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    let line = format!("operator:{}\n", password()?);
    let written =
        crate::commands::common::output_file::create(&path).and_then(|mut file| file.write_all(line.as_bytes()));
    written.with_context(|| format!("cannot write {}", path.display()))
}
