//! `conclave config from-etcd`: an etcd member's flags, its environment or its configuration file as one of our
//! configurations. What has a counterpart is translated, everything else is named with what takes its place or why there is
//! none. It starts nothing and connects to nothing.

mod addresses;
pub(crate) mod command_line;
mod encryption;
mod flags;
mod sources;
#[cfg(test)]
mod tests;
mod variables;
mod yaml;

use flags::FLAGS;
use flags::Translation::{Choice, Count, Elsewhere, Milliseconds, Needless, No, Restriction, Seconds, Span, Tokens};
use plumbing::duration::go_milliseconds;
use settings::translation::{
    Document, REQUEST_BYTES_MAX, Schema, SourceSetting, SourceSettings, raise_request_limits, whole, yes_or_no,
};

use crate::TokenKind;

/// Convert etcd flags (after `--`) to a Conclave configuration; lists unsupported settings
#[derive(Default, clap::Parser)]
#[command(name = "from-etcd")]
pub(crate) struct Arguments {
    /// File with ETCD_ variables, as systemd, docker and shells read it; `-` for the environment of this process
    #[arg(long, value_name = "FILE")]
    environment: Option<String>,
    /// Host name or address of this member, if its URLs have 0.0.0.0
    #[arg(long)]
    host: Option<String>,
    /// ID of this member in `conclave member list`, if it replaces a removed member
    #[arg(long)]
    id: Option<u64>,
    /// Data folder of the member, such as /var/lib/conclave [default: `conclave` in etcd's data folder]
    #[arg(long, value_name = "DIR")]
    data: Option<String>,
    /// Run beside etcd for `conclave import follow`: use another peer port, and keep the client port closed until the switch
    #[arg(long)]
    live: bool,
    /// The flags of `etcd`. They override variables. The file of --config-file is read
    #[arg(last = true)]
    flags: Vec<String>,
}

/// The configuration in TOML, with comments on what is not as before.
pub(crate) fn translate(arguments: &Arguments, schema: &dyn Schema) -> Result<String, String> {
    let settings = &sources::gather(arguments.environment.as_deref(), &arguments.flags)?;
    let mut document = Document::new(schema, settings);
    for (name, setting) in settings.iter() {
        single(name, setting, &mut document);
    }
    timing(settings, &mut document);
    quota(settings, &mut document);
    history(settings, &mut document);
    requests(settings, &mut document);
    encryption::clients(settings, &mut document);
    encryption::peers(settings, &mut document);
    addresses::translate(settings, arguments, &mut document);
    if arguments.live {
        document.await_import("etcd");
    }
    // Tools such as kubeadm change members with a client certificate alone.
    document.put("etcd.member_changes", "true");
    document.finish()
}

/// What one flag says by itself.
fn single(name: &str, setting: &SourceSetting, document: &mut Document<'_>) {
    let value = setting.value.as_str();
    let Some((_, translation)) = FLAGS.iter().find(|(known, _)| *known == name) else {
        return document.remarks.push(format!("{}: ignored, because it is not an etcd flag", setting.named()));
    };

    match translation {
        Elsewhere => {}
        Needless(reason) => document.note_needless(name, reason),
        No(reason) => document.remark(setting, reason),
        Restriction(reason) => {
            if yes_or_no(value) != Some(false) && value != "*" {
                document
                    .refuse(setting, &format!("{reason}. To continue without this restriction, remove the setting"));
            }
        }
        Choice(key, most) => match number(setting, document) {
            Some(number) if (4..=*most).contains(&number) => document.set(key, &number.to_string(), setting),
            Some(_) => document.remark(setting, "out of range, so the default is used, as in etcd"),
            None => {}
        },
        Count(key) => {
            if let Some(number) = number(setting, document) {
                document.set(key, &number.to_string(), setting);
            }
        }
        Milliseconds(key) | Seconds(key) => {
            let unit = if matches!(translation, Seconds(_)) { "s" } else { "ms" };
            if let Some(number) = number(setting, document) {
                document.set(key, &format!("{number}{unit}"), setting);
            }
        }
        Span(key) => match span(setting, document) {
            Some(0) => {
                document.remark(setting, "0 turns this off in etcd. Conclave cannot turn it off and uses its default");
            }
            Some(span) => document.set(key, &format!("{span}ms"), setting),
            None => {}
        },
        Tokens => match TokenKind::parse(value) {
            Ok(_) => document.set("etcd.tokens", value, setting),
            Err(error) => document.refuse(setting, &error.to_string()),
        },
    }
}

/// A number without a sign.
fn number(setting: &SourceSetting, document: &mut Document<'_>) -> Option<u64> {
    let number = whole(&setting.value).and_then(|number| u64::try_from(number).ok());
    if number.is_none() {
        document.refuse(setting, "must be a whole number, 0 or more");
    }
    number
}

