//! Kafka under an ensemble and under Kafka's own controllers, one after the other: how long a producer stands still when a broker or the
//! active controller is killed, how long it takes to create partitions, and what the controllers cost.
//!
//! Three brokers, three controllers, a producer that writes each 2 ms and waits for all replicas in sync (`acks=all`). An argument is
//! the number of partitions, 10000 without.
//!
//! `fence [PARTITIONS...]` measures the fencing of a dead broker instead, by default with 50,000 and 500,000 partitions.

use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::{Brokers, Controllers, KafkaControllers, Setup, ask, compare_fencing, wait_for_replicas};
use conclave_e2e::process::{self, Process, processor_time, resident_bytes};
use rustix::process::Signal;

/// How often a broker is killed.
const KILLS: usize = 3;
/// Partitions of a topic. Larger requests are refused by both.
const PARTITIONS: usize = 500;
/// The base of controller IDs, on both sides.
const FIRST_ID: usize = 3001;

fn main() -> anyhow::Result<()> {
    if std::env::args().nth(1).as_deref() == Some("fence") {
        let sizes = std::env::args().skip(2).map(|text| text.parse()).collect::<Result<Vec<u32>, _>>()?;
        return compare_fencing(if sizes.is_empty() { &[50_000, 500_000] } else { &sizes });
    }
    let partitions: usize = std::env::args().nth(1).map_or(Ok(10_000), |text| text.parse())?;
    let mut out = std::io::stdout();
    let titles = ["broker killed", "controller killed", "create", "memory", "processor"];
    writeln!(out, "{:<20}{}", "controllers", titles.map(|title| format!("{title:>19}")).concat())?;

    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let members: Vec<u32> = ensemble.members().iter().map(|member| member.pid).collect();
    let row = measure(&Controllers::of(&ensemble)?, &members, partitions)?;
    writeln!(out, "{:<20}{row}", "Conclave")?;
    drop(ensemble);

    let kafka = KafkaControllers::start()?;
    let row = measure(&kafka.controllers, &kafka.numbers(), partitions)?;
    writeln!(out, "{:<20}{row}", "Kafka")?;
    Ok(())
}

/// Measures everything under these controllers, whose processes have these numbers.
fn measure(controllers: &Controllers, processes: &[u32], partitions: usize) -> anyhow::Result<String> {
    // The memory that Kafka's own scripts give a broker: each of them gets thousands of partitions.
    let setup = Setup { heap: 1024, ..Setup::usual()? };
    let mut brokers = Brokers::start_under(controllers, 3, setup)?;
    let mut client = brokers.client()?;
    ask(&mut client, "create written 6 3 2")?;
    ask(&mut client, "start written")?;
    let mut stalls = Vec::new();
    for id in (1..=3).cycle().take(KILLS) {
        stall(&mut client)?;
        brokers.kill(id)?;
        stalls.push(stall(&mut client)?);
        brokers.restart(&[id])?;
        wait_for_replicas(&mut client, "written")?;
    }
    stalls.sort_unstable();

    ask(&mut client, "stop")?;
    let (begin, spent) = (Instant::now(), spent(processes)?);
    for number in 0..partitions.div_ceil(PARTITIONS) {
        ask(&mut client, &format!("create many{number} {PARTITIONS} 1 1"))?;
    }
    let created = begin.elapsed();
    let spent = self::spent(processes)?.saturating_sub(spent);
    let memory = processes.iter().map(|&number| resident_bytes(number)).sum::<anyhow::Result<u64>>()?;

    ask(&mut client, "start written")?;
    stall(&mut client)?;
    let active = active_controller(&brokers)?;
    process::send(*processes.get(active).context("an unknown controller leads")?, Signal::KILL)?;
    let without = stall(&mut client)?;
    let cells = [
        format!("{} ms", stalls[KILLS / 2]),
        format!("{without} ms"),
        format!("{:.1} s", created.as_secs_f64()),
        format!("{} MiB", memory >> 20),
        format!("{} ms", spent.as_millis()),
    ];
    Ok(cells.map(|cell| format!("{cell:>19}")).concat())
}

/// The longest time without an acknowledgement since the last call, in milliseconds.
fn stall(client: &mut Process) -> anyhow::Result<u64> {
    let answer = ask(client, "advance 500")?;
    answer.split_whitespace().rev().nth(1).context("no number")?.parse().context("no number")
}

/// The place of the active controller among all.
fn active_controller(brokers: &Brokers) -> anyhow::Result<usize> {
    let addresses = brokers.addresses();
    let arguments = ["--bootstrap-server", &addresses, "describe", "--status"];
    let status = brokers.tools()?.run("kafka-metadata-quorum", &arguments)?;
    let leader = status.lines().find_map(|line| line.strip_prefix("LeaderId:")).context("no leader")?;
    leader.trim().parse::<usize>()?.checked_sub(FIRST_ID).context("an unknown controller leads")
}

fn spent(processes: &[u32]) -> anyhow::Result<Duration> {
    processes.iter().map(|&number| processor_time(number)).sum()
}
