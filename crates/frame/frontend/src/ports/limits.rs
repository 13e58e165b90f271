//! Limits on the number of connections, in all and from one address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use node::Meter;
use tokio::sync::watch;

use crate::ports::connection_budget::BudgetPermit;

/// The most connections at a time; 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// In all.
    pub connections: usize,
    /// From one address.
    pub connections_per_address: usize,
}

/// Counts connections against their limits. Ports that share a limit share this value.
#[derive(Debug, Default)]
pub struct ConnectionLimiter {
    limits: ConnectionLimits,
    taken: Mutex<Counts>,
    refused: AtomicU64,
}

#[derive(Debug, Default)]
struct Counts {
    count: usize,
    by_address: BTreeMap<IpAddr, usize>,
}

/// A connection's permit. It is free again when this value is dropped.
#[derive(Debug)]
pub struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    address: IpAddr,
    /// The connection in the budget of all protocols.
    pub(crate) budget: Option<BudgetPermit>,
    /// The counters of the connection, which close with the permit.
    pub(crate) meter: Option<Arc<Meter>>,
    /// Sends nothing: its end is the close event. It is the last field, so all limits are released by then.
    open: OnceLock<watch::Sender<()>>,
}

impl ConnectionPermit {
    /// The close event. It resolves once this permit is dropped, also by a panic or a cancelled task.
    pub fn closed(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut open = self.open.get_or_init(|| watch::Sender::new(())).subscribe();
        async move { while open.changed().await.is_ok() {} }
    }
}

/// A connection has no permit.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many connections: {limit} = {value}")]
pub struct TooManyConnections {
    pub(crate) limit: &'static str,
    value: usize,
}

impl ConnectionLimiter {
    /// A limiter without connections.
    #[must_use]
    pub fn new(limits: ConnectionLimits) -> Arc<ConnectionLimiter> {
        Arc::new(ConnectionLimiter { limits, ..ConnectionLimiter::default() })
    }

    /// A permit for a connection from this address.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn acquire(self: &Arc<ConnectionLimiter>, address: IpAddr) -> Result<ConnectionPermit, TooManyConnections> {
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
        Ok(ConnectionPermit { limiter: Arc::clone(self), address, budget: None, meter: None, open: OnceLock::new() })
    }

    /// How many connections were refused so far.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    fn taken(&self) -> MutexGuard<'_, Counts> {
        self.taken.lock().expect("nothing panics while the lock is held")
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        if let Some(meter) = &self.meter {
            meter.close();
        }
        let mut taken = self.limiter.taken();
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
    fn a_permit_is_refused_at_each_limit_and_free_again_after_its_connection() {
        let limiter = ConnectionLimiter::new(ConnectionLimits { connections: 3, connections_per_address: 2 });
        let [one, other] = [IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2])];
        let first = limiter.acquire(one).expect("the first");
        let _second = limiter.acquire(one).expect("the second");
        let refusal = limiter.acquire(one).expect_err("the address has two already").to_string();
        assert_eq!(refusal, "too many connections: connections_per_address = 2");
        let _third = limiter.acquire(other).expect("another address");
        let refusal = limiter.acquire(other).expect_err("there are three already").to_string();
        assert_eq!(refusal, "too many connections: connections = 3");
        drop(first);
        let _again = limiter.acquire(one).expect("a permit is free");
        assert_eq!(limiter.refused(), 2);
    }

    #[test]
    fn zero_is_no_limit() {
        let limiter = ConnectionLimiter::new(ConnectionLimits::default());
        let taken: Vec<_> = (0..1000).map(|_| limiter.acquire(IpAddr::from([10, 0, 0, 1]))).collect();
        assert!(taken.iter().all(Result::is_ok));
        drop(taken);
        assert!(limiter.taken().by_address.is_empty(), "nothing is kept of addresses without connections");
    }

    #[tokio::test]
    async fn the_close_event_comes_when_the_task_of_a_connection_is_cancelled() {
        let limiter = ConnectionLimiter::new(ConnectionLimits { connections: 1, connections_per_address: 0 });
        let address = IpAddr::from([10, 0, 0, 1]);
        let permit = limiter.acquire(address).unwrap();
        let mut closed = std::pin::pin!(permit.closed());
        let late = permit.closed();
        let task = tokio::spawn(async move {
            let _permit = permit;
            std::future::pending::<()>().await;
        });
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(closed.as_mut().poll(&mut context).is_pending(), "the connection is open");
        task.abort();
        closed.await;
        assert!(limiter.acquire(address).is_ok(), "the limit is released before the event");
        late.await;
    }
}
