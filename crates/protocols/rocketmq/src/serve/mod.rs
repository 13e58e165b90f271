//! The connections of brokers, clients and tools. Decides nothing: changes go to the leader, and reads come from the member's state.

mod brokers;
mod client;
mod connection;
mod controller;
mod heartbeats;
mod liveness;
mod master_check;
mod previous_controllers;
mod problems;
mod refusals;
mod register;
mod requests;
mod store_check;

use std::net::SocketAddr;
use std::sync::Arc;

use frontend::{AcceptOptions, ConnectionLimiter, Incoming, Listener, Serving, serve_connections, while_leading};
use node::{Handle, MemberRole};
use tokio::sync::watch::Receiver;
use tokio::sync::{Notify, Semaphore};

use crate::metrics::Counters;
use crate::prepare::PROTOCOL;
use crate::query::routes::Routes;
use crate::registration::Repetitions;
use crate::settings::RocketMqSettings;
use heartbeats::HeartbeatTable;
use liveness::Liveness;
use store_check::StoreFaults;

/// The key under which the addresses of members for this protocol stand.
pub(crate) const PROTOCOL_NAME: &str = "rocketmq";

/// The most threads that read large bodies or write large answers.
const READERS: usize = 2;
/// The most threads that turn large registrations into commands. They wait for the leader most of the time.
const ENCODERS: usize = 4;

/// What all connections share.
pub(crate) struct Shared {
    pub(crate) member: Handle,
    pub(crate) settings: RocketMqSettings,
    routes: Routes,
    repetitions: Repetitions,
    readers: Arc<Semaphore>,
    encoders: Arc<Semaphore>,
    liveness: Liveness,
    heartbeats: HeartbeatTable,
    store_faults: StoreFaults,
    pub(crate) counters: Counters,
    pub(crate) limiter: Arc<ConnectionLimiter>,
    /// The first port.
    address: SocketAddr,
    /// Becomes true when the member stops.
    stopping: Receiver<bool>,
}

impl Shared {
    /// Whether this member takes itself for the leader, although no majority has confirmed that lately.
    fn is_unconfirmed_leader(&self) -> bool {
        self.member.status().role == MemberRole::Leader && !self.member.is_confirmed_leader()
    }
}

/// The work that serves clients until `shutdown` becomes true, and its view.
pub(crate) fn serve(
    listeners: Vec<Listener>,
    settings: RocketMqSettings,
    options: AcceptOptions,
    member: &Handle,
    shutdown: Receiver<bool>,
) -> Serving {
    let address = listeners.first().and_then(|listener| listener.local_addr().ok());
    let address = address.expect("the program opens a port at least, and an open port has an address");

    let routes = Routes::new(&settings);
    let liveness = Liveness::new(&settings, member);
    // The member's own requests, such as elections, take turns with those of connections.
    let member = member.connection(PROTOCOL);
    let shared = Arc::new(Shared {
        member,
        settings,
        routes,
        repetitions: Repetitions::default(),
        readers: Arc::new(Semaphore::new(READERS)),
        encoders: Arc::new(Semaphore::new(ENCODERS)),
        liveness,
        heartbeats: HeartbeatTable::default(),
        store_faults: StoreFaults::default(),
        counters: Counters::default(),
        limiter: Arc::clone(&options.limiter),
        address,
        stopping: shutdown,
    });

    Serving::new(run(Arc::clone(&shared), listeners, options), shared)
}

async fn run(shared: Arc<Shared>, listeners: Vec<Listener>, options: AcceptOptions) {
    let connected = Notify::new();
    let served = serve_connections(Incoming::new(listeners, options), shared.stopping.clone(), |connection| {
        connected.notify_one();
        connection::serve(Arc::clone(&shared), connection)
    });

    // Only a connected broker refutes a suspicion, so an unused port needs no timer.
    let refute = async {
        connected.notified().await;
        liveness::refute_suspicions(&shared).await;
    };
    let background = async {
        shared.member.clone().until_caught_up().await;
        tokio::join!(
            while_leading(&shared.member, PROTOCOL_NAME, || master_check::watch(Arc::clone(&shared))),
            while_leading(&shared.member, PROTOCOL_NAME, || previous_controllers::follow(Arc::clone(&shared))),
            while_leading(&shared.member, PROTOCOL_NAME, || store_check::watch(Arc::clone(&shared))),
            brokers::notify_of_masters(&shared),
            shared.liveness.detector.run(Arc::clone(&shared)),
            shared.liveness.witnesses.run(Arc::clone(&shared)),
            refute,
            previous_controllers::log_blocked_sets(&shared),
        )
    };

    tokio::select! {
        () = served => {}
        _ = background => {}
    }
}
