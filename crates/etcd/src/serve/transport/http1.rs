//! The task of a connection that speaks HTTP/1.1. It knows no method of the API.

use std::pin::pin;
use std::sync::Arc;

use axum::http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use server::told_to_stop;
use tokio::sync::watch::Receiver;
use tonic::codegen::Service as _;

use super::Service;
use crate::serve::connections::CountedConnection;

/// Serves a connection until it ends, or the member stops and its request is answered.
pub(super) async fn serve(socket: CountedConnection, service: Arc<Service>, shutdown: Receiver<bool>) {
    let name = socket.name();
    let answer = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(name.clone());
        service.router.clone().call(request)
    });
    let mut connection = pin!(Builder::new().serve_connection(TokioIo::new(socket), answer));
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = told_to_stop(shutdown) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a connection ended");
    }
}
