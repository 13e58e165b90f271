//! Wakes the tasks (*readers*) that wait for the changes of their watches.
//!
//! Each wake-up of a task from another thread can cost a system call and a switch of threads. So one task on the
//! readers' own threads wakes them, if they are many.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use tokio::runtime::{Handle, RuntimeFlavor};

/// Fewer readers are woken directly.
const MANY_READERS: usize = 4;

/// Wakes the readers of one protocol.
#[derive(Default)]
pub(super) struct ReaderWaker {
    /// The runtime on which the newest watch was added.
    runtime: Option<Handle>,
    /// Whether a waking task is queued. Meanwhile the readers' threads are awake, so a direct wake-up costs little.
    is_queued: Arc<AtomicBool>,
}

/// Wakes its readers when it is dropped. So they wake even if a stopped runtime discards the task.
struct Readers {
    wakers: Vec<Waker>,
    is_queued: Arc<AtomicBool>,
}

impl ReaderWaker {
    /// Remembers the calling reader's runtime.
    pub(super) fn note_reader(&mut self) {
        // A current-thread runtime runs no task while its owner does other work.
        self.runtime =
            Handle::try_current().ok().filter(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    }

    pub(super) fn wake(&self, wakers: Vec<Waker>) {
        match &self.runtime {
            Some(runtime) if wakers.len() >= MANY_READERS && !self.is_queued.swap(true, Ordering::Relaxed) => {
                let readers = Readers { wakers, is_queued: Arc::clone(&self.is_queued) };
                runtime.spawn(async move { drop(readers) });
            }
            _ => wakers.into_iter().for_each(Waker::wake),
        }
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        self.is_queued.store(false, Ordering::Relaxed);
        self.wakers.drain(..).for_each(Waker::wake);
    }
}
