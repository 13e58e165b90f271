//! The table of locks: clients take and release locks as fast as a side answers. Each has its own lock, and one request in flight.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Client, Reply, Server, debian_server};

use super::report::{cell, head, row};
use crate::bench::rounds::{per_second, side_by_side};

const ROUND: Duration = Duration::from_secs(1);
/// Only the holder may release a lock.
const RELEASE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

/// The address for the clients, and the processes whose CPU time counts.
struct Side {
    address: String,
    processes: Vec<u32>,
}

impl Side {
    fn of(server: &Server) -> Side {
        Side { address: server.address().to_owned(), processes: server.pid().into_iter().collect() }
    }
}

pub(crate) fn compare(rounds: usize) -> anyhow::Result<()> {
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let in_memory = Server::start(&debian_server(), &[])?;
    let on_disk = Server::start(&debian_server(), &["appendonly yes", "appendfsync always"].map(str::to_owned))?;
    let address = ensemble.member(&ensemble.leader_known_by("m1")?).redis.clone();
    let processes = ensemble.members().iter().map(|member| member.pid).collect();
    let sides = [Side { address, processes }, Side::of(&in_memory), Side::of(&on_disk)];

    head(&["Conclave, three members", "one Redis, no disk", "one Redis, `appendfsync always`"])?;
    for (clients, title) in [(1, "1 client"), (30, "30 clients")] {
        let mut figures = sides.each_ref().map(|_| Vec::new());
        for _ in 0..rounds {
            for (side, figures) in sides.iter().zip(&mut figures) {
                figures.push(measure(side, clients)?);
            }
        }
        for (place, unit) in ["second", "CPU second"].into_iter().enumerate() {
            let rates = figures.each_ref().map(|side| side.iter().map(|round| round[place]).collect::<Vec<f64>>());
            row(&format!("lock and unlock, {title}, per {unit}"), &rates.map(|rates| cell(&rates, "")))?;
        }
    }
    ensemble.stop()
}

/// Returns the pairs of lock and unlock per second, and per second of the side's CPU time.
fn measure(side: &Side, clients: usize) -> anyhow::Result<[f64; 2]> {
    let mut connections = (0..clients).map(|_| Client::connect(&side.address)).collect::<anyhow::Result<Vec<_>>>()?;
    let loaded = connections[0].ok(&["SCRIPT", "LOAD", RELEASE])?;
    let script = loaded.text().context("SCRIPT LOAD gives no hash")?;
    per_second(&side.processes, |began| {
        let counts = side_by_side(connections.iter_mut().enumerate(), |(number, client)| {
            let key = format!("lock-{number}");
            let mut count = 0_usize;
            while began.elapsed() < ROUND {
                let token = format!("{count:032}");
                let taken = client.ok(&["SET", &key, &token, "NX", "PX", "30000"])?;
                let released = client.ok(&["EVALSHA", script, "1", &key, &token])?;
                ensure!(taken.text() == Some("OK") && released == Reply::Integer(1), "{key}: {taken:?}, {released:?}");
                count += 1;
            }
            Ok(count)
        })?;
        Ok(counts.into_iter().sum())
    })
}
