//! The front end: clients' connections, and how their requests reach the member and their answers come back.
//!
//! It moves bytes, keeps order and decides nothing: what a request does is decided by the leader, what a read shows
//! by the committed state, what an event is by the connection's watches.

mod answers;
mod client;
mod commands;
mod connection;
mod counts;
mod delays;
mod disk;
mod durations;
mod events;
mod flow;
mod front;
mod handshake;
mod large;
mod long_list;
mod memory;
mod monitor;
mod plain;
mod proof;
mod pulse;
mod query;
mod reading;
mod reconfigure;
mod rewatch;
mod standing;
mod sweep;
mod tally;
mod watch_memory;
mod words;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use node::Handle;
use server::{AcceptOptions, Incoming, TlsMode, serve_connections, while_leading};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;

use crate::members::PROTOCOL_NAME;
use crate::options::ZooKeeperOptions;
use front::Front;

pub use commands::Reports;
pub use words::WORDS;
pub(crate) use words::{AUTO, WORD_CHOICES};

/// The front end of one member, before it serves and while it does.
#[derive(Clone)]
pub struct ZooKeeperService {
    front: Arc<Front>,
}

/// Serves ZooKeeper clients on one port until told to stop, as [`ZooKeeperService::serve`] does.
pub async fn serve(listener: TcpListener, handle: Handle, options: ZooKeeperOptions, shutdown: watch::Receiver<bool>) {
    match listener.local_addr() {
        Ok(address) => {
            ZooKeeperService::new(handle, options, address).serve(vec![listener], Vec::new(), shutdown).await;
        }
        Err(error) => warn!(%error, "cannot use the client port"),
    }
}

impl ZooKeeperService {
    /// A front end for clients that connect to this address.
    #[must_use]
    pub fn new(handle: Handle, options: ZooKeeperOptions, address: SocketAddr) -> ZooKeeperService {
        // The share of the front end itself: for reports, large reads and sweeps.
        let handle = { handle }.connection(crate::prepare::PROTOCOL);
        ZooKeeperService { front: Front::new(handle, options, address) }
    }

    /// What the front end tells of itself, for tools.
    #[must_use]
    pub fn reports(&self) -> Reports {
        Reports::new(self.front.clone())
    }

    /// Serves clients until told to stop, encrypted ones on ports of their own as well; then answers what was taken, and closes
    /// their connections. Their sessions live on until their timeouts, so that clients can go on with another member.
    pub async fn serve(self, plain: Vec<TcpListener>, secure: Vec<TcpListener>, shutdown: watch::Receiver<bool>) {
        let front = self.front;
        let (plain, secure) = if front.options.tls_required {
            (Vec::new(), plain.into_iter().chain(secure).collect())
        } else {
            (plain, secure)
        };
        if let Some(address) = secure.first().and_then(|secure| secure.local_addr().ok()) {
            front.secure_port.store(address.port().into(), Ordering::Relaxed);
        }
        let acceptor = front.options.tls.clone();
        let chosen = acceptor.clone().filter(|_| front.options.tls_on_plain_port);
        let served = async {
            tokio::join!(
                serve_ports(&front, plain, chosen.map_or(TlsMode::Off, TlsMode::Optional), false, &shutdown),
                serve_ports(&front, secure, acceptor.map_or(TlsMode::Off, TlsMode::Required), true, &shutdown),
            );
        };
        let chores = async {
            tokio::join!(
                while_leading(&front.handle, PROTOCOL_NAME, || {
                    sweep::run(&front.handle, front.options.container_check)
                }),
                while_leading(&front.handle, PROTOCOL_NAME, || keep_members_written(&front)),
                durations::note_elections(&front),
                standing::note_desertion(&front),
                standing::note_learners(&front),
                standing::close_deserted(&front),
            );
        };
        tokio::select! {
            () = served => {}
            () = chores => {}
        }
    }
}

async fn serve_ports(
    front: &Arc<Front>,
    listeners: Vec<TcpListener>,
    tls: TlsMode,
    is_secure: bool,
    shutdown: &watch::Receiver<bool>,
) {
    let (handshake_timeout, places) = (front.options.handshake_timeout, Arc::clone(&front.places));
    let options =
        AcceptOptions { tls, handshake_timeout, first_byte_timeout: Some(handshake_timeout), limiter: places };
    let serve = |connection| connection::serve(Arc::clone(front), connection, is_secure, shutdown.clone());
    serve_connections(Incoming::new(listeners, options), shutdown.clone(), serve).await;
}

/// Has what clients read of the ensemble's members be what they are.
async fn keep_members_written(front: &Front) {
    let mut standing = front.handle.status_changes();
    let mut written = None;
    loop {
        let version = front.handle.view().members.version;
        if written != Some(version) {
            written = front.write_members_down("").await.then_some(version);
        }
        if standing.changed().await.is_err() {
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
