//! Leadership transfer with TimeoutNow (thesis §3.10): on request, to a preferred member, or after a disk stall.
//!
//! The leader lets its driver finish the work that it has begun, and then stops accepting proposals. It sends
//! TimeoutNow when its whole log is committed and the successor has it, so no proposal is left with an open outcome.
//! If the successor disconnects, or has not taken over after a full election timeout, the leader resumes.
//!
//! The leader may first learn of the later term from a third member. It then steps down without knowing the outcome,
//! and keeps the transfer as an *offer*. The next leader's first message resolves the offer, or it times out.
//!
//! The [crate's head](crate) defines the terms driver and tag.

use crate::interface::events::{Cause, RaftEvent, TransferCause};
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::types::basic::{Payload, Tag};
use crate::types::message::Message;
use crate::types::node_id::NodeId;
use crate::volatile::progress::Progress;
use crate::volatile::roles::{Leader, RoleState, Transfer};

impl<P: Payload> Raft<P> {
    /// Handles the driver's request to transfer leadership to `to`, or else to the best successor.
    pub(super) fn transfer(&mut self, tag: Tag, to: Option<NodeId>) {
        let own = self.config.id;
        let RoleState::Leader(leader) = &self.role_state else {
            let hint = self.leader();
            return self.outbox.refuse(tag, RaftRefusal::NotLeader { hint });
        };
        if to == Some(own) {
            return self.outbox.report_transfer(tag, own);
        }
        if let Some(under_way) = &leader.transfer {
            let to = under_way.to;
            return self.outbox.refuse(tag, RaftRefusal::Transferring { to });
        }
        let successor = match to {
            Some(id) => self.is_reachable_voter(id).then_some(id),
            None => self.best_successor(),
        };
        match successor {
            Some(successor) => self.start_transfer(successor, TransferCause::Asked, Some(tag)),
            None => self.outbox.refuse(tag, RaftRefusal::NoSuccessor(to)),
        }
    }

    /// Records whether the driver considers this peer unfit to lead.
    pub(super) fn set_unfit(&mut self, peer: NodeId, unfit: bool) {
        if let Some(peer) = self.role_state.leading().and_then(|leader| leader.peers.get_mut(&peer)) {
            peer.unfit = unfit;
        }
    }

    /// Records whether the driver has unfinished work, for which a transfer waits.
    pub(super) fn set_unfinished(&mut self, has_unfinished_work: bool) {
        if let Some(leader) = self.role_state.leading() {
            leader.has_unfinished_work = has_unfinished_work;
            self.push_transfer();
        }
    }

    fn is_reachable_voter(&self, id: NodeId) -> bool {
        let RoleState::Leader(leader) = &self.role_state else {
            return false;
        };
        self.storage.log().membership().voters.contains(&id)
            && leader.peers.get(&id).is_some_and(Progress::is_reachable)
    }

    /// The best reachable voter, with those marked unfit last. The further criteria are, in order: recent contact,
    /// being caught up, priority and match index.
    pub(super) fn best_successor(&self) -> Option<NodeId> {
        let RoleState::Leader(leader) = &self.role_state else {
            return None;
        };
        let membership = self.storage.log().membership();
        let reachable = leader.peers.iter().filter(|(id, _)| self.is_reachable_voter(**id));
        reachable
            .max_by_key(|(id, peer)| {
                let ready = (peer.is_heard(), peer.is_caught_up());
                (!peer.unfit, ready, membership.priority(**id), peer.matched(), std::cmp::Reverse(**id))
            })
            .map(|(&id, _)| id)
    }

    /// Starts a transfer.
    pub(super) fn start_transfer(&mut self, to: NodeId, why: TransferCause, tag: Option<Tag>) {
        let Some(leader) = self.role_state.leading() else { return };
        leader.transfer = Some(Transfer { to, why, tag, timeout_now_sent: false, late: false });
        self.outbox.event(RaftEvent::TransferStarted { to, why });
        self.push_transfer();
    }

