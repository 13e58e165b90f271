//! The handler of one TCP connection: it sends each call to gRPC or to HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use axum::body::Body;
use axum::http::{Request, Response, StatusCode, Version};
use axum::response::IntoResponse as _;
use bytes::Bytes;
use frontend::{BoxFuture, Connection, ConnectionId};
use grpc::budget::{Account, Budget};
use grpc::unary::{Route, UnaryCall};
use grpc::{CALL_BYTES, RequestHead};
use node::Handle;
use tokio::sync::watch;

use super::grpc::{Stage, connection, dispatch};
use super::{Caller, Shared, http, now_milliseconds, ports};
use crate::tables::PROTOCOL;
use crate::wire::{REQUEST_PATH, STREAM_PATH};

/// One TCP connection. The unary calls and the stream of a gRPC client share it, so it is the client's identity.
pub(super) struct Transport {
    pub(super) shared: Arc<Shared>,
    pub(super) id: ConnectionId,
    pub(super) peer: SocketAddr,
    pub(super) port: &'static str,
    pub(super) opened_milliseconds: u64,
    pub(super) member: Handle,
    pub(super) account: Arc<Account>,
    pub(super) stage: watch::Sender<Stage>,
    /// A health check was refused for want of a session.
    pub(super) has_failed_check: AtomicBool,
}

impl Transport {
    /// The `connectionId` of Nacos.
    pub(super) fn name(&self) -> String {
        format!("{}_{}_{}", self.opened_milliseconds, self.peer.ip(), self.peer.port())
    }

    async fn answer_http(self: Arc<Self>, request: Request<Body>) -> Response<Body> {
        if request.version() != Version::HTTP_2 {
            ports::note_http_request(&self, request.uri().path());
        }
        let path = request.uri().path();
        let below = self.shared.settings.http.below(path);
        if matches!(below, Some("" | "/index.html")) {
            return ports::page(&self, request.headers());
        }
        let is_probe = path.ends_with("/liveness") || path.ends_with("/readiness");
        if !is_probe && let Err(error) = self.member.caught_up_soon().await {
            return (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response();
        }
        let caller = Caller::new(self.member.clone(), self.peer);
        let labels = crate::metrics::HttpLabels::of(request.method().as_str(), below.unwrap_or_default());
        let started = Instant::now();
        let response = http::serve(Arc::clone(&self.shared), caller, Arc::clone(&self.account), request).await;
        self.shared.counters.http_request(labels, started.elapsed());
        response
    }
}

/// Lives as long as its connection.
pub(super) struct Handler(Arc<Transport>);

impl Handler {
    pub(super) fn new(shared: &Arc<Shared>, budget: &Arc<Budget>, connection: &Connection) -> Handler {
        let member = shared.member.client(PROTOCOL, &connection.meter);
        Handler(Arc::new(Transport {
            shared: Arc::clone(shared),
            id: connection.id,
            peer: connection.client,
            port: connection.port,
            opened_milliseconds: now_milliseconds(),
            account: budget.account(member.share().clone(), connection.client),
            member,
            stage: watch::Sender::new(Stage::NoStream),
            has_failed_check: AtomicBool::new(false),
        }))
    }
}

impl Drop for Handler {
    fn drop(&mut self) {
        if let Stage::Open(session) = self.0.stage.send_replace(Stage::Closed) {
            session.close(connection::CLOSED_BY_CLIENT);
        }
    }
}

impl grpc::Handler for Handler {
    type Route = ();

    fn account(&self) -> &Arc<Account> {
        &self.0.account
    }

    fn call(&self, request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
        let transport = Arc::clone(&self.0);
        let is_grpc = request.version() == Version::HTTP_2;
        match request.uri().path() {
            REQUEST_PATH if is_grpc => Box::pin(dispatch::answer_body(transport, request.into_body())),
            STREAM_PATH if is_grpc => Box::pin(std::future::ready(connection::open(transport, request.into_body()))),
            _ => Box::pin(transport.answer_http(request)),
        }
    }

    fn call_bytes(&self, path: &[u8]) -> usize {
        // The stream has a task and a channel of its own.
        if self.is_long_lived(path) { 2 * CALL_BYTES } else { CALL_BYTES }
    }

    fn head_bytes(&self) -> usize {
        http::limits::HEAD_BYTES
    }

    fn is_long_lived(&self, path: &[u8]) -> bool {
        path == STREAM_PATH.as_bytes()
    }

    fn route(&self, head: &RequestHead) -> Option<()> {
        (head.path == REQUEST_PATH).then_some(())
    }

    fn begin(&mut self, _: Arc<Route<()>>, message: Bytes) -> UnaryCall {
        UnaryCall { future: Box::pin(dispatch::answer_message(Arc::clone(&self.0), message)), is_immediate: true }
    }
}
