//! The status of a member, for operators, metrics and test scripts. The [crate's head](crate) defines *driver*.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use crate::interface::events::{Cause, Role};
use crate::types::basic::{Ballot, Index, LogId};
use crate::types::membership::Membership;
use crate::types::node_id::NodeId;

/// A member's state at one moment.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct RaftStatus {
    /// This member.
    pub id: NodeId,
    /// Term and vote.
    pub ballot: Ballot,
    /// The member's role.
    pub role: Role,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The cause of the last change of role, term or leader.
    pub cause: Cause,
    /// The last compacted entry. The log starts after it.
    pub base: LogId,
    /// The last entry.
    pub last: LogId,
    /// The index up to which the current log is known to be durable.
    pub durable: Index,
    /// The commit index.
    pub commit: Index,
    /// The last index that was handed to the driver to apply.
    pub applied: Index,
    /// Writes handed out and not reported durable.
    pub writes_pending: usize,
    /// The last acknowledged entry that a damaged disk lost, until the log is repaired.
    pub missing: Option<LogId>,
    /// The membership in force.
    pub membership: Membership,
    /// The index of the entry that holds `membership`.
    pub membership_index: Index,
    /// Present only on the leader.
    pub leading: Option<LeaderStatus>,
}

/// The additional status of a leader.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct LeaderStatus {
    /// Every other member.
    pub peers: BTreeMap<NodeId, PeerStatus>,
    /// Reads not yet answered.
    pub reads_waiting: usize,
    /// Bytes of entries not yet committed.
    pub uncommitted_weight: usize,
    /// The successor, during a leadership transfer.
    pub transfer: Option<NodeId>,
}

/// The status of a peer, as the leader sees it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct PeerStatus {
    /// The index up to which the peer's durable log equals the leader's.
    pub matched: Index,
    /// The state of replication to the peer.
    pub flow: FlowStatus,
    /// Whether the peer responded in the current or the previous CheckQuorum round.
    pub heard: bool,
    /// The number of consecutive CheckQuorum rounds in which the peer responded and kept up with the log.
    pub healthy_rounds: u32,
}

/// The state of replication to a peer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum FlowStatus {
    /// The leader searches for the last entry that both logs share.
    Probe {
        /// The entry to be sent next.
        next: Index,
        /// Whether the leader waits for a response.
        waiting: bool,
    },
    /// The leader sends entries without waiting for responses.
    Stream {
        /// The entry to be sent next.
        next: Index,
        /// The number of appends in flight.
        messages: usize,
        /// The bytes in flight.
        weight: usize,
    },
    /// The driver sends the peer a snapshot.
    Snapshot,
}

/// The ballot and log positions of a member. They are cheap enough to read after every step.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct LogPositions {
    /// Term and vote.
    pub ballot: Ballot,
    /// Whether the member is the leader.
    pub leads: bool,
    /// The last compacted entry. The log starts after it.
    pub base: LogId,
    /// The last index that was handed to the driver to apply.
    pub applied: Index,
    /// The commit index.
    pub commit: Index,
    /// The last entry.
    pub last: LogId,
}

impl Display for FlowStatus {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Probe { next, waiting: false } => write!(f, "probe at {next}"),
            Self::Probe { next, waiting: true } => write!(f, "probe at {next}, waiting"),
            Self::Stream { next, messages, .. } => {
                write!(f, "stream at {next}, {messages} under way")
            }
            Self::Snapshot => f.write_str("snapshot"),
        }
    }
}
