//! Serves the HTTP APIs v1, v2 and v3: reads a request, identifies its client, and routes it by its path. Decides nothing.
//!
//! The modules below only parse parameters, call the operations of `serve`, and write the answer in the form of their API.

mod auth;
pub(crate) mod blocking;
mod body;
mod cluster;
mod config;
mod console;
pub(crate) mod limits;
mod multipart;
mod namespaces;
mod naming;
mod parameters;
mod prometheus;
mod proxies;
mod response;

use std::sync::Arc;

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, Request, StatusCode};
use bytes::Bytes;
use grpc::budget::{Account, SMALL_BYTES, with_guard};
use serde::Serialize;

pub(super) use self::cluster::{own_address, serving};
pub(crate) use self::config::transfer;
use self::parameters::Parameters;
use self::response::{Refusal, Reply, Response};
use super::{Caller, Shared};
use crate::auth::{Credentials, authenticate};
use crate::error::Error;

/// The header, and the label of a caller, that selects a tagged configuration.
const TAG_LABEL: &str = "Vipserver-Tag";

/// The version of the API that a path belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    /// Also the paths without a version.
    V1,
    V2,
    V3,
}

/// One request, read whole.
pub(crate) struct Call {
    pub(crate) shared: Arc<Shared>,
    pub(crate) caller: Caller,
    pub(crate) method: Method,
    /// The path below `nacos.context_path`, without a trailing slash.
    pub(crate) path: String,
    pub(crate) version: Version,
    pub(crate) headers: HeaderMap,
    pub(crate) parameters: Parameters,
    /// The body unless it is a form. Of a multipart form, it is the field `file`.
    pub(crate) body: Bytes,
    pub(crate) account: Arc<Account>,
}

impl Call {
    /// The method and the path.
    pub(crate) fn route(&self) -> (&str, &str) {
        (self.method.as_str(), self.path.as_str())
    }

    /// The value of a header, unless it is empty or not ASCII.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok().filter(|value| !value.is_empty())
    }

    /// The success of a call that API v1 answers with bare JSON.
    pub(crate) fn data(&self, data: &(impl Serialize + ?Sized)) -> Response {
        if self.version == Version::V1 { response::json(data) } else { response::success(data) }
    }

    /// The success of a call that API v1 answers with code 200 and `message`.
    pub(crate) fn wrapped(&self, message: Option<&str>, data: &(impl Serialize + ?Sized)) -> Response {
        if self.version == Version::V1 { response::rest(message, data) } else { response::success(data) }
    }

    /// Reads the parameters of the query and the body. Some clients send a form without a `Content-Type`.
    fn parse(&mut self, query: &str, body: Bytes) -> Result<(), Refusal> {
        self.parameters.parse(query.as_bytes())?;
        let content_type = self.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let media_type = content_type.split(';').next().unwrap_or_default().trim();
        let is_form = media_type.is_empty() || media_type.eq_ignore_ascii_case("application/x-www-form-urlencoded");
        if media_type.eq_ignore_ascii_case("multipart/form-data") {
            self.body = multipart::parse(content_type, &body, &mut self.parameters)?;
        } else if is_form && !matches!(body.first(), Some(b'[' | b'{')) {
            self.parameters.parse(&body)?;
        } else {
            self.body = body;
        }
        Ok(())
    }

    /// Sets the address, the tag and the user of the caller.
    async fn identify(&mut self, area: Area) -> Result<(), Refusal> {
        if let Some(trusted) = &self.shared.settings.http.trusted_proxies {
            self.caller.address = proxies::client_address(self.caller.address, &self.headers, trusted);
        }
        if let Some(tag) = self.header(TAG_LABEL).map(str::to_owned) {
            self.caller.labels = Arc::new([(TAG_LABEL.to_owned(), tag)].into());
        }

        // A stale token must not stop a probe or a login.
        if area == Area::Console
            || (area == Area::Auth && (self.path.ends_with("/login") || self.path.ends_with("/admin")))
        {
            return Ok(());
        }

        let token = self.header("authorization").filter(|value| value.starts_with("Bearer "));
        let token = token.or_else(|| self.header("accesstoken")).or_else(|| self.parameters.get("accessToken"));
        // In the calls on accounts, these parameters name the account that changes.
        let [username, password] = if area == Area::Auth {
            [None, None]
        } else {
            ["username", "password"].map(|name| self.parameters.get(name))
        };
        let basic = if area == Area::Prometheus {
            self.header("authorization").and_then(prometheus::basic_credentials)
        } else {
            None
        };
        let (username, password) =
            basic.as_ref().map_or((username, password), |(name, password)| (Some(name), Some(password)));

        let user = authenticate(&self.shared, &self.caller, Credentials { token, username, password }).await?;
        self.caller.member.note_user(user.as_deref());
        self.caller.user = user;
        Ok(())
    }
}

