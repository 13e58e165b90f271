//! Accepts connections, and serves each by the version of HTTP that its client speaks.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use frontend::{Connection, Incoming, serve_connections};
use node::{LogThrottle, Meter};
use tokio::sync::Semaphore;
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::Status;

use crate::handler::Handler;
use crate::idle_waker::IdleWaker;
use crate::socket::{Socket, Traffic};
use crate::{connection, http1};

/// Limits and timeouts of connections.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The protocol's section of the configuration. Log lines name the fields below as its keys.
    pub section: &'static str,
    /// Maximum number of concurrent calls on one connection. Further calls wait in the client.
    pub max_streams_per_connection: u32,
    /// Maximum size of the requests of one connection that no call has read yet. At least 2 MiB.
    pub max_waiting_request_bytes: usize,
    /// Time for the first request of a connection, and for the rest of a half-sent head or message of the fast path.
    pub receive_timeout: Duration,
    /// Time for the head of the next request on an HTTP/1.1 connection. Beyond it the connection is closed.
    pub idle_timeout: Duration,
    /// Maximum number of HTTP/1.1 connections that stay open after an answer. Further ones serve one request each.
    ///
    /// At most half of the HTTP/1.1 connections stay open, so that a new client finds room. With `None`, all stay open.
    pub kept_connections: Option<usize>,
    /// Time after which unread responses are cancelled, if other connections wait for memory.
    pub unread_timeout: Duration,
    /// Interval of pings on idle connections.
    pub keepalive_interval: Duration,
    /// Timeout of such a ping.
    pub keepalive_timeout: Duration,
    /// `limits.client_memory_bytes`, which also limits the number of HTTP/1.1 connections.
    pub client_memory_bytes: usize,
    /// The status of a call that exceeds `receive_timeout`.
    pub incomplete: Status,
}

/// State that all connections of some ports share.
pub(crate) struct Server {
    pub(crate) settings: Settings,
    pub(crate) http1_permits: Semaphore,
    pub(crate) keep_alive_permits: Semaphore,
    pub(crate) idle_waker: Option<Arc<IdleWaker>>,
    tls_lines: LogThrottle,
}

impl Server {
    fn log_unexpected_tls(&self, client: SocketAddr) {
        if self.tls_lines.allows(Instant::now()) {
            let section = self.settings.section;
            tracing::warn!(%client, "the client uses TLS, but this port does not: set {section}.tls_certificate, or turn off TLS in the client");
        }
    }

    pub(crate) fn note_stalled(&self, meter: &Meter) {
        meter.note_limit("limits.client_memory_bytes");
        let client = meter.address;
        let Settings { section, unread_timeout, .. } = self.settings;
        tracing::warn!(
            %client,
            "responses cancelled: unread for {section}.unread_timeout = {unread_timeout:?} while other clients wait for limits.client_memory_bytes"
        );
    }
}

/// Serves connections until `shutdown` becomes true, and counts their bytes in `traffic`. `open` makes the handler of each.
pub async fn serve<H: Handler>(
    incoming: Incoming,
    settings: Settings,
    traffic: Arc<Traffic>,
    shutdown: Receiver<bool>,
    open: impl Fn(&Connection) -> H,
) {
    let http1_connections = settings.client_memory_bytes / http1::CONNECTION_BYTES;
    let kept = settings.kept_connections.map_or(http1_connections, |kept| kept.min(http1_connections / 2));
    // Its tasks end with this future.
    let mut tasks = JoinSet::new();
    let server = Arc::new(Server {
        settings,
        http1_permits: Semaphore::new(http1_connections),
        keep_alive_permits: Semaphore::new(kept),
        idle_waker: IdleWaker::start(&mut tasks),
        tls_lines: LogThrottle::default(),
    });

    let stopped = shutdown.clone();
    let serve_one = move |connection: Connection| {
        let server = Arc::clone(&server);
        let shutdown = stopped.clone();
        let handler = open(&connection);
        let account = Arc::clone(handler.account());
        account.set_meter(&connection.meter);
        let socket = Socket::new(connection, &traffic, Arc::clone(&account));
        async move {
            tokio::select! {
                biased;
                () = account.closed() => {}
                () = serve_connection(socket, server, handler, shutdown) => {}
            }
        }
    };
    serve_connections(incoming, shutdown, serve_one).await;
}

async fn serve_connection(mut socket: Socket, server: Arc<Server>, handler: impl Handler, shutdown: Receiver<bool>) {
    match timeout(server.settings.receive_timeout, socket.speaks_http2()).await {
        Ok(Ok(true)) => connection::serve(socket, server, handler, shutdown).await,
        Ok(Ok(false)) => {
            if socket.begins_with_tls() {
                server.log_unexpected_tls(socket.client());
            }
            // Boxed, so that the task of every other connection stays small.
            Box::pin(http1::serve(socket, server, handler, shutdown)).await;
        }
        Ok(Err(_)) | Err(_) => {}
    }
}
