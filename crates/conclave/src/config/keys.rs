//! The table of keys: each key of the configuration, once. The keys of protocols follow from their descriptions. Knows values
//! and the structure they fill, no file.

mod addresses;
mod backup;
mod console;
mod peers;
pub(super) mod quotas;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use settings::{
    GIB, KIB, KeyDescription, Kind, LEAST_MEMORY_BYTES, MIB, Number, Presence, SettingKey, key, milliseconds, seconds,
};

use super::{Configuration, Member};
use crate::protocols::components;

/// A structure that a file fills key by key. Names of keys come from [`Keyed::keys`].
pub(crate) trait Keyed: Default {
    /// All keys, in the order of the reference.
    fn keys() -> &'static [KeyDescription];

    /// Reads `text` as the value of a key. The error does not name the key.
    fn read(&mut self, name: &str, text: &str) -> Result<(), String>;

    /// The present value of a key.
    fn show(&self, name: &str) -> String;

    /// The key with this name or older name, in any letter case.
    fn find(name: &str) -> Option<&'static KeyDescription> {
        Self::keys().iter().find(|key| key.names().any(|known| known.eq_ignore_ascii_case(name)))
    }
}

impl Keyed for Member {
    fn keys() -> &'static [KeyDescription] {
        static KEYS: LazyLock<Vec<KeyDescription>> =
            LazyLock::new(|| addresses::MEMBER.iter().map(SettingKey::describe).collect());
        &KEYS
    }

    fn read(&mut self, name: &str, text: &str) -> Result<(), String> {
        named(addresses::MEMBER.iter(), name).expect(FROM_TABLE).kind.read(self, text)
    }

    fn show(&self, name: &str) -> String {
        named(addresses::MEMBER.iter(), name).expect(FROM_TABLE).kind.show(&mut self.clone())
    }
}

impl Keyed for Configuration {
    fn keys() -> &'static [KeyDescription] {
        static KEYS: LazyLock<Vec<KeyDescription>> = LazyLock::new(|| {
            let protocols = components().into_iter().flat_map(|component| component.settings().keys());
            let quotas = quotas::KEYS.iter().map(SettingKey::describe);
            program().map(SettingKey::describe).chain(protocols).chain(quotas).collect()
        });
        &KEYS
    }

    fn read(&mut self, name: &str, text: &str) -> Result<(), String> {
        self.stated.insert(name.to_owned());
        if let Some(key) = named(quotas::KEYS.iter(), name) {
            return key.kind.read(self.quotas.entry(key.name).or_default(), text);
        }
        match named(program(), name) {
            Some(key) => key.kind.read(self, text),
            None => self.protocols.holding_mut(name).read(name, text),
        }
    }

    fn show(&self, name: &str) -> String {
        if let Some(key) = named(quotas::KEYS.iter(), name) {
            return key.kind.show(&mut self.quotas.get(name).copied().flatten());
        }
        match named(program(), name) {
            Some(key) => key.kind.show(&mut self.clone()),
            None => self.protocols.holding(name).show(name),
        }
    }
}

const FROM_TABLE: &str = "the caller took the name from the table";

fn named<T: 'static>(
    mut keys: impl Iterator<Item = &'static SettingKey<T>>,
    name: &str,
) -> Option<&'static SettingKey<T>> {
    keys.find(|key| key.is_named(name))
}

/// The program's own keys. Those of protocols follow them.
fn program() -> impl Iterator<Item = &'static SettingKey<Configuration>> {
    let sections = [LIMITS, peers::KEYS, backup::KEYS, console::KEYS];
    GENERAL.iter().chain(addresses::LISTEN.iter()).chain(sections.into_iter().flatten())
}

const GENERAL: &[SettingKey<Configuration>] = &[
    key(
        "ensemble",
        Kind::Text(|c| &mut c.ensemble),
        Presence::Common,
        "Name of the ensemble (cluster), the same on all members. Members of different ensembles refuse each other.",
    ),
    key("member", Kind::Text(|c| &mut c.member), Presence::Own, "Name of this member, as under `[[members]]`."),
    key(
        "data",
        Kind::Folder(|c| &mut c.data),
        Presence::Own,
        "Data folder. Relative paths start at the folder of the configuration file.",
    ),
    key(
        "join",
        Kind::Flag(|c| &mut c.join),
        Presence::OwnDefault,
        "This member joins an existing ensemble: with an empty data folder it waits for `conclave member add`. The line may stay.",
    ),
    key(
        "first_revision",
        Kind::Count(Number::Wide(|c| &mut c.first_revision), 0, 1 << 62),
        Presence::Default,
        "First revision (ZooKeeper: zxid) of a new cluster, the same on all founding members. Ignored once a member has data.",
    ),
];

