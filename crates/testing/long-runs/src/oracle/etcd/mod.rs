//! `cargo xtask oracle etcd`: random requests to a real etcd (3.7, which the command builds) and to one member of
//! Conclave, until so many were asked, or until the answers differ. A case that differs is made short and printed with its seed.
//!
//! `docs/reference/etcd.md` lists the intended differences. [`deliberate`] leaves exactly these out of the comparison.

mod generate;
mod ranges;
mod side;
mod watching;

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::etcd::case::{Account, Action, Operation, Step, Txn};
use conclave_e2e::etcd::crash_filter::spare;
use conclave_e2e::etcd::server::RealServer;
use tokio::runtime::Runtime;

use self::generate::draw;
use self::ranges::without_refused_stream;
use self::side::Side;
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
    /// Cases that run at a time, each with servers of its own.
    pairs: usize,
    /// See [`Side::quiet`]. The real server sends old events ten times a second.
    quiet: Duration,
}

/// A real server and one of ours.
struct Pair {
    runtime: Runtime,
    theirs: Side,
    ours: Side,
    real: RealServer,
    /// Times that the real server ended by itself.
    deaths: usize,
    _ensemble: Ensemble,
    folder: tempfile::TempDir,
}

/// Times that the real server may end by itself in one run: each is said, and more are no run any longer.
const DEATHS: usize = 100;

/// Where the two answered differently.
struct Difference {
    step: usize,
    theirs: String,
    ours: String,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let wanted = wanted()?;
    let begin = Instant::now();
    let workers: Vec<_> = (0..wanted.pairs)
        .map(|worker| {
            std::thread::spawn({
                let seed = wanted.seed;
                let operations = wanted.operations;
                let steps = wanted.steps;
                let pairs = wanted.pairs;
                move || work(seed + worker as u64, pairs as u64, operations / pairs, steps, wanted.quiet)
            })
        })
        .collect();
    for worker in workers {
        worker.join().map_err(|_| anyhow::anyhow!("a worker panicked"))??;
    }
    say(&format!("no difference in {} operations, {} s", wanted.operations, begin.elapsed().as_secs()))
}

/// Cases of every `stride`-th seed, until so many operations were made.
fn work(first_seed: u64, stride: u64, operations: usize, steps: usize, quiet: Duration) -> anyhow::Result<()> {
    let mut pair = Pair::start(quiet)?;
    let begin = Instant::now();
    let mut done = 0;
    let mut spared = 0;
    let mut seed = first_seed;
    while done < operations {
        let mut case = draw(seed, steps);
        spared += spare(&mut case);
        let deaths = pair.deaths;
        if let Some(first) = pair.difference(&case).with_context(|| format!("seed {seed}"))? {
            say(&format!(
                "seed {seed} differs at step {}:\n  theirs {}\n  ours   {}",
                first.step, first.theirs, first.ours
            ))?;
            return report(&mut pair, seed, case[..=first.step].to_vec());
        }
        // A case that the real server did not survive was not compared.
        if pair.deaths == deaths {
            done += case.len();
        }
        seed += stride;
        if (seed / stride).is_multiple_of(20) {
            let rate = done as f64 / begin.elapsed().as_secs_f64();
            say(&format!("{done} operations, {rate:.0} a second, next seed {seed}"))?;
        }
    }
    say(&format!(
        "{done} operations; {spared} were changed because the real server would not survive them, and it ended {} times",
        pair.deaths
    ))
}

