//! The cost of a request, known in advance: the keys that it reads and deletes. The leader decides one request after the other, so none may
//! take long. Deletions run in steps unless the transaction uses the deleted keys, so only that case is bounded. Counting visits no key.

use bytes::Bytes;
use state::State;

use super::Etcd;
use crate::error::Refusal;
use crate::range;
use crate::range::key_range::KeyRange;
use crate::tables::KEYS;
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::{Compare, DeleteRangeRequest, TxnRequest};

/// Numbers of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    /// Those that are compared or answered with, or looked at for that.
    pub(crate) read: usize,
    /// Those that are deleted.
    pub(crate) deleted: usize,
}

impl Cost {
    /// That of a transaction at most: both branches count, whichever will be taken.
    pub(crate) fn of_transaction(state: &State, request: &TxnRequest) -> Cost {
        let compared = request.compare.iter().map(|compare| Cost::of_comparison(state, compare));
        let operations = request.success.iter().chain(&request.failure);
        let done = operations.map(|operation| match &operation.request {
            Some(Request::RequestRange(request)) => Cost { read: range::cost(state, request), deleted: 0 },
            Some(Request::RequestDeleteRange(request)) => Cost::of_deletion(state, request),
            Some(Request::RequestTxn(request)) => Cost::of_transaction(state, request),
            Some(Request::RequestPut(_)) | None => Cost { read: 1, deleted: 0 },
        });
        compared.chain(done).fold(Cost::default(), Cost::and)
    }

    fn of_deletion(state: &State, request: &DeleteRangeRequest) -> Cost {
        Cost { read: 0, deleted: count(state, &request.key, &request.range_end) }
    }

    fn of_comparison(state: &State, compare: &Compare) -> Cost {
        Cost { read: count(state, &compare.key, &compare.range_end), deleted: 0 }
    }

    fn and(self, other: Cost) -> Cost {
        Cost { read: self.read.saturating_add(other.read), deleted: self.deleted.saturating_add(other.deleted) }
    }

    /// Refuses what would keep everybody else waiting.
    ///
    /// # Errors
    /// [`Refusal::TooManyKeys`].
    pub(super) fn verify(self, limits: &Etcd) -> Result<(), Refusal> {
        if self.read > limits.max_read_keys { Err(Refusal::TooManyKeys) } else { Ok(()) }
    }
}

fn count(state: &State, key: &Bytes, range_end: &Bytes) -> usize {
    let range = KeyRange::new(key.clone(), range_end.clone());
    let (from, to) = range.bounds();
    state.count(KEYS, from, to)
}
