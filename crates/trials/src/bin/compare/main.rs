//! `cargo xtask compare`: three members of Conclave and three members of etcd, loaded in turns on this machine. Each line has the
//! operations per second of processor time of all members, because the load shares the processors with them. A line is the median
//! of short rounds that alternate between both, after a warm-up.

mod client;
mod load;
mod peers;
mod watchers;

use std::time::Duration;

use conclave_trials::command_line::{numbers, say};
use conclave_trials::ensemble::Ensemble;
use conclave_trials::fill::{Fill, fill};

use client::percentile;
use load::{Clients, KEYS, Load, Work};
use peers::{Peers, Side};
use watchers::Watchers;

/// Bytes of each value, unless a line says otherwise.
const VALUE: usize = 256;

/// What a line measures.
#[derive(Clone, Copy)]
enum Measured {
    Requests(Load),
    /// Watches of one key on so many connections.
    Events {
        connections: usize,
    },
    /// Bytes of memory for each of so many new keys.
    Memory {
        keys: usize,
        value: usize,
    },
}

const fn requests(clients: usize, in_flight: usize, work: Work) -> Measured {
    Measured::Requests(Load { clients, in_flight, work })
}

/// All lines, with the ratio that is aimed at.
const LINES: [(&str, Measured, f64); 11] = [
    ("put, 1 client", requests(1, 1, Work::Put { value: VALUE }), 2.5),
    ("put, 64 clients, 1 in flight", requests(64, 1, Work::Put { value: VALUE }), 3.0),
    ("put, 64 clients, 16 in flight", requests(64, 16, Work::Put { value: VALUE }), 3.0),
    ("put of 1 KiB, 64 x 16", requests(64, 16, Work::Put { value: 1024 }), 2.5),
    ("create, 64 x 16", requests(64, 16, Work::Create { value: VALUE }), 3.0),
    ("linearizable get, 64 x 16", requests(64, 16, Work::Get { serializable: false }), 2.5),
    ("serializable get, 64 x 16", requests(64, 16, Work::Get { serializable: true }), 2.5),
    ("90 % gets, 64 x 16", requests(64, 16, Work::Mixed { value: VALUE }), 2.5),
    ("events, 1,000 watches, 16 connections", Measured::Events { connections: 16 }, 2.0),
    ("events, 1,000 watches, 1,000 connections", Measured::Events { connections: 1000 }, 2.0),
    ("memory per new key of 100 bytes", Measured::Memory { keys: 500_000, value: 100 }, 2.35),
];

/// Watches in the lines with events.
const WATCHES: usize = 1000;

/// What one round came to.
#[derive(Clone, Copy, Default)]
struct Figures {
    /// Operations per second of processor time, or bytes.
    worth: f64,
    per_second: f64,
    p99: Duration,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let [rounds, milliseconds, line, beside] =
        numbers([("--rounds", 3), ("--milliseconds", 2000), ("--line", 0), ("--beside-etcd", 1)])?;
    let lasts = Duration::from_millis(milliseconds);
    let folder = tempfile::tempdir()?;
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let peers = if beside == 0 { None } else { Some(Peers::start(folder.path()).await?) };
    let sides: Vec<Side> = [Side::of(&ensemble)].into_iter().chain(peers.as_ref().map(Peers::side)).collect();
    for side in &sides {
        fill(&side.addresses[0], Fill { keys: KEYS, value: VALUE }).await?;
    }
    say(&format!("{:<43} {:>28} {:>28} {:>7} {:>7}", "", "Conclave", "etcd", "ratio", "target"))?;
    let columns = format!("{:>9} {:>9} {:>8}", "per CPU s", "per s", "p99 ms");
    say(&format!("{:<43} {columns} {columns}", ""))?;
    for (number, (title, measured, target)) in (1..).zip(LINES) {
        if line != 0 && line != number {
            continue;
        }
        let figures = match measured {
            Measured::Requests(load) => measure_requests(load, &sides, rounds, lasts).await?,
            Measured::Events { connections } => measure_events(connections, &sides, rounds, lasts).await?,
            Measured::Memory { keys, value } => measure_memory(Fill { keys, value }, &sides).await?,
        };
        let shown: Vec<String> = figures.iter().map(|side| shown(*side)).collect();
        let is_size = matches!(measured, Measured::Memory { .. });
        let ratio = figures.get(1).map_or(0.0, |etcd| figures[0].worth / etcd.worth);
        let ratio = if is_size { ratio.recip() } else { ratio };
        say(&format!("{number:>2} {title:<40} {} {ratio:>7.2} {target:>7.2}", shown.join(" ")))?;
    }
    drop(peers);
    ensemble.stop()
}

fn shown(figures: Figures) -> String {
    let Figures { worth, per_second, p99 } = figures;
    format!("{worth:>9.0} {per_second:>9.0} {:>8.2}", p99.as_secs_f64() * 1000.0)
}

/// The middle one of all rounds, by what counts.
fn median(mut rounds: Vec<Figures>) -> Figures {
    rounds.sort_by(|one, other| one.worth.total_cmp(&other.worth));
    rounds.get(rounds.len() / 2).copied().unwrap_or_default()
}

async fn measure_requests(load: Load, sides: &[Side], rounds: u64, lasts: Duration) -> anyhow::Result<Vec<Figures>> {
    let mut clients = Vec::new();
    for side in sides {
        clients.push(Clients::connect(load, &side.addresses).await?);
    }
    let mut figures = vec![Vec::new(); sides.len()];
    for round in 0..=rounds {
        for ((side, clients), figures) in sides.iter().zip(&clients).zip(&mut figures) {
            let before = side.spent()?;
            let took = clients.run(usize::try_from(round)?, lasts).await?;
            let spent = side.spent()?.saturating_sub(before);
            let (count, p99) = (took.len() as f64, percentile(&took, 99));
            // The first round warms up.
            if round > 0 {
                let per_second = count / lasts.as_secs_f64();
                figures.push(Figures { worth: count / spent.as_secs_f64(), per_second, p99 });
            }
        }
    }
    Ok(figures.into_iter().map(median).collect())
}

async fn measure_events(
    connections: usize,
    sides: &[Side],
    rounds: u64,
    lasts: Duration,
) -> anyhow::Result<Vec<Figures>> {
    let mut watchers = Vec::new();
    for side in sides {
        watchers.push(Watchers::open(&side.addresses, WATCHES, connections).await?);
    }
    let mut figures = vec![Vec::new(); sides.len()];
    for round in 0..=rounds {
        for ((side, watchers), figures) in sides.iter().zip(&mut watchers).zip(&mut figures) {
            let before = side.spent()?;
            let delays = watchers.run(VALUE, lasts).await?;
            let (told, p99) = (delays.len() as f64, percentile(&delays, 99));
            let spent = side.spent()?.saturating_sub(before);
            if round > 0 {
                let per_second = told / lasts.as_secs_f64();
                figures.push(Figures { worth: told / spent.as_secs_f64(), per_second, p99 });
            }
        }
    }
    Ok(figures.into_iter().map(median).collect())
}

/// By how much the members grow, for each key.
async fn measure_memory(wanted: Fill, sides: &[Side]) -> anyhow::Result<Vec<Figures>> {
    let mut figures = Vec::new();
    for side in sides {
        let before = side.memory()?;
        fill(&side.addresses[0], wanted).await?;
        let worth = side.memory()?.saturating_sub(before) as f64 / wanted.keys as f64;
        figures.push(Figures { worth, ..Figures::default() });
    }
    Ok(figures)
}
