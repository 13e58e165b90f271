//! An HTTP client for the old servers, with or without TLS. It logs in when a server demands that, and follows no redirect.
//! No error repeats the password, a token or the answer to a login.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{HeaderMap, Method, Request, StatusCode, Uri, header};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use tls::Connector;
use tokio::io::{AsyncRead, AsyncWrite};

use super::answers::Login;
use crate::tables::bridge::OldServers;

/// The bytes that a query or a form escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
/// A page of a search holds the contents of its configurations.
const ANSWER_BYTES_MAX: usize = 256 << 20;
/// The part of a refusal that an error repeats.
const QUOTED_CHARACTERS: usize = 200;
/// The connections that stay open for each server.
const IDLE_MAX: usize = 16;
/// The pause after a refused login. Servers lock a user out that tries more often.
const LOGIN_PAUSE: Duration = Duration::from_secs(15);
/// The pause after the first refusal, and after the answer of a server that is still starting.
const SHORT_LOGIN_PAUSE: Duration = Duration::from_secs(1);

/// Nacos drops a larger form, unless its operator has raised the limit.
pub(super) const FORM_BYTES: usize = 2 << 20;
const ILLEGAL: &str = "Nacos takes this only with nacos.core.param.check.enabled=false";

/// The header with the ID of the ensemble whose bridge sends a request.
pub(crate) const SENDER: &str = "conclave-bridge";

type Problem = Box<dyn Error + Send + Sync>;
type Sender = SendRequest<Full<Bytes>>;

/// A request has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// Other requests would fail too.
    #[error("{0}")]
    Broken(String),
    /// Only this item is refused.
    #[error("{0}")]
    Refused(Refusal),
}

/// The reason for which one item is left out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Refusal {
    pub(crate) kind: RefusalKind,
    pub(crate) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusalKind {
    /// The server's check of parameters refuses a name. Items from before that check can have such names.
    IllegalName,
    /// The content has changed since the MD5 of a compare-and-set.
    Changed,
    /// The server has an error that may pass, such as one of its database.
    ServerError,
    /// The item does not fit into `limits.request_bytes` or `limits.change_bytes` of the members.
    TooLargeToWrite,
    Other,
}

impl From<String> for Refusal {
    fn from(text: String) -> Refusal {
        Refusal { kind: RefusalKind::Other, text }
    }
}

impl From<&str> for Refusal {
    fn from(text: &str) -> Refusal {
        text.to_owned().into()
    }
}

impl From<crate::error::Error> for Refusal {
    fn from(error: crate::error::Error) -> Refusal {
        error.to_string().into()
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        match failure {
            Failure::Broken(text) => text.into(),
            Failure::Refused(refusal) => refusal,
        }
    }
}

impl Failure {
    pub(crate) fn refused(refusal: impl Into<Refusal>) -> Failure {
        Failure::Refused(refusal.into())
    }

    pub(crate) fn is_illegal(&self) -> bool {
        matches!(self, Failure::Refused(Refusal { kind: RefusalKind::IllegalName, .. }))
    }
}

/// The checks of the serving side refuse one item.
impl From<crate::error::Error> for Failure {
    fn from(error: crate::error::Error) -> Failure {
        Failure::refused(error)
    }
}

pub(crate) struct Client {
    servers: Vec<Server>,
    /// The server that answered last.
    place: AtomicUsize,
    /// User and password.
    login: Option<(String, String)>,
    token: Mutex<Option<String>>,
    /// The end of the pause after the last refused login, and its failure. One login at a time holds the lock.
    refusal: tokio::sync::Mutex<Option<(Instant, Failure)>>,
    timeout: Duration,
}

struct Server {
    host: String,
    port: u16,
    /// Host and port as they were given, for the header `Host`.
    authority: String,
    context_path: String,
    tls: Option<Connector>,
    ensemble_id: u64,
    idle: Mutex<Vec<Sender>>,
}

/// A request below the context path. A POST has its parameters in the body.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) method: &'a Method,
    pub(super) path: &'a str,
    pub(super) parameters: &'a [(&'a str, &'a str)],
    pub(super) headers: &'a [(&'static str, &'a str)],
}

