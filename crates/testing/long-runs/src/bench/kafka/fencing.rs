//! The processor time that one member, and one of Kafka's controllers, needs to fence a dead broker. Three stand-in brokers hold a
//! replica of each partition. One of them stops its heartbeats, and its session ends.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::stand_in::{ControllerClient, StandInBroker};
use conclave_e2e::kafka::{Controllers, KafkaControllers};
use conclave_e2e::process::processor_time;
use conclave_e2e::statistics::{median, with_commas};
use test_kit::Wait;

use crate::command_line::say;

/// The session of a broker, on both sides.
const SESSION: Duration = Duration::from_secs(4);
/// Partitions of a topic.
const PARTITIONS: u32 = 5000;
/// The time between two looks at the end of the metadata log.
const POLL: Duration = Duration::from_millis(100);
/// The longest wait for a controller to finish the work for the new partitions, such as a snapshot.
const SETTLING: Duration = Duration::from_secs(15);

/// Runs for each number of partitions, each with new controllers.
const RUNS: usize = 3;

/// Prints a Markdown row with the medians for each number of partitions, and the two verdicts for the first and the last one.
///
/// # Errors
/// Fails if a controller does not fence exactly the dead broker, or if a verdict is bad.
pub(crate) fn compare_fencing(sizes: &[u32]) -> anyhow::Result<()> {
    say("| partitions | Conclave | Kafka |\n|---|---|---|")?;
    let mut rows = Vec::new();
    for &partitions in sizes {
        let runs = (0..RUNS).map(|_| measure_both(partitions)).collect::<anyhow::Result<Vec<_>>>()?;
        let [ours, theirs] = [0, 1].map(|side: usize| median(runs.iter().map(|run| run[side].as_secs_f64() * 1000.0)));
        let partitions = f64::from(partitions);
        say(&format!("| {} | {} ms | {} ms |", with_commas(partitions), with_commas(ours), with_commas(theirs)))?;
        rows.push((partitions, ours, theirs));
    }
    let (Some(&(few, least, _)), Some(&(many, ours, theirs))) = (rows.first(), rows.last()) else { return Ok(()) };
    let size = many / few;
    let growth = ours / least;
    let share = ours / theirs;
    say(&format!("\n{size:.1} times the partitions cost {growth:.1} times as much, and {share:.2} of Kafka's time"))?;
    ensure!(ours < theirs, "Conclave needs more processor time than Kafka");
    ensure!(growth <= 1.2 * size, "the processor time grows faster than the partitions");
    Ok(())
}

/// One run with a new member, and one with a new controller of Kafka.
fn measure_both(partitions: u32) -> anyhow::Result<[Duration; 2]> {
    let session = format!("kafka.session_timeout={}s", SESSION.as_secs());
    let ensemble = Ensemble::start_with(1, &[&session, "kafka.fast_fencing=false"])?;
    let ours = measure(&Controllers::of(&ensemble)?, ensemble.members()[0].pid, partitions)?;
    drop(ensemble);
    let kafka = KafkaControllers::start_alone(&format!("broker.session.timeout.ms={}", SESSION.as_millis()))?;
    Ok([ours, measure(&kafka.controllers, kafka.numbers()[0], partitions)?])
}

/// The processor time from the last heartbeat until all changes are committed.
fn measure(controllers: &Controllers, process: u32, partitions: u32) -> anyhow::Result<Duration> {
    let Controllers { addresses: address, cluster_id } = controllers;
    let start = |broker| StandInBroker::start(address, cluster_id, broker);
    let dying = start(1)?;
    let living = [start(2)?, start(3)?];
    let mut client = ControllerClient::connect(address)?;
    for first in (0..partitions).step_by(PARTITIONS as usize) {
        client.create_topic(&format!("topic{first}"), PARTITIONS.min(partitions - first).cast_signed(), 3)?;
    }
    wait_until_idle(process)?;
    // One record for each partition, and one for the broker.
    let end = client.high_watermark()? + i64::from(partitions) + 1;
    let epoch = dying.epoch;
    ensure!(!client.is_fenced(1, epoch)?, "broker 1 was fenced while it lived");
    drop(dying);
    // The session lasts longer than this, and the controller's idle time shall not count.
    sleep(SESSION / 2);
    let before = processor_time(process)?;
    Wait::new("the fencing of the dead broker").interval(POLL).poll(|| client.high_watermark(), |mark| *mark >= end)?;
    let spent = processor_time(process)? - before;
    ensure!(client.is_fenced(1, epoch)?, "the dead broker is not fenced");
    for (id, broker) in (2..).zip(&living) {
        ensure!(!client.is_fenced(id, broker.epoch)?, "the living broker {id} was fenced");
    }
    Ok(spent)
}

/// Idle means less than a tenth of a core.
fn wait_until_idle(process: u32) -> anyhow::Result<()> {
    let begin = Instant::now();
    let period = 5 * POLL;
    loop {
        let before = processor_time(process)?;
        sleep(period);
        if processor_time(process)? - before < period / 10 || begin.elapsed() > SETTLING {
            return Ok(());
        }
    }
}
