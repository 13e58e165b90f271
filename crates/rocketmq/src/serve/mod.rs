//! The connections of brokers, clients and tools. Decides nothing: changes go to the leader, and reads come from the member's state.

mod brokers;
mod client;
mod connection;
mod controller;
mod heard;
mod input;
mod metrics;
mod presence;
mod previous;
mod register;
mod requests;
mod warden;

use std::net::SocketAddr;
use std::sync::Arc;

use node::{Handle, MemberRole};
use server::{AcceptOptions, ConnectionLimiter, ConnectionLimits, Incoming, TlsMode, serve_connections, while_leading};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::sync::watch::Receiver;

use crate::pages::Served;
use crate::prepare::PROTOCOL;
use crate::registration::Repetitions;
use crate::routes::Routes;
use crate::settings::RocketMqSettings;
use heard::Heard;
use metrics::Counters;
use presence::Presence;

/// The key under which the addresses of members for this protocol stand.
pub(crate) const PROTOCOL_NAME: &str = "rocketmq";

/// The most threads that read large bodies or write large answers.
const READERS: usize = 2;
/// The most threads that turn large registrations into commands. They wait for the leader most of the time.
const ENCODERS: usize = 4;

/// What all connections share.
pub(crate) struct Front {
    member: Handle,
    settings: RocketMqSettings,
    routes: Routes,
    repetitions: Repetitions,
    readers: Arc<Semaphore>,
    encoders: Arc<Semaphore>,
    presence: Presence,
    heard: Heard,
    counters: Counters,
    places: Arc<ConnectionLimiter>,
    /// The first port.
    address: SocketAddr,
    /// Becomes true when the member stops.
    stopping: Receiver<bool>,
}

impl Front {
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
    let front = Arc::new(Front {
        member,
        settings,
        routes,
        repetitions: Repetitions::default(),
        readers: Arc::new(Semaphore::new(READERS)),
        encoders: Arc::new(Semaphore::new(ENCODERS)),
        presence: Presence::default(),
        heard: Heard::default(),
        counters: Counters::default(),
        places,
        address,
        stopping: shutdown.clone(),
    });
    assert!(served.set(Arc::clone(&front)).is_ok(), "a front end is started once");
    let served = serve_connections(Incoming::new(listeners, options), shutdown, |connection| {
        connection::serve(Arc::clone(&front), connection)
    });
    let chores = async {
        front.member.clone().until_caught_up().await;
        tokio::join!(
            while_leading(&front.member, PROTOCOL_NAME, || warden::watch(Arc::clone(&front))),
            while_leading(&front.member, PROTOCOL_NAME, || previous::follow(Arc::clone(&front))),
            brokers::tell_of_masters(&front),
            presence::trust_connected(&front),
            previous::tell_of_waiting(&front),
        )
    };
    tokio::select! {
        () = served => {}
        _ = chores => {}
    }
}
