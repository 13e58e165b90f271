//! The members of one row, and a cap on their memory.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::process::{self, resident_bytes};
use conclave_e2e::{admin, binary};
use rustix::process::Signal;
use serde_json::Value;

/// How long a client waits for one answer.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// What one client can make a member hold with default settings, beside the state.
pub(crate) const BUDGET_BYTES: u64 = 256 << 20;

/// The limit of open files in the rows that use them up.
pub(crate) const OPEN_FILES: usize = 512;

/// Members with the timing that users have.
pub(crate) struct Cluster {
    ensemble: Ensemble,
    /// All clients connect to the first leader.
    pub(crate) leader: Member,
}

impl Cluster {
    /// Starts members. With `few_files` each may open [`OPEN_FILES`].
    pub(crate) fn start(count: usize, settings: &[&str], few_files: bool) -> anyhow::Result<Cluster> {
        let folder = tempfile::tempdir()?;
        let mut program = binary();
        if few_files {
            // A member reads its limit when it starts.
            let script = format!("#!/bin/sh\nulimit -n {OPEN_FILES} && exec '{}' \"$@\"\n", program.display());
            program = folder.path().join("few-files");
            std::fs::write(&program, script)?;
            std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o700))?;
        }
        let ensemble = Ensemble::start_all(&program, folder, count, settings)?;
        let leader = ensemble.member(&ensemble.leader_known_by(&ensemble.members()[0].name)?).clone();
        Ok(Cluster { ensemble, leader })
    }

    /// Stops the members cleanly.
    pub(crate) fn stop(self) -> anyhow::Result<()> {
        self.ensemble.stop()
    }

    pub(crate) fn kafka_cluster_id(&self) -> anyhow::Result<&str> {
        self.ensemble.fact("kafka_cluster_id")
    }

    /// The JSON that a command of the program prints for these members.
    pub(crate) fn command(&self, name: &str, arguments: &[&str]) -> anyhow::Result<Value> {
        self.ensemble.command(name, arguments)
    }

    /// The bytes of the leader's rows, as its quota counts them.
    pub(crate) fn state_bytes(&self) -> anyhow::Result<u64> {
        number(&admin::status(&self.leader.admin)?, "state_bytes")
    }

    /// The highest term of all members.
    pub(crate) fn term(&self) -> anyhow::Result<u64> {
        let term = |member: &Member| {
            ensure!(process::is_there(member.pid)?, "the member {} has exited", member.name);
            number(&admin::status(&member.admin)?, "term")
        };
        self.ensemble.members().iter().try_fold(0, |highest, member| Ok(term(member)?.max(highest)))
    }
}

fn number(status: &Value, name: &str) -> anyhow::Result<u64> {
    status[name].as_u64().with_context(|| format!("/status has no {name}"))
}

/// The memory of a member during an input, in bytes.
pub(crate) struct Footprint {
    /// The highest resident memory.
    pub(crate) peak: u64,
    /// Resident memory before the input, and the rows and history that the input adds.
    pub(crate) state: u64,
}

impl Footprint {
    pub(crate) fn above_state(&self) -> u64 {
        self.peak.saturating_sub(self.state)
    }
}

/// Runs `input`, and kills the member as soon as it holds more than its state and [`BUDGET_BYTES`]. `history_bytes` is the history
/// that the input leaves.
///
/// Only a control group can cap resident memory, and that needs rights. `RLIMIT_AS` and `RLIMIT_DATA` also count what the allocator
/// reserves and never uses.
pub(crate) fn capped<T>(
    member: &Member,
    history_bytes: u64,
    input: impl FnOnce() -> T,
) -> anyhow::Result<(T, Footprint)> {
    let rows = || number(&admin::status(&member.admin)?, "state_bytes");
    let rows_before = rows()?;
    let before = resident_bytes(member.pid)? + history_bytes;
    process::reset_peak(member.pid)?;
    let (running, ended) = channel::<()>();
    let watch = move || {
        let mut footprint = Footprint { peak: 0, state: before };
        loop {
            let is_last = ended.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Disconnected);
            let Ok(peak) = process::peak_bytes(member.pid) else { return footprint };
            footprint.peak = peak;
            if is_last || footprint.above_state() > BUDGET_BYTES {
                footprint.state = footprint.state.max(before + rows().unwrap_or(0).saturating_sub(rows_before));
            }
            if footprint.above_state() > BUDGET_BYTES {
                // It fails only for a process that is gone.
                let _ = process::send(member.pid, Signal::KILL);
                return footprint;
            }
            if is_last {
                return footprint;
            }
        }
    };
    std::thread::scope(|scope| {
        let watcher = scope.spawn(watch);
        let outcome = input();
        drop(running);
        Ok((outcome, watcher.join().ok().context("the watcher of memory has panicked")?))
    })
}

pub(crate) fn connect(address: &str) -> anyhow::Result<TcpStream> {
    let socket = TcpStream::connect(address).with_context(|| format!("cannot connect to {address}"))?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    socket.set_write_timeout(Some(ANSWER_TIMEOUT))?;
    Ok(socket)
}

/// `content` behind its length in four bytes, as Kafka and RocketMQ have it.
pub(crate) fn with_length(content: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(content.len() + 4);
    conclave_e2e::zookeeper::connection::frame_into(content, &mut frame);
    frame
}

/// Sends such a frame, and returns the content of the next one.
pub(crate) fn exchange(socket: &mut TcpStream, frame: &[u8]) -> anyhow::Result<Vec<u8>> {
    socket.write_all(frame)?;
    let mut length = [0; 4];
    socket.read_exact(&mut length).context("no answer")?;
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut answer)?;
    Ok(answer)
}

/// Sends `bytes` on each of `count` connections, until the member has taken none for a second. Returns the connections, and how many
/// bytes they have sent together.
pub(crate) fn send_on_each(address: &str, count: usize, bytes: &[u8]) -> anyhow::Result<(Vec<TcpStream>, usize)> {
    let mut sockets = (0..count).map(|_| connect(address)).collect::<anyhow::Result<Vec<_>>>()?;
    sockets.iter().try_for_each(|socket| socket.set_nonblocking(true))?;
    let mut rests = vec![bytes; count];
    let mut sent = 0;
    let mut progress = Instant::now();
    while progress.elapsed() < Duration::from_secs(1) {
        for (socket, rest) in sockets.iter_mut().zip(&mut rests).filter(|(_, rest)| !rest.is_empty()) {
            match socket.write(rest) {
                Ok(written) => (*rest, sent, progress) = (&rest[written..], sent + written, Instant::now()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => *rest = &[],
            }
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok((sockets, sent))
}
