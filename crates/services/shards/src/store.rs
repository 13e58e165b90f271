//! Groups as keys of etcd: reading them from a state, and their transactions as requests. It needs no running member and no
//! runtime, so a simulation drives a [`Group`] with the same code as the driver.

use std::ops::ControlFlow::{Break, Continue};

use bytes::Bytes;
use etcd::local;
use etcd::wire::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd::wire::etcdserverpb::request_op::Request;
use etcd::wire::etcdserverpb::{self as wire, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, TxnResponse};
use state::{Change, LeaseId, Row, State};

use crate::group::{Compare, Group, KeyValue, Limits, Outcome, Transaction};
use crate::keys::{self, Key, ROOT};
use crate::spec::Spec;
use crate::values::{Shard, Status, decode};

/// The most replicas of a group that a member loads for a question. Each takes about 20 microseconds.
pub const LOADED_REPLICAS: u64 = 200_000;

/// The row of one key of a group.
pub fn get<'a>(state: &'a State, group: &str, key: Key<'_>) -> Option<&'a Row> {
    local::get(state, key.path(group).as_bytes())
}

/// Whether a group has a spec, or an accepted one. Workers alone make no group.
pub fn exists(state: &State, group: &str) -> bool {
    keys::is_name(group) && [Key::Accepted, Key::Spec].into_iter().any(|key| get(state, group, key).is_some())
}

/// The stored status of a group.
pub fn status(state: &State, group: &str) -> Option<Status> {
    decode(get(state, group, Key::Status)?.value())
}

/// The spec in force.
pub fn accepted(state: &State, group: &str) -> Option<Spec> {
    Spec::parse(get(state, group, Key::Accepted)?.value()).ok()
}

/// Whether a group has more than [`LOADED_REPLICAS`], by its spec or by its keys.
pub fn is_too_large_to_load(state: &State, group: &str) -> bool {
    let stored = local::count(state, Key::Shard("").path(group).as_bytes()) as u64;
    accepted(state, group).map_or(0, |spec| spec.replica_count()).max(stored) > LOADED_REPLICAS
}

/// The names of all groups, in the order of their keys. It seeks past the keys of each.
pub fn group_names(state: &State) -> impl Iterator<Item = String> {
    group_names_from(state, ROOT.as_bytes())
}

/// The same from the first group that has a key at or behind `start`.
pub fn group_names_from<'a>(state: &'a State, start: &[u8]) -> impl Iterator<Item = String> + use<'a> {
    let mut start = start.to_vec();
    std::iter::from_fn(move || {
        loop {
            let key = local::range(state, ROOT.as_bytes(), &start, |key, _| Break(key.to_vec())).break_value()?;
            start = match key[ROOT.len()..].iter().position(|&byte| byte == b'/') {
                Some(slash) => local::prefix_end(&key[..=ROOT.len() + slash]).into(),
                None => [&key[..], b"\0"].concat(),
            };
            if let Some(group) = keys::group_of(&key).filter(|group| exists(state, group)) {
                return Some(group.to_owned());
            }
        }
    })
}

/// A key with its row, as a group takes it.
pub fn key_value<'a>(key: &'a [u8], row: &'a Row) -> KeyValue<'a> {
    let create_revision = row.created();
    let mod_revision = row.modified();
    KeyValue { key, value: row.value(), create_revision, mod_revision, has_lease: row.lease() != LeaseId::NONE }
}

/// Gives a group at most `limit` keys with this prefix, from `start` on. Returns the start of the next page.
pub fn put_page(group: &mut Group, state: &State, prefix: &str, start: &[u8], limit: usize) -> Option<Vec<u8>> {
    let mut left = limit;
    let page = local::range(state, prefix.as_bytes(), start, |key, row| {
        if left == 0 {
            return Break(key.to_vec());
        }
        left -= 1;
        group.put(key_value(key, row));
        Continue(())
    });
    page.break_value()
}

/// Gives a group one change of its keys. [`Group::advance`] follows the last change of a revision.
pub fn apply(group: &mut Group, change: &Change) {
    match &change.after {
        Some(row) => group.put(key_value(&change.key, row)),
        None => group.delete(&change.key, change.revision),
    }
}

