//! The way of the bytes: connections that speak HTTP/2 are served by a task each ([`connection`]), without a library for gRPC where a
//! call is small and frequent ([`unary`]). Anything else that comes to the port is served as HTTP/1.1 ([`http1`]).
//!
//! All calls of a connection are polled by its task ([`ready`]). So a call costs no task, and what is answered together leaves in
//! one write.

mod body;
mod connection;
mod http1;
mod ready;
mod unary;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use frontend::serving::serve_connections;
use frontend::{AcceptOptions, Connection, Incoming, TlsMode};
use tls::Acceptor;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::sync::watch::Receiver;
use tokio::time::timeout;
use tonic::codegen::Service as _;
use tonic::service::Routes;

use super::connections::CountedConnection;
use super::{Shared, metering};
use crate::budget::call::Client;

/// What a port serves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Offer {
    /// The API and the pages.
    All,
    /// The pages alone. Their bytes do not count as traffic of clients.
    Pages,
}

/// What all connections of a port serve.
struct Service {
    shared: Shared,
    router: Router,
    offer: Offer,
    /// Places for connections of HTTP/1.1.
    http1: Semaphore,
}

impl Service {
    /// Answers a request by the routes.
    fn call(&self, client: &Arc<Client>, request: Request) -> impl Future<Output = Response> + use<> {
        let mut router = self.router.clone();
        metering::serve(Arc::clone(client), request, move |request| {
            let response = router.call(request);
            async move { response.await.unwrap_or_else(|never| match never {}) }
        })
    }
}

fn log_stalled(client: SocketAddr, time_limit: Duration) {
    tracing::warn!(
        %client,
        "responses cancelled: unread for etcd.unread_patience = {time_limit:?} while other clients wait for limits.client_memory_bytes"
    );
}

/// Serves `routes` to clients on `listeners` until told to stop.
pub(super) async fn serve(
    listeners: Vec<TcpListener>,
    acceptor: Option<Arc<Acceptor>>,
    shared: Shared,
    (offer, routes): (Offer, Routes),
    shutdown: Receiver<bool>,
) {
    let metrics = if offer == Offer::All { Arc::clone(&shared.metrics) } else { Arc::default() };
    let http1 = Semaphore::new(shared.handle.limits().client_memory_bytes / http1::CONNECTION_BYTES);
    let service = Arc::new(Service { shared, http1, router: routes.prepare().into_axum_router(), offer });
    let tls = acceptor.map_or(TlsMode::Off, TlsMode::Required);
    let accepted = Incoming::new(listeners, AcceptOptions { tls, ..AcceptOptions::default() });
    let stopped = shutdown.clone();
    let serve_one = move |connection: Connection| {
        let (service, shutdown) = (Arc::clone(&service), stopped.clone());
        let client = service.shared.client();
        let mut connection = CountedConnection::new(connection, &metrics, Arc::clone(&client.account));
        async move {
            match timeout(client.options.receive_timeout, connection.speaks_http2()).await {
                Ok(Ok(true)) => connection::serve(connection, service, client, shutdown).await,
                // Boxed, so that the task of every other connection stays small.
                Ok(Ok(false)) => Box::pin(http1::serve(connection, service, client, shutdown)).await,
                Ok(Err(_)) | Err(_) => {}
            }
        }
    };
    serve_connections(accepted, shutdown, serve_one).await;
}
