//! The rows, and how they are read. Numbers of tables and fields are in the log, so they never change. Decides nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use frontend::DecisionLog;
use prost::Message;
use state::{History, LeaseId, Row, State, TableId, TableSpec, Transaction};

/// The addresses of broker sets, as name servers tell them: set, 0, and the ID as eight bytes. Each is attached to its lease.
pub(crate) const BROKERS: TableId = TableId(0x90);
/// The queues of topics: set, 0, topic.
pub(crate) const TOPICS: TableId = TableId(0x91);
/// Static topics, each with a text in JSON: set, 0, topic.
pub(crate) const MAPPINGS: TableId = TableId(0x92);
/// One row is put at each change of the three tables above. Answers are kept as long as it is the same. Further rows name sets that
/// left the routes.
pub(crate) const CHANGES: TableId = TableId(0x93);
/// Settings of tools: namespace, 0, key.
pub(crate) const SETTINGS: TableId = TableId(0x94);

/// The replicas of broker sets and their masters, as a controller knows them, by the names of the sets.
pub(crate) const SETS: TableId = TableId(0x98);
/// A row for each living replica: set, 0, and the ID as eight bytes. The value is the address. Each is attached to its lease.
pub(crate) const ALIVE: TableId = TableId(0x99);

/// All tables. Changes of routes are no revisions: clients of other protocols do not see revisions without a change of theirs.
pub(crate) const SPECS: [TableSpec; 7] = [
    TableSpec { id: BROKERS, name: "brokers", history: History::Unversioned },
    TableSpec { id: TOPICS, name: "topics", history: History::Unversioned },
    TableSpec { id: MAPPINGS, name: "static topics", history: History::Unversioned },
    TableSpec { id: CHANGES, name: "changes of routes", history: History::Unversioned },
    TableSpec { id: SETTINGS, name: "settings", history: History::Unversioned },
    // Members watch this table, to tell brokers of a new master.
    TableSpec { id: SETS, name: "replicas", history: History::EventsOnly },
    TableSpec { id: ALIVE, name: "living replicas", history: History::Unversioned },
];

/// The record of decisions, for `conclave why`.
pub(crate) const DECISIONS: DecisionLog = DecisionLog::of(BROKERS);

/// The key of the row of [`CHANGES`] that counts them.
const COUNTER: &[u8] = b"routes";

/// The ID of a master in routes. These IDs have a sign in Java, and rows hold their bits: -1, a broker without a role, comes last.
pub(crate) const MASTER: u64 = 0;

/// Bits of [`Queues::permissions`].
pub(crate) const READ: i32 = 4;
pub(crate) const WRITE: i32 = 2;

/// The longest name of a broker set, cluster, topic, namespace or key, in bytes.
pub(crate) const NAME_BYTES: usize = 1024;

/// A broker in a route.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Broker {
    #[prost(string, tag = "1")]
    pub(crate) cluster: String,
    #[prost(string, tag = "2")]
    pub(crate) address: String,
    /// Where slaves fetch messages.
    #[prost(string, tag = "3")]
    pub(crate) replication_address: String,
    #[prost(message, required, tag = "4")]
    pub(crate) version: DataVersion,
    #[prost(string, optional, tag = "5")]
    pub(crate) zone: Option<String>,
    /// Whether a slave may stand in for the master. Brokers before 5.0 do not say.
    #[prost(bool, optional, tag = "6")]
    pub(crate) acting_master: Option<bool>,
    /// How long the broker may be silent.
    #[prost(uint64, tag = "7")]
    pub(crate) timeout_milliseconds: u64,
    /// A tool deleted topics of this set: the next registration brings back those that the broker still has.
    #[prost(bool, tag = "8")]
    pub(crate) misses_topics: bool,
    /// A member lost its connection and got no answer. The lease is short, until a member with a connection objects.
    #[prost(bool, tag = "9")]
    pub(crate) is_suspected: bool,
    /// The broker names no zone. Older members do not read zones: their rows have neither this nor a zone.
    #[prost(bool, tag = "10")]
    pub(crate) has_no_zone: bool,
}

