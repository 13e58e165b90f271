//! Compares three members with three real Sentinels in failovers, and with Redis and Redlock in locks. Measures the members with many sets.
//! Prints Markdown, and fails if the members miss a target.

mod failovers;
mod locks;
mod report;
mod scale;
mod small_servers;
mod trial;

use std::time::{Duration, Instant};

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Client, ReplicaSet, Server, debian_server, master_address};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::command_line::{numbers, say};
use report::Targets;

pub(crate) fn main() -> anyhow::Result<()> {
    // A 0 leaves a part out.
    let [failovers, lock_rounds, sets] = numbers([("--failovers", 5), ("--lock-rounds", 5), ("--sets", 1000)])?;
    // The leader has four connections for each set. The members inherit the limit.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    say(&format!("Redis {}", Server::start(&debian_server(), &[])?.info("redis_version")?))?;
    let mut targets = Targets::default();
    if failovers > 0 {
        failovers::compare(usize::try_from(failovers)?, &mut targets)?;
    }
    if lock_rounds > 0 {
        locks::compare(usize::try_from(lock_rounds)?)?;
    }
    if sets > 0 {
        scale::measure(usize::try_from(sets)?, &mut targets)?;
    }
    targets.conclude()
}

/// Takes locks and asks for masters while the leader polls real servers, and measures nothing. See [`crate::train`].
pub(crate) fn train(ensemble: &Ensemble, round: Duration) -> anyhow::Result<()> {
    const SETS: usize = 3;
    let sentinel = &ensemble.member("m1").sentinel;
    let start = |number| ReplicaSet::start(&debian_server(), &format!("set-{number}"), 1);
    let sets = (0..SETS).map(start).collect::<anyhow::Result<Vec<_>>>()?;
    sets.iter().try_for_each(|set| set.monitor(sentinel))?;
    locks::train(ensemble, round)?;
    let mut client = Client::connect(sentinel)?;
    let begin = Instant::now();
    for set in sets.iter().cycle().take_while(|_| begin.elapsed() < round) {
        master_address(&mut client, &set.name)?;
    }
    Ok(())
}
