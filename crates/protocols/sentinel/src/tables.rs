//! The rows, and how they are read. Numbers of tables and fields are in the log, so they never change. Decides nothing.

use std::collections::BTreeMap;
use std::fmt;

use frontend::DecisionLog;
use node::ProtocolId;
use prost::Message;
use state::{History, State, TableId, TableSpec};

use crate::controller::{Address, Server, Topology};

/// The protocol's number.
pub(crate) const PROTOCOL: ProtocolId = ProtocolId(14);

/// A [`ReplicaSet`] for each name.
pub(crate) const SETS: TableId = TableId(0xe0);
/// One row, [`LAST_EVENTS`]. Each decision with events replaces it, and each member publishes them from the feed.
pub(crate) const EVENTS: TableId = TableId(0xe1);
/// The index of all servers, with the keys of [`index_keys`] and empty values.
///
/// It has the keys of every set. After a load it may have further ones, so a reader checks the set's row.
pub(crate) const SERVERS: TableId = TableId(0xe2);

pub(crate) const SPECS: [TableSpec; 3] = [
    TableSpec { id: SETS, name: "replica sets", history: History::EventsOnly },
    TableSpec { id: EVENTS, name: "events of Sentinel", history: History::EventsOnly },
    TableSpec { id: SERVERS, name: "servers of replica sets", history: History::Unversioned },
];

/// The record of decisions, for `conclave why`. The subject is the name of a set.
pub(crate) const DECISIONS: DecisionLog = DecisionLog::of(SETS);

/// The key of the row in [`EVENTS`].
pub(crate) const LAST_EVENTS: &[u8] = b"last";

/// The longest name of a set, in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 1024;

/// A master with its replicas.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReplicaSet {
    #[prost(message, required, tag = "1")]
    pub(crate) topology: Topology,
    #[prost(message, required, tag = "2")]
    pub(crate) options: SetOptions,
    /// The leader's time at the last change of the topology.
    #[prost(uint64, tag = "3")]
    pub(crate) changed_unix_milliseconds: u64,
}

/// The options of `SENTINEL SET`.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub(crate) struct SetOptions {
    /// It is only shown: the quorum of the ensemble decides.
    #[prost(uint64, tag = "1")]
    pub(crate) quorum: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) down_after_milliseconds: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) failover_timeout_milliseconds: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) parallel_syncs: u64,
    /// The master takes writes only while a replica acknowledges them.
    #[prost(bool, tag = "5")]
    pub(crate) fence: bool,
    /// Empty for the default user.
    #[prost(string, tag = "6")]
    pub(crate) auth_user: String,
    /// Empty without a password. It is never shown.
    #[prost(string, tag = "7")]
    pub(crate) auth_pass: String,
    /// The servers' names of commands, by the usual names in upper case. They serve as passwords, so they are never shown.
    #[prost(btree_map = "string, string", tag = "8")]
    pub(crate) renamed_commands: BTreeMap<String, String>,
    /// `master-reboot-down-after-period`. 0 is off. A leader that does not know the field drops it when it changes the row.
    #[prost(uint64, tag = "9")]
    pub(crate) reboot_down_after_milliseconds: u64,
}

impl SetOptions {
    /// Sentinel's defaults, except for these two options.
    pub(crate) fn new(quorum: u64, down_after_milliseconds: u64) -> SetOptions {
        SetOptions {
            quorum,
            down_after_milliseconds,
            failover_timeout_milliseconds: 180_000,
            parallel_syncs: 1,
            ..SetOptions::default()
        }
    }
}

impl fmt::Debug for SetOptions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("SetOptions")
            .field("quorum", &self.quorum)
            .field("down_after_milliseconds", &self.down_after_milliseconds)
            .field("failover_timeout_milliseconds", &self.failover_timeout_milliseconds)
            .field("reboot_down_after_milliseconds", &self.reboot_down_after_milliseconds)
            .field("parallel_syncs", &self.parallel_syncs)
            .field("fence", &self.fence)
            .field("auth_user", &self.auth_user)
            .finish_non_exhaustive()
    }
}

/// The events of one decision, in order.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Events {
    #[prost(message, repeated, tag = "1")]
    pub(crate) list: Vec<Event>,
}

/// A message for subscribers.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Event {
    #[prost(string, tag = "1")]
    pub(crate) channel: String,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

/// The message in a row.
pub(crate) fn decode<T: Message + Default>(value: &[u8]) -> T {
    T::decode(value).expect("only this protocol writes its rows")
}

pub(crate) fn replica_set(state: &State, name: &[u8]) -> Option<ReplicaSet> {
    state.get(SETS, name).map(|row| decode(row.value()))
}

/// Whether the row of a set other than `name` has this run ID. Two new sets that name one master differently can both record it.
/// The first of their names then gets the server, so that one set still replaces it.
pub(crate) fn is_foreign(state: &State, name: &[u8], run_id: &str) -> bool {
    let has_it = |topology: &Topology| topology.servers().any(|server| server.run_id == run_id);
    let is_own = || replica_set(state, name).is_some_and(|set| has_it(&set.topology));
    other_set(state, &run_id_prefix(run_id), name, has_it).is_some_and(|other| other.as_bytes() < name || !is_own())
}

/// Another set that uses this address: for its master, or for a replica that is not down.
pub(crate) fn other_set_at(state: &State, name: &[u8], address: &Address) -> Option<String> {
    let prefix = address_prefix(address);
    let is_there = |server: &Server| address_prefix(&server.address) == prefix;
    let has_it = |topology: &Topology| {
        is_there(&topology.master) || topology.replicas.iter().any(|replica| is_there(replica) && !replica.is_down)
    };
    other_set(state, &prefix, name, has_it)
}

fn other_set(state: &State, prefix: &[u8], name: &[u8], has_it: impl Fn(&Topology) -> bool) -> Option<String> {
    let mut keys = state.prefix(SERVERS, prefix);
    while let Some((key, _)) = keys.next() {
        let other = &key[prefix.len()..];
        if other != name && replica_set(state, other).is_some_and(|set| has_it(&set.topology)) {
            return Some(String::from_utf8_lossy(other).into_owned());
        }
    }
    None
}

/// The keys of a set in [`SERVERS`]: `a` and an address, or `r` and a run ID, then 0 and the name.
///
/// No server has port 0, so any number of sets may name it.
pub(crate) fn index_keys<'a>(name: &'a str, topology: &'a Topology) -> impl Iterator<Item = Vec<u8>> + 'a {
    let addresses = topology.servers().map(|server| &server.address).filter(|address| address.port != 0);
    let run_ids = topology.servers().map(|server| server.run_id.as_str()).filter(|run_id| !run_id.is_empty());
    let prefixes = addresses.map(address_prefix).chain(run_ids.map(run_id_prefix));
    prefixes.map(move |prefix| [&prefix[..], name.as_bytes()].concat())
}

fn address_prefix(address: &Address) -> Vec<u8> {
    format!("a{address}\0").to_ascii_lowercase().into_bytes()
}

fn run_id_prefix(run_id: &str) -> Vec<u8> {
    format!("r{run_id}\0").into_bytes()
}
