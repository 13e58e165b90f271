//! Members on loopback, and requests to them by HTTP.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Request};
use conclave_eureka::FRONT_END;
use frontend::{FrontEnd as _, Listen, OpenContext, ProtocolView, Serving, bind};
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use node::{Handle, Limits, MemberAddress, NodeId, Options, Running, Timing, start};
use serde_json::{Value, json};
use settings::Section;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::{eventually, within};

/// No stall of a busy machine makes another member the leader, so no outcome is unknown.
const STEADY: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(2),
    election_max: Duration::from_secs(3),
};

/// Timeouts that no stall of a busy machine reaches. A test that needs one sets it.
const PATIENT: &[(&str, &str)] = &[("eureka.receive_timeout", "1h"), ("eureka.idle_timeout", "1h")];

/// A member that does not run, with its data.
pub(crate) struct Stopped {
    folder: TempDir,
    id: u64,
    members: Vec<MemberAddress>,
    keys: Vec<(String, String)>,
    limits: Limits,
}

pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) view: Arc<dyn ProtocolView>,
    running: Running,
    shutdown: watch::Sender<bool>,
    served: JoinHandle<()>,
    plan: Stopped,
}

pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Stopped {
    fn ensemble<const COUNT: usize>(keys: &[(&str, &str)]) -> [Stopped; COUNT] {
        let address = |id| MemberAddress {
            id: NodeId(id),
            name: format!("m{id}"),
            peer: test_kit::free_address(),
            client: BTreeMap::from([("eureka".to_owned(), test_kit::free_address())]),
            priority: 0,
        };
        let members: Vec<MemberAddress> = (1..=COUNT as u64).map(address).collect();
        let usual = PATIENT.iter().filter(|(usual, _)| keys.iter().all(|(key, _)| key != usual));
        let keys: Vec<_> = usual.chain(keys).map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        std::array::from_fn(|place| Stopped {
            folder: tempfile::tempdir().unwrap(),
            id: place as u64 + 1,
            members: members.clone(),
            keys: keys.clone(),
            limits: Limits::default(),
        })
    }

    fn settings(&self) -> Section {
        let mut settings = FRONT_END.settings();
        for (key, value) in &self.keys {
            settings.read(key, value).unwrap();
        }
        settings
    }

    /// Does not wait for a leader. The port is the same after each start.
    pub(crate) async fn start(self) -> Member {
        let (base, settings) = (self.folder.path(), self.settings());
        let options = Options {
            ensemble: "test".into(),
            id: NodeId(self.id),
            members: self.members.clone(),
            join: false,
            listen_peer: None,
            encryption: None,
            data: base.join("data"),
            timing: STEADY,
            limits: self.limits,
        };
        let own = self.members.iter().find(|member| member.id == options.id).unwrap();
        let address = own.client["eureka"].clone();
        let ports = vec![bind(&Listen::at(&address)).await.unwrap()];
        let opening = OpenContext { settings: &settings, base, data: base, ports, encrypted_peers: false };
        let opened = FRONT_END.open(opening).await.unwrap();
        let running = start(options, vec![FRONT_END.protocol(&settings), (registry::SHARED.protocol)()]).await.unwrap();
        let shutdown = watch::Sender::new(false);
        let Serving { work, view, .. } = opened.serve(running.handle(), shutdown.subscribe()).unwrap();
        Member { address, view, running, shutdown, served: tokio::spawn(work), plan: self }
    }
}

impl Member {
    /// The only member of an ensemble, with these keys and their values.
    pub(crate) async fn alone(keys: &[(&str, &str)]) -> Member {
        let [stopped] = Stopped::ensemble(keys);
        let member = stopped.start().await;
        member.is_ready().await;
        member
    }

    /// The only member of an ensemble, with these limits.
    pub(crate) async fn limited(limits: Limits) -> Member {
        let [stopped] = Stopped::ensemble(&[]);
        let member = Stopped { limits, ..stopped }.start().await;
        member.is_ready().await;
        member
    }

    pub(crate) async fn three(keys: &[(&str, &str)]) -> [Member; 3] {
        let [one, two, three] = Stopped::ensemble(keys);
        let members = [one.start().await, two.start().await, three.start().await];
        for member in &members {
            member.is_ready().await;
            let is_connected = |other: &node::MemberStatus| other.connected || other.id == NodeId(member.plan.id);
            eventually(async || member.handle().status().members.iter().all(is_connected)).await;
        }
        members
    }

    pub(crate) fn handle(&self) -> Handle {
        self.running.handle()
    }

    /// Waits until there is a leader, and this member has caught up.
    pub(crate) async fn is_ready(&self) {
        let handle = self.handle();
        eventually(async || handle.status().can_commit && handle.barrier().await.is_ok()).await;
        within(handle.until_caught_up()).await;
    }

    /// Waits until this member has no leader and no peer. While a peer is connected, its vote can still elect this member.
    pub(crate) async fn until_alone(&self) {
        let is_alone = async || {
            let status = self.handle().status();
            status.leader.is_none() && status.members.iter().filter(|member| member.connected).count() == 1
        };
        eventually(is_alone).await;
    }

    pub(crate) async fn stop(self) -> Stopped {
        self.shutdown.send_replace(true);
        within(self.served).await.unwrap();
        self.running.stop().await;
        self.plan
    }

    pub(crate) async fn restart(self) -> Member {
        let member = self.stop().await.start().await;
        member.is_ready().await;
        member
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
