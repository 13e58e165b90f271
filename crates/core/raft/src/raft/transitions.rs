//! Changes of role, term and leader (thesis §3.3).
//!
//! [`Raft::set_role`] checks each change against [`TRANSITIONS`], and reports it to the driver.

use crate::interface::effects::TimerReset;
use crate::interface::events::{Cause, Role, SoftState, TallyEnd};
use crate::raft::Raft;
use crate::types::basic::{Ballot, Payload, Term};
use crate::types::node_id::NodeId;
use crate::volatile::roles::{Candidate, Follower, RoleState, Transfer};

/// The legal changes of role, each with its occasion.
const TRANSITIONS: [(Role, Role, &str); 10] = [
    (Role::Follower, Role::Follower, "another leader or term appears"),
    (Role::Follower, Role::PreCandidate, "the election timer runs out"),
    (Role::Follower, Role::Candidate, "the leader hands over"),
    (Role::PreCandidate, Role::PreCandidate, "the pre-vote times out"),
    (Role::PreCandidate, Role::Candidate, "a majority would vote for it"),
    (
        Role::PreCandidate,
        Role::Follower,
        "a majority would not, it votes for another, or a leader or later term appears",
    ),
    (Role::Candidate, Role::PreCandidate, "the election times out"),
    (Role::Candidate, Role::Leader, "a majority voted for it"),
    (Role::Candidate, Role::Follower, "a majority did not, or a leader or later term appears"),
    (Role::Leader, Role::Follower, "a later term, a lost majority, stalled replication, or its own removal"),
];

impl<P: Payload> Raft<P> {
    /// Changes the role. No other function does.
    pub(super) fn set_role(&mut self, role_state: RoleState, cause: Cause) {
        let from = self.role_state.role();
        let to = role_state.role();
        let legal = TRANSITIONS.iter().any(|(a, b, _)| (*a, *b) == (from, to));
        assert!(legal, "{} went from {from} to {to}: {cause}", self.config.id);
        self.role_state = role_state;
        self.announce(cause);
    }

    /// Reports role, term and leader to the driver, if any of them changed.
    pub(super) fn announce(&mut self, cause: Cause) {
        let soft_state = SoftState { role: self.role(), term: self.storage.term(), leader: self.leader(), cause };
        let shown = &self.soft_state;
        if (soft_state.role, soft_state.term, soft_state.leader) == (shown.role, shown.term, shown.leader) {
            return;
        }
        self.soft_state = soft_state.clone();
        self.outbox.announce(soft_state);
    }

    /// The role that the driver sees. A follower without a vote is a learner.
    pub(crate) fn role(&self) -> Role {
        match &self.role_state {
            RoleState::Follower(_) if !self.storage.log().membership().is_voter(self.config.id) => Role::Learner,
            role_state => role_state.role(),
        }
    }

    /// The leader of this term, if known.
    pub(super) fn leader(&self) -> Option<NodeId> {
        match &self.role_state {
            RoleState::Follower(follower) => follower.leader,
            RoleState::PreCandidate(candidate) => candidate.former.leader,
            RoleState::Candidate(_) => None,
            RoleState::Leader(_) => Some(self.config.id),
        }
    }

    /// Becomes a follower in `term`, and ends the pending work of the previous role.
    pub(super) fn become_follower(&mut self, term: Term, leader: Option<NodeId>, cause: Cause) {
        assert!(term >= self.storage.term(), "the term would go back from {} to {term}", self.storage.term());
        let offered = self.leave_role(leader, &cause);
        let same_term = term == self.storage.term();
        if !same_term {
            self.storage.set_ballot(Ballot::unvoted(term));
        }

        let was_leader = matches!(self.role_state, RoleState::Leader(_));
        // A member that was free to vote stays free, unless it learns of a leader. A later term alone is not enough.
        let silent = leader.is_none()
            && match &self.role_state {
                RoleState::Follower(follower) => !follower.protects_leader(),
                RoleState::PreCandidate(_) | RoleState::Candidate(_) => true,
                RoleState::Leader(_) => false,
            };
        // Keep the lost connection as the reason for the next election, until a leader is known.
        let lost = match &self.role_state {
            _ if leader.is_some() => None,
            RoleState::Follower(former)
            | RoleState::PreCandidate(Candidate { former, .. })
            | RoleState::Candidate(Candidate { former, .. }) => former.lost,
            RoleState::Leader(_) => None,
        };
        let deposed = was_leader && leader.is_none() && !same_term;

        if leader.is_some() {
            self.outbox.reset_timer(TimerReset::Election);
        } else if was_leader {
            self.outbox.reset_timer(if deposed { TimerReset::Quick } else { TimerReset::Election });
        }

        self.set_role(
            RoleState::Follower(Follower { leader, silent, lost, deposed, offered, ..Follower::default() }),
            cause,
        );
    }

    /// Ends the campaign, reads and transfer of the current role. Returns a transfer whose outcome is still unknown.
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
}