const LIMITS: &[SettingKey<Configuration>] = &[
    key(
        "bootstrap.wait",
        Kind::Time(|c| &mut c.limits.bootstrap_wait, seconds(0), seconds(86_400)),
        Presence::Default,
        "Time for which members without data wait for all listed members. Then a majority bootstraps a new cluster without the others.",
    ),
    key(
        "bootstrap.require_all",
        Kind::Flag(|c| &mut c.limits.bootstrap_requires_all),
        Presence::Default,
        "A new cluster is bootstrapped only after all listed members have answered. Emptied members then wait for those with data.",
    ),
    key(
        "admin.hosts",
        Kind::OptionalText(|c| &mut c.admin_hosts),
        Presence::Default,
        "Further host names of the admin address, separated by commas. Under any other name it serves only health and metrics.",
    ),
    key(
        "admin.anonymous_role",
        Kind::Choice(
            |c| c.anonymous_role.map_or("auto", admin::Role::name),
            |c, word| c.anonymous_role = admin::Role::ALL.into_iter().find(|role| role.name() == word),
            &["auto", "monitor", "reader", "operator"],
        ),
        Presence::Default,
        "Role of clients of the admin address without a member's certificate. `auto` is `monitor` if members require TLS, else \
         `operator`.",
    ),
    key(
        "timing.heartbeat",
        Kind::Time(|c| &mut c.timing.heartbeat, milliseconds(5), seconds(10)),
        Presence::Default,
        "Interval of the leader's heartbeats. Use about the longest round trip between members.",
    ),
    key(
        "timing.election_min",
        Kind::Time(|c| &mut c.timing.election_min, milliseconds(20), seconds(60)),
        Presence::Default,
        "Minimum election timeout. Use several heartbeats, so that one late packet causes no election.",
    ),
    key(
        "timing.election_max",
        Kind::Time(|c| &mut c.timing.election_max, milliseconds(40), seconds(120)),
        Presence::Default,
        "Maximum election timeout. Each member picks a random value between both.",
    ),
    key(
        "limits.memory_bytes",
        Kind::OptionalBytes(|c| &mut c.memory_bytes, LEAST_MEMORY_BYTES, 1024 * GIB, "no limit"),
        Presence::Default,
        "Memory of the whole process, the same on all members. The defaults of the quota and of other limits follow from it.",
    ),
    key(
        "limits.threads",
        Kind::Count(Number::Word(|c| &mut c.clients.threads), 1, 1024),
        Presence::Default,
        "Maximum number of threads for the connections of each protocol, and for those of peers. None has more than the machine has cores.",
    ),
    key(
        "limits.request_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.limits.request_bytes), 64 * KIB, 64 * MIB),
        Presence::Default,
        "Maximum size of a request. Larger ones are refused.",
    ),
    key(
        "limits.request_timeout",
        Kind::Time(|c| &mut c.limits.request_timeout, milliseconds(100), seconds(600)),
        Presence::Default,
        "Timeout of a request, including the wait for a leader.",
    ),
    key(
        "limits.slow_request",
        Kind::Time(|c| &mut c.limits.slow_request, seconds(0), seconds(600)),
        Presence::Default,
        "A request that takes this long is slow. Each member lists its 256 slowest requests of the last hour.",
    ),
    key(
        "limits.queue_items",
        Kind::Count(Number::Word(|c| &mut c.limits.queue_items), 16, 16_777_216),
        Presence::Default,
        "Maximum number of queued requests. Further requests get `too many requests`.",
    ),
    key(
        "limits.queue_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.limits.queue_bytes), MIB, 64 * GIB),
        Presence::Default,
        "Maximum size of all queued requests. Further requests get `too many requests`.",
    ),
    key(
        "limits.client_memory_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.limits.client_memory_bytes), MIB, 1024 * GIB),
        Presence::Default,
        "Memory for the requests, answers and watches of all clients. At the limit the member stops reading, or refuses requests.",
    ),
    key(
        "limits.client_connections",
        Kind::Count(Number::Word(|c| &mut c.clients.connections), 16, 16_777_216),
        Presence::Default,
        "Maximum number of connections of all protocols. One protocol gets at most 13/16 of it. The limit on open files can lower it.",
    ),
    key(
        "limits.first_byte_timeout",
        Kind::Time(|c| &mut c.clients.first_byte_timeout, milliseconds(100), seconds(86_400)),
        Presence::Default,
        "Time in which a new connection must send its first byte. On the admin address also the time for each HTTP head and body.",
    ),
    key(
        "limits.step_rows",
        Kind::Count(Number::Word(|c| &mut c.limits.step_rows), 16, 16_777_216),
        Presence::Default,
        "Number of rows that the leader reads or writes for one request before other requests get a turn.",
    ),
    key(
        "limits.uncommitted_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.limits.uncommitted_bytes), MIB, 16 * GIB),
        Presence::Default,
        "Maximum size of uncommitted changes on the leader. Further requests wait in the queue.",
    ),
    key(
        "limits.entries_in_flight",
        Kind::Count(Number::Word(|c| &mut c.limits.entries_in_flight), 1, 65_536),
        Presence::Default,
        "Number of uncommitted entries from which on small requests wait and share the next entry. A distant quorum or a slow disk gets more.",
    ),
    key(
        "limits.entry_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.limits.entry_bytes), 64 * KIB, 64 * MIB),
        Presence::Default,
        "Size up to which requests are batched into one log entry.",
    ),
    key(
        "limits.change_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.limits.change_bytes), 64 * KIB, 64 * MIB),
        Presence::Default,
        "Maximum size of the changes that one request makes. A request with more is refused.",
    ),
    key(
        "limits.peer_queue_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.limits.peer_queue_bytes), MIB, 16 * GIB),
        Presence::Default,
        "Maximum size of queued messages for one peer. Beyond it the member reconnects.",
    ),
    key(
        "limits.history_bytes",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.history_bytes), MIB, 1024 * GIB),
        Presence::Default,
        "Maximum size of the old revisions of each protocol. Beyond it the older half is compacted. Unless a file sets this key or \
         `limits.history_revisions`, a protocol whose clients read no old revisions keeps at most 16MiB.",
    ),
    key(
        "limits.history_revisions",
        Kind::Count(Number::Word(|c| &mut c.limits.history_revisions), 100, 1_000_000_000),
        Presence::Default,
        "Maximum number of old revisions of each protocol. Beyond it the older half is compacted.",
    ),
    key(
        "limits.history_age",
        Kind::Time(|c| &mut c.limits.history_age, seconds(0), seconds(10 * 365 * 86_400)),
        Presence::Default,
        "Maximum age of old revisions. Older ones are compacted. 0 means no limit.",
    ),
    key(
        "limits.decision_records",
        Kind::Count(Number::Word(|c| &mut c.limits.decision_records), 1, 100_000),
        Presence::Default,
        "Number of decisions that each protocol keeps for `conclave why`, and of routine ones beside them.",
    ),
    key(
        "limits.mailbox_changes",
        Kind::Count(Number::Word(|c| &mut c.limits.mailbox_changes), 16, 16_777_216),
        Presence::Default,
        "Maximum number of queued events for a slow watcher. Beyond it the watcher catches up from history.",
    ),
    key(
        "limits.learners",
        Kind::Count(Number::Word(|c| &mut c.limits.learners), 1, 64),
        Presence::Default,
        "Maximum number of learners (members without a vote). New members are learners until they catch up.",
    ),
    key(
        "limits.segment_bytes",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.segment_bytes), MIB, GIB),
        Presence::Default,
        "Size of a log file. Log files are preallocated and reused.",
    ),
    key(
        "limits.reserve_segments",
        Kind::Count(Number::Word(|c| &mut c.limits.reserve_segments), 0, 64),
        Presence::Default,
        "Number of log files reserved for a full disk. Deletes and compaction use them until there is space again.",
    ),
    key(
        "limits.snapshot_log_bytes",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.snapshot_log_bytes), MIB, 1024 * GIB),
        Presence::Default,
        "Log size after which the member writes a snapshot and truncates the log.",
    ),
    key(
        "limits.catch_up_log_bytes",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.catch_up_log_bytes), 0, 1024 * GIB),
        Presence::Default,
        "Maximum size of further log that the leader keeps on disk for a member that catches up by a snapshot.",
    ),
    key(
        "limits.transfer_bytes_per_second",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.transfer_bytes_per_second), 0, 1024 * GIB),
        Presence::Default,
        "Rate limit for snapshots sent to other members. 0 means no limit.",
    ),
    key(
        "limits.scrub_bytes_per_second",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.scrub_bytes_per_second), 0, 1024 * GIB),
        Presence::Default,
        "Rate limit for checking files on disk. 0 means no limit.",
    ),
    key(
        "limits.scrub_interval",
        Kind::Time(|c| &mut c.limits.scrub_interval, seconds(0), seconds(365 * 86_400)),
        Presence::Default,
        "Interval between checks of all files on disk. 0 disables them.",
    ),
    key(
        "upgrade.settle",
        Kind::Time(|c| &mut c.limits.upgrade_settle, seconds(0), seconds(10 * 365 * 86_400)),
        Presence::Default,
        "Time for which all members must run the new version before an upgrade finishes by itself. Until then they can go back.",
    ),
    key(
        "quota.soft_bytes",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.quota_soft_bytes), 64 * KIB, 1024 * GIB),
        Presence::Default,
        "Size of all data above which the member warns (log, status and metrics).",
    ),
    key(
        "quota.hard_bytes",
        Kind::Bytes(Number::Wide(|c| &mut c.limits.quota_hard_bytes), 64 * KIB, 1024 * GIB),
        Presence::Default,
        "Maximum size of all data. Beyond it writes that add data are refused, except in protocols that hold less than a sixteenth of it. Deletes always work.",
    ),
];

