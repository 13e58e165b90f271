//! A limit on the connections of a port that must stay reachable. At the limit, the address with the most connections
//! loses its least recently used one. So idle connections cannot lock out a new one, and a flood closes only its own.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tracing::warn;

use crate::LogThrottle;

/// An eviction treats all addresses with up to this many connections alike. A healthy peer opens three at once: for
/// control messages, for entries and for a snapshot.
const FEW: usize = 4;

/// The address of each connection and the signal that closes it, least recently used first. The key is the value of the
/// counter `Slots::uses` at the connection's last use.
type ByUse = BTreeMap<u64, (IpAddr, Arc<Notify>)>;

/// Slots for the connections of one port.
#[derive(Debug)]
pub struct Slots {
    port: &'static str,
    limit: usize,
    free: Arc<Semaphore>,
    by_use: Mutex<ByUse>,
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
    /// Creates `limit` slots; `limit` must be at least 1. `port` names the port in log lines.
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

    /// A slot for a new connection from `address`. At the limit, the call evicts another connection, and waits for a
    /// free slot.
    pub async fn take(self: &Arc<Self>, address: IpAddr) -> Slot {
        let permit = match Arc::clone(&self.free).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => {
                self.evict();
                Arc::clone(&self.free).acquire_owned().await.expect("the semaphore is never closed")
            }
        };
        let number = self.uses.fetch_add(1, Ordering::Relaxed);
        let eviction = Arc::new(Notify::new());
        self.by_use().insert(number, (address, Arc::clone(&eviction)));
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
        let Some((address, eviction)) = remove_next(&mut self.by_use()) else { return };
        self.evictions.fetch_add(1, Ordering::Relaxed);
        eviction.notify_one();
        if self.throttle.allows(Instant::now()) {
            let Slots { port, limit, .. } = self;
            warn!("too many connections to the {port} port: the limit is {limit}, closing one from {address}");
        }
    }

    fn by_use(&self) -> MutexGuard<'_, ByUse> {
        self.by_use.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Removes the least recently used connection of the address that has the most.
fn remove_next(by_use: &mut ByUse) -> Option<(IpAddr, Arc<Notify>)> {
    let mut counts: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for (address, _) in by_use.values() {
        *counts.entry(*address).or_default() += 1;
    }
    let (_, number) = by_use.iter().map(|(number, (address, _))| (Reverse(counts[address].max(FEW)), *number)).min()?;
    by_use.remove(&number)
}

impl Slot {
    /// Makes this the most recently used connection.
    pub fn touch(&self) {
        let mut by_use = self.slots.by_use();
        let number = self.slots.uses.fetch_add(1, Ordering::Relaxed);
        if let Some(connection) = by_use.remove(&self.last_use.swap(number, Ordering::Relaxed)) {
            by_use.insert(number, connection);
        }
    }

    /// Runs `work` to its end, or drops it when the connection is evicted. The caller then closes the connection and
    /// drops the slot.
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
    use std::net::Ipv4Addr;

    use super::*;

    const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[tokio::test]
    async fn a_flood_evicts_no_connection_of_another_address() {
        let slots = Slots::new("test", 16);
        let member = slots.take(IpAddr::from([127, 0, 0, 2])).await;
        let flood = async {
            for _ in 0..100 {
                let slot = slots.take(CLIENT).await;
                tokio::spawn(async move { slot.unless_evicted(std::future::pending::<()>()).await });
            }
        };
        assert_eq!(member.unless_evicted(flood).await, Some(()));
        assert_eq!(slots.evictions(), 85);
    }

    #[tokio::test]
    async fn the_least_recently_used_connection_makes_room() {
        let slots = Slots::new("test", 2);
        let first = slots.take(CLIENT).await;
        let second = slots.take(CLIENT).await;
        first.touch();
        let idle = tokio::spawn(async move { second.unless_evicted(std::future::pending::<()>()).await });
        let third = slots.take(CLIENT).await;
        assert_eq!(idle.await.unwrap(), None);
        assert_eq!((slots.taken(), slots.evictions()), (2, 1));
        assert_eq!(first.unless_evicted(tokio::task::yield_now()).await, Some(()));
        drop((first, third));
        assert_eq!((slots.taken(), slots.by_use().len()), (0, 0));
    }
}