/// The version of a broker's topics.
#[derive(Clone, Copy, PartialEq, Eq, Message, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DataVersion {
    #[prost(int64, tag = "1")]
    pub(crate) counter: i64,
    /// The epoch of the master that made it.
    #[prost(int64, tag = "2")]
    pub(crate) state_version: i64,
    #[prost(int64, tag = "3")]
    pub(crate) timestamp: i64,
}

/// The queues of a topic on one broker set.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Queues {
    #[prost(int32, tag = "1")]
    pub(crate) read: i32,
    #[prost(int32, tag = "2")]
    pub(crate) write: i32,
    /// 4 to read, 2 to write, 1 to inherit.
    #[prost(int32, tag = "3")]
    pub(crate) permissions: i32,
    #[prost(int32, tag = "4")]
    pub(crate) system_flag: i32,
}

/// A broker set, as a controller knows it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReplicaSet {
    #[prost(string, tag = "1")]
    pub(crate) cluster: String,
    #[prost(btree_map = "uint64, message", tag = "2")]
    pub(crate) replicas: BTreeMap<u64, Replica>,
    /// No replica has this ID or a higher one, nor had.
    #[prost(uint64, tag = "3")]
    pub(crate) next_id: u64,
    #[prost(uint64, optional, tag = "4")]
    pub(crate) master: Option<u64>,
    /// Rises with each change of the master. Brokers ignore a lower one for ever.
    #[prost(sint32, tag = "5")]
    pub(crate) master_epoch: i32,
    /// The replicas that have all messages of the master. They stay when the master is lost: only they may follow it.
    #[prost(uint64, repeated, tag = "6")]
    pub(crate) in_sync: Vec<u64>,
    /// Rises with each change of `in_sync`.
    #[prost(sint32, tag = "7")]
    pub(crate) in_sync_epoch: i32,
    /// Why the master changed last, for people.
    #[prost(string, tag = "8")]
    pub(crate) cause: String,
    /// The set waits for its replicas. Meanwhile it has no master and no replicas in sync.
    #[prost(message, optional, tag = "9")]
    pub(crate) takeover: Option<crate::migration::Takeover>,
    /// The lost master, until it restarts or has a successor. It may only be cut off, and still take messages.
    #[prost(uint64, optional, tag = "10")]
    pub(crate) former_master: Option<u64>,
}

/// A replica of a set.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Replica {
    #[prost(string, tag = "1")]
    pub(crate) address: String,
    /// Empty if other controllers gave the ID.
    #[prost(string, tag = "2")]
    pub(crate) check_code: String,
    /// It took its ID here, and may have brought messages from elsewhere.
    #[prost(bool, tag = "3")]
    pub(crate) is_new: bool,
    #[prost(message, optional, tag = "4")]
    pub(crate) reported: Option<crate::migration::ReportedState>,
}

impl ReplicaSet {
    /// Whether it waits for its replicas, or has never had a master.
    pub(crate) fn is_open(&self) -> bool {
        self.takeover.is_some() || self.master_epoch == 0
    }

    /// Whether it has lost its master, and has no successor yet.
    pub(crate) fn is_vacant(&self) -> bool {
        self.master.is_none() && !self.is_open()
    }

    /// The last epoch with a master. A broker with a higher one knows more than the state.
    pub(crate) fn last_master_epoch(&self) -> i32 {
        self.master_epoch.saturating_sub(self.is_vacant().into())
    }

    /// Whether it has a master, and a replica that is dead or not in sync.
    pub(crate) fn is_under_replicated(&self, state: &State, name: &str) -> bool {
        let working = self.in_sync.iter().filter(|id| replica_lease(state, name, **id).is_some());
        self.master.is_some() && working.count() < self.replicas.len()
    }

    /// The master's ID and address.
    pub(crate) fn master_address(&self) -> Option<(u64, &str)> {
        let id = self.master?;
        Some((id, &self.replicas.get(&id)?.address))
    }
}

/// A set with its replicas.
pub(crate) fn replica_set(state: &State, set: &str) -> Option<ReplicaSet> {
    state.get(SETS, set.as_bytes()).map(|row| decode(row.value()))
}

