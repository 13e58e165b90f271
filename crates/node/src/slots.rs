//! A limit on the connections of a port that must stay reachable. At the limit, the least recently used connection is closed, so idle
//! connections cannot lock out a new one. It knows no socket.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tracing::warn;

use crate::LogThrottle;

/// Slots for the connections of one port.
#[derive(Debug)]
pub struct Slots {
    port: &'static str,
    limit: usize,
    free: Arc<Semaphore>,
    /// The signal that closes each connection, by the number of its last use.
    by_use: Mutex<BTreeMap<u64, Arc<Notify>>>,
    uses: AtomicU64,
    evictions: AtomicU64,
    throttle: LogThrottle,
}

/// The slot of one connection. It is free again when this value is dropped.
#[derive(Debug)]
pub struct Slot {
    slots: Arc<Slots>,
    last_use: AtomicU64,
    eviction: Arc<Notify>,
    _permit: OwnedSemaphorePermit,
}

impl Slots {
    /// `limit` slots, at least one. `port` is the name for the log.
    #[must_use]
    pub fn new(port: &'static str, limit: usize) -> Arc<Slots> {
        Arc::new(Slots {
            port,
            limit,
            free: Arc::new(Semaphore::new(limit)),
            by_use: Mutex::default(),
            uses: AtomicU64::new(0),
            evictions: AtomicU64::new(0),
            throttle: LogThrottle::default(),
        })
    }

    /// A slot for a new connection. At the limit, it evicts the least recently used one and waits until that is dropped.
    pub async fn take(self: &Arc<Self>) -> Slot {
        let permit = match Arc::clone(&self.free).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => {
                self.evict();
                Arc::clone(&self.free).acquire_owned().await.expect("the semaphore is never closed")
            }
        };
        let (number, eviction) = (self.uses.fetch_add(1, Ordering::Relaxed), Arc::new(Notify::new()));
        self.by_use().insert(number, Arc::clone(&eviction));
        Slot { slots: Arc::clone(self), last_use: AtomicU64::new(number), eviction, _permit: permit }
    }

    /// Connections that have a slot now.
    #[must_use]
    pub fn taken(&self) -> usize {
        self.limit - self.free.available_permits()
    }

    /// Connections that were evicted since the start.
    #[must_use]
    pub fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Relaxed)
    }

    fn evict(&self) {
        let Some((_, eviction)) = self.by_use().pop_first() else { return };
        self.evictions.fetch_add(1, Ordering::Relaxed);
        eviction.notify_one();
        if self.throttle.allows(Instant::now()) {
            let Slots { port, limit, .. } = self;
            warn!("too many connections to the {port} port: the limit is {limit}, closing the least recently used");
        }
    }

    fn by_use(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Notify>>> {
        self.by_use.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Slot {
    /// Makes this the most recently used connection.
    pub fn touch(&self) {
        let mut by_use = self.slots.by_use();
        let number = self.slots.uses.fetch_add(1, Ordering::Relaxed);
        if let Some(eviction) = by_use.remove(&self.last_use.swap(number, Ordering::Relaxed)) {
            by_use.insert(number, eviction);
        }
    }

    /// Runs `work` to its end, or drops it when the connection is evicted. The caller then closes the connection and drops the slot.
    pub async fn unless_evicted<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = work => Some(done),
            () = self.eviction.notified() => None,
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.by_use().remove(self.last_use.get_mut());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_least_recently_used_connection_makes_room() {
        let slots = Slots::new("test", 2);
        let (first, second) = (slots.take().await, slots.take().await);
        first.touch();
        let idle = tokio::spawn(async move { second.unless_evicted(std::future::pending::<()>()).await });
        let third = slots.take().await;
        assert_eq!(idle.await.unwrap(), None);
        assert_eq!((slots.taken(), slots.evictions()), (2, 1));
        assert_eq!(first.unless_evicted(tokio::task::yield_now()).await, Some(()));
        drop((first, third));
        assert_eq!((slots.taken(), slots.by_use().len()), (0, 0));
    }
}
