//! The JSON gateway: the same services over plain HTTP, on the same port. A request is turned into a message by the
//! service's own description and handed to the very services that gRPC clients call.

mod codec;
#[cfg(test)]
mod fuzz;
mod json;
mod paths;
mod reader;
mod requests;
mod writer;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use prost_reflect::{DescriptorPool, MethodDescriptor};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt, once};
use tonic::metadata::{AsciiMetadataKey, MetadataMap};
use tonic::service::Routes;
use tonic::{Code, Request, Status, Streaming};

use codec::Raw;
use paths::{PATHS, PREFIXES};
use requests::{content_length, read_body, read_requests};

use crate::error::{LIMIT, Refusal, naming_limit};
use crate::metrics::calls;
use crate::serve::background::spawn_background;
use crate::serve::call::{self, Client};
use crate::serve::large;
use crate::settings::EtcdOptions;
use crate::wire::DESCRIPTIONS;

/// Headers with this prefix become metadata of the call.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// The header with the metadata that names the limit behind a refusal.
const LIMIT_HEADER: &str = "grpc-metadata-conclave-limit";

/// Bytes as base64 in JSON are a third larger; the rest is room for names and spaces.
const JSON_GROWTH: usize = 2;

/// Requests of one streamed call that were read and are not taken by the service yet.
const REQUESTS_AHEAD: usize = 1;

/// Bytes that are converted on the task of a connection.
const INLINE_BYTES: usize = 1024 * 1024;

/// The time that the head of a response waits for a body of unknown length to begin. A client may wait for the head first.
const HEAD_DELAY: Duration = Duration::from_secs(1);

/// Adds the gateway's paths to those of the gRPC services, which it calls.
pub(super) fn router(services: &Routes, max_message_bytes: usize, options: &EtcdOptions) -> Router {
    let gateway = Arc::new(Gateway::new(services.clone(), max_message_bytes, options));
    let router = PREFIXES
        .iter()
        .fold(Router::new(), |router, prefix| router.route(&format!("{prefix}/{{*path}}"), axum::routing::any(answer)));
    router.with_state(gateway)
}

struct Gateway {
    services: Routes,
    /// By path behind the prefix.
    methods: BTreeMap<&'static str, MethodDescriptor>,
    max_body_bytes: usize,
    max_answer_bytes: usize,
}

impl Gateway {
    fn new(services: Routes, max_message_bytes: usize, options: &EtcdOptions) -> Gateway {
        let pool = DescriptorPool::decode(DESCRIPTIONS).expect("the descriptions were compiled with the program");
        let find = |name: &str| {
            let (service, method) = name.rsplit_once('.').expect("names in the table are qualified");
            let service = pool.get_service_by_name(service)?;
            service.methods().find(|candidate| candidate.name() == method)
        };
        let methods = PATHS.iter().map(|(path, name)| (*path, find(name).expect("the table names known methods")));
        Gateway {
            services,
            methods: methods.collect(),
            max_body_bytes: max_message_bytes * JSON_GROWTH,
            max_answer_bytes: options.max_gateway_answer_bytes,
        }
    }
}

