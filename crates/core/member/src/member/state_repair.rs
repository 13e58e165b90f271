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

use std::collections::BTreeMap;

use raft::{Body, Entries, Fetch, Index, Input, NodeId, Reader, Role, SnapshotMeta};
use state::State;

use super::digests::{Digests, Divergence};
use super::{Member, SnapshotRequest, apply_batch};
use crate::clock::{MILLISECOND, Now};
use crate::message::PeerMessage;
use crate::{Batch, DiaryKind, Reason};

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
pub(super) struct StateRepair {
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
    /// Who waits for a state of this leader, and the entry that it must reach.
    wanted_by: BTreeMap<NodeId, Index>,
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
    pub(super) fn is_under_way(&self) -> bool {
        self.since.is_some()
    }

    /// Whether a leader without a state hands on now, and to which of the others: to whoever is best placed at first (`None`
    /// inside), then to each in turn, for that one may be without a state as well and hand it back. Not at every occasion:
    /// each refusal would be one more.
    pub(super) fn hands_on(&mut self, awake: u64, others: &[NodeId]) -> Option<Option<NodeId>> {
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
    pub(super) fn lets_pass(&mut self) -> bool {
        if self.since.is_none() {
            return false;
        }
        self.passed += 1;
        !self.passed.is_multiple_of(CAMPAIGN_AT)
    }

    /// Whether its state is given up, and another one is to take its place.
    pub(super) fn replaces_state(&self) -> bool {
        self.since.is_some() && self.certain
    }

    pub(super) fn healed(&self) -> u64 {
        self.healed
    }
}

impl Member {
    /// This member's rows are not those of the others, and it is this one that is wrong: whatever it would answer from now
    /// on could be wrong too.
    pub(super) fn diverged(&mut self, now: Now, divergence: Divergence) {
        if self.integrity.repair.replaces_state() {
            return;
        }
        let Divergence { index, own, others } = divergence;
        let leads = self.leading.is_some();
        let next = if leads { "transfers leadership, " } else { "" };
        self.diary.note(
            DiaryKind::Divergence,
            format!(
                "state diverged after entry {index} (hash {own:032x}, the other members have {others:032x}): {next}stops \
                 serving and is repaired from the leader"
            ),
        );
        // Nothing proves that the memory is at fault. This state may hold writes that an old copy has made the others forget.
        let alone = self.storage.space.disks.budget.is_tight;
        let meta = self.raft.meta_at(self.applied);
        self.effects.keep_diverged = meta.map(|meta| SnapshotRequest { meta, state: self.committed.clone(), alone });
        self.give_up_state(now, now.nanoseconds);
    }

    /// Rows of this member changed in its memory, and its hash does not show it: nobody else can notice.
    pub(super) fn decayed(&mut self, now: Now) {
        if self.integrity.repair.replaces_state() {
            return;
        }
        self.diary.note(
            DiaryKind::Divergence,
            "memory error: data changed in RAM. The member stops serving and is repaired from its disk or the leader. Test \
                 this machine's memory".to_string(),
        );
        // Its own disk helps if the log goes on from its newest snapshot.
        let helps_itself =
            self.storage.snapshots.newest_index().unwrap_or_default() >= self.raft.positions().base.index;
        if !helps_itself && self.is_only_voter() {
            return self.fail(DiaryKind::Fatal, NO_COPY.to_owned());
        }
        self.give_up_state(now, now.nanoseconds.saturating_add(if helps_itself { ASK_AGAIN } else { 0 }));
    }

    /// The snapshot that showed a memory error has ended, so the disk has given back all that it could. If the log does not
    /// go on from there, only a leader can help.
    pub(super) fn check_repair_from_disk(&mut self, now: Now) {
        let repair = &self.integrity.repair;
        let base = self.raft.positions().base.index;
        if !repair.replaces_state() || repair.received.as_ref().is_some_and(|received| received.reached >= base) {
            return;
        }
        if self.is_only_voter() {
            return self.fail(DiaryKind::Fatal, NO_COPY.to_owned());
        }
        self.integrity.repair.ask_at = now.nanoseconds;
    }

    fn is_only_voter(&self) -> bool {
        self.raft.membership().all_voters().into_iter().eq([self.options.id])
    }

