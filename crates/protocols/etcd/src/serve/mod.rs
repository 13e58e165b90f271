//! The services: they take requests off the wire, bring them to where they are decided, and complete the answers.
//! Async and thin.

mod audit;
mod auth;
pub(crate) mod background;
pub(crate) mod call;
pub(crate) mod chunks;
mod cluster;
mod election;
mod gateway;
mod handler;
mod health;
mod kv;
mod large;
mod layout;
mod leader;
mod lease;
mod lock;
pub(crate) mod maintenance;
mod metering;
pub(crate) mod registry;
pub(crate) mod shared;
mod snapshot;
mod token_exchange;
mod unary;
mod wait_queue;
mod watch;

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use frontend::{AcceptOptions, Listener, Serving, TlsFilesError};
use grpc::unary::ENCODING;
use node::Handle;
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tonic::Status;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;

pub(crate) use leader::StreamGuard;
pub(crate) use shared::{Credentials, Shared};

use handler::PortKind;

use crate::auth::{TokenError, TokenKind, Tokens};
use crate::error::too_long;
use crate::metrics::{self, calls};
use crate::settings::EtcdOptions;
use crate::view::EtcdView;
use crate::wire::DESCRIPTIONS;
use crate::wire::etcdserverpb::auth_server::AuthServer;
use crate::wire::etcdserverpb::cluster_server::ClusterServer;
use crate::wire::etcdserverpb::kv_server::KvServer;
use crate::wire::etcdserverpb::lease_server::LeaseServer;
use crate::wire::etcdserverpb::maintenance_server::MaintenanceServer;
use crate::wire::etcdserverpb::watch_server::WatchServer;
use crate::wire::health::health_server::HealthServer;
use crate::wire::v3electionpb::election_server::ElectionServer;
use crate::wire::v3lockpb::lock_server::LockServer;

/// What a message may be larger than the largest request: room for the frame around it.
const MESSAGE_OVERHEAD_BYTES: usize = 512 * 1024;

/// The header that names the compressions which a client accepts.
const ACCEPTED_ENCODINGS: &str = "grpc-accept-encoding";

/// The service of one member, ready to be opened: its settings were found to be in order.
pub struct EtcdService {
    pub(crate) options: Arc<EtcdOptions>,
    pub(crate) tokens: Arc<Tokens>,
    accept: AcceptOptions,
    pages: Vec<Listener>,
}

