//! A check of all invariants of a member. It scans the whole log, so only tests and simulations call it.

use crate::raft::Raft;
use crate::types::basic::{Entry, Index, Payload};
use crate::types::quorum;
use crate::volatile::progress::Progress;
use crate::volatile::roles::{Leader, RoleState};

impl<P: Payload> Raft<P> {
    /// Asserts the invariants that hold between two steps.
    ///
    /// # Panics
    /// An invariant is violated. The message names it.
    pub fn check(&self) {
        self.storage.check();
        let first = self.proposals.first().unwrap_or(Index(u64::MAX));
        assert!(first > self.storage.applied(), "the proposal for index {first} was decided and not reported");
        self.check_fetches();
        match &self.role_state {
            RoleState::Follower(follower) => {
                assert!(follower.leader != Some(self.config.id), "a member follows itself");
            }
            RoleState::PreCandidate(candidate) => {
                assert!(candidate.granted.contains(&self.config.id), "a pre-candidate grants its own pre-vote");
            }
            RoleState::Candidate(_) => {
                assert!(self.storage.ballot().vote == Some(self.config.id), "a candidate votes for itself");
            }
            RoleState::Leader(leader) => self.check_leader(leader),
        }
    }

    fn check_leader(&self, leader: &Leader) {
        let durable = self.storage.durable().ballot();
        let last = self.storage.log().last().index;
        assert!(durable == self.storage.ballot(), "the leader of term {} has {durable} on disk", self.storage.term());
        leader.peers.values().for_each(|peer| peer.check(last));

        let own = self.config.id;
        let held = |id| {
            if id == own {
                self.storage.durable().to()
            } else {
                leader.peers.get(&id).map_or(Index::ZERO, Progress::matched)
            }
        };
        let agreed = quorum::agreed(self.storage.log().membership(), held);
        let in_term = self.storage.log().term_at(agreed) == Some(self.storage.term());
        assert!(
            !in_term || agreed <= self.storage.commit(),
            "{agreed} is agreed, but only {} committed",
            self.storage.commit()
        );

        let indexes = self.storage.commit().0 + 1..=last.0;
        let weight: usize =
            indexes.filter_map(|entry_index| self.storage.log().get(Index(entry_index))).map(Entry::weight).sum();
        assert!(weight == leader.uncommitted_weight, "the uncommitted entries weigh {weight}");
    }
}
