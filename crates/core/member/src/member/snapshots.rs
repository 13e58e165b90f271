//! Snapshot policy: the time of the next snapshot, and the log compaction after it. It may not know files.
//!
//! A snapshot is due when so many bytes of the log were applied since the last one. The log is kept back to the snapshot before
//! the newest, so that a slow follower can still be served from the log, and a start can fall back to the older
//! snapshot if the newest is damaged. A member that catches up can keep it longer: see `catch_up`. A small disk keeps less:
//! see `disk_budget`.
//!
//! A snapshot is also due when much history was compacted, or much data were deleted. Otherwise each start would load them again.

use raft::{Body, Index, Input, Recovered, SnapshotMeta};
use state::State;

use super::diary_text::place;
use super::{Member, SnapshotRequest};
use crate::clock::MILLISECOND;
use crate::diary::SNAPSHOT_FAILED;
use crate::{Batch, DiaryKind, Limits, Now};

/// After which a snapshot that is needed and could not be written is tried again.
pub(super) const SAVE_AGAIN_AFTER: u64 = 3_000 * MILLISECOND;

/// Bytes of compacted history and deleted data that a start may load in any case.
const START_SURPLUS_BYTES: u64 = 32 << 20;

/// How far this member is with writing its state down.
#[derive(Clone, Default)]
pub(super) struct SnapshotPlan {
    /// The newest durable snapshot.
    newest: Option<SnapshotMeta>,
    under_way: bool,
    /// Ordered as soon as this member's own disk holds everything that it covers.
    prepared: Option<SnapshotRequest>,
    /// The next one on a full disk: the state when it got smaller. By then the log may have no room for the entries of a later state.
    smaller: Option<(SnapshotMeta, State)>,
    /// Bytes of the log that were applied since the state was taken that was written down last.
    applied_bytes: u64,
    /// The largest size of data and history since the start, or since their fall made a snapshot due.
    peak_bytes: u64,
    /// One is needed, however little was logged; it is begun at this moment or later.
    needed_from: Option<u64>,
    /// The one that is under way is such a one.
    needed: bool,
    /// After a failure, one for another member is begun at this moment or later.
    wanted_from: u64,
    /// Something of the log is damaged: it is let go up to the newest snapshot, and not only up to the one before.
    letting_go: bool,
}

impl SnapshotPlan {
    /// A member that starts with this log and this snapshot.
    pub(super) fn restore(recovered: &Recovered<Batch>, state: &State, limits: &Limits) -> SnapshotPlan {
        let peak_bytes = limits.counted_bytes(state) + state.history_bytes();
        SnapshotPlan { newest: recovered.loaded.clone(), peak_bytes, ..SnapshotPlan::default() }
    }

    /// Orders a snapshot if a start would load far more than this state has. The usual compaction by half orders none.
    fn follow_size(&mut self, state: &State, limits: &Limits) {
        let data = limits.counted_bytes(state);
        let history = state.history_bytes();
        self.peak_bytes = self.peak_bytes.max(data + history);
        if self.peak_bytes > 2 * data + 3 * history + START_SURPLUS_BYTES {
            self.peak_bytes = data + history;
            self.order_now();
        }
    }

    /// A snapshot of the present state, or of a later one, is needed.
    pub(super) fn order_now(&mut self) {
        self.needed_from = Some(0);
    }

    /// A snapshot of the present state is needed, and all of the log that it covers is to go.
    pub(super) fn order_and_let_go(&mut self) {
        self.order_now();
        self.letting_go = true;
    }

    /// The file of a snapshot is no more: another is needed, and this one is no base for letting go any of the log.
    pub(super) fn lost(&mut self, file: &str) {
        let newest = self.newest.as_ref().map(|newest| newest.last.index);
        if newest.is_some_and(|index| file.ends_with(&format!("{:020}", index.0))) {
            self.newest = None;
        }
        self.order_now();
    }

    /// The state is not one to be written down.
    pub(super) fn abandon(&mut self) {
        self.smaller = None;
        if self.prepared.take().is_some() {
            self.under_way = false;
        }
    }

    /// A snapshot that was received is the newest. One that is being written stays under way.
    pub(super) fn replaced_by(&mut self, meta: SnapshotMeta) {
        self.newest = Some(meta);
        self.abandon();
        self.applied_bytes = 0;
    }

    /// Up to where the newest durable snapshot reaches.
    pub(super) fn newest_index(&self) -> Option<Index> {
        self.newest.as_ref().map(|newest| newest.last.index)
    }

    /// An entry was applied.
    pub(super) fn applied(&mut self, body: &Body<Batch>) {
        self.applied_bytes += body.weight() as u64;
    }
}

