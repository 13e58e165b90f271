//! A member that catches up by a snapshot while writes go on: the log that the leader keeps for it, and the requests that it
//! refuses meanwhile. It may not know files or connections.
//!
//! Invariant: **the log goes on from a snapshot that is being sent.** Otherwise the member needs the next snapshot when this one
//! has arrived, and so on for as long as clients write. The leader postpones the compaction of its log for up to
//! [`Limits::catch_up_log_bytes`](crate::Limits::catch_up_log_bytes), and not at all on a full or damaged disk.

use std::collections::BTreeSet;

use raft::{Index, Input, LogId, NodeId, SnapshotMeta};

use super::Member;
use super::snapshot_transfer::SnapshotTransferStep;
use crate::clock::MILLISECOND;
use crate::{DiaryKind, Now};

/// Requests wait for a snapshot that arrives within this time, in nanoseconds. During a longer transfer they are refused.
const SHORT_TRANSFER: u64 = 1_000 * MILLISECOND;

/// Bytes by which the log may grow while a compaction waits for the continuous backup.
const BACKUP_LAG_BYTES: u64 = 64 << 20;

/// Who catches up with whom.
#[derive(Default)]
pub(super) struct CatchUp {
    /// Members to which this leader sent a snapshot or entries from its disk, and which may still need the log behind those.
    followers: BTreeSet<NodeId>,
    /// The compaction that waits for them.
    postponed: Option<Postponed>,
    /// The snapshot that this member receives.
    receiving: Option<Receiving>,
}

struct Postponed {
    /// Up to where the log is to go.
    covered: SnapshotMeta,
    /// Bytes of the log that were applied since the first compaction was postponed.
    applied_bytes: u64,
}

struct Receiving {
    /// The last entry that was applied when it began. A member that applies more does not wait for it.
    applied: Index,
    /// From when on the transfer counts as long, in nanoseconds. `None`: it does.
    long_from: Option<u64>,
}

impl CatchUp {
    pub(super) fn keep_log_for(&mut self, follower: NodeId) {
        self.followers.insert(follower);
    }

    /// An entry of so many bytes was applied.
    pub(super) fn applied(&mut self, bytes: usize) {
        if let Some(postponed) = &mut self.postponed {
            postponed.applied_bytes += bytes as u64;
        }
    }

    /// The snapshot up to which the log was to go may be gone.
    pub(super) fn cancel_compaction(&mut self) {
        self.postponed = None;
    }
}

impl Member {
    /// Has the newest snapshot sent to a member.
    pub(super) fn send_snapshot(&mut self, to: NodeId) {
        self.storage.catch_up.keep_log_for(to);
        self.send_term_starts(to);
        self.effects.send_snapshot.push(to);
    }

    pub(super) fn snapshot_sent(&mut self, to: NodeId, at: LogId, delivered: bool) {
        if !delivered {
            self.storage.catch_up.followers.remove(&to);
        }
        self.raft.step(Input::SnapshotSent { to, at, delivered });
    }

    /// Compacts the log up to this snapshot, as soon as no member that catches up needs that part.
    pub(super) fn compact_when_unneeded(&mut self, covered: SnapshotMeta) {
        let applied_bytes = self.storage.catch_up.postponed.take().map_or(0, |postponed| postponed.applied_bytes);
        self.storage.catch_up.postponed = Some(Postponed { covered, applied_bytes });
        self.compact_postponed();
    }

    /// Compacts the log up to this snapshot, also if a member needs that part.
    pub(super) fn compact_now(&mut self, covered: SnapshotMeta) {
        self.storage.catch_up.postponed = None;
        self.raft.step(Input::Compact(covered));
    }

    pub(super) fn check_catch_up(&mut self, now: Now) {
        self.compact_postponed();
        if let Some(receiving) = &mut self.storage.catch_up.receiving {
            self.schedule.status_due |= receiving.long_from.take_if(|from| *from <= now.nanoseconds).is_some();
        }
    }

    fn compact_postponed(&mut self) {
        let Some(Postponed { covered, applied_bytes }) = &self.storage.catch_up.postponed else { return };
        let peers = self.raft.status().leading.map(|leading| leading.peers).unwrap_or_default();
        let lacks = |id: &NodeId| peers.get(id).is_some_and(|peer| peer.matched < covered.last.index);
        let limit = self.options.limits.catch_up_log_bytes;
        let is_too_much = *applied_bytes >= limit;
        // A transfer goes on after a broken connection.
        let is_there =
            |id: &NodeId| self.ensemble.connected.contains(id) || self.storage.transfers.contains_key(&(*id, true));
        let needing: BTreeSet<NodeId> =
            self.storage.catch_up.followers.iter().copied().filter(|id| is_there(id) && lacks(id)).collect();
        let is_unsaved = self.reports.backup.as_ref().is_some_and(|backup| backup.reached < covered.last.index.0);
        let is_needed = !needing.is_empty() || (is_unsaved && *applied_bytes < BACKUP_LAG_BYTES);
        if is_needed && !is_too_much && !self.storage.space.is_short() {
            return;
        }
        let covered = covered.clone();
        for id in needing.into_iter().filter(|_| is_too_much) {
            let name = self.diary.name(id);
            let line = format!(
                "compacts log that {name} still needs: limits.catch_up_log_bytes = {limit} reached. Raise it, or \
                 limits.transfer_bytes_per_second"
            );
            self.diary.note(DiaryKind::Snapshot, line);
            self.storage.catch_up.followers.remove(&id);
        }
        self.compact_now(covered);
    }

    /// Notes how a snapshot gets on that this member receives.
    pub(super) fn snapshot_arrives(&mut self, now: Now, step: &SnapshotTransferStep) {
        let left = match step {
            SnapshotTransferStep::Began { total } => *total,
            SnapshotTransferStep::Resumed { at, total } => total.saturating_sub(*at),
            SnapshotTransferStep::At(_) => return,
            SnapshotTransferStep::Broke { .. } | SnapshotTransferStep::Done | SnapshotTransferStep::Failed { .. } => {
                self.storage.catch_up.receiving = None;
                return;
            }
        };
        let per_second = self.options.limits.transfer_bytes_per_second;
        let is_long = per_second != 0 && left > per_second;
        let long_from = (!is_long).then(|| now.nanoseconds.saturating_add(SHORT_TRANSFER));
        self.storage.catch_up.receiving = Some(Receiving { applied: self.applied, long_from });
    }

    /// Whether a request would time out here, because this member applies nothing until a long transfer ends.
    pub(super) fn is_far_behind(&self) -> bool {
        let waits = |receiving: &Receiving| receiving.long_from.is_none() && receiving.applied == self.applied;
        self.storage.catch_up.receiving.as_ref().is_some_and(waits) && self.leading.is_none()
    }
}
