//! Joins running servers as an observer. Their leader sends its whole tree, or the transactions that the observer lacks, and then every
//! committed transaction. An observer has no vote, and no configuration has to name it, so the servers go on as before.

use std::collections::VecDeque;
use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::error::{DataError, invalid, unknown};
use crate::folder::{Origin, ServerData};
use crate::jute::JuteReader;
use crate::replay::Replay;
use crate::snapshot;
use crate::transaction::Transaction;

/// A leader that sends nothing for this long is taken for gone.
const IO_TIMEOUT: Duration = Duration::from_secs(60);

/// Opens a blocking connection to `host:port`, within a limited time.
pub type Connect = fn(&str) -> io::Result<TcpStream>;

/// The server ID of the copy. Those of servers are not negative.
const SERVER_ID: i64 = -100;
/// Since 3.4.
const PROTOCOL: i32 = 0x10000;
/// The copy has no configuration of its own, and no epoch that it could accept.
const NONE: i32 = -1;
/// Stands behind the tree.
const SIGNATURE: &str = "BenWasHere";

// The kinds of packets.
const PROPOSAL: i32 = 2;
const ACKNOWLEDGEMENT: i32 = 3;
const COMMIT: i32 = 4;
const PING: i32 = 5;
const INFORM: i32 = 8;
const COMMIT_AND_ACTIVATE: i32 = 9;
const NEW_LEADER: i32 = 10;
const UP_TO_DATE: i32 = 12;
const DIFFERENCE: i32 = 13;
const TRUNCATE: i32 = 14;
const SNAPSHOT: i32 = 15;
const OBSERVER: i32 = 16;
const LEADER: i32 = 17;
const EPOCH_ACKNOWLEDGEMENT: i32 = 18;
const INFORM_AND_ACTIVATE: i32 = 19;

/// Copies the tree from the server that leads. Only it listens at its address for other servers.
///
/// # Errors
/// None of the servers leads, or the leader does not send a whole tree.
pub fn copy_from_leader(addresses: &[String], connect: Connect) -> Result<ServerData, DataError> {
    let (observer, CatchUp::Tree(replay)) = Observer::join(addresses, None, connect)? else {
        unreachable!("an observer without data takes only a whole tree");
    };
    replay.finish(Origin::Leader(observer.address), Vec::new())
}

/// The data that bring an observer up to date.
#[derive(Debug)]
pub enum CatchUp {
    /// All nodes and sessions, without parts of later transactions.
    Tree(Box<Replay>),
    /// The transactions behind those that the observer has.
    Transactions(Vec<Transaction>),
}

/// A connection to the leader. The leader ends it unless [`Observer::receive`] is called within its `syncLimit`.
pub struct Observer {
    address: String,
    input: JuteReader<BufReader<TcpStream>>,
    output: TcpStream,
    /// Transactions that wait for their commit.
    proposed: VecDeque<Vec<u8>>,
    epoch_zxid: u64,
}

impl Observer {
    /// Joins the server that leads. `known` is the last transaction of the tree that the caller has.
    ///
    /// # Errors
    /// None of the servers leads, or the leader does not send its data.
    pub fn join(addresses: &[String], known: Option<u64>, connect: Connect) -> Result<(Observer, CatchUp), DataError> {
        let mut refusals = Vec::new();
        for address in addresses {
            let stream = match connect(address) {
                Ok(stream) => stream,
                Err(reason) => {
                    refusals.push(format!("{address}: {reason}"));
                    continue;
                }
            };
            let mut observer = Observer::on(stream, address).map_err(|reason| failure(address, &reason))?;
            let Some(catch_up) = observer.catch_up(known).map_err(|reason| failure(address, &reason))? else {
                return Observer::join(addresses, None, connect);
            };
            if let CatchUp::Tree(replay) = &catch_up {
                replay.verification().and_then(|_| replay.tree().require_whole())?;
            }
            return Ok((observer, catch_up));
        }
        Err(DataError::NoLeader(refusals.join("; ")))
    }

    /// Where the leader listens for other servers.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The zxid at which the leader began.
    #[must_use]
    pub fn epoch_zxid(&self) -> u64 {
        self.epoch_zxid
    }

    /// Waits for the next committed transaction.
    ///
    /// # Errors
    /// The connection is lost.
    pub fn receive(&mut self) -> Result<Transaction, DataError> {
        let next = self.next_committed().and_then(|next| next.ok_or_else(|| invalid("it ends the copy twice")));
        next.map_err(|reason| failure(&self.address, &reason))
    }

