//! A broker of the set `b`, as far as members notice: it sends heartbeats to all of them, answers on its port, and is told of masters.
//! Its disk is full.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{interval, timeout};

use super::ensemble::{Ensemble, TEST_TIMEOUT};
use super::{Client, Response, frame, read};

/// The codes of requests to brokers.
const GET_BROKER_RUNTIME_INFO: i64 = 28;
const NOTIFY_BROKER_ROLE_CHANGED: i64 = 1008;

/// The timeout of heartbeats. It is longer than [`TEST_TIMEOUT`], so no test passes because a lease ends.
const LEASE_MILLISECONDS: u64 = 110_000;

pub(crate) struct Broker {
    id: u64,
    pub(crate) address: String,
    lease_milliseconds: u64,
    client: Option<Client>,
    heartbeats: Vec<JoinHandle<()>>,
    port: JoinHandle<()>,
    hangs: Arc<AtomicBool>,
    messages: mpsc::UnboundedReceiver<Response>,
    known_epochs: Vec<String>,
    /// Connections without any request: a member looked whether the port is open.
    examinations: mpsc::UnboundedReceiver<()>,
}

impl Broker {
    pub(crate) async fn start(id: u64, ensemble: &Ensemble) -> Broker {
        Broker::start_for(id, ensemble, LEASE_MILLISECONDS).await
    }

    /// The same with another timeout of heartbeats.
    pub(crate) async fn start_for(id: u64, ensemble: &Ensemble, lease_milliseconds: u64) -> Broker {
        let mut broker = Broker { lease_milliseconds, ..Broker::start_silent(id, ensemble).await };
        broker.connect(ensemble).await;
        broker
    }

    /// A broker that sends no heartbeats by itself.
    pub(crate) async fn start_silent(id: u64, ensemble: &Ensemble) -> Broker {
        let address = test_kit::free_address();
        let listener = TcpListener::bind(&address).await.unwrap();
        let hangs = Arc::new(AtomicBool::new(false));
        let (told, messages) = mpsc::unbounded_channel();
        let (examined, examinations) = mpsc::unbounded_channel();
        let port = tokio::spawn(listen(listener, hangs.clone(), told, examined));
        Broker {
            id,
            address,
            lease_milliseconds: LEASE_MILLISECONDS,
            client: Some(Client::of(&ensemble.addresses()[0]).await),
            heartbeats: Vec::new(),
            port,
            hangs,
            messages,
            known_epochs: Vec::new(),
            examinations,
        }
    }

    /// Connects with all members and sends them heartbeats from now on. Each member has answered the first one.
    pub(crate) async fn connect(&mut self, ensemble: &Ensemble) {
        let mut clients = ensemble.clients().await;
        // All members know the connection before a heartbeat with an ID can cause an election.
        for client in &mut clients {
            client.ask(904, self.fields(json!({"brokerId": "-1"})), Value::Null).await;
        }
        for mut client in clients {
            client.ask(904, self.heartbeat(), Value::Null).await;
            let heartbeat = frame(904, 2, &self.heartbeat(), b"");
            let hangs = self.hangs.clone();
            self.heartbeats.push(tokio::spawn(async move {
                let mut beat = interval(Duration::from_millis(200));
                while !hangs.load(Ordering::Relaxed) {
                    client.send(&heartbeat).await;
                    beat.tick().await;
                }
                // The connection stands as long as the process.
                std::future::pending::<()>().await;
            }));
        }
        self.client = Some(Client::of(&ensemble.addresses()[0]).await);
    }

    pub(crate) fn fields(&self, more: Value) -> Value {
        let mut fields = json!({
            "clusterName": "C", "brokerName": "b", "brokerId": self.id.to_string(), "brokerAddr": self.address,
            "brokerAddress": self.address, "appliedBrokerId": self.id.to_string(),
            "registerCheckCode": format!("{};1", self.address),
        });
        fields.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        fields
    }

    /// The fields of a heartbeat without messages.
    fn heartbeat(&self) -> Value {
        let timeout = self.lease_milliseconds.to_string();
        self.fields(json!({"epoch": "0", "maxOffset": "0", "heartbeatTimeoutMills": timeout}))
    }

