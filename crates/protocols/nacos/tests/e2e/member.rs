//! Members on loopback, and requests to them by HTTP.

use std::fmt::Write as _;
use std::ops::Deref;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderMap, Request};
use conclave_nacos::FRONT_END;
use frontend::ProtocolView;
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use test_kit::{Cluster, Plan, within};
use tokio::net::TcpStream;

/// Timeouts that no stall of a busy machine reaches. A test that needs one sets it.
const PATIENT: &[(&str, &str)] = &[
    ("nacos.isolation_timeout", "1h"),
    ("nacos.receive_timeout", "1h"),
    ("nacos.keepalive_timeout", "1h"),
    ("nacos.push_timeout", "1h"),
    ("nacos.confirm_timeout", "60s"),
];

pub(crate) struct Member {
    /// The main port.
    pub(crate) address: String,
    pub(crate) grpc_address: String,
    pub(crate) view: Arc<dyn ProtocolView>,
    running: test_kit::Member,
}

pub(crate) struct HttpAnswer {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

fn cluster(count: usize, keys: &[(&str, &str)]) -> Cluster {
    Cluster::of(count).serving(&FRONT_END, &[PATIENT, keys].concat())
}

impl Deref for Member {
    type Target = test_kit::Member;

    fn deref(&self) -> &test_kit::Member {
        &self.running
    }
}

impl Member {
    fn new(running: test_kit::Member) -> Member {
        Member { grpc_address: running.address(1), address: running.address(0), view: running.view(), running }
    }

    /// The only member of an ensemble, with these keys and their values.
    pub(crate) async fn alone(keys: &[(&str, &str)]) -> Member {
        Member::new(cluster(1, keys).start_one().await)
    }

    pub(crate) async fn with_memory(keys: &[(&str, &str)], client_memory_bytes: usize) -> Member {
        let limits = node::Limits { client_memory_bytes, ..test_kit::long_timeouts() };
        Member::new(cluster(1, keys).limits(limits).start_one().await)
    }

    pub(crate) async fn three(keys: &[(&str, &str)]) -> [Member; 3] {
        cluster(3, keys).start_array().await.map(Member::new)
    }

    pub(crate) async fn stop(self) -> Plan {
        self.running.stop().await
    }

    pub(crate) async fn restart(self) -> Member {
        Member::new(self.running.restart().await)
    }

    /// A request to the main port, with a form as its body.
    pub(crate) async fn http(&self, method: &str, path: &str, form: &[(&str, &str)]) -> HttpAnswer {
        let headers = [("content-type", "application/x-www-form-urlencoded")];
        self.http_with(method, path, &headers, encode_form(form).into_bytes()).await
    }

    pub(crate) async fn http_with(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> HttpAnswer {
        HttpAnswer::of(&self.address, method, path, headers, body).await
    }
}

impl HttpAnswer {
    /// Sends a request on a connection of its own.
    pub(crate) async fn of(
        address: &str,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> HttpAnswer {
        let socket = TokioIo::new(TcpStream::connect(address).await.unwrap());
        let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await.unwrap();
        tokio::spawn(connection);
        let request = Request::builder().method(method).uri(path).header("host", address);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let (head, body) =
            within(sender.send_request(request.body(Body::from(body)).unwrap())).await.unwrap().into_parts();
        let body = within(body.collect()).await.unwrap().to_bytes().to_vec();
        HttpAnswer { status: head.status.as_u16(), headers: head.headers, body }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no JSON: {} {}", self.status, self.text()))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }
}

/// A form or a query.
pub(crate) fn encode_form(form: &[(&str, &str)]) -> String {
    let encode = |text: &str| {
        text.bytes().fold(String::new(), |mut encoded, byte| {
            if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
                encoded.push(char::from(byte));
            } else {
                write!(encoded, "%{byte:02X}").unwrap();
            }
            encoded
        })
    };
    form.iter().map(|&(name, value)| format!("{}={}", encode(name), encode(value))).collect::<Vec<_>>().join("&")
}
