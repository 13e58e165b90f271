//! The handler of one connection: it authenticates each request, and hands it to its call.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{Request, StatusCode};
use axum::response::IntoResponse as _;
use bytes::Bytes;
use frontend::{BoxFuture, Connection};
use grpc::budget::{Account, Budget, Reserved};
use grpc::unary::{self, UnaryCall};
use grpc::{BodyLimits, read_body};
use http_body_util::{BodyExt as _, Limited};
use node::Handle;

use super::routes::{Operation, Route};
use super::{Response, Shared, instances, lists, peers};
use crate::error::Error;
use crate::front_end::PROTOCOL;

/// A body is in memory as bytes, as an instance, and as a command.
const BODY_COPIES: usize = 3;

/// One connection.
pub(crate) struct Caller {
    pub(crate) shared: Arc<Shared>,
    /// Has the connection's share of the memory, and its turns at the leader.
    pub(crate) member: Handle,
    pub(crate) account: Arc<Account>,
    pub(crate) peer: SocketAddr,
}

/// Lives as long as its connection.
pub(super) struct Handler(Arc<Caller>);

impl Handler {
    pub(super) fn new(shared: &Arc<Shared>, budget: &Arc<Budget>, connection: &Connection) -> Handler {
        let member = shared.member.client(PROTOCOL, &connection.meter);
        let peer = connection.client;
        Handler(Arc::new(Caller {
            shared: Arc::clone(shared),
            account: budget.account(member.share().clone(), peer),
            member,
            peer,
        }))
    }
}

impl grpc::Handler for Handler {
    type Route = Infallible;

    fn account(&self) -> &Arc<Account> {
        &self.0.account
    }

    fn call(&self, request: Request<Body>) -> BoxFuture<'static, Response> {
        let caller = Arc::clone(&self.0);
        Box::pin(async move {
            let started = Instant::now();
            let (head, body) = request.into_parts();
            let route = Route::of(&head.method, head.uri.path(), caller.shared.settings.context_path.as_deref());
            let operation = route.as_ref().map_or(Operation::Other, Route::operation);
            let is_read = matches!(route, Ok(Route::Read(_)));
            let answered = caller.answer(route, &head, body).await;
            let response = answered.inspect_err(|error| caller.note_limit(error)).unwrap_or_else(Error::into_response);
            if is_read {
                caller.member.note_local_read(started, || node::Operation::new(operation.name()).on(head.uri.path()));
            }
            caller.shared.counters.request(operation, response.status(), started.elapsed());
            response
        })
    }

    fn begin(&mut self, _: Arc<unary::Route<Infallible>>, _: Bytes) -> UnaryCall {
        unreachable!("Eureka selects no route for the fast path of gRPC")
    }
}

impl Caller {
    /// All calls but the renewal are boxed, so that the future of a renewal stays small.
    async fn answer(&self, route: Result<Route<'_>, Error>, head: &Parts, body: Body) -> Result<Response, Error> {
        let meter = self.member.meter().expect("a connection's handle has its meter");
        if !matches!(route, Ok(Route::Home | Route::Health { .. }))
            && !crate::auth::allows(&self.shared.auth, meter, &head.headers).await
        {
            Box::pin(self.discard(body, matches!(route, Ok(Route::Batch)))).await;
            return Err(Error::Unauthorized);
        }
        let query = head.uri.query().unwrap_or_default();
        match route? {
            Route::Renew(target) => instances::renew(self, &target, query).await,
            Route::Home => Ok(self.home().into_response()),
            Route::Health { needs_state } => Ok(health(!needs_state || self.member.has_caught_up())),
            Route::Batch => Box::pin(peers::batch(self, &head.headers, body)).await,
            Route::Read(read) => Box::pin(lists::answer(self, read, &head.headers)).await,
            Route::Register(app) => Box::pin(instances::register(self, &app, &head.headers, body)).await,
            Route::Cancel(target) => Box::pin(instances::cancel(self, &target)).await,
            Route::SetStatus(target) => Box::pin(instances::set_status(self, &target, query, false)).await,
            Route::RemoveStatus(target) => Box::pin(instances::set_status(self, &target, query, true)).await,
            Route::Metadata(target) => Box::pin(instances::merge_metadata(self, &target, query)).await,
        }
    }

    /// Notes the limit that causes an error.
    pub(super) fn note_limit(&self, error: &Error) {
        if let Error::ByLimit(key, _) = error {
            self.member.note_limit(key);
        }
    }

    /// The whole body, with the memory that its request may use.
    pub(super) async fn read(&self, body: Body) -> Result<(Bytes, Option<Reserved>), Error> {
        self.read_up_to(body, self.shared.settings.request_bytes()).await
    }

    pub(super) async fn read_up_to(
        &self,
        body: Body,
        max_request_bytes: usize,
    ) -> Result<(Bytes, Option<Reserved>), Error> {
        let settings = &self.shared.settings;
        let limits = BodyLimits {
            section: "eureka",
            max_request_bytes,
            receive_timeout: settings.receive_timeout,
            copies: BODY_COPIES,
        };
        Ok(read_body(body, &self.account, limits).await?)
    }

    /// To close a socket with unread bytes can discard the answer. Eureka's server sends its password only after a 401.
    async fn discard(&self, body: Body, is_batch: bool) {
        let settings = &self.shared.settings;
        let limit = if is_batch { peers::batch_bytes(settings) } else { settings.request_bytes() };
        if http_body::Body::size_hint(&body).lower() <= limit as u64 {
            let mut body = Limited::new(body, limit);
            let all = async { while let Some(Ok(_)) = body.frame().await {} };
            _ = tokio::time::timeout(settings.receive_timeout, all).await;
        }
    }

    /// The text at `/`. It needs no password, so it shows nothing of the registry.
    fn home(&self) -> String {
        let credentials = if self.shared.auth.is_required() { " Clients need a user and a password." } else { "" };
        format!("Conclave serves Eureka clients at /eureka. The path /eureka/apps lists all instances.{credentials}\n")
    }
}

/// The answer of Spring's actuator.
fn health(is_up: bool) -> Response {
    let (status, body) = if is_up {
        (StatusCode::OK, r#"{"status":"UP"}"#)
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, r#"{"status":"OUT_OF_SERVICE"}"#)
    };
    (status, [(CONTENT_TYPE, "application/json")], body).into_response()
}