/// A span in milliseconds. In the configuration file a plain number counts nanoseconds.
fn span(setting: &SourceSetting, document: &mut Document<'_>) -> Option<u64> {
    let is_in_file = !setting.place.is_empty() && !setting.name.to_uppercase().starts_with("ETCD_");
    let nanoseconds = || if is_in_file { setting.value.parse::<u64>().ok() } else { None };
    let span = go_milliseconds(&setting.value).or_else(|| nanoseconds().map(|number| number.div_ceil(1_000_000)));
    if span.is_none() {
        document.refuse(setting, "must be a duration with a unit, such as 1h30m or 500ms");
    }
    span
}

/// One election timeout there, for ever; here it is drawn between two. It also says how short a lease may be and how long a
/// request may take.
fn timing(settings: &SourceSettings, document: &mut Document<'_>) {
    let election = settings.get("election-timeout");
    let heartbeat = settings.get("heartbeat-interval");
    let Some(because) = election.or(heartbeat) else { return };
    let Some(timeout) = election.map_or(Some(1000), |setting| number(setting, document)) else { return };
    let interval =
        heartbeat.map_or(Some(100), |setting| whole(&setting.value).and_then(|value| u64::try_from(value).ok()));
    if interval.is_some_and(|interval| interval.saturating_mul(5) > timeout) {
        return document
            .refuse(because, "--election-timeout must be at least 5 times --heartbeat-interval, as in etcd");
    }
    document.set("timing.election_min", &format!("{timeout}ms"), because);
    document.put("timing.election_max", &format!("{}ms", timeout.saturating_mul(2)));
    document.put("etcd.lease_min_ttl_seconds", &timeout.saturating_mul(3).div_ceil(2000).to_string());
    document.put("limits.request_timeout", &format!("{}ms", timeout.saturating_mul(2).saturating_add(5000)));
    if heartbeat.is_none() {
        document.put("timing.heartbeat", "100ms");
    }
}

/// A file's size there, live rows here; here a warning comes before the refusal. There 0 is the default, and less than 0 is no
/// quota.
fn quota(settings: &SourceSettings, document: &mut Document<'_>) {
    let Some(setting) = settings.get("quota-backend-bytes") else { return };
    match whole(&setting.value) {
        None => document.refuse(setting, "must be a whole number of bytes"),
        Some(0) => {}
        Some(bytes) => {
            let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
            document.set("quota.hard_bytes", &bytes.to_string(), setting);
            document.put("quota.soft_bytes", &(bytes / 4 * 3).to_string());
        }
    }
}

/// There, what is older is compacted, by hours if no unit is given, or all but so many revisions, looked at every five minutes. 0
/// is never.
fn history(settings: &SourceSettings, document: &mut Document<'_>) {
    let Some(setting) = settings.get("auto-compaction-retention") else { return };
    let mode = settings.value("auto-compaction-mode").unwrap_or("periodic").to_lowercase();
    let number = setting.value.parse::<u64>().ok();
    if mode == "periodic" || number == Some(0) {
        document.remark(setting, "history is also compacted beyond limits.history_revisions and limits.history_bytes");
    }

    match (mode.as_str(), number) {
        ("periodic" | "revision", Some(0)) => {}
        ("revision", Some(revisions)) => {
            // Here the older half goes at the limit, and what is written between two looks stays there.
            let kept = revisions.saturating_mul(2).max(node::Limits::default().history_revisions as u64);
            document.set("limits.history_revisions", &kept.to_string(), setting);
            document.remark(
                setting,
                "limits.history_revisions is at least twice this number, because Conclave compacts the older half at once",
            );
        }
        ("revision", None) => document.refuse(setting, "must be a whole number of revisions"),
        ("periodic", Some(hours)) => {
            document.set("limits.history_age", &format!("{}ms", hours.saturating_mul(3_600_000)), setting);
        }
        ("periodic", None) => {
            if let Some(age) = span(setting, document) {
                document.set("limits.history_age", &format!("{age}ms"), setting);
            }
        }
        _ => document.problems.push(format!("--auto-compaction-mode={mode}: must be `periodic` or `revision`")),
    }
}

/// One limit for a request there; here what it goes through must have room for it as well.
fn requests(settings: &SourceSettings, document: &mut Document<'_>) {
    let Some(setting) = settings.get("max-request-bytes") else { return };
    let Some(bytes) = number(setting, document) else { return };
    if bytes > REQUEST_BYTES_MAX {
        document.remark(setting, &format!("the maximum request size is {REQUEST_BYTES_MAX} bytes"));
    }
    let bytes = bytes.min(REQUEST_BYTES_MAX);
    document.set("etcd.max_request_bytes", &bytes.to_string(), setting);
    raise_request_limits(document, bytes);
    // What was written must be readable, with what stands beside it.
    document.raise("etcd.max_txn_answer_bytes", bytes * 4);
    document.raise("etcd.max_gateway_answer_bytes", bytes * 4);
}
