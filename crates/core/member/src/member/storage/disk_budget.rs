//! The budget of a small disk: less history and earlier snapshots, so that only live data can fill the disk.
//!
//! In this file, a member's *available space* is its own files plus the free space. Three snapshots of the live data,
//! the log's reserve and two segments come first. History and log share the *rest*. Every snapshot holds the history,
//! so the leader keeps only as much as fits the smallest disk of a voter.
//!
//! Invariant: **the log never takes the room of the next snapshot**, because only that snapshot can purge it. A leader
//! first holds writes back while it saves. If the log still reaches its share, the disk counts as full, which
//! `disk_space` handles.

use std::collections::{BTreeMap, VecDeque};

use raft::NodeId;

use super::disk_space::{Space, bytes_to_save};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::quorum::is_majority;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{DiaryKind, DiskUsage, Limits, PeerMessage};

/// The number of recent measurements of which the largest counts. A file under deletion is neither used nor free,
/// and one low measurement must not discard history permanently.
const MEASUREMENTS: usize = 16;
/// The history gets the rest divided by this number: three snapshots hold it, and the log grows while they are written.
/// The part of the rest above four times `limits.snapshot_log_bytes` counts twice.
const HISTORY_PART: u64 = 12;
/// The log between two snapshots gets the rest divided by this number. The disk holds two such intervals.
const LOG_PART: u64 = 8;
/// The segments beside the reserve that the log may always have: its two ends, and the next one.
const LEAST_SEGMENTS: u64 = 3;
/// The history that stays while writes are refused for lack of space.
const LAST_HISTORY_BYTES: u64 = 64 << 10;

/// This member's disk budget, and the history budgets of its peers.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Disks {
    usage: Option<DiskUsage>,
    budget: Budget,
    /// The recent measurements of the available space, in bytes, newest last.
    measurements: VecDeque<u64>,
    /// [`Budget::history_bytes`] of the connected peers that have reported it.
    peers: BTreeMap<NodeId, u64>,
    /// Whether the history budget has ever been small. From then on, each measurement is sent to the peers.
    is_small: bool,
    /// Whether the diary has noted that the disk limits the history.
    is_noted: bool,
}

/// The limits that follow from the size of one disk.
#[derive(Clone, Copy, Debug)]
pub(in crate::member) struct Budget {
    /// The limit of the history of all protocols together.
    history_bytes: u64,
    /// The limit of the log between two snapshots.
    pub(in crate::member) log_bytes: u64,
    /// The limit of the log while a snapshot is written. A leader then holds writes back.
    pub(super) log_bytes_while_saving: u64,
    /// The limit of all files of the log together. It leaves room for the newest snapshot and the next one.
    log_files_bytes: u64,
    /// The disk is too small to keep the snapshot before the newest.
    pub(in crate::member) keeps_one_snapshot: bool,
    /// The log can grow only a little. So it is compacted up to the newest snapshot, once no member needs those
    /// entries.
    pub(in crate::member) is_tight: bool,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget {
            history_bytes: u64::MAX,
            log_bytes: u64::MAX,
            log_bytes_while_saving: u64::MAX,
            log_files_bytes: u64::MAX,
            keeps_one_snapshot: false,
            is_tight: false,
        }
    }
}

impl Budget {
    fn of(usage: DiskUsage, available_bytes: u64, machine: &StateMachine, limits: &Limits) -> Budget {
        let state = machine.state();
        let live_bytes = state.bytes() + state.decision_bytes();
        let segment = limits.segment_bytes;
        let reserve = segment.saturating_mul(limits.reserve_segments as u64);
        let rest = available_bytes.saturating_sub(reserve).saturating_sub(3 * live_bytes + 2 * segment);

        // The shortest log between two snapshots. More frequent snapshots would free no segment, or would rewrite a
        // large state too often.
        let least = (segment / 2).max(live_bytes / 4);
        let for_log = usage.free_bytes.saturating_add(usage.reserve_bytes).saturating_sub(reserve);
        let is_tight = for_log < (available_bytes / 4).min(4 * segment);
        let log_bytes = if is_tight { least } else { least.max(rest / LOG_PART) };

        // The log keeps purged segments for reuse, so no third snapshot gets their space.
        let for_snapshots = usage.free_bytes.saturating_add(usage.snapshot_bytes);
        let keeps_one_snapshot =
            rest < 3 * (least + segment) || for_snapshots < 3 * (live_bytes + state.history_bytes());

        let next_snapshot = bytes_to_save(machine);
        let newest_snapshot = usage.largest_snapshot_bytes.max(next_snapshot);
        let least_files = reserve + LEAST_SEGMENTS * segment;
        let log_files_bytes = available_bytes.saturating_sub(newest_snapshot + next_snapshot).max(least_files);

        // While a snapshot is written, the log also holds one interval for each snapshot that is kept. What it gains
        // meanwhile is the least of the next interval. One more share is a margin for the writes in flight.
        let (intervals, older_snapshot) = if keeps_one_snapshot { (1, 0) } else { (2, newest_snapshot) };
        let for_files = log_files_bytes.saturating_sub(older_snapshot).max(least_files);
        assert!(for_files > reserve + 2 * segment, "the log has room for its reserve and its ends");
        let for_entries = for_files - reserve - 2 * segment;
        let while_saving = (for_entries.saturating_sub(intervals * log_bytes) / 2).min(for_entries / (intervals + 2));

        let ample = rest.saturating_sub(limits.snapshot_log_bytes.saturating_mul(4));
        Budget {
            history_bytes: (rest.saturating_add(ample) / HISTORY_PART).max(least_history_bytes(limits)),
            log_bytes,
            log_bytes_while_saving: while_saving.max(segment / 4),
            log_files_bytes,
            keeps_one_snapshot,
            is_tight,
        }
    }
}

