//! Runs suites side by side. Each waits for its own tools and builds, and then for a free slot.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures_util::future::{join_all, try_join_all};
use tokio::sync::{Mutex, OnceCell, Semaphore};

use super::build::{self, Build, Built, Program};
use super::count::Count;
use super::journal::{Journal, Outcome};
use super::step::{self, Step};
use super::suite::{Form, Job, Suite, Tier, Work, suite_of, test_path};
use crate::pinned::{self, Tool};
use crate::screen::{Turns, complain, in_turns, say};
use crate::{cargo, long, package, seed};

/// The number of programs that run at a time, and of tests in each. Most tests wait for timers, so these exceed the cores.
const SLOTS: usize = 3;
const TEST_THREADS: &str = "4";

/// Most suites of a release start several Java programs.
const RELEASE_SLOTS: usize = 2;

/// The program of the tests with real clients. Each of them starts several processes, so only one suite runs it at a time.
const CLUSTER_TESTS: &str = "crates/testing/e2e/tests/cluster/main.rs";

const SIMULATED_SECONDS: &str = "60";

/// The result of an installation or a build, for all suites that need it.
type Shared<T> = OnceCell<Result<T, String>>;

struct Runner<'a> {
    root: &'a Path,
    /// The folder of the programs that Cargo builds.
    binaries: PathBuf,
    /// The path of this program. The kernel no longer tells it once another command has rebuilt the file.
    xtask: PathBuf,
    turns: Turns,
    tools: BTreeMap<Tool, Shared<()>>,
    builds: BTreeMap<Build, Shared<Built>>,
    /// Cargo builds one thing at a time.
    cargo: Mutex<()>,
    cluster_tests: Mutex<()>,
    slots: Semaphore,
}

/// Runs the suites, notes each end in its entry of the journal, and returns the outcomes by name.
pub(super) async fn run(
    root: &Path,
    jobs: &[Job],
    journal: &Journal<'_>,
) -> anyhow::Result<BTreeMap<&'static str, Outcome>> {
    in_turns(async |turns| {
        let runner = Runner::new(root, jobs, turns)?;
        let run = async |job: &Job| {
            let outcome = runner.outcome(job).await;
            if let Some(entry) = journal.get(job.name) {
                entry.note(outcome)?;
            }
            anyhow::Ok((job.name, outcome))
        };
        let together = try_join_all(jobs.iter().filter(|job| !job.is_alone()).map(&run));
        let mut outcomes = BTreeMap::from_iter(together.await?);
        for job in jobs.iter().filter(|job| job.is_alone()) {
            outcomes.extend([run(job).await?]);
        }
        Ok(outcomes)
    })
    .await
}

/// Installs and builds what the suites need.
pub(super) async fn prepare(root: &Path, jobs: &[Job]) -> anyhow::Result<()> {
    in_turns(async |turns| {
        let runner = Runner::new(root, jobs, turns)?;
        join_all(jobs.iter().map(|job| runner.prepare(job))).await.into_iter().try_for_each(|built| built.map(drop))
    })
    .await
}

