//! Watches and connections of all protocols on one member, until it refuses more.

use std::any::Any;
use std::io::Write as _;
use std::net::{Ipv4Addr, TcpStream};
use std::sync::mpsc::{Sender, TryRecvError, channel};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Member;
use conclave_e2e::redis::Reply;
use conclave_e2e::zookeeper::connection::{Connection, Session};
use conclave_e2e::zookeeper::request::{EXISTS, Request};
use conclave_e2e::{admin, nacos, redis};
use etcd_client::WatchOptions;
use serde_json::json;
use test_kit::Wait;

use super::clients::{Client, Item, Protocol, SYSTEM_ERROR, ask_all, block_on};
use crate::bench::neighbours::zookeeper;

/// Each connection asks for this many watches, in batches.
const WATCHES: usize = 2000;
const BATCH: usize = 100;

/// A member that takes more has no limit.
const WATCHES_MAX: usize = 2_000_000;
const CONNECTIONS_MAX: usize = 20_000;

const PING: i32 = 11;
const NO_NODE: i32 = -101;

/// Open connections. They close when this is dropped.
pub(super) struct Crowd {
    held: Vec<Box<dyn Any>>,
    /// A thread pings these sessions.
    sessions: Sender<TcpStream>,
    pub(super) summary: String,
}

impl Crowd {
    /// `known` has an item of each protocol, which each further connection reads.
    pub(super) fn gather(member: &Member, known: &[(Protocol, Item)]) -> anyhow::Result<Crowd> {
        let mut crowd = Crowd { held: Vec::new(), sessions: keep_alive(), summary: "Watches:".to_owned() };
        for protocol in [Protocol::Etcd, Protocol::ZooKeeper, Protocol::Nacos, Protocol::Redis, Protocol::Sentinel] {
            let address = protocol.address(member);
            let mut count = 0;
            loop {
                let items: Vec<_> =
                    (count..count + WATCHES).map(|number| Item { number, version: 0, bytes: 0 }).collect();
                let taken = match protocol {
                    Protocol::Etcd => block_on(crowd.watch_keys(&address, &items)),
                    Protocol::ZooKeeper => crowd.watch_nodes(&address, &items),
                    Protocol::Nacos => block_on(crowd.listen(&address, &items)),
                    _ => crowd.subscribe(&address, &items),
                };
                let taken = taken.with_context(|| format!("{protocol:?} after {count} watches"))?;
                count += taken;
                ensure!(count < WATCHES_MAX, "{protocol:?} takes {count} watches without a refusal");
                // A connection can be at its own limit while the member has room. At the member's limit, it still gets a few.
                if taken <= 2 * BATCH {
                    break;
                }
            }
            crowd.summary += &format!(" {protocol:?} {count},");
        }
        let mut served = known.to_vec();
        while !served.is_empty() {
            served.retain(|(protocol, item)| crowd.connect(*protocol, &protocol.address(member), *item).is_ok());
            ensure!(crowd.held.len() < CONNECTIONS_MAX, "{CONNECTIONS_MAX} connections get no refusal");
        }
        let is_refusal =
            |line: &str| line.starts_with("conclave_client_connections_refused_total") && !line.ends_with(" 0");
        let has_refused = || admin::get(&member.admin, "/metrics").is_ok_and(|(_, text)| text.lines().any(is_refusal));
        Wait::new("a connection that the member's limit refuses").until(has_refused)?;
        crowd.summary += &format!(" and {} connections", crowd.held.len());
        Ok(crowd)
    }

    fn connect(&mut self, protocol: Protocol, address: &str, item: Item) -> anyhow::Result<()> {
        let mut client = match protocol {
            Protocol::ZooKeeper => Client::ZooKeeper(self.session(address)?),
            _ => Client::connect(protocol, address)?,
        };
        client.check(&[item])?;
        if let Client::ZooKeeper(connection) = &client {
            self.sessions.send(connection.socket().try_clone()?)?;
        }
        self.held.push(Box::new(client));
        Ok(())
    }

