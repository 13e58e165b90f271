//! `cargo xtask release`: builds the packages for this machine once, and runs the short forms of the tier `Release` on their program.
//!
//! A second run continues the first: Cargo keeps the build, and the journal the suites that have passed.
//! The gate repeats nothing of `.ci/run`, and only reads the results of the full forms: each must have passed under this minor version.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::ensure;

use super::journal::{Entry, Journal, is_page};
use super::record::{Record, VERSION};
use super::suite::{Job, Tier};
use super::suites::SUITES;
use super::{check_machine, run_jobs, runner, step};
use crate::screen::say;
use crate::{git, package};

pub(crate) async fn run(root: PathBuf) -> anyhow::Result<ExitCode> {
    let begin = Instant::now();
    let record = Record::read(&root)?;
    say(&record.report(&root));
    record.check_complete(VERSION)?;
    let jobs = SUITES.iter().filter_map(|suite| suite.short_job(Tier::Release));
    let jobs: Vec<Job> = jobs.map(|job| Job { is_packaged: true, ..job }).collect();
    check_machine(&jobs)?;
    let commit = git::head(&root)?;
    git::ensure_at(&root, &commit, |_| false)?;

    // The clients are built with a low priority, on the core that link-time optimisation leaves idle.
    tokio::try_join!(build_packages(&root), runner::prepare(&root, &jobs))?;
    say(&format!("\nThe builds took {} s.", begin.elapsed().as_secs()));

    git::ensure_at(&root, &commit, is_page)?;
    let mut journal = Journal::new();
    for job in &jobs {
        journal.insert(job.name, Entry::open(&root, *job)?);
    }
    if run_jobs(&root, &jobs, &journal, true).await? != ExitCode::SUCCESS {
        return Ok(ExitCode::FAILURE);
    }
    git::ensure_at(&root, &commit, is_page)?;

    let minutes = begin.elapsed().as_secs().div_ceil(60);
    say(&format!("\n{commit} passes the gate, in {minutes} min. Its files are in {}.", package::RELEASE));
    Ok(ExitCode::SUCCESS)
}

async fn build_packages(root: &Path) -> anyhow::Result<()> {
    let build = step::command(&std::env::current_exe()?, &["package", "release"]);
    ensure!(build.run_to(root, say).await?, "the packages cannot be built");
    Ok(())
}
