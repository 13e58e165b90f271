//! The history of configurations: adds a version for each change, and deletes versions beyond the limits.

use std::collections::VecDeque;
use std::ops::Bound;

use prost::Message as _;
use state::{LeaseId, State, Transaction};

use crate::command::Retention;
use crate::tables::configs::{Author, Config, Version, version_key};
use crate::tables::{COUNTERS, HISTORY, HISTORY_ORDER};

const LAST_ID: &[u8] = b"id";

/// The most versions that one change deletes for their number or age. It adds only one, so the history shrinks to its limits.
const DELETIONS: usize = 8;

/// The most versions of deleted configurations that [`give_way`] passes over. Each call reads them again.
const SPARED_MAX: usize = 128;

/// An ID that no configuration and no version has had.
pub(super) fn next_id(transaction: &mut Transaction<'_>) -> u64 {
    let last = transaction.state().get(COUNTERS, LAST_ID).and_then(|row| row.value().first_chunk::<8>().copied());
    let id = last.map_or(0, u64::from_be_bytes) + 1;
    transaction.put(COUNTERS, LAST_ID, &id.to_be_bytes(), LeaseId::NONE);
    id
}

/// Adds a version to the configuration with this encoded key.
pub(super) fn add(
    transaction: &mut Transaction<'_>,
    key: &[u8],
    operation: &str,
    author: &Author,
    config: Config,
    retention: Retention,
) {
    let operation = operation.to_owned();
    let time_milliseconds = transaction.time_milliseconds();
    insert(
        transaction,
        key,
        Version { id: 0, operation, time_milliseconds, author: author.clone(), config },
        retention,
    );
}

/// Adds a version that has its time already. It gets its ID here.
pub(super) fn insert(transaction: &mut Transaction<'_>, key: &[u8], version: Version, retention: Retention) {
    let version = Version { id: next_id(transaction), ..version };
    let Version { id, time_milliseconds, .. } = version;
    let row_key = version_key(key, id);
    let before = bytes(transaction.state());
    transaction.put(HISTORY, &row_key, &version.encode_to_vec(), LeaseId::NONE);
    let order = [time_milliseconds.to_be_bytes().as_slice(), row_key.as_slice()].concat();
    transaction.put(HISTORY_ORDER, &id.to_be_bytes(), &order, LeaseId::NONE);
    // A history far beyond its limit shrinks by the size of each new version, so that the work of one change is bounded.
    let added = bytes(transaction.state()) - before;
    delete_surplus(transaction, key, &row_key, retention.versions);
    shrink(transaction, retention.bytes.max(before.saturating_sub(added)));
    delete_older(transaction, time_milliseconds.saturating_sub(retention.milliseconds));
}

/// The size of the history, as the quota counts it.
pub(crate) fn bytes(state: &State) -> u64 {
    state.table_bytes(HISTORY) + state.table_bytes(HISTORY_ORDER)
}

/// Deletes the oldest versions for other data, until the history has at most `kept_bytes` or the step is spent. The last deletions go
/// last, as far as they fit into `floor_bytes`: each is the only copy of its configuration.
pub(super) fn give_way(transaction: &mut Transaction<'_>, kept_bytes: u64, floor_bytes: u64) {
    let mut spared = VecDeque::new();
    let mut spared_bytes = 0;
    let mut has_deleted = false;

    // Reading the spared versions may spend a step, so one deletion is always allowed.
    while bytes(transaction.state()) > kept_bytes && !(has_deleted && transaction.is_spent()) {
        let next = nth_oldest(transaction.state(), spared.len());
        let key = match next {
            Some((_, key)) if spared.len() <= SPARED_MAX && spared_bytes <= floor_bytes => {
                let row = transaction.state().get(HISTORY, &key);
                let version = row.and_then(|row| Version::decode(row.value()).ok());
                if let Some(deletion) = version.filter(|version| version.operation == "D") {
                    let size = deletion.encoded_len() as u64;
                    // A deletion that is larger than the floor must not displace those that fit.
                    if size <= floor_bytes {
                        spared_bytes += size;
                        spared.push_back((key, size));
                        continue;
                    }
                }
                key
            }
            _ => {
                let Some((key, size)) = spared.pop_front() else { return };
                spared_bytes -= size;
                key
            }
        };

        delete(transaction, &key);
        has_deleted = true;
    }
}

/// Deletes the oldest versions of any configuration, until the history has at most `most` bytes.
fn shrink(transaction: &mut Transaction<'_>, most: u64) {
    while bytes(transaction.state()) > most {
        let Some((_, key)) = nth_oldest(transaction.state(), 0) else { return };
        delete(transaction, &key);
    }
}

/// The time and the key of the version that has this many older ones, of any configuration.
fn nth_oldest(state: &State, older: usize) -> Option<(u64, Vec<u8>)> {
    let (_, row) = state.nth(HISTORY_ORDER, older)?;
    row.value().split_first_chunk::<8>().map(|(time, key)| (u64::from_be_bytes(*time), key.to_vec()))
}

/// Deletes the oldest versions of one configuration, until it has `most`.
fn delete_surplus(transaction: &mut Transaction<'_>, key: &[u8], newest: &[u8], most: u64) {
    let count = transaction.state().count(HISTORY, Bound::Included(key), Bound::Included(newest));
    let surplus = count.saturating_sub(usize::try_from(most).unwrap_or(usize::MAX));
    for _ in 0..surplus.min(DELETIONS) {
        let oldest = transaction.state().prefix(HISTORY, key).next().map(|(oldest, _)| oldest.to_vec());
        let Some(oldest) = oldest else { return };
        delete(transaction, &oldest);
    }
}

/// Deletes versions of any configuration that are older than this time.
fn delete_older(transaction: &mut Transaction<'_>, time_milliseconds: u64) {
    for _ in 0..DELETIONS {
        let Some((_, key)) = nth_oldest(transaction.state(), 0).filter(|(time, _)| *time < time_milliseconds) else {
            return;
        };
        delete(transaction, &key);
    }
}

fn delete(transaction: &mut Transaction<'_>, version_key: &[u8]) {
    transaction.delete(HISTORY, version_key);
    if let Some(id) = version_key.last_chunk::<8>() {
        transaction.delete(HISTORY_ORDER, id);
    }
}
