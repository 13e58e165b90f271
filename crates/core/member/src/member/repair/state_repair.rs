//! Repair of a diverged state: the member stops serving, gets the leader's snapshot, replays its own log on it, and serves again.
//! If it leads, it stops deciding at once and hands leadership on first.
//!
//! Its log is sound: entries carry checksums of their own. So it goes on to vote and to acknowledge entries, and only what
//! it made of them is thrown away. It campaigns only if nobody else does for long: it could not decide anything.
//!
//! As long as nobody can say which of two members is wrong, the follower only stops serving: it goes on to apply entries,
//! so that its hash can be compared again, and takes over nothing. `digests` says who is wrong.
//!
//! A member whose memory changed rows finds that out by itself, and its disk knows them: it goes on from its own snapshot, with its
//! log on top, and asks its leader only if that does not help. That way a member alone heals as well.
//!
//! It may not know files or sockets.

use raft::{Body, Entries, Fetch, Index, NodeId, Reader};
use state::State;

use super::digests::Divergence;
use crate::clock::MILLISECOND;
use crate::member::apply::StateMachine;
use crate::member::apply::batch::apply_batch;
use crate::member::common::environment::Environment;
use crate::member::common::event::SnapshotRequest;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::member::storage::disk_budget::Disks;
use crate::member::storage::snapshots::SnapshotPlan;
use crate::{Batch, DiaryKind, Now, PeerMessage};

/// After how long the leader is asked again: sending a state takes a while, and none may have come of it.
const ASK_AGAIN: u64 = 5_000 * MILLISECOND;
/// How often leadership is offered to the others by a member that cannot use it: none of them may be able to take it yet.
const HAND_ON_EVERY: u64 = 100 * MILLISECOND;
/// One in so many election timeouts it campaigns after all.
const CAMPAIGN_AT: u32 = 8;

/// Why the only voter stops when it cannot repair itself.
const NO_COPY: &str =
    "data changed in RAM, and no other voter has a copy: restart this member, which reads its data from the disk";

/// How far a member is with getting another state.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct StateRepair {
    /// Since when it does not serve, in nanoseconds; none while all is well.
    since: Option<u64>,
    /// It is certain that this member is wrong.
    certain: bool,
    ask_at: u64,
    /// When leadership, if this member was given it, is handed on next: in nanoseconds awake.
    hand_on_at: u64,
    /// How often it was handed on since this member started.
    handed_on: usize,
    /// Election timeouts that it let pass.
    passed: u32,
    /// How often it was healed since it started.
    healed: u64,
    /// The right state, on its way to the entry that this member has applied.
    received: Option<Received>,
    /// Entries for that state are being read from the disk.
    is_fetching: bool,
    /// Bytes of the log that were applied to received states.
    replayed: u64,
}

/// The state of a snapshot that is to take the place of this member's own.
#[derive(Clone, Debug)]
struct Received {
    /// Where its snapshot stands.
    taken_at: Index,
    /// The last entry that is applied to it.
    reached: Index,
    /// The next entries, if they came from the disk.
    fetched: Entries<Batch>,
    state: State,
}

impl StateRepair {
    pub(in crate::member) fn is_under_way(&self) -> bool {
        self.since.is_some()
    }

    /// Whether a leader without a state hands on now, and to which of the others: to whoever is best placed at first (`None`
    /// inside), then to each in turn, for that one may be without a state as well and hand it back. Not at every occasion:
    /// each refusal would be one more.
    fn hands_on(&mut self, awake: u64, others: &[NodeId]) -> Option<Option<NodeId>> {
        if awake < self.hand_on_at || others.is_empty() {
            return None;
        }
        self.hand_on_at = awake.saturating_add(HAND_ON_EVERY);
        let turn = self.handed_on.checked_sub(1).and_then(|turn| turn.checked_rem(others.len()));
        self.handed_on += 1;
        Some(turn.map(|turn| others[turn]))
    }

    /// Whether to let an election timeout pass. Others should lead, but if this member's log is ahead of theirs they never
    /// can: then it campaigns late, gives them what they lack, and hands leadership on.
    pub(in crate::member) fn lets_pass(&mut self) -> bool {
        if self.since.is_none() {
            return false;
        }
        self.passed += 1;
        !self.passed.is_multiple_of(CAMPAIGN_AT)
    }

    /// Whether its state is given up, and another one is to take its place.
    pub(in crate::member) fn replaces_state(&self) -> bool {
        self.since.is_some() && self.certain
    }

    pub(in crate::member) fn healed(&self) -> u64 {
        self.healed
    }

    pub(in crate::member) fn replayed(&self) -> u64 {
        self.replayed
    }

