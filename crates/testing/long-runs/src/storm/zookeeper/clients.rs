//! Sessions of ZooKeeper's clients with an ephemeral node each. They ping as real clients do, at a third of their timeout,
//! and come back to another member when a connection ends.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::zookeeper::connection::{Connection, Frame, Session, frame_into};
use conclave_e2e::zookeeper::request::{NodePath, Request, Seen};

/// Threads that keep the sessions; each has its share of them.
const KEEPERS: usize = 8;

const PING: i32 = 11;
const PING_XID: i32 = -2;

/// The node that all ephemeral nodes lie below.
pub(crate) const FOLDER: &str = "/storm";

/// Clients that live.
pub(crate) struct ClientGroup {
    stop: Arc<AtomicBool>,
    /// Sessions that were gone when their clients came back.
    lost: Arc<AtomicU64>,
    keepers: Vec<JoinHandle<anyhow::Result<Vec<Client>>>>,
}

impl ClientGroup {
    /// Opens that many sessions; returns when each has its node.
    ///
    /// # Errors
    /// Fails if a session or a node is refused.
    pub(crate) fn start(addresses: &[String], sessions: usize, timeout: Duration) -> anyhow::Result<ClientGroup> {
        let stop = Arc::new(AtomicBool::new(false));
        let lost = Arc::new(AtomicU64::new(0));
        let (ready, all_ready) = std::sync::mpsc::channel();
        let mut keepers = Vec::new();
        for keeper in 0..KEEPERS {
            let numbers: Vec<usize> = (keeper..sessions).step_by(KEEPERS).collect();
            let addresses = addresses.to_vec();
            let stop = stop.clone();
            let lost = lost.clone();
            let ready = ready.clone();
            keepers.push(thread::spawn(move || {
                let mut clients = Vec::new();
                for number in numbers {
                    clients.push(Client::new(&addresses, number, timeout)?);
                }
                ready.send(()).context("nobody waits for the clients")?;
                keep(&mut clients, &addresses, timeout, &stop, &lost)?;
                Ok(clients)
            }));
        }
        drop(ready);
        for _ in 0..KEEPERS {
            all_ready.recv().context("the clients could not begin")?;
        }
        Ok(ClientGroup { stop, lost, keepers })
    }

    /// Sessions that ended so far while their clients lived.
    #[must_use]
    pub(crate) fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }

    /// All clients fall silent. Their connections stay open: a process that hangs, not one that ends.
    ///
    /// # Errors
    /// Fails if a session ended before.
    pub(crate) fn stop(self) -> anyhow::Result<Vec<Client>> {
        self.stop.store(true, Ordering::Relaxed);
        let mut silent = Vec::new();
        for keeper in self.keepers {
            silent.extend(keeper.join().map_err(|_| anyhow::anyhow!("a keeper panicked"))??);
        }
        Ok(silent)
    }
}

/// A session and its connection.
pub(crate) struct Client {
    connection: Option<Connection>,
    session: Session,
    member: usize,
}

impl Client {
    fn new(addresses: &[String], number: usize, timeout: Duration) -> anyhow::Result<Client> {
        let member = number % addresses.len();
        let milliseconds = i32::try_from(timeout.as_millis())?;
        let (mut connection, session) = Connection::open(&addresses[member], Session::default(), milliseconds)?;
        let reply = call(&mut connection, &create(&format!("{FOLDER}/{number:06}"), 1, b""))?;
        ensure!(reply.code == 0, "an ephemeral node was refused with {}", reply.code);
        Ok(Client { connection: Some(connection), session, member })
    }

    /// A ping and its answer, on another member if this one is gone. `false`: the session has ended.
    fn ping(&mut self, addresses: &[String], timeout: Duration) -> anyhow::Result<bool> {
        let begin = Instant::now();
        loop {
            if let Some(connection) = &mut self.connection {
                let mut frame = Vec::new();
                frame_into(&[PING_XID.to_be_bytes(), PING.to_be_bytes()].concat(), &mut frame);
                if connection.send(&frame).is_ok() && matches!(connection.receive(), Ok(Some(_))) {
                    return Ok(true);
                }
                self.connection = None;
            }
            self.member = (self.member + 1) % addresses.len();
            let milliseconds = i32::try_from(timeout.as_millis())?;
            match Connection::open(&addresses[self.member], self.session, milliseconds) {
                Ok((_, session)) if session.id == 0 => return Ok(false),
                Ok((connection, _)) => self.connection = Some(connection),
                Err(error) if begin.elapsed() > timeout => return Err(error),
                Err(_) => thread::sleep(Duration::from_millis(20)),
            }
        }
    }
}

