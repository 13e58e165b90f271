//! The progress of snapshot transfers from and to this member. `catch_up` and `snapshots` decide when to send one.

use std::collections::BTreeMap;

use raft::NodeId;

use crate::member::common::environment::Environment;
use crate::member::common::event::SnapshotTransferStep;
use crate::{DiaryKind, SnapshotTransferStatus};

/// The snapshot transfers of this member.
#[derive(Default)]
pub(in crate::member) struct Transfers {
    /// The key is the peer, and whether this member is the sender.
    under_way: BTreeMap<(NodeId, bool), SnapshotTransferStatus>,
}

impl Transfers {
    pub(super) fn is_sending_to(&self, peer: NodeId) -> bool {
        self.under_way.contains_key(&(peer, true))
    }

    pub(in crate::member) fn is_receiving(&self) -> bool {
        self.under_way.values().any(|transfer| !transfer.sending)
    }

    pub(in crate::member) fn status(&self) -> Vec<SnapshotTransferStatus> {
        self.under_way.values().copied().collect()
    }

    /// Records a step of a transfer for the status and the diary.
    pub(in crate::member) fn transfer(
        &mut self,
        environment: &mut Environment,
        peer: NodeId,
        sending: bool,
        step: SnapshotTransferStep,
    ) {
        environment.status_due = true;
        let name = environment.diary.name(peer);
        let direction = if sending { format!("to {name}") } else { format!("from {name}") };
        let new = |bytes, total| SnapshotTransferStatus { peer, sending, bytes, total, resumed: 0 };
        let known = self.under_way.get_mut(&(peer, sending));

        let line = match step {
            SnapshotTransferStep::Began { total } => {
                self.under_way.insert((peer, sending), new(0, total));
                format!("snapshot {direction} started: {total} bytes")
            }
            SnapshotTransferStep::Resumed { at, total } => {
                let transfer = self.under_way.entry((peer, sending)).or_insert(new(at, total));
                transfer.bytes = at;
                transfer.resumed += 1;
                format!("snapshot {direction} resumed at byte {at} of {total}")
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
                format!("snapshot {direction} interrupted at byte {at}: {why}")
            }
            SnapshotTransferStep::Done => {
                self.under_way.remove(&(peer, sending));
                format!("snapshot {direction} complete")
            }
            SnapshotTransferStep::Failed { why } => {
                self.under_way.remove(&(peer, sending));
                format!("snapshot {direction} failed: {why}")
            }
        };

        environment.diary.note(DiaryKind::Snapshot, line);
    }
}
