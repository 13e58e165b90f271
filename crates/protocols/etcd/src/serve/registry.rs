//! A registry of open connections or streams, for the view.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Entries, numbered in the order of their registration.
pub(crate) struct Registry<T> {
    next_number: AtomicU64,
    entries: Mutex<BTreeMap<u64, Arc<T>>>,
}

/// Keeps an entry in its registry until it is dropped.
pub(crate) struct Registration<T> {
    registry: Arc<Registry<T>>,
    number: u64,
}

impl<T> Registry<T> {
    pub(crate) fn new() -> Arc<Registry<T>> {
        Arc::new(Registry { next_number: AtomicU64::new(0), entries: Mutex::default() })
    }

    pub(crate) fn register(self: &Arc<Self>, entry: Arc<T>) -> Registration<T> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.lock().insert(number, entry);
        Registration { registry: Arc::clone(self), number }
    }

    /// The entries from number `first` on. The lock is free between two of them.
    pub(crate) fn entries_from(&self, first: u64) -> impl Iterator<Item = (u64, Arc<T>)> {
        let find = |first: u64| self.lock().range(first..).next().map(|(number, entry)| (*number, Arc::clone(entry)));
        std::iter::successors(find(first), move |(number, _)| find(number + 1))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<T>>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Drop for Registration<T> {
    fn drop(&mut self) {
        self.registry.lock().remove(&self.number);
    }
}
