//! Membership changes by joint consensus (thesis §4.3), with learners (§4.2.1) and removal of the leader (§4.2.2).
//!
//! Members cannot all switch to new voters at the same moment. In between, a majority of the old voters and a majority
//! of the new ones could each elect a leader. So a change first appends a *joint* membership, which needs both
//! majorities. Once that is committed, the leader appends the *settled* membership, with only the new voters.
//!
//! For example, n4 replaces n3:
//!
//! ```text
//! 7@2  {n1 n2 n3} +n4         n4 catches up as a learner
//! 8@2  {n1 n2 n4}&{n1 n2 n3}  joint: n1 and n4 alone cannot commit
//! 9@2  {n1 n2 n4}             settled: after its commit, n3 may be switched off
//! ```
//!
//! A membership takes effect when it is *appended*, and a truncation restores the previous one. A new leader finishes a
//! joint membership that it finds. So a change cannot be lost once its first entry is committed. The driver gets its
//! reply when the last entry is committed. A removed leader replies, hands over and steps down in the same drain.
//!
//! The leader refuses:
//! - any change before it has committed an entry of its term, because it may not know the outcome of the last change;
//! - a second change before the first is committed;
//! - a new voter that has not caught up as a learner;
//! - a set of voters without a majority that is in contact and caught up.
//!
//! The [crate's head](crate) defines the terms driver and drain, and the notation `7@2`.

use std::collections::BTreeSet;

use crate::interface::events::{Cause, RaftEvent, TransferCause};
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::types::basic::{Body, Payload, Tag};
use crate::types::membership::Membership;
use crate::types::message::Message;
use crate::types::node_id::NodeId;
use crate::types::quorum;
use crate::volatile::progress::Progress;
use crate::volatile::roles::{Leader, RoleState};

impl<P: Payload> Raft<P> {
    /// Appends the first entry of a change to `target`, or refuses the change.
    pub(super) fn reconfigure(&mut self, tag: Tag, target: &Membership) {
        match self.refusal_of_change(target) {
            Some(refusal) => self.outbox.refuse(tag, refusal),
            None => {
                let step = self.storage.log().membership().towards(target);
                let id = self.append(Body::Membership(Box::new(step)));
                self.note_proposal(id, tag);
            }
        }
    }

    /// The reason why a change to this membership would be refused at present.
    #[must_use]
    pub fn refusal_of_change(&self, target: &Membership) -> Option<RaftRefusal> {
        let RoleState::Leader(leader) = &self.role_state else {
            return Some(RaftRefusal::NotLeader { hint: self.leader() });
        };
        if let Some(transfer) = &leader.transfer {
            return Some(RaftRefusal::Transferring { to: transfer.to });
        }

        // Another member may hold an uncommitted change of an earlier leader. A commit in this term ensures that it can
        // no longer be elected with that change.
        if !self.storage.has_committed_in_term() {
            return Some(RaftRefusal::NotReady);
        }

        // The majorities of one membership overlap with those of the next, but not with those of the one after.
        if self.storage.is_changing() {
            return Some(RaftRefusal::ChangeInFlight);
        }

        if let Err(why) = target.validate_target() {
            return Some(RaftRefusal::Invalid(why));
        }

        // A new voter counts for the quorum at once. If it lagged, commits could wait until it has caught up.
        for &id in &target.voters {
            if !self.storage.log().membership().is_voter(id) && !self.is_healthy(id) {
                return Some(RaftRefusal::NotCaughtUp(id));
            }
        }

        // Without a majority of the new voters, neither this change nor its reversal could be committed.
        let healthy = target.voters.iter().filter(|&&id| self.is_healthy(id)).count();
        let needed = quorum::majority(target.voters.len());
        if healthy < needed {
            return Some(RaftRefusal::WouldLoseQuorum { healthy, needed });
        }
        None
    }

    /// Whether `id` is this member, or in contact and caught up.
    fn is_healthy(&self, id: NodeId) -> bool {
        let RoleState::Leader(leader) = &self.role_state else {
            return false;
        };
        id == self.config.id || leader.peers.get(&id).is_some_and(Progress::is_caught_up)
    }

    /// Promotes the caught-up learners that are marked for promotion.
    pub(super) fn promote_learners(&mut self) {
        let RoleState::Leader(Leader { transfer: None, .. }) = &self.role_state else {
            return;
        };
        let membership = self.storage.log().membership();
        let is_ready = |id: NodeId| membership.learners[&id].promote && self.is_healthy(id);
        let learners: BTreeSet<NodeId> = membership.learners.keys().copied().filter(|&id| is_ready(id)).collect();
        if learners.is_empty() {
            return;
        }
        let target = membership.promoted(&learners);
        if self.refusal_of_change(&target).is_none() {
            let step = membership.towards(&target);
            self.outbox.event(RaftEvent::Promoting(learners.into_iter().collect()));
            self.append(Body::Membership(Box::new(step)));
        }
    }

    /// Takes the next step of a membership change after the commit index has advanced.
    pub(super) fn continue_change(&mut self) {
        if !self.storage.has_committed_in_term() || self.storage.log().membership_index() > self.storage.commit() {
            return;
        }
        if self.storage.log().membership().is_joint() {
            self.settle_change();
        } else if !self.storage.log().membership().is_voter(self.config.id) {
            self.step_down();
        }
    }

    /// Appends the settled membership, after the joint one is committed.
    fn settle_change(&mut self) {
        let settled = self.storage.log().membership().settled();
        self.append(Body::Membership(Box::new(settled)));
        // Entries before the new one may already be durable on a majority of the new voters, which now decide alone.
        self.advance_commit();
    }

    /// Hands over to the most up-to-date voter and steps down, because this leader's removal is committed.
    fn step_down(&mut self) {
        let commit = self.storage.commit_id();
        let RoleState::Leader(leader) = &self.role_state else {
            return;
        };

        // The voter with the longest log is the one that no other voter refuses.
        let members = self.storage.log().membership();
        let voters = leader.peers.iter().filter(|(id, _)| members.voters.contains(id));
        let successor = voters.max_by_key(|(_, peer)| (peer.matched(), peer.is_heard())).map(|(&id, _)| id);

        // No later heartbeat will tell the peers that the change is committed.
        let peers: Vec<NodeId> = leader.peers.keys().copied().collect();
        for peer in peers {
            self.send(peer, Message::Commit { commit });
        }

        // Without this message, the cluster would have no leader for an election timeout.
        if let Some(to) = successor {
            self.outbox.event(RaftEvent::TransferStarted { to, why: TransferCause::Removed });
            self.send(to, Message::TimeoutNow);
        }
        self.become_follower(self.storage.term(), None, Cause::Removed);
    }

    /// Drops the peers whose removal is committed. The drain calls this after it has sent them the commit index.
    pub(super) fn untrack_removed(&mut self) {
        let Self { role_state: RoleState::Leader(leader), storage, .. } = self else {
            return;
        };
        let log = storage.log();
        if log.membership_index() <= storage.commit() {
            leader.peers.retain(|&id, _| log.membership().contains(id));
        }
    }
}
