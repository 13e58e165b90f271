//! Detection of memory corruption. A row that changed in faulty memory is written into the next snapshot with checksums that
//! fit, and shows only when all rows are hashed: as every snapshot is before it counts, and as a start would. It may not know what
//! a member does without a state.

use std::io;

use tracing::warn;

use super::Store;
use crate::shell::snapshots::file::is_decay;
use member::{Event, SnapshotRequest};

impl Store {
    /// A snapshot could not be kept. If that is because the rows in memory are not those that were once put there, the member is
    /// told, and given its last snapshot, on which it replays its log. Waits for the disk.
    pub(super) fn check_memory(&self, order: &SnapshotRequest, problem: &io::Error) {
        // What changed only on its way into the file is written again.
        if !is_decay(problem) || order.state.recompute_hash() == order.state.hash() {
            return;
        }
        warn!("memory error: data changed in RAM: {problem}. Test this machine's memory");
        self.shared.inbox.post(Event::Decayed);
        match self.with_snapshots(|snapshots| snapshots.last_known(&order.meta.membership)) {
            Ok((meta, state)) => self.shared.inbox.post(Event::SnapshotReceived { meta, state: Box::new(state) }),
            Err(problem) => warn!("cannot read the state back from the disk: {problem}"),
        }
    }
}