/// The module that serves a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Area {
    Auth,
    Cluster,
    Config,
    Console,
    Namespaces,
    Naming,
    Prometheus,
}

/// The first prefix that a path has gives its area. [`Area::Console`] refuses the paths that have none.
const AREAS: [(&str, Area); 21] = [
    ("/v1/ns/health/server", Area::Console),
    ("/v1/ns/", Area::Naming),
    ("/v1/cs/", Area::Config),
    ("/v2/ns/", Area::Naming),
    ("/v2/cs/", Area::Config),
    ("/v3/client/ns/", Area::Naming),
    ("/v3/client/cs/", Area::Config),
    ("/v3/admin/ns/", Area::Naming),
    ("/v3/admin/cs/", Area::Config),
    ("/v1/auth/", Area::Auth),
    ("/v3/auth/", Area::Auth),
    ("/v1/console/namespaces", Area::Namespaces),
    ("/v2/console/namespace", Area::Namespaces),
    ("/v3/admin/core/namespace", Area::Namespaces),
    ("/v3/admin/core/state", Area::Console),
    ("/v1/core/", Area::Cluster),
    ("/v2/core/", Area::Cluster),
    ("/v3/admin/core/", Area::Cluster),
    ("/actuator/health", Area::Console),
    ("/actuator/", Area::Cluster),
    ("/prometheus", Area::Prometheus),
];

/// Answers a request that is no gRPC call. `caller` is that of the connection: the peer's address and no user.
pub(crate) async fn serve(
    shared: Arc<Shared>,
    caller: Caller,
    account: Arc<Account>,
    request: Request<Body>,
) -> Response {
    let (Parts { method, uri, headers, .. }, body) = request.into_parts();
    let Some(path) = shared.settings.http.below(uri.path()).map(str::to_owned) else {
        let start = shared.settings.http.context_path();
        let message =
            format!("all paths begin with {start}: set the client's context path to it, or change nacos.context_path");
        return response::spring_error(StatusCode::NOT_FOUND, uri.path(), &message);
    };

    let version = match path.get(..4) {
        Some("/v2/") => Version::V2,
        Some("/v3/") => Version::V3,
        _ => Version::V1,
    };
    let is_head = method == Method::HEAD;
    let method = if is_head { Method::GET } else { method };
    let parameters = Parameters::default();
    let mut call = Call { shared, caller, method, path, version, headers, parameters, body: Bytes::new(), account };

    let reply = read_and_route(&mut call, uri.query().unwrap_or_default(), body).await;
    let response = reply.unwrap_or_else(|refusal| {
        if let Some(key) = refusal.limit {
            call.caller.member.note_limit(key);
        }
        // In Nacos a filter refuses these requests, so Spring writes the answer. Tools read its `message`.
        if version == Version::V1 && refusal.status == StatusCode::FORBIDDEN && !call.path.ends_with("/login") {
            return response::spring_error(refusal.status, uri.path(), &refusal.message);
        }
        refusal.into_response(version)
    });
    if is_head { without_body(response) } else { charged(response, &call.account).await }
}

/// The response to `HEAD`, from that to `GET`.
fn without_body(response: Response) -> Response {
    let (mut head, body) = response.into_parts();
    head.headers.extend(body.size_hint().exact().map(|bytes| (CONTENT_LENGTH, bytes.into())));
    Response::from_parts(head, Body::empty())
}

async fn read_and_route(call: &mut Call, query: &str, body: Body) -> Reply {
    let (body, _reserved) = body::read(body, &call.account, &call.shared.settings).await?;
    crate::bridge::refuse_own(&call.shared, &call.headers)?;
    call.parse(query, body)?;
    let area = AREAS.iter().find(|(prefix, _)| call.path.starts_with(*prefix)).map_or(Area::Console, |(_, area)| *area);
    call.identify(area).await?;
    // Boxed, so that an open call holds only the future of its own area.
    match area {
        Area::Auth => Box::pin(auth::route(call)).await,
        Area::Cluster => Box::pin(cluster::route(call)).await,
        Area::Config => Box::pin(config::route(call)).await,
        Area::Console => Box::pin(console::route(call)).await,
        Area::Namespaces => Box::pin(namespaces::route(call)).await,
        Area::Naming => Box::pin(naming::route(call)).await,
        Area::Prometheus => Box::pin(prometheus::route(call)).await,
    }
}

/// Charges a large response to the connection until the socket has taken it.
async fn charged(response: Response, account: &Account) -> Response {
    let size = response.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
    let Some(size) = size.filter(|&size| size > SMALL_BYTES) else { return response };
    let (head, body) = response.into_parts();
    match to_bytes(body, size).await {
        Ok(bytes) => Response::from_parts(head, Body::from(with_guard(bytes, account.charge(size)))),
        Err(error) => Refusal::from(Error::Internal(error.to_string())).into_response(Version::V1),
    }
}
