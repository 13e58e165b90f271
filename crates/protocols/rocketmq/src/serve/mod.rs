//! The connections of brokers, clients and tools. Decides nothing: changes go to the leader, and reads come from the member's state.

mod brokers;
mod client;
mod connection;
mod controller;
mod heartbeats;
mod input;
mod liveness;
mod master_check;
mod metrics;
mod previous_controllers;
mod register;
mod requests;

use std::net::SocketAddr;
use std::sync::Arc;

use frontend::{
    AcceptOptions, ConnectionLimiter, ConnectionLimits, Incoming, TlsMode, serve_connections, while_leading,
};
use node::{Handle, MemberRole};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::sync::watch::Receiver;

use crate::pages::Served;
use crate::prepare::PROTOCOL;
use crate::query::routes::Routes;
use crate::registration::Repetitions;
use crate::settings::RocketMqSettings;
use heartbeats::HeartbeatTable;
use liveness::Presence;
use metrics::Counters;

/// The key under which the addresses of members for this protocol stand.
pub(crate) const PROTOCOL_NAME: &str = "rocketmq";

/// The most threads that read large bodies or write large answers.
const READERS: usize = 2;
/// The most threads that turn large registrations into commands. They wait for the leader most of the time.
const ENCODERS: usize = 4;

/// What all connections share.
pub(crate) struct Shared {
    member: Handle,
    settings: RocketMqSettings,
    routes: Routes,
    repetitions: Repetitions,
    readers: Arc<Semaphore>,
    encoders: Arc<Semaphore>,
    presence: Presence,
    heartbeats: HeartbeatTable,
    counters: Counters,
    places: Arc<ConnectionLimiter>,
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

/// Serves clients until `shutdown` becomes true. `served` gets what the pages read.
pub(crate) async fn serve(
    listeners: Vec<TcpListener>,
    settings: RocketMqSettings,
    tls: TlsMode,
    member: Handle,
    shutdown: Receiver<bool>,
    served: &Served,
) {
    let address = listeners.first().and_then(|listener| listener.local_addr().ok());
    let address = address.expect("the program opens a port at least, and an open port has an address");
    let RocketMqSettings { connections, connections_per_address, .. } = settings;
    let places = ConnectionLimiter::new(ConnectionLimits { connections, connections_per_address });
    let options = AcceptOptions { tls, limiter: Arc::clone(&places), ..AcceptOptions::default() };
    let routes = Routes::new(&settings);
    // The member's own requests, such as elections, take turns with those of connections.
    let member = member.connection(PROTOCOL);
    let shared = Arc::new(Shared {
        member,
        settings,
        routes,
        repetitions: Repetitions::default(),
        readers: Arc::new(Semaphore::new(READERS)),
        encoders: Arc::new(Semaphore::new(ENCODERS)),
        presence: Presence::default(),
        heartbeats: HeartbeatTable::default(),
        counters: Counters::default(),
        places,
        address,
        stopping: shutdown.clone(),
    });
    assert!(served.set(Arc::clone(&shared)).is_ok(), "a front end is started once");
    let served = serve_connections(Incoming::new(listeners, options), shutdown, |connection| {
        connection::serve(Arc::clone(&shared), connection)
    });
    let chores = async {
        shared.member.clone().until_caught_up().await;
        tokio::join!(
            while_leading(&shared.member, PROTOCOL_NAME, || master_check::watch(Arc::clone(&shared))),
            while_leading(&shared.member, PROTOCOL_NAME, || previous_controllers::follow(Arc::clone(&shared))),
            brokers::notify_of_masters(&shared),
            liveness::refute_suspicions(&shared),
            previous_controllers::log_blocked_sets(&shared),
        )
    };
    tokio::select! {
        () = served => {}
        _ = chores => {}
    }
}
