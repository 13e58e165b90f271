//! Compares three members with one `rnacos` under the same load of Nacos clients. Prints medians as Markdown.
//! CPU time is that of all processes of a side together.

mod rates;
mod scale;

use std::time::Duration;

use anyhow::Context as _;
use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::nacos::rnacos::Rnacos;
use conclave_e2e::statistics::with_commas;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime::Runtime;

use super::rounds::medians;
use crate::command_line::{numbers, say};
use rates::Load;

/// The rounds of each side, and the length of one.
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(2);

/// The servers of one product.
pub(crate) struct Side {
    /// Their main addresses.
    addresses: Vec<String>,
    processes: Vec<u32>,
}

impl Side {
    fn of_members(ensemble: &Ensemble) -> Side {
        let (addresses, processes) = ensemble.members().iter().map(|member| (member.nacos.clone(), member.pid)).unzip();
        Side { addresses, processes }
    }

    /// The address for the client with this number. Clients spread evenly.
    fn address(&self, client: usize) -> &str {
        &self.addresses[client % self.addresses.len()]
    }
}

pub(crate) fn main() -> anyhow::Result<()> {
    let [listeners, instances] = numbers([("--listeners", 10_000), ("--instances", 100_000)])?;
    let listeners = usize::try_from(listeners)?;
    let instances = usize::try_from(instances)?;
    // Each listener is a connection. The servers inherit the limit.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    let runtime = Runtime::new()?;
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let rnacos = Rnacos::start(None)?;
    let sides = [
        Side::of_members(&ensemble),
        Side { addresses: vec![rnacos.address.clone()], processes: vec![rnacos.process.number()] },
    ];
    let leader = &ensemble.member(&ensemble.leader_known_by("m1")?).admin;
    let entries = || admin::status(leader)?["commit"].as_u64().context("the status has no commit");

    say("| | Conclave, three members | rnacos, one server | ratio |\n|---|---|---|---|")?;
    for load in Load::ALL {
        sides.iter().try_for_each(|side| rates::prepare(side, load))?;
        let before = entries()?;
        let figures = medians(ROUNDS, |side| rates::measure(&runtime, &sides[side], load, ROUND))?;
        for (place, unit) in ["second", "CPU second"].into_iter().enumerate() {
            let [ours, theirs] = figures.map(|side| side[place]);
            row(&format!("{} per {unit}", load.title()), [ours, theirs], "", ours / theirs)?;
        }
        if load == Load::Beats {
            say(&format!("| log entries during all beats | {} | – | – |", entries()? - before))?;
        }
    }

    let ours = runtime.block_on(scale::measure(&sides[0], listeners, instances))?;
    // The end of so many connections would take processor time from the other side.
    ensemble.stop()?;
    let theirs = runtime.block_on(scale::measure(&sides[1], listeners, instances))?;
    let [listeners, instances] = [listeners, instances].map(|count| with_commas(count as f64));
    let times = [ours.push_milliseconds, theirs.push_milliseconds];
    row(&format!("time until a change has reached {listeners} listeners"), times, " ms", times[1] / times[0])?;
    let sizes = [ours, theirs].map(|side| side.resident_bytes as f64 / 1e6);
    row(
        &format!("memory of the largest process with them and {instances} instances"),
        sizes,
        " MB",
        sizes[1] / sizes[0],
    )
}

/// Sends each load, and measures nothing. See [`crate::train`].
pub(crate) fn train(ensemble: &Ensemble, round: Duration) -> anyhow::Result<()> {
    const LISTENERS: usize = 500;
    const INSTANCES: usize = 5000;
    let runtime = Runtime::new()?;
    let side = Side::of_members(ensemble);
    for load in Load::ALL {
        rates::prepare(&side, load)?;
        rates::measure(&runtime, &side, load, round)?;
    }
    runtime.block_on(scale::measure(&side, LISTENERS, INSTANCES)).map(drop)
}

/// Prints the figures of both sides. A ratio above 1 means that Conclave is faster or smaller.
fn row(title: &str, figures: [f64; 2], unit: &str, ratio: f64) -> anyhow::Result<()> {
    let [ours, theirs] = figures.map(with_commas);
    say(&format!("| {title} | {ours}{unit} | {theirs}{unit} | {ratio:.2} |"))
}