/// Checks that `name = text` may be given to all members alike, and that its value would be accepted.
pub(crate) fn settable_on_all(name: &str, text: &str) -> Result<(), String> {
    let is_own = |key: &KeyDescription| matches!(key.presence, Presence::Own | Presence::Listen | Presence::OwnDefault);
    match Configuration::keys().iter().find(|key| key.names().any(|known| known == name)) {
        Some(key) if !is_own(key) => {
            Configuration::default().read(name, text).map_err(|problem| format!("{name} = {text:?} {problem}"))
        }
        None if Member::keys().iter().all(|key| key.name != name) => Err(unknown(name)),
        _ => Err(format!("{name} differs for each member and cannot be set for all")),
    }
}

/// `text` as a value of the key `name`, or the nearest one within its range; and whether it was within. The error does not name
/// the key.
pub(crate) fn clamped(name: &str, text: &str) -> Result<(String, bool), String> {
    if Configuration::keys().iter().flat_map(KeyDescription::names).all(|known| known != name) {
        return Err(unknown(name));
    }
    if let Some(key) = named(quotas::KEYS.iter(), name) {
        return key.kind.clamped(text);
    }
    let Some(key) = named(program(), name) else {
        return Configuration::default().protocols.holding(name).clamped(name, text);
    };
    let (value, is_within) = key.kind.clamped(text)?;
    key.kind.read(&mut Configuration::default(), &value)?;
    Ok((value, is_within))
}

