//! The Raft state machine of one member: its state, `step`, and the term checks of every message (thesis §3.3).
//!
//! What a member does in each role stands in the files named after the concepts: `election`, `follower`,
//! `replication`, `read_index`, `reconfiguration`, `snapshots`, `leader_transfer`. This file may not know any of that.

mod accessors;
mod check;
mod check_quorum;
mod drain;
mod election;
mod fetch;
mod follower;
#[cfg(any(test, feature = "testing"))]
mod inspection;
mod leader_transfer;
mod read_index;
mod reconfiguration;
mod repair;
mod replication;
mod snapshots;
mod transitions;

use crate::interface::effects::TimerReset;
use crate::interface::events::{Cause, RaftEvent, Role, SoftState};
use crate::interface::input::Input;
use crate::storage::disk::Recovered;
use crate::storage::state::Storage;
use crate::types::basic::{Config, Entry, Index, Payload, Ticket};
use crate::types::message::{Envelope, Message, VoteRefusal};
use crate::types::node_id::NodeId;
use crate::volatile::fetches::Fetches;
use crate::volatile::outbox::Outbox;
use crate::volatile::proposals::Proposals;
use crate::volatile::roles::{Follower, RoleState};

/// One member of one group. A plain value: no handles, no clock, no generics beyond the payload.
///
/// Invariants, held by every step and asserted by [`check`](Raft::check):
/// - the term never goes back, and a vote never changes within a term;
/// - `base <= applied <= commit <= last`, and `commit` never goes back;
/// - nothing at or below `commit` is ever cut;
/// - a leader never cuts its own log;
/// - what is counted for this member towards a majority is durable.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Raft<P> {
    config: Config,
    storage: Storage<P>,
    fetches: Fetches<P>,
    role_state: RoleState,
    /// What the world was told last.
    soft_state: SoftState,
    /// Tags of entries appended by this member as a leader, until what stands there is committed.
    proposals: Proposals,
    outbox: Outbox<P>,
}

impl<P: Payload> Raft<P> {
    /// The member that left this behind on its disk.
    ///
    /// A snapshot that ends before the log starts cannot be continued from: the driver must not come with one.
    #[must_use]
    pub fn restore(config: Config, mut recovered: Recovered<P>) -> Self {
        if recovered.base.last.index == Index::ZERO {
            recovered.base.membership = config.initial.clone();
        }
        let storage = Storage::restore(recovered);
        let term = storage.term();
        let soft_state = SoftState { role: Role::Follower, term, leader: None, cause: Cause::Started };
        let mut raft = Self {
            storage,
            fetches: Fetches::default(),
            role_state: RoleState::Follower(Follower::default()),
            soft_state,
            proposals: Proposals::default(),
            outbox: Outbox::default(),
            config,
        };
        raft.start();
        raft
    }

    /// The first things that the world is told.
    fn start(&mut self) {
        self.soft_state.role = self.role();
        self.outbox.announce(self.soft_state.clone());
        let alone = self.soft_state.role == Role::Follower && self.storage.log().membership().all_voters().len() == 1;
        self.outbox.reset_timer(if alone { TimerReset::Quick } else { TimerReset::Election });
        self.note_repair();
    }

    /// Something happened. Never fails, never blocks; what follows from it is owed to the next drain.
    pub fn step(&mut self, input: Input<P>) {
        match input {
            Input::ElectionTimeout => self.election_timeout_elapsed(),
            Input::LeaderSilent => self.leader_silent(),
            Input::HeartbeatTimeout => self.broadcast_heartbeat(),
            Input::Received(envelope) => self.receive(envelope),
            Input::ConnectionLost(peer) => self.connection_lost(peer),
            Input::Connected(peer) => self.connected(peer),
            Input::Written(ticket) => self.written(ticket),
            Input::Propose(tag, payload) => self.propose(tag, payload),
            Input::Reconfigure(tag, target) => self.reconfigure(tag, &target),
            Input::ReadIndex(tag) => self.read_index(tag),
            Input::TransferLeader(tag, to) => self.transfer(tag, to),
            Input::Unfit(peer, unfit) => self.set_unfit(peer, unfit),
            Input::ReplicationStalled => self.replication_stalled(),
            Input::Compact(meta) => self.storage.compact(meta.last.index),
            Input::Forget(index) => self.forget(index),
            Input::Fetched(fetch, entries) => self.fetched(&fetch, &entries),
            Input::Repair(span, entries) => self.repair(span, &entries),
            Input::InstallSnapshot(meta) => self.install(meta),
            Input::SnapshotSent { to, at, delivered } => self.snapshot_sent(to, at, delivered),
        }
    }

    /// What every message passes: is it for us, can it be true, and whose term is newer?
    fn receive(&mut self, envelope: Envelope<P>) {
        if envelope.to != self.config.id || !envelope.is_valid() {
            self.outbox.event(RaftEvent::InvalidMessage { from: envelope.from });
        } else if envelope.term > self.storage.term() {
            self.receive_from_later_term(envelope);
        } else if envelope.term < self.storage.term() {
            self.receive_from_earlier_term(&envelope);
        } else {
            self.receive_in_term(envelope);
        }
    }