    pub(crate) async fn ask(&mut self, code: i32, fields: Value, body: Value) -> Response {
        let fields = self.fields(fields);
        self.client.as_mut().unwrap().ask(code, fields, body).await
    }

    /// Takes its ID and registers. Then a heartbeat tells its timeout, and another one that it has no messages.
    pub(crate) async fn joins(&mut self) {
        let fields = self.heartbeat();
        for code in [1013, 1003, 904, 904] {
            assert_eq!(self.ask(code, fields.clone(), Value::Null).await.code, 0);
        }
    }

    /// Every member answers a heartbeat. A member objects to the election of a replica that it has not heard.
    pub(crate) async fn is_heard_by_all(&self, ensemble: &Ensemble) {
        // A follower ignores the heartbeats of a replica until it has applied the registration.
        ensemble.settled().await;
        for mut client in ensemble.clients().await {
            assert_eq!(client.ask(904, self.heartbeat(), Value::Null).await.code, 0);
        }
    }

    /// The next new master that a member tells: its ID and its epoch. Every connected member tells it, and a broker heeds the first.
    pub(crate) async fn is_told_of_master(&mut self) -> (String, String) {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let told = |message: &Response| (text(&message.fields["masterBrokerId"]), text(&message.fields["masterEpoch"]));
        let mut news = Vec::new();
        while news.len() < self.heartbeats.len().max(1) {
            let master = told(&timeout(TEST_TIMEOUT, self.messages.recv()).await.unwrap().unwrap());
            if !self.known_epochs.contains(&master.1) {
                news.push(master);
            }
        }
        let last = news.pop().unwrap();
        assert!(news.iter().all(|master| *master == last), "{news:?}, {last:?}");
        self.known_epochs.push(last.1.clone());
        last
    }

    /// A member looked whether the port is open.
    pub(crate) async fn is_examined(&mut self) {
        timeout(TEST_TIMEOUT, self.examinations.recv()).await.unwrap().unwrap();
    }

    /// Its connections break. The port stays open.
    pub(crate) async fn reset_connections(&mut self) {
        self.client = None;
        for heartbeat in self.heartbeats.drain(..) {
            heartbeat.abort();
            // The connection is closed once the task is over.
            assert!(heartbeat.await.is_err());
        }
    }

    /// The process ends: the port refuses connections, and those that stand break.
    pub(crate) async fn dies(mut self) {
        self.close_port().await;
        self.reset_connections().await;
    }

    /// Its port refuses connections. Those that stand go on.
    pub(crate) async fn close_port(&mut self) {
        self.port.abort();
        assert!((&mut self.port).await.is_err());
    }

    /// The process is stopped: its connections stand, and nothing is answered.
    pub(crate) fn hangs(&self) {
        self.hangs.store(true, Ordering::Relaxed);
    }

    /// The process goes on, and reads the connections that came meanwhile.
    pub(crate) fn wakes_up(&self) {
        self.hangs.store(false, Ordering::Relaxed);
    }
}

async fn listen(
    listener: TcpListener,
    hangs: Arc<AtomicBool>,
    told: mpsc::UnboundedSender<Response>,
    examined: mpsc::UnboundedSender<()>,
) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        // The system queues further connections meanwhile.
        let mut look = interval(Duration::from_millis(20));
        while hangs.load(Ordering::Relaxed) {
            look.tick().await;
        }
        match request(&mut stream).await {
            Some(request) if request.code == NOTIFY_BROKER_ROLE_CHANGED => told.send(request).unwrap(),
            Some(request) if request.code == GET_BROKER_RUNTIME_INFO => {
                let figures = br#"{"table":{"commitLogDiskRatio":"0.97"}}"#;
                // The member may have given up while the broker hung.
                let _ = stream.write_all(&frame(0, 1, &json!({}), figures)).await;
            }
            Some(request) => panic!("no broker is asked {request:?}"),
            None => examined.send(()).unwrap(),
        }
    }
}

/// The only request of a connection.
async fn request(stream: &mut TcpStream) -> Option<Response> {
    let length = stream.read_u32().await.ok()?;
    let mut bytes = length.to_be_bytes().to_vec();
    bytes.resize(4 + length as usize, 0);
    stream.read_exact(&mut bytes[4..]).await.ok()?;
    Some(read(&bytes))
}
