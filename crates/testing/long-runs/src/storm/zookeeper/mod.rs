//! `cargo xtask storm zookeeper`: thousands of sessions with ephemeral nodes. First the leader is killed and the others
//! are written to as fast as they take it: no session may end, no node may go. Then the clients fall silent: every session
//! must end within one and a half times its timeout.

pub(crate) mod clients;

use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::zookeeper::connection::{Connection, Session};
use conclave_e2e::zookeeper::request::{NodePath, Request};

use self::clients::{ClientGroup, FOLDER, Observer, call, create, encode};
use crate::command_line::{numbers, say};

/// What is asked for on the command line.
struct Options {
    sessions: usize,
    timeout: Duration,
    burst: Duration,
}

/// Threads that write during the burst, each with requests in flight.
const WRITERS: usize = 4;
const IN_FLIGHT: usize = 64;
const VALUE_BYTES: usize = 1024;

/// Sessions must have ended after so much of their timeout, in percent.
const ENDED_AFTER_PERCENT: u32 = 150;

pub(crate) fn main() -> anyhow::Result<()> {
    let wanted = wanted()?;
    let settings = ["zookeeper.connections_per_address=0", "zookeeper.tick=1s"];
    let mut ensemble = Ensemble::start_as_shipped(3, &settings)?;
    let addresses: Vec<String> = ensemble.members().iter().map(|member| member.zookeeper.clone()).collect();
    let leader = ensemble.leader_known_by("m1")?;
    let mut observer = Observer::new(&addresses)?;
    observer.create(FOLDER, 0)?;

    let begin = Instant::now();
    let crowd = ClientGroup::start(&addresses, wanted.sessions, wanted.timeout)?;
    say(&format!(
        "{} sessions with an ephemeral node each, after {:.1} s",
        wanted.sessions,
        begin.elapsed().as_secs_f64()
    ))?;

    ensemble.kill(&leader)?;
    let others: Vec<String> = ensemble
        .members()
        .iter()
        .filter(|member| member.name != leader)
        .map(|member| member.zookeeper.clone())
        .collect();
    let written = burst(&others, wanted.burst)?;
    let seconds = wanted.burst.as_secs_f64();
    say(&format!(
        "{leader} killed, then {written} writes of {VALUE_BYTES} bytes in {seconds:.0} s ({:.0}/s)",
        written as f64 / seconds
    ))?;
    let lost = crowd.lost();
    let left = observer.children(FOLDER)?;
    ensure!(lost == 0, "{lost} sessions ended while their clients lived");
    ensure!(left.len() == wanted.sessions, "{} of {} ephemeral nodes are left", left.len(), wanted.sessions);
    say(&format!("no session ended, all {} ephemeral nodes are there", left.len()))?;

    let silent_since = Instant::now();
    let _silent = crowd.stop()?;
    let bound = wanted.timeout * ENDED_AFTER_PERCENT / 100;
    let mut longest = Duration::ZERO;
    loop {
        let left = observer.children(FOLDER)?.len();
        longest = longest.max(silent_since.elapsed());
        if left == 0 {
            break;
        }
        ensure!(
            longest <= bound,
            "{left} sessions live on {longest:?} after their clients fell silent; the bound is {bound:?}"
        );
        thread::sleep(Duration::from_millis(100));
    }
    ensure!(
        longest <= bound,
        "the last session ended {longest:?} after its client fell silent; the bound is {bound:?}"
    );
    say(&format!(
        "all sessions ended within {:.1} s of silence; their timeout is {:.1} s",
        longest.as_secs_f64(),
        wanted.timeout.as_secs_f64()
    ))?;
    // The killed leader is gone; the others are stopped with the ensemble.
    drop(ensemble);
    Ok(())
}

/// Writes as fast as the members take it. How many writes were acknowledged.
fn burst(addresses: &[String], lasts: Duration) -> anyhow::Result<u64> {
    let begin = Instant::now();
    let writers: Vec<JoinHandle<anyhow::Result<u64>>> = (0..WRITERS)
        .map(|writer| {
            let address = addresses[writer % addresses.len()].clone();
            thread::spawn(move || {
                let mut written = 0;
                while begin.elapsed() < lasts {
                    // Until the others have a leader, connections are closed; then it goes on.
                    match write_on(&address, writer, begin, lasts) {
                        Ok(count) => written += count,
                        Err(_) => thread::sleep(Duration::from_millis(20)),
                    }
                }
                Ok(written)
            })
        })
        .collect();
    let mut written = 0;
    for writer in writers {
        written += writer.join().map_err(|_| anyhow::anyhow!("a writer panicked"))??;
    }
    ensure!(written > 0, "nothing was written");
    Ok(written)
}

fn write_on(address: &str, writer: usize, begin: Instant, lasts: Duration) -> anyhow::Result<u64> {
    let (mut connection, _) = Connection::open(address, Session::default(), 30_000)?;
    let path = format!("/bulk-{writer}");
    call(&mut connection, &create(&path, 0, b""))?;
    let set = Request::SetData { place: NodePath::Exactly(path), data: Some(vec![b'x'; VALUE_BYTES]), version: -1 };
    let mut frames = Vec::new();
    for _ in 0..IN_FLIGHT {
        frames.extend_from_slice(&encode(&set));
    }
    let mut written = 0;
    while begin.elapsed() < lasts {
        connection.send(&frames)?;
        for _ in 0..IN_FLIGHT {
            let reply = connection.receive()?.context("the connection was closed")?;
            ensure!(reply.code == 0, "a write was refused with {}", reply.code);
            written += 1;
        }
    }
    Ok(written)
}

fn wanted() -> anyhow::Result<Options> {
    let [sessions, timeout, burst] =
        numbers([("--sessions", 5000), ("--timeout-seconds", 10), ("--burst-seconds", 60)])?;
    let [timeout, burst] = [timeout, burst].map(Duration::from_secs);
    Ok(Options { sessions: usize::try_from(sessions)?, timeout, burst })
}
