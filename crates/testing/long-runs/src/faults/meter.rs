//! The time without service, as the clients see it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// All services of the lab. Clones are the same meter.
#[derive(Clone, Default)]
pub(crate) struct Meter(Arc<Mutex<Vec<Record>>>);

struct Record {
    name: String,
    served_at: Instant,
    longest_gap: Duration,
    failures: Vec<Instant>,
}

/// A request that has ended with an error or a timeout.
pub(super) struct Failure {
    pub(super) service: String,
    pub(super) at: Instant,
}

/// One thing that a client needs, such as acknowledged writes. The client tries it at least once a second.
#[derive(Clone)]
pub(crate) struct Service {
    meter: Meter,
    index: usize,
}

impl Service {
    /// The client has got a correct and current answer now.
    pub(crate) fn served(&self) {
        let record = &mut locked(&self.meter.0)[self.index];
        record.longest_gap = record.longest_gap.max(record.served_at.elapsed());
        record.served_at = Instant::now();
    }

    /// A request of the client has ended with an error or a timeout.
    pub(crate) fn failed(&self) {
        locked(&self.meter.0)[self.index].failures.push(Instant::now());
    }

    /// Either of the two.
    pub(crate) fn note(&self, is_served: bool) {
        if is_served { self.served() } else { self.failed() }
    }
}

impl Meter {
    /// Adds a service. The clients count as harmed while any service is missing.
    pub(crate) fn service(&self, name: &str) -> Service {
        let mut records = locked(&self.0);
        records.push(Record {
            name: name.to_owned(),
            served_at: Instant::now(),
            longest_gap: Duration::ZERO,
            failures: Vec::new(),
        });
        Service { meter: self.clone(), index: records.len() - 1 }
    }

    /// The services that no client has got since that moment.
    pub(crate) fn missing_since(&self, moment: Instant) -> Vec<String> {
        locked(&self.0).iter().filter(|record| record.served_at < moment).map(|record| record.name.clone()).collect()
    }

    /// The services that no client has got for this time.
    pub(crate) fn missing_for(&self, time: Duration) -> Vec<String> {
        Instant::now().checked_sub(time).map(|moment| self.missing_since(moment)).unwrap_or_default()
    }

    /// The failed requests since the last call.
    pub(super) fn take_failures(&self) -> Vec<Failure> {
        let mut failures = Vec::new();
        for record in locked(&self.0).iter_mut() {
            failures.extend(record.failures.drain(..).map(|at| Failure { service: record.name.clone(), at }));
        }
        failures
    }

    /// The longest time without any one service since the last call.
    pub(super) fn take_longest_gap(&self) -> Duration {
        let gap = |record: &mut Record| std::mem::take(&mut record.longest_gap).max(record.served_at.elapsed());
        locked(&self.0).iter_mut().map(gap).max().unwrap_or_default()
    }
}

/// Locks a record of clients. A client that has panicked shows as a missing service.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
