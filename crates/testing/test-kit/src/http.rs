//! Requests by HTTP/1.1, each on a connection of its own.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::{HeaderMap, Request};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::within;

/// A whole response.
pub struct HttpAnswer {
    /// The status code.
    pub status: u16,
    /// All headers.
    pub headers: HeaderMap,
    /// The body, still compressed if the server has compressed it.
    pub body: Vec<u8>,
}

impl HttpAnswer {
    /// Sends a request on a new connection.
    pub async fn of(address: &str, method: &str, path: &str, headers: &[(&str, &str)], body: Vec<u8>) -> HttpAnswer {
        let socket = TcpStream::connect(address).await.expect("the port is open");
        HttpAnswer::over(socket, method, path, &[&[("host", address)], headers].concat(), body).await
    }

    /// Sends a request on this connection. `headers` must name the host.
    pub async fn over(
        socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> HttpAnswer {
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(socket));
        let (mut sender, connection) = handshake.await.expect("the connection is open");
        tokio::spawn(connection);
        let request = Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.body(Full::new(Bytes::from(body))).expect("the request is valid");
        let (head, body) = within(sender.send_request(request)).await.expect("the server answers").into_parts();
        let body = within(body.collect()).await.expect("the body is whole").to_bytes().to_vec();
        HttpAnswer { status: head.status.as_u16(), headers: head.headers, body }
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body, which must be JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no JSON: {} {}", self.status, self.text()))
    }

    /// The first value of a header.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().expect("the header is text"))
    }
}
