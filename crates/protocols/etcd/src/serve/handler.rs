//! The handler of one connection for the gRPC transport. It leaves calls to the services, or to the fast path in [`super::unary`].

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use frontend::{AcceptOptions, BoxFuture, Connection, Incoming, Listener};
use grpc::budget::Account;
use grpc::unary::{Route, UnaryCall};
use grpc::{Handler, RequestHead};
use tonic::codegen::Service as _;
use tonic::service::Routes;

use super::Shared;
use super::call::{Barrier, Client};
use super::metering::{self, KEEP_ALIVE};
use super::registry::Registration;
use super::unary::{self, ParsedHead};

/// Memory of a stream of keep-alives, and of a call of the gateway.
const KEEP_ALIVE_BYTES: usize = 12 * 1024;
const GATEWAY_BYTES: usize = 32 * 1024;

/// The ends of the paths whose calls may stay open for ever, in gRPC and in the gateway.
const LONG_LIVED: [&str; 11] = [
    "/Watch",
    "/LeaseKeepAlive",
    "/Lock",
    "/Campaign",
    "/Observe",
    "/ServerReflectionInfo",
    "/watch",
    "/keepalive",
    "/lock",
    "/campaign",
    "/observe",
];

/// The use of a port.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PortKind {
    /// The API and the pages.
    Api,
    /// The pages alone. Its connections are no clients, and their bytes are not counted.
    Pages,
}

/// Serves `routes` on `listeners` until the member stops.
pub(super) async fn serve(
    listeners: Vec<Listener>,
    accept: AcceptOptions,
    shared: Shared,
    kind: PortKind,
    routes: Routes,
) {
    let options = &shared.options;
    let settings = grpc::Settings {
        section: "etcd",
        max_streams_per_connection: options.max_streams_per_connection,
        max_waiting_request_bytes: options.max_waiting_request_bytes,
        receive_timeout: options.receive_timeout,
        idle_timeout: options.receive_timeout,
        kept_connections: None,
        unread_timeout: options.unread_timeout,
        keepalive_interval: options.keepalive_interval,
        keepalive_timeout: options.keepalive_timeout,
        client_memory_bytes: shared.handle.limits().client_memory_bytes,
        incomplete: metering::incomplete(options.receive_timeout),
    };

    let traffic = if kind == PortKind::Api { Arc::clone(&shared.metrics.traffic) } else { Arc::default() };
    let shutdown = shared.shutdown.clone();
    let router = routes.prepare().into_axum_router();
    let shared = Arc::new(shared);
    let open = move |connection: &Connection| {
        let client = shared.client(connection);
        let _registration = (kind == PortKind::Api).then(|| shared.clients.register(Arc::clone(&client)));
        EtcdHandler { shared: Arc::clone(&shared), router: router.clone(), kind, client, barrier: None, _registration }
    };
    grpc::serve(Incoming::new(listeners, accept), settings, traffic, shutdown, open).await;
}

struct EtcdHandler {
    shared: Arc<Shared>,
    router: Router,
    kind: PortKind,
    client: Arc<Client>,
    /// The barrier that the reads of the current batch share.
    barrier: Option<Barrier>,
    _registration: Option<Registration<Client>>,
}

impl Handler for EtcdHandler {
    type Route = ParsedHead;

    fn account(&self) -> &Arc<Account> {
        &self.client.account
    }

    fn call(&self, mut request: Request) -> BoxFuture<'static, Response> {
        request.extensions_mut().insert(self.client.name.clone());
        let mut router = self.router.clone();
        Box::pin(metering::serve(Arc::clone(&self.client), request, move |request| {
            let response = router.call(request);
            async move { response.await.unwrap_or_else(|never| match never {}) }
        }))
    }

    fn call_bytes(&self, path: &[u8]) -> usize {
        match path.strip_prefix(b"/v3") {
            Some(rest) if !rest.starts_with(b"lockpb") && !rest.starts_with(b"electionpb") => GATEWAY_BYTES,
            _ if path == KEEP_ALIVE.as_bytes() => KEEP_ALIVE_BYTES,
            _ => grpc::CALL_BYTES,
        }
    }

    fn is_urgent(&self, path: &[u8]) -> bool {
        path == KEEP_ALIVE.as_bytes()
    }

    fn is_long_lived(&self, path: &[u8]) -> bool {
        LONG_LIVED.iter().any(|end| path.ends_with(end.as_bytes()))
    }

    fn route(&self, head: &RequestHead) -> Option<ParsedHead> {
        (self.kind == PortKind::Api).then(|| ParsedHead::of(head, &self.shared, &self.client.name))?
    }

    fn is_available(&self, head: &ParsedHead) -> bool {
        head.is_available(&self.shared)
    }

    fn decoded_bytes(&self, head: &ParsedHead, message: &[u8]) -> usize {
        head.decoded_bytes(message)
    }

    fn begin(&mut self, route: Arc<Route<ParsedHead>>, message: Bytes) -> UnaryCall {
        unary::begin(Arc::clone(&self.shared), Arc::clone(&self.client), route, message, &mut self.barrier)
    }

    /// A read that arrives later may follow a write that this barrier has not seen.
    fn end_batch(&mut self) {
        self.barrier = None;
    }
}