impl Pair {
    fn start(quiet: Duration) -> anyhow::Result<Pair> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let own = folder()?;
        let folder = folder()?;
        let real = RealServer::start(folder.path())?;
        let ensemble = Ensemble::start_in(own, 1, &["limits.login_attempts=0"])?;
        let theirs = runtime.block_on(Side::connect(&real.address, quiet)).context("the real server")?;
        let ours = runtime.block_on(Side::connect(&ensemble.members()[0].etcd, quiet)).context("Conclave")?;
        Ok(Pair { runtime, theirs, ours, real, deaths: 0, _ensemble: ensemble, folder })
    }

    /// The first step that was answered differently. One that the real server did not survive is none.
    fn difference(&mut self, steps: &[Step]) -> anyhow::Result<Option<Difference>> {
        let Pair { runtime, theirs, ours, .. } = self;
        let (theirs, ours) = runtime.block_on(async { tokio::join!(theirs.play(steps), ours.play(steps)) });
        let ours = ours.context("Conclave")?;
        let theirs = match theirs {
            Ok(theirs) => theirs,
            Err(error) => return if self.revive(&format!("{error:#}"))? { Ok(None) } else { Err(error) },
        };
        let pairs = theirs.into_iter().zip(ours).enumerate();
        let mut differing =
            pairs.filter(|(step, (theirs, ours))| theirs != ours && !deliberate(&steps[*step], theirs, ours));
        let Some((step, (theirs, ours))) = differing.next() else { return Ok(None) };
        let died = self.revive(&format!("step {step}, {:?}", steps[step].deed))?;
        Ok((!died).then_some(Difference { step, theirs, ours }))
    }

    /// If the real server ended by itself, counts that, says why, and starts another with fresh data. Whether it did.
    fn revive(&mut self, doing: &str) -> anyhow::Result<bool> {
        let Some(reason) = self.real.why_dead()? else { return Ok(false) };
        self.deaths += 1;
        ensure!(self.deaths <= DEATHS, "the real server ended {DEATHS} times by itself, now: {reason}\n  at {doing}");
        say(&format!("the real server ended by itself, the rest of this case is skipped: {reason}\n  at {doing}"))?;
        self.folder = folder()?;
        self.real = RealServer::start(self.folder.path())?;
        self.theirs =
            self.runtime.block_on(Side::connect(&self.real.address, self.ours.quiet)).context("the real server")?;
        Ok(true)
    }
}

/// In memory if there is room for it: the real server is asked for answers, not for safety.
fn folder() -> anyhow::Result<tempfile::TempDir> {
    Ok(tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?)
}

/// The intended differences: see `docs/reference/etcd.md`.
fn deliberate(step: &Step, theirs: &str, ours: &str) -> bool {
    // A range with `keys_only` has no leases in 3.7. Conclave keeps them, as 3.6 does.
    let differs_in_leases = || without_leases(theirs).eq(without_leases(ours));
    match &step.deed {
        Action::Range(range) => {
            let [theirs, ours] = [theirs, ours].map(|answer| without_refused_stream(range, ours, answer));
            theirs == ours || (range.keys_only && without_leases(theirs).eq(without_leases(ours)))
        }
        Action::Txn(transaction) => asks_keys_only(transaction) && differs_in_leases(),
        Action::Watches { writes, .. } => writes.iter().any(has_keys_only) && differs_in_leases(),
        // Conclave reads no token for this call.
        Action::Account(Account::Status) => theirs.ends_with("invalid auth token") && ours == "enabled: true",
        _ => false,
    }
}

fn asks_keys_only(transaction: &Txn) -> bool {
    transaction.success.iter().chain(&transaction.failure).any(has_keys_only)
}

fn has_keys_only(operation: &Operation) -> bool {
    match operation {
        Operation::Range(range) => range.keys_only,
        Operation::Txn(inner) => asks_keys_only(inner),
        _ => false,
    }
}

/// The pieces of an answer between its quotes. A key without a value ends after its version: `a= c78 m85 v2`.
fn without_leases(answer: &str) -> impl Iterator<Item = Vec<&str>> {
    answer.split('"').map(|piece| piece.split(' ').take(if piece.contains("= c") { 4 } else { usize::MAX }).collect())
}

fn report(pair: &mut Pair, seed: u64, steps: Vec<Step>) -> anyhow::Result<()> {
    let last = steps.last().map(|step| step.deed.clone());
    // Without its beginning another step may differ, for another reason.
    let short = shrink(steps, |steps| {
        Ok(pair.difference(steps)?.is_some_and(|found| Some(&steps[found.step].deed) == last.as_ref()))
    })?;
    for (number, step) in short.iter().enumerate() {
        say(&format!("{number:>4}  user {} {:?}", step.user, step.deed))?;
    }
    match pair.difference(&short)? {
        Some(found) => bail!(
            "seed {seed}, made short to {} steps, differs at {}:\n  theirs {}\n  ours   {}",
            short.len(),
            found.step,
            found.theirs,
            found.ours
        ),
        None => bail!("seed {seed} does not differ every time"),
    }
}

fn wanted() -> anyhow::Result<Options> {
    let [seed, operations, steps, pairs, quiet] =
        numbers([("--seed", 1), ("--operations", 20_000), ("--steps", 400), ("--pairs", 1), ("--quiet-seconds", 1)])?;
    let [operations, steps, pairs] = [operations, steps, pairs.max(1)].map(usize::try_from);
    Ok(Options { seed, operations: operations?, steps: steps?, pairs: pairs?, quiet: Duration::from_secs(quiet) })
}
