//! `cargo xtask test`: chooses suites, checks that the machine can run them, runs them, and prints one table.
//!
//! | module | job |
//! |---|---|
//! | [`suites`], [`suite`] | the list of all suites with their forms, and the suite of each test |
//! | [`build`] | Cargo's builds, with Clippy |
//! | [`runner`] | installs, builds and runs suites side by side |
//! | [`journal`] | outcomes for `--resume` and the gate |
//! | [`gate`] | `cargo xtask release` |
//! | [`rotation`], [`record`] | `cargo xtask long-runs`, and its committed results |
//! | [`step`], [`count`] | one command, and its numbers of tests |

mod build;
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

use crate::screen::say;
use crate::{machine, package};
pub(crate) use build::Build;
use count::Count;
use journal::{Entry, Journal, Outcome};
use suite::{Form, Job, Tier, Work};
use suites::SUITES;

/// The options of `cargo xtask test`. Several choices add up.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run these suites, each in its shortest form; `--all --list` has their names
    suites: Vec<String>,
    /// Run the second part of `.ci/run`: real clients, crash sites, the upgrade and the other linters
    #[arg(long)]
    ci: bool,
    /// Run the suites of `--ci`, and the Rust tests that otherwise only take turns
    #[arg(long)]
    slow: bool,
    /// Run every suite, as if it were named; takes many hours
    #[arg(long)]
    all: bool,
    /// Run the full forms of the named suites, or named parts of them. Only `cargo xtask long-runs` records a run
    #[arg(long)]
    full: bool,
    /// Give the commands that start members the program of the last package, as the gate and the turns do
    #[arg(long, conflicts_with_all = ["ci", "slow", "all"], requires = "suites")]
    packaged: bool,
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
    let mut chosen = choose(&options)?;
    for job in chosen.extract_if(.., |job| job.suite.needs_root && options.without_root) {
        say(&format!("  {:<24} {:<8} left out: it needs root", job.name, job.form));
    }
    if options.list {
        for job in &chosen {
            let rights = if job.suite.needs_root { "needs root" } else { "" };
            say(format!("  {:<24} {:<8} {rights}", job.name, job.form).trim_end());
        }
    }
    check_machine(&chosen)?;
    ensure!(
        !options.packaged || root.join(package::PROGRAM).exists(),
        "{} is missing: `cargo xtask package static` builds it",
        package::PROGRAM
    );

    if options.no_run {
        runner::prepare(&root, &chosen).await?;
    }
    if options.list || options.no_run {
        return Ok(ExitCode::SUCCESS);
    }

    let mut journal = Journal::new();
    // Only the gate knows that the packages are those of the source, so only its own runs on them count.
    for job in chosen.iter().filter(|job| !job.is_packaged) {
        match Entry::open(&root, *job) {
            Ok(entry) => journal.extend([(job.name, entry)]),
            Err(error) if options.resume => return Err(error),
            // The quick tier also runs in a copy of the source without git.
            Err(_) => {}
        }
    }
    run_jobs(&root, &chosen, &journal, options.resume).await
}

