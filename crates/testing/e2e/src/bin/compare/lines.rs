//! The lines of the comparison: a title and a load each.

/// Keys that exist from the start, and that requests choose from.
pub(crate) const KEYS: usize = 10_000;

/// Bytes of each value, unless a line says otherwise.
pub(crate) const VALUE: usize = 256;

/// The protocol of a load. It names the real server beside which the load runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Etcd,
    ZooKeeper,
}

/// The requests of a load.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    /// New values for keys that exist.
    Put { value: usize },
    /// New keys.
    Create { value: usize },
    /// Keys are read. ZooKeeper's reads are always serializable.
    Get { serializable: bool },
    /// Nine gets for each put. Those of etcd are linearizable.
    Mixed { value: usize },
}

/// One kind of load.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) clients: usize,
    pub(crate) in_flight: usize,
    pub(crate) work: Work,
}

/// The subject of a line.
#[derive(Clone, Copy)]
pub(crate) enum Measured {
    /// Requests by etcd's protocol.
    Etcd(Load),
    /// Requests by ZooKeeper's protocol.
    ZooKeeper(Load),
    /// Events for etcd's watches of one key, on so many connections.
    Events { watches: usize, connections: usize },
    /// Bytes of memory for each of so many new keys of etcd.
    Memory { keys: usize, value: usize },
}

impl Measured {
    pub(crate) fn protocol(self) -> Protocol {
        if matches!(self, Measured::ZooKeeper(_)) { Protocol::ZooKeeper } else { Protocol::Etcd }
    }
}

/// A title and a subject.
pub(crate) type Line = (&'static str, Measured);

const fn etcd(clients: usize, in_flight: usize, work: Work) -> Measured {
    Measured::Etcd(Load { clients, in_flight, work })
}

const fn zookeeper(clients: usize, in_flight: usize, work: Work) -> Measured {
    Measured::ZooKeeper(Load { clients, in_flight, work })
}

const PUT: Work = Work::Put { value: VALUE };
const CREATE: Work = Work::Create { value: VALUE };
const MIXED: Work = Work::Mixed { value: VALUE };

/// A load that runs the code of both reads and writes.
pub(crate) const ZOOKEEPER_MIXED: Measured = zookeeper(64, 16, MIXED);

pub(crate) const LINES: [Line; 18] = [
    ("put, 1 client", etcd(1, 1, PUT)),
    ("put, 64 clients, 1 in flight", etcd(64, 1, PUT)),
    ("put, 64 clients, 16 in flight", etcd(64, 16, PUT)),
    ("put of 1 KiB, 64 x 16", etcd(64, 16, Work::Put { value: 1024 })),
    ("create, 64 x 16", etcd(64, 16, CREATE)),
    ("linearizable get, 64 x 16", etcd(64, 16, Work::Get { serializable: false })),
    ("serializable get, 64 x 16", etcd(64, 16, Work::Get { serializable: true })),
    ("90 % gets, 64 x 16", etcd(64, 16, MIXED)),
    ("events, 1,000 watches, 16 connections", Measured::Events { watches: 1000, connections: 16 }),
    ("events, 1,000 watches, 1,000 connections", Measured::Events { watches: 1000, connections: 1000 }),
    ("memory per new key of 100 bytes", Measured::Memory { keys: 500_000, value: 100 }),
    ("setData, 1 client", zookeeper(1, 1, PUT)),
    ("setData, 1 client, 16 in flight", zookeeper(1, 16, PUT)),
    ("setData, 64 clients, 1 in flight", zookeeper(64, 1, PUT)),
    ("setData, 64 x 16", zookeeper(64, 16, PUT)),
    ("getData, 64 x 16", zookeeper(64, 16, Work::Get { serializable: true })),
    ("90 % getData, 64 x 16", ZOOKEEPER_MIXED),
    ("create of nodes, 64 x 16", zookeeper(64, 16, CREATE)),
];

/// The number of the key for one request of one client. Neighbours in time are no neighbours in the order of the keys.
pub(crate) fn scattered(client: usize, count: usize) -> usize {
    (client * 7919 + count * 104_729) % KEYS
}
