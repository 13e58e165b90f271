//! The server of both ports, the state that its connections share, and the caller of an operation. Decides nothing: changes go to the leader.

mod balance;
pub(crate) mod config;
pub(crate) mod grpc;
pub(crate) mod http;
mod isolation;
pub(crate) mod locks;
pub(crate) mod namespaces;
pub(crate) mod naming;
mod ports;
mod refusals;
mod transport;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::{SystemTime, UNIX_EPOCH};

use ::grpc::Traffic;
use ::grpc::budget::Budget;
use frontend::{Connection, Incoming, Serving};
use node::{Handle, Reply, StreamId};
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tonic::Status;

use self::grpc::{Session, Sessions, Transit};
pub(crate) use self::ports::PortAdvice;
pub(crate) use self::refusals::Refusals;
use self::transport::Handler;
use crate::auth::Auth;
use crate::command::Kind;
use crate::error::Error;
use crate::metrics::Counters;
use crate::settings::Settings;
use crate::tables::PROTOCOL;

/// The name of the port that clients compute from the main one. Both ports serve gRPC and HTTP.
pub(crate) const GRPC_PORT: &str = "grpc";

/// The labels of a gRPC connection, by name.
pub(crate) type Labels = BTreeMap<String, String>;

/// The state that all connections and the view share.
pub(crate) struct Shared {
    /// The view hands it out as its browser.
    pub(crate) this: Weak<Shared>,
    pub(crate) member: Handle,
    pub(crate) settings: Settings,
    pub(crate) shutdown: Receiver<bool>,
    pub(crate) sessions: Sessions,
    transit: Transit,
    /// A random number, by which other members notice a restart.
    pub(crate) run: u64,
    pub(crate) traffic: Arc<Traffic>,
    pub(crate) counters: Counters,
    pub(crate) configs: config::Configs,
    pub(crate) naming: naming::Naming,
    pub(crate) auth: Auth,
    pub(crate) forwarder: crate::bridge::Forwarder,
    advice: PortAdvice,
    pub(crate) unsupported_locks: refusals::Refusals,
    pub(crate) passes: http::blocking::Passes,
}

/// The client of one request.
#[derive(Clone)]
pub(crate) struct Caller {
    /// The address that a gRPC client states, or that a trusted proxy forwards. Otherwise that of the connection.
    pub(crate) address: IpAddr,
    /// `None` without valid credentials, and while authentication is off.
    pub(crate) user: Option<String>,
    pub(crate) labels: Arc<Labels>,
    /// Has the connection's share of the memory, and its turns at the leader.
    pub(crate) member: Handle,
    /// The calls of a connection have no order, so that one failure does not fail the later ones.
    pub(crate) stream: StreamId,
    /// `None` over HTTP.
    pub(crate) session: Option<Arc<Session>>,
}

impl Caller {
    /// A caller without a user, labels or a session.
    pub(crate) fn new(member: Handle, peer: SocketAddr) -> Caller {
        let address = peer.ip();
        let labels = Arc::default();
        Caller { address, user: None, labels, member, stream: StreamId::NONE, session: None }
    }

    /// The value of a label, unless it is empty.
    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Hands a command to the leader, and waits until this member has applied it.
    pub(crate) async fn submit(&self, command: Kind) -> Result<Reply, Error> {
        let (audit, has_succeeded) = crate::audit::of_command(self, &command);
        let pending = {
            let operation = command.operation();
            self.member.submit(PROTOCOL, self.stream, command.request()).named(operation)
        };
        let decided = pending.await;
        audit.decided(&decided, has_succeeded);
        Ok(decided?)
    }

    /// The address of an HTTP client, which a trusted proxy may have named. A gRPC client can state any address.
    pub(crate) fn forwarded(&self) -> Option<IpAddr> {
        self.session.is_none().then_some(self.address)
    }
}

/// Serves the connections of the ports until the member stops.
pub(crate) fn start(
    settings: Settings,
    auth: Auth,
    advice: PortAdvice,
    incoming: Incoming,
    member: Handle,
    shutdown: Receiver<bool>,
) -> Serving {
    let shared = Arc::new_cyclic(|this| Shared {
        this: Weak::clone(this),
        transit: Transit::new(member.memory(), member.limits().client_memory_bytes),
        run: node::random(),
        member,
        settings,
        shutdown,
        sessions: Sessions::default(),
        traffic: Arc::default(),
        counters: Counters::default(),
        configs: config::Configs::default(),
        naming: naming::Naming::default(),
        auth,
        forwarder: crate::bridge::Forwarder::default(),
        unsupported_locks: refusals::Refusals::default(),
        advice,
        passes: http::blocking::Passes::default(),
    });

    let pages = crate::bridge::pages::add(crate::front_end::HOLDS.pages(shared.member.clone()), &shared);
    Serving { pages, ..Serving::new(run(Arc::clone(&shared), incoming), shared) }
}

/// Serves connections until the member stops.
async fn run(shared: Arc<Shared>, incoming: Incoming) {
    // Dropping the set ends its tasks.
    let mut background = JoinSet::new();
    background.spawn(balance::run(Arc::clone(&shared)));
    background.spawn(crate::bridge::run(Arc::clone(&shared)));
    background.spawn(config::run(Arc::clone(&shared)));
    background.spawn(isolation::run(Arc::clone(&shared)));
    background.spawn(naming::run(Arc::clone(&shared)));

    let limits = shared.settings.connection;
    let client_memory_bytes = shared.member.limits().client_memory_bytes;
    let settings = ::grpc::Settings {
        section: "nacos",
        max_streams_per_connection: limits.max_streams,
        max_waiting_request_bytes: limits.max_waiting_request_bytes,
        receive_timeout: limits.receive_timeout,
        idle_timeout: limits.receive_timeout,
        kept_connections: None,
        unread_timeout: limits.unread_timeout,
        // A session ends first, with its cause. Pings then close the socket.
        keepalive_interval: limits.keepalive_interval + limits.keepalive_timeout,
        keepalive_timeout: limits.keepalive_interval,
        client_memory_bytes,
        incomplete: self::grpc::incomplete(&limits),
    };
    let exhausted = Status::resource_exhausted("too many open calls: limits.client_memory_bytes exceeded");
    let budget = Budget::new(shared.member.memory(), client_memory_bytes, PROTOCOL, exhausted);
    let traffic = Arc::clone(&shared.traffic);
    let shutdown = shared.shutdown.clone();
    let open = move |connection: &Connection| Handler::new(&shared, &budget, connection);
    ::grpc::serve(incoming, settings, traffic, shutdown, open).await;
}

/// The time of this member's clock since 1970.
pub(crate) fn now_milliseconds() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}
