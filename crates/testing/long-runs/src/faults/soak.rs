//! The soak: all protocols on one cluster under random faults, with the lab's checks. Memory, files and disk must stay level,
//! and no member may pass `limits.memory_bytes`.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Parser as _;
use conclave_e2e::fault_outcome::Outcome;
use conclave_e2e::process;
use test_kit::Random;

use super::lab::Lab;
use super::network::{self, MEMBERS};
use super::results::{without_original, wrong_cause};
use super::scenario::{OF_ENGINES, OF_MEMBERS, Scenario};
use super::system::{Engines, Side};
use super::systems::ALL;
use super::trial::Trial;
use crate::command_line::say;

/// With the default limits, history and log would still grow towards them after an hour of this load.
const SETTINGS: &str =
    "limits.history_bytes = \"1MiB\"\nlimits.decision_records = 200\nlimits.snapshot_log_bytes = \"4MiB\"";

/// The value of `limits.memory_bytes`.
const MEMORY_MEBIBYTES: u64 = 256;

const HOLD: Duration = Duration::from_secs(25);
const RESOURCES: [&str; 3] = ["KiB of memory", "open files", "KiB of disk"];

/// Run all protocols on one cluster under random faults
#[derive(clap::Parser)]
#[command(name = "cargo xtask soak --", no_binary_name = true)]
struct Arguments {
    /// Duration
    #[arg(long, default_value_t = 60)]
    minutes: u32,
    /// Seed of the order of faults
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// This process is the lab
    #[arg(long, hide = true)]
    inside: bool,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let Arguments { minutes, seed, inside } = Arguments::parse_from(crate::arguments());
    if !inside {
        let status = network::isolated()?.args(["soak", "--inside"]).args(crate::arguments()).status()?;
        ensure!(status.success(), "the soak failed. Repeat it: cargo xtask soak -- --minutes {minutes} --seed {seed}");
        return Ok(());
    }
    let settings = format!("{SETTINGS}\nlimits.memory_bytes = \"{MEMORY_MEBIBYTES}MiB\"");
    let mut trial = Trial::start(Path::new("target/soak"), ALL, Side::Conclave, &settings)?;
    let mut random = Random::new(seed);
    let begin = Instant::now();
    let duration = Duration::from_secs(60) * minutes;
    let mut samples = Vec::new();
    let mut failures = Vec::new();
    let mut checked = 0;
    let mut highest = 0;
    while begin.elapsed() < duration {
        // A restart would hide a leak, so members restart only in the first third.
        let (target, scenario) = draw(&mut random, begin.elapsed() < duration / 3);
        let title = format!(
            "{} s, {} {}",
            begin.elapsed().as_secs(),
            target.map_or("members", |at| ALL[at].name),
            scenario.name
        );
        let (outcome, losses) = trial.run(&scenario, target.unwrap_or_default(), HOLD).context(title.clone())?;
        ensure!(outcome.not_recovered.is_none(), "{title}: {}", outcome.not_recovered.unwrap_or_default());
        let reported = failures.len();
        for (index, losses) in losses.into_iter().enumerate() {
            let name = ALL[index].name;
            let missing = outcome.missing.iter().filter(|service| service.starts_with(name)).cloned().collect();
            let own = Outcome { losses, missing, ..Outcome::default() };
            let bar = match target {
                Some(target) if target == index => without_original(ALL[index].engines, &own),
                // The engines of one protocol cannot hurt another protocol.
                Some(_) => Outcome::default(),
                None => without_original(Engines::None, &own),
            };
            failures.extend(own.worse_than(&bar).iter().map(|reason| format!("{title}: {name}: {reason}")));
        }
        let mut bar = outcome.clone();
        bar.missing.retain(|_| !scenario.must_serve);
        let reasons = outcome.worse_than(&bar).into_iter().chain(wrong_cause(&scenario, &outcome));
        failures.extend(reasons.map(|reason| format!("{title}: {reason}")));
        let peak = MEMBERS.into_iter().fold(0, |peak, host| trial.lab.peak_bytes(host).max(peak)).div_ceil(1 << 20);
        if peak > MEMORY_MEBIBYTES.max(highest) {
            failures
                .push(format!("{title}: a member has held {peak} MiB, limits.memory_bytes = {MEMORY_MEBIBYTES}MiB"));
        }
        highest = peak;
        let sample = resources(&mut trial.lab)?;
        say(&format!("{title}: {outcome}; status {:?}; {sample:?}", outcome.problems))?;
        failures[reported..].iter().try_for_each(|failure| say(&format!("FAILED {failure}")))?;
        samples.push((begin.elapsed(), sample));
        checked += outcome.losses.checked;
    }
    say(&format!("{} faults, {checked} writes and instances checked", samples.len()))?;
    say(&format!("highest peak of a member: {highest} of {MEMORY_MEBIBYTES} MiB"))?;
    for (index, name) in RESOURCES.iter().enumerate() {
        let peak = |from, to| samples.iter().filter(|(at, _)| (from..to).contains(at)).map(|(_, it)| it[index]).max();
        let peaks = peak(duration / 3, duration * 2 / 3).zip(peak(duration * 2 / 3, Duration::MAX));
        let (middle, last) = peaks.context("the soak is too short to show a trend: raise --minutes")?;
        let line = format!("{name} of all members: at most {middle} in the second third, and {last} in the last");
        say(&line)?;
        failures.extend((last > middle + middle / 5).then_some(line));
    }
    ensure!(failures.is_empty(), "checks failed:\n{}", failures.join("\n"));
    Ok(())
}

/// A fault of the members, or one of the engines of the protocol with this index.
fn draw(random: &mut Random, may_restart_members: bool) -> (Option<usize>, Scenario) {
    loop {
        let target = Some(random.index(ALL.len())).filter(|index| ALL[*index].engines != Engines::None);
        let common = random.pick(if target.is_some() { OF_ENGINES } else { OF_MEMBERS });
        let own = target.and_then(|index| ALL[index].scenarios.iter().find(|own| own.name == common.name));
        let scenario = *own.unwrap_or(&common);
        if !scenario.destroys_data && (may_restart_members || !scenario.restarts_members) {
            return (target, scenario);
        }
    }
}

/// The sums of [`RESOURCES`] over the members.
fn resources(lab: &mut Lab) -> anyhow::Result<[u64; 3]> {
    let mut sums = [0; 3];
    for host in MEMBERS {
        let pid = lab.pid(host).with_context(|| format!("{host} does not run"))?;
        sums[0] += process::resident_bytes(pid)? / 1024;
        sums[1] += u64::try_from(std::fs::read_dir(format!("/proc/{pid}/fd"))?.count())?;
        sums[2] += lab.disk_bytes(host)? / 1024;
    }
    Ok(sums)
}
