//! The lines of the comparison: a title, a cluster and a load each.

use std::time::Duration;

/// Keys that exist from the start, and that requests choose from.
pub(crate) const KEYS: usize = 10_000;

/// Bytes of each value, unless a line says otherwise.
pub(crate) const VALUE: usize = 256;

/// Bytes of each value in a secure cluster.
const OBJECT: usize = 2000;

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
    /// Transactions of etcd, each with this number of small puts.
    Transaction { puts: usize },
}

/// One kind of load.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) clients: usize,
    pub(crate) in_flight: usize,
    pub(crate) work: Work,
    /// All clients use the leader. Otherwise they spread over the members, and the first one uses a follower.
    pub(crate) is_at_leader: bool,
}

/// The members of each side.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cluster {
    pub(crate) members: usize,
    /// The time that a relay adds to each round trip between two members. Zero: there is no relay.
    pub(crate) distance: Duration,
    /// In a [secure cluster](super::secure): the permissions of the clients' user.
    pub(crate) permissions: Option<usize>,
}

impl Cluster {
    /// Three members on loopback.
    pub(crate) const USUAL: Cluster = Cluster::of(3, 0);

    pub(crate) const fn of(members: usize, milliseconds: u64) -> Cluster {
        Cluster { members, distance: Duration::from_millis(milliseconds), permissions: None }
    }

    /// Bytes of each value that exists from the start.
    pub(crate) fn value_bytes(self) -> usize {
        if self.permissions.is_some() { OBJECT } else { VALUE }
    }
}

/// The subject of a line.
#[derive(Clone, Copy)]
pub(crate) enum Measured {
    /// Requests by etcd's protocol.
    Etcd(Load),
    /// Requests by ZooKeeper's protocol.
    ZooKeeper(Load),
    /// Events for etcd's watches of one key.
    Events(Watches),
    /// Kubernetes' guarded updates, with watches: [`super::etcd::updates`].
    Updates(UpdateLoad),
    /// Watches from an earlier revision: [`super::etcd::resumed`].
    Resumed(Resumption),
    /// Bytes of memory for each of `keys` new keys of etcd, written with `puts` puts in a revision.
    Memory { keys: usize, puts: usize },
}

/// Guarded updates from 30 connections.
#[derive(Clone, Copy)]
pub(crate) struct UpdateLoad {
    pub(crate) keys: usize,
    pub(crate) value_bytes: usize,
    /// On each connection.
    pub(crate) in_flight: usize,
    /// Of all connections together. `None`: as many as the members take.
    pub(crate) per_second: Option<u32>,
}

/// Clients that open watches from an earlier revision.
#[derive(Clone, Copy)]
pub(crate) struct Resumption {
    pub(crate) clients: usize,
    pub(crate) watches_each: usize,
    /// The changes of unwatched keys since that revision.
    pub(crate) other_changes: usize,
    /// The key of each client's first watch has changed after those.
    pub(crate) has_event: bool,
}

/// Watches, spread evenly over streams, and those over connections.
#[derive(Clone, Copy)]
pub(crate) struct Watches {
    pub(crate) watches: usize,
    pub(crate) streams: usize,
    pub(crate) connections: usize,
    /// The writer uses the leader, and pauses after each put's events. Otherwise it uses a follower, and never pauses.
    pub(crate) is_lone: bool,
}

impl Watches {
    /// The watches of the stream or connection with this number, among `all`.
    pub(crate) fn share(self, number: usize, all: usize) -> usize {
        self.watches / all + usize::from(number < self.watches % all)
    }
}

impl Measured {
    pub(crate) fn protocol(self) -> Protocol {
        if matches!(self, Measured::ZooKeeper(_)) { Protocol::ZooKeeper } else { Protocol::Etcd }
    }

    /// Whether the line shares its cluster with no other. Memory that an earlier line has freed would hide a growth, and its keys and
    /// history would change the cost of an update.
    pub(crate) fn has_own_cluster(self) -> bool {
        matches!(self, Measured::Updates(_) | Measured::Resumed(_) | Measured::Memory { .. })
    }

