//! Members on loopback, and requests to them by HTTP.

use std::ops::Deref;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderMap, Request};
use conclave_eureka::FRONT_END;
use frontend::ProtocolView;
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use node::Limits;
use serde_json::{Value, json};
use test_kit::{Cluster, Plan, within};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// Timeouts that no stall of a busy machine reaches. A test that needs one sets it.
const PATIENT: &[(&str, &str)] = &[("eureka.receive_timeout", "1h"), ("eureka.idle_timeout", "1h")];

pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) view: Arc<dyn ProtocolView>,
    running: test_kit::Member,
}

pub(crate) struct Answer {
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
    pub(crate) fn new(running: test_kit::Member) -> Member {
        Member { address: running.address(0), view: running.view(), running }
    }

    /// The only member of an ensemble, with these keys and their values.
    pub(crate) async fn alone(keys: &[(&str, &str)]) -> Member {
        Member::new(cluster(1, keys).start_one().await)
    }

    pub(crate) async fn three(keys: &[(&str, &str)]) -> [Member; 3] {
        cluster(3, keys).start_array().await.map(Member::new)
    }

    /// The only member of an ensemble, with these limits.
    pub(crate) async fn limited(limits: Limits) -> Member {
        Member::new(cluster(1, &[]).limits(limits).start_one().await)
    }

    pub(crate) async fn stop(self) -> Plan {
        self.running.stop().await
    }

    pub(crate) async fn restart(self) -> Member {
        Member::new(self.running.restart().await)
    }

    /// A request without headers, so its answer is XML.
    pub(crate) async fn call(&self, method: &str, path: &str) -> Answer {
        self.send(method, path, &[], "").await
    }

    /// The JSON of a query that must succeed.
    pub(crate) async fn json(&self, path: &str) -> Value {
        let answer = self.send("GET", path, &[("accept", "application/json")], "").await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer.json()
    }

    /// Sends the registration of an instance.
    pub(crate) async fn post(&self, instance: &Value) -> Answer {
        let path = format!("apps/{}", instance["app"].as_str().unwrap());
        let body = json!({"instance": instance}).to_string();
        self.send("POST", &path, &[("content-type", "application/json")], body).await
    }

    /// A registration that must succeed.
    pub(crate) async fn register(&self, instance: &Value) {
        let answer = self.post(instance).await;
        assert_eq!(answer.status, 204, "{}", answer.text());
    }

    /// Sends a request on a connection of its own. `path` lies below `/eureka/`, unless it begins with a slash.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Vec<u8>>,
    ) -> Answer {
        let socket = TcpStream::connect(&self.address).await.unwrap();
        Answer::over(socket, method, path, headers, body.into()).await
    }
}

impl Answer {
    /// Sends a request on this connection.
    pub(crate) async fn over(
        socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Answer {
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(socket)).await.unwrap();
        tokio::spawn(connection);
        let path = if path.starts_with('/') { path.to_owned() } else { format!("/eureka/{path}") };
        let request = Request::builder().method(method).uri(path).header("host", "localhost");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let (head, body) =
            within(sender.send_request(request.body(Body::from(body)).unwrap())).await.unwrap().into_parts();
        let body = within(body.collect()).await.unwrap().to_bytes().to_vec();
        Answer { status: head.status.as_u16(), headers: head.headers, body }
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