    fn receive_from_later_term(&mut self, envelope: Envelope<P>) {
        let Envelope { from, term, ref message, .. } = envelope;
        match message {
            // A question about the future changes nothing here.
            Message::PreVote { last } => return self.handle_pre_vote(from, term, *last),
            // Whoever hears a leader does not let a candidate depose it, whatever its term.
            Message::RequestVote { transfer: false, .. } if self.role_state.protects_leader_from(from) => {
                return self.refuse_vote(from, term, VoteRefusal::LeaderAlive(self.leader()));
            }
            _ => {}
        }
        let leader = message.is_from_leader().then_some(from);
        let answered = matches!(message, Message::PreVoteResponse { .. } | Message::RequestVoteResponse { .. });
        let is_candidate = matches!(self.role_state, RoleState::PreCandidate(_) | RoleState::Candidate(_));
        let cause = self.role_state.handed_over_to(from).unwrap_or(match leader {
            Some(leader) => Cause::HeardLeader(leader),
            None => Cause::HigherTerm { from, term },
        });
        self.become_follower(term, leader, cause);
        if answered && is_candidate {
            // Only its term was too old: no reason to wait for a whole timeout.
            self.outbox.reset_timer(TimerReset::Quick);
        }
        self.receive_in_term(envelope);
    }

    fn receive_from_earlier_term(&mut self, envelope: &Envelope<P>) {
        let Envelope { from, term, ref message, .. } = *envelope;
        match message {
            Message::AppendEntries { .. } | Message::Heartbeat { .. } => {
                self.send(from, Message::StaleTerm);
            }
            Message::PreVote { .. } => {
                self.refuse_pre_vote(from, term, VoteRefusal::TermPassed(self.storage.term()));
            }
            Message::RequestVote { .. } => {
                self.refuse_vote(from, term, VoteRefusal::TermPassed(self.storage.term()));
            }
            // Pre-votes are asked across terms, and a refused vote does not bring its refuser along.
            Message::PreVoteResponse { asked, refusal } => self.handle_pre_vote_response(from, *asked, *refusal),
            Message::RequestVoteResponse { asked, refusal: Some(why) } => {
                self.handle_vote_response(from, *asked, Some(*why));
            }
            _ => {}
        }
    }

    fn receive_in_term(&mut self, envelope: Envelope<P>) {
        let Envelope { from, term, message, .. } = envelope;
        if message.is_from_leader() && !self.heard_leader(from) {
            return;
        }
        match message {
            Message::PreVote { last } => self.handle_pre_vote(from, term, last),
            Message::PreVoteResponse { asked, refusal } => self.handle_pre_vote_response(from, asked, refusal),
            Message::RequestVote { last, .. } => self.handle_request_vote(from, term, last),
            Message::RequestVoteResponse { asked, refusal } => self.handle_vote_response(from, asked, refusal),
            Message::AppendEntries { previous, entries, commit } => {
                self.handle_append_entries(from, previous, &entries, commit);
            }
            Message::AppendAccepted { matched } => self.appended(from, matched),
            Message::AppendRejected { previous, hint } => self.rejected(from, previous, hint),
            Message::Heartbeat { commit, round } => self.handle_heartbeat(commit, round),
            Message::HeartbeatResponse { round } => self.handle_heartbeat_response(from, round),
            Message::Commit { commit } => self.handle_commit(commit),
            Message::TimeoutNow => self.handle_timeout_now(from),
            Message::StaleTerm => {}
        }
    }

    /// The driver reports a write, and all before it, durable.
    fn written(&mut self, ticket: Ticket) {
        self.storage.written(ticket);
        match &self.role_state {
            RoleState::Follower(_) | RoleState::PreCandidate(_) => {}
            RoleState::Candidate(_) => self.own_vote_written(),
            RoleState::Leader(_) => self.advance_commit(),
        }
    }

    /// Owes a message.
    fn send(&mut self, to: NodeId, message: Message<P>) {
        let envelope = Envelope { from: self.config.id, to, term: self.storage.term(), message };
        self.outbox.send(envelope);
    }

    /// Everything up to `index` is decided.
    fn commit_to(&mut self, index: Index) {
        let before = self.storage.commit();
        self.storage.commit_to(index);
        if let RoleState::Leader(leader) = &mut self.role_state {
            let held = index.ahead_of(before.max(self.storage.log().held_from().index));
            let count = usize::try_from(held).expect("no more than there are entries in memory");
            let weight: usize = self.storage.log().behind(before).take(count).map(Entry::weight).sum();
            leader.uncommitted_weight = leader.uncommitted_weight.saturating_sub(weight);
        }
    }

    /// The membership changed, by an entry or a snapshot.
    fn membership_changed(&mut self) {
        let index = self.storage.log().membership_index();
        let membership = self.storage.log().membership().clone();
        self.outbox.event(RaftEvent::MembershipAppended { index, membership });
        self.announce(Cause::MembershipChanged);
    }

    /// The membership of before is in force again, for the entry of the newer one was cut.
    fn membership_reverted(&mut self) {
        let membership = self.storage.log().membership().clone();
        self.outbox.event(RaftEvent::MembershipReverted { membership });
        self.announce(Cause::MembershipChanged);
    }

    /// Whatever the disk lost is back once the log reaches as far as what was acknowledged.
    fn note_repair(&mut self) {
        if let Some(missing) = self.storage.finish_repair() {
            self.outbox.event(RaftEvent::Repaired(missing));
        }
    }
}
