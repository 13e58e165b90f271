//! Old states: the clones that reads, snapshots and backups use while writes go on. Each keeps the replaced rows.
//!
//! While memory is short, an old state may last only for a margin of writes. Then a read ends. A snapshot or a backup
//! must finish, so the writes wait for it instead: it is a *saver*.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use state::State;

use crate::Handle;
use crate::handle::Shared;

/// The time between two checks of a slow reader, and before its first one.
pub(crate) const INTERVAL: Duration = Duration::from_millis(20);

/// Resolves when its reader must drop its state.
pub type Eviction = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The [`State::allocated_bytes`] of each saver's state.
#[derive(Default)]
pub(crate) struct Savers(Mutex<Vec<u64>>);

impl Savers {
    fn lock(&self) -> MutexGuard<'_, Vec<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A snapshot or backup that writes wait for, until this value is dropped.
pub(crate) struct Saver {
    shared: Arc<Shared>,
    allocated_bytes: u64,
}

impl Saver {
    pub(crate) fn new(shared: &Arc<Shared>, state: &State) -> Saver {
        let allocated_bytes = state.allocated_bytes();
        shared.savers.lock().push(allocated_bytes);
        Saver { shared: Arc::clone(shared), allocated_bytes }
    }

    /// Whether the member waits until this saver has released its state.
    pub(crate) fn is_awaited(&self) -> bool {
        self.shared.needs_memory_of(self.allocated_bytes)
    }
}

impl Drop for Saver {
    fn drop(&mut self) {
        let mut savers = self.shared.savers.lock();
        let position = savers.iter().position(|bytes| *bytes == self.allocated_bytes);
        savers.swap_remove(position.expect("a saver is listed until it is dropped"));
    }
}

impl Shared {
    /// Whether the state must not change until a saver has finished.
    pub(crate) fn holds_writes(&self) -> bool {
        self.savers.lock().iter().any(|bytes| self.is_outgrown(*bytes))
    }

    /// Whether the old state with these [`State::allocated_bytes`] must be released.
    fn needs_memory_of(&self, allocated_bytes: u64) -> bool {
        self.is_outgrown(allocated_bytes) || self.view.load().is_dropped()
    }

    fn is_outgrown(&self, allocated_bytes: u64) -> bool {
        let since = self.view.load().allocated_bytes().abs_diff(allocated_bytes);
        self.memory.is_short() && since > self.limits.memory_margin_bytes()
    }
}

impl Handle {
    /// Watches a reader that keeps the present state at the pace of its client.
    #[must_use]
    pub fn slow_reader(&self) -> Eviction {
        let shared = Arc::clone(self.shared());
        let allocated_bytes = shared.view.load().allocated_bytes();
        Box::pin(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                if shared.needs_memory_of(allocated_bytes) {
                    return;
                }
            }
        })
    }
}