impl<'a> Runner<'a> {
    fn new(root: &'a Path, jobs: &[Job], turns: Turns) -> anyhow::Result<Runner<'a>> {
        let tools = jobs.iter().flat_map(|job| job.suite.tools);
        let builds = jobs.iter().flat_map(Job::builds);
        Ok(Runner {
            root,
            binaries: cargo::programs(root, "test")?,
            xtask: std::env::current_exe().context("this program does not know its path")?,
            turns,
            tools: tools.map(|tool| (*tool, OnceCell::new())).collect(),
            builds: builds.map(|build| (*build, OnceCell::new())).collect(),
            cargo: Mutex::new(()),
            cluster_tests: Mutex::new(()),
            slots: Semaphore::new(if jobs.iter().any(|job| job.form == Form::Short(Tier::Release)) {
                RELEASE_SLOTS
            } else {
                SLOTS
            }),
        })
    }

    /// Runs a suite. An error counts as one failed test.
    async fn outcome(&self, job: &Job) -> Outcome {
        let took = RefCell::new(Duration::ZERO);
        let count = match self.work(job, &took).await {
            Ok(count) => count,
            Err(error) => {
                self.turns.take(async { complain(&format!("\n{}: error: {error:#}", job.name)) }).await;
                Count { passed: 0, failed: 1 }
            }
        };
        Outcome { count, took: took.take() }
    }

    async fn work(&self, job: &Job, took: &RefCell<Duration>) -> anyhow::Result<Count> {
        let built = self.prepare(job).await?;
        let step = match job.work {
            Work::Tests(_) => return self.tests(job.suite, &built, took).await,
            Work::Clippy => {
                return Ok(Count::default().settled(built.iter().all(|built| built.warnings.is_empty()), false));
            }
            Work::Format => step::cargo(&["fmt", "--all", "--", "--check", "-l"]),
            Work::DocumentationTests => build::documentation_tests(self.root),
            Work::Simulation(seeds) => {
                let arguments = ["--seeds", &seeds.to_string(), "--simulate", SIMULATED_SECONDS, "--jobs", "2"];
                step::command(&self.binaries.join("conclave-sim"), &arguments)
            }
            Work::Command(words) => self.command(job, words),
        };
        self.step(&format!("{}: {}", job.name, step.shown()), step, self.root, took).await
    }

    fn command(&self, job: &Job, words: &str) -> Step {
        let command = step::command(&self.xtask, &words.split(' ').collect::<Vec<_>>());
        let server = if job.is_packaged { self.root.join(package::PROGRAM) } else { self.binaries.join("conclave") };
        match job.form {
            Form::Short(_) => {
                command.with(long::PROFILE, "test").with("CONCLAVE_BINARY", server).with(seed::VARIABLE, seed::fixed())
            }
            // Beside a given server, the clients would not be optimised.
            Form::Full if job.is_packaged => command.with(long::PROFILE, "release").with("CONCLAVE_BINARY", server),
            Form::Full => command,
        }
    }

    /// Waits for the tools and builds of a suite.
    async fn prepare(&self, job: &Job) -> anyhow::Result<Vec<&Built>> {
        // Other suites wait for the same work, so an error of one part cancels no other.
        let builds = join_all(job.builds().iter().map(|build| self.built(*build)));
        let tools = join_all(job.suite.tools.iter().map(|tool| self.installed(*tool)));
        let (builds, tools) = tokio::join!(builds, tools);
        tools.into_iter().collect::<anyhow::Result<()>>()?;
        builds.into_iter().collect()
    }

    async fn installed(&self, tool: Tool) -> anyhow::Result<()> {
        let install = async || {
            let root = self.root.to_owned();
            let installed = tokio::task::spawn_blocking(move || tool.install(&root)).await;
            installed
                .map_err(anyhow::Error::from)
                .flatten()
                .map_err(|error| format!("cannot install {tool:?}: {error:#}"))
        };
        self.tools[&tool].get_or_init(install).await.clone().map_err(anyhow::Error::msg)
    }

    async fn built(&self, build: Build) -> anyhow::Result<&Built> {
        // Both builds write the server's file. The full one has all tests of the plain one, so a run needs only one of them.
        let build = if build == Build::Plain && self.builds.contains_key(&Build::Full) { Build::Full } else { build };
        let run = async || {
            let _cargo = self.cargo.lock().await;
            let begin = Instant::now();
            let run = async {
                let built = build.run(self.root).await;
                say(&format!("build: {} s", begin.elapsed().as_secs()));
                built
            };
            // Its lines wait for their turn, so that a long build does not hold back those of the tests beside it.
            let built = if matches!(build, Build::Plain | Build::Full) {
                self.turns.take(run).await
            } else {
                self.turns.take_last(run).await
            };
            built.map_err(|error| format!("{error:#}"))
        };
        self.builds[&build].get_or_init(run).await.as_ref().map_err(|error| anyhow::Error::msg(error.clone()))
    }

    /// Runs the tests of a suite in all programs that have some.
    async fn tests(&self, suite: &Suite, built: &[&Built], took: &RefCell<Duration>) -> anyhow::Result<Count> {
        let mut unused: BTreeSet<&str> = suite.prefixes().iter().copied().collect();
        let mut runs = Vec::new();
        for program in built.iter().flat_map(|built| &built.programs).filter(|program| may_have(program, suite)) {
            let mut names = Vec::new();
            for name in list(program).await? {
                let path = test_path(&program.source, &name);
                let (owner, prefix) =
                    suite_of(&path).with_context(|| format!("the test {path} belongs to no suite"))?;
                if owner.name == suite.name {
                    unused.remove(prefix);
                    names.push(name);
                }
            }
            if !names.is_empty() {
                runs.push(self.run_program(suite, program, names, took));
            }
        }
        ensure!(unused.is_empty(), "no test matches {unused:?}: correct xtask/src/test/suites.rs");
        let mut sum = Count::default();
        for count in join_all(runs).await {
            sum.add(count?);
        }
        Ok(sum)
    }

    async fn run_program(
        &self,
        suite: &Suite,
        program: &Program,
        names: Vec<String>,
        took: &RefCell<Duration>,
    ) -> anyhow::Result<Count> {
        let mut step = step::command(&program.path, &["--test-threads", TEST_THREADS, "--exact"]).counted();
        let mut _cluster_tests = None;
        if program.source == CLUSTER_TESTS {
            _cluster_tests = Some(self.cluster_tests.lock().await);
            step = step.with("CONCLAVE_BINARY", self.binaries.join("conclave"));
        } else {
            step = step.and(&["--quiet"]);
        }
        let step = step.and(&names);
        self.step(&format!("{}: {}", suite.name, program.source), step, &program.folder, took).await
    }

    /// Runs a command when a slot is free, and adds its time to `took`.
    async fn step(&self, title: &str, step: Step, folder: &Path, took: &RefCell<Duration>) -> anyhow::Result<Count> {
        let _slot = self.slots.acquire().await?;
        let step = step.with("PATH", pinned::search_path(self.root)?);
        let begin = Instant::now();
        let run = async {
            say(&format!("\n{title}"));
            step.run(folder).await
        };
        let count = self.turns.take(run).await;
        *took.borrow_mut() += begin.elapsed();
        count
    }
}

fn may_have(program: &Program, suite: &Suite) -> bool {
    let tests = test_path(&program.source, "");
    suite.prefixes().iter().any(|prefix| prefix.starts_with(&tests) || tests.starts_with(prefix))
}

/// The names of a program's tests.
async fn list(program: &Program) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    let list = step::command(&program.path, &["--list", "--format", "terse"]);
    let listed = list.run_to(&program.folder, |line| names.extend(line.strip_suffix(": test").map(str::to_owned)));
    ensure!(listed.await?, "{} failed", list.shown());
    Ok(names)
}
