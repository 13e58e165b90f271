//! The connections of brokers, clients and tools. Decides nothing: changes go to the leader, and reads come from the member's state.

mod brokers;
mod connection;
mod controller;
mod heard;
mod metrics;
mod presence;
mod previous;
mod requests;
mod warden;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use node::Handle;
use server::{
    AcceptOptions, ConnectionLimits, Incoming, Places, TlsMode, serve_connections, told_to_stop, while_leading,
};
use tokio::net::TcpListener;
use tokio::sync::watch::Receiver;
use tokio::time::sleep;

use crate::pages::Served;
use crate::routes::Routes;
use crate::settings::RocketMqSettings;
use heard::Heard;
use metrics::Counters;
use presence::Presence;

/// The key under which the addresses of members for this protocol stand.
pub(crate) const PROTOCOL_NAME: &str = "rocketmq";

/// The pause between attempts to reach the leader.
const PAUSE: Duration = Duration::from_millis(100);

/// What all connections share.
pub(crate) struct Front {
    member: Handle,
    settings: RocketMqSettings,
    routes: Routes,
    presence: Presence,
    heard: Heard,
    counters: Counters,
    places: Arc<Places>,
    /// The first port.
    address: SocketAddr,
    /// Becomes true when the member stops.
    stopping: Receiver<bool>,
}

/// Waits until the member has applied what was committed before it started. Until then, topics that exist would seem unknown.
async fn is_current(member: &Handle) {
    while member.barrier().await.is_err() {
        sleep(PAUSE).await;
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
    let places = Places::new(ConnectionLimits { connections, connections_per_address });
    let options = AcceptOptions { tls, places: Arc::clone(&places), ..AcceptOptions::default() };
    let routes = Routes::new(settings.order_messages);
    let front = Arc::new(Front {
        member,
        settings,
        routes,
        presence: Presence::default(),
        heard: Heard::default(),
        counters: Counters::default(),
        places,
        address,
        stopping: shutdown.clone(),
    });
    assert!(served.set(Arc::clone(&front)).is_ok(), "a front end is started once");
    tokio::select! {
        () = is_current(&front.member) => {}
        () = told_to_stop(shutdown.clone()) => return,
    }
    let served = serve_connections(Incoming::new(listeners, options), shutdown, |connection| {
        connection::serve(Arc::clone(&front), connection)
    });
    let chores = async {
        tokio::join!(
            while_leading(&front.member, PROTOCOL_NAME, || warden::watch(Arc::clone(&front))),
            while_leading(&front.member, PROTOCOL_NAME, || previous::follow(Arc::clone(&front))),
            brokers::tell_of_masters(&front),
            previous::tell_of_waiting(&front),
        )
    };
    tokio::select! {
        () = served => {}
        _ = chores => {}
    }
}
