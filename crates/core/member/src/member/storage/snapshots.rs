//! Snapshot policy: the time of the next snapshot, and the log compaction after it.
//!
//! # The problem
//!
//! A log that only grows fills the disk and slows each start. A snapshot of the state can replace the entries that it
//! covers. But a slow follower may still need those entries, and the snapshot's file may get damaged.
//!
//! # The rule
//!
//! **A snapshot covers only applied, locally durable entries, and the log is kept back to the previous snapshot.** So a
//! slow follower can catch up from the log, and a start can fall back to the older snapshot. A member that catches up
//! can delay the compaction (`catch_up`). A small or full disk keeps less log (`disk_budget`, `disk_space`), and so
//! does a damaged one (`scrub`).
//!
//! A snapshot is due in these cases, and only one is written at a time:
//!
//! - The log since the last one is long or old ([`super::schedule`]).
//! - Much history was compacted or much data were deleted, which each start would otherwise load again.
//! - A peer needs a newer snapshot.
//! - A file is damaged, the disk is full, or the state was repaired.
//!
//! # Example
//!
//! The newest snapshot ends at entry 100. The next one becomes due at entry 200, while the log is durable up to 195.
//! The member *prepares* the snapshot: it clones the state, which copies only pointers. It writes the clone once entry
//! 200 is durable, and then compacts the log up to 100. A follower at 150 still gets entries, and one at 50 gets the
//! snapshot.

use std::collections::BTreeMap;

use raft::{Body, Index, NodeId, Recovered, Role, SnapshotMeta};
use state::State;

use super::disk_budget::Disks;
use super::disk_space::{Space, bytes_to_save};
use super::schedule::Unsaved;
use crate::clock::{Awake, Duration, Monotonic};
use crate::diary::SNAPSHOT_FAILED;
use crate::member::apply::StateMachine;
use crate::member::common::diary::text::describe_log_id;
use crate::member::common::environment::Environment;
use crate::member::common::event::SnapshotRequest;
use crate::member::consensus::Consensus;
use crate::{Batch, DiaryKind, Now, Quota};

/// The delay before a failed, required snapshot is retried.
const SAVE_AGAIN_AFTER: Duration = Duration::from_secs(3);

/// The bytes of compacted history and deleted data that a start may load without making a snapshot due.
const START_SURPLUS_BYTES: u64 = 32 << 20;

/// The newest snapshot, the one in progress, and the reasons for the next one.
#[derive(Clone, Default)]
pub(in crate::member) struct SnapshotPlan {
    /// The newest durable snapshot.
    newest: Option<SnapshotMeta>,
    /// Whether a snapshot is prepared or being written.
    under_way: bool,
    /// The snapshot that is written as soon as the log is durable up to its last entry.
    prepared: Option<SnapshotRequest>,
    /// On a full disk: the state for the next snapshot, captured when it shrank. The entries of a later state may never
    /// fit the disk.
    smaller: Option<(SnapshotMeta, State)>,
    /// The bytes of log that were applied since the last snapshot was prepared.
    applied_bytes: u64,
    /// When the last snapshot was prepared.
    prepared_at: Awake,
    /// The largest size of data and history since the start, or since their shrinking last made a snapshot due.
    peak_bytes: u64,
    /// The earliest start of a snapshot that is required regardless of the log's size.
    needed_from: Option<Monotonic>,
    /// Whether the snapshot in progress is a required one, which is retried after a failure.
    needed: bool,
    /// The earliest start of a snapshot for a peer after a failure.
    wanted_from: Monotonic,
    /// Whether the next compaction reaches the newest snapshot, because the log is damaged or the disk is full.
    forces_compaction: bool,
    /// The last entry that a damaged segment can hold, until a snapshot that covers this entry is scheduled.
    damaged_to: Option<Index>,
    /// The peers that wait for a snapshot of this leader, each with the entry that the snapshot must reach.
    wanted_by: BTreeMap<NodeId, Index>,
}

/// The log compaction that follows a snapshot.
#[must_use]
pub(super) enum Compaction {
    None,
    /// Compact up to this snapshot, even if a member still needs that part of the log.
    Now(SnapshotMeta),
    /// Compact up to this snapshot once no member needs that part of the log.
    WhenUnneeded(SnapshotMeta),
}

impl SnapshotPlan {
    /// Starts from the snapshot that was loaded with the log.
    pub(super) fn restore(recovered: &Recovered<Batch>, state: &State, quota: &Quota) -> SnapshotPlan {
        let peak_bytes = quota.counted_bytes(state) + state.history_bytes();
        SnapshotPlan { newest: recovered.loaded.clone(), peak_bytes, ..SnapshotPlan::default() }
    }

    /// Schedules a snapshot if a restart would load far more than this state holds. A routine compaction, which halves
    /// the history, stays below the threshold.
    fn follow_size(&mut self, state: &State, quota: &Quota) {
        if state.is_dropped() {
            return;
        }

        let data = quota.counted_bytes(state);
        let history = state.history_bytes();
        self.peak_bytes = self.peak_bytes.max(data + history);
        if self.peak_bytes > 2 * data + 3 * history + START_SURPLUS_BYTES {
            self.peak_bytes = data + history;
            self.request_now();
        }
    }

