//! Activity of clients: counters for each connection, and the slowest requests of the last hour. These data serve only
//! operators, and never affect a request.
//!
//! | module | job |
//! |---|---|
//! | `meter` | the counters of one connection |
//! | `connections` | all meters, and their counts of the last minute |
//! | `refusals` | the limits that have refused clients |
//! | `stopwatch` | the time of one request, by stage |
//! | `slowest` | a bounded list of the slowest items of an hour |
//!
//! A request takes no lock here unless it is slow, or a limit refuses it.

mod connections;
mod meter;
mod refusals;
mod slowest;
mod stopwatch;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use member::{EntryTrace, Histogram, SharedHistogram};

use self::connections::Connections;
pub use self::connections::{ACTIVITY_PERIOD, ACTIVITY_PERIODS, ClosedConnections, OpenConnection, RecentActivity};
pub use self::meter::{Counts, Meter, WatchCount};
pub use self::refusals::{LimitRefusal, LimitRefusals};
pub use self::slowest::SLOWEST_MAX;
use self::slowest::Slowest;
pub use self::stopwatch::{Operation, RequestStages, SlowOutcome, SlowRequest};
pub(crate) use self::stopwatch::{Progress, Stopwatch};
use crate::{Handle, ProtocolId};

/// The activity of one member's clients.
pub(crate) struct Activity {
    /// The duration from which a request counts as slow: `limits.slow_request`.
    threshold: Duration,
    /// The latencies of clients' writes.
    submissions: SharedHistogram,
    connections: Mutex<Connections>,
    refusals: Mutex<BTreeMap<ProtocolId, LimitRefusals>>,
    requests: Mutex<Slowest<SlowRequest>>,
    entries: Mutex<Slowest<EntryTrace>>,
}

impl Activity {
    pub(crate) fn new(threshold: Duration) -> Arc<Activity> {
        let now = Instant::now();
        Arc::new(Activity {
            threshold,
            submissions: SharedHistogram::default(),
            connections: Mutex::new(Connections::new(now)),
            refusals: Mutex::default(),
            requests: Mutex::new(Slowest::new(now)),
            entries: Mutex::new(Slowest::new(now)),
        })
    }

    /// Keeps the slowest of these log entries, which were committed `now`.
    pub(crate) fn note_entries(&self, now: Instant, traces: Vec<EntryTrace>) {
        for trace in traces {
            let took = Duration::from_nanos(trace.committed.saturating_sub(trace.arrived));
            lock(&self.entries).offer(now, took, || trace);
        }
    }
}

impl Handle {
    /// Lists a connection in [`Handle::recent_activity`] until [`Meter::close`]. [`Handle::client`] calls this method.
    pub fn track(&self, protocol: ProtocolId, meter: &Arc<Meter>) {
        meter.attach(protocol, &self.shared().activity);
    }

    /// [`Meter::count_refusal`] for this handle's client.
    pub fn count_refusal(&self) {
        if let Some(meter) = self.meter() {
            meter.count_refusal();
        }
    }

    /// [`Meter::note_user`] for this handle's client.
    pub fn note_user(&self, user: Option<&str>) {
        if let (Some(meter), Some(user)) = (self.meter(), user) {
            meter.note_user(user);
        }
    }

    /// [`Meter::note_read`] for a read of this handle's client that did not involve the leader.
    pub fn note_local_read(&self, began: Instant, operation: impl FnOnce() -> Operation) {
        if let Some(meter) = self.meter() {
            meter.note_read(began, began, operation);
        }
    }

    /// Counts watches of this handle's client until the result is dropped.
    pub fn count_watches(&self, watches: usize) -> WatchCount {
        WatchCount::new(self.meter().cloned(), watches)
    }

    /// The counts of all connections in the last [`ACTIVITY_PERIODS`] periods. Its time grows with the number of
    /// connections.
    #[must_use]
    pub fn recent_activity(&self) -> RecentActivity {
        lock(&self.shared().activity.connections).read(Instant::now())
    }

    /// The open connections of a protocol from this ID on, the oldest first. The lock is held for one at a time.
    pub fn open_connections(&self, protocol: ProtocolId, first: u64) -> impl Iterator<Item = Arc<Meter>> {
        let next = move |first| lock(&self.shared().activity.connections).next(protocol, first);
        std::iter::successors(next(first), move |meter| next(meter.id.checked_add(1)?))
    }

    /// The number of open connections of a protocol.
    #[must_use]
    pub fn connection_count(&self, protocol: ProtocolId) -> usize {
        lock(&self.shared().activity.connections).count(protocol)
    }

    /// Drops the oldest period of [`Handle::recent_activity`]. To be called after each [`ACTIVITY_PERIOD`].
    pub fn begin_activity_period(&self) {
        lock(&self.shared().activity.connections).begin_period(Instant::now());
    }

    /// The slowest requests of this member's clients in the last hour, the slowest first.
    #[must_use]
    pub fn slow_requests(&self) -> Vec<SlowRequest> {
        lock(&self.shared().activity.requests).read(Instant::now())
    }

    /// The slowest entries that this member committed as leader in the last hour, the slowest first.
    #[must_use]
    pub fn slow_entries(&self) -> Vec<EntryTrace> {
        lock(&self.shared().activity.entries).read(Instant::now())
    }

    /// The latencies of clients' writes, from [`Handle::submit`] to the answer.
    #[must_use]
    pub fn submissions(&self) -> Histogram {
        self.shared().activity.submissions.read()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
