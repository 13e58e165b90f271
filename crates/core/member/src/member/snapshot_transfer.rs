//! Progress of the snapshot transfers from and to this member. `catch_up` and `snapshots` decide on them. It may not know connections.

use std::collections::BTreeMap;

use raft::NodeId;

use super::Member;
use crate::{DiaryKind, Now, SnapshotTransferStatus};

/// What became of a snapshot on its way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotTransferStep {
    /// It begins from its first byte.
    Began {
        /// Its length in bytes.
        total: u64,
    },
    /// It goes on where a broken connection left it.
    Resumed {
        /// So many bytes were there already.
        at: u64,
        /// Its length in bytes.
        total: u64,
    },
    /// It has come so far, in bytes.
    At(u64),
    /// Its connection broke; it is made anew.
    Broke {
        /// How far it had come, in bytes.
        at: u64,
        /// Why.
        why: String,
    },
    /// It is across, checked and kept.
    Done,
    /// It was given up.
    Failed {
        /// Why.
        why: String,
    },
}

/// All that are under way, by peer and whether they are sent.
pub(super) type SnapshotTransfers = BTreeMap<(NodeId, bool), SnapshotTransferStatus>;

impl Member {
    pub(super) fn transfer(&mut self, now: Now, peer: NodeId, sending: bool, step: SnapshotTransferStep) {
        self.schedule.status_due = true;
        if !sending {
            self.snapshot_arrives(now, &step);
            if matches!(step, SnapshotTransferStep::At(_) | SnapshotTransferStep::Done) {
                self.note_receiving(peer);
            }
        }
        let name = self.diary.name(peer);
        let way = if sending { format!("to {name}") } else { format!("from {name}") };
        let new = |bytes, total| SnapshotTransferStatus { peer, sending, bytes, total, resumed: 0 };
        let known = self.storage.transfers.get_mut(&(peer, sending));
        let line = match step {
            SnapshotTransferStep::Began { total } => {
                self.storage.transfers.insert((peer, sending), new(0, total));
                format!("snapshot {way} started: {total} bytes")
            }
            SnapshotTransferStep::Resumed { at, total } => {
                let transfer = self.storage.transfers.entry((peer, sending)).or_insert(new(at, total));
                transfer.bytes = at;
                transfer.resumed += 1;
                format!("snapshot {way} resumed at byte {at} of {total}")
            }
            SnapshotTransferStep::At(bytes) => {
                if let Some(transfer) = known {
                    transfer.bytes = bytes;
                }
                return;
            }
            SnapshotTransferStep::Broke { at, why } => {
                if let Some(transfer) = known {
                    transfer.bytes = at;
                }
                format!("snapshot {way} interrupted at byte {at}: {why}")
            }
            SnapshotTransferStep::Done => {
                self.storage.transfers.remove(&(peer, sending));
                format!("snapshot {way} complete")
            }
            SnapshotTransferStep::Failed { why } => {
                self.storage.transfers.remove(&(peer, sending));
                format!("snapshot {way} failed: {why}")
            }
        };
        self.diary.note(DiaryKind::Snapshot, line);
    }
}
