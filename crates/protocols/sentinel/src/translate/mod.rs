//! Translation of `sentinel.conf` for `conclave config from-sentinel`: a member's configuration, or the commands that add its sets.
//! Each directive is translated, refused, or named in a remark. It starts nothing and connects to nothing.

mod encryption;
mod file;
mod members;
mod sets;
#[cfg(test)]
mod tests;
mod users;

use std::collections::BTreeSet;
use std::path::PathBuf;

use settings::translation::{Document, Schema, SourceSettings, yes_or_no};

use self::file::Line;
use crate::settings::PROTOCOL_NAME as NAME;

/// Directives with one value that the translation reads.
const SINGLE: [&str; 15] = [
    "maxclients",
    "port",
    "protected-mode",
    "requirepass",
    "sentinel announce-ip",
    "sentinel announce-port",
    "tls-auth-clients",
    "tls-ca-cert-dir",
    "tls-ca-cert-file",
    "tls-cert-file",
    "tls-client-cert-file",
    "tls-client-key-file",
    "tls-key-file",
    "tls-port",
    "tls-replication",
];

/// Directives that are read from their lines.
const READ_ELSEWHERE: [&str; 4] = ["bind", "dir", "sentinel known-sentinel", "user"];

/// Directives that have no effect, by the reason.
const NEEDLESS: [(&str, &[&str]); 5] = [
    ("a member runs in the foreground", &["daemonize", "pidfile", "supervised"]),
    ("a member logs to standard error", &["logfile", "loglevel", "syslog-enabled", "syslog-facility", "syslog-ident"]),
    ("the members elect their leader by Raft", &["sentinel current-epoch", "sentinel leader-epoch", "sentinel myid"]),
    (
        "the servers and the running Sentinels tell it",
        &["sentinel config-epoch", "sentinel known-replica", "sentinel known-slave"],
    ),
    ("members always accept host names", &["sentinel announce-hostnames", "sentinel resolve-hostnames"]),
];

/// Other directives without a counterpart, by their remark.
const REMARKS: [(&str, &[&str]); 3] = [
    ("not supported: set peers.tls_* to protect members.peer", &["sentinel sentinel-pass", "sentinel sentinel-user"]),
    ("not supported: members listen only on TCP", &["unixsocket", "unixsocketperm"]),
    (
        "not supported: members offer TLS 1.2 and 1.3 with the cipher suites of rustls",
        &["tls-ciphers", "tls-ciphersuites", "tls-protocols"],
    ),
];

/// Convert the file of a Redis or Valkey Sentinel to a Conclave configuration; lists unsupported settings
#[derive(clap::Parser)]
#[command(name = "from-sentinel")]
pub(crate) struct Arguments {
    /// The sentinel.conf of this machine, and copies of included files that are not at their place
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Print the commands that add the file's sets instead, for redis-cli. They contain the servers' passwords
    #[arg(long)]
    sets: bool,
    /// Hosts of all members, separated by commas [default: those of the Sentinels]
    #[arg(long, value_delimiter = ',', requires = "host")]
    members: Vec<String>,
    /// Host name or address of this member [default: announce-ip, or the address of bind]
    #[arg(long)]
    host: Option<String>,
    /// Port for clients, if the Sentinel keeps its own during the move [default: that of the Sentinel]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
}

/// The translation of the files of one Sentinel.
pub(crate) fn translate(arguments: &Arguments, schema: &dyn Schema) -> Result<String, String> {
    let lines = file::read(&arguments.files)?;
    let sets = sets::read(&lines)?;
    if arguments.sets {
        return sets::commands(&sets);
    }

    let mut settings = SourceSettings::default();
    for line in lines.iter().filter(|line| SINGLE.contains(&line.name.as_str())) {
        settings.insert(&line.name, line.single()?);
    }

    let mut document = Document::new(schema, &settings);
    NAME.clone_into(&mut document.ensemble);
    "/var/lib/conclave".clone_into(&mut document.data);

    let has_password = users::translate(&lines, &settings, &mut document)?;
    members::translate(&lines, &settings, arguments, has_password, &mut document)?;
    encryption::translate(&lines, &settings, &mut document)?;

    let has_remote_peers =
        document.members.len() > 1 && document.members.iter().any(|member| !member.peer.is_loopback());
    if has_password && has_remote_peers && !document.has("peers.tls_certificate") {
        document.require_peer_tls("The Sentinels demanded a password of each other");
    }

    if let Some(setting) = settings.get("maxclients") {
        document.set("sentinel.connections", &setting.value, setting);
    }

    sets::describe(&sets, &schema.default_value("sentinel.lock_set"), &mut document);
    name_the_others(&lines, &mut document);
    document.finish()
}

/// Gives each directive that is not translated one remark, at its first line.
fn name_the_others(lines: &[Line], document: &mut Document<'_>) {
    let mut seen: BTreeSet<&str> = SINGLE.into_iter().chain(READ_ELSEWHERE).chain(sets::DIRECTIVES).collect();
    for line in lines {
        let is_of_sentinel = line.arguments.first().is_some_and(|command| command.eq_ignore_ascii_case(b"sentinel"));
        if line.name == "rename-command" && is_of_sentinel {
            let problem = "members cannot rename SENTINEL. Remove the line, and protect the port with a password";
            document.problems.push(format!("{}: {problem}", line.named()));
        } else if seen.insert(&line.name) {
            let find = |table: &[(&'static str, &[&str])]| {
                table.iter().find(|(_, names)| names.contains(&line.name.as_str())).map(|(text, _)| *text)
            };
            if let Some(reason) = find(&NEEDLESS) {
                document.note_needless(&line.name, reason);
            } else {
                let remark = find(&REMARKS).unwrap_or("ignored: members have no such setting");
                document.remarks.push(format!("{}: {remark}", line.named()));
            }
        }
    }
}

/// A directive with `yes` or `no`, which is off by default.
fn is_yes(settings: &SourceSettings, name: &str) -> Result<bool, String> {
    let Some(setting) = settings.get(name) else { return Ok(false) };
    yes_or_no(&setting.value).ok_or_else(|| format!("{}: must be yes or no", setting.shown()))
}
