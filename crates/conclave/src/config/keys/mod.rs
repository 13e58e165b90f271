//! The table of keys: each key of the configuration, once. The keys of protocols follow from their descriptions. Knows values
//! and the structure they fill, no file.

mod access;
mod addresses;
mod backup;
mod console;
mod peers;
pub(super) mod quotas;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use settings::{GIB, KIB, KeyDescription, LEAST_MEMORY_BYTES, MIB, Mark, Presence, SettingKey, milliseconds, seconds};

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

    /// The key with this name, in any letter case.
    fn find(name: &str) -> Option<&'static KeyDescription> {
        Self::keys().iter().find(|key| key.name.eq_ignore_ascii_case(name))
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
            let protocols = components().into_iter().flat_map(|component| (component.settings)().keys());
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

impl Configuration {
    /// Whether the key with this name declares a property. An unknown key has none.
    pub(crate) fn is_marked(name: &str, mark: Mark) -> bool {
        Configuration::find(name).is_some_and(|key| key.has(mark))
    }

    /// Whether the value of a key has addresses on which the member listens.
    pub(crate) fn is_listen_key(name: &str) -> bool {
        Configuration::find(name).is_some_and(|key| key.presence == Presence::Listen || key.has(Mark::Listen))
    }
}

const FROM_TABLE: &str = "the caller took the name from the table";

fn named<T: 'static>(
    mut keys: impl Iterator<Item = &'static SettingKey<T>>,
    name: &str,
) -> Option<&'static SettingKey<T>> {
    keys.find(|key| key.name == name)
}

/// The program's own keys. Those of protocols follow them.
fn program() -> impl Iterator<Item = &'static SettingKey<Configuration>> {
    let sections =
        [START, access::CHOICES, access::KEYS, LIMITS, peers::KEYS, backup::KEYS, console::MODE, console::KEYS];
    GENERAL.iter().chain(addresses::LISTEN.iter()).chain(sections.into_iter().flatten())
}

const GENERAL: &[SettingKey<Configuration>] = settings::keys! {
    /// Name of the cluster, the same on all members. Members of different clusters refuse each other.
    "ensemble": ensemble => Text, Common;
    /// Name of this member, as under `[[members]]`.
    "member": member => Text, Own;
    /// Data folder. Relative paths start at the folder of the configuration file.
    "data": data => Folder, Own;
    /// This member joins an existing cluster: with an empty data folder it waits for `conclave member add`. The line may stay.
    "join": join => Flag, OwnDefault;
    /// First revision (ZooKeeper: zxid) of a new cluster, the same on all founding members. Ignored once a member has data.
    "first_revision": first_revision => Count(0, 1 << 62) [Local];
};

const START: &[SettingKey<Configuration>] = settings::keys! {
    /// Time after which members without data log which listed members have not answered.
    "bootstrap.wait": limits.bootstrap_wait => Time(seconds(0), seconds(86_400));
    /// A new cluster waits for all listed members, because a silent one may have data. With false, a majority begins after `bootstrap.wait`.
    "bootstrap.require_all": limits.bootstrap_requires_all => Flag;
    /// Members without data bootstrap a new cluster although `backup.folder` or `backup.url` holds a backup, or cannot be read.
    "bootstrap.ignore_backup": backup_keys.ignored_at_bootstrap => Flag;
    /// A member with an empty data folder asks the leader to add it, and to remove a lost member with its ID. Implies `bootstrap.require_all`.
    "membership.auto_join": limits.auto_join => Flag;
    /// Time without an answer from a member, after which the leader replaces it by an empty member with its ID.
    "membership.replace_after": limits.replace_after => Time(seconds(1), seconds(86_400));
    /// Further host names of the admin address, separated by commas. Under any other name it serves only health and metrics.
    "admin.hosts": admin_hosts => OptionalText;
};