    /// Sends TimeoutNow once the successor has the whole log. A planned transfer also waits for the commit of that log.
    pub(super) fn push_transfer(&mut self) {
        let last = self.storage.log().last().index;
        let is_committed = self.storage.commit() == last;
        let Some(leader) = self.role_state.leading() else { return };
        let Some(transfer) = leader.due_transfer() else { return };
        let to = transfer.to;

        let is_caught_up = leader.peers.get(&to).is_some_and(|peer| peer.matched() == last);
        if transfer.timeout_now_sent || !is_caught_up || (transfer.is_planned() && !is_committed) {
            return;
        }

        leader.transfer = Some(Transfer { timeout_now_sent: true, ..*transfer });
        self.send(to, Message::TimeoutNow);
    }

    /// Repeats TimeoutNow at a heartbeat, in case it was lost.
    pub(super) fn repeat_transfer(&mut self) {
        if let Some(Leader { transfer: Some(transfer), .. }) = self.role_state.leading() {
            transfer.timeout_now_sent = false;
            self.push_transfer();
        }
    }

    /// Aborts a transfer that was already in progress at the previous quorum check.
    pub(super) fn age_transfer(&mut self) {
        let Some(leader) = self.role_state.leading() else { return };
        match &mut leader.transfer {
            Some(transfer) if !transfer.late => transfer.late = true,
            Some(Transfer { to, .. }) => {
                let to = *to;
                if let Some(peer) = leader.peers.get_mut(&to) {
                    peer.forget_health();
                }
                self.abort_transfer(RaftRefusal::TransferTimedOut { to });
            }
            None => {}
        }
    }

    /// Ends the transfer in progress, and reports its failure.
    pub(super) fn abort_transfer(&mut self, because: RaftRefusal) {
        if let Some(transfer) = self.role_state.leading().and_then(|leader| leader.transfer.take()) {
            self.transfer_failed(&transfer, because);
        }
    }

    fn transfer_failed(&mut self, transfer: &Transfer, because: RaftRefusal) {
        let Transfer { to, why, tag, .. } = *transfer;
        self.outbox.event(RaftEvent::TransferFailed { to, why, because });
        if let Some(tag) = tag {
            self.outbox.refuse(tag, because);
        }
    }

    /// Reports the outcome of a pending transfer when this member becomes a follower. Returns the transfer as an offer
    /// if the outcome is still unknown.
    pub(super) fn settle_transfer(&mut self, successor: Option<NodeId>, cause: &Cause) -> Option<Box<Transfer>> {
        let transfer = match &mut self.role_state {
            RoleState::Leader(leader) => Box::new(Transfer { late: false, ..leader.transfer.take()? }),
            _ => self.role_state.offered()?.take()?,
        };
        let to = transfer.to;
        if successor == Some(to) || matches!(cause, Cause::HandedOver { .. }) {
            if let Some(tag) = transfer.tag {
                self.outbox.report_transfer(tag, to);
            }
        } else if successor.is_none() && transfer.timeout_now_sent {
            return Some(transfer);
        } else {
            self.transfer_failed(&transfer, RaftRefusal::NotLeader { hint: successor });
        }
        None
    }

    /// Fails an offer that was already open at the previous election timeout.
    pub(super) fn age_offer(&mut self) {
        match self.role_state.offered() {
            Some(Some(transfer)) if !transfer.late => transfer.late = true,
            Some(Some(transfer)) => {
                let to = transfer.to;
                self.withdraw_offer(RaftRefusal::TransferTimedOut { to });
            }
            _ => {}
        }
    }

    /// Reports the open offer, if any, as a failed transfer.
    pub(super) fn withdraw_offer(&mut self, because: RaftRefusal) {
        if let Some(transfer) = self.role_state.offered().and_then(Option::take) {
            self.transfer_failed(&transfer, because);
        }
    }
}
