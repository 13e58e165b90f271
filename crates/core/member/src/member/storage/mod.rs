//! Storage policy: snapshots and their transfer, log compaction, disk space, memory, scrubbing and the continuous backup.
//!
//! This module may import `common`, `peers`, `apply`, `consensus` and `membership`.

pub(super) mod archiving;
mod catch_up;
pub(super) mod disk_budget;
pub(super) mod disk_space;
mod memory;
mod schedule;
mod scrub;
pub(super) mod snapshot_transfer;
pub(super) mod snapshots;

use raft::{Body, Index, NodeId, Recovered, SnapshotMeta};
use state::State;

use self::archiving::Backup;
use self::catch_up::CatchUp;
use self::disk_budget::Disks;
use self::disk_space::Space;
use self::memory::MemoryBudget;
use self::scrub::ScrubState;
use self::snapshot_transfer::Transfers;
use self::snapshots::{Compaction, SnapshotPlan};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::event::{Corruption, DiskShortage};
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{Batch, MemberOptions, Now, Quota};

/// The parts of this module, and the operations that span several of them. Each part hides its own data.
pub(super) struct Storage {
    pub(super) space: Space,
    pub(super) disks: Disks,
    pub(super) memory: MemoryBudget,
    pub(super) transfers: Transfers,
    pub(super) backup: Backup,
    pub(super) scrub: ScrubState,
    pub(super) catch_up: CatchUp,
    pub(super) snapshots: SnapshotPlan,
}

impl Storage {
    pub(super) fn restore(options: &MemberOptions, recovered: &Recovered<Batch>, state: &State) -> Storage {
        Storage {
            space: Space::default(),
            disks: Disks::default(),
            memory: MemoryBudget::new(&options.limits),
            transfers: Transfers::default(),
            backup: Backup::new(options.archives),
            scrub: ScrubState::default(),
            catch_up: CatchUp::default(),
            snapshots: SnapshotPlan::restore(recovered, state, &Quota::of(&options.limits)),
        }
    }

    /// Counts the bytes of an applied entry.
    pub(super) fn applied(&mut self, body: &Body<Batch>) {
        self.snapshots.applied(body);
        self.catch_up.applied(body.weight());
    }

    /// Prepares a snapshot if one is due, and starts to write a prepared one.
    ///
    /// A snapshot may cover only entries that are durable on this member. Under load, the state is always ahead of the
    /// disk. So the state is captured now, and written when the log has caught up.
    pub(super) fn plan_snapshot(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        machine: &StateMachine,
        now: Now,
        is_repairing: bool,
    ) {
        self.snapshots.release_prepared(environment, consensus, machine);
        self.snapshots.follow_damage(consensus, machine);
        if !is_repairing
            && self.snapshots.is_due(environment, consensus, machine, &self.space, &self.disks, now)
            && let Some(covered) = self.snapshots.prepare(environment, consensus, machine, &self.space, &self.disks)
        {
            self.catch_up.compact_now(consensus, covered);
        }
    }

    /// Whether a leader must hold writes back until its snapshot is written. A full disk refuses them instead.
    pub(super) fn holds_writes_back(&self) -> bool {
        self.memory.holds_writes() || (self.snapshots.is_overtaken(&self.disks) && !self.space.is_short())
    }

    /// A snapshot is durable: compacts the log, and sends the snapshot to the peers that wait for it.
    pub(super) fn snapshot_written(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        meta: SnapshotMeta,
        is_repairing: bool,
    ) {
        match self.snapshots.snapshot_written(environment, &self.disks, meta) {
            Compaction::None => {}
            Compaction::Now(covered) => self.catch_up.compact_now(consensus, covered),
            Compaction::WhenUnneeded(covered) => {
                self.catch_up.postpone(covered);
                self.catch_up.compact_postponed(
                    environment,
                    consensus,
                    connections,
                    &self.space,
                    &self.transfers,
                    &self.backup,
                );
            }
        }

        for peer in self.snapshots.take_wanted(consensus, is_repairing) {
            self.catch_up.send_snapshot(environment, consensus, connections, peer);
        }
    }

    /// The periodic check of the postponed compaction and of the incoming transfer.
    pub(super) fn check_catch_up(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        now: Now,
    ) {
        self.catch_up.compact_postponed(
            environment,
            consensus,
            connections,
            &self.space,
            &self.transfers,
            &self.backup,
        );
        self.catch_up.check_receiving(environment, now);
    }

    /// Sends a snapshot that reaches entry `above`. If the newest one is too old, the peer waits for the next.
    pub(super) fn send_state(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        peer: NodeId,
        above: Index,
    ) {
        if self.snapshots.newest_index().is_some_and(|newest| newest >= above) {
            self.catch_up.send_snapshot(environment, consensus, connections, peer);
        } else {
            self.snapshots.request_for_peer(peer, above);
        }
    }

    /// Sends the newest snapshot to a peer that repairs its log, if that snapshot reaches entry `above`.
    pub(super) fn send_for_repair(
        &self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        peer: NodeId,
        above: Index,
        is_repairing: bool,
    ) {
        if above > Index::ZERO && self.snapshots.snapshot_for_repairs(is_repairing) >= above {
            consensus.send_term_starts(environment, connections, peer);
            environment.effects.send_snapshot.push(peer);
        }
    }

    /// Records a damaged file, and schedules the snapshot that replaces it.
    pub(super) fn corruption_found(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        corruption: &Corruption,
    ) {
        self.scrub.corruption_found(environment, corruption);
        match corruption {
            Corruption::Segment { .. } => self.snapshots.replace_damaged_log(consensus),
            Corruption::Snapshot { file, .. } => {
                self.snapshots.lost(file);
                self.catch_up.cancel_compaction();
            }
        }
    }

    /// Records an unreadable entry, and schedules the snapshot that replaces it.
    pub(super) fn note_unreadable_entry(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        index: Index,
        description: String,
    ) {
        self.scrub.note_unreadable_entry(environment, index, description);
        self.snapshots.replace_damaged_log(consensus);
    }

    /// Records whether this member's disk is full. A new shortage schedules a snapshot, so that the log can shrink.
    pub(super) fn disk_short(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        machine: &StateMachine,
        now: Now,
        shortage: Option<DiskShortage>,
    ) {
        if self.space.disk_short(environment, connections, machine, now, shortage) {
            self.snapshots.request_with_compaction();
        }
    }

    /// Schedules a snapshot on a full disk, if it would be clearly smaller than the previous one.
    pub(super) fn snapshot_if_shrunk(&mut self, consensus: &Consensus, machine: &StateMachine, is_repairing: bool) {
        if self.space.has_shrunk(machine) && self.snapshots.request_smaller_snapshot(consensus, machine, is_repairing) {
            self.space.note_saved(machine);
        }
    }

    /// Drops the reports of a disconnected peer, which repeats them when it returns. Returns whether its disk was full.
    #[must_use]
    pub(super) fn forget_space_of(&mut self, peer: NodeId) -> bool {
        self.disks.forget(peer);
        self.memory.forget(peer);
        self.space.forget(peer)
    }
}