const LIMITS: &[SettingKey<Configuration>] = settings::keys! {
    /// Interval of the leader's heartbeats. Use about the longest round trip between members.
    "timing.heartbeat": timing.heartbeat => Time(milliseconds(5), seconds(10));
    /// Minimum election timeout. Use several heartbeats, so that one late packet causes no election.
    /// Its default falls to two thirds of a shorter `timing.election_max`, but not below 300ms.
    "timing.election_min": timing.election_min => Time(milliseconds(20), seconds(60));
    /// Maximum election timeout. Each member picks a random value between both.
    "timing.election_max": timing.election_max => Time(milliseconds(40), seconds(120));
    /// Memory of the whole process, the same on all members. The defaults of the quota and of other limits follow from it.
    /// Without it, the member takes the limit of its container or machine, and only the quota follows.
    "limits.memory_bytes": memory_bytes => OptionalBytes(LEAST_MEMORY_BYTES, 1024 * GIB, "that of the container or machine");
    /// Maximum number of threads for the connections of each protocol, and for those of peers. None has more than the machine has cores.
    "limits.threads": clients.threads => Count(1, 1024) [Local];
    /// Maximum size of a request. Larger ones are refused.
    "limits.request_bytes": limits.request_bytes => Bytes(64 * KIB, 64 * MIB);
    /// Timeout of a request, including the wait for a leader.
    "limits.request_timeout": limits.request_timeout => Time(milliseconds(100), seconds(600));
    /// A request that takes this long is slow. Each member lists its 256 slowest requests of the last hour.
    "limits.slow_request": limits.slow_request => Time(seconds(0), seconds(600)) [Tuning];
    /// Maximum number of queued requests. Further requests get `too many requests`.
    "limits.queue_items": limits.queue_items => Count(16, 16_777_216);
    /// Maximum size of all queued requests. Further requests get `too many requests`.
    "limits.queue_bytes": limits.queue_bytes => Bytes(MIB, 64 * GIB);
    /// Memory for the requests, answers and watches of all clients. At the limit the member stops reading, or refuses requests.
    "limits.client_memory_bytes": limits.client_memory_bytes => Bytes(MIB, 1024 * GIB);
    /// Maximum number of connections of all protocols. One protocol gets at most 13/16 of it. The limit on open files can lower it.
    "limits.client_connections": clients.connections => Count(16, 16_777_216) [Local];
    /// Time in which a new connection must send its first byte. On the admin address also the time for each HTTP head and body.
    "limits.first_byte_timeout": clients.first_byte_timeout => Time(milliseconds(100), seconds(86_400)) [Tuning];
    /// Number of failed logins in a minute after which a port slows down the logins of a client address. 0 means never.
    "limits.login_attempts": clients.login_attempts => Count(0, 1_000_000);
    /// Number of rows that the leader reads or writes for one request before other requests get a turn.
    "limits.step_rows": limits.step_rows => Count(16, 16_777_216);
    /// Maximum size of uncommitted changes on the leader. Further requests wait in the queue.
    "limits.uncommitted_bytes": limits.uncommitted_bytes => Bytes(MIB, 16 * GIB);
    /// Number of uncommitted entries from which on small requests wait and share the next entry.
    /// A distant quorum or a slow disk gets more.
    "limits.entries_in_flight": limits.entries_in_flight => Count(1, 65_536) [Tuning];
    /// Size up to which requests are batched into one log entry.
    "limits.entry_bytes": limits.entry_bytes => Bytes(64 * KIB, 64 * MIB);
    /// Maximum size of the changes that one request makes. A request with more is refused.
    "limits.change_bytes": limits.change_bytes => Bytes(64 * KIB, 64 * MIB);
    /// Maximum size of queued messages for one peer. Beyond it the member reconnects.
    "limits.peer_queue_bytes": limits.peer_queue_bytes => Bytes(MIB, 16 * GIB);
    /// Maximum size of the old revisions of each protocol. Beyond it the older half is compacted.
    /// Unless a file sets this key or `limits.history_revisions`, a protocol whose clients read no old revisions keeps at most 16MiB,
    /// and the others exceed both limits for the last five minutes, as far as the quota is free.
    "limits.history_bytes": limits.history_bytes => Bytes(MIB, 1024 * GIB);
    /// Maximum number of old revisions of each protocol. Beyond it the older half is compacted.
    "limits.history_revisions": limits.history_revisions => Count(100, 1_000_000_000);
    /// Maximum age of old revisions. Older ones are compacted. 0 means no limit.
    "limits.history_age": limits.history_age => Time(seconds(0), seconds(10 * 365 * 86_400));
    /// Number of decisions that each protocol keeps for `conclave why`, and of routine ones beside them.
    "limits.decision_records": limits.decision_records => Count(1, 100_000);
    /// Maximum number of queued events for a slow watcher. Beyond it the watcher catches up from history.
    "limits.mailbox_changes": limits.mailbox_changes => Count(16, 16_777_216) [Tuning];
    /// Maximum number of learners (members without a vote). New members are learners until they catch up.
    "limits.learners": limits.learners => Count(1, 64);
    /// Size of a log file. Log files are preallocated and reused.
    "limits.segment_bytes": limits.segment_bytes => Bytes(MIB, GIB) [Local];
    /// Number of log files reserved for a full disk. Deletes and compaction use them until there is space again.
    "limits.reserve_segments": limits.reserve_segments => Count(0, 64) [Local];
    /// Maximum size of the log between two snapshots. Unless a file sets this key, it grows with the data and their history.
    "limits.snapshot_log_bytes": limits.snapshot_log_bytes => Bytes(MIB, 1024 * GIB) [Local];
    /// Maximum size of further log that the leader keeps on disk for a member that catches up by a snapshot.
    "limits.catch_up_log_bytes": limits.catch_up_log_bytes => Bytes(0, 1024 * GIB) [Tuning, Local];
    /// Rate limit for snapshots sent to other members. 0 means no limit.
    "limits.transfer_bytes_per_second": limits.transfer_bytes_per_second => Bytes(0, 1024 * GIB) [Tuning, Local];
    /// Rate limit for checking files on disk. 0 means no limit.
    "limits.scrub_bytes_per_second": limits.scrub_bytes_per_second => Bytes(0, 1024 * GIB) [Tuning, Local];
    /// Interval between checks of all files on disk. 0 disables them.
    "limits.scrub_interval": limits.scrub_interval => Time(seconds(0), seconds(365 * 86_400)) [Local];
    /// Time for which all members must run the new version before an upgrade finishes by itself. Until then they can go back.
    "upgrade.settle": limits.upgrade_settle => Time(seconds(0), seconds(10 * 365 * 86_400));
    /// Size of all data above which the member warns (log, status and metrics).
    "quota.soft_bytes": limits.quota_soft_bytes => Bytes(64 * KIB, 1024 * GIB);
    /// Maximum size of all data. Beyond it writes that add data are refused, except in protocols within their reserve.
    /// Deletes always work. The default is lower if the memory of a voter has no room for it.
    "quota.hard_bytes": limits.quota_hard_bytes => Bytes(64 * KIB, 1024 * GIB);
};

