//! Reasons for which Raft refuses a proposal, a read, a membership change or a leadership transfer.

use std::fmt::{self, Display, Formatter};

use crate::types::membership::InvalidMembership;
use crate::types::node_id::NodeId;

/// The reason why a request failed. The request never takes effect, with two exceptions: the outcome of
/// [`Covered`](RaftRefusal::Covered) is unknown, and a delayed TimeoutNow can still complete a failed transfer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum RaftRefusal {
    /// This member does not lead, or stopped leading before a read was confirmed.
    NotLeader {
        /// The leader, if known.
        hint: Option<NodeId>,
    },
    /// Another entry was committed at the proposal's index.
    Overwritten,
    /// An installed snapshot covers the proposal's index, so the outcome is unknown.
    Covered,
    /// Too many requests are pending.
    Busy {
        /// The bytes of uncommitted entries for a proposal, or the number of pending reads for a read.
        waiting: usize,
        /// The limit: `max_uncommitted_weight` or `max_reads`.
        limit: usize,
    },
    /// A leadership transfer is in progress.
    Transferring {
        /// The successor.
        to: NodeId,
    },
    /// The leader cannot change the membership before it has committed an entry of its term.
    NotReady,
    /// Another change of membership is under way.
    ChangeInFlight,
    /// The requested membership is invalid.
    Invalid(InvalidMembership),
    /// A new voter must come in as a learner and be caught up first.
    NotCaughtUp(NodeId),
    /// Too few of the requested voters are in contact and caught up to commit an entry.
    WouldLoseQuorum {
        /// The number of voters that are in contact and caught up.
        healthy: usize,
        /// The size of a majority.
        needed: usize,
    },
    /// The named successor is not a voter in contact. `None` if the request named no successor, and no peer qualifies.
    NoSuccessor(Option<NodeId>),
    /// The successor did not take over within an election timeout.
    TransferTimedOut {
        /// The successor.
        to: NodeId,
    },
}

impl Display for RaftRefusal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLeader { hint: Some(leader) } => write!(f, "not the leader; {leader} is"),
            Self::NotLeader { hint: None } => f.write_str("not the leader, and none is known"),
            Self::Overwritten => f.write_str("another entry was committed in its place"),
            Self::Covered => f.write_str("a snapshot took its place; the outcome is unknown"),
            Self::Busy { waiting, limit } => {
                write!(f, "{waiting} wait already, the limit is {limit}")
            }
            Self::Transferring { to } => write!(f, "leadership is being handed over to {to}"),
            Self::NotReady => f.write_str("the leader has not committed an entry of its term yet"),
            Self::ChangeInFlight => f.write_str("another membership change is in progress"),
            Self::Invalid(reason) => write!(f, "invalid membership: {reason}"),
            Self::NotCaughtUp(id) => write!(f, "{id} is not caught up; add it as a learner first"),
            Self::WouldLoseQuorum { healthy, needed } => {
                write!(f, "only {healthy} of the new voters are alive and caught up, {needed} are needed")
            }
            Self::NoSuccessor(Some(id)) => write!(f, "{id} is no voter in contact"),
            Self::NoSuccessor(None) => f.write_str("no other voter is in contact"),
            Self::TransferTimedOut { to } => {
                write!(f, "{to} did not take over within an election timeout")
            }
        }
    }
}

impl std::error::Error for RaftRefusal {}
