//! The Raft state machine of one member: `step`, and the term checks for every message (thesis §3.3).
//!
//! | subject | file |
//! |---|---|
//! | PreVote, RequestVote | `election` |
//! | changes of role and term | `transitions` |
//! | AppendEntries, heartbeats, the commit rule | `replication` on the leader, `follower` |
//! | linearizable reads | `read_index` |
//! | CheckQuorum, leader priorities | `check_quorum` |
//! | TimeoutNow | `leader_transfer` |
//! | joint consensus, learners | `reconfiguration` |
//! | log compaction, InstallSnapshot | `snapshots` |
//! | entries that are only on the disk | `fetch` |
//! | entries that a damaged disk lost | `repair` |
//! | output and queries | `drain`, `accessors` |
//! | support for tests | `check`, `inspection` |
//!
//! These files make the decisions. [`Storage`] and [`Outbox`] enforce the invariants that all of them rely on.
//!
//! The [crate's head](crate) defines the terms driver, drain, base, tag and leader stickiness.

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

/// One member of one Raft group.
///
/// Every step keeps these invariants:
/// - The term never decreases, and a vote never changes within a term.
/// - `base <= applied <= commit <= last`, and `commit` never decreases.
/// - No committed entry is truncated, and a leader never truncates its own log.
/// - The member's own vote and entries count towards a majority only when they are durable.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Raft<P> {
    config: Config,
    storage: Storage<P>,
    fetches: Fetches<P>,
    role_state: RoleState,
    /// The role, term and leader that were last reported to the driver.
    soft_state: SoftState,
    /// The tags of this member's proposals. They outlast its leadership, because a later leader may commit them.
    proposals: Proposals,
    outbox: Outbox<P>,
}

impl<P: Payload> Raft<P> {
    /// Starts a follower from the state on its disk.
    ///
    /// The snapshot in `recovered.loaded` must not end before the base of the log.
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

    /// Reports the initial role, and starts the election timer.
    fn start(&mut self) {
        self.soft_state.role = self.role();
        self.outbox.announce(self.soft_state.clone());
        let alone = self.soft_state.role == Role::Follower && self.storage.log().membership().all_voters().len() == 1;
        self.outbox.reset_timer(if alone { TimerReset::Quick } else { TimerReset::Election });
        self.note_repair();
    }

    /// Handles one input, without failing or blocking. The next drain returns its effects.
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
            Input::Unfit { peer, is_unfit } => self.set_unfit(peer, is_unfit),
            Input::ReplicationStalled => self.replication_stalled(),
            Input::DiskStalled => self.disk_stalled(),
            Input::Unfinished(has_unfinished_work) => self.set_unfinished(has_unfinished_work),
            Input::Compact(meta) => self.storage.compact(meta.last.index),
            Input::Evict(index) => self.forget(index),
            Input::Fetched(fetch, entries) => self.fetched(&fetch, &entries),
            Input::Repair(span, entries) => self.repair(span, &entries),
            Input::InstallSnapshot(meta) => self.install(meta),
            Input::SnapshotSent { to, at, delivered } => self.snapshot_sent(to, at, delivered),
        }
    }

    /// Validates a message, and dispatches it by its term.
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
            // A pre-vote never changes the receiver's term.
            Message::PreVote { last } => return self.handle_pre_vote(from, term, *last),
            // Leader stickiness: even a candidate of a later term does not depose a live leader.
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
            // The campaign failed because of a stale term, so the retry need not wait for a full timeout.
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
            // A voter keeps its older term when it responds to a pre-vote or refuses a vote, so these still count.
            Message::PreVoteResponse { asked, refusal } => self.handle_pre_vote_response(from, *asked, *refusal),
            Message::RequestVoteResponse { asked, refusal: Some(reason) } => {
                self.handle_vote_response(from, *asked, Some(*reason));
            }
            _ => {}
        }
    }

    fn receive_in_term(&mut self, envelope: Envelope<P>) {
        let Envelope { from, term, message, .. } = envelope;
        if message.is_from_leader() && !self.accept_leader(from) {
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
            Message::AppendAccepted { matched } => self.handle_append_accepted(from, matched),
            Message::AppendRejected { previous, hint } => self.handle_append_rejected(from, previous, hint),
            Message::Heartbeat { commit, round } => self.handle_heartbeat(commit, round),
            Message::HeartbeatResponse { round } => self.handle_heartbeat_response(from, round),
            Message::Commit { commit } => self.handle_commit(commit),
            Message::TimeoutNow => self.handle_timeout_now(from),
            Message::StaleTerm => {}
        }
    }

    /// Records that this write and all earlier ones are durable. That can decide an election or a commit.
    fn written(&mut self, ticket: Ticket) {
        self.storage.written(ticket);
        match &self.role_state {
            RoleState::Follower(_) | RoleState::PreCandidate(_) => {}
            RoleState::Candidate(_) => self.own_vote_written(),
            RoleState::Leader(_) => {
                self.advance_commit();
                self.push_transfer();
            }
        }
    }

    /// Queues a message with the current term. The outbox determines the write that it waits for.
    fn send(&mut self, to: NodeId, message: Message<P>) {
        let envelope = Envelope { from: self.config.id, to, term: self.storage.term(), message };
        self.outbox.send(envelope);
    }

    /// Advances the commit index. On a leader, this makes room for further proposals.
    fn commit_to(&mut self, index: Index) {
        let before = self.storage.commit();
        self.storage.commit_to(index);
        if let RoleState::Leader(leader) = &mut self.role_state {
            let held = index.ahead_of(before.max(self.storage.log().held_from().index));
            let count = usize::try_from(held).expect("no more than there are entries in memory");
            let weight: usize = self.storage.log().after(before).take(count).map(Entry::weight).sum();
            leader.uncommitted_weight = leader.uncommitted_weight.saturating_sub(weight);
        }
    }

    /// Reports a new membership from an entry or a snapshot.
    fn membership_changed(&mut self) {
        let index = self.storage.log().membership_index();
        let membership = self.storage.log().membership().clone();
        self.outbox.event(RaftEvent::MembershipAppended { index, membership });
        self.announce(Cause::MembershipChanged);
    }

    /// Reports that a truncation restored an earlier membership.
    fn membership_reverted(&mut self) {
        let membership = self.storage.log().membership().clone();
        self.outbox.event(RaftEvent::MembershipReverted { membership });
        self.announce(Cause::MembershipChanged);
    }

    /// Ends the repair if the log has reached the last entry that this member acknowledged before the damage.
    fn note_repair(&mut self) {
        if let Some(missing) = self.storage.finish_repair() {
            self.outbox.event(RaftEvent::Repaired(missing));
        }
    }
}
