//! HTTP client of the admin address, with a member's certificate or an account where one is required.

use std::fmt;
use std::io::ErrorKind;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::HeaderValue;
use hyper::http::request::Builder;
use hyper::{Request, Response, StatusCode, Version, header};
use hyper_util::rt::TokioIo;
use plumbing::address::{bare, host_part};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tls::MaybeTls;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::security::caller::is_local;

/// A member that does not answer in this time is taken for silent.
pub(crate) const GET_TIMEOUT: Duration = Duration::from_secs(2);
/// What is to be done may take as long as an election and its own time limit.
pub(crate) const ORDER_TIMEOUT: Duration = Duration::from_secs(30);
/// The most bytes that are read of an answer: a whole diary with all its lines is smaller.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// A client's proof of its role.
#[derive(Clone)]
pub enum Credentials {
    /// The certificate of a member.
    Member(node::Encryption),
    /// The header for an account, and TLS if the members have a certificate.
    Account(HeaderValue, Option<tls::Connector>),
    /// TLS without a proof, for the password of a protocol's user.
    Anonymous(tls::Connector),
}

impl Credentials {
    /// Those of a named operator or reader.
    #[must_use]
    pub fn account(name: &str, password: &str, tls: Option<tls::Connector>) -> Credentials {
        let header = format!("Basic {}", STANDARD.encode(format!("{name}:{password}")));
        Credentials::Account(header.try_into().expect("Base64 is ASCII"), tls)
    }
}

/// Credentials for one admin address.
#[derive(Clone, Copy)]
pub struct Authentication<'a> {
    /// The proof.
    pub credentials: &'a Credentials,
    /// The address in the list of members, if the member is reached at another one. Its certificate names that host.
    pub listed: Option<&'a str>,
}

/// An answer with a status other than 200.
#[derive(Debug)]
pub struct HttpError {
    /// The admin address that answered.
    pub address: String,
    /// The status code.
    pub status: StatusCode,
    /// The text of the answer.
    pub reason: String,
}

impl fmt::Display for HttpError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} answers {}: {}", self.address, self.status, self.reason)
    }
}

impl std::error::Error for HttpError {}

/// The JSON page at `path` of the member that listens on `address`.
pub async fn get_json<T: DeserializeOwned>(address: &str, path: &str) -> anyhow::Result<T> {
    node::resolve_ahead(address).await.with_context(|| format!("cannot connect to {address}"))?;

    let page = open(address, None, Request::get(path), String::new());
    decode(address, path, page, GET_TIMEOUT).await
}

/// The same for a page that the command cannot do without, and that may take a certificate.
pub async fn get_json_slow<T: DeserializeOwned>(
    address: &str,
    authentication: Option<Authentication<'_>>,
    path: &str,
) -> anyhow::Result<T> {
    decode(address, path, open(address, authentication, Request::get(path), String::new()), ORDER_TIMEOUT).await
}

/// The answer in JSON to an order in JSON, given at `path` of the member that listens on `address`.
pub async fn order<T: DeserializeOwned>(
    address: &str,
    authentication: Option<Authentication<'_>>,
    path: &str,
    order: &impl Serialize,
) -> anyhow::Result<T> {
    let body = serde_json::to_string(order).context("cannot encode the request as JSON")?;
    let request = Request::post(path).header(header::CONTENT_TYPE, "application/json");
    decode(address, path, open(address, authentication, request, body), ORDER_TIMEOUT).await
}

/// Sends a request and returns the body of its answer, which is still on its way. An answer other than 200 is an error.
pub async fn open(
    address: &str,
    authentication: Option<Authentication<'_>>,
    request: Builder,
    body: String,
) -> anyhow::Result<Incoming> {
    Ok(respond(address, authentication, request, body).await?.into_body())
}

/// The bytes that a member answers to these bytes at `path`.
pub async fn exchange(
    address: &str,
    authentication: Option<Authentication<'_>>,
    path: &str,
    body: Bytes,
) -> anyhow::Result<Bytes> {
    let request = Request::post(path).header(header::CONTENT_TYPE, "application/octet-stream");
    let answer = async { read(address, respond(address, authentication, request, body).await?.into_body()).await };
    let answer = timeout(ORDER_TIMEOUT, answer).await;
    answer.with_context(|| format!("{address}: timed out after {ORDER_TIMEOUT:?}"))?.map(Bytes::from)
}

/// The same with the head of the answer.
pub async fn respond(
    address: &str,
    authentication: Option<Authentication<'_>>,
    request: Builder,
    body: impl Into<Bytes>,
) -> anyhow::Result<Response<Incoming>> {
    let stream = TokioIo::new(connect(address, authentication).await?);
    let failed = || format!("no HTTP response from {address}");
    let (mut requests, connection) = http1::handshake(stream).await.with_context(failed)?;
    // It ends with the answer, and its errors are those of the answer.
    tokio::spawn(connection);

    let request = match authentication.map(|sent| sent.credentials) {
        Some(Credentials::Account(basic, _)) => request.header(header::AUTHORIZATION, basic),
        _ => request,
    };
    // By this version the admin address knows that no browser asks.
    let request = request.version(Version::HTTP_10).header(header::HOST, address).body(Full::new(body.into()))?;
    let answer = requests.send_request(request).await.with_context(failed)?;

    let status = answer.status();
    if status != StatusCode::OK {
        let reason = read(address, answer.into_body()).await?;
        let reason = String::from_utf8_lossy(&reason).trim().to_owned();
        bail!(HttpError { address: address.to_owned(), status, reason });
    }
    Ok(answer)
}

