//! Requests and cases of the oracle.

use std::fmt;

use conclave_e2e::eureka::http::{ACCEPT_GZIP, ACCEPT_JSON, Client, Response};

/// The format of a body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Json,
    Xml,
}

/// Requests that start from an empty registry.
pub(crate) struct Case {
    pub(crate) title: String,
    /// The names of its applications. Deltas also hold those of earlier cases, which are not compared again.
    pub(crate) applications: Vec<String>,
    pub(crate) requests: Vec<Request>,
}

pub(crate) struct Request {
    pub(crate) method: String,
    /// Lies below `/eureka`, and includes the query.
    pub(crate) path: String,
    headers: Vec<(&'static str, String)>,
    body: String,
}

impl Request {
    pub(crate) fn new(method: &str, path: &str) -> Request {
        Request { method: method.to_owned(), path: path.to_owned(), headers: Vec::new(), body: String::new() }
    }

    /// A request for XML has no `Accept`, like that of the Python client.
    pub(crate) fn get(path: &str, format: Format, gzip: bool) -> Request {
        let headers = [(format == Format::Json).then_some(ACCEPT_JSON), gzip.then_some(ACCEPT_GZIP)];
        let headers = headers.into_iter().flatten().map(|(name, value)| (name, value.to_owned())).collect();
        Request { headers, ..Request::new("GET", path) }
    }

    pub(crate) fn post(path: &str, content_type: &str, body: String) -> Request {
        Request { headers: vec![("Content-Type", content_type.to_owned())], body, ..Request::new("POST", path) }
    }

    pub(crate) fn wants_xml(&self) -> bool {
        self.headers.iter().all(|(name, _)| *name != ACCEPT_JSON.0)
    }

    pub(crate) fn send(&self, client: &mut Client) -> anyhow::Result<Response> {
        let headers: Vec<_> = self.headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        client.send(&self.method, &self.path, &headers, &self.body)
    }
}

impl fmt::Display for Request {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.method, self.path)?;
        self.headers.iter().try_for_each(|(name, value)| write!(formatter, " ({name}: {value})"))?;
        write!(formatter, " {}", self.body)
    }
}

/// Percent-encodes a segment of a path, or a value in a query.
pub(crate) fn encode(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}
