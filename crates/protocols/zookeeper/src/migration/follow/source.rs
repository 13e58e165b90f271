//! The running servers: a thread follows their leader, whichever server that is. It answers the leader's pings while the members are
//! busy.

use std::io;
use std::str::FromStr;
use std::time::Duration;

use tokio::sync::mpsc::{self, Receiver, Sender};
use zookeeper_data::{CatchUp, DataError, Observer, Replay, Transaction};

use crate::migration::dial::{connect, is_refusing};

/// Events that wait for the members. Further transactions wait at the leader.
const WAITING_MAX: usize = 1024;

/// The pause before the servers are asked again. An election takes longer.
const PAUSE: Duration = Duration::from_millis(100);

/// The addresses in a `server.N` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct QuorumServer {
    /// Only the leader listens here.
    pub(super) quorum: String,
    /// A server listens here for as long as it runs.
    pub(super) election: String,
}

impl FromStr for QuorumServer {
    type Err = String;

    fn from_str(line: &str) -> Result<QuorumServer, String> {
        let value = line.rsplit_once('=').map_or(line, |(_, value)| value);
        let value = value.split_once(';').map_or(value, |(value, _)| value).trim();
        let value = match value.rsplit_once(':') {
            Some((value, role)) if ["participant", "observer"].iter().any(|known| role.eq_ignore_ascii_case(known)) => {
                value
            }
            _ => value,
        };
        let is_port = |port: &str| port.parse::<u16>().is_ok();
        match value.rsplitn(3, ':').collect::<Vec<_>>()[..] {
            [election, quorum, host] if is_port(election) && is_port(quorum) && !host.is_empty() => {
                Ok(QuorumServer { quorum: format!("{host}:{quorum}"), election: format!("{host}:{election}") })
            }
            _ => {
                Err("use the host and both ports of a server.N line in zoo.cfg, such as 10.0.0.1:2888:3888".to_owned())
            }
        }
    }
}

/// News of the servers, in the order in which they happen.
pub(super) enum Event {
    /// A leader took the follower in. Without a tree, its transactions go on from the last one before.
    Joined { address: String, epoch_zxid: u64, tree: Option<Replay> },
    /// The leader committed this.
    Transaction(Transaction),
    /// The leader is gone for this reason. The thread looks for the next one.
    Lost(String),
    /// The last event: an address may be wrong, or the data are.
    Failed(String),
    /// The last event: no server runs.
    Stopped,
}

/// Starts the thread. If `may_stop` is set, it ends when all servers are stopped. Otherwise it waits for them.
///
/// A wrong port refuses connections as a stopped server does. So servers count as stopped only after their leader was reached on both.
pub(super) fn start(servers: Vec<QuorumServer>, may_stop: bool) -> io::Result<Receiver<Event>> {
    let (events, received) = mpsc::channel(WAITING_MAX);
    let mut source = Source { servers, may_stop, events, known: None };
    std::thread::Builder::new().name("zookeeper source".to_owned()).spawn(move || source.run())?;
    Ok(received)
}

struct Source {
    servers: Vec<QuorumServer>,
    may_stop: bool,
    events: Sender<Event>,
    /// The last transaction that was passed on.
    known: Option<u64>,
}

impl Source {
    /// `None` if the receiver of the events is gone.
    fn run(&mut self) -> Option<()> {
        if self.servers.is_empty() {
            return self.tell(Event::Stopped);
        }

        let addresses: Vec<String> = self.servers.iter().map(|server| server.quorum.clone()).collect();
        let mut is_told = false;
        loop {
            let error = match Observer::join(&addresses, self.known, connect) {
                Ok((observer, _)) if self.may_stop && self.known.is_none() && !self.is_running(observer.address()) => {
                    return self.tell(Event::Failed(format!(
                        "the leader at {} refuses connections to its second port: use the ports of its server.N line in zoo.cfg",
                        observer.address()
                    )));
                }
                Ok((observer, catch_up)) => {
                    is_told = false;
                    self.pass_on(observer, catch_up)?
                }
                Err(error) => error,
            };

            if self.known.is_none() || !matches!(error, DataError::NoLeader(_) | DataError::Leader { .. }) {
                return self.tell(Event::Failed(error.to_string()));
            }
            if self.may_stop && !addresses.iter().any(|address| self.is_running(address)) {
                return self.tell(Event::Stopped);
            }

            if !std::mem::replace(&mut is_told, true) {
                self.tell(Event::Lost(match error {
                    DataError::Leader { address, problem } => format!("the leader at {address} is lost: {problem}"),
                    other => other.to_string(),
                }))?;
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Whether the server with this address for followers may still run.
    fn is_running(&self, quorum: &str) -> bool {
        self.servers.iter().any(|server| server.quorum == quorum && !is_refusing(&server.election))
    }

    /// Passes on the data of a leader until its connection ends with this error.
    fn pass_on(&mut self, mut observer: Observer, catch_up: CatchUp) -> Option<DataError> {
        let (tree, missed) = match catch_up {
            CatchUp::Tree(tree) => (Some(*tree), Vec::new()),
            CatchUp::Transactions(missed) => (None, missed),
        };
        self.known = tree.as_ref().map(Replay::zxid).or(self.known);
        self.tell(Event::Joined { address: observer.address().to_owned(), epoch_zxid: observer.epoch_zxid(), tree })?;
        let mut missed = missed.into_iter();
        loop {
            match missed.next().map_or_else(|| observer.receive(), Ok) {
                Ok(transaction) => {
                    self.known = self.known.max(Some(transaction.zxid()));
                    self.tell(Event::Transaction(transaction))?;
                }
                Err(error) => return Some(error),
            }
        }
    }

    fn tell(&self, event: Event) -> Option<()> {
        self.events.blocking_send(event).ok()
    }
}
