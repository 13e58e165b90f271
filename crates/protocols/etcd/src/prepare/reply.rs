//! The size of the reply to a write, known before anything is written. The asking member estimates it from its own state, at the
//! cost of one key for each range.

use std::collections::BTreeMap;

use bytes::Bytes;
use state::State;

use crate::range::KEY_OVERHEAD_BYTES;
use crate::range::key_range::KeyRange;
use crate::tables::KEYS;
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

/// Bytes of the key and value that a put replaces and shows.
pub(crate) fn of_put(state: &State, request: &PutRequest) -> usize {
    if !request.prev_kv {
        return 0;
    }
    state.get(KEYS, &request.key).map_or(0, |row| request.key.len() + row.value().len())
}

/// An estimate for a deletion with `prev_kv`.
pub(crate) fn of_deletion(state: &State, request: &DeleteRangeRequest) -> usize {
    of_range(state, &request.key, &request.range_end, 0, false)
}

/// An estimate for the larger branch of a transaction. `None` if no branch shows keys.
pub(crate) fn of_transaction(state: &State, request: &TxnRequest) -> Option<usize> {
    let of_operation = |operation: &RequestOp| match operation.request.as_ref()? {
        Request::RequestRange(range) if range.count_only => None,
        Request::RequestRange(range) => {
            Some(of_range(state, &range.key, &range.range_end, range.limit, range.keys_only))
        }
        Request::RequestPut(put) => put.prev_kv.then(|| of_put(state, put)),
        Request::RequestDeleteRange(deletion) => deletion.prev_kv.then(|| of_deletion(state, deletion)),
        Request::RequestTxn(nested) => of_transaction(state, nested),
    };
    let of_branch = |branch: &[RequestOp]| branch.iter().filter_map(of_operation).reduce(usize::saturating_add);
    of_branch(&request.success).max(of_branch(&request.failure))
}

/// As if all keys of the range were as large as its first one.
fn of_range(state: &State, key: &Bytes, range_end: &Bytes, limit: i64, keys_only: bool) -> usize {
    let bytes = |key: &[u8], value: &[u8]| KEY_OVERHEAD_BYTES + key.len() + if keys_only { 0 } else { value.len() };
    if range_end.is_empty() {
        return state.get(KEYS, key).map_or(0, |row| bytes(key, row.value()));
    }
    let range = KeyRange::new(key.clone(), range_end.clone());
    let (from, to) = range.bounds();
    let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let first = state.range(KEYS, from, to).next().map_or(0, |(key, row)| bytes(key, row.value()));
    first.saturating_mul(state.count(KEYS, from, to).min(limit))
}

/// The puts of a transaction so far, and how much its reads show of them. One put can be shown by many reads.
#[derive(Default)]
pub(super) struct OwnPuts<'r> {
    value_bytes: BTreeMap<&'r [u8], usize>,
    pub(super) shown_bytes: usize,
}

impl<'r> OwnPuts<'r> {
    pub(super) fn put(&mut self, state: &State, request: &'r PutRequest) {
        let kept = if request.ignore_value { state.get(KEYS, &request.key) } else { None };
        self.value_bytes.insert(&request.key, kept.map_or(request.value.len(), |row| row.value().len()));
    }

    /// A read shows a range. Counts until more than `most` is shown.
    pub(super) fn show(&mut self, key: &Bytes, range_end: &Bytes, keys_only: bool, most: usize) {
        let range = KeyRange::new(key.clone(), range_end.clone());
        let from_start = self.value_bytes.range::<[u8], _>((range.bounds().0, std::ops::Bound::Unbounded));
        for (key, value_bytes) in from_start.take_while(|(key, _)| range.contains(key)) {
            if self.shown_bytes > most {
                return;
            }
            self.shown_bytes += KEY_OVERHEAD_BYTES + key.len() + if keys_only { 0 } else { *value_bytes };
        }
    }
}