impl<'a> Call<'a> {
    pub(super) fn new(method: &'a Method, path: &'a str, parameters: &'a [(&'a str, &'a str)]) -> Call<'a> {
        Call { method, path, parameters, headers: &[] }
    }
}

pub(super) struct Answer {
    /// Server and request, for errors.
    request: String,
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    body: Bytes,
}

impl Answer {
    pub(super) fn is_denied(&self) -> bool {
        [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&self.status)
    }

    /// Whether the server lacks the route or the item.
    pub(super) fn is_absent(&self) -> bool {
        [StatusCode::NOT_FOUND, StatusCode::GONE, StatusCode::NOT_IMPLEMENTED].contains(&self.status)
    }

    /// The body of an answer with the status 200.
    pub(super) fn body(&self) -> Result<&[u8], Failure> {
        if self.status == StatusCode::OK {
            return Ok(&self.body);
        }
        let text: String = String::from_utf8_lossy(&self.body).chars().take(QUOTED_CHARACTERS).collect();
        let message = format!("{}: status {}: {text:?}", self.request, self.status);
        let refused = |kind, text| Failure::Refused(Refusal { kind, text });
        Err(match self.status.as_u16() {
            401 | 403 => Failure::Broken(message + ". Name an administrator with --username and --password-file"),
            400 if text.contains("' is illegal") => refused(RefusalKind::IllegalName, format!("{message}. {ILLEGAL}")),
            410 => {
                let advice = "Set nacos.core.api.compatibility.client.enabled=true in Nacos 3";
                Failure::Broken(format!("{message}. {advice}, and repeat the command without --api"))
            }
            502..=504 => Failure::Broken(message),
            _ if text.contains("Cas publish fail") => refused(RefusalKind::Changed, message),
            400 => refused(RefusalKind::Other, message),
            _ => refused(RefusalKind::ServerError, message),
        })
    }

    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        let unexpected = |error| Failure::refused(format!("{}: unexpected answer: {error:.200}", self.request));
        serde_json::from_slice(self.body()?).map_err(|error| unexpected(error.to_string()))
    }
}

impl Client {
    /// It connects with its first request. Each server has `timeout` for an answer.
    pub(crate) fn new(old: &OldServers, timeout: Duration) -> Result<Client, String> {
        let authorities = old.authorities.as_deref().map(Path::new);
        let servers = old.addresses.split(',').map(|address| Server::new(address, authorities));
        let servers = servers.map(|server| server.map(|server| Server { ensemble_id: old.ensemble_id, ..server }));
        Ok(Client {
            servers: servers.collect::<Result<_, _>>()?,
            place: AtomicUsize::new(0),
            login: old.username.clone().zip(old.password.clone()),
            token: Mutex::default(),
            refusal: tokio::sync::Mutex::default(),
            timeout,
        })
    }

    pub(super) async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Answer, Failure> {
        self.call(Call::new(&Method::GET, path, query)).await
    }

    pub(super) async fn call(&self, call: Call<'_>) -> Result<Answer, Failure> {
        let token = lock(&self.token).clone();
        let answer = self.send(call, token.as_deref()).await?;
        let Some((username, password)) = &self.login else { return Ok(answer) };
        if !answer.is_denied() {
            return Ok(answer);
        }

        let mut refusal = self.refusal.lock().await;
        if *lock(&self.token) == token {
            if let Some((_, failure)) = refusal.as_ref().filter(|(end, _)| Instant::now() < *end) {
                return Err(failure.clone());
            }
            let login = self.log_in(username, password).await?;
            let Ok(Login { access_token }) = login.json() else {
                let request = login.request;
                let status = login.status;
                let failure =
                    Failure::Broken(format!("{request}: login failed with status {status}: check the password"));
                let is_short = refusal.is_none() || matches!(status.as_u16(), 404 | 502..=504);
                *refusal =
                    Some((Instant::now() + if is_short { SHORT_LOGIN_PAUSE } else { LOGIN_PAUSE }, failure.clone()));
                return Err(failure);
            };
            *lock(&self.token) = Some(access_token);
            *refusal = None;
        }
        drop(refusal);

        let token = lock(&self.token).clone();
        self.send(call, token.as_deref()).await
    }

