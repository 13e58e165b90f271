//! Repair of a state that differs from the other members' states.
//!
//! # The problem
//!
//! A bug or a memory fault can give members different rows after the same entries. Raft compares only logs, so such a
//! member would serve wrong data indefinitely.
//!
//! # The rule
//!
//! **A member with a suspect state stops serving, but replaces the state only when it is known to be wrong.**
//!
//! - *Suspect*: the hash differs from the leader's, and no majority has decided (see `digests`). The follower keeps
//!   applying entries, so that its hash can be compared again.
//! - *Diverged*: the hash check has decided against this member. It gets the leader's snapshot, and replays its own log
//!   on it.
//! - *Decayed*: the member finds by itself that rows changed in its memory. It replays the log on its own snapshot, and
//!   asks the leader only if that fails. So a single member can be repaired too.
//!
//! A member without memory for a second state takes the same path to install a snapshot. Its state is *dropped*, which
//! is no fault: see `driver::recovery`.
//!
//! The log stays valid, because entries have their own checksums. So the member keeps voting and acknowledging entries.
//! But it cannot decide requests: as leader it transfers the leadership, and as follower it rarely campaigns.
//!
//! # Example
//!
//! After entry 90, m1 and m2 have one hash, and m3 has another. m3 stops serving, and receives the leader's snapshot of
//! entry 80. Meanwhile it has applied entry 100. It replays entries 81 to 100 on the snapshot, replaces its state with
//! the result, and serves again.

use raft::{Body, Entries, Fetch, Index, LogId, NodeId, Reader};
use state::State;

use super::digests::Divergence;
use crate::clock::{Awake, Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::apply::batch::apply_batch;
use crate::member::common::environment::Environment;
use crate::member::common::event::SnapshotRequest;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::member::storage::disk_budget::Disks;
use crate::member::storage::snapshots::SnapshotPlan;
use crate::{Batch, DiaryKind, Now, PeerMessage};

/// The delay before the leader's snapshot is requested again. A transfer takes time, and may fail.
const ASK_AGAIN: Duration = Duration::from_secs(5);
/// The interval between leadership transfers during a repair. No peer may be ready to lead yet.
const TRANSFER_INTERVAL: Duration = Duration::from_millis(100);
/// A member under repair still campaigns once in this number of election timeouts.
const CAMPAIGN_EVERY: u32 = 8;

/// The fatal error of a single voter that cannot repair itself.
const NO_COPY: &str =
    "data changed in RAM, and no other voter has a copy: restart this member, which reads its data from the disk";

/// The progress of the repair of this member's state.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct StateRepair {
    /// The time at which this member stopped serving. `None` without a repair.
    since: Option<Monotonic>,
    /// Whether the state is known to be wrong, and not merely suspect.
    certain: bool,
    /// Whether the state was not suspect when it was dropped.
    is_catching_up: bool,
    /// Whether the shell reads a snapshot from the disk.
    is_loading: bool,
    /// The time of the next request for the leader's snapshot.
    ask_at: Monotonic,
    /// The earliest time of the next leadership transfer.
    transfer_at: Awake,
    /// The number of attempted leadership transfers since this member started.
    transfer_attempts: usize,
    /// The number of election timeouts during repairs.
    election_timeouts: u32,
    /// The number of completed repairs since this member started.
    completed: u64,
    /// The replacement state, while the log is replayed on it.
    received: Option<Received>,
    /// Whether entries for the replay are being read from the disk.
    is_fetching: bool,
    /// Bytes of the log that were applied to received states.
    replayed: u64,
}

/// A snapshot's state that will replace this member's state.
#[derive(Clone, Debug)]
struct Received {
    /// The last index that the snapshot covers.
    taken_at: Index,
    /// The last index that is applied to `state`.
    reached: Index,
    /// The next entries, if they came from the disk.
    fetched: Entries<Batch>,
    state: State,
}

impl StateRepair {
    pub(in crate::member) fn is_under_way(&self) -> bool {
        self.since.is_some()
    }

    /// Whether the state is suspect, or known to be wrong.
    pub(in crate::member) fn is_diverged(&self) -> bool {
        self.is_under_way() && !self.is_catching_up
    }

