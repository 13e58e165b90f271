//! Turns of large reservations. Together they get seven eighths of a part of the memory, so the rest stays free for smaller ones.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A reservation above this size is large. It may last as long as a download to a slow client.
pub(super) const LARGE_BYTES: usize = super::DOWNLOAD_BYTES - 1;

/// The right to reserve some bytes.
pub(super) type Turn = OwnedSemaphorePermit;

/// The turns for one part of the memory. Each permit is one KiB.
pub(super) struct Turns {
    free: Arc<Semaphore>,
    permits: u32,
}

impl Turns {
    pub(super) fn within(part_bytes: usize) -> Turns {
        let permits = u32::try_from(part_bytes / 8 * 7 / 1024).unwrap_or(u32::MAX).max(1);
        Turns { free: Arc::new(Semaphore::new(permits as usize)), permits }
    }

    /// `None` if too little is free, or if another call waits.
    pub(super) fn try_take(&self, bytes: usize) -> Option<Turn> {
        Arc::clone(&self.free).try_acquire_many_owned(self.permits_for(bytes)).ok()
    }

    pub(super) async fn take(&self, bytes: usize) -> Turn {
        Arc::clone(&self.free).acquire_many_owned(self.permits_for(bytes)).await.expect("the semaphore is never closed")
    }

    /// Whether nothing is free. That is always so while a call waits, because the first waiter holds the rest.
    pub(super) fn are_taken(&self) -> bool {
        self.free.available_permits() == 0
    }

    /// A reservation above the whole size runs alone.
    fn permits_for(&self, bytes: usize) -> u32 {
        u32::try_from(bytes / 1024).unwrap_or(u32::MAX).min(self.permits)
    }
}