impl Disks {
    pub(in crate::member) fn usage(&self) -> Option<DiskUsage> {
        self.usage
    }

    pub(in crate::member) fn budget(&self) -> Budget {
        self.budget
    }

    /// Recomputes the budget from a measurement, and reports a small budget to the peers.
    pub(in crate::member) fn disk_measured(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        machine: &StateMachine,
        usage: DiskUsage,
    ) {
        let limits = &environment.options.limits;
        let state = machine.state();
        if state.is_dropped() {
            return;
        }

        if self.measurements.len() == MEASUREMENTS {
            self.measurements.pop_front();
        }
        self.measurements
            .push_back(usage.free_bytes.saturating_add(usage.log_bytes + usage.reserve_bytes + usage.snapshot_bytes));
        let available_bytes = self.measurements.iter().copied().max().unwrap_or_default();
        self.budget = Budget::of(usage, available_bytes, machine, limits);
        self.usage = Some(usage);
        environment.effects.log_files_bytes = Some(self.budget.log_files_bytes);

        // The leader learns one limit, for the disk and for the memory.
        let in_memory = limits.machine_history_bytes(state, environment.protocols.len());
        self.budget.history_bytes = self.budget.history_bytes.min(in_memory);
        let bytes = self.budget.history_bytes;
        let is_near = state.history_bytes() > bytes / 2;
        let is_below_limits = bytes < limits.history_bytes;
        self.is_small |= is_near || is_below_limits;
        if self.is_small {
            let to_all = connections.connected().iter().map(|&peer| (peer, PeerMessage::HistoryRoom { bytes }));
            environment.effects.send.extend(to_all);
        }
        if is_near && is_below_limits && !std::mem::replace(&mut self.is_noted, true) {
            let line = format!(
                "limits the history to {bytes} bytes, because its disk has room for only {available_bytes}. Enlarge the disk to keep more old \
                 revisions"
            );
            environment.diary.note(DiaryKind::Space, line);
        }
    }

    /// Records a peer's history budget, which is valid until its next report or its disconnection.
    pub(in crate::member) fn peer_measured(&mut self, connections: &Connections, peer: NodeId, history_bytes: u64) {
        if connections.is_connected(peer) {
            self.peers.insert(peer, history_bytes);
        }
    }

    /// Drops a peer's report.
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
    }

    /// The bytes of history that fit the disks and machines of all voters. Learners do not count, because no commit needs them.
    pub(in crate::member) fn history_budget(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        space: &Space,
    ) -> u64 {
        let membership = consensus.raft().membership();
        if !space.is_any_voter_short(membership) {
            let voters = self.peers.iter().filter(|(id, _)| membership.is_voter(**id));
            return voters.map(|(_, bytes)| *bytes).fold(self.budget.history_bytes, u64::min);
        }
        let least = least_history_bytes(&environment.options.limits);
        if is_majority(membership, |id| space.has_space(environment, connections, id)) {
            least
        } else {
            least.min(LAST_HISTORY_BYTES)
        }
    }

    /// Notes in the leader's diary that a peer's full disk limits the history, if that peer is a voter.
    pub(in crate::member) fn note_peer_full(
        &self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        space: &Space,
        peer: NodeId,
    ) {
        if consensus.raft().membership().is_voter(peer) {
            let bytes = self.history_budget(environment, consensus, connections, space);
            let name = environment.diary.name(peer);
            let line = format!("limits the history to {bytes} bytes, because the disk of {name} is full");
            environment.diary.note(DiaryKind::Space, line);
        }
    }
}

/// The minimum history while writes continue. A client must be able to read, and then watch from that revision.
fn least_history_bytes(limits: &Limits) -> u64 {
    limits.segment_bytes / 16
}
