//! The server of the port, and the state that its connections share. Decides nothing: changes go to the leader.

mod barrier;
mod connection;
mod instances;
pub(crate) mod lists;
pub(crate) mod peers;
mod pending;
mod routes;

use std::sync::{Arc, Mutex, Weak};

use frontend::security::credentials::Password;
use frontend::{Connection, Incoming, Serving};
use grpc::Traffic;
use grpc::budget::Budget;
use node::Handle;
use registry::eureka::Scope;
use tokio::sync::Notify;
use tokio::sync::watch::Receiver;
use tonic::Status;

pub(crate) use self::connection::Caller;
use self::connection::Handler;
pub(crate) use self::instances::decide;
pub(crate) use self::routes::Operation;
use crate::front_end::PROTOCOL;
use crate::metrics::Counters;
use crate::settings::Settings;

/// Eureka's clients speak HTTP/1.1. A client that begins with HTTP/2 gets the limits that the standard recommends.
const HTTP2_STREAMS: u32 = 100;
const HTTP2_WAITING_BYTES: usize = 2 << 20;

pub(crate) type Response = axum::http::Response<axum::body::Body>;

/// The state that all connections and the view share.
pub(crate) struct Shared {
    /// The view hands it out as its browser.
    pub(crate) this: Weak<Shared>,
    pub(crate) member: Handle,
    pub(crate) settings: Settings,
    /// The namespace and the group of the settings.
    pub(crate) scope: Scope,
    pub(crate) auth: Password,
    pub(crate) traffic: Arc<Traffic>,
    pub(crate) counters: Counters,
    pub(crate) lists: lists::Lists,
    pub(crate) peers: peers::Peers,
    pending: Mutex<pending::Pending>,
    has_pending: Notify,
}

/// Serves the connections of the ports until the member stops.
pub(crate) fn start(
    settings: Settings,
    auth: Password,
    peers: peers::Peers,
    incoming: Incoming,
    member: Handle,
    shutdown: Receiver<bool>,
) -> Serving {
    let shared = Arc::new_cyclic(|this| Shared {
        this: Weak::clone(this),
        member,
        scope: Scope::new(&settings.namespace, &settings.group),
        settings,
        auth,
        traffic: Arc::default(),
        counters: Counters::default(),
        lists: lists::Lists::default(),
        peers,
        pending: Mutex::default(),
        has_pending: Notify::new(),
    });
    let pages = crate::front_end::HOLDS.pages(shared.member.clone());
    Serving { pages, ..Serving::new(run(Arc::clone(&shared), incoming, shutdown), shared) }
}

/// `eureka.kept_connections`, but at most half of `eureka.connections`. The other half serves all further clients in turn.
fn kept_connections(settings: &Settings) -> usize {
    match settings.listener.connections {
        0 => settings.kept_connections,
        limit => settings.kept_connections.min(limit / 2),
    }
}

/// Serves connections until the member stops.
async fn run(shared: Arc<Shared>, incoming: Incoming, shutdown: Receiver<bool>) {
    let Settings { receive_timeout, idle_timeout, unread_timeout, .. } = shared.settings;
    let client_memory_bytes = shared.member.limits().client_memory_bytes;
    let settings = grpc::Settings {
        section: "eureka",
        max_streams_per_connection: HTTP2_STREAMS,
        max_waiting_request_bytes: HTTP2_WAITING_BYTES,
        receive_timeout,
        idle_timeout,
        kept_connections: Some(kept_connections(&shared.settings)),
        unread_timeout,
        keepalive_interval: idle_timeout,
        keepalive_timeout: receive_timeout,
        client_memory_bytes,
        incomplete: Status::deadline_exceeded("the request is incomplete after eureka.receive_timeout: send it again"),
    };

    let exhausted = Status::resource_exhausted("too many open calls: limits.client_memory_bytes exceeded");
    let budget = Budget::new(shared.member.memory(), client_memory_bytes, PROTOCOL, exhausted);
    let traffic = Arc::clone(&shared.traffic);

    let settle = pending::settle(Arc::clone(&shared));
    let replicate = peers::run(Arc::clone(&shared));
    let open = move |connection: &Connection| Handler::new(&shared, &budget, connection);
    tokio::select! {
        () = grpc::serve(incoming, settings, traffic, shutdown, open) => {}
        () = settle => {}
        () = replicate => {}
    }
}
