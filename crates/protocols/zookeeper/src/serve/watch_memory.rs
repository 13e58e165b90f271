//! The memory that watches take: those of one client address, and those of all.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// By default, all addresses together may take so many times the limit of one.
pub(crate) const WATCHING_ADDRESSES: usize = 16;

/// The counts of a member.
#[derive(Default)]
pub(crate) struct WatchMemory {
    all: AtomicUsize,
    /// `zookeeper.total_watch_bytes`.
    total: Option<usize>,
    /// The bytes and the connections of each address.
    addresses: Mutex<BTreeMap<IpAddr, (Arc<AtomicUsize>, usize)>>,
}

/// One connection's access to the counts.
pub(super) struct WatchAccount {
    memory: Arc<WatchMemory>,
    address: IpAddr,
    bytes: Arc<AtomicUsize>,
}

impl WatchMemory {
    pub(super) fn new(total: Option<usize>) -> Arc<WatchMemory> {
        Arc::new(WatchMemory { total, ..WatchMemory::default() })
    }

    /// The limit of all addresses, if one may take `limit`.
    pub(super) fn total(&self, limit: usize) -> usize {
        self.total.unwrap_or(limit.saturating_mul(WATCHING_ADDRESSES))
    }

    pub(super) fn account(self: &Arc<Self>, address: IpAddr) -> WatchAccount {
        let mut addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        let (bytes, connections) = addresses.entry(address).or_default();
        *connections += 1;
        WatchAccount { memory: Arc::clone(self), address, bytes: Arc::clone(bytes) }
    }

    /// The addresses with watches that use two thirds of their `limit`, or of the limit for all. One connection gets three quarters.
    pub(crate) fn addresses_near_limit(&self, limit: usize) -> usize {
        let near = limit / 3 * 2;
        let least = if self.all.load(Ordering::Relaxed) >= self.total(limit) / 3 * 2 { 1 } else { near };
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        addresses.values().filter(|(bytes, _)| bytes.load(Ordering::Relaxed) >= least).count()
    }
}

impl WatchAccount {
    /// The connection's watches took `before` bytes, and take `after` now.
    pub(super) fn change(&self, before: usize, after: usize) {
        for count in [&*self.bytes, &self.memory.all] {
            count.fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// Whether this address, or all together, would exceed a third of their limit with `more` bytes.
    pub(super) fn is_scarce(&self, limit: usize, more: usize) -> bool {
        self.bytes.load(Ordering::Relaxed) + more > limit / 3
            || self.memory.all.load(Ordering::Relaxed) + more > self.memory.total(limit) / 3
    }

    /// The key that leaves this address less room.
    pub(super) fn tighter_key(&self, limit: usize) -> &'static str {
        let of_address = limit.saturating_sub(self.bytes.load(Ordering::Relaxed));
        if self.left_for_all(limit) < of_address { "zookeeper.total_watch_bytes" } else { "zookeeper.watch_bytes" }
    }

    /// The bytes that this address may still take, if one address may take `limit`.
    pub(super) fn left(&self, limit: usize) -> usize {
        limit.saturating_sub(self.bytes.load(Ordering::Relaxed)).min(self.left_for_all(limit))
    }

    fn left_for_all(&self, limit: usize) -> usize {
        self.memory.total(limit).saturating_sub(self.memory.all.load(Ordering::Relaxed))
    }
}

impl Drop for WatchAccount {
    fn drop(&mut self) {
        let mut addresses = self.memory.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, connections)) = addresses.get_mut(&self.address) {
            *connections -= 1;
            if *connections == 0 {
                addresses.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_has_the_limit_and_all_together_have_sixteen_times_as_much() {
        let memory = Arc::<WatchMemory>::default();
        let accounts: Vec<_> = (0..=16).map(|host| memory.account([10, 0, 0, host].into())).collect();
        accounts[0].change(0, 70);
        assert_eq!([memory.account([10, 0, 0, 0].into()).left(100), accounts[1].left(100)], [30, 100]);
        assert_eq!([memory.addresses_near_limit(100), memory.addresses_near_limit(110)], [1, 0]);
        accounts[1..16].iter().for_each(|account| account.change(0, 100));
        assert_eq!(accounts[16].left(100), 30);
        assert_eq!(memory.addresses_near_limit(110), 16);
        drop(accounts);
        assert!(memory.addresses.lock().unwrap().is_empty());
    }

    #[test]
    fn a_stated_total_bounds_all_addresses() {
        let memory = WatchMemory::new(Some(150));
        let [first, second] = [1, 2].map(|host| memory.account([10, 0, 0, host].into()));
        first.change(0, 90);
        assert_eq!([first.left(100), second.left(100)], [10, 60]);
        assert_eq!(
            [first.tighter_key(100), second.tighter_key(100)],
            ["zookeeper.watch_bytes", "zookeeper.total_watch_bytes"]
        );
    }
}
