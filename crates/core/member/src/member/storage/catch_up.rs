//! Catch-up by snapshot: the log that the leader keeps for a lagging member, and the requests that the lagging member
//! refuses meanwhile.
//!
//! Invariant: **the log continues from a snapshot that is being sent.** Otherwise the member would need another
//! snapshot after each transfer, for as long as clients write. The leader postpones log compaction for up to
//! [`Limits::catch_up_log_bytes`](crate::Limits::catch_up_log_bytes), and not at all on a full or damaged disk.

use std::collections::BTreeSet;

use raft::{Index, Input, LogId, NodeId, SnapshotMeta};

use super::archiving::Backup;
use super::disk_space::Space;
use super::snapshot_transfer::Transfers;
use crate::clock::{Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::event::SnapshotTransferStep;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{DiaryKind, Now};

/// Requests wait for a snapshot that arrives within this time. During a longer transfer they are
/// refused.
const SHORT_TRANSFER: Duration = Duration::from_secs(1);

/// Bytes by which the log may grow while a compaction waits for the continuous backup.
const BACKUP_LAG_BYTES: u64 = 64 << 20;

/// The state of catch-up, both as sender and as receiver.
#[derive(Default)]
pub(in crate::member) struct CatchUp {
    /// Members to which this leader sent a snapshot or entries from its disk, and which may still need the later
    /// entries.
    followers: BTreeSet<NodeId>,
    /// The compaction that waits for these followers, or for the continuous backup.
    postponed: Option<Postponed>,
    /// The snapshot that this member receives.
    receiving: Option<Receiving>,
}

struct Postponed {
    /// The snapshot up to which the log will be compacted.
    covered: SnapshotMeta,
    /// Bytes of the log that were applied since the first compaction was postponed.
    applied_bytes: u64,
}

struct Receiving {
    /// The applied index at the start of the transfer. If that index advances, the member does not depend on the
    /// snapshot.
    applied: Index,
    /// The time from which the transfer counts as long. `None` once it is long.
    long_from: Option<Monotonic>,
}

impl CatchUp {
    pub(in crate::member) fn keep_log_for(&mut self, follower: NodeId) {
        self.followers.insert(follower);
    }

    /// Counts the bytes of an applied entry against the limit of the postponed compaction.
    pub(in crate::member) fn applied(&mut self, bytes: usize) {
        if let Some(postponed) = &mut self.postponed {
            postponed.applied_bytes += bytes as u64;
        }
    }

    /// Cancels the postponed compaction, because its snapshot may be lost.
    pub(super) fn cancel_compaction(&mut self) {
        self.postponed = None;
    }

    /// Starts to send the newest snapshot to a member, and keeps the log that follows it.
    pub(super) fn send_snapshot(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        to: NodeId,
    ) {
        self.keep_log_for(to);
        consensus.send_term_starts(environment, connections, to);
        environment.effects.send_snapshot.push(to);
    }

    pub(in crate::member) fn snapshot_sent(
        &mut self,
        consensus: &mut Consensus,
        to: NodeId,
        at: LogId,
        delivered: bool,
    ) {
        if !delivered {
            self.followers.remove(&to);
        }
        consensus.step(Input::SnapshotSent { to, at, delivered });
    }

    /// Schedules a compaction up to this snapshot, for [`CatchUp::compact_postponed`].
    pub(super) fn postpone(&mut self, covered: SnapshotMeta) {
        let applied_bytes = self.postponed.take().map_or(0, |postponed| postponed.applied_bytes);
        self.postponed = Some(Postponed { covered, applied_bytes });
    }

    /// Compacts the log up to this snapshot, even if a member needs that part.
    pub(super) fn compact_now(&mut self, consensus: &mut Consensus, covered: SnapshotMeta) {
        self.postponed = None;
        consensus.step(Input::Compact(covered));
    }

    /// Marks the incoming transfer as long once [`SHORT_TRANSFER`] has passed.
    pub(super) fn check_receiving(&mut self, environment: &mut Environment, now: Now) {
        if let Some(receiving) = &mut self.receiving {
            environment.status_due |= receiving.long_from.take_if(|from| *from <= now.monotonic()).is_some();
        }
    }

    /// Runs the postponed compaction once the entries are unneeded, the limit is reached, or the disk is full.
    pub(super) fn compact_postponed(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        space: &Space,
        transfers: &Transfers,
        backup: &Backup,
    ) {
        let Some(Postponed { covered, applied_bytes }) = &self.postponed else { return };
        let peers = consensus.raft().status().leading.map(|leading| leading.peers).unwrap_or_default();
        let lacks = |id: &NodeId| peers.get(id).is_some_and(|peer| peer.matched < covered.last.index);
        let limit = environment.options.limits.catch_up_log_bytes;
        let is_too_much = *applied_bytes >= limit;
        // A transfer resumes after a broken connection.
        let is_reachable = |id: &NodeId| connections.is_connected(*id) || transfers.is_sending_to(*id);
        let needing: BTreeSet<NodeId> =
            self.followers.iter().copied().filter(|id| is_reachable(id) && lacks(id)).collect();

        let is_unsaved = backup.status().is_some_and(|backup| backup.reached < covered.last.index.0);
        let is_needed = !needing.is_empty() || (is_unsaved && *applied_bytes < BACKUP_LAG_BYTES);
        if is_needed && !is_too_much && !space.is_short() {
            return;
        }

        let covered = covered.clone();
        if is_too_much {
            for id in needing {
                let name = environment.diary.name(id);
                let line = format!(
                    "compacts log that {name} still needs: limits.catch_up_log_bytes = {limit} reached. Raise it, or \
                     limits.transfer_bytes_per_second"
                );
                environment.diary.note(DiaryKind::Snapshot, line);
                self.followers.remove(&id);
            }
        }
        self.compact_now(consensus, covered);
    }

    /// Records the progress of an incoming snapshot.
    pub(in crate::member) fn snapshot_arrives(
        &mut self,
        environment: &Environment,
        machine: &StateMachine,
        now: Now,
        step: &SnapshotTransferStep,
    ) {
        let left = match step {
            SnapshotTransferStep::Began { total } => *total,
            SnapshotTransferStep::Resumed { at, total } => total.saturating_sub(*at),
            SnapshotTransferStep::At(_) => return,
            SnapshotTransferStep::Broke { .. } | SnapshotTransferStep::Done | SnapshotTransferStep::Failed { .. } => {
                self.receiving = None;
                return;
            }
        };
        let per_second = environment.options.limits.transfer_bytes_per_second;
        let is_long = per_second != 0 && left > per_second;
        let long_from = (!is_long).then(|| now.monotonic().saturating_add(SHORT_TRANSFER));
        self.receiving = Some(Receiving { applied: machine.applied(), long_from });
    }

    /// Whether a request would time out here, because this member applies nothing until a long transfer ends.
    pub(in crate::member) fn is_far_behind(&self, machine: &StateMachine, is_leading: bool) -> bool {
        let waits = |receiving: &Receiving| receiving.long_from.is_none() && receiving.applied == machine.applied();
        self.receiving.as_ref().is_some_and(waits) && !is_leading
    }
}
