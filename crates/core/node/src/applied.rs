//! Committed entries on their way to a continuous backup: a queue of bounded length that delays nobody. It may not know what
//! becomes of them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use member::Batch;
use raft::Entry;

/// Entries that wait; more are left out.
const WAITING_MAX: usize = 64 * 1024;
/// Bytes of them; more are left out.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// An entry that was committed and applied, by its index.
pub type AppliedEntry = (u64, Entry<Batch>);

/// The end of the queue that the member has: see [`crate::start_with`].
pub struct AppliedQueue {
    entries: SyncSender<AppliedEntry>,
    waiting_bytes: Arc<AtomicUsize>,
}

/// The other end.
pub struct AppliedEntries {
    entries: Receiver<AppliedEntry>,
    waiting_bytes: Arc<AtomicUsize>,
}

/// A queue of bounded length. An entry that does not fit is left out, which shows as a gap.
#[must_use]
pub fn applied_queue() -> (AppliedQueue, AppliedEntries) {
    let (sender, entries) = sync_channel(WAITING_MAX);
    let waiting_bytes = Arc::new(AtomicUsize::new(0));
    (AppliedQueue { entries: sender, waiting_bytes: waiting_bytes.clone() }, AppliedEntries { entries, waiting_bytes })
}

impl AppliedQueue {
    pub(crate) fn push(&self, applied: AppliedEntry) {
        let weight = applied.1.weight();
        if self.waiting_bytes.load(Ordering::Relaxed) + weight <= WAITING_BYTES_MAX
            && self.entries.try_send(applied).is_ok()
        {
            self.waiting_bytes.fetch_add(weight, Ordering::Relaxed);
        }
    }
}

impl AppliedEntries {
    /// Waits for the next entry, but no longer than this.
    ///
    /// # Errors
    /// None came in time, or the member has stopped and none is left.
    pub fn next(&self, timeout: Duration) -> Result<AppliedEntry, RecvTimeoutError> {
        let applied = self.entries.recv_timeout(timeout)?;
        self.waiting_bytes.fetch_sub(applied.1.weight(), Ordering::Relaxed);
        Ok(applied)
    }
}
