//! The floor of a line: a leader and two followers on loopback that only make the system calls which the line needs.
//!
//! For a lone write, the leader sends the put to both followers, and each member writes and syncs it. The leader replies once it and
//! one follower have synced.
//!
//! For events, each member replaces the write and the sync by one send for each of its connections, with one message for each watch.
//! The servers also store each put, which costs them more, and may join the events of several puts in one send, which costs them less.

pub(crate) mod member;

use std::net::Ipv4Addr;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::process::Process;
use prost::bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::events::{Arrivals, Events};
use super::lines::Measured;

/// A put with a value of 256 bytes has about this size as a request, as an entry and as an event.
const MESSAGE_BYTES: usize = 320;
const REPLY_BYTES: usize = 32;

/// The processes of the floor for one line, and their clients. The processes stop when this is dropped.
pub(crate) struct Floor {
    /// The leader is the first, so that it stops first.
    members: Vec<Process>,
    writer: TcpStream,
    events: Option<Events>,
}

impl Floor {
    /// Starts the processes, and connects the clients.
    pub(crate) async fn start(measured: Measured) -> anyhow::Result<Floor> {
        let (first, first_port) = start_member(&[])?;
        let (second, second_port) = start_member(&[])?;
        let followers = [first_port, second_port].map(|port| port.to_string());
        let (leader, port) = start_member(&["--first-follower", &followers[0], "--second-follower", &followers[1]])?;
        let mut events = None;
        if let Measured::Events(wanted) = measured {
            let events = events.insert(Events::new(wanted));
            for (number, port) in (0..wanted.connections).zip([first_port, second_port, port].into_iter().cycle()) {
                let socket = connect(port, wanted.share(number, wanted.connections)).await?;
                events.listen(|arrivals| listen(socket, arrivals));
            }
        }
        Ok(Floor { writer: connect(port, 0).await?, members: vec![leader, first, second], events })
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.members.iter().map(Process::number).collect()
    }

    /// Sends one put after another for this long. Returns the time of each put, or with watches the delay of each event.
    pub(crate) async fn run(&mut self, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        let writer = &mut self.writer;
        if let Some(events) = &mut self.events {
            return events.run(lasts, async |time| put(writer, time).await).await;
        }
        let until = Instant::now() + lasts;
        let mut took = Vec::new();
        while Instant::now() < until {
            let begin = Instant::now();
            put(writer, [0; 8]).await?;
            took.push(begin.elapsed());
        }
        Ok(took)
    }
}

/// A process, and its port.
fn start_member(arguments: &[&str]) -> anyhow::Result<(Process, u16)> {
    let mut command = Command::new(std::env::current_exe()?);
    let mut process = Process::start("the floor", command.args(["compare", "floor"]).args(arguments))?;
    let port = process.wait_for_line("port", |_| true)?.parse()?;
    Ok((process, port))
}

async fn connect(port: u16, watches: usize) -> anyhow::Result<TcpStream> {
    let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    socket.set_nodelay(true)?;
    socket.write_u16_le(u16::try_from(watches)?).await?;
    socket.read_u8().await?;
    Ok(socket)
}

async fn put(leader: &mut TcpStream, time: [u8; 8]) -> anyhow::Result<()> {
    // A buffer with room to spare tells the runtime that the socket is empty, which saves a read.
    let mut message = [b'v'; MESSAGE_BYTES];
    let mut reply = [0; 2 * REPLY_BYTES];
    message[..time.len()].copy_from_slice(&time);
    leader.write_all(&message).await?;
    let read =
        tokio::time::timeout(WAIT_TIMEOUT, leader.read(&mut reply)).await.context("the floor does not reply")??;
    anyhow::ensure!(read == REPLY_BYTES, "the floor's reply has {read} bytes instead of {REPLY_BYTES}");
    Ok(())
}

/// Reads the events of one connection in a task of its own, as the client of the servers does.
async fn listen(mut socket: TcpStream, arrivals: Arrivals) -> anyhow::Result<()> {
    let mut read = BytesMut::new();
    loop {
        read.reserve(16 * 1024);
        if socket.read_buf(&mut read).await? == 0 {
            return Ok(());
        }
        arrivals.report(read.chunks_exact(MESSAGE_BYTES))?;
        read.advance(read.len() - read.len() % MESSAGE_BYTES);
    }
}
