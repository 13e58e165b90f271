//! `cargo xtask robustness`: runs rounds of etcd's robustness suite side by side, and counts their verdicts.
//!
//! A round is the Go program in `crates/testing/e2e/scripts/robustness`. The rounds are each other's load: some races show only
//! on a busy machine.

use std::ffi::OsString;
use std::fmt;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::Instant;

use anyhow::{Context as _, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::process::Command;

use crate::pinned::{self, Tool};
use crate::screen::say;
use crate::{cargo, long, old_server, seed};

/// Rounds whose validation must fail. They pass if it does.
const CONTROLS: [&str; 3] = ["tamper", "roll-back", "gaps"];

/// The run fails if one of so many rounds is undecided.
const ROUNDS_PER_UNDECIDED: usize = 20;

/// The exit code of an undecided round.
const UNDECIDED: i32 = 3;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The number of rounds. The first has the seed `CONCLAVE_SEED`, and each further one the next seed
    #[arg(long, default_value_t = 21)]
    rounds: u64,
    /// The number of rounds that run at a time; by default two for each core
    #[arg(long)]
    jobs: Option<std::num::NonZeroUsize>,
    /// Test the server of this commit instead
    #[arg(long)]
    commit: Option<String>,
    /// Leave out the three controls, which show that the validation can fail
    #[arg(long)]
    without_controls: bool,
}

/// The programs and the folder that all rounds share.
struct Lab {
    driver: PathBuf,
    server: PathBuf,
    old_server: PathBuf,
    search_path: OsString,
    folder: PathBuf,
}

#[derive(Clone, Copy)]
struct Round {
    seed: u64,
    control: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Passed,
    Failed,
    /// The round says nothing about the members, for example because the search of a linearization took too long.
    Undecided,
}

pub(crate) fn run(root: &Path, options: &Options) -> anyhow::Result<ExitCode> {
    ensure!(rustix::process::geteuid().is_root(), "the rounds need root for their network namespaces");
    let first: u64 = seed::first().to_string_lossy().parse().context("CONCLAVE_SEED is no number")?;
    let lab = Lab::prepare(root, options.commit.as_deref())?;

    let controls = if options.without_controls { &[][..] } else { &CONTROLS };
    let controls = controls.iter().map(|control| Round { seed: first, control: Some(control) });
    let rounds = (first..).take(options.rounds.try_into()?).map(|seed| Round { seed, control: None });
    let cores = std::thread::available_parallelism()?.get();
    let jobs = options.jobs.map_or(2 * cores, usize::from);
    say(&format!("{} rounds from seed {first} on, {jobs} at a time, with {}", options.rounds, lab.server.display()));

    let begin = Instant::now();
    let playing = stream::iter(controls.chain(rounds)).map(|round| lab.play(round)).buffer_unordered(jobs);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let verdicts: Vec<Verdict> = runtime.block_on(playing.try_collect())?;

    let count = |wanted| verdicts.iter().filter(|verdict| **verdict == wanted).count();
    let [passed, failed, undecided] = [Verdict::Passed, Verdict::Failed, Verdict::Undecided].map(count);
    say(&format!("{passed} passed, {failed} failed, {undecided} undecided, in {} s", begin.elapsed().as_secs()));
    ensure!(failed == 0, "repeat a round with CONCLAVE_SEED=SEED cargo xtask robustness --rounds 1 --without-controls");
    ensure!(has_decided(passed, undecided), "too many rounds are undecided: use fewer --jobs, or an idle machine");
    Ok(ExitCode::SUCCESS)
}

/// Whether few enough rounds are undecided. A single one is allowed in a short run too, so that luck does not decide it.
fn has_decided(passed: usize, undecided: usize) -> bool {
    if undecided <= 1 {
        return passed > 0;
    }
    undecided * ROUNDS_PER_UNDECIDED < passed + undecided
}

impl Lab {
    fn prepare(root: &Path, commit: Option<&str>) -> anyhow::Result<Lab> {
        let profile = std::env::var(long::PROFILE).unwrap_or_else(|_| "release".to_owned());
        let old_profile = if matches!(profile.as_str(), "dev" | "test") { "dev" } else { "release" };
        let server = match (commit, std::env::var_os("CONCLAVE_BINARY")) {
            (Some(commit), _) => old_server::built(root, commit, old_profile)?,
            (None, Some(given)) => std::path::absolute(given)?,
            (None, None) => {
                long::build(root, &profile, &["--package", "conclave"])?;
                cargo::programs(root, &profile)?.join("conclave")
            }
        };

        Tool::Utilities.install(root)?;
        Tool::Robustness.install(root)?;
        Ok(Lab {
            driver: pinned::folder(root).join("programs/robustness"),
            server,
            old_server: old_server::built(root, old_server::PREVIOUS, old_profile)?,
            search_path: pinned::search_path(root)?,
            folder: root.join("target/robustness"),
        })
    }

    /// Plays one round, and prints its verdict. Its folder stays unless it passes.
    async fn play(&self, round: Round) -> anyhow::Result<Verdict> {
        let folder = self.folder.join(round.to_string());
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
        let output = folder.join("round.log");
        let log = File::create(&output)?;

        let mut command = self.command(round);
        command.current_dir(&folder).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let status = command.status().await.context("cannot start setpriv")?;
        let (verdict, word) = match status.code() {
            Some(0) => (Verdict::Passed, "passed"),
            Some(UNDECIDED) => (Verdict::Undecided, "UNDECIDED"),
            _ => (Verdict::Failed, "FAILED"),
        };

        let printed = fs::read_to_string(output)?;
        say(&format!("{round} {word}: {}", printed.lines().last().unwrap_or_default()));
        if verdict == Verdict::Passed {
            fs::remove_dir_all(&folder)?;
        } else {
            say(&format!("    The logs and the data are in {}", folder.display()));
        }
        Ok(verdict)
    }

    /// The round is the first process of its namespaces, so all its members end with it. It ends with this process.
    fn command(&self, round: Round) -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--", "unshare", "--net", "--pid", "--kill-child", "--mount-proc"]);
        command.arg(&self.driver).args(["-seed", &round.seed.to_string(), "-control", round.control.unwrap_or("")]);
        command.arg("-server").arg(&self.server).arg("-old-server").arg(&self.old_server);
        command.env("PATH", &self.search_path);
        command
    }
}

impl fmt::Display for Round {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.control {
            Some(control) => write!(formatter, "control-{control}"),
            None => write!(formatter, "seed-{}", self.seed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::has_decided;

    #[test]
    fn fewer_than_one_round_in_twenty_may_be_undecided() {
        assert!(has_decided(191, 9) && !has_decided(190, 10));
        assert!(has_decided(9, 1) && !has_decided(22, 2));
        assert!(has_decided(1, 0) && !has_decided(0, 1));
    }
}
