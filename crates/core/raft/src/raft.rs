//! The Raft state machine of one member: its state, `step`, and the term checks of every message (thesis §3.3).
//!
//! What a member does in each role stands in the files named after the concepts: `election`, `follower`,
//! `replication`, `read_index`, `reconfiguration`, `snapshots`, `leader_transfer`. This file may not know any of that.

use crate::disk::Recovered;
use crate::drain::{Outbox, SendCondition};
use crate::durable::Durable;
use crate::effects::{RaftRefusal, Role, SoftState, TimerReset};
use crate::events::{Cause, RaftEvent};
use crate::fetch::Fetches;
use crate::input::Input;
use crate::log::Log;
use crate::membership::Membership;
use crate::message::{Envelope, Message, VoteRefusal};
use crate::proposals::Proposals;
use crate::roles::{Follower, Leader, RoleState};
use crate::types::{Ballot, Config, Entry, Index, LogId, NodeId, Payload, Tag, Ticket};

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
    pub(crate) config: Config,
    pub(crate) ballot: Ballot,
    pub(crate) log: Log<P>,
    pub(crate) fetches: Fetches<P>,
    pub(crate) durable: Durable,
    /// What the disk lost and is not back yet.
    pub(crate) missing: Option<LogId>,
    pub(crate) commit: Index,
    /// How far entries were handed out to apply.
    pub(crate) applied: Index,
    pub(crate) role_state: RoleState,
    /// What the world was told last.
    pub(crate) soft_state: SoftState,
    /// Tags of entries appended by this member as a leader, until what stands there is committed.
    pub(crate) proposals: Proposals,
    pub(crate) outbox: Outbox<P>,
}

impl<P: Payload> Raft<P> {
    /// The member that left this behind on its disk.
    ///
    /// A snapshot that ends before the log starts cannot be continued from: the driver must not come with one.
    #[must_use]
    pub fn restore(config: Config, mut recovered: Recovered<P>) -> Self {
        let ballot = recovered.ballot;
        let loaded = recovered.loaded.take();
        let missing = recovered.missing;
        if recovered.base.last.index == Index::ZERO {
            recovered.base.membership = config.initial.clone();
        }
        let mut log = Log::restore(recovered);
        let mut durable = Durable::restore(ballot, log.last().index);
        let mut commit = log.base().index;
        if let Some(loaded) = loaded.filter(|loaded| loaded.last.index > commit) {
            commit = loaded.last.index;
            if !log.holds(loaded.last) {
                // The snapshot was installed, but the crash came before the log took note.
                durable.cut(log.base().index);
                log.rebase(loaded);
            }
        }
        let term = ballot.term.max(log.last().term);
        let soft_state = SoftState { role: Role::Follower, term, leader: None, cause: Cause::Started };
        let mut raft = Self {
            ballot: if term > ballot.term { Ballot::unvoted(term) } else { ballot },
            log,
            fetches: Fetches::default(),
            durable,
            missing,
            commit,
            applied: commit,
            role_state: RoleState::Follower(Follower::default()),
            soft_state,
            proposals: Proposals::default(),
            outbox: Outbox { ballot: term > ballot.term, ..Outbox::default() },
            config,
        };
        raft.start();
        raft
    }

