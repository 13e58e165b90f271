//! The keys of the replication, and HTTP requests to one Eureka server. It follows no redirect.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use axum::http::header::{ACCEPT, ACCEPT_ENCODING, AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE, DATE, HOST};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, Request, StatusCode, Uri};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use frontend::security::credentials::Reloaded;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use node::Handle;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use settings::{SettingKey, milliseconds, seconds};
use tls::Connector;
use tokio::io::{AsyncRead, AsyncWrite};

use super::Name;
use crate::serve::lists::fingerprint;
use crate::settings::Settings;
use crate::wire::{self, Format, Limits};

const PEERS_MAX: usize = 16;

/// Together with the longest interval, it is less than the time after which a replica counts as silent.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The full list of about 100,000 instances.
const ANSWER_BYTES_MAX: usize = 128 << 20;

/// The header by which a cluster notices that a peer's name leads back to itself.
pub(super) const CLUSTER: &str = "x-conclave-cluster";

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b':');

type Cause = Box<dyn std::error::Error + Send + Sync>;
type Sender = SendRequest<Full<Bytes>>;

/// See [`KEYS`].
#[derive(Clone, Debug)]
pub(crate) struct PeerSettings {
    urls: Option<String>,
    credentials_file: Option<String>,
    tls_authorities: Option<String>,
    tls_certificate: Option<String>,
    tls_key: Option<String>,
    pub(super) interval: Duration,
    pub(super) queue: usize,
}

impl Default for PeerSettings {
    fn default() -> PeerSettings {
        PeerSettings {
            urls: None,
            credentials_file: None,
            tls_authorities: None,
            tls_certificate: None,
            tls_key: None,
            interval: seconds(10),
            queue: 100_000,
        }
    }
}

pub(crate) const KEYS: &[SettingKey<Settings>] = settings::keys! {
    /// URLs of all Eureka servers to replicate with, separated by commas, as in `defaultZone` but without user and password.
    "eureka.peers": peers.urls => OptionalText [Local];
    /// File with the line `USER:PASSWORD` for these servers. Reloaded when it changes.
    "eureka.peer_credentials_file": peers.credentials_file => OptionalText [File];
    /// CA file (PEM) for the certificates of these servers. Without it, the system's CAs are trusted.
    "eureka.peer_tls_authorities": peers.tls_authorities => OptionalText [Authorities];
    /// Client certificate file (PEM) for these servers.
    "eureka.peer_tls_certificate": peers.tls_certificate => OptionalText [Certificate];
    /// Private key file (PEM) of that certificate.
    "eureka.peer_tls_key": peers.tls_key => OptionalText [PrivateKey];
    /// Time between two comparisons with the list of each of these servers.
    "eureka.peer_interval": peers.interval => Time(milliseconds(10), seconds(15));
    /// Maximum number of instances whose calls wait for one of these servers. A comparison repairs further ones.
    "eureka.peer_queue": peers.queue => Count(1, 10_000_000) [Tuning];
};

impl PeerSettings {
    fn addresses(&self) -> Result<Vec<Uri>, String> {
        let urls = self.urls.iter().flat_map(|urls| urls.split(',')).map(str::trim).filter(|url| !url.is_empty());
        if urls.clone().count() > PEERS_MAX {
            return Err(format!("eureka.peers has more than {PEERS_MAX} URLs: name each server once"));
        }
        let parse = |(place, url): (usize, &str)| {
            if url.contains('@') {
                return Err("eureka.peers has a user in a URL: move it to eureka.peer_credentials_file".to_owned());
            }
            let is_valid = |url: &Uri| {
                let has_valid_port = url.port().is_some() || url.authority().map(Authority::as_str) == url.host();
                matches!(url.scheme_str(), Some("http" | "https")) && has_valid_port && url.path() != "/"
            };
            let invalid = || format!("URL {} of eureka.peers is invalid: write http://HOST:8761/eureka", place + 1);
            url.parse().ok().filter(is_valid).ok_or_else(invalid)
        };
        urls.enumerate().map(parse).collect()
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        let is_half = self.tls_certificate.is_some() != self.tls_key.is_some();
        let half = "only one of eureka.peer_tls_certificate and eureka.peer_tls_key is set: set both, or neither";
        self.addresses().err().into_iter().chain(is_half.then(|| half.to_owned())).collect()
    }