impl Member {
    /// Orders a snapshot if one is due. Only of what is on this member's own disk: the state may run ahead of it, and
    /// under load it always does, so the state is taken now and written down when the disk has caught up.
    pub(super) fn plan_snapshot(&mut self, now: Now) {
        let is_wanted = self.is_snapshot_wanted() && self.storage.snapshots.wanted_from <= now.nanoseconds;
        let plan = &mut self.storage.snapshots;
        plan.follow_size(&self.committed, &self.options.limits);
        let raft = &self.raft;
        if let Some(order) = plan.prepared.take_if(|order| order.meta.last.index <= raft.durable_to()) {
            let line = format!("writes a snapshot of {}", place(order.meta.last));
            self.diary.note(DiaryKind::Snapshot, line);
            self.effects.save_snapshot = Some(order);
            self.save_term_starts();
        }
        let plan = &mut self.storage.snapshots;
        let limits = &self.options.limits;
        let is_short = self.storage.space.is_short();
        let budget = self.storage.space.disks.budget;
        // On a full disk the log goes on in few segments, and is to be let go before they are full.
        let at = limits.snapshot_log_bytes.min(if is_short { limits.segment_bytes / 2 } else { budget.log_bytes });
        let needed = plan.needed_from.is_some_and(|from| from <= now.nanoseconds);
        let due = needed || is_wanted || plan.smaller.is_some() || plan.applied_bytes >= at;
        // Behind a start the log may be long and nothing of it applied yet: there is no state to be written down.
        if plan.under_way || !due || self.integrity.repair.is_under_way() || self.applied == Index::ZERO {
            return;
        }
        let (meta, smaller) = plan.smaller.take().unzip();
        let Some(meta) = meta.or_else(|| self.raft.meta_at(self.applied)) else { return };
        if let Some(newest) = plan.newest.as_ref().filter(|newest| newest.last.index >= meta.last.index) {
            if std::mem::take(&mut plan.letting_go) {
                let newest = newest.clone();
                self.compact_now(newest);
            }
            return;
        }
        plan.under_way = true;
        if meta.last.index == self.applied {
            plan.needed = plan.needed_from.take().is_some();
            plan.applied_bytes = 0;
        }
        plan.letting_go |= is_short;
        let alone = is_short || budget.keeps_one_snapshot;
        let mut state = smaller.unwrap_or_else(|| self.committed.clone());
        state.write_as(self.membership.level().formats());
        plan.prepared = Some(SnapshotRequest { meta, state, alone });
    }

    /// Takes the present state for the next snapshot, unless an earlier one waits for that. Says whether it did.
    pub(super) fn order_smaller_snapshot(&mut self) -> bool {
        let smaller = &mut self.storage.snapshots.smaller;
        if smaller.is_some() || self.integrity.repair.is_under_way() {
            return false;
        }
        *smaller = self.raft.meta_at(self.applied).map(|meta| (meta, self.committed.clone()));
        smaller.is_some()
    }

    pub(super) fn snapshot_written(&mut self, meta: SnapshotMeta) {
        self.diary.note(DiaryKind::Snapshot, format!("has written a snapshot of {}", place(meta.last)));
        self.storage.snapshots.under_way = false;
        let received = self.storage.snapshots.newest.clone().filter(|newest| newest.last.index > meta.last.index);
        let meta = received.unwrap_or(meta);
        let before = self.storage.snapshots.newest.replace(meta.clone());
        if std::mem::take(&mut self.storage.snapshots.letting_go) {
            self.compact_now(meta);
        } else if self.storage.space.disks.budget.is_tight {
            self.compact_when_unneeded(meta);
        } else if let Some(covered) = before {
            self.compact_when_unneeded(covered);
        }
        self.send_wanted_states();
    }

    pub(super) fn snapshot_failed(&mut self, now: Now, why: &str) {
        self.diary.note(DiaryKind::Snapshot, format!("{SNAPSHOT_FAILED}: {why}"));
        self.check_repair_from_disk(now);
        let plan = &mut self.storage.snapshots;
        plan.under_way = false;
        plan.wanted_from = now.nanoseconds.saturating_add(SAVE_AGAIN_AFTER);
        // One that only a long log called for is tried when as much is logged again: the log keeps everything until then. But
        // nothing else makes room on a full disk, and a log that begins behind a damaged snapshot is no state.
        if std::mem::take(&mut plan.needed) || self.storage.space.is_short() {
            plan.needed_from.get_or_insert(plan.wanted_from);
        }
    }

    /// Continues behind a snapshot of a peer, unless this member got further in the meantime.
    pub(super) fn snapshot_received(&mut self, now: Now, meta: SnapshotMeta, state: State) {
        // Whichever state is of no use any more: none is freed here, for that may take long.
        if self.conflicts_with_snapshot(meta.last) {
            return self.effects.discarded.push(state);
        }
        let heals = self.integrity.repair.replaces_state();
        let unused = if heals { self.heal(now, &meta, state) } else { Some(self.take_up(now, meta, state)) };
        self.effects.discarded.extend(unused);
    }

    /// Takes the state of a snapshot in place of its own, if it is newer; gives the other one.
    fn take_up(&mut self, now: Now, meta: SnapshotMeta, state: State) -> State {
        let last: Index = meta.last.index;
        if last <= self.applied || self.leading.is_some() {
            return state;
        }
        self.raft.step(Input::InstallSnapshot(meta.clone()));
        if self.raft.applied() != last {
            return state;
        }
        let before = std::mem::replace(&mut self.committed, state);
        self.lease_ages.state_replaced();
        self.applied = last;
        self.membership_applied(now, &meta.membership);
        self.storage.snapshots.replaced_by(meta);
        self.forwarder.applied(last.0);
        before
    }
}
