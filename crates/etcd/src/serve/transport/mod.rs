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

use std::sync::Arc;

use axum::Router;
use server::serving::serve_connections;
use server::{AcceptOptions, Connection, Incoming, TlsMode};
use tls::Acceptor;
use tokio::net::TcpListener;
use tokio::sync::watch::Receiver;
use tonic::service::Routes;

use super::Door;
use super::connections::CountedConnection;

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
    door: Door,
    router: Router,
    offer: Offer,
}

/// Serves `routes` to clients on `listeners` until told to stop.
pub(super) async fn serve(
    listeners: Vec<TcpListener>,
    acceptor: Option<Arc<Acceptor>>,
    door: Door,
    (offer, routes): (Offer, Routes),
    shutdown: Receiver<bool>,
) {
    let counts = if offer == Offer::All { Arc::clone(&door.counts) } else { Arc::default() };
    let service = Arc::new(Service { door, router: routes.prepare().into_axum_router(), offer });
    let tls = acceptor.map_or(TlsMode::Off, TlsMode::Required);
    let accepted = Incoming::new(listeners, AcceptOptions { tls, ..AcceptOptions::default() });
    let stopped = shutdown.clone();
    let serve_one = move |connection: Connection| {
        let (service, shutdown) = (Arc::clone(&service), stopped.clone());
        let mut connection = CountedConnection::new(connection, &counts);
        async move {
            match connection.speaks_http2().await {
                Ok(true) => connection::serve(connection, service, shutdown).await,
                // Boxed, so that the task of every other connection stays small.
                Ok(false) => Box::pin(http1::serve(connection, service, shutdown)).await,
                Err(_) => {}
            }
        }
    };
    serve_connections(accepted, shutdown, serve_one).await;
}
