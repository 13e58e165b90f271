//! Decides on keys: put, delete, compact. Transactions use the same steps in their own order.

use state::{HistoryError, LeaseId, State, Transaction};

use super::{Etcd, header, reply};
use crate::error::Refusal;
use crate::range;
use crate::range::key_range::KeyRange;
use crate::tables::{KEYS, key_value, lease, signed_count};
use crate::wire::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest,
};

/// Puts a key.
pub(super) fn put(
    transaction: &mut Transaction<'_>,
    request: &PutRequest,
    limits: &Etcd,
) -> Result<PutResponse, Refusal> {
    verify_put(transaction.state(), request)?;
    limits.verify_reply(reply::of_put(transaction.state(), request))?;
    Ok(apply_put(transaction, request))
}

/// A put needs the lease that it names, and the key if it keeps something of it. etcd 3.7 checks in this order too.
pub(super) fn verify_put(state: &State, request: &PutRequest) -> Result<(), Refusal> {
    if request.lease != 0 && lease(state, request.lease).is_none() {
        return Err(Refusal::LeaseNotFound);
    }
    let needed = request.ignore_value || request.ignore_lease;
    if needed && state.get(KEYS, &request.key).is_none() { Err(Refusal::KeyNotFound) } else { Ok(()) }
}

/// Writes a put that was found to be in order.
pub(super) fn apply_put(transaction: &mut Transaction<'_>, request: &PutRequest) -> PutResponse {
    let needs_before = request.prev_kv || request.ignore_value || request.ignore_lease;
    let before = if needs_before { transaction.state().get(KEYS, &request.key).cloned() } else { None };
    let prev_kv = match &before {
        Some(row) if request.prev_kv => Some(key_value(request.key.clone(), row)),
        _ => None,
    };
    let value = match &before {
        Some(row) if request.ignore_value => row.value(),
        _ => &*request.value,
    };
    let lease = match &before {
        Some(row) if request.ignore_lease => row.lease(),
        _ => LeaseId(request.lease),
    };

    transaction.put(KEYS, &request.key, value, lease);
    PutResponse { header: header(transaction.revision()), prev_kv }
}

/// Deletes a range, unless what is to be shown of it is too much. However many keys it has: the member deletes them by and by.
pub(super) fn checked_delete_range(
    transaction: &mut Transaction<'_>,
    request: &DeleteRangeRequest,
    limits: &Etcd,
) -> Result<DeleteRangeResponse, Refusal> {
    let most = limits.max_answer_bytes;
    let bytes = deleted_weight(transaction.state(), request, most);
    if bytes > most {
        return Err(Refusal::AnswerTooLarge);
    }
    limits.verify_reply(bytes)?;
    transaction.allow_postponing();
    Ok(delete_range(transaction, request))
}

/// Bytes of keys and values that a deletion shows, counted until they are more than `most`.
pub(super) fn deleted_weight(state: &State, request: &DeleteRangeRequest, most: usize) -> usize {
    if !request.prev_kv {
        return 0;
    }
    let key = request.key.clone();
    let range_end = request.range_end.clone();
    range::weight(state, &RangeRequest { key, range_end, ..RangeRequest::default() }, most)
}

/// Deletes a range. One that holds nothing changes nothing, the revision included.
pub(super) fn delete_range(transaction: &mut Transaction<'_>, request: &DeleteRangeRequest) -> DeleteRangeResponse {
    let range = KeyRange::new(request.key.clone(), request.range_end.clone());
    let (from, to) = range.bounds();
    let mut prev_kvs = Vec::new();
    let mut rows = transaction.state().range(KEYS, from, to);
    while let Some((key, row)) = rows.next()
        && request.prev_kv
    {
        prev_kvs.push(key_value(bytes::Bytes::copy_from_slice(key), row));
    }
    let deleted = signed_count(transaction.delete_range(KEYS, from, to));
    DeleteRangeResponse { header: header(transaction.state().revision()), deleted, prev_kvs }
}

/// Forgets history below a revision. Compacting nothing (revision 0 of a history that is whole) is no error.
pub(super) fn compact(
    transaction: &mut Transaction<'_>,
    request: &CompactionRequest,
) -> Result<CompactionResponse, Refusal> {
    let revision = u64::try_from(request.revision).map_err(|_| Refusal::Compacted)?;
    if revision != 0 || transaction.state().compacted_of(KEYS) != 0 {
        transaction.compact_tables(KEYS, revision).map_err(|error| match error {
            HistoryError::Compacted { .. } => Refusal::Compacted,
            HistoryError::Future { .. } => Refusal::FutureRevision,
        })?;
    }
    Ok(CompactionResponse { header: header(transaction.state().revision()) })
}