    pub(super) fn open(&self, base: &Path) -> Result<Vec<Link>, String> {
        // Invalid URLs are among the `problems`.
        let urls = self.addresses().unwrap_or_default();
        let file = |name: &Option<String>| name.as_ref().map(|name| base.join(name));
        let read = |file: PathBuf| Reloaded::open("eureka.peer_credentials_file", move || read_credentials(&file));
        let authorization = match file(&self.credentials_file) {
            Some(file) if !urls.is_empty() => Some(read(file)?),
            _ => None,
        };
        let authorities =
            file(&self.tls_authorities).unwrap_or_else(|| settings::translation::system_authorities().into());
        let certificate = file(&self.tls_certificate);
        let key = file(&self.tls_key);
        let connector = || {
            Connector::new(&authorities, certificate.as_deref().zip(key.as_deref())).map_err(|error| {
                format!("{error}: check eureka.peer_tls_authorities, and the certificate and key beside it")
            })
        };
        let link = |url: Uri| {
            let tls = (url.scheme_str() == Some("https")).then(connector).transpose()?;
            Ok(Link { url, tls, authorization: authorization.clone() })
        };
        urls.into_iter().map(link).collect()
    }
}

/// The value of the header `Authorization`.
fn read_credentials(file: &Path) -> Result<String, String> {
    let header = settings::text::read(file).and_then(|text| match text.trim() {
        line if line.contains(':') && !line.contains('\n') => Ok(format!("Basic {}", STANDARD.encode(line))),
        _ => Err("the file must have the one line USER:PASSWORD".to_owned()),
    });
    header.map_err(|cause| format!("eureka.peer_credentials_file = {}: {cause}", file.display()))
}

/// The way to one server.
pub(super) struct Link {
    url: Uri,
    tls: Option<Connector>,
    authorization: Option<Reloaded<String>>,
}

impl Link {
    /// Host and port.
    pub(super) fn name(&self) -> &str {
        self.url.authority().map_or("", |authority| authority.as_str())
    }

    async fn connect(&self) -> Result<Sender, Cause> {
        let host = self.url.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = self.url.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let socket = node::connect(&format!("{host}:{port}")).await?;
        socket.set_nodelay(true)?;
        match &self.tls {
            Some(tls) => handshake(tls.connect(host, socket).await?).await,
            None => handshake(socket).await,
        }
    }
}

