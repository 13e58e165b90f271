//! Leadership transfer with TimeoutNow (thesis §3.10): on request, to a preferred member, away from a stalled disk, or on removal.
//!
//! The leader stops taking proposals, waits until the successor's log equals its own, and tells it to campaign
//! at once. If nobody has taken over after an election timeout, it carries on as before.
//!
//! A leader may hear of the later term from somebody else than the successor. It leads no more then, but whether the
//! transfer succeeded only the next leader tells: until one is heard the transfer stays open, for an election timeout
//! at the most.

use crate::drain::SendCondition;
use crate::effects::RaftRefusal;
use crate::events::{Cause, RaftEvent, TransferCause};
use crate::message::Message;
use crate::progress::Progress;
use crate::raft::Raft;
use crate::roles::{Leader, RoleState};
use crate::types::{NodeId, Payload, Tag};

/// A transfer under way.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Transfer {
    /// The successor.
    pub(crate) to: NodeId,
    /// Why.
    why: TransferCause,
    /// Who asked for it here.
    tag: Option<Tag>,
    /// The successor was told to campaign.
    told: bool,
    /// A majority check went by since it began.
    late: bool,
}

impl<P: Payload> Raft<P> {
    /// Somebody here wants another leader.
    pub(crate) fn transfer(&mut self, tag: Tag, to: Option<NodeId>) {
        let own = self.config.id;
        let RoleState::Leader(leader) = &self.role_state else {
            let hint = self.leader();
            return self.refuse(tag, RaftRefusal::NotLeader { hint });
        };
        if to == Some(own) {
            return self.outbox.effects.handed_over.push((tag, own));
        }
        if let Some(under_way) = &leader.transfer {
            let to = under_way.to;
            return self.refuse(tag, RaftRefusal::Transferring { to });
        }
        let successor = match to {
            Some(id) => self.is_reachable_voter(id).then_some(id),
            None => self.best_successor(),
        };
        match successor {
            Some(successor) => self.start_transfer(successor, TransferCause::Asked, Some(tag)),
            None => self.refuse(tag, RaftRefusal::NoSuccessor(to)),
        }
    }

    /// The driver knows whether this peer had better not lead.
    pub(crate) fn set_unfit(&mut self, peer: NodeId, unfit: bool) {
        if let Some(peer) = self.leading().and_then(|leader| leader.peers.get_mut(&peer)) {
            peer.unfit = unfit;
        }
    }

    fn is_reachable_voter(&self, id: NodeId) -> bool {
        let RoleState::Leader(leader) = &self.role_state else {
            return false;
        };
        self.log.membership().voters.contains(&id) && leader.peers.get(&id).is_some_and(Progress::is_in_contact)
    }

    /// The voter that could take over soonest, and is fit to; among equals the one wished for most.
    pub(crate) fn best_successor(&self) -> Option<NodeId> {
        let RoleState::Leader(leader) = &self.role_state else {
            return None;
        };
        let membership = self.log.membership();
        let reachable = leader.peers.iter().filter(|(id, _)| self.is_reachable_voter(**id));
        reachable
            .max_by_key(|(id, peer)| {
                let ready = (peer.is_heard(), peer.is_caught_up());
                (!peer.unfit, ready, membership.priority(**id), peer.matched(), std::cmp::Reverse(**id))
            })
            .map(|(&id, _)| id)
    }

    /// Begins handing over.
    pub(crate) fn start_transfer(&mut self, to: NodeId, why: TransferCause, tag: Option<Tag>) {
        let Some(leader) = self.leading() else { return };
        leader.transfer = Some(Transfer { to, why, tag, told: false, late: false });
        self.event(RaftEvent::TransferStarted { to, why });
        self.push_transfer();
    }