    fn on(output: TcpStream, address: &str) -> io::Result<Observer> {
        output.set_read_timeout(Some(IO_TIMEOUT))?;
        output.set_write_timeout(Some(IO_TIMEOUT))?;
        let input = JuteReader::new(BufReader::with_capacity(256 * 1024, output.try_clone()?));
        Ok(Observer { address: address.to_owned(), input, output, proposed: VecDeque::new(), epoch_zxid: 0 })
    }

    /// `None` if the leader does not have the transaction `known`.
    fn catch_up(&mut self, known: Option<u64>) -> io::Result<Option<CatchUp>> {
        let about = [&SERVER_ID.to_be_bytes()[..], &PROTOCOL.to_be_bytes(), &0_i64.to_be_bytes()].concat();
        send(&mut self.output, OBSERVER, 0, &about)?;
        self.epoch_zxid = Packet::expect(&mut self.input, LEADER)?.zxid;
        send(&mut self.output, EPOCH_ACKNOWLEDGEMENT, known.unwrap_or_default(), &NONE.to_be_bytes())?;

        let begin = Packet::read(&mut self.input)?;
        let mut catch_up = match begin.kind {
            SNAPSHOT => {
                let tree = snapshot::read_tree(&mut self.input)?;
                if self.input.text()? != SIGNATURE {
                    return Err(invalid("the end of the tree is missing"));
                }
                CatchUp::Tree(Box::new(Replay::begin(tree, begin.zxid)))
            }
            DIFFERENCE if known.is_some() => CatchUp::Transactions(Vec::new()),
            TRUNCATE if known.is_some() => return Ok(None),
            _ => return Err(begin.unexpected()),
        };

        // A tree holds parts of later transactions, as a snapshot does. They all come before the leader calls the copy up to date.
        while let Some(transaction) = self.next_committed()? {
            match &mut catch_up {
                CatchUp::Tree(replay) => replay.apply(transaction),
                CatchUp::Transactions(transactions) => transactions.push(transaction),
            }
        }
        Ok(Some(catch_up))
    }

    /// `None` when the leader calls the copy up to date.
    fn next_committed(&mut self) -> io::Result<Option<Transaction>> {
        loop {
            let packet = Packet::read(&mut self.input)?;
            match packet.kind {
                PROPOSAL => self.proposed.push_back(packet.data),
                COMMIT | COMMIT_AND_ACTIVATE => {
                    let committed = self.proposed.pop_front();
                    let committed = committed.ok_or_else(|| invalid("a transaction is committed before it came"))?;
                    return Transaction::read(&committed).map(Some);
                }
                INFORM => return Transaction::read(&packet.data).map(Some),
                INFORM_AND_ACTIVATE => {
                    let (_, transaction) = packet.data.split_at_checked(8).ok_or_else(|| packet.unexpected())?;
                    return Transaction::read(transaction).map(Some);
                }
                NEW_LEADER => send(&mut self.output, ACKNOWLEDGEMENT, packet.zxid, &[])?,
                PING => send(&mut self.output, PING, packet.zxid, &[])?,
                UP_TO_DATE => return Ok(None),
                _ => return Err(packet.unexpected()),
            }
        }
    }
}

fn failure(address: &str, reason: &io::Error) -> DataError {
    let address = address.to_owned();
    let problem = match reason.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => format!("it is silent for {} s", IO_TIMEOUT.as_secs()),
        io::ErrorKind::UnexpectedEof => "it closes the connection".to_owned(),
        _ => reason.to_string(),
    };
    DataError::Leader { address, problem }
}

/// A packet between servers.
struct Packet {
    kind: i32,
    zxid: u64,
    data: Vec<u8>,
}

impl Packet {
    fn read<R: Read>(input: &mut JuteReader<R>) -> io::Result<Packet> {
        let kind = input.int()?;
        let zxid = input.long()?.cast_unsigned();
        let data = input.buffer()?.unwrap_or_default();
        // Identities of clients; always missing.
        input.list(|input| Ok((input.text()?, input.text()?)))?;
        Ok(Packet { kind, zxid, data })
    }

    fn expect<R: Read>(input: &mut JuteReader<R>, expected: i32) -> io::Result<Packet> {
        let packet = Packet::read(input)?;
        if packet.kind == expected { Ok(packet) } else { Err(packet.unexpected()) }
    }

    fn unexpected(&self) -> io::Error {
        unknown(format!("the server sent an unexpected packet of type {}", self.kind))
    }
}

fn send(leader: &mut impl Write, kind: i32, zxid: u64, data: &[u8]) -> io::Result<()> {
    let length = i32::try_from(data.len()).expect("the copy sends a few bytes");
    let head = [&kind.to_be_bytes()[..], &zxid.to_be_bytes(), &length.to_be_bytes()].concat();
    leader.write_all(&[&head, data, &NONE.to_be_bytes()].concat())
}
