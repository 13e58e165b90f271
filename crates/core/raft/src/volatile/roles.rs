//! The state of each role (thesis §3.3): follower, pre-candidate, candidate and leader.
//!
//! `raft::transitions` has the changes between the roles. The [crate's head](crate) defines driver, drain and ballot.

use std::collections::{BTreeMap, BTreeSet};

use crate::interface::events::{Cause, Role, TransferCause, Trigger};
use crate::types::basic::{Index, Tag};
use crate::types::message::VoteRefusal;
use crate::types::node_id::NodeId;
use crate::volatile::progress::Progress;
use crate::volatile::read_queue::ReadIndexQueue;

/// The current role with its state. A change of role discards that state.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum RoleState {
    Follower(Follower),
    PreCandidate(Candidate),
    Candidate(Candidate),
    Leader(Leader),
}

/// The state of a follower or a learner.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Follower {
    /// The leader of this term.
    pub(crate) leader: Option<NodeId>,
    /// Whether no leader's message arrived for the minimum election timeout.
    pub(crate) silent: bool,
    /// The leader whose connection broke, until any leader's message arrives. While `leader` is set, this lets the
    /// member vote without waiting for a timeout. Otherwise it only explains the next election in the diary.
    pub(crate) lost: Option<NodeId>,
    /// The candidate that got this member's vote, until a leader is known.
    pub(crate) voted_for: Option<NodeId>,
    /// Whether this member lost its leadership to a later term that has no known leader.
    pub(crate) deposed: bool,
    /// The match index that the next drain acknowledges.
    pub(crate) appended: Option<Index>,
    /// The ReadIndex round that the next drain confirms.
    pub(crate) round_to_confirm: Option<u64>,
    /// A transfer that this member began as the leader, and whose outcome is unknown. It is rare, and so boxed.
    pub(crate) offered: Option<Box<Transfer>>,
}

/// The state of a pre-candidate or a candidate.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Candidate {
    /// The reason for the campaign.
    pub(crate) trigger: Trigger,
    /// The voters that granted their vote. A candidate includes itself only once its ballot is durable.
    pub(crate) granted: BTreeSet<NodeId>,
    /// The voters that refused, with their reasons.
    pub(crate) refused: BTreeMap<NodeId, VoteRefusal>,
    /// The follower state to return to if the campaign is lost.
    pub(crate) former: Follower,
}

/// The state of a leader.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Leader {
    /// The progress of all other members, including those whose removal is not committed yet.
    pub(crate) peers: BTreeMap<NodeId, Progress>,
    /// Reads not yet answered.
    pub(crate) reads: ReadIndexQueue,
    /// The leadership transfer in progress.
    pub(crate) transfer: Option<Transfer>,
    /// See [`Input::Unfinished`](crate::Input::Unfinished).
    pub(crate) has_unfinished_work: bool,
    /// The bytes of all entries in memory after the commit index.
    pub(crate) uncommitted_weight: usize,
}

/// A leadership transfer in progress.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Transfer {
    /// The successor.
    pub(crate) to: NodeId,
    /// The reason for the transfer.
    pub(crate) why: TransferCause,
    /// The driver's request. `None` if the leader started the transfer itself.
    pub(crate) tag: Option<Tag>,
    /// Whether TimeoutNow was sent since the last heartbeat.
    pub(crate) timeout_now_sent: bool,
    /// Whether the election timer has fired once. The second time aborts the transfer.
    pub(crate) late: bool,
}

impl Transfer {
    /// Whether the leader first finishes and commits its work. With a stalled disk, that commit may never come.
    pub(crate) fn is_planned(&self) -> bool {
        self.why != TransferCause::DiskStalled
    }
}

impl Leader {
    /// The transfer in progress, unless it still waits for the driver's work. The leader then accepts no proposal.
    pub(crate) fn due_transfer(&self) -> Option<&Transfer> {
        self.transfer.as_ref().filter(|transfer| !(self.has_unfinished_work && transfer.is_planned()))
    }
}

impl RoleState {
    /// The leader's state, or `None` in any other role.
    pub(crate) fn leading(&mut self) -> Option<&mut Leader> {
        match self {
            Self::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// Whether this member refuses `candidate` because a leader may be alive (leader stickiness).
    pub(crate) fn protects_leader_from(&self, candidate: NodeId) -> bool {
        match self {
            Self::Follower(follower) => {
                // If the presumed leader itself campaigns, it evidently does not lead.
                follower.protects_leader() && follower.leader.or(follower.voted_for) != Some(candidate)
            }
            Self::PreCandidate(_) | Self::Candidate(_) => false,
            Self::Leader(_) => true,
        }
    }

    /// The leader's peers. Empty in any other role.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (&NodeId, &Progress)> {
        let peers = if let Self::Leader(leader) = self { Some(&leader.peers) } else { None };
        peers.into_iter().flatten()
    }

    /// The cause for the diary, if `from` is the successor in this member's pending transfer.
    pub(crate) fn handed_over_to(&self, from: NodeId) -> Option<Cause> {
        let transfer = match self {
            Self::Leader(leader) => leader.transfer.as_ref(),
            Self::Follower(follower) => follower.offered.as_deref(),
            Self::PreCandidate(candidate) | Self::Candidate(candidate) => candidate.former.offered.as_deref(),
        };
        transfer
            .filter(|transfer| transfer.to == from)
            .map(|transfer| Cause::HandedOver { to: from, why: transfer.why })
    }

    /// The slot for a former leader's transfer whose outcome is unknown. `None` on a leader.
    pub(crate) fn offered(&mut self) -> Option<&mut Option<Box<Transfer>>> {
        match self {
            Self::Follower(follower) => Some(&mut follower.offered),
            Self::PreCandidate(candidate) | Self::Candidate(candidate) => Some(&mut candidate.former.offered),
            Self::Leader(_) => None,
        }
    }

    /// The role without its state.
    pub(crate) fn role(&self) -> Role {
        match self {
            Self::Follower(_) => Role::Follower,
            Self::PreCandidate(_) => Role::PreCandidate,
            Self::Candidate(_) => Role::Candidate,
            Self::Leader(_) => Role::Leader,
        }
    }
}

impl Follower {
    /// Whether a leader may be alive, so that this member refuses candidates (leader stickiness).
    pub(crate) fn protects_leader(&self) -> bool {
        !self.silent && (self.lost.is_none() || self.leader.is_none())
    }
}

impl Candidate {
    /// Starts a campaign without any votes.
    pub(crate) fn new(trigger: Trigger, former: Follower) -> Self {
        Self { trigger, granted: BTreeSet::new(), refused: BTreeMap::new(), former }
    }

    /// Whether `id` granted its vote. `None` if it has not responded.
    pub(crate) fn answer(&self, id: NodeId) -> Option<bool> {
        if self.granted.contains(&id) { Some(true) } else { self.refused.contains_key(&id).then_some(false) }
    }

    /// Records a voter's response. `None` grants the vote.
    pub(crate) fn note(&mut self, from: NodeId, refusal: Option<VoteRefusal>) {
        match refusal {
            None => {
                self.refused.remove(&from);
                self.granted.insert(from);
            }
            // A delayed refusal does not revoke a granted vote.
            Some(_) if self.granted.contains(&from) => {}
            Some(why) => {
                self.refused.insert(from, why);
            }
        }
    }
}
