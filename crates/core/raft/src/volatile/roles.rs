//! Roles (thesis §3.3): follower, pre-candidate, candidate and leader, with the state of each and the legal transitions.
//!
//! All changes of role, term and leader go through [`Raft::set_role`], which holds them against
//! [`TRANSITIONS`] and tells the world. This file may not know how elections are won or entries replicated.

use std::collections::{BTreeMap, BTreeSet};

use crate::interface::events::{Cause, Role, TransferCause, Trigger};
use crate::types::basic::{Index, Tag};
use crate::types::message::VoteRefusal;
use crate::types::node_id::NodeId;
use crate::volatile::progress::Progress;
use crate::volatile::read_queue::ReadIndexQueue;

/// The post that a member holds, with what belongs to it. Leaving the post forgets it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum RoleState {
    Follower(Follower),
    PreCandidate(Candidate),
    Candidate(Candidate),
    Leader(Leader),
}

/// A member that follows, or waits for somebody to follow.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Follower {
    /// The leader of this term.
    pub(crate) leader: Option<NodeId>,
    /// No leader was heard for the shortest election timeout.
    pub(crate) silent: bool,
    /// The leader to which the connection broke, if none was heard since. Evidence against the leader of this term; if that is
    /// not known, only the reason why there is none.
    pub(crate) lost: Option<NodeId>,
    /// It gave this one its vote, and nobody was heard to lead since.
    pub(crate) elects: Option<NodeId>,
    /// It led until just now.
    pub(crate) deposed: bool,
    /// The answer owed for appends: the log equals the leader's up to here.
    pub(crate) appended: Option<Index>,
    /// The answer owed for heartbeats: the newest round.
    pub(crate) alive: Option<u64>,
    /// It led and told this one to take over; who leads now is not known here yet. Boxed, for hardly anybody ever has one.
    pub(crate) offered: Option<Box<Transfer>>,
}

/// A member that asks for votes, as a trial or for real.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Candidate {
    /// Why it asks.
    pub(crate) trigger: Trigger,
    /// Who said yes. Itself too, for real votes as soon as its own ballot is durable.
    pub(crate) granted: BTreeSet<NodeId>,
    /// Who said no.
    pub(crate) refused: BTreeMap<NodeId, VoteRefusal>,
    /// What it was before, and is again if it gives up within the term.
    pub(crate) former: Follower,
}

/// A member that leads.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Leader {
    /// Every other member, and those that leave with a change that is not committed yet.
    pub(crate) peers: BTreeMap<NodeId, Progress>,
    /// Reads not yet answered.
    pub(crate) reads: ReadIndexQueue,
    /// Leadership is being handed over.
    pub(crate) transfer: Option<Transfer>,
    /// The weight of all entries behind the commit index.
    pub(crate) uncommitted_weight: usize,
}

/// A transfer under way.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Transfer {
    /// The successor.
    pub(crate) to: NodeId,
    /// Why.
    pub(crate) why: TransferCause,
    /// Who asked for it here.
    pub(crate) tag: Option<Tag>,
    /// The successor was told to campaign.
    pub(crate) told: bool,
    /// A majority check went by since it began.
    pub(crate) late: bool,
}

impl RoleState {
    /// The leader's data, while leading.
    pub(crate) fn leading(&mut self) -> Option<&mut Leader> {
        match self {
            Self::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// Whether a leader may well live, and the one who asks is another.
    pub(crate) fn protects_leader_from(&self, asker: NodeId) -> bool {
        match self {
            Self::Follower(follower) => {
                // Who asks again for what it was given has not won by it.
                follower.protects_leader() && follower.leader.or(follower.elects) != Some(asker)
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

    /// The cause to give if `from`, who leads or speaks of a later term, was asked to take over.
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

    /// A transfer of which the next leader will tell.
    pub(crate) fn offered(&mut self) -> Option<&mut Option<Box<Transfer>>> {
        match self {
            Self::Follower(follower) => Some(&mut follower.offered),
            Self::PreCandidate(candidate) | Self::Candidate(candidate) => Some(&mut candidate.former.offered),
            Self::Leader(_) => None,
        }
    }

    /// The post without its data.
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
    /// Whether this member will help nobody against a leader that may well live.
    pub(crate) fn protects_leader(&self) -> bool {
        !self.silent && (self.lost.is_none() || self.leader.is_none())
    }
}

impl Candidate {
    /// Nobody has answered yet.
    pub(crate) fn new(trigger: Trigger, former: Follower) -> Self {
        Self { trigger, granted: BTreeSet::new(), refused: BTreeMap::new(), former }
    }

    /// What `id` answered so far.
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
            // A yes is a promise; a late no does not take it back.
            Some(_) if self.granted.contains(&from) => {}
            Some(why) => {
                self.refused.insert(from, why);
            }
        }
    }
}