/// A connection to the admin address of a member, encrypted if the credentials have TLS.
async fn connect(address: &str, authentication: Option<Authentication<'_>>) -> anyhow::Result<MaybeTls> {
    let Some(Authentication { credentials, listed }) = authentication else {
        return Ok(MaybeTls::Plain(dial(address).await?));
    };
    if matches!(credentials, Credentials::Account(_, None)) {
        let socket = dial(address).await?;
        if is_local(socket.local_addr()?.ip(), socket.peer_addr()?.ip()) {
            return Ok(MaybeTls::Plain(socket));
        }
        return without_tls(address, socket).await.map(MaybeTls::Plain);
    }
    if let Some(listed) = listed
        && let Ok(wire) = handshake(credentials, listed, dial(address).await?).await
    {
        return Ok(wire);
    }
    handshake(credentials, address, dial(address).await?)
        .await
        .with_context(|| format!("TLS handshake with {address} failed"))
}

/// A connection for a password in plain text. It fails unless a probe on `socket` shows that the member has no TLS.
async fn without_tls(address: &str, socket: TcpStream) -> anyhow::Result<TcpStream> {
    // A name may lead to another member the next time.
    let probed = socket.peer_addr()?.to_string();
    let has_tls = tls::is_offered(socket).await;
    let has_tls =
        has_tls.with_context(|| format!("cannot tell whether {address} has TLS, so the password was not sent"))?;
    ensure!(
        !has_tls,
        "{address} has TLS, so the password was not sent: name the CA of its certificate with --admin-ca FILE or CONCLAVE_ADMIN_CA"
    );
    dial(&probed).await
}

/// The member's certificate must name the host of `address`.
async fn handshake(credentials: &Credentials, address: &str, socket: TcpStream) -> std::io::Result<MaybeTls> {
    match credentials {
        Credentials::Member(encryption) => encryption.mutual.connect(address, socket).await,
        Credentials::Account(_, Some(connector)) | Credentials::Anonymous(connector) => {
            connector.connect(bare(host_part(address)), socket).await
        }
        Credentials::Account(_, None) => Ok(MaybeTls::Plain(socket)),
    }
}

async fn dial(address: &str) -> anyhow::Result<TcpStream> {
    node::connect(address).await.map_err(|error| {
        let is_refused = error.kind() == ErrorKind::ConnectionRefused;
        let cause = if is_refused { " (the member is stopped, or its listen.admin is another address)" } else { "" };
        anyhow::Error::new(error).context(format!("cannot connect to {address}{cause}"))
    })
}

async fn read(address: &str, body: Incoming) -> anyhow::Result<Vec<u8>> {
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await;
    let body = body.map_err(|error| anyhow::anyhow!("cannot read the response of {address}: {error}"))?;
    Ok(body.to_bytes().into())
}

pub(crate) async fn decode<T: DeserializeOwned>(
    address: &str,
    path: &str,
    answer: impl Future<Output = anyhow::Result<Incoming>>,
    limit: Duration,
) -> anyhow::Result<T> {
    let answer = timeout(limit, async { read(address, answer.await?).await }).await;
    let answer = answer.with_context(|| format!("{address}: timed out after {limit:?}"))??;
    serde_json::from_slice(&answer)
        .with_context(|| format!("unexpected response of {address} to {path}: version mismatch?"))
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::{get, post};
    use tokio::net::TcpListener;

    use super::*;

    async fn served() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let refuse = || async { (StatusCode::FORBIDDEN, "no certificate\n") };
        let router = Router::new()
            .route("/number", get(|version: Version| async move { format!("\"{version:?}\"") }))
            .route("/double", post(|body: String| async move { format!("[{body},{body}]") }))
            .route("/refused", get(refuse))
            .route("/long", get(|| async { "1".repeat(ANSWER_BYTES_MAX + 1) }));
        tokio::spawn(async move { axum::serve(listener, router).await });
        address
    }

    #[tokio::test]
    async fn pages_and_orders_are_answered_in_json() {
        let address = served().await;
        assert_eq!(get_json::<String>(&address, "/number").await.unwrap(), "HTTP/1.0");
        assert_eq!(order::<Vec<u64>>(&address, None, "/double", &7).await.unwrap(), [7, 7]);
    }

    #[tokio::test]
    async fn a_password_needs_a_reply_that_shows_a_member_without_tls() {
        let plain = served().await;
        assert!(without_tls(&plain, dial(&plain).await.unwrap()).await.is_ok());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let silent = listener.local_addr().unwrap().to_string();
        let socket = dial(&silent).await.unwrap();
        drop(listener.accept().await.unwrap());
        assert!(without_tls(&silent, socket).await.unwrap_err().to_string().contains("the password was not sent"));
    }

    #[tokio::test]
    async fn refusals_and_answers_beyond_the_limit_are_errors() {
        let address = served().await;
        let error = |path| {
            let asked = get_json::<u64>(&address, path);
            async { format!("{:#}", asked.await.unwrap_err()) }
        };
        assert_eq!(error("/refused").await, format!("{address} answers 403 Forbidden: no certificate"));
        assert_eq!(error("/long").await, format!("cannot read the response of {address}: length limit exceeded"));
    }
}
