//! The table of locks: clients take and release locks as fast as a side answers. Each has its own lock, and one request in flight.
//!
//! A client of Redlock sends each request to three independent servers at once, and continues after the first two replies.
//! If `CONCLAVE_OLD_BINARY` names another build, that build is a further side.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Client, Reply, Server, debian_server};
use conclave_e2e::statistics::Ratio;

use super::report::{cell, head, row};
use crate::bench::rounds::{per_second, side_by_side};

const ROUND: Duration = Duration::from_secs(1);
const CLIENTS: [(usize, &str); 2] = [(1, "1 client"), (30, "30 clients")];
/// Only the holder may release a lock.
const RELEASE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

/// The addresses that get each request, and the processes whose CPU time counts.
struct Side {
    title: &'static str,
    addresses: Vec<String>,
    processes: Vec<u32>,
}

impl Side {
    fn of_servers(title: &'static str, servers: &[Server]) -> Side {
        let addresses = servers.iter().map(|server| server.address().to_owned()).collect();
        Side { title, addresses, processes: servers.iter().filter_map(Server::pid).collect() }
    }

    fn of_ensemble(title: &'static str, ensemble: &Ensemble) -> anyhow::Result<Side> {
        let addresses = vec![ensemble.member(&ensemble.leader_known_by("m1")?).redis.clone()];
        Ok(Side { title, addresses, processes: ensemble.members().iter().map(|member| member.pid).collect() })
    }
}

/// One client, with a connection to each address of a side.
struct Holder<'a> {
    connections: Vec<Client>,
    /// The replies that each connection still expects.
    expected: Vec<VecDeque<&'a Reply>>,
}

impl<'a> Holder<'a> {
    fn connect(side: &Side) -> anyhow::Result<Self> {
        let connections =
            side.addresses.iter().map(|address| Client::connect(address)).collect::<anyhow::Result<_>>()?;
        Ok(Holder { connections, expected: vec![VecDeque::new(); side.addresses.len()] })
    }

    /// Sends a command to all servers, and waits until a majority has given this reply.
    fn call(&mut self, words: &[&str], reply: &'a Reply) -> anyhow::Result<()> {
        for (connection, expected) in self.connections.iter_mut().zip(&mut self.expected) {
            connection.send(words)?;
            expected.push_back(reply);
        }
        self.wait_for(self.connections.len() / 2 + 1)
    }

    /// Reads replies until this number of servers has answered all commands.
    fn wait_for(&mut self, servers: usize) -> anyhow::Result<()> {
        while self.expected.iter().filter(|expected| expected.is_empty()).count() < servers {
            let readable = if self.connections.len() == 1 { vec![0] } else { Client::readable(&self.connections)? };
            for index in readable {
                let reply = self.connections[index].receive()?;
                let expected = self.expected[index].pop_front();
                ensure!(expected == Some(&reply), "the server replies {reply:?} instead of {expected:?}");
            }
        }
        Ok(())
    }
}

pub(crate) fn compare(rounds: usize) -> anyhow::Result<()> {
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let old = match std::env::var_os("CONCLAVE_OLD_BINARY") {
        Some(program) => Some(Ensemble::start_all(Path::new(&program), tempfile::tempdir()?, 3, &[])?),
        None => None,
    };
    let durable = || Server::start(&debian_server(), &["appendonly yes", "appendfsync always"].map(str::to_owned));
    let in_memory = [Server::start(&debian_server(), &[])?];
    let on_disk = [durable()?];
    let redlock = [durable()?, durable()?, durable()?];
    let mut sides = vec![
        Side::of_ensemble("Conclave, three members", &ensemble)?,
        Side::of_servers("one Redis, no disk", &in_memory),
        Side::of_servers("one Redis, `appendfsync always`", &on_disk),
        Side::of_servers("Redlock, three Redis, `appendfsync always`", &redlock),
    ];
    if let Some(old) = &old {
        sides.push(Side::of_ensemble("old Conclave, three members", old)?);
    }

    head(&sides.iter().map(|side| side.title).collect::<Vec<_>>())?;
    for (clients, title) in CLIENTS {
        let mut figures = vec![Vec::new(); sides.len()];
        for _ in 0..rounds {
            for (side, figures) in sides.iter().zip(&mut figures) {
                figures.push(measure(side, clients, ROUND)?);
            }
        }
        report(title, &figures)?;
    }
    old.map_or(Ok(()), Ensemble::stop)?;
    ensemble.stop()
}

pub(super) fn train(ensemble: &Ensemble, round: Duration) -> anyhow::Result<()> {
    let side = Side::of_ensemble("Conclave", ensemble)?;
    CLIENTS.into_iter().try_for_each(|(clients, _)| measure(&side, clients, round).map(drop))
}

/// Prints the rates of all sides, and the ratio of the first side to each other side. A ratio pairs the rates of one round.
fn report(title: &str, figures: &[Vec<[f64; 2]>]) -> anyhow::Result<()> {
    for (place, unit) in ["second", "CPU second"].into_iter().enumerate() {
        let rates: Vec<Vec<f64>> = figures.iter().map(|side| side.iter().map(|round| round[place]).collect()).collect();
        let cells: Vec<String> = rates.iter().map(|side| cell(side, "")).collect();
        row(&format!("lock and unlock, {title}, per {unit}"), &cells)?;
        let mut ratios = vec!["–".to_owned()];
        for side in &rates[1..] {
            let samples: Vec<f64> = rates[0].iter().zip(side).map(|(ours, theirs)| ours / theirs).collect();
            ratios.push(Ratio::of(&samples).to_string());
        }
        row(&format!("Conclave's ratio, {title}, per {unit}"), &ratios)?;
    }
    Ok(())
}

/// Returns the pairs of lock and unlock per second, and per second of the side's CPU time.
fn measure(side: &Side, clients: usize, round: Duration) -> anyhow::Result<[f64; 2]> {
    let taken = Reply::Status("OK".to_owned());
    let released = Reply::Integer(1);
    let mut holders = (0..clients).map(|_| Holder::connect(side)).collect::<anyhow::Result<Vec<_>>>()?;
    let mut loaded = Reply::Nil;
    for connection in &mut holders[0].connections {
        loaded = connection.ok(&["SCRIPT", "LOAD", RELEASE])?;
    }
    let script = loaded.text().context("SCRIPT LOAD gives no hash")?;
    per_second(&side.processes, |began| {
        let counts = side_by_side(holders.iter_mut().enumerate(), |(number, holder)| {
            let key = format!("lock-{number}");
            let mut count = 0_usize;
            while began.elapsed() < round {
                let token = format!("{count:032}");
                holder.call(&["SET", &key, &token, "NX", "PX", "30000"], &taken)?;
                holder.call(&["EVALSHA", script, "1", &key, &token], &released)?;
                count += 1;
            }
            // The next round needs the lock to be free on the slowest server too.
            holder.wait_for(side.addresses.len())?;
            Ok(count)
        })?;
        Ok(counts.into_iter().sum())
    })
}