    /// Another state is to take the place of this member's. The leader is asked for its own from `ask_at` on, in nanoseconds.
    fn give_up_state(&mut self, now: Now, ask_at: u64) {
        self.stop_serving(now);
        self.integrity.repair.certain = true;
        self.integrity.repair.ask_at = ask_at;
        if let Some(leading) = self.leading.take() {
            self.membership.leadership_ended();
            let told = leading.resign(&mut self.effects.discarded);
            self.respond_from(now, told);
            self.start_leading(now);
        }
    }

    /// This member's rows are not the leader's, and too few members were heard to say who is wrong.
    pub(super) fn suspend_serving(&mut self, now: Now, divergence: Divergence) {
        if self.integrity.repair.is_under_way() {
            return;
        }
        let Divergence { index, own, others } = divergence;
        self.diary.note(
            DiaryKind::Divergence,
            format!(
                "state differs from the leader's after entry {index} (hash {own:032x}, the leader has {others:032x}): stops \
                 serving until a majority is reachable and shows which state is right"
            ),
        );
        self.stop_serving(now);
    }

    fn stop_serving(&mut self, now: Now) {
        self.integrity.repair.since.get_or_insert(now.nanoseconds);
        self.forwarder.stop(&Reason::Diverged);
        self.storage.snapshots.abandon();
        self.schedule.status_due = true;
    }

    /// This member's rows are those of the others: if it was in doubt, it is not any more.
    pub(super) fn cleared(&mut self, now: Now) {
        if self.integrity.repair.replaces_state() {
            return;
        }
        let Some(since) = self.integrity.repair.since.take() else { return };
        self.forwarder.start_again();
        let took = now.nanoseconds.saturating_sub(since) / MILLISECOND;
        self.diary.note(DiaryKind::Repaired, format!("state matches the majority, serving again after {took} ms"));
        self.schedule.status_due = true;
    }

    /// Asks the leader for its state, as long as this member needs one.
    pub(super) fn ask_for_state(&mut self, now: Now) {
        let Some(leader) = self.soft_state.leader.filter(|leader| self.ensemble.connected.contains(leader)) else {
            return;
        };
        let is_there = self.integrity.repair.received.is_some();
        if !self.integrity.repair.replaces_state() || is_there || now.nanoseconds < self.integrity.repair.ask_at {
            return;
        }
        self.integrity.repair.ask_at = now.nanoseconds.saturating_add(ASK_AGAIN);
        // A recent state, because the log on this disk may be unreadable.
        let above = self.raft.held_from().min(self.applied);
        self.effects.send.push((leader, PeerMessage::WantState { above: above.0 }));
    }

    /// A peer needs the state after entry `above` or a later one. Only a leader writes a snapshot for that.
    pub(super) fn state_wanted(&mut self, peer: NodeId, above: Index) {
        if self.leading.is_some() {
            self.send_state(peer, above);
        } else if above > Index::ZERO && self.snapshot_for_repairs() >= above {
            self.send_term_starts(peer);
            self.effects.send_snapshot.push(peer);
        }
    }

    /// Sends a snapshot of the state after entry `above` or a later one: the newest, or the next.
    pub(super) fn send_state(&mut self, peer: NodeId, above: Index) {
        if self.storage.snapshots.newest_index().is_some_and(|newest| newest >= above) {
            self.send_snapshot(peer);
        } else {
            self.integrity.repair.wanted_by.insert(peer, above);
        }
    }

    /// Whether a member waits for a snapshot that this leader can write now.
    pub(super) fn is_snapshot_wanted(&self) -> bool {
        let waits = |(peer, above): (&NodeId, &Index)| *above <= self.applied && self.raft.membership().contains(*peer);
        self.soft_state.role == Role::Leader && self.integrity.repair.wanted_by.iter().any(waits)
    }

    /// A snapshot was written: those who waited for one get it.
    pub(super) fn send_wanted_states(&mut self) {
        if self.soft_state.role != Role::Leader {
            self.integrity.repair.wanted_by.clear();
        }
        // What was written down before this member gave up its state may be wrong.
        if self.integrity.repair.is_under_way() {
            return;
        }
        let newest = self.storage.snapshots.newest_index().unwrap_or_default();
        let ready: Vec<_> = self.integrity.repair.wanted_by.extract_if(.., |_, above| *above <= newest).collect();
        ready.into_iter().for_each(|(peer, _)| self.send_snapshot(peer));
    }

