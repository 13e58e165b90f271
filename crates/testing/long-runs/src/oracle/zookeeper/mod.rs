//! `cargo xtask oracle zookeeper`: random requests to a real ZooKeeper 3.9 and to three members of Conclave, until so many
//! were asked, or until the answers differ. A case that differs is made short and printed with its seed.
//!
//! `docs/reference/zookeeper.md` lists the intended differences. Results without a promised order are compared in any order.

mod answer;
mod case;
mod compare;
mod side;

use std::time::Instant;

use anyhow::{Context as _, bail};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::zookeeper::server::{RealServer, SUPER_DIGEST};

use self::case::{Step, draw};
use self::compare::{Difference, difference};
use self::side::play;
use crate::command_line::{numbers, say};
use crate::oracle::shrink::shrink;

/// What is asked for on the command line.
struct Options {
    /// The first seed; each case takes the next.
    seed: u64,
    /// Requests in all.
    operations: usize,
    /// Steps of one case.
    steps: usize,
    /// Print the case of the seed instead of playing it (`--show 1`).
    show: bool,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let wanted = wanted()?;
    if wanted.show {
        return show(&draw(wanted.seed, wanted.steps));
    }
    let folder = tempfile::tempdir()?;
    let real = RealServer::start(folder.path())?;
    let settings = [
        format!("zookeeper.super_digest={SUPER_DIGEST}"),
        "zookeeper.container_check=24h".to_owned(),
        "zookeeper.connections_per_address=0".to_owned(),
        // What is compared are answers: a machine that is too busy for heartbeats is to be slow, not to elect.
        "timing.election_min=10s".to_owned(),
        "timing.election_max=15s".to_owned(),
    ];
    let ensemble = Ensemble::start_with(3, &settings.each_ref().map(String::as_str))?;
    let ours: Vec<String> = ensemble.members().iter().map(|member| member.zookeeper.clone()).collect();
    let mut sides = Sides { theirs: vec![real.address.clone()], ours, cases: 0 };

    let begin = Instant::now();
    let mut done = 0;
    let mut seed = wanted.seed;
    while done < wanted.operations {
        let steps = draw(seed, wanted.steps);
        if let Some(first) = sides.differ(&steps)? {
            say(&format!("seed {seed} differs: {}", first.told))?;
            return report(&mut sides, seed, steps);
        }
        done += steps.len();
        seed += 1;
        if (seed - wanted.seed).is_multiple_of(50) {
            let rate = done as f64 / begin.elapsed().as_secs_f64();
            say(&format!("{done} operations, {rate:.0} a second"))?;
        }
    }
    let took = begin.elapsed().as_secs();
    say(&format!("no difference in {done} operations, seeds {} to {}, {took} s", wanted.seed, seed - 1))?;
    ensemble.stop()
}

/// Both sides, and how many cases they were asked.
struct Sides {
    theirs: Vec<String>,
    ours: Vec<String>,
    cases: usize,
}

impl Sides {
    fn differ(&mut self, steps: &[Step]) -> anyhow::Result<Option<Difference>> {
        self.cases += 1;
        let root = format!("/case{}", self.cases);
        let (theirs, ours) = std::thread::scope(|scope| {
            let theirs = scope.spawn(|| play(&self.theirs, &root, steps));
            let ours = play(&self.ours, &root, steps);
            (theirs.join().expect("playing does not panic"), ours)
        });
        Ok(difference(steps, &theirs.context("the real server")?, &ours.context("Conclave")?))
    }
}

fn report(sides: &mut Sides, seed: u64, steps: Vec<Step>) -> anyhow::Result<()> {
    let short = shrink(steps, |steps| Ok(sides.differ(steps)?.is_some()))?;
    show(&short)?;
    let told = sides.differ(&short)?.map_or("it does not differ every time".to_owned(), |found| found.told);
    bail!("seed {seed}, made short to {} steps:\n{told}", short.len())
}

fn show(steps: &[Step]) -> anyhow::Result<()> {
    for (number, step) in steps.iter().enumerate() {
        let link = if step.pipelined { '+' } else { ' ' };
        say(&format!("{number:>4} {link} session {} {:?}", step.session, step.deed))?;
    }
    Ok(())
}

fn wanted() -> anyhow::Result<Options> {
    let [seed, operations, steps, show] =
        numbers([("--seed", 1), ("--operations", 20_000), ("--steps", 300), ("--show", 0)])?;
    let [operations, steps] = [operations, steps].map(usize::try_from);
    Ok(Options { seed, operations: operations?, steps: steps?, show: show > 0 })
}
