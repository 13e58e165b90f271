//! `cargo xtask long-runs`: the full forms take turns, and the [record](super::record) gets their results.
//!
//! A failed suite gets no further turn, because a lucky run would close its failure. It runs only by name, and then with the seed that failed.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::ensure;

use super::journal::is_page;
use super::record::{self, Record, Run, VERSION};
use super::suite::{Job, full_jobs, full_jobs_named};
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
    /// Run the full forms of these suites, or these parts. One that has failed gets the same seed again
    suites: Vec<String>,
    /// Run the suites that have waited longest, as far as their last durations fit into this time
    #[arg(long, conflicts_with = "suites")]
    minutes: Option<u32>,
}

pub(crate) async fn run(root: PathBuf, options: Options) -> anyhow::Result<ExitCode> {
    let mut turns = Turns { root: &root, xtask: std::env::current_exe()?, packaged_commit: None };
    let named = options.suites.iter().map(|name| full_jobs_named(name)).collect::<anyhow::Result<Vec<_>>>()?.concat();
    check_machine(&named)?;
    for job in named {
        let commit = turns.prepare(job).await?;
        turns.run_and_record(job, commit).await?;
    }
    if let Some(minutes) = options.minutes {
        turns.take(u64::from(minutes) * 60).await?;
    }

    let record = Record::read(&root)?;
    say(&format!("\n{}", record.report(&root)));
    record.check()?;
    Ok(ExitCode::SUCCESS)
}

/// The turns of one command.
struct Turns<'a> {
    root: &'a Path,
    /// The path of this program. The kernel no longer tells it once a suite has rebuilt the file.
    xtask: PathBuf,
    /// The commit whose package this command has built.
    packaged_commit: Option<String>,
}

impl Turns<'_> {
    /// Runs the jobs that have waited longest, as far as they fit into this time.
    async fn take(&mut self, seconds: u64) -> anyhow::Result<()> {
        let begin = Instant::now();
        for (job, expected_seconds) in queue(&Record::read(self.root)?) {
            let fits = || begin.elapsed().as_secs() + expected_seconds <= seconds;
            if expected_seconds > seconds {
                say(&format!("{} is left out: it needs --minutes {}", job.name, expected_seconds.div_ceil(60)));
            } else if let Err(error) = check_machine(&[job]) {
                say(&format!("{} is left out: {error}", job.name));
            } else if fits() {
                let commit = self.prepare(job).await?;
                // The build of the package may have used up the time.
                if fits() {
                    self.run_and_record(job, commit).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the commit of a turn, and builds its package if the job takes that. Cargo keeps the build of an unchanged program.
    async fn prepare(&mut self, job: Job) -> anyhow::Result<String> {
        let root = self.root;
        let commit = git::head(root)?;
        git::ensure_at(root, &commit, |file| file == record::FILE)?;
        if job.suite.takes_package && self.packaged_commit.as_ref() != Some(&commit) {
            let build = step::command(&self.xtask, &["package", "static"]);
            ensure!(build.run_to(root, say).await?, "the package for {} cannot be built", job.name);
            self.packaged_commit = Some(commit.clone());
        }
        Ok(commit)
    }

    async fn run_and_record(&self, job: Job, commit: String) -> anyhow::Result<()> {
        let root = self.root;
        let seed = next_seed(&Record::read(root)?, job.name);
        let mut start = String::new();
        step::command(Path::new("date"), &["--utc", "+%FT%R"]).run_to(root, |line| start.push_str(line)).await?;

        // A command of its own leaves no process to the next suite. The record is of this commit, so no variable chooses another server.
        let mut arguments = vec!["test", "--full", job.name];
        if job.suite.takes_package {
            arguments.push("--packaged");
        }
        say(&format!("\n{}={seed} cargo xtask {}", seed::VARIABLE, arguments.join(" ")));
        let limited = ["--unset=CONCLAVE_BINARY", "timeout", "--verbose", LONGEST_RUN];
        let test = step::command(Path::new("env"), &limited).and(&[&self.xtask]).and(&arguments);
        let begin = Instant::now();
        let has_passed = test.with(seed::VARIABLE, seed.to_string()).run_to(root, say).await?;

        // After an edit, a pass says nothing about the commit. A failure is kept in any case.
        if has_passed {
            git::ensure_at(root, &commit, is_page)?;
        }
        let mut record = Record::read(root)?;
        let seconds = begin.elapsed().as_secs();
        record.0.insert(job.name, Run { start, commit, version: VERSION.to_owned(), seconds, seed, has_passed });
        record.write(root)
    }
}

/// The jobs that wait for a turn, with their expected seconds. The first one has waited longest.
fn queue(record: &Record) -> Vec<(Job, u64)> {
    let mut waiting = Vec::new();
    for job in full_jobs() {
        match record.0.get(job.name) {
            None => waiting.push((job, FIRST_RUN_SECONDS)),
            Some(run) if run.has_passed => waiting.push((job, run.seconds)),
            Some(_) => {}
        }
    }
    waiting.sort_by_key(|(job, _)| record.0.get(job.name).map(|run| &run.start));
    waiting
}

fn next_seed(record: &Record, suite: &str) -> u64 {
    match record.0.get(suite) {
        Some(run) if !run.has_passed => run.seed,
        _ => seed::draw(),
    }
}

#[cfg(test)]
mod tests {
    use super::{FIRST_RUN_SECONDS, Record, next_seed, queue};

    /// No drawn seed is as large as these.
    const RECORD: &str = "simulation 2027-01-02T10:00 c v 60 5000000000 passed
                          soak 2026-12-31T23:00 c v 70 6000000000 passed
                          chart 2026-01-01T00:00 c v 80 7000000000 FAILED";

    #[test]
    fn new_suites_go_first_then_the_oldest_and_failed_ones_never() {
        let queue = queue(&Record::parse(RECORD).unwrap());
        let names: Vec<_> = queue.iter().map(|(job, seconds)| (job.name, *seconds)).collect();
        let (new, known) = names.split_at(names.len() - 2);
        assert_eq!(known, [("soak", 70), ("simulation", 60)]);
        assert!(new.iter().all(|(name, seconds)| *name != "chart" && *seconds == FIRST_RUN_SECONDS));
    }

    #[test]
    fn only_a_failed_suite_keeps_its_seed() {
        let record = Record::parse(RECORD).unwrap();
        assert_eq!(next_seed(&record, "chart"), 7_000_000_000);
        assert_ne!(next_seed(&record, "simulation"), 5_000_000_000);
    }
}