    /// ZooKeeper's limits apply to each client address, so the sessions come from many addresses of loopback.
    fn session(&self, address: &str) -> anyhow::Result<Connection> {
        let source = Ipv4Addr::new(127, 0, 0, u8::try_from(2 + self.held.len() % 251)?);
        let socket = block_on(async {
            let socket = tokio::net::TcpSocket::new_v4()?;
            socket.bind((source, 0).into())?;
            Ok(socket.connect(address.parse()?).await?.into_std()?)
        })?;
        socket.set_nonblocking(false)?;
        Ok(Connection::open_on(socket, Session::default(), 40_000)?.0)
    }

    /// Like the next functions, it opens one connection and returns its number of watches. The client reads no event.
    async fn watch_keys(&mut self, address: &str, items: &[Item]) -> anyhow::Result<usize> {
        let mut client = etcd_client::Client::connect([address], None).await?;
        let mut stream = match client.watch("", Some(WatchOptions::new().with_all_keys().with_prev_key())).await {
            Err(error) if error.to_string().contains("too many requests") => return Ok(0),
            stream => stream?,
        };
        stream.message().await?;
        let mut taken = 0;
        for batch in items.chunks(BATCH) {
            for item in batch {
                stream.watch(item.key(), None).await?;
            }
            for _ in batch {
                let answer = stream.message().await?.context("the stream of watches has ended")?;
                let reason = answer.cancel_reason();
                ensure!(!answer.canceled() || reason.contains("too many watches"), "a watch is cancelled: {reason}");
                taken += usize::from(!answer.canceled());
            }
        }
        self.held.push(Box::new((client, stream)));
        Ok(taken)
    }

    fn watch_nodes(&mut self, address: &str, items: &[Item]) -> anyhow::Result<usize> {
        let mut connection = self.session(address)?;
        let mut taken = 0;
        for batch in items.chunks(BATCH) {
            let watches = batch.iter().map(|item| Request::Read { opcode: EXISTS, place: item.path(), watch: true });
            for reply in ask_all(&mut connection, watches)? {
                ensure!(matches!(reply.code, 0 | NO_NODE | SYSTEM_ERROR), "error {}", reply.code);
                taken += usize::from(reply.code != SYSTEM_ERROR);
            }
        }
        self.sessions.send(connection.socket().try_clone()?)?;
        self.held.push(Box::new(connection));
        Ok(taken)
    }

    async fn listen(&mut self, address: &str, items: &[Item]) -> anyhow::Result<usize> {
        let mut connection = nacos::grpc::Connection::ready(address, "config").await?;
        let mut taken = 0;
        for batch in items.chunks(BATCH) {
            let context = |item: &Item| json!({"dataId": item.key(), "group": "watched", "tenant": "", "md5": ""});
            let request =
                json!({"listen": true, "configListenContexts": batch.iter().map(context).collect::<Vec<_>>()});
            let answer = connection.request("ConfigBatchListenRequest", &request).await?.body;
            if answer["resultCode"] != 200 {
                ensure!(answer["errorCode"] == 503, "{answer}");
                break;
            }
            taken += batch.len();
        }
        self.held.push(Box::new(connection));
        Ok(taken)
    }

    fn subscribe(&mut self, address: &str, items: &[Item]) -> anyhow::Result<usize> {
        let mut client = redis::Client::connect(address)?;
        let mut taken = 0;
        for batch in items.chunks(BATCH) {
            batch.iter().try_for_each(|item| client.send(&["SUBSCRIBE", &item.key()]))?;
            for _ in batch {
                taken += usize::from(!matches!(client.receive()?, Reply::Error(_)));
            }
        }
        self.held.push(Box::new(client));
        Ok(taken)
    }
}

/// Pings the sessions that it gets, until the sender is dropped.
fn keep_alive() -> Sender<TcpStream> {
    let (sender, new) = channel::<TcpStream>();
    std::thread::spawn(move || {
        let ping = zookeeper::frame(&Request::Broken { opcode: PING, body: Vec::new() });
        let mut sockets = Vec::new();
        loop {
            match new.try_recv() {
                Ok(socket) => sockets.push(socket),
                Err(TryRecvError::Disconnected) => return,
                Err(TryRecvError::Empty) => {
                    sockets.retain_mut(|socket| socket.write_all(&ping).is_ok());
                    std::thread::sleep(Duration::from_secs(3));
                }
            }
        }
    });
    sender
}
