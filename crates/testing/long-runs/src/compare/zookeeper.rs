//! Loads by ZooKeeper's protocol. Each client has a session of its own and some requests in flight.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::zookeeper::connection::{Connection, Session};
use conclave_e2e::zookeeper::nodes::create;
use conclave_e2e::zookeeper::request::{NodePath, Request};
use prost::bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::lines::{Load, VALUE, Work, scattered};

/// Sessions send no pings, so the timeout outlasts the rounds of the other side.
const TIMEOUT_MILLISECONDS: i32 = 40_000;

const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SYNC: i32 = 9;

/// Bytes of a reply's length and header. The last four are its error code.
const HEAD_BYTES: usize = 20;

/// Whether the server at this address is the leader.
pub(crate) async fn leads(address: &str) -> anyhow::Result<bool> {
    let mut socket = TcpStream::connect(address).await?;
    let mut reply = String::new();
    socket.write_all(b"srvr").await?;
    socket.read_to_string(&mut reply).await?;
    Ok(reply.contains("Mode: leader"))
}

/// Creates the nodes that requests choose from.
pub(crate) async fn fill(address: &str, nodes: usize) -> anyhow::Result<()> {
    let parents = ["/bench", "/new"].map(|path| create(CREATE, path, None, 0, 0));
    let children = (0..nodes).map(|number| create(CREATE, &path(number), Some(&[b'v'; VALUE]), 0, 0));
    Client::connect(address)?.run(parents.into_iter().chain(children), 100).await.map(drop)
}

fn path(number: usize) -> String {
    format!("/bench/{number:012}")
}

/// The sessions of a load on one ensemble.
pub(crate) struct Clients {
    clients: Vec<Client>,
    load: Load,
}

impl Clients {
    /// Connects the clients, spread over the members.
    pub(crate) fn connect(load: Load, addresses: &[String]) -> anyhow::Result<Clients> {
        let clients = addresses.iter().cycle().take(load.clients).map(|address| Client::connect(address));
        Ok(Clients { clients: clients.collect::<anyhow::Result<_>>()?, load })
    }

    /// Sends requests for this long, and returns the time of each. `round` is a number that no other run on this ensemble has.
    pub(crate) async fn run(&mut self, round: usize, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        let until = Instant::now() + lasts;
        let load = self.load;
        let mut running = JoinSet::new();
        for (number, mut client) in self.clients.drain(..).enumerate() {
            let counts = (0..).take_while(move |_| Instant::now() < until);
            let requests = counts.map(move |count| request(load.work, round, number, count));
            running.spawn(async move { client.run(requests, load.in_flight).await.map(|took| (client, took)) });
        }
        let mut took = Vec::new();
        while let Some(done) = running.join_next().await {
            let (client, its) = done??;
            self.clients.push(client);
            took.extend(its);
        }
        Ok(took)
    }
}

fn request(work: Work, round: usize, client: usize, count: usize) -> Request {
    let place = || NodePath::Exactly(path(scattered(client, count)));
    let set = |bytes| Request::SetData { place: place(), data: Some(vec![b'v'; bytes]), version: -1 };
    match work {
        Work::Put { value } => set(value),
        Work::Mixed { value } if count % 10 == 9 => set(value),
        Work::Create { value } => {
            create(CREATE, &format!("/new/{round:04}-{client:06}-{count:08}"), Some(&vec![b'v'; value]), 0, 0)
        }
        Work::Get { .. } | Work::Mixed { .. } => Request::Read { opcode: GET_DATA, place: place(), watch: false },
        Work::Transaction { .. } => unreachable!("only lines of etcd have transactions"),
    }
}

/// A session.
struct Client {
    socket: TcpStream,
    read: BytesMut,
}

impl Client {
    /// Opens a session on a member that has applied all earlier writes.
    fn connect(address: &str) -> anyhow::Result<Client> {
        let (mut connection, _) = Connection::open(address, Session::default(), TIMEOUT_MILLISECONDS)?;
        connection.ask(&Request::Plain { opcode: SYNC, place: NodePath::Exactly("/".into()) })?;
        let socket = connection.into_socket();
        socket.set_nonblocking(true)?;
        Ok(Client { socket: TcpStream::from_std(socket)?, read: BytesMut::new() })
    }

    /// Sends all requests, so many at a time, and returns the time of each.
    async fn run(
        &mut self,
        mut requests: impl Iterator<Item = Request>,
        in_flight: usize,
    ) -> anyhow::Result<Vec<Duration>> {
        let mut sent = VecDeque::new();
        let mut took = Vec::new();
        let mut frames = Vec::new();
        loop {
            frames.clear();
            for request in requests.by_ref().take(in_flight - sent.len()) {
                request.frame_into(&mut frames);
                sent.push_back(Instant::now());
            }
            if sent.is_empty() {
                return Ok(took);
            }
            self.socket.write_all(&frames).await?;
            self.read.reserve(16 * 1024);
            let read = tokio::time::timeout(WAIT_TIMEOUT, self.socket.read_buf(&mut self.read)).await;
            ensure!(read.context("a reply does not come")?? > 0, "the server closed the connection");
            while let Some(code) = self.reply() {
                ensure!(code == 0, "a request failed with error {code}");
                took.push(sent.pop_front().context("a reply came without a request")?.elapsed());
            }
        }
    }

    /// Takes the next reply if it has arrived whole, and returns its error code.
    fn reply(&mut self) -> Option<i32> {
        let head = self.read.get(..HEAD_BYTES)?;
        let length = 4 + (&head[..]).get_u32() as usize;
        let code = (&head[HEAD_BYTES - 4..]).get_i32();
        (self.read.len() >= length).then(|| {
            self.read.advance(length);
            code
        })
    }
}