    /// Whether [`super::floor`] does the least work for this subject on this cluster.
    pub(crate) fn has_floor(self, cluster: Cluster) -> bool {
        cluster == Cluster::USUAL
            && match self {
                Measured::Etcd(load) | Measured::ZooKeeper(load) => load == puts_at_leader(1),
                Measured::Events(watches) => !watches.is_lone,
                Measured::Updates(_) | Measured::Resumed(_) | Measured::Memory { .. } => false,
            }
    }
}

/// A title, a cluster and a subject.
pub(crate) type Line = (&'static str, Cluster, Measured);

const fn etcd(clients: usize, in_flight: usize, work: Work) -> Measured {
    Measured::Etcd(Load { clients, in_flight, work, is_at_leader: false })
}

const fn zookeeper(clients: usize, in_flight: usize, work: Work) -> Measured {
    Measured::ZooKeeper(Load { clients, in_flight, work, is_at_leader: false })
}

const fn puts_at_leader(clients: usize) -> Load {
    Load { clients, in_flight: 1, work: PUT, is_at_leader: true }
}

const fn events(streams: usize, connections: usize) -> Measured {
    Measured::Events(Watches { watches: 1000, streams, connections, is_lone: false })
}

const PUT: Work = Work::Put { value: VALUE };
const CREATE: Work = Work::Create { value: VALUE };
const MIXED: Work = Work::Mixed { value: VALUE };
const LONE_PUT: Measured = Measured::Etcd(puts_at_leader(1));
const LONE_EVENT: Measured = Measured::Events(Watches { watches: 1, streams: 1, connections: 1, is_lone: true });

const OBJECT_PUTS: Measured = etcd(30, 1, Work::Put { value: OBJECT });
const OBJECT_GETS: Measured = etcd(30, 1, Work::Get { serializable: false });
const OBJECT_UPDATES: Measured =
    Measured::Updates(UpdateLoad { keys: 1020, value_bytes: OBJECT, in_flight: 1, per_second: None });
const STEADY_UPDATES: Measured =
    Measured::Updates(UpdateLoad { keys: 3000, value_bytes: 11_000, in_flight: 1, per_second: Some(500) });
const NODE_LEASES: Measured =
    Measured::Updates(UpdateLoad { keys: 100_000, value_bytes: 500, in_flight: 32, per_second: None });
const MANY_WATCHES: Measured =
    Measured::Resumed(Resumption { clients: 1, watches_each: 4000, other_changes: 0, has_event: false });
const RECONNECTS: Measured =
    Measured::Resumed(Resumption { clients: 300, watches_each: 1, other_changes: 200_000, has_event: true });

pub(crate) const SECURE: Cluster = Cluster { permissions: Some(2), ..USUAL };
const LARGE_ROLE: Cluster = Cluster { permissions: Some(1000), ..USUAL };
const USUAL: Cluster = Cluster::USUAL;
const SINGLE: Cluster = Cluster::of(1, 0);
const FIVE: Cluster = Cluster::of(5, 0);
const NEAR: Cluster = Cluster::of(3, 1);
const FAR: Cluster = Cluster::of(3, 20);

/// Bytes of each value in the lines of memory.
pub(crate) const MEMORY_VALUE: usize = 100;

/// A load that runs the code of both reads and writes.
pub(crate) const ZOOKEEPER_MIXED: Measured = zookeeper(64, 16, MIXED);

/// The first lines. A comparison with another commit ends after them, to have time for several runs.
pub(crate) const QUICK_LINES: u64 = 11;

pub(crate) const LINES: [Line; 45] = [
    ("secure: put", SECURE, OBJECT_PUTS),
    ("secure: get", SECURE, OBJECT_GETS),
    ("secure: guarded update, 3 watches", SECURE, OBJECT_UPDATES),
    ("secure, 1,000 permissions: put", LARGE_ROLE, OBJECT_PUTS),
    ("secure, 1,000 permissions: get", LARGE_ROLE, OBJECT_GETS),
    ("secure, 1,000 permissions: 100 puts in a transaction", LARGE_ROLE, etcd(30, 1, Work::Transaction { puts: 100 })),
    ("secure, 1,000 permissions: guarded update, 3 watches", LARGE_ROLE, OBJECT_UPDATES),
    ("secure: 1 client opens 4,000 watches", SECURE, MANY_WATCHES),
    ("secure: 300 clients resume a watch", SECURE, RECONNECTS),
    ("secure: 500 updates of 11 KB a second", SECURE, STEADY_UPDATES),
    ("secure: Kubernetes' updates, 30 x 32", SECURE, NODE_LEASES),
    ("put, 1 client at the leader", USUAL, LONE_PUT),
    ("put, 1 client at a follower", USUAL, etcd(1, 1, PUT)),
    ("put, 64 clients, 1 in flight", USUAL, etcd(64, 1, PUT)),
    ("put, 64 clients, 16 in flight", USUAL, etcd(64, 16, PUT)),
    ("put of 1 KiB, 64 x 16", USUAL, etcd(64, 16, Work::Put { value: 1024 })),
    ("create, 64 x 16", USUAL, etcd(64, 16, CREATE)),
    ("linearizable get, 64 x 16", USUAL, etcd(64, 16, Work::Get { serializable: false })),
    ("serializable get, 64 x 16", USUAL, etcd(64, 16, Work::Get { serializable: true })),
    ("90 % gets, 64 x 16", USUAL, etcd(64, 16, MIXED)),
    ("events, 1,000 watches, 16 streams", USUAL, events(16, 16)),
    ("events, 1,000 streams, 16 connections", USUAL, events(1000, 16)),
    ("events, 1,000 connections", USUAL, events(1000, 1000)),
    ("memory per key, 128 puts in a transaction", USUAL, Measured::Memory { keys: 500_000, puts: 128 }),
    ("setData, 1 client at the leader", USUAL, Measured::ZooKeeper(puts_at_leader(1))),
    ("setData, 1 client at a follower", USUAL, zookeeper(1, 1, PUT)),
    ("setData, 1 client, 16 in flight", USUAL, zookeeper(1, 16, PUT)),
    ("setData, 64 clients, 1 in flight", USUAL, zookeeper(64, 1, PUT)),
    ("setData, 64 x 16", USUAL, zookeeper(64, 16, PUT)),
    ("getData, 64 x 16", USUAL, zookeeper(64, 16, Work::Get { serializable: true })),
    ("90 % getData, 64 x 16", USUAL, ZOOKEEPER_MIXED),
    ("create of nodes, 64 x 16", USUAL, zookeeper(64, 16, CREATE)),
    ("memory per key, one put each", USUAL, Measured::Memory { keys: 500_000, puts: 1 }),
    ("the same, 1,000,000 keys on 1 member", SINGLE, Measured::Memory { keys: 1_000_000, puts: 1 }),
    ("5 members: put, 1 client at the leader", FIVE, LONE_PUT),
    ("5 members: put, 64 x 16", FIVE, etcd(64, 16, PUT)),
    ("loopback: put, 64 clients at the leader", USUAL, Measured::Etcd(puts_at_leader(64))),
    ("1 ms: put, 1 client at the leader", NEAR, LONE_PUT),
    ("1 ms: put, 64 clients at the leader", NEAR, Measured::Etcd(puts_at_leader(64))),
    ("1 ms: put, 64 x 16", NEAR, etcd(64, 16, PUT)),
    ("20 ms: put, 1 client at the leader", FAR, LONE_PUT),
    ("20 ms: put, 64 clients at the leader", FAR, Measured::Etcd(puts_at_leader(64))),
    ("20 ms: put, 64 x 16", FAR, etcd(64, 16, PUT)),
    ("event at a follower, put at the leader", USUAL, LONE_EVENT),
    ("Kubernetes' updates, 30 x 32", USUAL, NODE_LEASES),
];

/// The number of the key for one request of one client. Neighbours in time are no neighbours in the order of the keys.
pub(crate) fn scattered(client: usize, count: usize) -> usize {
    (client * 7919 + count * 104_729) % KEYS
}
