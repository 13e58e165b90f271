//! Compares three members with one real Eureka server under the same requests. Prints medians as Markdown.
//! CPU time is that of all processes of a side together. Both sides have their default settings.
//!
//! A delta holds the changes of the last minutes, so it is as large as a list after the registrations. `--settle-seconds 250` waits until
//! they have left it. `--heap-megabytes` limits the real server's heap, which is a quarter of the machine's memory by default.

mod load;
mod side;

use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::eureka::server::RealServer;
use conclave_e2e::statistics::with_commas;
use conclave_e2e::zookeeper::server::Purpose;

use super::rounds::medians;
use crate::command_line::{numbers, say};
use load::{Figures, Load};
use side::{CLIENTS, Side};

/// The instances while Java warms up. Their delta has an everyday size.
const FEW: usize = 20;
/// The rounds of each load on each side.
const ROUNDS: usize = 3;
/// The length of a round whose figures do not count.
const SHORT_ROUND: Duration = Duration::from_millis(200);

/// Conclave, and the real server.
type Sides = [Side; 2];

pub(crate) fn main() -> anyhow::Result<()> {
    let [small, large, round, warm_up, settle, heap] = numbers([
        ("--small", 2000),
        ("--large", 20_000),
        ("--round-milliseconds", 1000),
        ("--warm-up-seconds", 30),
        ("--settle-seconds", 0),
        ("--heap-megabytes", 0),
    ])?;
    let sizes = [usize::try_from(small)?, usize::try_from(large)?];
    let round = Duration::from_millis(round);
    ensure!(FEW < sizes[0] && small < large, "--small must be above {FEW} and below --large, but is {small}");

    let server = RealServer::start_with(Purpose::Benchmark, (heap > 0).then(|| format!("-Xmx{heap}m")).as_slice())?;
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let members = ensemble.members().iter().map(|member| (member.eureka.clone(), member.pid));
    let mut sides = [Side::new(members)?, Side::new([(server.address.clone(), server.process())])?];

    say(&format!(
        "Requests per CPU second, from {CLIENTS} connections. In brackets: per second, and the size of an answer."
    ))?;
    say("A ratio above 1 means that Conclave is faster or smaller.\n")?;
    say("| instances | | Conclave, three members | Eureka, one server | ratio |\n|---|---|---|---|---|")?;
    sides.iter_mut().try_for_each(|side| side.grow(FEW))?;
    let end = Instant::now() + Duration::from_secs(warm_up);
    warm_up_until(&mut sides, |sides| Ok(Instant::now() >= end && sides[1].lists_all()?))?;
    compare(&mut sides, Load::Deltas, round)?;

    for size in sizes {
        sides.iter_mut().try_for_each(|side| side.grow(size))?;
        memory(&sides, "memory of the largest process after the registrations")?;
        // The real server renews its lists every 30 s.
        warm_up_until(&mut sides, |sides| Ok(sides[0].lists_all()? && sides[1].lists_all()?))?;
        let end = Instant::now() + Duration::from_secs(settle);
        while Instant::now() < end {
            sides.iter_mut().try_for_each(Side::keep_alive)?;
            std::thread::sleep(SHORT_ROUND);
        }
        Load::ALL.into_iter().try_for_each(|load| compare(&mut sides, load, round))?;
        memory(&sides, "memory of the largest process after these requests")?;
        for side in &sides {
            ensure!(side.lists_all()?, "{} has lost instances during the measurement", side.address(0));
        }
    }
    ensemble.stop()
}

/// Sends each load, and measures nothing. See [`crate::train`].
pub(crate) fn train(ensemble: &Ensemble, round: Duration) -> anyhow::Result<()> {
    const INSTANCES: usize = 2000;
    let mut side = Side::new(ensemble.members().iter().map(|member| (member.eureka.clone(), member.pid)))?;
    side.grow(INSTANCES)?;
    for load in Load::ALL {
        side.keep_alive()?;
        load::measure(&side, load, round)?;
    }
    Ok(())
}

/// Gives all loads to the real server in turns, so that Java compiles their code.
fn warm_up_until(sides: &mut Sides, is_done: impl Fn(&Sides) -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let begin = Instant::now();
    while !is_done(sides)? {
        ensure!(begin.elapsed() < conclave_e2e::WAIT_TIMEOUT, "the warm-up has not ended after {:?}", begin.elapsed());
        sides.iter_mut().try_for_each(Side::keep_alive)?;
        for load in Load::ALL {
            load::measure(&sides[1], load, SHORT_ROUND)?;
        }
    }
    Ok(())
}

/// Measures one load on both sides in turns, and prints its row.
fn compare(sides: &mut Sides, load: Load, round: Duration) -> anyhow::Result<()> {
    for side in sides.iter_mut() {
        side.keep_alive()?;
        load::measure(side, load, SHORT_ROUND)?;
    }
    let figures = medians(ROUNDS, |side| {
        sides[side].keep_alive()?;
        let Figures { per_cpu_second, per_second, answer_bytes } = load::measure(&sides[side], load, round)?;
        Ok([per_cpu_second, per_second, answer_bytes])
    })?;
    let [ours, theirs] =
        figures.map(|[per_cpu_second, per_second, answer_bytes]| Figures { per_cpu_second, per_second, answer_bytes });
    let mut title = load.title().to_owned();
    if load == Load::Deltas {
        // A member's delta has a limit, so the work of the sides can differ.
        title += &format!(", of {} and {} instances", sides[0].delta_instances()?, sides[1].delta_instances()?);
    }
    row(sides, &title, &[ours.to_string(), theirs.to_string()], ours.per_cpu_second / theirs.per_cpu_second)
}

fn memory(sides: &Sides, title: &str) -> anyhow::Result<()> {
    let megabytes = [sides[0].resident_bytes()?, sides[1].resident_bytes()?].map(|bytes| bytes as f64 / 1e6);
    row(sides, title, &megabytes.map(|size| format!("{} MB", with_commas(size))), megabytes[1] / megabytes[0])
}

fn row(sides: &Sides, title: &str, [ours, theirs]: &[String; 2], ratio: f64) -> anyhow::Result<()> {
    say(&format!("| {} | {title} | {ours} | {theirs} | {ratio:.2} |", with_commas(sides[0].instances as f64)))
}
