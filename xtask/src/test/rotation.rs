//! `cargo xtask long-runs`: the long suites take turns, and the [record](super::record) gets their results.
//!
//! A failed suite gets no further turn, because a lucky run would close its failure. It runs only by name, and then with the seed that failed.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use super::journal::is_page;
use super::record::{self, Record, Run, long_suite, long_suites};
use super::suite::Suite;
use super::{check_machine, step};
use crate::screen::say;
use crate::{git, seed};

/// The expected duration of a suite that has never run.
const FIRST_RUN_SECONDS: u64 = 15 * 60;

/// A suite that takes longer hangs, and fails.
const LONGEST_RUN: &str = "3h";

/// The options of `cargo xtask long-runs`. Without any, it prints the record.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run these suites. One that has failed gets the same seed again
    suites: Vec<String>,
    /// Run the suites that have waited longest, as far as their last durations fit into this time
    #[arg(long, conflicts_with = "suites")]
    minutes: Option<u32>,
}

pub(crate) async fn run(root: PathBuf, options: Options) -> anyhow::Result<ExitCode> {
    // The kernel no longer tells this path once a suite has rebuilt the file.
    let xtask = std::env::current_exe()?;
    let named = options.suites.iter().map(|name| long_suite(name)).collect::<anyhow::Result<Vec<_>>>()?;
    check_machine(&named)?;
    for suite in named {
        run_and_record(&root, &xtask, suite).await?;
    }
    if let Some(minutes) = options.minutes {
        take_turns(&root, &xtask, u64::from(minutes) * 60).await?;
    }

    let record = Record::read(&root)?;
    say(&format!("\n{}", record.report()));
    record.check()?;
    Ok(ExitCode::SUCCESS)
}

async fn take_turns(root: &Path, xtask: &Path, seconds: u64) -> anyhow::Result<()> {
    let begin = Instant::now();
    for (suite, expected_seconds) in queue(&Record::read(root)?) {
        if expected_seconds > seconds {
            say(&format!("{} is left out: it needs --minutes {}", suite.name, expected_seconds.div_ceil(60)));
        } else if let Err(error) = check_machine(&[suite]) {
            say(&format!("{} is left out: {error}", suite.name));
        } else if begin.elapsed().as_secs() + expected_seconds <= seconds {
            run_and_record(root, xtask, suite).await?;
        }
    }
    Ok(())
}

/// The suites that wait for a turn, with their expected seconds. The first one has waited longest.
fn queue(record: &Record) -> Vec<(&'static Suite, u64)> {
    let mut waiting = Vec::new();
    for suite in long_suites() {
        match record.0.get(suite.name) {
            None => waiting.push((suite, FIRST_RUN_SECONDS)),
            Some(run) if run.has_passed => waiting.push((suite, run.seconds)),
            Some(_) => {}
        }
    }
    waiting.sort_by_key(|(suite, _)| record.0.get(suite.name).map(|run| &run.start));
    waiting
}

fn next_seed(record: &Record, suite: &str) -> u64 {
    match record.0.get(suite) {
        Some(run) if !run.has_passed => run.seed,
        _ => seed::draw(),
    }
}

async fn run_and_record(root: &Path, xtask: &Path, suite: &'static Suite) -> anyhow::Result<()> {
    let commit = git::head(root)?;
    git::ensure_at(root, &commit, |file| file == record::FILE)?;
    let seed = next_seed(&Record::read(root)?, suite.name);
    let mut start = String::new();
    step::command(Path::new("date"), &["--utc", "+%FT%R"]).run_to(root, |line| start.push_str(line)).await?;

    // A command of its own leaves no process to the next suite. The record is of this commit, so no variable chooses another server.
    say(&format!("\n{}={seed} cargo xtask test {}", seed::VARIABLE, suite.name));
    let limited = ["--unset=CONCLAVE_BINARY", "timeout", "--verbose", LONGEST_RUN];
    let test = step::command(Path::new("env"), &limited).and(&[xtask]).and(&["test", suite.name]);
    let begin = Instant::now();
    let has_passed = test.with(seed::VARIABLE, seed.to_string()).run_to(root, say).await?;

    // After an edit, a pass says nothing about the commit. A failure is kept in any case.
    if has_passed {
        git::ensure_at(root, &commit, is_page)?;
    }
    let mut record = Record::read(root)?;
    record.0.insert(suite.name, Run { start, commit, seconds: begin.elapsed().as_secs(), seed, has_passed });
    record.write(root)
}

#[cfg(test)]
mod tests {
    use super::{FIRST_RUN_SECONDS, Record, next_seed, queue};

    /// No drawn seed is as large as these.
    const RECORD: &str = "sim 2027-01-02T10:00 c 60 5000000000 passed
                          soak 2026-12-31T23:00 c 70 6000000000 passed
                          chart 2026-01-01T00:00 c 80 7000000000 FAILED";

    #[test]
    fn new_suites_go_first_then_the_oldest_and_failed_ones_never() {
        let queue = queue(&Record::parse(RECORD).unwrap());
        let names: Vec<_> = queue.iter().map(|(suite, seconds)| (suite.name, *seconds)).collect();
        let (new, known) = names.split_at(names.len() - 2);
        assert_eq!(known, [("soak", 70), ("sim", 60)]);
        assert!(new.iter().all(|(name, seconds)| *name != "chart" && *seconds == FIRST_RUN_SECONDS));
    }

    #[test]
    fn only_a_failed_suite_keeps_its_seed() {
        let record = Record::parse(RECORD).unwrap();
        assert_eq!(next_seed(&record, "chart"), 7_000_000_000);
        assert_ne!(next_seed(&record, "sim"), 5_000_000_000);
    }
}