    /// A state came that is to take the place of this member's own. Gives the one that is of no use any more, if there is one.
    pub(super) fn heal(&mut self, now: Now, meta: &SnapshotMeta, state: State) -> Option<State> {
        let last: Index = meta.last.index;
        if last <= self.applied {
            if self.integrity.repair.received.as_ref().is_some_and(|received| received.reached >= last) {
                return Some(state);
            }
            let received = Received { taken_at: last, reached: last, fetched: Entries::none(), state };
            let before = self.integrity.repair.received.replace(received);
            return before.map(|received| received.state);
        }
        self.raft.step(Input::InstallSnapshot(meta.clone()));
        if self.raft.applied() != last {
            return Some(state);
        }
        self.applied = last;
        self.membership_applied(now, &meta.membership);
        self.storage.snapshots.replaced_by(meta.clone());
        Some(self.replace_state(now, last, state))
    }

    /// Puts the entries that were applied already on top of a received state, as many as one turn should. Once it has all of them
    /// it takes the place of this member's own.
    pub(super) fn continue_repair(&mut self, now: Now) {
        let Some(mut received) = self.integrity.repair.received.take() else { return };
        // If the log begins behind the state a newer one is needed, and asked for in time.
        if received.reached < self.raft.positions().base.index || !self.replay_on(&mut received) {
            self.effects.discarded.push(received.state);
            if self.is_only_voter() {
                self.fail(DiaryKind::Fatal, NO_COPY.to_owned());
            }
            return;
        }
        if received.reached == self.applied {
            let before = self.replace_state(now, received.taken_at, received.state);
            return self.effects.discarded.push(before);
        }
        let fetch = self.raft.fetch_after(Reader::Driver, received.reached, self.applied_per_turn());
        if fetch.is_none() || !received.fetched.is_empty() {
            self.schedule.hurried = true;
        } else if !std::mem::replace(&mut self.integrity.repair.is_fetching, true) {
            self.effects.fetch.extend(fetch.map(|fetch| Fetch { last: fetch.last.min(self.applied), ..fetch }));
        }
        self.integrity.repair.received = Some(received);
    }

    /// Applies the next entries that are in memory. False if one of them does not fit.
    fn replay_on(&mut self, received: &mut Received) -> bool {
        let Received { reached, fetched, state, .. } = received;
        let mut weight = 0;
        let mut count = 0;
        let steps = state.history_steps();
        let held = self.raft.entries_after(*reached);
        for (index, entry) in (reached.0 + 1..).map(Index).zip(&*fetched).chain(held) {
            if index != reached.next() || index > self.applied || weight >= self.applied_per_turn() {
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
        state.reclaim(added.saturating_mul(2).max(self.options.limits.deleted_per_turn));
        self.reports.replayed += weight as u64;
        true
    }

    /// A read for the received state has ended; without entries if it failed.
    pub(super) fn fetched_for_repair(&mut self, now: Now, fetch: &Fetch, entries: &Entries<Batch>) {
        let repair = &mut self.integrity.repair;
        repair.is_fetching = false;
        let waiting = repair.received.as_mut().filter(|received| received.reached.next() == fetch.first.index);
        let Some(received) = waiting else { return };
        received.fetched = self.raft.verified(fetch, entries);
        if received.fetched.is_empty() {
            self.effects.discarded.extend(repair.received.take().map(|received| received.state));
            self.check_repair_from_disk(now);
        }
    }

    /// Takes over the right state after the last entry that was applied, which comes from the snapshot at `taken_at`; gives the one
    /// before.
    fn replace_state(&mut self, now: Now, taken_at: Index, state: State) -> State {
        let before = std::mem::replace(&mut self.committed, state);
        self.lease_ages.state_replaced();
        let took =
            self.integrity.repair.since.take().map_or(0, |since| now.nanoseconds.saturating_sub(since) / MILLISECOND);
        self.effects.discarded.extend(self.integrity.repair.received.take().map(|received| received.state));
        self.integrity.repair.certain = false;
        self.integrity.repair.healed += 1;
        self.integrity.digests = Digests::continued(&self.integrity.digests);
        // What this member wrote down by itself before may be wrong as well.
        self.storage.snapshots.order_now();
        self.publication.index = Index::ZERO;
        self.forwarder.start_again();
        self.diary.note(
            DiaryKind::Repaired,
            format!("state repaired after {took} ms from a snapshot of entry {taken_at}, serving again"),
        );
        self.schedule.status_due = true;
        // Whoever could hand leadership on to nobody has it still.
        self.start_leading(now);
        before
    }
}
