//! Budget of a small disk: less history, and earlier snapshots, so that only live data can fill it. It may not know files.
//!
//! The *room* of a member is its own files and the free space. Three snapshots of the live data, the log's reserve and two segments
//! come first. History and log share the rest. Every snapshot holds the history, so the leader keeps only as much as the smallest
//! disk of a voter takes. `disk_space` has the rules for a disk that is full all the same.

use std::collections::{BTreeMap, VecDeque};

use raft::NodeId;
use state::State;

use super::Member;
use super::disk_space::is_majority;
use crate::release::HISTORY_ROOM_VERSION;
use crate::{DiaryKind, DiskUsage, Limits, PeerMessage};

/// The largest room of this many measurements counts. A file that is just removed is in neither sum, and a compaction is for good.
const MEASUREMENTS: usize = 16;
/// The history's part of the rest. Three snapshots hold it, and the log grows while they are written. What is beyond four times
/// `limits.snapshot_log_bytes` counts twice.
const HISTORY_PART: u64 = 12;
/// The part of the rest that is logged between two snapshots. The log reaches back over two of these.
const LOG_PART: u64 = 8;
/// The history that stays while writes are refused for lack of space.
const LAST_HISTORY_BYTES: u64 = 64 << 10;

/// What this member knows of the sizes of the disks.
#[derive(Clone, Debug, Default)]
pub(super) struct Disks {
    pub(super) usage: Option<DiskUsage>,
    pub(super) budget: Budget,
    /// The newest last.
    rooms: VecDeque<u64>,
    /// [`Budget::history_bytes`] of the connected members that have told it.
    pub(super) peers: BTreeMap<NodeId, u64>,
    /// The disk has been small for the history since the start, so the peers hear of each measurement.
    is_small: bool,
    /// The diary has told that the disk limits the history.
    is_noted: bool,
}

/// What one disk allows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// Of all protocols together.
    history_bytes: u64,
    /// Between two snapshots.
    pub(super) log_bytes: u64,
    /// The disk is too small to keep the snapshot before the newest.
    pub(super) keeps_one_snapshot: bool,
    /// The log can grow only a little, so all of it goes that a snapshot covers and no member catches up from.
    pub(super) is_tight: bool,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget { history_bytes: u64::MAX, log_bytes: u64::MAX, keeps_one_snapshot: false, is_tight: false }
    }
}

impl Budget {
    fn of(usage: DiskUsage, room: u64, state: &State, limits: &Limits) -> Budget {
        let live_bytes = state.bytes() + state.decision_bytes();
        let segment = limits.segment_bytes;
        let reserve = segment.saturating_mul(limits.reserve_segments as u64);
        let rest = room.saturating_sub(reserve).saturating_sub(3 * live_bytes + 2 * segment);
        let for_log = usage.free_bytes.saturating_add(usage.reserve_bytes).saturating_sub(reserve);
        let is_tight = for_log < (room / 4).min(4 * segment);
        // More snapshots would free no segment, or would write large data again and again.
        let least = (segment / 2).max(live_bytes / 4).min(limits.snapshot_log_bytes);
        let ample = rest.saturating_sub(limits.snapshot_log_bytes.saturating_mul(4));
        // The log keeps purged segments, so no snapshot gets their room.
        let for_snapshots = usage.free_bytes.saturating_add(usage.snapshot_bytes);
        Budget {
            history_bytes: (rest.saturating_add(ample) / HISTORY_PART).max(least_history_bytes(limits)),
            log_bytes: if is_tight { least } else { least.max(rest / LOG_PART) },
            keeps_one_snapshot: rest < least || for_snapshots < 3 * (live_bytes + state.history_bytes()),
            is_tight,
        }
    }
}

/// The history that stays while writes go on: a client reads, and then watches from that revision.
fn least_history_bytes(limits: &Limits) -> u64 {
    limits.segment_bytes / 16
}

impl Member {
    pub(super) fn disk_measured(&mut self, usage: DiskUsage) {
        let peers_understand = self.membership.level().version >= HISTORY_ROOM_VERSION;
        let disks = &mut self.storage.space.disks;
        let limits = &self.options.limits;
        let state = &self.committed;
        if disks.rooms.len() == MEASUREMENTS {
            disks.rooms.pop_front();
        }
        disks
            .rooms
            .push_back(usage.free_bytes.saturating_add(usage.log_bytes + usage.reserve_bytes + usage.snapshot_bytes));
        let room = disks.rooms.iter().copied().max().unwrap_or_default();
        disks.budget = Budget::of(usage, room, state, limits);
        disks.usage = Some(usage);
        let bytes = disks.budget.history_bytes;
        let is_near = state.history_bytes() > bytes / 2;
        let is_below_limits = bytes < limits.history_bytes.min(limits.total_history_bytes);
        disks.is_small |= is_near || is_below_limits;
        if disks.is_small && peers_understand {
            let to_all = self.ensemble.connected.iter().map(|&peer| (peer, PeerMessage::HistoryRoom { bytes }));
            self.effects.send.extend(to_all);
        }
        if is_near && is_below_limits && !std::mem::replace(&mut disks.is_noted, true) {
            let line = format!(
                "limits the history to {bytes} bytes, because its disk has room for only {room}. Enlarge the disk to keep more old \
                 revisions"
            );
            self.diary.note(DiaryKind::Space, line);
        }
    }

    /// A peer's own report. It holds until the next one, or until the connection is lost.
    pub(super) fn peer_measured(&mut self, peer: NodeId, history_bytes: u64) {
        if self.ensemble.connected.contains(&peer) {
            self.storage.space.disks.peers.insert(peer, history_bytes);
        }
    }

    /// Bytes of history of all protocols that the disks of all voters take. No write needs a learner.
    pub(super) fn room_for_history(&self) -> u64 {
        let space = &self.storage.space;
        let membership = self.raft.membership();
        if !space.is_any_voter_short(membership) {
            let voters = space.disks.peers.iter().filter(|(id, _)| membership.is_voter(**id));
            return voters.map(|(_, bytes)| *bytes).fold(space.disks.budget.history_bytes, u64::min);
        }
        let least = least_history_bytes(&self.options.limits);
        if is_majority(membership, |id| self.has_room(id)) { least } else { least.min(LAST_HISTORY_BYTES) }
    }
}