    pub(in crate::member) fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Records that the state is dropped, and that the snapshot at `last` is read from the disk in its place.
    pub(in crate::member) fn begin_loading(&mut self, environment: &mut Environment, now: Now, last: LogId) {
        self.is_catching_up |= !self.is_under_way();
        self.begin(environment, now);
        self.give_up(now.monotonic());
        self.is_loading = true;
        environment.effects.discarded.extend(self.received.take().map(|received| received.state));
        environment.effects.load_snapshot = Some(last);
        let line = format!(
            "drops its state to read the snapshot of entry {}, because its memory has no room for both. It serves no \
             client until then",
            last.index
        );
        environment.diary.note(DiaryKind::Snapshot, line);
    }

    /// Records that the snapshot is read, or has failed. Without a usable state, the leader is asked for another.
    pub(in crate::member) fn end_loading(&mut self) {
        self.is_loading = false;
    }

    /// Returns the target of a leadership transfer, if one is due. Attempts are spaced out, because each refusal would
    /// trigger the next one.
    ///
    /// The first attempt lets Raft choose (`Some(None)`). Later attempts rotate through `others`, because Raft's choice
    /// may be under repair too and return the leadership.
    fn due_transfer(&mut self, awake: Awake, others: &[NodeId]) -> Option<Option<NodeId>> {
        if awake < self.transfer_at || others.is_empty() {
            return None;
        }
        self.transfer_at = awake.saturating_add(TRANSFER_INTERVAL);
        let position = self.transfer_attempts.checked_sub(1).and_then(|position| position.checked_rem(others.len()));
        self.transfer_attempts += 1;
        Some(position.map(|position| others[position]))
    }

    /// Whether to skip an election timeout. Another member should lead, but none can win if this member's log is ahead.
    /// So this member campaigns late, replicates its log, and transfers the leadership.
    pub(in crate::member) fn skips_campaign(&mut self) -> bool {
        if self.since.is_none() {
            return false;
        }
        self.election_timeouts += 1;
        !self.election_timeouts.is_multiple_of(CAMPAIGN_EVERY)
    }

    /// Whether the state is known to be wrong, and awaits its replacement.
    pub(in crate::member) fn replaces_state(&self) -> bool {
        self.since.is_some() && self.certain
    }

    pub(in crate::member) fn completed(&self) -> u64 {
        self.completed
    }

    pub(in crate::member) fn replayed(&self) -> u64 {
        self.replayed
    }

    /// Notes that the hash check has found this member's state wrong, and saves a copy of that state.
    ///
    /// Returns whether the caller must give up the state.
    #[must_use]
    pub(in crate::member) fn diverged(
        &self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        disks: &Disks,
        divergence: Divergence,
        is_leading: bool,
    ) -> bool {
        if self.replaces_state() {
            return false;
        }

        let Divergence { index, own, others } = divergence;
        let next = if is_leading { "transfers leadership, " } else { "" };
        environment.diary.note(
            DiaryKind::Divergence,
            format!(
                "state diverged after entry {index} (hash {own:032x}, the other members have {others:032x}): {next}stops \
                 serving and is repaired from the leader"
            ),
        );

        // The majority may have lost writes by a start from an old data folder. This state may be their only copy.
        let alone = disks.budget().is_tight;
        let meta = consensus.raft().meta_at(machine.applied());
        environment.effects.keep_diverged =
            meta.map(|meta| SnapshotRequest { meta, state: machine.state().clone(), alone });
        true
    }

    /// Notes that rows changed in this member's memory. The running hash does not show that, so no peer can detect it.
    ///
    /// If the caller must give up the state, returns the time at which to ask the leader.
    #[must_use]
    pub(in crate::member) fn handle_state_corruption(
        &self,
        environment: &mut Environment,
        consensus: &Consensus,
        snapshots: &SnapshotPlan,
        now: Now,
    ) -> Option<Monotonic> {
        if self.replaces_state() {
            return None;
        }
        environment.diary.note(
            DiaryKind::Divergence,
            "memory error: data changed in RAM. The member stops serving and is repaired from its disk or the leader. Test \
                 this machine's memory".to_string(),
        );

        // A local repair needs a log that continues from the newest snapshot.
        let can_repair_locally =
            snapshots.newest_index().unwrap_or_default() >= consensus.raft().positions().base.index;
        if !can_repair_locally && consensus.is_only_voter(environment) {
            environment.fail(DiaryKind::Fatal, NO_COPY.to_owned());
            return None;
        }

        // The local repair gets its time first, because it costs the leader nothing.
        let delay = if can_repair_locally { ASK_AGAIN } else { Duration::ZERO };
        Some(now.monotonic().saturating_add(delay))
    }