    /// The token of the last login.
    pub(crate) fn token(&self) -> Option<String> {
        lock(&self.token).clone()
    }

    /// Whether the servers refuse the password by now. The token outlasts a new password, and stays in use.
    pub(crate) async fn is_password_refused(&self) -> Result<bool, Failure> {
        let Some((username, password)) = &self.login else { return Ok(false) };
        Ok(self.log_in(username, password).await?.is_denied())
    }

    async fn log_in(&self, username: &str, password: &str) -> Result<Answer, Failure> {
        let form = [("username", username), ("password", password)];
        let newer = self.send(Call::new(&Method::POST, "/v3/auth/user/login", &form), None).await?;
        if newer.status == StatusCode::OK {
            return Ok(newer);
        }
        let older = self.send(Call::new(&Method::POST, "/v1/auth/users/login", &form), None).await?;
        Ok(if older.is_absent() { newer } else { older })
    }

    /// Asks one server after another until one answers.
    pub(super) async fn send(&self, call: Call<'_>, token: Option<&str>) -> Result<Answer, Failure> {
        let first = self.place.load(Ordering::Relaxed);
        let mut problems = Vec::new();
        for place in (first..first + self.servers.len()).map(|place| place % self.servers.len()) {
            let server = &self.servers[place];
            let request = format!("{} {}{}{}", call.method, server.authority, server.context_path, call.path);
            server.resolve_ahead().await;
            match tokio::time::timeout(self.timeout, server.exchange(call, token)).await {
                Ok(Ok((head, body))) => {
                    // A server that starts or stops passes the next request on.
                    let next = usize::from(matches!(head.status.as_u16(), 502..=504));
                    self.place.store(place + next, Ordering::Relaxed);
                    return Ok(Answer { request, status: head.status, headers: head.headers, body });
                }
                Ok(Err(problem)) => problems.push(format!("{request}: {problem}")),
                Err(_) => problems.push(format!("{request}: timed out after {:?}", self.timeout)),
            }
            lock(&server.idle).clear();
        }
        Err(Failure::Broken(problems.join("; ")))
    }
}

impl Server {
    /// The server at `[http[s]://]HOST[:PORT][/PATH]`.
    fn new(address: &str, authorities: Option<&Path>) -> Result<Server, String> {
        let invalid =
            || "invalid address: use HOST:PORT or a URL such as http://HOST:8848/nacos, without a user".to_owned();
        let has_scheme = address.contains("://");
        let url = if has_scheme { address.to_owned() } else { format!("http://{address}") };
        let url: Uri = url.parse().map_err(|_| invalid())?;
        let authority = url.authority().filter(|authority| !authority.as_str().contains('@')).ok_or_else(invalid)?;

        let (tls, standard_port) = match url.scheme_str() {
            Some("https") => (Some(connector(authorities)?), 443),
            Some("http") if authorities.is_some() => return Err("--cacert needs an address with https://".to_owned()),
            Some("http") => (None, if has_scheme { 80 } else { 8848 }),
            _ => return Err(invalid()),
        };

        // Only a slash at the end names the empty context path.
        let has_path = url.path() != "/" || address.ends_with('/');
        Ok(Server {
            host: authority.host().trim_matches(['[', ']']).to_owned(),
            port: authority.port_u16().unwrap_or(standard_port),
            authority: authority.to_string(),
            context_path: if has_path { url.path().trim_end_matches('/') } else { "/nacos" }.to_owned(),
            tls,
            ensemble_id: 0,
            idle: Mutex::default(),
        })
    }

    /// Keeps the look-up for a new connection out of the time for an answer. That connection reports a failure.
    async fn resolve_ahead(&self) {
        let needs_connection = lock(&self.idle).is_empty();
        if needs_connection {
            let _ = node::resolve_ahead(&format!("{}:{}", self.host, self.port)).await;
        }
    }