/// A group with all its keys. It takes time and memory for each. `None` unless the group [`exists`].
pub fn load(state: &State, name: &str, limits: Limits, now_unix_milliseconds: u64) -> Option<Group> {
    if !exists(state, name) {
        return None;
    }
    let mut group = Group::new(name, limits);
    put_page(&mut group, state, &keys::prefix(name), b"", usize::MAX);
    group.advance(state.revision(), now_unix_milliseconds);
    Some(group)
}

/// A group without its assignments and reports, which are most of its keys. It lacks the sizes and the awaited reports.
pub fn load_routing(state: &State, name: &str, now_unix_milliseconds: u64) -> Option<Group> {
    let parts = [Key::Accepted, Key::Status, Key::Retry, Key::Evicted(""), Key::Worker(""), Key::Shard("")];
    if !exists(state, name) {
        return None;
    }
    let rows = rows_below(state, name, &parts);
    Some(Group::load(name, rows.iter().map(|(key, row)| key_value(key, row)), state.revision(), now_unix_milliseconds))
}

/// A group with its workers and one shard. It takes no time for the other shards, and lacks their load on the workers.
pub fn load_shard(state: &State, name: &str, shard: &str, now_unix_milliseconds: u64) -> Option<Group> {
    let parts = [Key::Accepted, Key::Status, Key::Retry, Key::Evicted(""), Key::Worker("")];
    if !exists(state, name) {
        return None;
    }
    let mut rows = rows_below(state, name, &parts);
    let stored: Shard = get(state, name, Key::Shard(shard)).and_then(|row| decode(row.value())).unwrap_or_default();
    let workers = stored.replicas.iter().chain(&stored.dropping).chain(&stored.releasing);
    let own = workers.flat_map(|worker| [Key::Assignment { worker, shard }, Key::Report { worker, shard }]);
    for key in own.chain([Key::Shard(shard)]) {
        rows.extend(get(state, name, key).map(|row| (key.path(name).into_bytes(), row.clone())));
    }
    let keys = rows.iter().map(|(key, row)| key_value(key, row));
    Some(Group::load_part(name, Some(shard), keys, state.revision(), now_unix_milliseconds))
}

/// All keys of a group that begin with one of these.
fn rows_below(state: &State, group: &str, prefixes: &[Key<'_>]) -> Vec<(Vec<u8>, Row)> {
    let mut rows = Vec::new();
    for prefix in prefixes {
        let _ = local::range::<()>(state, prefix.path(group).as_bytes(), b"", |key, row| {
            rows.push((key.to_vec(), row.clone()));
            Continue(())
        });
    }
    rows
}

/// A transaction as etcd's request. [`local::encode_transaction`] makes the bytes for the leader.
pub fn request(transaction: Transaction) -> TxnRequest {
    let put = |(key, value): (String, String)| {
        Request::RequestPut(PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() })
    };
    let delete =
        |key: String| Request::RequestDeleteRange(DeleteRangeRequest { key: key.into(), ..Default::default() });
    let writes = transaction.puts.into_iter().map(put).chain(transaction.deletes.into_iter().map(delete));
    TxnRequest {
        compare: transaction.compares.into_iter().map(comparison).collect(),
        success: writes.map(|write| RequestOp { request: Some(write) }).collect(),
        failure: Vec::new(),
    }
}

fn comparison(compare: Compare) -> wire::Compare {
    let signed = |revision| i64::try_from(revision).unwrap_or(i64::MAX);
    let (key, target, value) = match compare {
        Compare::ModRevision { key, revision } => (key, CompareTarget::Mod, TargetUnion::ModRevision(signed(revision))),
        Compare::CreateRevision { key, revision } => {
            (key, CompareTarget::Create, TargetUnion::CreateRevision(signed(revision)))
        }
    };
    wire::Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: Bytes::from(key),
        target_union: Some(value),
        ..wire::Compare::default()
    }
}

/// The outcome of a [`request`] that has a response. [`local::decode_transaction`] reads that from the leader's reply.
pub fn outcome(response: &TxnResponse) -> Outcome {
    let revision = response.header.as_ref().and_then(|header| u64::try_from(header.revision).ok());
    match revision {
        Some(revision) if response.succeeded => Outcome::Committed { revision },
        Some(_) => Outcome::Conflict,
        None => Outcome::Unknown,
    }
}