/// All sets with their replicas, in the order of their names.
pub(crate) fn replica_sets(state: &State) -> Vec<(String, ReplicaSet)> {
    let mut rows = state.prefix(SETS, &[]);
    std::iter::from_fn(|| rows.next().map(|(key, row)| (text(key).to_owned(), decode(row.value())))).collect()
}

/// The lease of a replica, if it is alive.
pub(crate) fn replica_lease(state: &State, set: &str, id: u64) -> Option<LeaseId> {
    live_replica(state, set, id).map(|(lease, _)| lease)
}

/// The lease and the address of a replica, if it is alive.
pub(crate) fn live_replica<'a>(state: &'a State, set: &str, id: u64) -> Option<(LeaseId, &'a str)> {
    state.get(ALIVE, &key(set, &id.to_be_bytes())).map(|row| (row.lease(), text(row.value())))
}

/// All living replicas: set, ID, address and lease.
pub(crate) fn live_replicas(state: &State) -> Vec<(String, u64, String, LeaseId)> {
    let mut rows = state.prefix(ALIVE, &[]);
    let replica = |(key, row): (&[u8], &Row)| {
        let (set, part) = parts(key);
        (set.to_owned(), id(part), text(row.value()).to_owned(), row.lease())
    };
    std::iter::from_fn(|| rows.next().map(replica)).collect()
}

/// A row's value.
pub(crate) fn decode<M: Message + Default>(value: &[u8]) -> M {
    M::decode(value).expect("only this protocol writes its rows")
}

/// The key of a part of something that has a name.
pub(crate) fn key(name: &str, part: &[u8]) -> Vec<u8> {
    [name.as_bytes(), &[0], part].concat()
}

/// The two parts of a key.
pub(crate) fn parts(key: &[u8]) -> (&str, &[u8]) {
    let end = key.iter().position(|byte| *byte == 0).expect("only this protocol writes its keys");
    (text(&key[..end]), &key[end + 1..])
}

/// A name in a key.
pub(crate) fn text(name: &[u8]) -> &str {
    std::str::from_utf8(name).expect("only this protocol writes its keys, from texts")
}

/// An ID in a key.
pub(crate) fn id(part: &[u8]) -> u64 {
    u64::from_be_bytes(part.try_into().expect("only this protocol writes its keys, with eight bytes for an ID"))
}

/// Whether a name can stand in a key.
pub(crate) fn is_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= NAME_BYTES && !name.contains('\0')
}

/// How often routes changed. Two states with the same number have the same routes.
pub(crate) fn changes(state: &State) -> u64 {
    state.get(CHANGES, COUNTER).map_or(0, Row::version)
}

/// Notes a change of routes.
pub(crate) fn note_change(transaction: &mut Transaction<'_>) {
    transaction.put(CHANGES, COUNTER, &[], LeaseId::NONE);
}

/// The brokers of a set, by their IDs.
pub(crate) fn brokers(state: &State, set: &str) -> Vec<(u64, Broker)> {
    let mut rows = state.prefix(BROKERS, &key(set, &[]));
    std::iter::from_fn(|| rows.next().map(|(key, row)| (id(parts(key).1), decode(row.value())))).collect()
}

/// The brokers of all sets: set, ID and row.
pub(crate) fn all_brokers(state: &State) -> Vec<(String, u64, Broker)> {
    let mut rows = state.prefix(BROKERS, &[]);
    let broker = |(key, row): (&[u8], &Row)| (parts(key).0.to_owned(), id(parts(key).1), decode(row.value()));
    std::iter::from_fn(|| rows.next().map(broker)).collect()
}

/// The broker of a set with this address: its ID, its lease, and its row.
pub(crate) fn broker_at(state: &State, set: &str, address: &str) -> Option<(u64, LeaseId, Broker)> {
    let mut rows = state.prefix(BROKERS, &key(set, &[]));
    std::iter::from_fn(|| rows.next().map(|(key, row)| (id(parts(key).1), row.lease(), decode::<Broker>(row.value()))))
        .find(|(_, _, broker)| broker.address == address)
}