    /// This member's rows are not those of the others, and it is this one that is wrong: whatever it would answer from now
    /// on could be wrong too.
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
        // Nothing proves that the memory is at fault. This state may hold writes that an old copy has made the others forget.
        let alone = disks.budget().is_tight;
        let meta = consensus.raft().meta_at(machine.applied());
        environment.effects.keep_diverged =
            meta.map(|meta| SnapshotRequest { meta, state: machine.state().clone(), alone });
        true
    }

    /// Rows of this member changed in its memory, and its hash does not show it: nobody else can notice.
    ///
    /// If the caller must give up the state, returns the time at which to ask the leader, in nanoseconds.
    #[must_use]
    pub(in crate::member) fn decayed(
        &self,
        environment: &mut Environment,
        consensus: &Consensus,
        snapshots: &SnapshotPlan,
        now: Now,
    ) -> Option<u64> {
        if self.replaces_state() {
            return None;
        }
        environment.diary.note(
            DiaryKind::Divergence,
            "memory error: data changed in RAM. The member stops serving and is repaired from its disk or the leader. Test \
                 this machine's memory".to_string(),
        );
        // Its own disk helps if the log goes on from its newest snapshot.
        let helps_itself = snapshots.newest_index().unwrap_or_default() >= consensus.raft().positions().base.index;
        if !helps_itself && consensus.is_only_voter(environment) {
            environment.fail(DiaryKind::Fatal, NO_COPY.to_owned());
            return None;
        }
        Some(now.nanoseconds.saturating_add(if helps_itself { ASK_AGAIN } else { 0 }))
    }

    /// The snapshot that showed a memory error has ended, so the disk has given back all that it could. If the log does not
    /// go on from there, only a leader can help.
    pub(in crate::member) fn check_repair_from_disk(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        now: Now,
    ) {
        let base = consensus.raft().positions().base.index;
        if !self.replaces_state() || self.received.as_ref().is_some_and(|received| received.reached >= base) {
            return;
        }
        if consensus.is_only_voter(environment) {
            return environment.fail(DiaryKind::Fatal, NO_COPY.to_owned());
        }
        self.ask_at = now.nanoseconds;
    }

    /// This member's rows are not the leader's, and too few members were heard to say who is wrong.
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
        self.since.get_or_insert(now.nanoseconds);
        environment.status_due = true;
    }

    /// Marks the state as wrong. The leader is asked for its state from `ask_at` on, in nanoseconds.
    pub(in crate::member) fn give_up(&mut self, ask_at: u64) {
        assert!(self.is_under_way(), "a member stops serving before it gives up its state");
        self.certain = true;
        self.ask_at = ask_at;
    }

    /// This member's rows are those of the others: if it was in doubt, it is not any more.
    ///
    /// Returns whether the member starts to serve again.
    #[must_use]
    pub(in crate::member) fn cleared(&mut self, environment: &mut Environment, now: Now) -> bool {
        if self.replaces_state() {
            return false;
        }
        let Some(since) = self.since.take() else { return false };
        let took = now.nanoseconds.saturating_sub(since) / MILLISECOND;
        environment
            .diary
            .note(DiaryKind::Repaired, format!("state matches the majority, serving again after {took} ms"));
        environment.status_due = true;
        true
    }

    /// Elected at another's wish while its state is being replaced: it hands leadership on, and decides nothing meanwhile.
    pub(in crate::member) fn hand_leadership_on(&mut self, environment: &Environment, consensus: &mut Consensus) {
        assert!(self.is_under_way(), "only a repair causes this transfer");
        let voters = consensus.raft().membership().all_voters().into_iter();
        let others: Vec<NodeId> = voters.filter(|id| *id != environment.options.id).collect();
        if let Some(to) = self.hands_on(environment.clock.awake(), &others) {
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
        let is_there = self.received.is_some();
        if !self.replaces_state() || is_there || now.nanoseconds < self.ask_at {
            return;
        }
        self.ask_at = now.nanoseconds.saturating_add(ASK_AGAIN);
        // A recent state, because the log on this disk may be unreadable.
        let above = consensus.raft().held_from().min(machine.applied());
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

    /// Puts the entries that were applied already on top of a received state, as many as one turn should. Once it has all of them
    /// it takes the place of this member's own.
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
        // If the log begins behind the state a newer one is needed, and asked for in time.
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
            environment.hurried = true;
        } else if !std::mem::replace(&mut self.is_fetching, true) {
            environment
                .effects
                .fetch
                .extend(fetch.map(|fetch| Fetch { last: fetch.last.min(machine.applied()), ..fetch }));
        }
        self.received = Some(received);
        None
    }

    /// Applies the next entries that are in memory. False if one of them does not fit.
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
        // Otherwise the state would keep every old row of the whole log.
        let added = usize::try_from(state.history_steps().saturating_sub(steps)).unwrap_or(usize::MAX);
        state.reclaim(added.saturating_mul(2).max(environment.options.limits.deleted_per_turn));
        self.replayed += weight as u64;
        true
    }

    /// A read for the received state has ended; without entries if it failed.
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
        let took = self.since.take().map_or(0, |since| now.nanoseconds.saturating_sub(since) / MILLISECOND);
        environment.effects.discarded.extend(self.received.take().map(|received| received.state));
        self.certain = false;
        self.healed += 1;
        environment.diary.note(
            DiaryKind::Repaired,
            format!("state repaired after {took} ms from a snapshot of entry {taken_at}, serving again"),
        );
        environment.status_due = true;
    }
}