    /// Tells the successor to campaign as soon as it has everything.
    pub(crate) fn push_transfer(&mut self) {
        let last = self.log.last().index;
        let Some(Leader { transfer: Some(transfer), peers, .. }) = self.leading() else {
            return;
        };
        let ready = peers.get(&transfer.to).is_some_and(|peer| peer.matched() == last);
        if ready && !transfer.told {
            transfer.told = true;
            let to = transfer.to;
            self.send(to, Message::TimeoutNow, SendCondition::Now);
        }
    }

    /// At a heartbeat: the word to campaign may have been lost.
    pub(crate) fn repeat_transfer(&mut self) {
        if let Some(Leader { transfer: Some(transfer), .. }) = self.leading() {
            transfer.told = false;
            self.push_transfer();
        }
    }

    /// At a majority check: gives up a transfer that was under way at the last one already.
    pub(crate) fn age_transfer(&mut self) {
        let Some(leader) = self.leading() else { return };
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

    /// Nothing comes of the transfer under way.
    pub(crate) fn abort_transfer(&mut self, because: RaftRefusal) {
        if let Some(transfer) = self.leading().and_then(|leader| leader.transfer.take()) {
            self.transfer_failed(&transfer, because);
        }
    }

    fn transfer_failed(&mut self, transfer: &Transfer, because: RaftRefusal) {
        let Transfer { to, why, tag, .. } = *transfer;
        self.event(RaftEvent::TransferFailed { to, why, because });
        if let Some(tag) = tag {
            self.refuse(tag, because);
        }
    }

    /// The cause to give if `from`, who leads or speaks of a later term, was asked to take over.
    pub(crate) fn handed_over_to(&self, from: NodeId) -> Option<Cause> {
        let transfer = match &self.role_state {
            RoleState::Leader(leader) => leader.transfer.as_ref(),
            RoleState::Follower(follower) => follower.offered.as_deref(),
            RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate) => candidate.former.offered.as_deref(),
        };
        transfer
            .filter(|transfer| transfer.to == from)
            .map(|transfer| Cause::HandedOver { to: from, why: transfer.why })
    }

    /// This member follows from now on: a transfer under way has done this, or come to nothing. Or nobody is heard yet
    /// who could tell; then it is returned.
    pub(crate) fn settle_transfer(&mut self, successor: Option<NodeId>, cause: &Cause) -> Option<Box<Transfer>> {
        let transfer = match &mut self.role_state {
            RoleState::Leader(leader) => Box::new(Transfer { late: false, ..leader.transfer.take()? }),
            _ => self.offered()?.take()?,
        };
        let to = transfer.to;
        if successor == Some(to) || matches!(cause, Cause::HandedOver { .. }) {
            if let Some(tag) = transfer.tag {
                self.outbox.effects.handed_over.push((tag, to));
            }
        } else if successor.is_none() && transfer.told {
            return Some(transfer);
        } else {
            self.transfer_failed(&transfer, RaftRefusal::NotLeader { hint: successor });
        }
        None
    }

    /// A transfer of which the next leader will tell.
    fn offered(&mut self) -> Option<&mut Option<Box<Transfer>>> {
        match &mut self.role_state {
            RoleState::Follower(follower) => Some(&mut follower.offered),
            RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate) => Some(&mut candidate.former.offered),
            RoleState::Leader(_) => None,
        }
    }

    /// At an election edge of a member that led: if there was no leader since the last one, none will tell.
    pub(crate) fn age_offer(&mut self) {
        match self.offered() {
            Some(Some(transfer)) if !transfer.late => transfer.late = true,
            Some(Some(transfer)) => {
                let to = transfer.to;
                self.withdraw_offer(RaftRefusal::TransferTimedOut { to });
            }
            _ => {}
        }
    }

    /// Nothing comes any more of a transfer of which the next leader was to tell.
    pub(crate) fn withdraw_offer(&mut self, because: RaftRefusal) {
        if let Some(transfer) = self.offered().and_then(Option::take) {
            self.transfer_failed(&transfer, because);
        }
    }
}