/// The rows of [`BROKERS`] or [`ALIVE`] that end with a lease, by set and ID.
pub(crate) fn attached(state: &State, lease: LeaseId, table: TableId) -> Vec<(String, u64)> {
    let mut rows = state.lease_rows(lease);
    let mut brokers = Vec::new();
    while let Some((of_row, key)) = rows.next() {
        if of_row == table {
            let (set, part) = parts(key);
            brokers.push((set.to_owned(), id(part)));
        }
    }
    brokers
}

/// The addresses of the brokers in routes and of the live replicas.
pub(crate) fn live_addresses(state: &State) -> BTreeSet<String> {
    let replicas = live_replicas(state).into_iter().map(|(_, _, address, _)| address);
    all_brokers(state).into_iter().map(|(_, _, broker)| broker.address).chain(replicas).collect()
}

/// The names of the sets in routes and of the controller's sets, in order, from `first` on.
pub(crate) fn set_names<'a>(state: &'a State, first: &[u8]) -> impl Iterator<Item = String> + use<'a> {
    let from = move |first: &[u8]| {
        let mut controlled = state.range(SETS, Bound::Included(first), Bound::Unbounded);
        let controlled = controlled.next().map(|(key, _)| text(key).to_owned());
        controlled.into_iter().chain(set_from(state, first)).min()
    };
    std::iter::successors(from(first), move |name| from(&end_of(name)))
}

/// The names of all broker sets with a broker, in order.
pub(crate) fn sets(state: &State) -> Vec<String> {
    let mut rows = state.prefix(BROKERS, &[]);
    let mut sets: Vec<String> = Vec::new();
    while let Some((key, _)) = rows.next() {
        let set = parts(key).0;
        if sets.last().is_none_or(|last| last != set) {
            sets.push(set.to_owned());
        }
    }
    sets
}

/// The queues of a topic on one broker set.
pub(crate) fn queues(state: &State, set: &str, topic: &str) -> Option<Queues> {
    state.get(TOPICS, &key(set, topic.as_bytes())).map(|row| decode(row.value()))
}

/// The text in JSON of a static topic on one broker set.
pub(crate) fn mapping<'a>(state: &'a State, set: &str, topic: &str) -> Option<&'a [u8]> {
    state.get(MAPPINGS, &key(set, topic.as_bytes())).map(Row::value)
}

/// The first key behind all keys of a set.
pub(crate) fn end_of(set: &str) -> Vec<u8> {
    [set.as_bytes(), &[1]].concat()
}

/// How many rows a set has in a table, without visiting them.
pub(crate) fn count_of_set(state: &State, table: TableId, set: &str) -> usize {
    state.count(table, Bound::Included(&key(set, &[])), Bound::Excluded(&end_of(set)))
}

/// How many topics a set has.
pub(crate) fn topic_count(state: &State, set: &str) -> usize {
    count_of_set(state, TOPICS, set)
}

/// The topics of a broker set in order, from the name `first` on.
pub(crate) fn topics<'a>(state: &'a State, set: &str, first: &str) -> impl Iterator<Item = (String, Queues)> + use<'a> {
    let mut rows = state.range(TOPICS, Bound::Included(&key(set, first.as_bytes())), Bound::Excluded(&end_of(set)));
    std::iter::from_fn(move || rows.next().map(|(key, row)| (text(parts(key).1).to_owned(), decode(row.value()))))
}

/// The first set with a broker whose name is not below `first`.
pub(crate) fn set_from(state: &State, first: &[u8]) -> Option<String> {
    state.range(BROKERS, Bound::Included(first), Bound::Unbounded).next().map(|(key, _)| parts(key).0.to_owned())
}

/// A setting.
pub(crate) fn setting<'a>(state: &'a State, namespace: &str, name: &str) -> Option<&'a str> {
    state.get(SETTINGS, &key(namespace, name.as_bytes())).map(|row| text(row.value()))
}

/// The settings of a namespace, in order.
pub(crate) fn settings<'a>(state: &'a State, namespace: &str) -> impl Iterator<Item = (String, &'a str)> + use<'a> {
    let mut rows = state.prefix(SETTINGS, &key(namespace, &[]));
    std::iter::from_fn(move || rows.next().map(|(key, row)| (text(parts(key).1).to_owned(), text(row.value()))))
}