async fn answer(
    State(gateway): State<Arc<Gateway>>,
    http_method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Response {
    if http_method == Method::OPTIONS {
        return StatusCode::OK.into_response();
    }
    let Some(method) = gateway.methods.get(behind_prefix(uri.path())) else {
        return (StatusCode::NOT_FOUND, "Not Found\n").into_response();
    };
    if http_method != Method::POST {
        return (StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n").into_response();
    }

    call::mark_json();
    let metadata = metadata_of(&headers);
    let answer = async {
        if method.is_client_streaming() {
            gateway.converse(method, metadata, body, content_length(&headers)).await
        } else {
            gateway.ask(method, metadata, body, content_length(&headers)).await
        }
    };

    let answered = match calls::time_limit(&headers) {
        Some(time_limit) => timeout(time_limit, answer).await.unwrap_or_else(|_| Err(calls::deadline_exceeded())),
        None => answer.await,
    };
    answered.unwrap_or_else(|status| error_response(&status))
}

/// What follows the prefix: a path with its slash.
fn behind_prefix(path: &str) -> &str {
    // One prefix begins another.
    let behind = |prefix: &&str| path.strip_prefix(*prefix).filter(|rest| rest.starts_with('/'));
    PREFIXES.iter().find_map(behind).unwrap_or_default()
}

impl Gateway {
    /// One request; one response or a stream of them.
    async fn ask(
        &self,
        method: &MethodDescriptor,
        metadata: MetadataMap,
        body: Body,
        length: Option<usize>,
    ) -> Result<Response, Status> {
        let input = method.input();
        let output = method.output();
        let text = read_body(body, length, self.max_body_bytes).await?;
        let message = convert(text.len(), move || json::read(&input, &text)).await?;
        let mut request = Request::new(message);
        *request.metadata_mut() = metadata;

        let (mut client, path) = self.client(method).await?;
        if method.is_server_streaming() {
            let responses = client.server_streaming(request, path, Raw).await?;
            // An election without a leader has no first response for a long time.
            call::keep_request()?;
            return lines(method, Box::pin(responses.into_inner().fuse()), true).await;
        }

        let connection = call::client()?;
        let mut response = client.unary(request, path, Raw).await.map_err(|status| name_limit(status, &connection))?;
        if let Some(text) = large::text(response.extensions_mut()) {
            return Ok(([(header::CONTENT_TYPE, "application/json")], text).into_response());
        }
        let response = response.into_inner();
        let text = convert(response.len(), move || json::write(&output, &response, [""; 2])).await?;
        Ok(([(header::CONTENT_TYPE, "application/json")], text).into_response())
    }

    /// A stream of requests and a stream of responses.
    async fn converse(
        &self,
        method: &MethodDescriptor,
        metadata: MetadataMap,
        body: Body,
        length: Option<usize>,
    ) -> Result<Response, Status> {
        let (body, has_request) = if length.is_some() { (body, true) } else { await_beginning(body).await };

        let (sender, messages) = channel(REQUESTS_AHEAD);
        let (refuse, refusals) = channel(2);
        let client = call::client()?;
        let input = method.input();
        let body = (body, self.max_body_bytes);
        tokio::spawn(async move {
            if let Err(status) = read_requests(client, input, body, &sender).await {
                // There is room for both, and a client that is gone needs neither.
                let _ = (refuse.try_send(Some(Err(status))), refuse.try_send(None));
                // The end of the requests would end the responses, perhaps before the refusal.
                refuse.closed().await;
            }
        });

        let mut request = Request::new(ReceiverStream::new(messages));
        *request.metadata_mut() = metadata;
        let (mut client, path) = self.client(method).await?;
        let responses = client.streaming(request, path, Raw).await?.into_inner();
        lines(method, merged(responses, refusals), has_request).await
    }

    async fn client(
        &self,
        method: &MethodDescriptor,
    ) -> Result<(tonic::client::Grpc<Routes>, axum::http::uri::PathAndQuery), Status> {
        let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
        let path = path.parse().map_err(|_| Status::internal("a method's name is not a path"))?;
        let mut client =
            tonic::client::Grpc::new(self.services.clone()).max_decoding_message_size(self.max_answer_bytes);
        client.ready().await.map_err(|_| Status::internal("the services are not ready"))?;
        Ok((client, path))
    }
}

/// Returns the same body, and whether it began within [`HEAD_DELAY`].
async fn await_beginning(body: Body) -> (Body, bool) {
    let mut chunks = body.into_data_stream().fuse();
    let first = timeout(HEAD_DELAY, chunks.next()).await.ok().flatten();
    let has_begun = first.is_some();
    (Body::from_stream(tokio_stream::iter(first).chain(chunks)), has_begun)
}

/// The encoded responses of a stream. It may be polled after its end.
type Responses = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;

/// Either of the two ends the answer, by `None`.
fn merged(responses: Streaming<Bytes>, refusals: Receiver<Option<Result<Bytes, Status>>>) -> Responses {
    let both = responses.map(Some).chain(once(None)).merge(ReceiverStream::new(refusals));
    Box::pin(both.map_while(|response| response).fuse())
}

/// One line of JSON a response, and one for the error if there is one.
/// With `has_request`, the head waits for the first line, and an error there sets the HTTP status.
async fn lines(method: &MethodDescriptor, mut responses: Responses, has_request: bool) -> Result<Response, Status> {
    let output = method.output();
    let client = call::client()?;
    let first = if has_request { responses.next().await } else { None };
    let first = first.map(|first| first.map_err(|status| name_limit(status, &client)));
    let code = if let Some(Err(status)) = &first { status.code() } else { Code::Ok };
    let lines = tokio_stream::iter(first).chain(responses).map(move |response| {
        let line = response.and_then(|message| json::write(&output, &message, ["{\"result\":", "}\n"]));
        let error = |status| (stream_error(&name_limit(status, &client)).to_string() + "\n").into_bytes();
        Ok::<_, std::convert::Infallible>(line.unwrap_or_else(error))
    });
    Ok((http_status(code), [(header::CONTENT_TYPE, "application/json")], Body::from_stream(lines)).into_response())
}

/// Converts `bytes` of JSON or protobuf: here if they are few, and on a thread of its own if that would keep others waiting.
async fn convert<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    if bytes <= INLINE_BYTES { work() } else { spawn_background(work)?.await.map_err(|_| Refusal::Stopped)? }
}

/// An answer that is too long is found to be by its first bytes, and refused in words that name no limit of ours.
fn name_limit(status: Status, client: &Client) -> Status {
    if !status.message().contains("decoded message length too large") {
        return status;
    }
    client.handle.note_limit("etcd.max_gateway_answer_bytes");
    let limit = client.options.max_gateway_answer_bytes;
    let status = Status::resource_exhausted(format!(
        "etcdserver: response too large: etcd.max_gateway_answer_bytes = {limit} exceeded; request fewer keys, or use gRPC"
    ));
    naming_limit(status, "etcd.max_gateway_answer_bytes", limit as u64)
}

/// With the names of 3.6 (`code`) and those of before.
fn stream_error(status: &Status) -> serde_json::Value {
    let http = http_status(status.code());
    let code = i32::from(status.code());
    serde_json::json!({ "error": {
        "code": code,
        "grpc_code": code,
        "http_code": http.as_u16(),
        "message": status.message(),
        "http_status": http.canonical_reason().unwrap_or_default(),
    }})
}

fn error_response(status: &Status) -> Response {
    let message = status.message();
    let code = i32::from(status.code());
    let body = serde_json::json!({ "error": message, "code": code, "message": message }).to_string();
    let mut response = (http_status(status.code()), [(header::CONTENT_TYPE, "application/json")], body).into_response();
    if let Some(limit) = status.metadata().get(LIMIT).and_then(|limit| HeaderValue::from_bytes(limit.as_bytes()).ok()) {
        response.headers_mut().insert(LIMIT_HEADER, limit);
    }
    response
}

/// How the public gateway spells gRPC codes.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        // Not 412, which is about conditions in headers.
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => StatusCode::BAD_REQUEST,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// `Authorization` is the token; headers with the prefix are passed on without it.
fn metadata_of(headers: &HeaderMap) -> MetadataMap {
    let mut metadata = MetadataMap::new();
    for (name, value) in headers {
        let key = match name.as_str() {
            "authorization" => Some("token"),
            // The metrics need it to tell a late call from a cancelled one.
            name @ "grpc-timeout" => Some(name),
            name => name.strip_prefix(METADATA_PREFIX),
        };
        let key = key.and_then(|key| AsciiMetadataKey::from_bytes(key.as_bytes()).ok());
        let value = value.to_str().ok().and_then(|value| value.parse().ok());
        if let (Some(key), Some(value)) = (key, value) {
            metadata.insert(key, value);
        }
    }
    metadata
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_leads_to_a_method() {
        let gateway = Gateway::new(Routes::default(), 1, &EtcdOptions::default());
        assert_eq!(gateway.methods.len(), PATHS.len(), "no path stands twice");
        assert!(gateway.methods["/watch"].is_client_streaming());
        assert!(gateway.methods["/maintenance/snapshot"].is_server_streaming());
    }

    #[test]
    fn older_spellings_of_the_prefix_mean_the_same() {
        for prefix in ["/v3", "/v3beta", "/v3alpha"] {
            assert_eq!(behind_prefix(&format!("{prefix}/lease/grant")), "/lease/grant");
        }
        for other in ["/v3", "/v3gamma/lease/grant", "/v2/keys", ""] {
            assert_eq!(behind_prefix(other), "");
        }
    }

    #[test]
    fn errors_read_as_in_the_real_gateway() {
        let status = Status::from(crate::Refusal::LeaseExists);
        assert_eq!(error_response(&status).status(), StatusCode::BAD_REQUEST);
        let error = &stream_error(&status)["error"];
        assert_eq!((&error["code"], &error["grpc_code"], &error["http_code"]), (&9.into(), &9.into(), &400.into()));
        assert_eq!(error["message"], "etcdserver: lease already exists");
    }

    #[test]
    fn headers_become_metadata() {
        let mut headers = HeaderMap::new();
        headers.insert("Authorization", "secret".parse().unwrap());
        headers.insert("Grpc-Metadata-hasleader", "true".parse().unwrap());
        headers.insert("Accept", "text/html".parse().unwrap());
        let metadata = metadata_of(&headers);
        assert_eq!(metadata.get("token").unwrap(), "secret");
        assert_eq!(metadata.get("hasleader").unwrap(), "true");
        assert_eq!(metadata.len(), 2);
    }
}
