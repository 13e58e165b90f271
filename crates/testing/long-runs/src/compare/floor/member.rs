//! One process of the floor, with one thread and blocking calls. Only [`super::Floor`] starts it.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;

use anyhow::ensure;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Signal, set_parent_process_death_signal};

use super::{MESSAGE_BYTES, REPLY_BYTES};
use crate::command_line::{numbers, say};

const PAGE_BYTES: usize = 4096;
const FILE_BYTES: usize = 1024 * PAGE_BYTES;

/// The most puts that the slower follower has not acknowledged when the leader replies.
const BEHIND_MAX: usize = 2;

type Message = [u8; MESSAGE_BYTES];

/// Prints its port, and serves until it is killed. With the ports of two followers, it is the leader.
pub(crate) fn main() -> anyhow::Result<()> {
    let [first, second] = numbers([("--first-follower", 0), ("--second-follower", 0)])?;
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    // This fails if the parent has ended before the signal was set.
    say(&listener.local_addr()?.port().to_string())?;
    let (writer, work) = accept(&listener)?;
    if first == 0 { follow(writer, work) } else { lead(writer, work, &[connect(first)?, connect(second)?]) }
}

/// Each connection begins with its number of watches, and gets one byte. The writer has no watches, and connects last.
fn accept(listener: &TcpListener) -> anyhow::Result<(TcpStream, Work)> {
    let mut watchers = Vec::new();
    loop {
        let mut socket = listener.accept()?.0;
        let mut watches = [0; 2];
        socket.set_nodelay(true)?;
        socket.read_exact(&mut watches)?;
        socket.write_all(&[0])?;
        match usize::from(u16::from_le_bytes(watches)) {
            0 => return Ok((socket, Work::of(watchers)?)),
            watches => watchers.push((socket, watches)),
        }
    }
}

fn connect(port: u64) -> anyhow::Result<TcpStream> {
    let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, u16::try_from(port)?))?;
    socket.set_nodelay(true)?;
    socket.write_all(&[0; 2])?;
    socket.read_exact(&mut [0])?;
    Ok(socket)
}

fn follow(mut leader: TcpStream, mut work: Work) -> anyhow::Result<()> {
    let mut message = [0; MESSAGE_BYTES];
    // The end of the leader is no failure.
    while leader.read_exact(&mut message).is_ok() {
        work.put(&message)?;
        leader.write_all(&[0])?;
    }
    Ok(())
}

fn lead(mut client: TcpStream, mut work: Work, followers: &[TcpStream; 2]) -> anyhow::Result<()> {
    let mut message = [0; MESSAGE_BYTES];
    let mut owed = [0_usize; 2];
    while client.read_exact(&mut message).is_ok() {
        for (mut follower, owed) in followers.iter().zip(&mut owed) {
            follower.write_all(&message)?;
            *owed += 1;
        }
        work.put(&message)?;
        while !owed.contains(&0) || owed.iter().any(|owed| *owed > BEHIND_MAX) {
            let mut waits = followers.each_ref().map(|follower| PollFd::new(follower, PollFlags::IN));
            rustix::io::retry_on_intr(|| poll(&mut waits, None))?;
            for ((mut follower, wait), owed) in followers.iter().zip(&waits).zip(&mut owed) {
                if !wait.revents().is_empty() {
                    let acknowledged = follower.read(&mut [0; BEHIND_MAX + 1])?;
                    ensure!(acknowledged > 0, "a follower of the floor has closed its connection");
                    *owed -= acknowledged;
                }
            }
        }
        client.write_all(&[0; REPLY_BYTES])?;
    }
    Ok(())
}

/// The work of each member for one put.
enum Work {
    /// One write into a file that was written before, and one sync.
    Log { file: File, offset: usize },
    /// One send for each connection, with one message for each of its watches.
    Events { watchers: Vec<(TcpStream, usize)>, events: Vec<Message> },
}

impl Work {
    fn of(watchers: Vec<(TcpStream, usize)>) -> anyhow::Result<Work> {
        if let Some(most) = watchers.iter().map(|(_, watches)| *watches).max() {
            return Ok(Work::Events { watchers, events: vec![[0; MESSAGE_BYTES]; most] });
        }
        let file = tempfile::tempfile()?;
        // After one large write the kernel may cache the file in large pages, which make each small write slower.
        for offset in (0..FILE_BYTES).step_by(PAGE_BYTES) {
            file.write_all_at(&[0; PAGE_BYTES], offset as u64)?;
        }
        file.sync_all()?;
        Ok(Work::Log { file, offset: 0 })
    }

    fn put(&mut self, message: &Message) -> std::io::Result<()> {
        match self {
            Work::Log { file, offset } => {
                file.write_all_at(message, *offset as u64)?;
                *offset = (*offset + MESSAGE_BYTES) % (FILE_BYTES - MESSAGE_BYTES);
                file.sync_data()
            }
            Work::Events { watchers, events } => {
                events.fill(*message);
                watchers
                    .iter_mut()
                    .try_for_each(|(socket, watches)| socket.write_all(events[..*watches].as_flattened()))
            }
        }
    }
}