    /// Checks whether the local repair can still succeed, after a failed snapshot or a failed read.
    ///
    /// A snapshot task that finds a memory error first loads the previous snapshot into `received`, and then reports
    /// its failure. If that state is missing or older than the start of the log, only the leader can help.
    pub(in crate::member) fn check_repair_from_disk(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        now: Now,
    ) {
        let base = consensus.raft().positions().base.index;
        let has_state = self.is_loading || self.received.as_ref().is_some_and(|received| received.reached >= base);
        if !self.replaces_state() || has_state {
            return;
        }
        if consensus.is_only_voter(environment) {
            return environment.fail(DiaryKind::Fatal, NO_COPY.to_owned());
        }
        self.ask_at = now.monotonic();
    }

    /// Notes that this member's state differs from the leader's, and that no majority has decided which one is wrong.
    ///
    /// Returns whether the caller must stop serving.
    #[must_use]
    pub(in crate::member) fn suspend_serving(&self, environment: &mut Environment, divergence: Divergence) -> bool {
        if self.is_under_way() {
            return false;
        }
        let Divergence { index, own, others } = divergence;
        environment.diary.note(
            DiaryKind::Divergence,
            format!(
                "state differs from the leader's after entry {index} (hash {own:032x}, the leader has {others:032x}): stops \
                 serving until a majority is reachable and shows which state is right"
            ),
        );
        true
    }

    /// Records that this member has stopped serving.
    pub(in crate::member) fn begin(&mut self, environment: &mut Environment, now: Now) {
        self.since.get_or_insert(now.monotonic());
        environment.status_due = true;
    }

    /// Marks the state as wrong. The leader is asked for its state from `ask_at` on.
    pub(in crate::member) fn give_up(&mut self, ask_at: Monotonic) {
        assert!(self.is_under_way(), "a member stops serving before it gives up its state");
        self.certain = true;
        self.ask_at = ask_at;
    }

    /// Ends the suspicion of a state that has passed the hash check.
    ///
    /// Returns whether the member starts to serve again.
    #[must_use]
    pub(in crate::member) fn cleared(&mut self, environment: &mut Environment, now: Now) -> bool {
        if self.replaces_state() {
            return false;
        }
        let Some(since) = self.since.take() else { return false };
        let took = now.monotonic().since(since).as_millis();
        environment
            .diary
            .note(DiaryKind::Repaired, format!("state matches the majority, serving again after {took} ms"));
        environment.status_due = true;
        true
    }

    /// Tries to transfer the leadership, because a member under repair cannot decide requests.
    pub(in crate::member) fn transfer_leadership(&mut self, environment: &Environment, consensus: &mut Consensus) {
        assert!(self.is_under_way(), "only a repair causes this transfer");
        let voters = consensus.raft().membership().all_voters().into_iter();
        let others: Vec<NodeId> = voters.filter(|id| *id != environment.options.id).collect();
        if let Some(to) = self.due_transfer(environment.clock.awake(), &others) {
            consensus.transfer_leadership(to);
        }
    }

    /// Asks the leader for its state, as long as this member needs one.
    pub(in crate::member) fn ask_for_state(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        machine: &StateMachine,
        now: Now,
    ) {
        let Some(leader) = consensus.soft_state().leader.filter(|leader| connections.is_connected(*leader)) else {
            return;
        };
        let has_received = self.received.is_some() || self.is_loading;
        if !self.replaces_state() || has_received || now.monotonic() < self.ask_at {
            return;
        }
        self.ask_at = now.monotonic().saturating_add(ASK_AGAIN);
        // The snapshot must reach the entries in memory, because the log on this disk may be unreadable.
        // A file that could not be read may have been older than this member's own, so the next one is the newest.
        let least = if machine.state().is_dropped() { machine.applied() } else { consensus.raft().held_from() };
        let above = least.min(machine.applied());
        environment.effects.send.push((leader, PeerMessage::WantState { above: above.0 }));
    }