fn keep(
    clients: &mut [Client],
    addresses: &[String],
    timeout: Duration,
    stop: &AtomicBool,
    lost: &AtomicU64,
) -> anyhow::Result<()> {
    let pause = timeout / 3 / u32::try_from(clients.len().max(1))?;
    while !stop.load(Ordering::Relaxed) {
        for client in &mut *clients {
            let begin = Instant::now();
            if stop.load(Ordering::Relaxed) {
                break;
            }
            if !client.ping(addresses, timeout)? {
                lost.fetch_add(1, Ordering::Relaxed);
                bail!("session {:#x} ended while its client lived", client.session.id);
            }
            thread::sleep(pause.saturating_sub(begin.elapsed()));
        }
    }
    Ok(())
}

/// Looks at what is there.
pub(crate) struct Observer {
    addresses: Vec<String>,
    connection: Connection,
}

impl Observer {
    /// A client of its own.
    ///
    /// # Errors
    /// Fails if the first member does not answer.
    pub(crate) fn new(addresses: &[String]) -> anyhow::Result<Observer> {
        let (connection, _) = Connection::open(&addresses[0], Session::default(), 30_000)?;
        Ok(Observer { addresses: addresses.to_vec(), connection })
    }

    /// Creates a node.
    ///
    /// # Errors
    /// Fails if it is refused.
    pub(crate) fn create(&mut self, path: &str, flags: i32) -> anyhow::Result<()> {
        self.ask(&create(path, flags, b"")).map(|_| ())
    }

    /// The names of a node's children, as new as everything that was acknowledged before.
    ///
    /// # Errors
    /// Fails if nobody answers.
    pub(crate) fn children(&mut self, path: &str) -> anyhow::Result<BTreeSet<String>> {
        self.ask(&Request::Plain { opcode: 9, place: NodePath::Exactly(path.to_owned()) })?;
        let list = Request::Read { opcode: 8, place: NodePath::Exactly(path.to_owned()), watch: false };
        let reply = self.ask(&list)?;
        let mut rest = &reply.body[4..];
        let mut names = BTreeSet::new();
        while let Some((length, after)) = rest.split_first_chunk::<4>() {
            let (name, after) = after.split_at(usize::try_from(i32::from_be_bytes(*length))?);
            names.insert(String::from_utf8_lossy(name).into_owned());
            rest = after;
        }
        Ok(names)
    }

    /// Asks, by a new session if the connection is gone.
    fn ask(&mut self, request: &Request) -> anyhow::Result<Frame> {
        for address in self.addresses.iter().cycle().take(20 * self.addresses.len()) {
            if let Ok(reply) = call(&mut self.connection, request) {
                ensure!(reply.code == 0, "{request:?} was refused with {}", reply.code);
                return Ok(reply);
            }
            match Connection::open(address, Session::default(), 30_000) {
                Ok((connection, _)) => self.connection = connection,
                Err(_) => thread::sleep(Duration::from_millis(50)),
            }
        }
        bail!("nobody answers {request:?}")
    }
}

/// The request for a node that anybody may do anything to.
#[must_use]
pub(crate) fn create(path: &str, flags: i32, data: &[u8]) -> Request {
    let access = vec![(31, "world", "anyone")];
    let place = NodePath::Exactly(path.to_owned());
    Request::Create { opcode: 1, place, data: Some(data.to_vec()), access, flags, ttl: 0 }
}

/// Its frame.
#[must_use]
pub(crate) fn encode(request: &Request) -> Vec<u8> {
    let mut content = [1_i32.to_be_bytes(), request.opcode().to_be_bytes()].concat();
    request.write("", Seen::default(), &mut content);
    let mut frame = Vec::new();
    frame_into(&content, &mut frame);
    frame
}

/// Asks and waits for the answer.
///
/// # Errors
/// Fails if the connection is gone.
pub(crate) fn call(connection: &mut Connection, request: &Request) -> anyhow::Result<Frame> {
    connection.send(&encode(request))?;
    connection.receive()?.context("the connection was closed")
}
