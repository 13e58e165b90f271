//! One part of the clients' memory budget: a semaphore of bytes that serves its waiters in order.
//!
//! While no task waits, taking and freeing cost one atomic operation each, and no lock.

use std::sync::atomic::AtomicUsize;
// `SeqCst` is needed: a task that frees bytes must see a new waiter, or that waiter must see the free bytes.
use std::sync::atomic::Ordering::SeqCst;

use tokio::sync::{Mutex, Notify};

/// A pool of `size` bytes. It grants a larger request only while no bytes are held, or as an overdraft.
#[derive(Debug)]
pub(super) struct Pool {
    pub(super) size: usize,
    /// A request above this size is granted as soon as this many bytes are free.
    largest: usize,
    /// The part of `size` for which the process has memory: for [`Pool::try_take`], and for [`Pool::take`].
    usable_at_once: AtomicUsize,
    usable: AtomicUsize,
    held: AtomicUsize,
    waiters: AtomicUsize,
    /// The first waiter holds it. Tokio's mutex is fair.
    queue: Mutex<()>,
    freed: Notify,
}

/// Bytes that go back to their pool unless they are kept.
#[must_use]
pub(super) struct Taken<'a>(&'a Pool, usize);

/// Counts a waiter until it is dropped.
struct Waiter<'a>(&'a Pool);

impl Pool {
    pub(super) fn new(size: usize) -> Pool {
        let held = AtomicUsize::new(0);
        let waiters = AtomicUsize::new(0);
        Pool {
            size,
            largest: usize::MAX,
            usable_at_once: AtomicUsize::new(size),
            usable: AtomicUsize::new(size),
            held,
            waiters,
            queue: Mutex::new(()),
            freed: Notify::new(),
        }
    }

    /// A pool that grants any request once an eighth of it is free, even beyond its size (an *overdraft*). Otherwise
    /// long-lived holders could block a large request for ever.
    pub(super) fn with_overdraft(size: usize) -> Pool {
        Pool { largest: size / 8, ..Pool::new(size) }
    }

    pub(super) async fn take(&self, bytes: usize) -> Taken<'_> {
        self.waiters.fetch_add(1, SeqCst);
        let _waiter = Waiter(self);
        let _first = self.queue.lock().await;
        while !self.take_if_free(bytes, &self.usable) {
            self.freed.notified().await;
        }
        Taken(self, bytes)
    }

    /// Takes `bytes` if they are free and no task waits.
    pub(super) fn try_take(&self, bytes: usize) -> Option<Taken<'_>> {
        (self.waiters.load(SeqCst) == 0 && self.take_if_free(bytes, &self.usable_at_once)).then(|| Taken(self, bytes))
    }

    /// Limits the bytes beyond those that the pool holds now: for callers that do not wait, and for all.
    pub(super) fn allow_more(&self, at_once: usize, in_all: usize) {
        let held = self.held.load(SeqCst);
        self.usable_at_once.store(held.saturating_add(at_once).min(self.size), SeqCst);
        self.usable.store(held.saturating_add(in_all).min(self.size), SeqCst);
        self.give_back(0);
    }

    pub(super) fn waiters(&self) -> usize {
        self.waiters.load(SeqCst)
    }

    pub(super) fn force_take(&self, bytes: usize) {
        self.held.fetch_add(bytes, SeqCst);
    }

    pub(super) fn give_back(&self, bytes: usize) {
        self.held.fetch_sub(bytes, SeqCst);
        if self.waiters.load(SeqCst) > 0 {
            self.freed.notify_one();
        }
    }

    fn take_if_free(&self, bytes: usize, usable: &AtomicUsize) -> bool {
        let usable = usable.load(SeqCst);
        let add = |held: usize| {
            let fits = held == 0 || held.saturating_add(bytes.min(self.largest)) <= usable;
            if fits { held.checked_add(bytes) } else { None }
        };
        self.held.fetch_update(SeqCst, SeqCst, add).is_ok()
    }
}

impl Taken<'_> {
    /// Keeps the bytes taken, until the caller calls [`Pool::give_back`].
    pub(super) fn keep(self) {
        std::mem::forget(self);
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.0.give_back(self.1);
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, SeqCst);
    }
}
