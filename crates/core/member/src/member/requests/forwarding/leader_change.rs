//! Forwarded requests that a change of the leader or a broken connection interrupts.
//!
//! After a change of the leader, the sent writes are [in doubt](super::super::in_doubt), and the later requests of
//! their streams wait. If the connection to the present leader breaks, the outcome of the sent writes is unknown.

use std::collections::BTreeSet;

use raft::{LogId, NodeId};

use super::{Forwarder, PendingRequest};
use crate::message::{LeaderRequest, LeaderResponse};
use crate::{Failure, Reason, StreamId};

impl Forwarder {
    /// Handles a change of the term or of the leader.
    pub(in crate::member) fn leader_changed(&mut self) {
        for number in self.awaiting_leader() {
            let pending = self.pending.get(number).expect("the request was just found");
            if let (LeaderRequest::Decide { .. }, Some(destination)) = (&pending.leader_request, pending.destination) {
                self.doubts.insert(number, destination);
            }
        }
        self.leader_lost();
    }

    /// Handles the loss of the leader or of its connection. Sent writes fail with an unknown outcome, unless they are
    /// in doubt. Barriers and lease requests are queued again.
    pub(in crate::member) fn leader_lost(&mut self) {
        self.note_delay();
        for number in self.awaiting_leader() {
            // The request may have failed already, with its stream.
            let Some(pending) = self.pending.get(number) else { continue };
            match pending.leader_request {
                LeaderRequest::Decide { .. } | LeaderRequest::Change(_) | LeaderRequest::FinishUpgrade => {
                    self.lose(number);
                }
                // The requested transfer may be the cause of the loss. `led_by` checks the next leader.
                LeaderRequest::Lead { .. } => {}
                LeaderRequest::Barrier | LeaderRequest::Lease { .. } => self.put_back(number),
            }
        }
    }

    /// Completes the transfer requests that this new leader satisfies, and queues the other ones again.
    pub(in crate::member) fn led_by(&mut self, leader: NodeId) {
        let is_transfer_done = |pending: &PendingRequest| match pending.leader_request {
            LeaderRequest::Lead { to } => Some(to.is_none_or(|to| to == leader)),
            _ => None,
        };
        let sent = self.pending.iter().filter(|(number, _)| !self.unsent.contains(number));
        let transfers: Vec<(u64, bool)> =
            sent.filter_map(|(number, pending)| Some((number, is_transfer_done(pending)?))).collect();
        for (number, is_done) in transfers {
            if is_done {
                self.handle_response(number, LeaderResponse::Led { by: leader }, 0);
            } else {
                self.put_back(number);
            }
        }
    }

    /// Records that a former leader's responses may be lost with its connection.
    pub(in crate::member) fn peer_disconnected(&mut self, peer: NodeId) {
        self.doubts.peer_disconnected(peer);
        self.lose_hopeless();
    }

    /// Retries the writes in doubt that this applied entry proves to have no effect.
    pub(in crate::member) fn entry_applied(&mut self, entry: LogId, has_changes: bool) {
        self.retry_unapplied(entry);
        if has_changes {
            self.doubts.note_change(entry);
        }
    }

    /// Records a snapshot that ends at `last`. Any entry that it covers may have held a write in doubt.
    pub(in crate::member) fn snapshot_installed(&mut self, last: LogId) {
        self.doubts.note_change(last);
        self.retry_unapplied(last);
    }

    fn retry_unapplied(&mut self, applied: LogId) {
        let Some(unapplied) = self.doubts.reach_term(applied.term) else { return };
        for number in unapplied {
            let pending = self.pending.get_mut(number).expect("a request in doubt is pending");
            if let Some(attempt) = pending.attempt.checked_add(1) {
                pending.attempt = attempt;
                self.put_back(number);
            }
        }
        self.lose_hopeless();
    }

    /// The streams with a request in doubt. Their other requests stay unsent, so that none overtakes that request.
    pub(super) fn doubted_streams(&self) -> BTreeSet<StreamId> {
        let pending = self.doubts.numbers().filter_map(|number| self.pending.get(number));
        pending.map(|pending| pending.stream).filter(|stream| *stream != StreamId::NONE).collect()
    }

    /// The sent requests that are not in doubt.
    fn awaiting_leader(&self) -> Vec<u64> {
        let numbers = self.pending.iter().map(|(number, _)| number);
        numbers.filter(|number| self.was_sent(*number) && !self.doubts.contains(*number)).collect()
    }

    fn lose_hopeless(&mut self) {
        self.doubts.hopeless().into_iter().for_each(|number| self.lose(number));
    }

    /// Fails a request with an unknown outcome, unless it has failed with its stream already.
    fn lose(&mut self, number: u64) {
        if let Some(pending) = self.remove(number) {
            self.give_up(&pending, &Failure::Unknown(Reason::LeaderLost));
        }
    }
}
