//! Raft with its timers, and the checks on its input and output.
//!
//! This module may import `common` and `peers`.

mod confirmation;
pub(super) mod conflict;
mod durability_gate;
mod log_memory;
mod stalls;

use raft::{
    Ballot, Effects, Envelope, Index, Input, LogId, NodeId, Outgoing, Raft, Recovered, SnapshotMeta, SoftState, Tag,
    Ticket, TimerEvent, Timers,
};

use self::confirmation::Confirmation;
use self::conflict::{CommitGuard, Conflict};
use self::durability_gate::DurabilityGate;
use self::log_memory::{is_disk_behind, trim_log_memory, window_bytes};
use self::stalls::Stalls;
use crate::clock::{Duration, Monotonic};
use crate::member::common::environment::Environment;
use crate::member::peers::Connections;
use crate::{Batch, DataLoss, DiaryKind, MemberOptions, Now, PeerMessage};

/// The Raft instance of a member. Other modules read it, and change it only through inputs.
///
/// Invariant: a message that promises durability leaves only when the write it waits for is durable (`gate`).
pub(super) struct Consensus {
    raft: Raft<Batch>,
    timers: Timers,
    /// Role, term and leader as last drained. Raft itself may be ahead.
    soft_state: SoftState,
    gate: DurabilityGate,
    next_tag: u64,
    stalls: Stalls,
    confirmation: Confirmation,
    guard: CommitGuard,
}

impl Consensus {
    /// Starts Raft from the recovered log. `seed` feeds the election timeouts.
    pub(super) fn restore(options: &MemberOptions, recovered: Recovered<Batch>, now: Now, seed: u64) -> Consensus {
        let config = raft::Config {
            max_uncommitted_weight: options.limits.uncommitted_bytes.saturating_mul(2),
            window_weight: window_bytes(&options.limits),
            ..raft::Config::new(options.id, options.initial_membership())
        };
        let timers = Timers::new(options.pacing(), seed, now.nanoseconds);
        let guard = CommitGuard::new(&recovered);
        let raft = Raft::restore(config, recovered);

        let raft_status = raft.status();
        let soft_state = SoftState {
            role: raft_status.role,
            term: raft_status.ballot.term,
            leader: raft_status.leader,
            cause: raft_status.cause,
        };

        Consensus {
            raft,
            timers,
            soft_state,
            gate: DurabilityGate::default(),
            next_tag: 1,
            stalls: Stalls::default(),
            confirmation: Confirmation::default(),
            guard,
        }
    }

    pub(super) fn raft(&self) -> &Raft<Batch> {
        &self.raft
    }

    pub(super) fn soft_state(&self) -> &SoftState {
        &self.soft_state
    }

    /// Whether Raft is in its initial state: no term, no vote, no entry, and no lost entry to repair.
    pub(super) fn is_blank(&self) -> bool {
        let raft_status = self.raft.status();
        raft_status.ballot == Ballot::default() && raft_status.last == LogId::default() && raft_status.missing.is_none()
    }

    pub(super) fn is_only_voter(&self, environment: &Environment) -> bool {
        let membership = self.raft.membership();
        membership.voters.union(&membership.outgoing).eq([&environment.options.id])
    }

    /// A unique tag, which links a Raft input to its outcome.
    pub(super) fn new_tag(&mut self) -> Tag {
        self.next_tag += 1;
        Tag(self.next_tag - 1)
    }

    pub(super) fn step(&mut self, input: Input<Batch>) {
        self.raft.step(input);
    }

    /// Takes Raft's effects, with up to `apply_budget` bytes of entries to apply.
    pub(super) fn drain(&mut self, apply_budget: usize) -> Effects<Batch> {
        self.raft.drain_applying(apply_budget)
    }

    /// Restarts the timers as the drained effects require.
    pub(super) fn observe(&mut self, effects: &Effects<Batch>, now: Now) {
        self.timers.observe(effects, now.nanoseconds);
    }

    /// Records a drained soft state.
    pub(super) fn set_soft_state(&mut self, soft_state: SoftState) {
        self.soft_state = soft_state;
    }

    /// The time of the next timer event.
    pub(super) fn next_timer(&self) -> Monotonic {
        Monotonic::from_nanos(self.timers.next())
    }

    /// Takes the next timer event that is due.
    pub(super) fn due_timer(&mut self, now: Now) -> Option<TimerEvent> {
        self.timers.due(now.nanoseconds)
    }

    /// Holds a message until the write that it depends on is durable.
    pub(super) fn queue(&mut self, outgoing: Outgoing<Batch>) {
        self.gate.push(outgoing);
    }

    /// Sends the queued messages whose writes are durable.
    pub(super) fn open_gate(&mut self, environment: &mut Environment) {
        self.gate.open(&mut environment.effects.send);
    }

    /// The write with this ticket and all before it are durable.
    pub(super) fn written(&mut self, ticket: Ticket) {
        self.gate.written(ticket);
        self.raft.step(Input::Written(ticket));
    }

    pub(super) fn connection_lost(&mut self, peer: NodeId) {
        self.stalls.lost(peer);
        self.raft.step(Input::ConnectionLost(peer));
    }

    /// Offers a received snapshot to Raft. Returns whether Raft continues from it.
    #[must_use]
    pub(super) fn install_snapshot(&mut self, meta: &SnapshotMeta) -> bool {
        self.raft.step(Input::InstallSnapshot(meta.clone()));
        self.raft.applied() == meta.last.index
    }

