//! CheckQuorum (thesis §6.2) and the leader's other periodic checks.
//!
//! A *round* lasts one minimum election timeout. At its end:
//! - The leader steps down if no majority responded during the round.
//! - The leader transfers leadership to a voter of higher priority that was healthy for enough rounds. The count
//!   restarts after a failed transfer, so leadership does not flap.

use crate::interface::events::{Cause, RaftEvent, TransferCause};
use crate::raft::Raft;
use crate::types::basic::Payload;
use crate::types::node_id::NodeId;
use crate::types::quorum;
use crate::volatile::progress::Progress;
use crate::volatile::roles::{Leader, RoleState};

impl<P: Payload> Raft<P> {
    /// Ends a round. On a leader, the election timer triggers this.
    pub(super) fn leader_timeout(&mut self) {
        if !self.check_quorum() {
            return;
        }
        let last = self.storage.log().last().index;
        if let Some(leader) = self.role_state.leading() {
            leader.peers.values_mut().for_each(|peer| peer.end_round(last));
        }
        self.age_transfer();
        self.promote_learners();
        self.transfer_to_preferred();
    }

    /// Returns whether a majority responded in this round, and steps down otherwise.
    fn check_quorum(&mut self) -> bool {
        let own = self.config.id;
        let RoleState::Leader(leader) = &self.role_state else {
            return false;
        };

        let is_heard = |id: NodeId| id == own || leader.peers.get(&id).is_some_and(Progress::is_heard);
        let membership = self.storage.log().membership();
        if quorum::is_majority(membership, is_heard) {
            return true;
        }

        // The others may have elected a successor. If this member went on leading, its clients would wait in vain.
        let voters = membership.all_voters();
        let heard = voters.iter().filter(|&&id| is_heard(id)).count();
        let cause = Cause::LostMajority { heard, voters: voters.len() };
        self.become_follower(self.storage.term(), None, cause);
        false
    }

    /// Steps down because entries reach no majority. Only the driver can distinguish that from a slow link.
    pub(super) fn replication_stalled(&mut self) {
        if self.role_state.leading().is_some() {
            self.become_follower(self.storage.term(), None, Cause::ReplicationStalled);
        }
    }

    /// Hands over because this leader's disk has stalled. Only the driver knows for how long.
    pub(super) fn disk_stalled(&mut self) {
        let RoleState::Leader(Leader { peers, transfer: None, .. }) = &self.role_state else {
            return;
        };
        // The successor must be caught up. Otherwise leadership would circulate when all disks are slow.
        match self.best_successor().filter(|id| peers.get(id).is_some_and(Progress::is_caught_up)) {
            Some(successor) => self.start_transfer(successor, TransferCause::DiskStalled, None),
            None => self.outbox.event(RaftEvent::DiskStalled),
        }
    }

    /// Transfers leadership to a voter of higher priority that has been healthy for `preference_rounds`.
    fn transfer_to_preferred(&mut self) {
        let rounds = self.config.preference_rounds.max(1);
        let RoleState::Leader(Leader { peers, transfer: None, .. }) = &self.role_state else {
            return;
        };
        let membership = self.storage.log().membership();
        let own = if membership.voters.contains(&self.config.id) { membership.priority(self.config.id) } else { 0 };
        let preferred = peers
            .iter()
            .filter(|(id, peer)| membership.voters.contains(id) && peer.healthy_rounds() >= rounds)
            .filter(|(id, peer)| membership.priority(**id) > own && !peer.unfit)
            .max_by_key(|(id, _)| (membership.priority(**id), std::cmp::Reverse(**id)))
            .map(|(&id, _)| id);
        if let Some(preferred) = preferred {
            self.start_transfer(preferred, TransferCause::Preferred, None);
        }
    }
}