    /// The first things that the world is told.
    fn start(&mut self) {
        self.soft_state.role = self.role();
        self.outbox.effects.soft_state = Some(self.soft_state.clone());
        self.event(RaftEvent::RoleChanged(self.soft_state.clone()));
        let alone = self.soft_state.role == Role::Follower && self.log.membership().all_voters().len() == 1;
        self.outbox.effects.timer = Some(if alone { TimerReset::Quick } else { TimerReset::Election });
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
            Input::Compact(meta) => self.compact(meta.last.index),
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
            self.event(RaftEvent::InvalidMessage { from: envelope.from });
        } else if envelope.term > self.ballot.term {
            self.receive_from_later_term(envelope);
        } else if envelope.term < self.ballot.term {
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
            Message::RequestVote { transfer: false, .. } if self.protects_leader_from(from) => {
                return self.refuse_vote(from, term, VoteRefusal::LeaderAlive(self.leader()));
            }
            _ => {}
        }
        let leader = message.is_from_leader().then_some(from);
        let answered = matches!(message, Message::PreVoteResponse { .. } | Message::RequestVoteResponse { .. });
        let is_candidate = matches!(self.role_state, RoleState::PreCandidate(_) | RoleState::Candidate(_));
        let cause = self.handed_over_to(from).unwrap_or(match leader {
            Some(leader) => Cause::HeardLeader(leader),
            None => Cause::HigherTerm { from, term },
        });
        self.become_follower(term, leader, cause);
        if answered && is_candidate {
            // Only its term was too old: no reason to wait for a whole timeout.
            self.outbox.effects.timer = Some(TimerReset::Quick);
        }
        self.receive_in_term(envelope);
    }

    fn receive_from_earlier_term(&mut self, envelope: &Envelope<P>) {
        let Envelope { from, term, ref message, .. } = *envelope;
        match message {
            Message::AppendEntries { .. } | Message::Heartbeat { .. } => {
                self.send(from, Message::StaleTerm, SendCondition::Now);
            }
            Message::PreVote { .. } => {
                self.refuse_pre_vote(from, term, VoteRefusal::TermPassed(self.ballot.term));
            }
            Message::RequestVote { .. } => {
                self.refuse_vote(from, term, VoteRefusal::TermPassed(self.ballot.term));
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
        self.durable.written(ticket);
        match &self.role_state {
            RoleState::Follower(_) | RoleState::PreCandidate(_) => {}
            RoleState::Candidate(_) => self.own_vote_written(),
            RoleState::Leader(_) => self.advance_commit(),
        }
    }

    /// The leader's data, while leading.
    pub(crate) fn leading(&mut self) -> Option<&mut Leader> {
        match &mut self.role_state {
            RoleState::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// Owes a message.
    pub(crate) fn send(&mut self, to: NodeId, message: Message<P>, condition: SendCondition) {
        let envelope = Envelope { from: self.config.id, to, term: self.ballot.term, message };
        self.outbox.messages.push((condition, envelope));
    }

    /// Owes a line for the diary.
    pub(crate) fn event(&mut self, event: RaftEvent) {
        self.outbox.effects.events.push(event);
    }

    /// Owes a refusal.
    pub(crate) fn refuse(&mut self, tag: Tag, refusal: RaftRefusal) {
        self.outbox.effects.refused.push((tag, refusal));
    }

    /// Everything up to `index` is decided.
    pub(crate) fn commit_to(&mut self, index: Index) {
        assert!(index >= self.commit, "the commit index would go back from {} to {index}", self.commit);
        assert!(index <= self.log.last().index, "{index} is beyond the log's end {}", self.log.last());
        if let RoleState::Leader(leader) = &mut self.role_state {
            let held = index.ahead_of(self.commit.max(self.log.held_from().index));
            let count = usize::try_from(held).expect("no more than there are entries in memory");
            let weight: usize = self.log.behind(self.commit).take(count).map(Entry::weight).sum();
            leader.uncommitted_weight = leader.uncommitted_weight.saturating_sub(weight);
        }
        self.commit = index;
    }

    /// The membership by whose majorities this member decides: the newest in its log, committed or not.
    pub(crate) fn deciding_membership(&self) -> &Membership {
        self.log.membership()
    }

    /// Whether an entry of the present term is committed: only then a leader knows all that is.
    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.log.term_at(self.commit) == Some(self.ballot.term)
    }

    /// The membership changed, by an entry or a snapshot.
    pub(crate) fn membership_changed(&mut self) {
        let index = self.log.membership_index();
        let membership = self.log.membership().clone();
        self.event(RaftEvent::MembershipAppended { index, membership });
        self.announce(Cause::MembershipChanged);
    }

    /// The membership of before is in force again, for the entry of the newer one was cut.
    pub(crate) fn membership_reverted(&mut self) {
        let membership = self.log.membership().clone();
        self.event(RaftEvent::MembershipReverted { membership });
        self.announce(Cause::MembershipChanged);
    }

    /// Whatever the disk lost is back once the log reaches as far as what was acknowledged.
    pub(crate) fn note_repair(&mut self) {
        if let Some(missing) = self.missing.filter(|&missing| self.log.last() >= missing) {
            self.missing = None;
            self.event(RaftEvent::Repaired(missing));
        }
    }
}
