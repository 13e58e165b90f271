//! Traces of slow requests and slow log entries: the times at which they passed each stage. No decision depends on
//! them.
//!
//! The member with the client traces the request, and the leader traces the entry. The request's number connects both,
//! so no message between members carries a trace. All times are [`Now::nanoseconds`](crate::Now::nanoseconds) of the
//! member that traces.

use crate::{Limits, NodeId};

/// Tracing starts at `limits.slow_request` divided by this value. A request may spend the rest in queues that the
/// member does not see.
const THRESHOLD_DIVISOR: u32 = 4;

/// One request on the member that has its client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestTrace {
    /// Its number among the requests that this member has forwarded.
    pub number: u64,
    /// The entry that the leader's response depends on, or 0.
    pub index: u64,
    /// When the member accepted the request.
    pub posted: u64,
    /// When the request was sent to the leader.
    pub sent: Option<u64>,
    /// When the leader's response arrived.
    pub responded: Option<u64>,
}

/// One committed entry on the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryTrace {
    /// Its index.
    pub index: u64,
    /// When the entry's first request arrived.
    pub arrived: u64,
    /// When the leader began to decide the first request.
    pub began: u64,
    /// When the turn that appended the entry ended.
    pub proposed: u64,
    /// When the entry became durable on the leader. `None` if it was committed before that.
    pub written: Option<u64>,
    /// When the entry was committed.
    pub committed: u64,
    /// The members whose requests it answers, each with the lowest and the highest [`RequestTrace::number`].
    pub requests: Vec<(NodeId, u64, u64)>,
}

/// The shortest duration for which a member reports a trace, in nanoseconds.
pub(crate) fn threshold(limits: &Limits) -> u64 {
    u64::try_from((limits.slow_request / THRESHOLD_DIVISOR).as_nanos()).unwrap_or(u64::MAX)
}