    /// Starts a leadership transfer, and returns the tag of its outcome. With `None`, Raft chooses the successor.
    pub(super) fn transfer_leadership(&mut self, to: Option<NodeId>) -> Tag {
        let tag = self.new_tag();
        self.raft.step(Input::TransferLeader(tag, to));
        tag
    }

    /// Whether this member leads, and may append requests now. A leader proposes nothing behind the entry that removes it,
    /// because it would never learn the fate of such entries.
    pub(super) fn may_propose(&self) -> bool {
        let is_voter = |id: NodeId| self.raft.membership().is_voter(id);
        self.raft.accepts_proposals() && self.soft_state().leader.is_some_and(is_voter)
    }

    /// Transfers the leadership and notes the reason in the diary, if this member still leads.
    pub(super) fn give_way(&mut self, environment: &mut Environment, to: NodeId, reason: String, is_leading: bool) {
        if is_leading {
            environment.diary.note(DiaryKind::Transfer, reason);
            self.transfer_leadership(Some(to));
        }
    }

    /// This member has won an election, which confirms its leadership.
    pub(super) fn elected(&mut self, now: Now) {
        self.confirmation = Confirmation::of_new_leader(now);
    }

    /// See [`Confirmation::confirmed_until`].
    pub(super) fn confirmed_until(&self, environment: &Environment) -> Monotonic {
        self.confirmation.confirmed_until(environment, &self.raft, &self.soft_state, &self.stalls)
    }

    /// See [`Confirmation::check_confirmation`].
    pub(super) fn check_confirmation(
        &mut self,
        environment: &Environment,
        now: Now,
        from: NodeId,
        envelope: &Envelope<Batch>,
    ) -> bool {
        assert!(self.conflict().is_none(), "a member with a conflict takes no Raft message");
        self.confirmation.check_confirmation(environment, &self.raft, &self.soft_state, now, from, envelope)
    }

    /// See [`Confirmation::confirmed_at`].
    pub(super) fn confirmed_at(&self, environment: &Environment) -> Monotonic {
        self.confirmation.confirmed_at(environment, &self.raft)
    }

    /// The time that recent process stalls add to the election timeout.
    pub(super) fn allowance_milliseconds(&self, environment: &Environment) -> u64 {
        self.stalls.allowance_milliseconds(environment.options.timeouts())
    }

    /// See [`Stalls::check_own_stall`].
    pub(super) fn check_own_stall(&mut self, environment: &mut Environment, now: Now) {
        self.stalls.check_own_stall(environment, &mut self.timers, now);
    }

    /// See [`Stalls::check_stall_of`].
    pub(super) fn check_stall_of(&mut self, environment: &mut Environment, now: Now, peer: NodeId) {
        self.stalls.check_stall_of(environment, &mut self.timers, &self.soft_state, now, peer);
    }

    /// See [`Stalls::check_stall`].
    pub(super) fn check_stall(&mut self, environment: &mut Environment, now: Now, stall: Duration, of: NodeId) {
        self.stalls.check_stall(environment, &mut self.timers, now, stall, of);
    }

    /// The committed entries that the leader lacks.
    pub(super) fn conflict(&self) -> Option<DataLoss> {
        self.guard.conflict()
    }

    /// See [`CommitGuard::note_commit`].
    pub(super) fn note_commit(&mut self, environment: &mut Environment, id: LogId) {
        self.guard.note_commit(environment, &self.soft_state, id);
    }

    /// See [`CommitGuard::conflicts_with`].
    pub(super) fn conflicts_with(
        &mut self,
        environment: &mut Environment,
        from: NodeId,
        message: &PeerMessage,
    ) -> Conflict {
        self.guard.conflicts_with(environment, &mut self.raft, from, message)
    }

    /// See [`CommitGuard::conflicts_with_snapshot`].
    pub(super) fn conflicts_with_snapshot(&mut self, environment: &mut Environment, last: LogId) -> Conflict {
        self.guard.conflicts_with_snapshot(environment, &mut self.raft, &self.soft_state, last)
    }

    /// See [`CommitGuard::adopt_term_starts`].
    pub(super) fn adopt_term_starts(&mut self, environment: &mut Environment, starts: &[LogId]) {
        self.guard.adopt_term_starts(environment, starts);
    }

    /// See [`CommitGuard::save_term_starts`].
    pub(super) fn save_term_starts(&mut self, environment: &mut Environment) {
        self.guard.save_term_starts(environment);
    }

    /// See [`CommitGuard::send_term_starts`].
    pub(super) fn send_term_starts(&self, environment: &mut Environment, connections: &Connections, to: NodeId) {
        self.guard.send_term_starts(environment, connections, to);
    }

    /// See [`trim_log_memory`].
    pub(super) fn trim_log_memory(&mut self, environment: &mut Environment, applied: Index) {
        trim_log_memory(environment, &mut self.raft, applied);
    }

    /// See [`is_disk_behind`].
    pub(super) fn is_disk_behind(&self, environment: &Environment) -> bool {
        is_disk_behind(environment, &self.raft)
    }

    #[cfg(test)]
    pub(super) fn gated_messages(&self) -> usize {
        self.gate.len()
    }
}
