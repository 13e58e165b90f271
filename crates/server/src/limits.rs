//! How many connections there may be at a time, in all and from one address. Knows no socket.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::connection_budget::Admitted;

/// The most connections at a time; 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// In all.
    pub connections: usize,
    /// From one address.
    pub connections_per_address: usize,
}

/// Places for connections. Ports that share a limit share this value.
#[derive(Debug, Default)]
pub struct Places {
    limits: ConnectionLimits,
    taken: Mutex<Taken>,
    refused: AtomicU64,
}

#[derive(Debug, Default)]
struct Taken {
    count: usize,
    by_address: BTreeMap<IpAddr, usize>,
}

/// A connection's place. It is free again when this value is dropped.
#[derive(Debug)]
pub struct Place {
    places: Arc<Places>,
    address: IpAddr,
    /// The connection in the budget of all protocols.
    pub(crate) admitted: Option<Admitted>,
}

/// A connection has no place.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many connections: {limit} = {value}")]
pub struct TooManyConnections {
    limit: &'static str,
    value: usize,
}

impl Places {
    /// As many places as the limits allow.
    #[must_use]
    pub fn new(limits: ConnectionLimits) -> Arc<Places> {
        Arc::new(Places { limits, ..Places::default() })
    }

    /// A place for a connection from this address.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn take(self: &Arc<Places>, address: IpAddr) -> Result<Place, TooManyConnections> {
        let ConnectionLimits { connections, connections_per_address } = self.limits;
        let mut taken = self.taken();
        let from_address = taken.by_address.get(&address).copied().unwrap_or(0);
        let reached = [
            ("connections", connections, taken.count),
            ("connections_per_address", connections_per_address, from_address),
        ];
        if let Some((limit, value, _)) = reached.into_iter().find(|(_, value, count)| *value > 0 && count >= value) {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return Err(TooManyConnections { limit, value });
        }
        taken.count += 1;
        taken.by_address.insert(address, from_address + 1);
        Ok(Place { places: Arc::clone(self), address, admitted: None })
    }

    /// How many connections were refused so far.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().expect("nothing panics while the lock is held")
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.places.taken();
        taken.count -= 1;
        let left = taken.by_address.get(&self.address).map_or(0, |count| count - 1);
        if left == 0 {
            taken.by_address.remove(&self.address);
        } else {
            taken.by_address.insert(self.address, left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_refused_at_each_limit_and_free_again_after_its_connection() {
        let places = Places::new(ConnectionLimits { connections: 3, connections_per_address: 2 });
        let [one, other] = [IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2])];
        let first = places.take(one).expect("the first");
        let _second = places.take(one).expect("the second");
        let refusal = places.take(one).expect_err("the address has two already").to_string();
        assert_eq!(refusal, "too many connections: connections_per_address = 2");
        let _third = places.take(other).expect("another address");
        let refusal = places.take(other).expect_err("there are three already").to_string();
        assert_eq!(refusal, "too many connections: connections = 3");
        drop(first);
        let _again = places.take(one).expect("a place is free");
        assert_eq!(places.refused(), 2);
    }

    #[test]
    fn zero_is_no_limit() {
        let places = Places::new(ConnectionLimits::default());
        let taken: Vec<_> = (0..1000).map(|_| places.take(IpAddr::from([10, 0, 0, 1]))).collect();
        assert!(taken.iter().all(Result::is_ok));
        drop(taken);
        assert!(places.taken().by_address.is_empty(), "nothing is kept of addresses without connections");
    }
}
