//! Failures of a request in the member itself, and their reasons. Each protocol translates them into its own errors.

use std::fmt;

use crate::{LeaderRequest, QuotaRefusal};

/// A request ended without a reply. The two kinds are never mixed, because only one of them makes a retry safe.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The request was definitely not applied and never will be: it may be sent again.
    #[error("not applied: {0}")]
    NotApplied(Reason),
    /// This member cannot know whether the request was applied or will be.
    #[error("outcome unknown: {0}")]
    Unknown(Reason),
}

impl Failure {
    /// The reason for the failure.
    #[must_use]
    pub fn reason(&self) -> &Reason {
        match self {
            Failure::NotApplied(reason) | Failure::Unknown(reason) => reason,
        }
    }
}

/// The cause of a [`Failure`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// No leader was known for as long as the request was allowed to wait.
    NoLeader,
    /// The leader that had the request is no longer the leader, or its connection was lost.
    LeaderLost,
    /// The request took longer than the limit, in milliseconds.
    TimedOut {
        /// `limits.request_timeout` in milliseconds.
        milliseconds: u64,
    },
    /// A bounded queue is full.
    Overloaded {
        /// The queue's name, which is also the name of the setting that bounds it.
        limit: &'static str,
        /// The bound.
        value: u64,
    },
    /// The request exceeds the size limit.
    TooLarge {
        /// The request's size in bytes.
        bytes: u64,
        /// `limits.request_bytes`.
        limit: u64,
    },
    /// The request's changes do not fit one log entry, or its reply does not fit the queue to a peer.
    ChangesTooMuch {
        /// The bytes of the row changes, or of the reply.
        bytes: u64,
        /// `limits.change_bytes`, or `limits.peer_queue_bytes` for a reply.
        limit: u64,
    },
    /// The request would make the state grow, and the quota is used up. Such a refusal breaks no stream: later
    /// requests of the same stream are decided as if this one had not been sent.
    OverQuota {
        /// Bytes of live keys, rows and leases that the request would have led to, as far as the limit counts them.
        bytes: u64,
        /// `quota.hard_bytes`, or `NAME.quota_bytes` of a protocol.
        limit: u64,
        /// Which limit it is, and which protocols hold the bytes.
        details: Box<QuotaRefusal>,
    },
    /// The request would make the state grow, and the disk of the leader is full, or no majority of the members has
    /// free space. Breaks no stream, like [`OverQuota`](Reason::OverQuota).
    NoSpace {
        /// Bytes of the log's reserve that are left.
        bytes_left: u64,
        /// Bytes that the reserve should have.
        reserve_bytes: u64,
    },
    /// An earlier request of the same stream failed, so this one must not overtake it.
    StreamBroken,
    /// The member is stopping.
    Stopping,
    /// The member's state has diverged and is under repair. The client should use another member.
    Diverged,
    /// The member applies nothing until it has received a snapshot. The client should use another member.
    Behind,
    /// The request names a protocol that the leader does not have or whose tables are not in use yet.
    UnknownProtocol(crate::ProtocolName),
    /// The protocol's code panicked while it decided the request. The decision was rolled back.
    Panicked,
}

impl Reason {
    /// [`Reason::OverQuota`] for this request. The member adds the details when it answers.
    pub(crate) fn over_quota(leader_request: &LeaderRequest, bytes: u64, limit: u64) -> Reason {
        let protocol = if let LeaderRequest::Decide { protocol, .. } = leader_request { Some(*protocol) } else { None };
        Reason::OverQuota { bytes, limit, details: Box::new(QuotaRefusal { protocol, ..QuotaRefusal::default() }) }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::NoLeader => write!(formatter, "no leader"),
            Reason::LeaderLost => write!(formatter, "leader changed"),
            Reason::TimedOut { milliseconds } => {
                write!(formatter, "request timed out after {milliseconds} ms (limits.request_timeout)")
            }
            Reason::Overloaded { limit, value } => write!(formatter, "too many requests: {limit} = {value} reached"),
            Reason::TooLarge { bytes, limit } => {
                write!(formatter, "request too large: {bytes} bytes, limits.request_bytes = {limit}")
            }
            Reason::ChangesTooMuch { bytes, limit } => {
                write!(formatter, "request changes too much: {bytes} bytes, limits.change_bytes = {limit}")
            }
            Reason::OverQuota { bytes, limit, details } => write!(
                formatter,
                "quota exceeded: {bytes} bytes, {} = {limit}. Bytes by protocol: {}. Delete data, or {}",
                details.key(),
                details.usage,
                details.source.remedy()
            ),
            Reason::NoSpace { bytes_left, reserve_bytes } => write!(
                formatter,
                "disk full ({bytes_left} of {reserve_bytes} reserve bytes left): free disk space or delete keys"
            ),
            Reason::StreamBroken => write!(formatter, "request dropped: an earlier request on this connection failed"),
            Reason::Diverged => {
                write!(formatter, "this member's state diverged and is being repaired: use another member")
            }
            Reason::Behind => {
                write!(formatter, "this member is far behind and receives a snapshot: use another member")
            }
            Reason::Panicked => write!(formatter, "internal error: the request was rolled back, see the leader's log"),
            Reason::Stopping => write!(formatter, "shutting down"),
            Reason::UnknownProtocol(name) => {
                write!(
                    formatter,
                    "the cluster does not support {name} yet: upgrade all members, and run `conclave upgrade finish`"
                )
            }
        }
    }
}