/// Settings of the service that cannot work.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// The kind of tokens, or the keys for them.
    #[error(transparent)]
    Tokens(#[from] TokenError),
    /// The files for encryption.
    #[error(transparent)]
    Tls(#[from] TlsFilesError),
}

impl EtcdService {
    /// Reads what the settings name: the keys of signed tokens, and the files for encryption, which are relative to `base`.
    ///
    /// # Errors
    /// [`ServiceError`], if they cannot be used.
    pub fn new(options: EtcdOptions, base: &Path) -> Result<EtcdService, ServiceError> {
        let tokens = Tokens::new(&TokenKind::parse(&options.tokens)?, options.token_ttl)?;
        let accept = options.listener.open("etcd", base, &["h2", "http/1.1"])?;
        Ok(EtcdService { options: Arc::new(options), tokens: Arc::new(tokens), accept, pages: Vec::new() })
    }

    /// Serves the pages for probes and metrics on these ports as well, in plain text, and nothing else there.
    #[must_use]
    pub fn with_pages_on(self, pages: Vec<Listener>) -> EtcdService {
        EtcdService { pages, ..self }
    }

    /// The work serves etcd clients on `listeners` until `shutdown` becomes true (or its sender is gone). Then it closes all
    /// connections; calls that are under way have a second to end.
    pub fn serve(self, listeners: Vec<Listener>, handle: Handle, shutdown: Receiver<bool>) -> Serving {
        let (noticed, account_changes) = tokio::sync::watch::channel(0);
        let shared = Shared::new(handle.clone(), &self, account_changes, shutdown);
        let view = Arc::new(EtcdView(shared.clone()));
        let work = async move {
            // Dropped with this future, they end with it.
            let mut probed = JoinSet::new();
            for listener in self.pages {
                let accept = AcceptOptions::default();
                let routes = Routes::from(pages(&shared).fallback(not_found));
                probed.spawn(handler::serve(vec![listener], accept, shared.clone(), PortKind::Pages, routes));
            }
            tokio::select! {
                () = handler::serve(listeners, self.accept, shared.clone(), PortKind::Api, routes(&shared)) => {}
                () = shared::notice_account_changes(handle, noticed) => {}
                () = token_exchange::run(&shared) => {}
                () = metrics::sample_periodically(&shared) => {}
            }
        };
        Serving::new(work, view)
    }
}

/// Everything behind the port: the gRPC services, the same services as JSON, and a few pages.
fn routes(shared: &Shared) -> Routes {
    let limit = shared.options.listener.max_request_bytes + MESSAGE_OVERHEAD_BYTES;
    let services = services(shared, limit)
        .into_axum_router()
        .layer(axum::middleware::from_fn(large::unfold))
        .layer(axum::middleware::from_fn_with_state(shared.options.listener.max_request_bytes, match_etcd_responses))
        .layer(axum::middleware::from_fn_with_state(shared.clone(), leader::caught_up))
        .layer(axum::middleware::from_fn_with_state(shared.clone(), leader::required));
    let count = |router: Router| router.layer(axum::middleware::from_fn_with_state(shared.clone(), calls::count));
    let gateway = gateway::router(&Routes::from(count(services.clone())), limit, &shared.options);
    let counted = count(services.layer(axum::middleware::map_request(metering::admit)));
    Routes::from(counted.merge(gateway).merge(pages(shared)).fallback(not_found))
}

/// The plain pages.
fn pages(shared: &Shared) -> Router {
    let metrics = get(metrics::page).with_state(shared.clone());
    let pages = crate::pages::router(shared.clone()).route("/metrics", metrics);
    pages.layer(axum::middleware::from_fn(allow_options))
}

/// `OPTIONS` is answered whatever the path, as etcd does: load balancers ask so whether a server is there.
async fn allow_options(request: Request, next: Next) -> Response {
    if request.method() == Method::OPTIONS { StatusCode::OK.into_response() } else { next.run(request).await }
}

/// A service that takes messages up to a limit, compressed or not. The limit holds for what comes out as well.
macro_rules! service {
    ($server:ident, $shared:expr, $limit:expr) => {
        $server::new($shared.clone())
            .max_decoding_message_size($limit)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip)
    };
}

fn services(shared: &Shared, limit: usize) -> Routes {
    Routes::new(service!(KvServer, shared, limit))
        .add_service(service!(WatchServer, Arc::new(shared.clone()), limit))
        .add_service(service!(LeaseServer, shared, limit))
        .add_service(service!(ClusterServer, shared, limit))
        .add_service(service!(MaintenanceServer, shared, limit))
        .add_service(service!(AuthServer, shared, limit))
        .add_service(service!(LockServer, shared, limit))
        .add_service(service!(ElectionServer, shared, limit))
        .add_service(service!(HealthServer, shared, limit))
        .add_service(reflection().build_v1().expect(COMPILED))
        // What older tools ask for.
        .add_service(reflection().build_v1alpha().expect(COMPILED))
}

/// Speaks as etcd does where our gRPC library speaks otherwise: a client that does not compress its requests gets answers that
/// are not compressed, and a message that is too long is refused in gRPC's own words.
async fn match_etcd_responses(State(max_request_bytes): State<usize>, mut request: Request, next: Next) -> Response {
    let encoding = request.headers().get(ENCODING);
    if encoding.is_none_or(|encoding| encoding == "identity") {
        request.headers_mut().remove(ACCEPTED_ENCODINGS);
    }
    let mut response = next.run(request).await;
    if let Some(status) = Status::from_header_map(response.headers())
        && let Some(status) = too_long(&status, max_request_bytes)
    {
        call::note_limit("etcd.max_request_bytes");
        // Digits and letters can stand in a header.
        let _ = status.add_header(response.headers_mut());
    }
    response
}

/// Tells tools such as grpcurl which services there are.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(DESCRIPTIONS)
}

/// Why the descriptions can be read.
const COMPILED: &str = "the descriptions were compiled with the program";

/// A path that nobody serves: gRPC clients are told so in their way, others in theirs.
async fn not_found(method: Method, headers: HeaderMap) -> Response {
    if method == Method::OPTIONS {
        return StatusCode::OK.into_response();
    }
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    if content_type.is_some_and(|content_type| content_type.starts_with("application/grpc")) {
        return Status::unimplemented("unknown service or method").into_http::<Body>();
    }
    (StatusCode::NOT_FOUND, "404 page not found\n").into_response()
}
