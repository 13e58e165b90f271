//! `cargo xtask test`: chooses suites, checks that the machine can run them, runs them, and prints one table.
//!
//! | module | job |
//! |---|---|
//! | [`suites`], [`suite`] | the list of all suites with their tiers, and the suite of each test |
//! | [`changed`] | the suites for a change |
//! | [`build`] | Cargo's builds, with Clippy |
//! | [`runner`] | installs, builds and runs suites side by side |
//! | [`journal`] | outcomes for `--resume` and the gate |
//! | [`gate`] | `cargo xtask release` |
//! | [`rotation`], [`record`] | `cargo xtask long-runs`, and its committed results |
//! | [`step`], [`count`] | one command, and its numbers of tests |

mod build;
pub(crate) mod changed;
mod count;
pub(crate) mod gate;
mod journal;
mod record;
pub(crate) mod rotation;
mod runner;
#[cfg(test)]
mod shared_build;
mod step;
pub(crate) mod suite;
pub(crate) mod suites;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::ensure;

use crate::machine;
use crate::screen::say;
pub(crate) use build::Build;
use count::Count;
use journal::{Entry, Journal, Outcome};
use suite::{Suite, Tier};
use suites::SUITES;

/// The options of `cargo xtask test`. Several choices add up.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run these suites; `--all --list` has their names
    suites: Vec<String>,
    /// Run the second part of `.ci/run`: real clients, crash sites, the upgrade and the other linters
    #[arg(long)]
    ci: bool,
    /// Run the long suites that the changes since a commit can break; by default since the upstream branch
    #[arg(long, value_name = "COMMIT")]
    #[expect(clippy::option_option, reason = "clap's type for an option whose value may be left out")]
    changed: Option<Option<String>>,
    /// Run the suites of `--ci`, and all that `--changed` can choose
    #[arg(long)]
    slow: bool,
    /// Run every suite but those of `cargo xtask release`; takes many hours
    #[arg(long)]
    all: bool,
    /// Leave out the suites that have passed on the same source files
    #[arg(long)]
    resume: bool,
    /// Leave out the suites that need root
    #[arg(long)]
    without_root: bool,
    /// Only print the chosen suites, and check that this machine can run them
    #[arg(long, conflicts_with = "no_run")]
    list: bool,
    /// Only install and build what the chosen suites need
    #[arg(long)]
    no_run: bool,
}

/// Runs the chosen suites. A failed one does not keep the others from running.
pub(crate) async fn run(root: PathBuf, options: Options) -> anyhow::Result<ExitCode> {
    let mut chosen = choose(&root, &options)?;
    for suite in chosen.extract_if(.., |suite| suite.needs_root && options.without_root) {
        say(&format!("  {:<24} {:<8} left out: it needs root", suite.name, suite.tier));
    }
    if options.list {
        for suite in &chosen {
            let rights = if suite.needs_root { "needs root" } else { "" };
            say(format!("  {:<24} {:<8} {rights}", suite.name, suite.tier).trim_end());
        }
    }
    check_machine(&chosen)?;

    if options.no_run {
        runner::prepare(&root, &chosen).await?;
    }
    if options.list || options.no_run {
        return Ok(ExitCode::SUCCESS);
    }

    let mut journal = Journal::new();
    // Only the gate knows that the packages are those of the source, so only its own runs of its suites count.
    for suite in chosen.iter().filter(|suite| suite.tier != Tier::Release) {
        match Entry::open(&root, suite) {
            Ok(entry) => journal.extend([(suite.name, entry)]),
            Err(error) if options.resume => return Err(error),
            // The quick tier also runs in a copy of the source without git.
            Err(_) => {}
        }
    }
    run_suites(&root, &chosen, &journal, options.resume).await
}

