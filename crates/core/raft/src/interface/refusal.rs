//! Reasons for which the core refuses a proposal, a read, a membership change or a leadership transfer.

use std::fmt::{self, Display, Formatter};

use crate::types::membership::InvalidMembership;
use crate::types::node_id::NodeId;

/// Why a request comes to nothing. Except for [`Covered`](RaftRefusal::Covered), it definitely did not and
/// will not take effect.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum RaftRefusal {
    /// This member does not lead, or stopped leading before a read was confirmed.
    NotLeader {
        /// Who does, as far as known.
        hint: Option<NodeId>,
    },
    /// Another entry was committed in its place.
    Overwritten,
    /// A snapshot replaced its place in the log: nobody here knows whether it took effect.
    Covered,
    /// Too much waits already.
    Busy {
        /// What waits: bytes of uncommitted entries for proposals, a number for reads.
        waiting: usize,
        /// The limit: `max_uncommitted_weight` or `max_reads`.
        limit: usize,
    },
    /// Leadership is just being handed over.
    Transferring {
        /// To whom.
        to: NodeId,
    },
    /// A change of membership or a transfer before the leader committed an entry of its own term.
    NotReady,
    /// Another change of membership is under way.
    ChangeInFlight,
    /// The membership asked for cannot be one.
    Invalid(InvalidMembership),
    /// A new voter must come in as a learner and be caught up first.
    NotCaughtUp(NodeId),
    /// Too few of the voters asked for are alive and caught up: they could not commit anything.
    WouldLoseQuorum {
        /// How many are.
        healthy: usize,
        /// How many it takes.
        needed: usize,
    },
    /// A transfer to this member, or to anybody if `None`, is not possible: no voter, or out of contact.
    NoSuccessor(Option<NodeId>),
    /// The successor did not take over within an election timeout.
    TransferTimedOut {
        /// Who was to take over.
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
            Self::Invalid(why) => write!(f, "invalid membership: {why}"),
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