/// What `configuration` says that may be alike on all members, where it differs from the defaults.
pub(crate) fn common(configuration: &Configuration) -> BTreeMap<String, String> {
    let (default, sizing) = (Configuration::default(), configuration.sizing_keys());
    let keys = Configuration::keys().iter().filter(|key| key.presence == Presence::Default);
    let values = keys.filter_map(|key| {
        let value = configuration.show(key.name);
        let differs =
            if sizing.contains(&key.name) { configuration.states(key.name) } else { value != default.show(key.name) };
        differs.then(|| (key.name.to_owned(), value))
    });
    values.collect()
}

/// The lines that state `values` in a configuration file, in the order of TOML: plain keys, then sections. Each value
/// must have passed [`settable_on_all`], or come from [`common`].
pub(crate) fn written(values: &BTreeMap<String, String>) -> Written {
    let mut written = Written::default();
    for (name, text) in values {
        let key = Configuration::find(name).expect("a value that passed has a known key");
        let value = if key.quoted { toml::Value::String(text.clone()).to_string() } else { text.trim().to_owned() };
        match name.split_once('.') {
            None => written.top.push_str(&format!("{name} = {value}\n")),
            Some((section, name)) => {
                let lines = written.sections.entry(section.to_owned()).or_default();
                lines.push_str(&format!("{name} = {value}\n"));
            }
        }
    }
    written
}

/// Values in the form of a configuration file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Written {
    /// The keys that stand before the first section.
    pub(crate) top: String,
    /// The lines of each section, by its name.
    pub(crate) sections: BTreeMap<String, String>,
}

/// What is said of a key that is not in the table.
pub(crate) fn unknown(name: &str) -> String {
    let known = Configuration::keys().iter().chain(Member::keys()).flat_map(KeyDescription::names);
    let nearest = known.min_by_key(|known| strsim::levenshtein(name, known)).expect("the table of keys is not empty");
    format!("unknown key {name:?}; did you mean {nearest:?}?")
}