/// Runs suites, and prints their table. With `resumes`, those that have passed on the same inputs are left out.
async fn run_suites(
    root: &Path,
    suites: &[&'static Suite],
    journal: &Journal<'_>,
    resumes: bool,
) -> anyhow::Result<ExitCode> {
    let begin = Instant::now();
    let earlier = |suite: &Suite| journal.get(suite.name)?.passed();
    let open: Vec<&Suite> = suites.iter().copied().filter(|suite| !resumes || earlier(suite).is_none()).collect();
    let outcomes = runner::run(root, &open, journal).await?;

    let sum = print_table(suites, &outcomes, earlier);
    say(&format!("\nThis run took {} s, with its builds. Suites run side by side.", begin.elapsed().as_secs()));
    say(&format!("{} passed, {} failed", sum.passed, sum.failed));
    Ok(if sum.failed > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Builds for a long run with the profile of the tests.
pub(crate) fn build(root: &Path, build: Build) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(build.run(root)).map(drop)
}

/// The suites of these options, in the order of the list.
fn choose(root: &Path, options: &Options) -> anyhow::Result<Vec<&'static Suite>> {
    let mut names: BTreeSet<&str> = BTreeSet::new();
    for name in &options.suites {
        names.insert(suite::named(name)?.name);
    }
    if let Some(commit) = &options.changed {
        names.extend(changed::choose(root, commit.as_deref())?.iter().map(|suite| suite.name));
    }
    let has_choice = options.ci || options.slow || options.changed.is_some() || !options.suites.is_empty();
    let is_chosen = |suite: &&Suite| {
        let has_tier = match suite.tier {
            Tier::Quick => !has_choice,
            Tier::Ci => options.ci || options.slow,
            Tier::Changed => options.slow,
            Tier::Long => false,
            // Only the gate builds their program.
            Tier::Release => return names.contains(suite.name),
        };
        options.all || has_tier || names.contains(suite.name)
    };
    Ok(SUITES.iter().filter(is_chosen).collect())
}

/// Fails with everything that this machine lacks for the suites.
fn check_machine(suites: &[&Suite]) -> anyhow::Result<()> {
    let mut users: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for suite in suites {
        let mut programs: BTreeSet<&str> = suite.programs.iter().copied().collect();
        programs.extend(suite.tools.iter().flat_map(|tool| tool.programs()));
        if !suite.builds.is_empty() {
            programs.extend(["cc", "clippy-driver"]);
        }
        for program in programs.into_iter().filter(|program| !machine::has_program(program)) {
            users.entry(program).or_default().push(suite.name);
        }
    }
    let mut problems: Vec<String> = Vec::new();
    for (program, suites) in users {
        problems.push(format!("  {program} is not on the PATH. These suites need it: {}", suites.join(", ")));
    }
    let as_root: Vec<&str> = suites.iter().filter(|suite| suite.needs_root).map(|suite| suite.name).collect();
    if !as_root.is_empty() && !rustix::process::geteuid().is_root() {
        problems.push(format!("  These suites need root: {}. Run as root, or add --without-root", as_root.join(", ")));
    }
    ensure!(
        problems.is_empty(),
        "this machine cannot run all chosen suites (see contributing/testing.md):\n{}",
        problems.join("\n")
    );
    Ok(())
}

/// Prints a row for each suite and a sum for each tier, and returns the sum of all.
fn print_table(
    suites: &[&Suite],
    outcomes: &BTreeMap<&str, Outcome>,
    earlier: impl Fn(&Suite) -> Option<Outcome>,
) -> Count {
    say(&format!("\n  {:<24} {:<8} {:>8} {:>7} {:>7}", "suite", "tier", "seconds", "passed", "failed"));
    let mut tiers: BTreeMap<Tier, Count> = BTreeMap::new();
    for suite in suites {
        let now = outcomes.get(suite.name).copied();
        let Outcome { count, took } = now.or_else(|| earlier(suite)).expect("each suite has run, now or earlier");
        let Count { passed, failed } = count;
        let verdict = match now {
            _ if failed > 0 => "FAILED",
            Some(_) => "ok",
            None => "ok in an earlier run",
        };
        say(&format!(
            "  {:<24} {:<8} {:>8} {passed:>7} {failed:>7}   {verdict}",
            suite.name,
            suite.tier,
            took.as_secs()
        ));
        tiers.entry(suite.tier).or_default().add(count);
    }
    let mut sum = Count::default();
    for (tier, count) in tiers {
        say(&format!("  {:<24} {tier:<8} {:>8} {:>7} {:>7}", "sum", "", count.passed, count.failed));
        sum.add(count);
    }
    sum
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::suite::Tier::{self, Changed, Ci, Long, Quick};
    use super::{Options, SUITES, choose};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }

    fn names(words: &str) -> anyhow::Result<Vec<&'static str>> {
        let options = Line::parse_from(["test"].into_iter().chain(words.split_whitespace())).options;
        Ok(choose(&crate::root(), &options)?.iter().map(|suite| suite.name).collect())
    }

    fn of(tiers: &[Tier]) -> Vec<&'static str> {
        SUITES.iter().filter(|suite| tiers.contains(&suite.tier)).map(|suite| suite.name).collect()
    }

    #[test]
    fn options_choose_their_tiers() {
        assert_eq!(names("").unwrap(), of(&[Quick]));
        assert_eq!(names("--ci").unwrap(), of(&[Ci]));
        assert_eq!(names("--slow").unwrap(), of(&[Ci, Changed]));
        assert_eq!(names("--all").unwrap(), of(&[Quick, Ci, Changed, Long]));
        assert_eq!(names("kit tidy").unwrap(), ["tidy", "kit"]);
        assert!(names("kti").unwrap_err().to_string().starts_with("unknown suite kti"));
    }
}
