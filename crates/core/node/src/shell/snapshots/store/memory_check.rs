//! Detection of memory corruption.
//!
//! A row that faulty RAM has changed goes into the next snapshot with valid checksums. Only the hash of all rows
//! reveals it, when the snapshot is verified.

use std::io;

use tracing::warn;

use super::Store;
use crate::shell::snapshots::file::is_memory_corruption;
use member::{Event, SnapshotRequest};

impl Store {
    /// Handles a failed snapshot. If the rows in memory are corrupt, the member gets its last snapshot, and replays its
    /// log on that. This call blocks on the disk.
    pub(super) fn check_memory(&self, request: &SnapshotRequest, problem: &io::Error) {
        // If the rows in memory are intact, the next snapshot just writes them again.
        if !is_memory_corruption(problem) || request.state.recompute_hash() == request.state.hash() {
            return;
        }
        warn!("memory error: data changed in RAM: {problem}. Test this machine's memory");
        self.shared.inbox.post(Event::Decayed);

        // The member then asks its leader. The only voter stops, and its next start reads the disk.
        if !self.has_room_to_load(request.state.bytes() + request.state.history_bytes()) {
            return;
        }
        match self.with_snapshots(|snapshots| snapshots.last_known(&request.meta.membership)) {
            Ok((meta, state)) => self.shared.inbox.post(Event::SnapshotReceived { meta, state: Box::new(state) }),
            Err(problem) => warn!("cannot read the state back from the disk: {problem}"),
        }
    }
}
