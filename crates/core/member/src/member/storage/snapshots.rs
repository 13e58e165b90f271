//! Snapshot policy: the time of the next snapshot, and the log compaction after it. It may not know files.
//!
//! A snapshot is due when so many bytes of the log were applied since the last one. The log is kept back to the snapshot before
//! the newest, so that a slow follower can still be served from the log, and a start can fall back to the older
//! snapshot if the newest is damaged. A member that catches up can keep it longer: see `catch_up`. A small disk keeps less:
//! see `disk_budget`.
//!
//! A snapshot is also due when much history was compacted, or much data were deleted. Otherwise each start would load them again.

use std::collections::BTreeMap;

use raft::{Body, Index, NodeId, Recovered, Role, SnapshotMeta};
use state::State;

use super::disk_budget::Disks;
use super::disk_space::Space;
use crate::clock::MILLISECOND;
use crate::diary::SNAPSHOT_FAILED;
use crate::member::apply::StateMachine;
use crate::member::common::diary::text::place;
use crate::member::common::environment::Environment;
use crate::member::common::event::SnapshotRequest;
use crate::member::consensus::Consensus;
use crate::member::membership::state::MembershipState;
use crate::{Batch, DiaryKind, Limits, Now};

/// After which a snapshot that is needed and could not be written is tried again.
const SAVE_AGAIN_AFTER: u64 = 3_000 * MILLISECOND;

/// Bytes of compacted history and deleted data that a start may load in any case.
const START_SURPLUS_BYTES: u64 = 32 << 20;

/// How far this member is with writing its state down.
#[derive(Clone, Default)]
pub(in crate::member) struct SnapshotPlan {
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
    pub(in crate::member) fn order_now(&mut self) {
        self.needed_from = Some(0);
    }

    /// A snapshot of the present state is needed, and all of the log that it covers is to go.
    pub(super) fn order_and_let_go(&mut self) {
        self.order_now();
        self.letting_go = true;
    }

    /// The file of a snapshot is no more: another is needed, and this one is no base for letting go any of the log.
    pub(in crate::member) fn lost(&mut self, file: &str) {
        let newest = self.newest.as_ref().map(|newest| newest.last.index);
        if newest.is_some_and(|index| file.ends_with(&format!("{:020}", index.0))) {
            self.newest = None;
        }
        self.order_now();
    }

    /// The state is not one to be written down.
    pub(in crate::member) fn abandon(&mut self) {
        self.smaller = None;
        if self.prepared.take().is_some() {
            self.under_way = false;
        }
    }

    /// A snapshot that was received is the newest. One that is being written stays under way.
    pub(in crate::member) fn replaced_by(&mut self, meta: SnapshotMeta) {
        self.newest = Some(meta);
        self.abandon();
        self.applied_bytes = 0;
    }

    /// Up to where the newest durable snapshot reaches.
    pub(in crate::member) fn newest_index(&self) -> Option<Index> {
        self.newest.as_ref().map(|newest| newest.last.index)
    }

    /// An entry was applied.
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
        self.follow_size(machine.state(), &environment.options.limits);
        let raft = consensus.raft();
        if let Some(order) = self.prepared.take_if(|order| order.meta.last.index <= raft.durable_to()) {
            let line = format!("writes a snapshot of {}", place(order.meta.last));
            environment.diary.note(DiaryKind::Snapshot, line);
            environment.effects.save_snapshot = Some(order);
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
        let is_wanted = self.is_snapshot_wanted(consensus, machine) && self.wanted_from <= now.nanoseconds;
        let limits = &environment.options.limits;
        let is_short = space.is_short();
        let budget = disks.budget();
        // On a full disk the log goes on in few segments, and is to be let go before they are full.
        let at = limits.snapshot_log_bytes.min(if is_short { limits.segment_bytes / 2 } else { budget.log_bytes });
        let needed = self.needed_from.is_some_and(|from| from <= now.nanoseconds);
        let due = needed || is_wanted || self.smaller.is_some() || self.applied_bytes >= at;
        // Behind a start the log may be long and nothing of it applied yet: there is no state to be written down.
        due && !self.under_way && machine.applied() != Index::ZERO
    }

    /// Takes the state for the next snapshot.
    ///
    /// If the newest snapshot already has that state, and the log must be compacted now, returns that snapshot.
    #[must_use]
    pub(super) fn prepare(
        &mut self,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
        space: &Space,
        disks: &Disks,
    ) -> Option<SnapshotMeta> {
        let is_short = space.is_short();
        let budget = disks.budget();
        let (meta, smaller) = self.smaller.take().unzip();
        let meta = meta.or_else(|| consensus.raft().meta_at(machine.applied()))?;
        assert!(meta.last.index <= machine.applied(), "a snapshot covers only applied entries");
        if let Some(newest) = self.newest.as_ref().filter(|newest| newest.last.index >= meta.last.index) {
            return std::mem::take(&mut self.letting_go).then(|| newest.clone());
        }
        self.under_way = true;
        if meta.last.index == machine.applied() {
            self.needed = self.needed_from.take().is_some();
            self.applied_bytes = 0;
        }
        self.letting_go |= is_short;
        let alone = is_short || budget.keeps_one_snapshot;
        let mut state = smaller.unwrap_or_else(|| machine.state().clone());
        state.write_as(membership_state.level().formats());
        self.prepared = Some(SnapshotRequest { meta, state, alone });
        None
    }

    /// Takes the present state for the next snapshot, unless an earlier one waits for that. Says whether it did.
    pub(super) fn order_smaller_snapshot(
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

    pub(super) fn snapshot_written(
        &mut self,
        environment: &mut Environment,
        disks: &Disks,
        meta: SnapshotMeta,
    ) -> Compaction {
        environment.diary.note(DiaryKind::Snapshot, format!("has written a snapshot of {}", place(meta.last)));
        self.under_way = false;
        let received = self.newest.clone().filter(|newest| newest.last.index > meta.last.index);
        let meta = received.unwrap_or(meta);
        let before = self.newest.replace(meta.clone());
        if std::mem::take(&mut self.letting_go) {
            Compaction::Now(meta)
        } else if disks.budget().is_tight {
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
        why: &str,
    ) {
        environment.diary.note(DiaryKind::Snapshot, format!("{SNAPSHOT_FAILED}: {why}"));
        self.under_way = false;
        self.wanted_from = now.nanoseconds.saturating_add(SAVE_AGAIN_AFTER);
        // One that only a long log called for is tried when as much is logged again: the log keeps everything until then. But
        // nothing else makes room on a full disk, and a log that begins behind a damaged snapshot is no state.
        if std::mem::take(&mut self.needed) || space.is_short() {
            self.needed_from.get_or_insert(self.wanted_from);
        }
    }

    /// The last entry of the snapshot that a peer can get without a leader. A diverged member's may be wrong.
    pub(in crate::member) fn snapshot_for_repairs(&self, is_repairing: bool) -> Index {
        self.newest_index().filter(|_| !is_repairing).unwrap_or_default()
    }

    /// Records that a peer waits for a snapshot of entry `above` or a later one.
    pub(super) fn want(&mut self, peer: NodeId, above: Index) {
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
        // What was written down before this member gave up its state may be wrong.
        if is_repairing {
            return Vec::new();
        }
        let newest = self.newest_index().unwrap_or_default();
        self.wanted_by.extract_if(.., |_, above| *above <= newest).map(|(peer, _)| peer).collect()
    }
}
