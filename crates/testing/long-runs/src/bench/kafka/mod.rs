//! Kafka under an ensemble and under Kafka's own controllers, one after the other: how long a producer stands still when a broker or the
//! active controller is killed, how long it takes to create partitions, and what the controllers cost. Prints medians as Markdown.
//!
//! Three brokers, three controllers, a producer that writes each 2 ms and waits for all replicas in sync (`acks=all`). An argument is
//! the number of partitions, 10000 without.
//!
//! `fence [PARTITIONS...]` measures the fencing of a dead broker instead, by default with 50,000 and 500,000 partitions.

mod fencing;

use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::cpu_clock::CpuClock;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::{Brokers, Controllers, KafkaControllers, Setup, ask, wait_for_replicas};
use conclave_e2e::process::{self, Process, resident_bytes};
use conclave_e2e::statistics::{median, with_commas};
use rustix::process::Signal;

use self::fencing::compare_fencing;
use crate::command_line::say;

/// Runs of each side, each with new controllers and brokers.
const RUNS: usize = 5;
/// Partitions of a topic. Larger requests are refused by both.
const PARTITIONS: usize = 500;
/// The base of controller IDs, on both sides.
const FIRST_ID: usize = 3001;
/// The longest wait for the brokers to create the files of the new partitions.
const SETTLING: Duration = Duration::from_secs(20);

/// The title and the unit of each figure that [`measure`] returns.
const ROWS: [(&str, &str); 6] = [
    ("longest pause of the producer after a broker is killed", "ms"),
    ("time to create the partitions", "ms"),
    ("CPU time of all controllers for that", "ms"),
    ("memory of all controllers after that", "MiB"),
    ("time to create a topic after the active controller is killed", "ms"),
    ("longest pause of the producer meanwhile", "ms"),
];

pub(crate) fn main() -> anyhow::Result<()> {
    if crate::arguments().next().as_deref() == Some("fence") {
        let sizes = crate::arguments().skip(1).map(|text| text.parse()).collect::<Result<Vec<u32>, _>>()?;
        return compare_fencing(if sizes.is_empty() { &[50_000, 500_000] } else { &sizes });
    }
    let partitions: usize = crate::arguments().next().map_or(Ok(10_000), |text| text.parse())?;
    let mut runs = Vec::new();
    for number in 1..=RUNS {
        let ensemble = Ensemble::start_as_shipped(3, &[])?;
        let members: Vec<u32> = ensemble.members().iter().map(|member| member.pid).collect();
        let ours = measure(&Controllers::of(&ensemble)?, &members, partitions)?;
        drop(ensemble);
        let kafka = KafkaControllers::start()?;
        let theirs = measure(&kafka.controllers, &kafka.numbers(), partitions)?;
        say(&format!("run {number}: Conclave {ours:.0?}, Kafka {theirs:.0?}"))?;
        runs.push([ours, theirs]);
    }
    say("\n| | Conclave | Kafka |\n|---|---|---|")?;
    for (row, (title, unit)) in ROWS.into_iter().enumerate() {
        let [ours, theirs] = [0, 1].map(|side: usize| with_commas(median(runs.iter().map(|run| run[side][row]))));
        say(&format!("| {title} | {ours} {unit} | {theirs} {unit} |"))?;
    }
    Ok(())
}

/// Measures the figures of [`ROWS`] under these controllers, whose processes have these numbers.
fn measure(controllers: &Controllers, processes: &[u32], partitions: usize) -> anyhow::Result<[f64; 6]> {
    // The memory that Kafka's own scripts give a broker: each of them gets thousands of partitions.
    let setup = Setup { heap: 1024, ..Setup::usual() };
    let mut brokers = Brokers::start_under(controllers, 3, setup)?;
    let mut client = brokers.client()?;
    ask(&mut client, "create written 6 3 2")?;
    ask(&mut client, "start written")?;
    stall(&mut client)?;
    brokers.kill(1)?;
    let without_broker = stall(&mut client)?;
    brokers.restart(&[1])?;
    wait_for_replicas(&mut client, "written")?;

    ask(&mut client, "stop")?;
    let clock = CpuClock::start(processes)?;
    let begin = Instant::now();
    for number in 0..partitions.div_ceil(PARTITIONS) {
        ask(&mut client, &format!("create many{number} {PARTITIONS} 1 1"))?;
    }
    let created = begin.elapsed();
    let spent = clock.elapsed()?;
    let memory = processes.iter().map(|&number| resident_bytes(number)).sum::<anyhow::Result<u64>>()?;

    wait_until_idle(&mut brokers)?;
    let active = *processes.get(active_controller(&brokers)?).context("an unknown controller leads")?;
    ask(&mut client, "start written")?;
    stall(&mut client)?;
    let begin = Instant::now();
    process::send(active, Signal::KILL)?;
    ask(&mut client, "create later 1 1 1")?;
    let failover = begin.elapsed();
    let without_controller = stall(&mut client)?;
    let [created, spent, failover] = [created, spent, failover].map(|time| time.as_secs_f64() * 1000.0);
    Ok([without_broker, created, spent, (memory >> 20) as f64, failover, without_controller])
}

/// Waits until all brokers together use less than half a core. Busy brokers would pause the producer under any controller.
fn wait_until_idle(brokers: &mut Brokers) -> anyhow::Result<()> {
    let processes = [brokers.number(1)?, brokers.number(2)?, brokers.number(3)?];
    let begin = Instant::now();
    let period = Duration::from_secs(1);
    loop {
        let clock = CpuClock::start(&processes)?;
        std::thread::sleep(period);
        if clock.elapsed()? < period / 2 || begin.elapsed() > SETTLING {
            return Ok(());
        }
    }
}

/// The longest time without an acknowledgement since the last call, in milliseconds.
fn stall(client: &mut Process) -> anyhow::Result<f64> {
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
