//! Roles (thesis §3.3): follower, pre-candidate, candidate and leader, with the state of each and the legal transitions.
//!
//! All changes of role, term and leader go through [`Raft::set_role`], which holds them against
//! [`TRANSITIONS`] and tells the world. This file may not know how elections are won or entries replicated.

use std::collections::{BTreeMap, BTreeSet};

use crate::effects::{Role, SoftState, TimerReset};
use crate::events::{Cause, RaftEvent, TallyEnd, Trigger};
use crate::leader_transfer::Transfer;
use crate::message::VoteRefusal;
use crate::progress::Progress;
use crate::raft::Raft;
use crate::read_index::ReadIndexQueue;
use crate::types::{Ballot, Index, NodeId, Payload, Term};

/// The post that a member holds, with what belongs to it. Leaving the post forgets it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum RoleState {
    Follower(Follower),
    PreCandidate(Candidate),
    Candidate(Candidate),
    Leader(Leader),
}

/// Every way from one post to another, and when it is taken.
pub(crate) const TRANSITIONS: [(Role, Role, &str); 10] = [
    (Role::Follower, Role::Follower, "another leader or term is heard of"),
    (Role::Follower, Role::PreCandidate, "the election timer runs out"),
    (Role::Follower, Role::Candidate, "the leader hands over"),
    (Role::PreCandidate, Role::PreCandidate, "the pre-vote times out"),
    (Role::PreCandidate, Role::Candidate, "a majority would vote for it"),
    (
        Role::PreCandidate,
        Role::Follower,
        "a majority would not, it votes for another, or a leader or later term is heard of",
    ),
    (Role::Candidate, Role::PreCandidate, "the election times out"),
    (Role::Candidate, Role::Leader, "a majority voted for it"),
    (Role::Candidate, Role::Follower, "a majority did not, or a leader or later term is heard of"),
    (Role::Leader, Role::Follower, "a later term, a lost majority, or its own removal"),
];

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

impl RoleState {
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
}

impl<P: Payload> Raft<P> {
    /// Takes a post. The only place where the post changes.
    pub(crate) fn set_role(&mut self, role_state: RoleState, cause: Cause) {
        let from = self.role_state.role();
        let to = role_state.role();
        let legal = TRANSITIONS.iter().any(|(a, b, _)| (*a, *b) == (from, to));
        assert!(legal, "{} went from {from} to {to}: {cause}", self.config.id);
        self.role_state = role_state;
        self.announce(cause);
    }

    /// Tells the world if role, term or leader are not what it was told last.
    pub(crate) fn announce(&mut self, cause: Cause) {
        let soft_state = SoftState { role: self.role(), term: self.ballot.term, leader: self.leader(), cause };
        let shown = &self.soft_state;
        if (soft_state.role, soft_state.term, soft_state.leader) == (shown.role, shown.term, shown.leader) {
            return;
        }
        self.soft_state = soft_state.clone();
        self.outbox.effects.events.push(RaftEvent::RoleChanged(soft_state.clone()));
        self.outbox.effects.soft_state = Some(soft_state);
    }

    /// The role as shown to the world.
    pub(crate) fn role(&self) -> Role {
        match &self.role_state {
            RoleState::Follower(_) if !self.log.membership().is_voter(self.config.id) => Role::Learner,
            role_state => role_state.role(),
        }
    }

    /// The leader of this term, if known.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        match &self.role_state {
            RoleState::Follower(follower) => follower.leader,
            RoleState::PreCandidate(candidate) => candidate.former.leader,
            RoleState::Candidate(_) => None,
            RoleState::Leader(_) => Some(self.config.id),
        }
    }

    /// Follows `leader`, or nobody yet, in `term`. Whatever the present post owes is settled.
    pub(crate) fn become_follower(&mut self, term: Term, leader: Option<NodeId>, cause: Cause) {
        assert!(term >= self.ballot.term, "the term would go back from {} to {term}", self.ballot.term);
        let offered = self.leave_role(leader, &cause);
        let same_term = term == self.ballot.term;
        if !same_term {
            self.set_ballot(Ballot::unvoted(term));
        }
        let was_leader = matches!(self.role_state, RoleState::Leader(_));
        // Without a leader's word this member is as suspicious, or as trusting, as it was before.
        let silent = leader.is_none()
            && match &self.role_state {
                RoleState::Follower(follower) => !follower.protects_leader(),
                RoleState::PreCandidate(_) | RoleState::Candidate(_) => true,
                RoleState::Leader(_) => false,
            };
        // Why there is no leader stays true, whoever speaks of a later term.
        let lost = match &self.role_state {
            RoleState::Follower(former)
            | RoleState::PreCandidate(Candidate { former, .. })
            | RoleState::Candidate(Candidate { former, .. }) => former.lost.filter(|_| leader.is_none()),
            RoleState::Leader(_) => None,
        };
        let deposed = was_leader && leader.is_none() && !same_term;
        if leader.is_some() {
            self.outbox.effects.timer = Some(TimerReset::Election);
        } else if was_leader {
            self.outbox.effects.timer = Some(if deposed { TimerReset::Quick } else { TimerReset::Election });
        }
        self.set_role(
            RoleState::Follower(Follower { leader, silent, lost, deposed, offered, ..Follower::default() }),
            cause,
        );
    }

    /// Settles what only the present post could have answered. What is left is a transfer of which only the next leader
    /// tells what came of it.
    fn leave_role(&mut self, leader: Option<NodeId>, cause: &Cause) -> Option<Box<Transfer>> {
        match &self.role_state {
            RoleState::Follower(_) => {}
            RoleState::PreCandidate(_) | RoleState::Candidate(_) => {
                self.end_election(TallyEnd::Overtaken);
            }
            RoleState::Leader(_) => {
                self.refuse_reads(leader);
            }
        }
        self.settle_transfer(leader, cause)
    }

    /// Promises a later term, or a vote.
    pub(crate) fn set_ballot(&mut self, ballot: Ballot) {
        let same_term = ballot.term == self.ballot.term;
        assert!(ballot.term >= self.ballot.term, "the ballot would go back from {}", self.ballot);
        assert!(!same_term || self.ballot.vote.is_none() || self.ballot.vote == ballot.vote, "a second vote in a term");
        self.ballot = ballot;
        self.outbox.ballot = true;
    }
}