    /// Schedules a snapshot of the current state, or of a later one.
    pub(in crate::member) fn request_now(&mut self) {
        self.needed_from = Some(Monotonic::START);
    }

    /// Schedules a snapshot, and the compaction of the whole log that it covers.
    pub(super) fn request_with_compaction(&mut self) {
        self.request_now();
        self.forces_compaction = true;
    }

    /// Schedules the snapshots that replace a damaged segment. The log writer has left that segment before the report,
    /// so it holds no later entry than the log does now.
    ///
    /// The first snapshot starts at once, because the last entries may never be committed.
    pub(super) fn replace_damaged_log(&mut self, consensus: &Consensus) {
        self.request_with_compaction();
        self.damaged_to = Some(consensus.raft().last().index);
    }

    /// Schedules a snapshot as soon as it can cover the whole damaged segment. Under load, the first one cannot.
    pub(super) fn follow_damage(&mut self, consensus: &Consensus, machine: &StateMachine) {
        let Some(damaged_to) = self.damaged_to else { return };
        // A snapshot with an earlier state would use up the request for the compaction.
        if self.under_way {
            return;
        }

        // A new leader may have cut the end of the log.
        if machine.applied() >= damaged_to.min(consensus.raft().last().index) {
            self.damaged_to = None;
            self.request_with_compaction();
        }
    }

    /// Schedules a replacement for a lost snapshot file. No compaction may rely on the lost one.
    pub(in crate::member) fn lost(&mut self, file: &str) {
        let newest = self.newest.as_ref().map(|newest| newest.last.index);
        if newest.is_some_and(|index| file.ends_with(&format!("{:020}", index.0))) {
            self.newest = None;
        }
        self.request_now();
    }

    /// Drops the captured states that are not being written yet, because they are suspect or outdated.
    pub(in crate::member) fn abandon(&mut self) {
        self.smaller = None;
        if self.prepared.take().is_some() {
            self.under_way = false;
        }
    }

    /// Makes a received snapshot the newest. A snapshot that is being written stays under way.
    pub(in crate::member) fn replaced_by(&mut self, meta: SnapshotMeta) {
        self.newest = Some(meta);
        self.abandon();
        self.applied_bytes = 0;
    }

    /// The last index that the newest durable snapshot covers.
    pub(in crate::member) fn newest_index(&self) -> Option<Index> {
        self.newest.as_ref().map(|newest| newest.last.index)
    }

    /// Counts the bytes of an applied entry.
    pub(in crate::member) fn applied(&mut self, body: &Body<Batch>) {
        self.applied_bytes += body.weight() as u64;
    }

    /// Starts to write the prepared snapshot, once the log is durable up to its last entry.
    pub(super) fn release_prepared(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        machine: &StateMachine,
    ) {
        self.follow_size(machine.state(), &environment.quota);
        let raft = consensus.raft();
        if let Some(request) = self.prepared.take_if(|request| request.meta.last.index <= raft.durable_to()) {
            let line = format!("writes a snapshot of {}", describe_log_id(request.meta.last));
            environment.diary.note(DiaryKind::Snapshot, line);
            environment.effects.save_snapshot = Some(request);
            consensus.save_term_starts(environment);
        }
    }

    /// Whether the next snapshot should be prepared now.
    #[must_use]
    pub(super) fn is_due(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        space: &Space,
        disks: &Disks,
        now: Now,
    ) -> bool {
        let limits = &environment.options.limits;
        let unsaved = Unsaved {
            log_bytes: self.applied_bytes,
            seconds: (environment.clock.awake() - self.prepared_at).as_millis() / 1_000,
            state_bytes: bytes_to_save(machine),
        };
        // A full disk leaves the log few segments, so it must be compacted before they fill up.
        let room = if space.is_short() { limits.segment_bytes / 2 } else { disks.budget().log_bytes };
        let is_routine = unsaved.log_bytes >= unsaved.log_limit(limits).min(room)
            || (unsaved.is_ripe(limits) && has_turn(environment, consensus, unsaved, now));

        let is_wanted = self.is_snapshot_wanted(consensus, machine) && self.wanted_from <= now.monotonic();
        let needed = self.needed_from.is_some_and(|from| from <= now.monotonic());
        let due = is_routine || needed || is_wanted || self.smaller.is_some();
        // After a start, the log may be long while no entry is applied yet. There is no state to save then.
        due && !self.under_way && machine.applied() != Index::ZERO
    }

    /// Whether the log has grown so far during this snapshot that it would soon take the snapshot's room.
    pub(super) fn is_overtaken(&self, disks: &Disks) -> bool {
        self.under_way && self.applied_bytes >= disks.budget().log_bytes_while_saving
    }

