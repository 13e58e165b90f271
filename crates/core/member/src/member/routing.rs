//! Routing of peer messages, and forwarding of requests to the leader and of its responses back. The leader asks itself the same
//! way it is asked by others. It may not know how a question is decided.

use bytes::Bytes;
use raft::{Envelope, Index, Input, NodeId, SoftState};
use state::LeaseId;

use super::Member;
use super::backlog::Request;
use super::forwarding::Requester;
use super::leading::Response;
use crate::message::{Decline, LeaderRequest, LeaderResponse, PeerMessage};
use crate::release::{BACKGROUND_VERSION, FIRST_VERSION};
use crate::{Now, ProtocolId, Refused, StreamId};

/// What a former leader does not decline within so many times `timing.election_max` has an unknown outcome.
const DOUBTED_TIMEOUTS: u64 = 2;

impl Member {
    pub(super) fn received(&mut self, now: Now, from: NodeId, message: PeerMessage) {
        self.diary.heard(from);
        self.check_stall_of(now, from);
        if self.conflicts_with(from, &message) {
            return;
        }
        if self.soft_state.leader == Some(from) && matches!(message, PeerMessage::Raft(_)) {
            self.count_lease_time();
        }
        self.note_message(from, &message);
        match message {
            PeerMessage::Raft(_) if self.membership.waits() => {}
            PeerMessage::Raft(envelope) if self.is_early_bootstrap(&envelope.message) => {}
            PeerMessage::Raft(envelope) if self.holds_back(now, &envelope.message) => {}
            // Who speaks is known by the connection, and not by what is said.
            PeerMessage::Raft(envelope) => {
                self.membership.joining.heard(from);
                self.check_confirmation(now, from, &envelope);
                self.raft.step(Input::Received(Envelope { from, ..envelope }));
            }
            PeerMessage::Forward { number, term, question } => {
                let asker = Requester { member: from, number };
                // Only in the term it was meant for: the questions before it went to the leader of that term.
                let leads = self.leading.as_ref().is_some_and(|leading| leading.term.0 == term);
                match question {
                    question if leads => {
                        let is_urgent = self.is_urgent(&question);
                        self.answer(now, asker, question, is_urgent);
                    }
                    LeaderRequest::Decide { protocol, client, stream, request } if self.will_lead(term) => {
                        self.keep_for_later(Request::new(asker, protocol, client, stream, request, now.nanoseconds));
                    }
                    _ => self.tell(asker, LeaderResponse::Declined(Decline::NotLeader)),
                }
            }
            PeerMessage::ForwardResponse { number, outcome } => self.told(now, from, number, outcome),
            PeerMessage::Touch { leases } => self.touched_here(&leases),
            PeerMessage::Ping { number } => self.effects.send.push((from, PeerMessage::Pong { number })),
            PeerMessage::Pong { number } => self.diary.answered(from, number),
            PeerMessage::Progress(report) => self.handle_progress(now, from, report),
            PeerMessage::BulkPing => {}
            PeerMessage::Digest { index, hash } => self.handle_digest(now, from, index, hash),
            PeerMessage::Compare { index, hash } => self.handle_compare(now, from, index, hash),
            PeerMessage::Compared { index, hash } => self.handle_compared(now, from, index, hash),
            PeerMessage::Space { room } => self.peer_short(from, room),
            PeerMessage::HistoryRoom { bytes } => self.peer_measured(from, bytes),
            PeerMessage::Unfit { is_unfit } => self.peer_unfit(from, is_unfit),
            // The transport hands these to the front ends.
            PeerMessage::Question { .. } | PeerMessage::Answer { .. } => {}
            PeerMessage::Repair(message) => self.handle_repair(from, message),
            PeerMessage::WantState { above } => self.state_wanted(from, Index(above)),
            // Only older releases need it.
            PeerMessage::Held { .. } => {}
            PeerMessage::Announce { after, delta } => self.take_announcement(now, from, after, delta),
            PeerMessage::Branched { after } => {
                self.leading.iter_mut().for_each(|leading| leading.branched(from, Some(after)));
            }
        }
    }

    /// Whether a question is a request that waits behind no data.
    pub(super) fn is_urgent(&self, question: &LeaderRequest) -> bool {
        matches!(question, LeaderRequest::Decide { protocol, request, .. } if self.protocols.is_urgent(*protocol, request))
    }

    /// Whether a peer understands what came with peer protocol 7.
    pub(super) fn is_recent(&self, peer: NodeId) -> bool {
        self.ensemble.releases.of(peer).is_some_and(|release| release.newest >= BACKGROUND_VERSION)
    }