    /// Keeps the state after entry `last`, to replay the log on it. Returns a state that is no longer needed.
    pub(in crate::member) fn keep_for_replay(&mut self, last: Index, state: State) -> Option<State> {
        assert!(self.replaces_state(), "only a state that was given up is replaced");
        if self.received.as_ref().is_some_and(|received| received.reached >= last) {
            return Some(state);
        }
        let received = Received { taken_at: last, reached: last, fetched: Entries::none(), state };
        let before = self.received.replace(received);
        before.map(|received| received.state)
    }

    /// Replays one turn's share of the log on the received state, up to this member's applied index.
    ///
    /// Returns the finished state, with the index of the snapshot that it comes from.
    #[must_use]
    pub(in crate::member) fn continue_repair(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
    ) -> Option<(Index, State)> {
        let mut received = self.received.take()?;
        // If the log does not continue from the received state, a later request fetches a newer snapshot.
        if received.reached < consensus.raft().positions().base.index
            || !self.replay_on(environment, consensus, machine, &mut received)
        {
            environment.effects.discarded.push(received.state);
            if consensus.is_only_voter(environment) {
                environment.fail(DiaryKind::Fatal, NO_COPY.to_owned());
            }
            return None;
        }

        if received.reached == machine.applied() {
            return Some((received.taken_at, received.state));
        }

        let fetch = consensus.raft().fetch_after(Reader::Driver, received.reached, environment.applied_per_turn());
        if fetch.is_none() || !received.fetched.is_empty() {
            environment.needs_next_turn = true;
        } else if !std::mem::replace(&mut self.is_fetching, true) {
            environment
                .effects
                .fetch
                .extend(fetch.map(|fetch| Fetch { last: fetch.last.min(machine.applied()), ..fetch }));
        }
        self.received = Some(received);
        None
    }

    /// Applies the next entries that are in memory. Returns `false` if one of them fails to apply.
    fn replay_on(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        received: &mut Received,
    ) -> bool {
        let Received { reached, fetched, state, .. } = received;
        let mut weight = 0;
        let mut count = 0;
        let steps = state.history_steps();
        let held = consensus.raft().entries_after(*reached);
        for (index, entry) in (reached.0 + 1..).map(Index).zip(&*fetched).chain(held) {
            if index != reached.next() || index > machine.applied() || weight >= environment.applied_per_turn() {
                break;
            }
            if matches!(&entry.body, Body::Command(batch) if apply_batch(state, batch).is_err()) {
                return false;
            }
            *reached = index;
            weight += entry.weight();
            count += 1;
        }

        *fetched = fetched.part(fetched.len().min(count)..);
        // Free compacted history, or the state would keep every old row of the whole log.
        let added = usize::try_from(state.history_steps().saturating_sub(steps)).unwrap_or(usize::MAX);
        state.reclaim(added.saturating_mul(2).max(environment.options.limits.deleted_per_turn));
        self.replayed += weight as u64;
        true
    }

    /// Handles a finished read for the replay. `entries` is empty if the read failed.
    pub(in crate::member) fn fetched_for_repair(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        now: Now,
        fetch: &Fetch,
        entries: &Entries<Batch>,
    ) {
        self.is_fetching = false;
        let waiting = self.received.as_mut().filter(|received| received.reached.next() == fetch.first.index);
        let Some(received) = waiting else { return };
        received.fetched = consensus.raft().verified(fetch, entries);
        if received.fetched.is_empty() {
            environment.effects.discarded.extend(self.received.take().map(|received| received.state));
            self.check_repair_from_disk(environment, consensus, now);
        }
    }

    /// Ends the repair. The new state comes from the snapshot at `taken_at`.
    pub(super) fn finish(&mut self, environment: &mut Environment, now: Now, taken_at: Index) {
        let took = self.since.take().map_or(0, |since| now.monotonic().since(since).as_millis());
        environment.effects.discarded.extend(self.received.take().map(|received| received.state));
        self.certain = false;
        environment.status_due = true;

        if std::mem::take(&mut self.is_catching_up) {
            let line = format!("has read the snapshot of entry {taken_at} in {took} ms, serving again");
            return environment.diary.note(DiaryKind::Snapshot, line);
        }
        self.completed += 1;
        environment.diary.note(
            DiaryKind::Repaired,
            format!("state repaired after {took} ms from a snapshot of entry {taken_at}, serving again"),
        );
    }
}