    /// Captures the state for the next snapshot.
    ///
    /// If the newest snapshot already has that state, and the log must be compacted now, returns that snapshot.
    #[must_use]
    pub(super) fn prepare(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        space: &Space,
        disks: &Disks,
    ) -> Option<SnapshotMeta> {
        let is_short = space.is_short();
        let budget = disks.budget();
        let (meta, smaller) = self.smaller.take().unzip();
        let meta = meta.or_else(|| consensus.raft().meta_at(machine.applied()))?;
        assert!(meta.last.index <= machine.applied(), "a snapshot covers only applied entries");
        if let Some(newest) = self.newest.as_ref().filter(|newest| newest.last.index >= meta.last.index) {
            return std::mem::take(&mut self.forces_compaction).then(|| newest.clone());
        }

        self.under_way = true;
        if meta.last.index == machine.applied() {
            self.needed = self.needed_from.take().is_some();
            self.applied_bytes = 0;
            self.prepared_at = environment.clock.awake();
        }
        self.forces_compaction |= is_short;

        let alone = is_short || budget.keeps_one_snapshot;
        let state = smaller.unwrap_or_else(|| machine.state().clone());
        self.prepared = Some(SnapshotRequest { meta, state, alone });
        None
    }

    /// Captures the current state for the next snapshot. Returns `false` during a repair, or if a captured state
    /// already waits.
    pub(super) fn request_smaller_snapshot(
        &mut self,
        consensus: &Consensus,
        machine: &StateMachine,
        is_repairing: bool,
    ) -> bool {
        let smaller = &mut self.smaller;
        if smaller.is_some() || is_repairing {
            return false;
        }
        *smaller = consensus.raft().meta_at(machine.applied()).map(|meta| (meta, machine.state().clone()));
        smaller.is_some()
    }

    /// Records a durable snapshot, and returns the compaction that it permits.
    pub(super) fn snapshot_written(
        &mut self,
        environment: &mut Environment,
        disks: &Disks,
        meta: SnapshotMeta,
    ) -> Compaction {
        environment
            .diary
            .note(DiaryKind::Snapshot, format!("has written a snapshot of {}", describe_log_id(meta.last)));
        environment.status_due = true;
        self.under_way = false;
        let received = self.newest.clone().filter(|newest| newest.last.index > meta.last.index);
        let meta = received.unwrap_or(meta);
        let before = self.newest.replace(meta.clone());
        if std::mem::take(&mut self.forces_compaction) {
            Compaction::Now(meta)
        } else if disks.budget().is_tight || disks.budget().keeps_one_snapshot {
            Compaction::WhenUnneeded(meta)
        } else {
            before.map_or(Compaction::None, Compaction::WhenUnneeded)
        }
    }

    pub(in crate::member) fn snapshot_failed(
        &mut self,
        environment: &mut Environment,
        space: &Space,
        now: Now,
        reason: &str,
    ) {
        environment.diary.note(DiaryKind::Snapshot, format!("{SNAPSHOT_FAILED}: {reason}"));
        self.under_way = false;
        self.wanted_from = now.monotonic().saturating_add(SAVE_AGAIN_AFTER);
        // A routine snapshot waits for the next interval, because the log keeps all entries. Others are retried soon:
        // only a snapshot frees a full disk, and a compacted log is useless without an intact snapshot.
        if std::mem::take(&mut self.needed) || space.is_short() {
            self.needed_from.get_or_insert(self.wanted_from);
        }
    }

    /// The last index of the snapshot that this member offers for log repairs. Zero if there is none, or if this
    /// member's state is under repair and its snapshot may be wrong.
    pub(in crate::member) fn snapshot_for_repairs(&self, is_repairing: bool) -> Index {
        if is_repairing { Index::ZERO } else { self.newest_index().unwrap_or_default() }
    }

    /// Records that a peer waits for a snapshot of entry `above` or a later one.
    pub(super) fn request_for_peer(&mut self, peer: NodeId, above: Index) {
        self.wanted_by.insert(peer, above);
    }

    /// Whether a member waits for a snapshot that this leader can write now.
    fn is_snapshot_wanted(&self, consensus: &Consensus, machine: &StateMachine) -> bool {
        let waits = |(peer, above): (&NodeId, &Index)| {
            *above <= machine.applied() && consensus.raft().membership().contains(*peer)
        };
        consensus.soft_state().role == Role::Leader && self.wanted_by.iter().any(waits)
    }

    /// Removes and returns the waiting peers for which the newest snapshot is recent enough.
    #[must_use]
    pub(super) fn take_wanted(&mut self, consensus: &Consensus, is_repairing: bool) -> Vec<NodeId> {
        if consensus.soft_state().role != Role::Leader {
            self.wanted_by.clear();
        }
        // A snapshot from before the end of the repair may hold the wrong state.
        if is_repairing {
            return Vec::new();
        }
        let newest = self.newest_index().unwrap_or_default();
        self.wanted_by.extract_if(.., |_, above| *above <= newest).map(|(peer, _)| peer).collect()
    }
}

/// Whether this member's turn for a routine snapshot has just begun.
fn has_turn(environment: &Environment, consensus: &Consensus, unsaved: Unsaved, now: Now) -> bool {
    let members = consensus.raft().membership().members();
    let position = members.iter().position(|id| *id == environment.options.id);
    position.map(|position| position as u64) == unsaved.turn(members.len() as u64, now.unix_milliseconds)
}