/// Checks that `name = text` may be given to all members alike, and that its value would be accepted.
pub(crate) fn settable_on_all(name: &str, text: &str) -> Result<(), String> {
    let is_own = |key: &KeyDescription| matches!(key.presence, Presence::Own | Presence::Listen | Presence::OwnDefault);
    match Configuration::keys().iter().find(|key| key.name == name) {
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
    if Configuration::keys().iter().all(|key| key.name != name) {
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
    let default = Configuration::default();
    let sizing = configuration.sizing_keys();
    let keys = Configuration::keys()
        .iter()
        .filter(|key| key.presence == Presence::Default && !configuration.inherited.contains(key.name));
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

/// Keys of earlier releases, each with its replacement. The key with the nearest spelling is often another one.
const REMOVED: [(&str, &str); 11] = [
    ("etcd.unread_patience", "etcd.unread_timeout"),
    ("kafka.request_bytes", "kafka.max_request_bytes"),
    ("kafka.transfer_timeout", "kafka.receive_timeout"),
    ("redis.request_timeout", "redis.receive_timeout"),
    ("rocketmq.frame_bytes", "rocketmq.max_request_bytes"),
    ("rocketmq.frame_timeout", "rocketmq.receive_timeout"),
    ("rocketmq.tls_required", r#"rocketmq.tls_mode, with "required" for true and "optional" for false"#),
    ("sentinel.request_timeout", "sentinel.receive_timeout"),
    ("zookeeper.handshake_timeout", "zookeeper.receive_timeout"),
    ("zookeeper.leaderless_patience", "zookeeper.leaderless_timeout"),
    ("zookeeper.packet_limit", "zookeeper.max_request_bytes"),
];

/// What is said of a key that is not in the table.
pub(crate) fn unknown(name: &str) -> String {
    if let Some((_, replacement)) = REMOVED.iter().find(|(removed, _)| removed.eq_ignore_ascii_case(name)) {
        return format!("the key {name} no longer exists: rename it to {replacement}");
    }

    let known = Configuration::keys().iter().chain(Member::keys()).map(|key| key.name);
    let nearest = known.min_by_key(|known| strsim::levenshtein(name, known)).expect("the table of keys is not empty");
    format!("unknown key {name:?}; did you mean {nearest:?}?")
}
