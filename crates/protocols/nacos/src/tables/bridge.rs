//! The rows of the bridge to old servers. They lie among the counters. Decides nothing.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use serde::{Deserialize, Serialize};
use state::{State, TableId};

use super::accounts::{self, ACCOUNTS, role_key, user_key};
use super::configs::{ConfigKey, checksums, md5_of};
use super::{CHECKSUMS, CONFIGS, COUNTERS, NAMESPACES, decode, namespaces};

/// The key of the [`Bridge`], and the prefix of all its rows.
pub(crate) const BRIDGE: &[u8] = b"bridge";
/// The key of the [`Report`].
pub(crate) const REPORT: &[u8] = b"bridge/report";
/// The first key behind the rows of the bridge.
pub(crate) const END: &[u8] = b"bridge0";
/// The key of [`Compared`]. It outlasts the bridge, because the operator reads it after the end.
pub(crate) const COMPARED: &[u8] = b"compared";

/// The way to the old servers.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[prost(skip_debug)]
pub(crate) struct OldServers {
    /// Separated by commas.
    #[prost(string, tag = "1")]
    pub(crate) addresses: String,
    #[prost(string, optional, tag = "2")]
    pub(crate) username: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub(crate) password: Option<String>,
    /// The path of a PEM file on each member.
    #[prost(string, optional, tag = "4")]
    pub(crate) authorities: Option<String>,
    /// Namespaces that the servers do not list.
    #[prost(string, repeated, tag = "5")]
    pub(crate) namespaces: Vec<String>,
    /// The ensemble that may use this way. A restored one has another ID.
    #[prost(uint64, tag = "6")]
    #[serde(skip)]
    pub(crate) ensemble_id: u64,
    /// Whether reads use API v3. By default, Nacos 3 serves only the clients' routes of v1.
    #[prost(bool, tag = "7")]
    #[serde(default)]
    pub(crate) is_v3: bool,
}

impl std::fmt::Debug for OldServers {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("OldServers")
    }
}

/// The row exists while the old servers own the configurations.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Bridge {
    /// The registry's session that holds the copies of ephemeral instances. It also tells this bridge from earlier ones.
    #[prost(uint64, tag = "1")]
    pub(crate) session: u64,
    #[prost(message, required, tag = "2")]
    pub(crate) old: OldServers,
    /// Rises with each order to begin. The leader then starts anew.
    #[prost(uint64, tag = "3")]
    pub(crate) generation: u64,
    /// Set while an operator waits for the end: whether refused items may stay behind.
    #[prost(bool, optional, tag = "4")]
    pub(crate) finishing: Option<bool>,
    /// The cause for which the last attempt to finish failed.
    #[prost(string, tag = "5")]
    pub(crate) obstacle: String,
}

/// The leader's last word about the bridge.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Report {
    #[prost(uint64, tag = "1")]
    pub(crate) time_milliseconds: u64,
    /// Whether all data have been copied once.
    #[prost(bool, tag = "2")]
    pub(crate) is_copied: bool,
    #[prost(string, optional, tag = "3")]
    pub(crate) failure: Option<String>,
    /// The services with ephemeral instances at the old servers.
    #[prost(uint64, tag = "4")]
    pub(crate) old_count: u64,
    /// The subjects of the first ones.
    #[prost(string, repeated, tag = "5")]
    pub(crate) old_services: Vec<String>,
    /// The items that one side refuses.
    #[prost(uint64, tag = "6")]
    pub(crate) refused_count: u64,
    /// The first ones, each with its cause.
    #[prost(string, repeated, tag = "7")]
    pub(crate) refusals: Vec<String>,
    /// The start of the last complete pass over all configurations, or 0.
    #[prost(uint64, tag = "8")]
    pub(crate) examined_milliseconds: u64,
}

/// The last comparison of both sides.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
pub(crate) struct Compared {
    #[prost(uint64, tag = "1")]
    pub(crate) time_milliseconds: u64,
    #[prost(string, repeated, tag = "2")]
    pub(crate) lines: Vec<String>,
}

pub(crate) fn compared(state: &State) -> Option<Compared> {
    state.get(COUNTERS, COMPARED).map(decode)
}

pub(crate) fn bridge(state: &State) -> Option<Bridge> {
    state.get(COUNTERS, BRIDGE).map(decode)
}

pub(crate) fn report(state: &State) -> Option<Report> {
    state.get(COUNTERS, REPORT).map(decode)
}

/// The key of the mark on a row that the old servers have. The bridge deletes only marked rows.
pub(crate) fn mark_key(table: TableId, key: &[u8]) -> Vec<u8> {
    [b"bridge/copied/", &[table.0][..], key].concat()
}

pub(crate) fn is_marked(state: &State, table: TableId, key: &[u8]) -> bool {
    state.get(COUNTERS, &mark_key(table, key)).is_some()
}

/// The keys of the marked rows of a table.
pub(crate) fn marked(state: &State, table: TableId) -> Vec<Vec<u8>> {
    let prefix = mark_key(table, b"");
    let mut rows = state.prefix(COUNTERS, &prefix);
    std::iter::from_fn(|| rows.next().map(|(key, _)| key[prefix.len()..].to_vec())).collect()
}

/// The subjects of the namespaces, configurations, users and roles without a mark.
pub(crate) fn own_subjects(state: &State) -> BTreeSet<String> {
    let mut rows = state.prefix(CHECKSUMS, &[]);
    let keys = std::iter::from_fn(|| rows.next().map(|(key, _)| ConfigKey::decode(key))).flatten();
    let configs = keys.map(|key| (CONFIGS, key.encode(), key.subject()));
    let users = accounts::users(state).map(|(name, _)| (ACCOUNTS, user_key(&name), format!("user/{name}")));
    let roles = accounts::roles(state).map(|(name, _)| (ACCOUNTS, role_key(&name), format!("role/{name}")));
    let created = namespaces::descriptions(state)
        .into_keys()
        .map(|id| (NAMESPACES, id.as_bytes().to_vec(), namespaces::subject(&id)));
    let own = configs.chain(created).chain(users).chain(roles).filter(|(table, key, _)| !is_marked(state, *table, key));
    own.map(|(.., subject)| subject).collect()
}

/// The configurations and users by their subjects, each with a checksum of its content or of its password's hash.
pub(crate) fn digests(state: &State, is_wanted: impl Fn(TableId, &[u8]) -> bool) -> BTreeMap<String, String> {
    let mut rows = state.prefix(CHECKSUMS, &[]);
    let keys = std::iter::from_fn(|| rows.next().map(|(key, _)| ConfigKey::decode(key))).flatten();
    let configs = keys.filter(|key| is_wanted(CONFIGS, &key.encode()));
    let configs = configs.filter_map(|key| Some((key.subject(), checksums(state, &key).named("")?.md5.clone())));

    let users = accounts::users(state).filter(|(name, _)| is_wanted(ACCOUNTS, &user_key(name)));
    let users = users.map(|(name, user)| (format!("user/{name}"), md5_of(&user.secrets.password_hash)));
    configs.chain(users).collect()
}