/// Runs jobs, and prints their table. With `resumes`, those that have passed on the same inputs are left out.
async fn run_jobs(root: &Path, jobs: &[Job], journal: &Journal<'_>, resumes: bool) -> anyhow::Result<ExitCode> {
    let begin = Instant::now();
    let earlier = |job: &Job| journal.get(job.name)?.passed();
    let open: Vec<Job> = jobs.iter().copied().filter(|job| !resumes || earlier(job).is_none()).collect();
    let outcomes = runner::run(root, &open, journal).await?;

    let sum = print_table(jobs, &outcomes, earlier);
    say(&format!("\nThis run took {} s, with its builds. Suites run side by side.", begin.elapsed().as_secs()));
    say(&format!("{} passed, {} failed", sum.passed, sum.failed));
    Ok(if sum.failed > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Builds for a long run with the profile of the tests.
pub(crate) fn build(root: &Path, build: Build) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(build.run(root)).map(drop)
}

/// The jobs of these options, in the order of the list. Each suite runs in one form.
fn choose(options: &Options) -> anyhow::Result<Vec<Job>> {
    for name in &options.suites {
        if options.full {
            suite::full_jobs_named(name)?;
        } else {
            suite::named(name)?;
        }
    }
    let is_named = |name: &str| options.all || options.suites.iter().any(|named| named == name);
    let has_ci = options.ci || options.slow;
    let has_names = options.all || !options.suites.is_empty();
    ensure!(has_names || !options.full, "--full needs the names of suites, or --all");

    let mut chosen = Vec::new();
    for suite in SUITES {
        let full = suite.full_jobs();
        let shortest = [Tier::Quick, Tier::Ci, Tier::Release].into_iter().find_map(|tier| suite.short_job(tier));
        let is_slow_test = |job: &Job| options.slow && matches!(job.work, Work::Tests(_));
        let is_wanted = |job: &Job| is_named(suite.name) || is_named(job.name) || is_slow_test(job);
        if (options.full || shortest.is_none()) && full.iter().any(is_wanted) {
            chosen.extend(full.into_iter().filter(is_wanted));
        } else if has_ci && let Some(job) = suite.short_job(Tier::Ci) {
            chosen.push(job);
        } else if is_named(suite.name) && !options.full {
            chosen.extend(shortest);
        } else if !has_ci && !has_names {
            chosen.extend(suite.short_job(Tier::Quick));
        }
    }
    Ok(chosen.into_iter().map(|job| Job { is_packaged: options.packaged, ..job }).collect())
}

/// Fails with everything that this machine lacks for the jobs.
fn check_machine(jobs: &[Job]) -> anyhow::Result<()> {
    let mut users: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for job in jobs {
        let mut programs: BTreeSet<&str> = job.suite.programs.iter().copied().collect();
        programs.extend(job.suite.tools.iter().flat_map(|tool| tool.programs()));
        if !job.builds().is_empty() {
            programs.extend(["cc", "clippy-driver"]);
        }
        for program in programs.into_iter().filter(|program| !machine::has_program(program)) {
            users.entry(program).or_default().push(job.name);
        }
    }
    let mut problems: Vec<String> = Vec::new();
    for (program, suites) in users {
        problems.push(format!("  {program} is not on the PATH. These suites need it: {}", suites.join(", ")));
    }
    let as_root: Vec<&str> = jobs.iter().filter(|job| job.suite.needs_root).map(|job| job.name).collect();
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

/// Prints a row for each job and a sum for each form, and returns the sum of all.
fn print_table(jobs: &[Job], outcomes: &BTreeMap<&str, Outcome>, earlier: impl Fn(&Job) -> Option<Outcome>) -> Count {
    say(&format!("\n  {:<24} {:<8} {:>8} {:>7} {:>7}", "suite", "form", "seconds", "passed", "failed"));
    let mut forms: BTreeMap<Form, Count> = BTreeMap::new();
    for job in jobs {
        let now = outcomes.get(job.name).copied();
        let Outcome { count, took } = now.or_else(|| earlier(job)).expect("each job has run, now or earlier");
        let Count { passed, failed } = count;
        let verdict = match now {
            _ if failed > 0 => "FAILED",
            Some(_) => "ok",
            None => "ok in an earlier run",
        };
        say(&format!("  {:<24} {:<8} {:>8} {passed:>7} {failed:>7}   {verdict}", job.name, job.form, took.as_secs()));
        forms.entry(job.form).or_default().add(count);
    }
    let mut sum = Count::default();
    for (form, count) in forms {
        say(&format!("  {:<24} {form:<8} {:>8} {:>7} {:>7}", "sum", "", count.passed, count.failed));
        sum.add(count);
    }
    sum
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{Options, SUITES, Tier, choose};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }

    fn chosen(words: &str) -> anyhow::Result<Vec<String>> {
        let options = Line::parse_from(["test"].into_iter().chain(words.split_whitespace())).options;
        Ok(choose(&options)?.iter().map(|job| format!("{} {}", job.name, job.form)).collect())
    }

    fn of(tier: Tier) -> Vec<String> {
        let jobs = SUITES.iter().filter_map(|suite| suite.short_job(tier));
        jobs.map(|job| format!("{} {}", job.name, job.form)).collect()
    }

    #[test]
    fn options_choose_their_tiers() {
        assert_eq!(chosen("").unwrap(), of(Tier::Quick));
        assert_eq!(chosen("--ci").unwrap(), of(Tier::Ci));
        let slow = chosen("--slow").unwrap();
        assert!(slow.starts_with(&of(Tier::Ci)) && slow.contains(&"console full".to_owned()), "{slow:?}");
        assert!(!slow.contains(&"chart full".to_owned()));
        assert_eq!(chosen("--all").unwrap().len(), SUITES.len());
    }

    #[test]
    fn a_name_chooses_the_shortest_form_unless_the_full_one_is_asked_for() {
        assert_eq!(chosen("chart soak kit tidy").unwrap(), ["tidy quick", "kit ci", "soak release", "chart full"]);
        assert_eq!(chosen("--ci simulation").unwrap(), of(Tier::Ci));
        assert_eq!(
            chosen("--full brokers faults-etcd simulation").unwrap(),
            ["simulation full", "brokers-kafka full", "brokers-rocketmq full", "faults-etcd full"]
        );
        assert!(chosen("kti").unwrap_err().to_string().starts_with("unknown suite kti"));
        assert!(chosen("--full kit").unwrap_err().to_string().starts_with("no suite kit has a full form"));
        assert!(chosen("--full").is_err());
    }
}