    /// Uses a kept connection. If the server has closed that one, it takes a new one.
    async fn exchange(
        &self,
        call: Call<'_>,
        token: Option<&str>,
    ) -> Result<(hyper::http::response::Parts, Bytes), Problem> {
        let kept = lock(&self.idle).pop();
        let mut answered = None;
        if let Some(mut sender) = kept
            && sender.ready().await.is_ok()
        {
            let request = self.request(call, token)?;
            answered = sender.send_request(request).await.ok().map(|response| (response, sender));
        }

        let (response, sender) = match answered {
            Some(answered) => answered,
            None => {
                let request = self.request(call, token)?;
                let mut sender = self.connect().await?;
                (sender.send_request(request).await?, sender)
            }
        };

        let (head, body) = response.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes();

        let mut idle = lock(&self.idle);
        idle.truncate(IDLE_MAX - 1);
        idle.push(sender);
        Ok((head, body))
    }

    fn request(&self, call: Call<'_>, token: Option<&str>) -> Result<Request<Full<Bytes>>, hyper::http::Error> {
        let mut target = format!("{}{}", self.context_path, call.path);
        let mut body = encode(call.parameters);
        let mut request = Request::builder().method(call.method).header(header::HOST, &self.authority);
        if self.ensemble_id != 0 {
            request = request.header(SENDER, self.ensemble_id);
        }
        if call.method == Method::POST {
            request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded; charset=UTF-8");
        } else {
            target = format!("{target}?{}", std::mem::take(&mut body));
        }
        if let Some(token) = token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        for &(name, value) in call.headers {
            request = request.header(name, value);
        }
        request.uri(target).body(Full::from(body))
    }

    async fn connect(&self) -> Result<Sender, Problem> {
        let socket = node::connect(&format!("{}:{}", self.host, self.port)).await?;
        socket.set_nodelay(true)?;
        match &self.tls {
            Some(tls) => handshake(tls.connect(&self.host, socket).await?).await,
            None => handshake(socket).await,
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn handshake(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Result<Sender, Problem> {
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

/// Trusts the authorities in this file, or those of the system.
fn connector(authorities: Option<&Path>) -> Result<Connector, String> {
    let file = authorities.map_or_else(|| settings::translation::system_authorities().into(), Path::to_path_buf);
    Connector::new(&file, None).map_err(|error| format!("{error}. Name a PEM file with --cacert"))
}

pub(super) fn encode(pairs: &[(&str, &str)]) -> String {
    let mut encoded = String::new();
    for (name, value) in pairs {
        let _ = write!(encoded, "{}{name}=", if encoded.is_empty() { "" } else { "&" });
        // Full escaping triples JSON and Chinese text. Only a body has such a value, and there the separators suffice.
        if value.len() > FORM_BYTES / 4 {
            encoded.push_str(&value.replace('%', "%25").replace('&', "%26").replace('+', "%2B"));
        } else {
            encoded.extend(utf8_percent_encode(value, ESCAPED));
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_content_fits_into_a_form_and_arrives_unchanged() {
        let content = "订单".repeat(125_000) + "a=1&b+c %41\n";
        let form = encode(&[("content", &content)]);
        assert!(form.len() < FORM_BYTES);
        assert!(form_urlencoded::parse(form.as_bytes()).map(|(_, value)| value.into_owned()).eq([content]));
    }

    #[test]
    fn an_address_gets_the_port_and_the_context_path_of_nacos() {
        for (address, expected) in [
            ("nacos.example", ("nacos.example", 8848, "/nacos")),
            ("http://[::1]:9000/", ("::1", 9000, "")),
            ("http://nacos.example/centre/", ("nacos.example", 80, "/centre")),
        ] {
            let Server { host, port, context_path, .. } = Server::new(address, None).unwrap();
            assert_eq!((host.as_str(), port, context_path.as_str()), expected);
        }
        for address in ["", "ftp://nacos.example", "http://user:hidden@nacos.example"] {
            assert!(!Server::new(address, None).err().unwrap().contains("hidden"));
        }
    }
}
