//! A client of etcd inside the process, for services: reads of a state, watches and transactions.
//!
//! It acts as the user `root`, which exists whenever authentication is on. Alarms, the quota and the limits of a transaction apply
//! as for any client. The plain functions need no running member, so a simulation can call them.

mod rights;
#[cfg(test)]
mod tests;
mod watch;

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow;

use bytes::Bytes;
use node::{Failure, Handle, StreamId};
use state::{Row, State};

pub use rights::Rights;
pub use watch::{Compacted, Watch};

use crate::auth::{Caller, ROOT};
use crate::command::{decode_reply, encode};
use crate::error::Refusal;
use crate::prepare::alarms;
use crate::range::key_range::after_prefix;
use crate::tables::{KEYS, PROTOCOL};
use crate::wire::etcdserverpb::{LeaseGrantRequest, TxnRequest, TxnResponse};

/// The `range_end` of a request for all keys with this prefix.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    after_prefix(prefix).unwrap_or(Bytes::from_static(b"\0"))
}

/// The row of a key.
#[must_use]
pub fn get<'a>(state: &'a State, key: &[u8]) -> Option<&'a Row> {
    state.get(KEYS, key)
}

/// The number of keys with this prefix. It makes no pass over them.
#[must_use]
pub fn count(state: &State, prefix: &[u8]) -> usize {
    state.count(KEYS, Included(prefix), after_prefix(prefix).as_deref().map_or(Unbounded, Excluded))
}

/// Keys with a lower revision may come from a backup, so that clients have seen later values.
#[must_use]
pub fn history_start(state: &State) -> u64 {
    // A restore or a load compacts the history up to the end of its jump.
    let before_long_jump = state.compacted_of(KEYS).saturating_sub(node::EVIDENT_JUMP - 1);
    before_long_jump.max(frontend::migration::live::history_start(state, PROTOCOL))
}

/// Visits the keys with this prefix in their order, from `start` on, until the visitor breaks.
pub fn range<B>(
    state: &State,
    prefix: &[u8],
    start: &[u8],
    mut visit: impl FnMut(&[u8], &Row) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut rows = state.range(KEYS, Included(start.max(prefix)), Unbounded);
    while let Some((key, row)) = rows.next().filter(|(key, _)| key.starts_with(prefix)) {
        visit(key, row)?;
    }
    ControlFlow::Continue(())
}

/// Checks that clients may read keys.
///
/// # Errors
/// [`Refusal::Corrupt`] while that alarm is active.
pub fn check_readable(state: &State) -> Result<(), Refusal> {
    alarms::admit_read(state)
}

/// The request that [`Handle::submit`] takes for [`PROTOCOL`].
#[must_use]
pub fn encode_transaction(request: &TxnRequest) -> Bytes {
    encode(&Caller { user: ROOT.to_owned(), ..Caller::anonymous() }, request)
}

/// The same for a lease with this ID, as the workers of a simulation need it.
#[must_use]
pub fn encode_lease_grant(id: i64, ttl_seconds: i64) -> Bytes {
    encode(&Caller { user: ROOT.to_owned(), ..Caller::anonymous() }, &LeaseGrantRequest { id, ttl: ttl_seconds })
}

/// Reads the leader's reply to [`encode_transaction`]. Its header has only the revision.
///
/// # Errors
/// The leader has refused the transaction, and nothing was written.
pub fn decode_transaction(reply: Bytes) -> Result<TxnResponse, Refusal> {
    decode_reply::<TxnRequest>(reply)
}

/// A transaction without a response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WriteError {
    /// etcd's rules refuse it. Nothing was written.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The member has no decision. The failure says whether the transaction may have been applied.
    #[error("{0}")]
    Failed(Failure),
}

/// Has the leader decide a transaction. The member's view has its writes once it returns.
///
/// # Errors
/// See [`WriteError`].
pub async fn transaction(member: &Handle, request: &TxnRequest) -> Result<TxnResponse, WriteError> {
    let reply = member.submit(PROTOCOL, StreamId::NONE, encode_transaction(request)).await;
    Ok(decode_transaction(reply.map_err(WriteError::Failed)?.bytes)?)
}
