//! The front end: clients' connections, and how their requests reach the member and their answers come back.
//!
//! It moves bytes, keeps order and decides nothing: what a request does is decided by the leader, what a read shows
//! by the committed state, what an event is by the connection's watches.

mod audit;
mod authentication;
mod client;
mod commands;
mod connection;
mod counts;
mod credentials;
mod delays;
mod disk;
mod gssapi;
mod handshake;
mod heartbeat;
mod large;
mod long_list;
mod member_status;
mod memory;
mod operation;
mod plain;
mod query;
mod reading;
mod reconfigure;
mod shared;
mod sweep;
pub(crate) mod watch_memory;
mod watch_requests;
mod words;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use frontend::{AcceptOptions, Incoming, Listener, ProtocolView, TlsMode, TlsPolicy, serve_connections, while_leading};
use node::Handle;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::metrics::summaries;
use crate::settings::ZooKeeperOptions;
use crate::tables::members::PROTOCOL_NAME;
use crate::view::ZooKeeperView;

pub(crate) use commands::Exposure;
pub use commands::Reports;
pub(crate) use handshake::MEMORY_BYTES_PER_SESSION;
pub(crate) use member_status::{leads_since, snapshots_sent};
pub(crate) use shared::{ClientInfo, Shared, unix_milliseconds};
pub use words::WORDS;
pub(crate) use words::{AUTO, VERSION, WORD_CHOICES, is_allowed as is_word_allowed, mode, node_count};

/// The name of the port of `zookeeper.tls_listen`: ZooKeeper's `secureClientPort`.
pub const SECURE_PORT: &str = "secure";

/// The front end of one member, before it serves and while it does.
#[derive(Clone)]
pub struct ZooKeeperService {
    shared: Arc<Shared>,
}

impl ZooKeeperService {
    /// A front end for clients that connect to this address.
    #[must_use]
    pub fn new(handle: Handle, options: ZooKeeperOptions, address: SocketAddr) -> ZooKeeperService {
        // The share of the front end itself: for reports, large reads and sweeps.
        let handle = { handle }.connection(crate::prepare::PROTOCOL);
        ZooKeeperService { shared: Shared::new(handle, options, address) }
    }

    /// What the front end tells of itself, for tools.
    #[must_use]
    pub fn reports(&self) -> Reports {
        Reports::new(self.shared.clone())
    }

    /// The typed view for the admin address.
    #[must_use]
    pub fn view(&self) -> Arc<dyn ProtocolView> {
        Arc::new(ZooKeeperView(self.shared.clone()))
    }

    /// Serves clients until told to stop, with TLS on each [`SECURE_PORT`]; then answers what was taken, and closes
    /// their connections. Their sessions live on until their timeouts, so that clients can go on with another member.
    pub async fn serve(self, listeners: Vec<Listener>, shutdown: watch::Receiver<bool>) {
        let shared = self.shared;
        let policy = shared.options.listener.tls_policy();
        let (secure, plain): (Vec<_>, Vec<_>) =
            listeners.into_iter().partition(|listener| policy == TlsPolicy::Required || listener.name == SECURE_PORT);
        if let Some(address) = secure.first().and_then(|secure| secure.local_addr().ok()) {
            shared.secure_port.store(address.port().into(), Ordering::Relaxed);
        }

        let acceptor = shared.options.tls.clone();
        let chosen = if policy == TlsPolicy::Optional { acceptor.clone() } else { None };
        let served = async {
            tokio::join!(
                serve_ports(&shared, plain, chosen.map_or(TlsMode::Off, TlsMode::Optional), false, &shutdown),
                serve_ports(&shared, secure, acceptor.map_or(TlsMode::Off, TlsMode::Required), true, &shutdown),
            );
        };

        let background = async {
            tokio::join!(
                while_leading(&shared.handle, PROTOCOL_NAME, || {
                    sweep::run(&shared.handle, shared.options.container_check)
                }),
                while_leading(&shared.handle, PROTOCOL_NAME, || maintain_config_node(&shared)),
                summaries::note_elections(&shared),
                member_status::track_leaderless(&shared),
                member_status::note_learners(&shared),
                member_status::close_when_leaderless(&shared),
                member_status::close_when_unheard(&shared),
            );
        };

        tokio::select! {
            () = served => {}
            () = background => {}
        }
    }
}

async fn serve_ports(
    shared: &Arc<Shared>,
    listeners: Vec<Listener>,
    tls: TlsMode,
    is_secure: bool,
    shutdown: &watch::Receiver<bool>,
) {
    let handshake_timeout = shared.options.receive_timeout;
    let limiter = Arc::clone(&shared.limiter);
    let options = AcceptOptions { tls, handshake_timeout, first_byte_timeout: Some(handshake_timeout), limiter };
    let serve = |connection| connection::serve(Arc::clone(shared), connection, is_secure, shutdown.clone());
    serve_connections(Incoming::new(listeners, options), shutdown.clone(), serve).await;
}

/// Has what clients read of the ensemble's members be what they are.
async fn maintain_config_node(shared: &Shared) {
    let mut status_changes = shared.handle.status_changes();
    let mut written = None;
    loop {
        let version = shared.handle.view().members.version;
        if written != Some(version) {
            written = shared.update_config_node("").await.then_some(version);
        }
        if status_changes.changed().await.is_err() {
            return;
        }
    }
}

/// Sleeps until then, or for ever.
async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Waits for something, or for ever.
async fn wait_if_any(awaited: Option<impl Future<Output = ()>>) {
    match awaited {
        Some(awaited) => awaited.await,
        None => std::future::pending().await,
    }
}
