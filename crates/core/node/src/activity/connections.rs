//! Request and byte counts of all connections in a sliding window of about a minute. Closed connections stay in it, so
//! a client that connects for each request is seen too. The time is passed in.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Counts, Meter};
use crate::ProtocolId;

/// The window moves in steps of this length.
pub const ACTIVITY_PERIOD: Duration = Duration::from_secs(20);
/// The periods of the window. The last one is not over yet.
pub const ACTIVITY_PERIODS: usize = 3;
/// Maximum pairs of address and user with their own counts of closed connections. Further ones share one count for each
/// protocol.
const CLOSED_MAX: usize = 4096;

/// The connections of the sliding window, with their counts.
#[derive(Debug)]
pub struct RecentActivity {
    /// The length of the window.
    pub window: Duration,
    /// The open connections, the oldest first.
    pub open: Vec<OpenConnection>,
    /// The connections that were closed within the window.
    pub closed: Vec<ClosedConnections>,
}

/// One open connection.
#[derive(Debug)]
pub struct OpenConnection {
    /// Its protocol.
    pub protocol: ProtocolId,
    /// Its counters.
    pub meter: Arc<Meter>,
    /// Its counts within the window.
    pub counts: Counts,
}

/// The closed connections of one client.
#[derive(Debug, PartialEq, Eq)]
pub struct ClosedConnections {
    /// Their protocol.
    pub protocol: ProtocolId,
    /// The client's address. `None` for the sum of all clients beyond the limit of this list.
    pub address: Option<IpAddr>,
    /// Their user.
    pub user: Option<String>,
    /// Their number.
    pub connections: u64,
    /// Their counts within the window.
    pub counts: Counts,
}

type ClientKey = (ProtocolId, Option<IpAddr>, Option<String>);

/// An open connection, with its counts at the start of each period.
type Listed = (ProtocolId, Arc<Meter>, [Counts; ACTIVITY_PERIODS]);

/// The sliding window. All arrays have the oldest period first.
pub(super) struct Connections {
    starts: [Instant; ACTIVITY_PERIODS],
    /// The open connections, by [`Meter::id`].
    open: BTreeMap<u64, Listed>,
    /// The same IDs for each protocol.
    by_protocol: BTreeMap<ProtocolId, BTreeSet<u64>>,
    /// For each client and period: the number of connections that closed, and the traffic of closed connections.
    closed: BTreeMap<ClientKey, [(u64, Counts); ACTIVITY_PERIODS]>,
}

impl Connections {
    pub(super) fn new(now: Instant) -> Connections {
        Connections {
            starts: [now; ACTIVITY_PERIODS],
            open: BTreeMap::new(),
            by_protocol: BTreeMap::new(),
            closed: BTreeMap::new(),
        }
    }

    pub(super) fn open(&mut self, protocol: ProtocolId, meter: Arc<Meter>) {
        self.by_protocol.entry(protocol).or_default().insert(meter.id);
        self.open.insert(meter.id, (protocol, meter, Default::default()));
    }

    pub(super) fn close(&mut self, id: u64) {
        let Some((protocol, meter, starts)) = self.open.remove(&id) else { return };
        self.by_protocol.entry(protocol).or_default().remove(&id);
        let mut key = (protocol, Some(meter.address.ip()), meter.user().map(str::to_owned));
        if self.closed.len() >= CLOSED_MAX && !self.closed.contains_key(&key) {
            key = (protocol, None, None);
        }
        let periods = self.closed.entry(key).or_default();
        let ends = starts.iter().skip(1).copied().chain([meter.counts()]);
        for ((_, counts), (start, end)) in periods.iter_mut().zip(starts.iter().zip(ends)) {
            *counts += end - *start;
        }
        periods[ACTIVITY_PERIODS - 1].0 += 1;
    }

    pub(super) fn count(&self, protocol: ProtocolId) -> usize {
        self.by_protocol.get(&protocol).map_or(0, BTreeSet::len)
    }

    /// The protocol's oldest open connection with an ID of at least `first`.
    pub(super) fn next(&self, protocol: ProtocolId, first: u64) -> Option<Arc<Meter>> {
        let (_, meter, _) = self.open.get(self.by_protocol.get(&protocol)?.range(first..).next()?)?;
        Some(Arc::clone(meter))
    }

    pub(super) fn begin_period(&mut self, now: Instant) {
        shift(&mut self.starts, now);
        for (_, meter, starts) in self.open.values_mut() {
            shift(starts, meter.counts());
        }
        self.closed.retain(|_, periods| {
            shift(periods, Default::default());
            periods.iter().any(|(connections, _)| *connections > 0)
        });
    }

    pub(super) fn read(&self, now: Instant) -> RecentActivity {
        let open = self.open.values().map(|(protocol, meter, starts)| OpenConnection {
            protocol: *protocol,
            meter: Arc::clone(meter),
            counts: meter.counts() - starts[0],
        });
        let closed = self.closed.iter().map(|(key, periods)| {
            let (protocol, address, user) = key.clone();
            let mut closed = ClosedConnections { protocol, address, user, connections: 0, counts: Counts::default() };
            for (connections, counts) in periods {
                closed.connections += connections;
                closed.counts += *counts;
            }
            closed
        });
        let window = now.saturating_duration_since(self.starts[0]);
        RecentActivity { window, open: open.collect(), closed: closed.collect() }
    }
}

fn shift<T>(periods: &mut [T; ACTIVITY_PERIODS], newest: T) {
    periods[0] = newest;
    periods.rotate_left(1);
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};

    use super::*;

    const PROTOCOL: ProtocolId = ProtocolId(1);

    fn open(connections: &mut Connections, id: u32) -> Arc<Meter> {
        let meter = Meter::new(id.into(), SocketAddr::from((Ipv4Addr::from(id), 1)));
        connections.open(PROTOCOL, Arc::clone(&meter));
        meter
    }

    #[test]
    fn counts_leave_the_window_at_the_same_time_for_open_and_closed_connections() {
        let mut now = Instant::now();
        let mut connections = Connections::new(now);
        let meters = [1, 2].map(|id| open(&mut connections, id));
        meters.iter().for_each(|meter| meter.count_requests(1));
        now += ACTIVITY_PERIOD;
        connections.begin_period(now);
        meters.iter().for_each(|meter| meter.count_requests(10));
        connections.close(2);
        for (periods, requests) in [(1, 11), (2, 11), (2, 10)] {
            let recent = connections.read(now);
            assert_eq!(recent.window, ACTIVITY_PERIOD * periods);
            assert_eq!([recent.open[0].counts.requests, recent.closed[0].counts.requests], [requests; 2]);
            now += ACTIVITY_PERIOD;
            connections.begin_period(now);
        }
        let recent = connections.read(now);
        assert_eq!((recent.open[0].counts, recent.closed), (Counts::default(), Vec::new()));
    }

    #[test]
    fn closed_connections_of_too_many_clients_count_for_their_protocol() {
        let now = Instant::now();
        let mut connections = Connections::new(now);
        for id in (0..).take(CLOSED_MAX + 5) {
            open(&mut connections, id).count_requests(2);
            connections.close(id.into());
        }
        let closed = connections.read(now).closed;
        assert_eq!(closed.len(), CLOSED_MAX + 1);
        assert_eq!((closed[0].address, closed[0].connections, closed[0].counts.requests), (None, 5, 10));
    }
}