async fn handshake(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Result<Sender, Cause> {
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

/// Equal on the members of one cluster.
pub(super) fn cluster_mark(member: &Handle) -> String {
    let addresses: Vec<String> = member.status().members.iter().map(|member| member.peer.clone()).collect();
    fingerprint(&addresses.join(",")).to_string()
}

/// An answer of a server.
pub(super) struct Answer {
    pub(super) status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl Answer {
    /// The time by the server's clock, if it tells that.
    pub(super) fn date(&self) -> Option<SystemTime> {
        httpdate::parse_http_date(self.headers.get(DATE)?.to_str().ok()?).ok()
    }

    /// The plain body of an answer with the status 200.
    pub(super) fn into_body(self) -> Result<Bytes, String> {
        let advice = match self.status {
            StatusCode::OK => return plain(&self.headers, self.body, ANSWER_BYTES_MAX),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => ". Check eureka.peer_credentials_file",
            StatusCode::NOT_FOUND => ". Check the path in eureka.peers",
            StatusCode::LOOP_DETECTED => ". The name leads to this cluster: give eureka.peers the server's own address",
            _ => "",
        };
        Err(format!("status {}{advice}", self.status))
    }
}

/// A body without its compression. Plain, it has at most `limit` bytes.
pub(super) fn plain(headers: &HeaderMap, body: Bytes, limit: usize) -> Result<Bytes, String> {
    if headers.get(CONTENT_ENCODING).is_none_or(|coding| coding != "gzip") {
        return Ok(body);
    }
    let mut plain = Vec::new();
    match flate2::read::GzDecoder::new(&body[..]).take(limit as u64 + 1).read_to_end(&mut plain) {
        Ok(bytes) if bytes <= limit => Ok(plain.into()),
        Ok(_) => Err(format!("the decompressed body has more than {limit} bytes")),
        Err(error) => Err(format!("cannot decompress the body: {error}")),
    }
}

/// A connection that is opened when it is needed.
pub(super) struct Connection<'a> {
    link: &'a Link,
    member: &'a Handle,
    kept: Option<Sender>,
}

impl<'a> Connection<'a> {
    pub(super) fn new(link: &'a Link, member: &'a Handle) -> Connection<'a> {
        Connection { link, member, kept: None }
    }

    /// Sends a request that may be repeated. `path` lies below the server's URL.
    pub(super) async fn call(&mut self, method: Method, path: &str, body: Bytes) -> Result<Answer, String> {
        let attempts = async {
            // The server may have closed a kept connection just now.
            if let Some(kept) = self.kept.take()
                && let Ok(answer) = self.exchange(kept, &method, path, body.clone()).await
            {
                return Ok(answer);
            }
            let sender = self.link.connect().await?;
            self.exchange(sender, &method, path, body).await
        };
        match tokio::time::timeout(TIMEOUT, attempts).await {
            Ok(answer) => answer.map_err(|cause| cause.to_string()),
            Err(_) => Err(format!("no answer after {TIMEOUT:?}")),
        }
    }

    async fn exchange(
        &mut self,
        mut sender: Sender,
        method: &Method,
        path: &str,
        body: Bytes,
    ) -> Result<Answer, Cause> {
        let link = self.link;
        let json = Format::Json.content_type();
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}/{path}", link.url.path().trim_end_matches('/')))
            .header(HOST, link.name())
            .header(ACCEPT, json)
            .header(ACCEPT_ENCODING, "gzip")
            .header(CLUSTER, cluster_mark(self.member))
            // Eureka's rate limiter exempts its peers by this name.
            .header("discoveryidentity-name", "DefaultServer");
        if !body.is_empty() {
            request = request.header(CONTENT_TYPE, json);
        }
        if let Some(authorization) = &link.authorization {
            request = request.header(AUTHORIZATION, authorization.get().as_str());
        }
        let request = request.body(Full::new(body))?;

        sender.ready().await?;
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes();
        self.kept = Some(sender);
        Ok(Answer { status: head.status, headers: head.headers, body })
    }

    /// Asks for one instance. Eureka answers that without its cache.
    pub(super) async fn look_up(&mut self, (application, id): &Name, limits: Limits) -> Result<Known, String> {
        let path = format!("apps/{}/{}", utf8_percent_encode(application, ESCAPED), utf8_percent_encode(id, ESCAPED));
        let answer = self.call(Method::GET, &path, Bytes::new()).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(Known::Absent);
        }
        let instance = answer.into_body().ok().and_then(|body| wire::read_instance(Format::Json, &body, limits).ok());
        Ok(instance.and_then(|instance| instance.dirty_milliseconds).map_or(Known::Unclear, Known::Dirty))
    }
}

/// A server's knowledge of one instance.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Known {
    Absent,
    /// It has the instance with this `lastDirtyTimestamp`.
    Dirty(i64),
    /// It refuses the question, as Tomcat does for an ID with a slash.
    Unclear,
}