    /// A question came to this leader.
    fn answer(&mut self, now: Now, asker: Requester, question: LeaderRequest, is_urgent: bool) {
        let timeout = self.forwarder.timeout();
        let Some(leading) = &mut self.leading else { return };
        match question {
            LeaderRequest::Decide { protocol, client, stream, request } => {
                let request = Request::new(asker, protocol, client, stream, request, now.nanoseconds);
                let request = Request { is_urgent, ..request };
                if let Some(request) = self.admit(now, request)
                    && let Some(leading) = &mut self.leading
                {
                    leading.request(request, timeout);
                }
            }
            LeaderRequest::Barrier => leading.ask_read(asker),
            LeaderRequest::Lease { lease, renew } => {
                leading.ask_lease(asker, lease, renew, &self.lease_ages, self.clock.awake());
            }
            LeaderRequest::Change(change) => self.change_members(now, asker, change),
            LeaderRequest::FinishUpgrade => self.finish_upgrade(now, asker),
            LeaderRequest::Lead { to } => self.hand_over(asker, to),
        }
    }

    pub(super) fn touched(&mut self, leases: Vec<LeaseId>) {
        match self.soft_state.leader {
            _ if self.leading.is_some() => self.touched_here(&leases),
            Some(leader) if self.ensemble.connected.contains(&leader) => {
                self.effects.send.push((leader, PeerMessage::Touch { leases }));
            }
            // Without a leader nobody counts the time; the grace of the next one covers these touches.
            _ => {}
        }
    }

    fn touched_here(&mut self, leases: &[LeaseId]) {
        if let Some(leading) = &mut self.leading {
            for &lease in leases {
                leading.heard(lease, &self.lease_ages, self.clock.awake());
            }
        }
    }

    /// Lets questions go to the leader, if there is one and a way to it.
    pub(super) fn forward_to_leader(&mut self, now: Now) {
        let Some(leader) = self.soft_state.leader else { return };
        if !self.forwarder.has_unsent() || now.nanoseconds < self.schedule.forward_again_at {
            return;
        }
        if self.leading.is_some() {
            for (number, question, is_urgent) in self.forwarder.send(false) {
                self.answer(now, Requester { member: self.options.id, number }, question, is_urgent);
            }
        } else if self.ensemble.connected.contains(&leader) {
            let is_first = self.ensemble.releases.of(leader).is_some_and(|release| release.newest == FIRST_VERSION);
            let is_recent = self.is_recent(leader);
            for (number, mut question, _) in self.forwarder.send(true) {
                if let LeaderRequest::Decide { client, stream, .. } = &mut question
                    && (!is_recent || *stream != StreamId::NONE)
                {
                    *client = 0;
                }
                if is_first && question == LeaderRequest::FinishUpgrade {
                    let why = "the leader runs an older version: upgrade all members first".to_owned();
                    self.told(now, leader, number, LeaderResponse::Refused(Refused::Invalid(why)));
                    continue;
                }
                let term = self.soft_state.term.0;
                self.effects.send.push((leader, PeerMessage::Forward { number, term, question }));
            }
        }
    }

    /// Another member leads, or none does. The leader before may still tell which questions it did not take.
    pub(super) fn mark_requests_in_doubt(&mut self, now: Now, former: &SoftState) {
        let leader = former.leader.filter(|id| *id != self.options.id && self.ensemble.connected.contains(id));
        let timeout = self.options.pacing().election_max.saturating_mul(DOUBTED_TIMEOUTS);
        let probe = self.forwarder.leader_changed(now.nanoseconds, leader, timeout);
        if let (Some(leader), Some(number)) = (leader, probe) {
            let term = former.term.0;
            let question = LeaderRequest::Barrier;
            self.effects.send.push((leader, PeerMessage::Forward { number, term, question }));
        }
    }

    /// Asks a former leader something that it declines, behind all decisions that it was asked for: only another one travels in
    /// their lane. It is never made, for nobody leads in term 0.
    fn send_last_probe(&mut self, to: NodeId, number: u64) {
        let question =
            LeaderRequest::Decide { protocol: ProtocolId(0), client: 0, stream: StreamId::NONE, request: Bytes::new() };
        self.effects.send.push((to, PeerMessage::Forward { number, term: 0, question }));
    }

    /// An answer of the leader to a question of this member.
    fn told(&mut self, now: Now, from: NodeId, number: u64, outcome: LeaderResponse) {
        if let Some((former, next)) = self.forwarder.probe_answered(number) {
            if let Some(next) = next {
                self.send_last_probe(former, next);
            }
            return;
        }
        let declined = outcome == LeaderResponse::Declined(Decline::NotLeader);
        if declined && self.soft_state.leader == Some(from) && self.forwarder.awaits(number) {
            // Whoever declines is about to say who leads, or will lead on (a hand-over that failed).
            self.schedule.forward_again_at = now.nanoseconds.saturating_add(self.options.pacing().heartbeat);
        }
        self.forwarder.told(number, outcome, self.applied.0);
    }

    pub(super) fn respond_from(&mut self, now: Now, told: Vec<Response>) {
        for (asker, outcome) in told {
            if asker.member == self.options.id {
                self.told(now, asker.member, asker.number, outcome);
            } else {
                self.tell(asker, outcome);
            }
        }
    }

    fn tell(&mut self, asker: Requester, outcome: LeaderResponse) {
        let outcome = if self.is_recent(asker.member) { Some(outcome) } else { outcome.for_older_member() };
        if let Some(outcome) = outcome {
            self.effects.send.push((asker.member, PeerMessage::ForwardResponse { number: asker.number, outcome }));
        }
    }
}
