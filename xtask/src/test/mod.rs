//! `cargo xtask test`: installs what is missing, then the checks and tests, and a table of how long each took. With `--slow` it runs
//! the other tests of the same build.
//!
//! The tests with real clients mostly wait. So they are built first, beside the installation of the clients, and run while all other
//! tests are built and run.

mod count;
pub(crate) mod install;
mod programs;
mod slow;
mod step;

use std::cell::RefCell;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context as _;

use crate::screen::{Turns, in_turns, say};
use crate::{cargo, lint, long, pinned};
use count::Count;
use programs::{Program, Targets};
pub(crate) use slow::Selection;
use step::Step;

/// The seeds that an ordinary and a slow run simulate, and the simulated seconds of each.
const SEEDS: [&str; 2] = ["10", "100"];
const SECONDS: &str = "60";

/// The program of the tests with real clients.
const CLUSTER_TESTS: &str = "e2e/cluster";

/// How many tests of one program run at a time. Most of them wait for timers, so these are more than a small machine has cores.
const TEST_THREADS: &str = "4";
const ORDINARY_CLUSTER_TEST_THREADS: &str = "6";

/// What one part came to.
struct Part {
    title: &'static str,
    took: Duration,
    count: Count,
}

/// One run of the command.
struct Run<'a> {
    root: &'a Path,
    /// The folder of the programs that Cargo builds.
    binaries: PathBuf,
    selection: Selection,
    turns: Turns,
    parts: RefCell<Vec<Part>>,
}

/// Runs these tests. What fails does not keep the rest from running, except for what nothing can run without.
pub(crate) async fn run(root: PathBuf, selection: Selection) -> anyhow::Result<ExitCode> {
    let begin = Instant::now();
    let parts = in_turns(async |turns| {
        let run =
            Run { root: &root, binaries: cargo::programs(&root, "test")?, selection, turns, parts: RefCell::default() };
        run.everything().await?;
        anyhow::Ok(run.parts.into_inner())
    });
    Ok(close(&parts.await?, begin.elapsed()))
}

/// Builds the server and the long runs as the slow tests do.
pub(crate) fn build_everything(root: &Path) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(programs::built(root, Targets::Everything)).map(drop)
}

impl Run<'_> {
    async fn everything(&self) -> anyhow::Result<()> {
        install::packages_named(&install::BUILT_WITH).await?;
        let builds = async {
            let program = self.first_build().await?;
            // After an ordinary run, the first build has nothing to do. The next one keeps the cores busy during the installation.
            let others = match self.selection {
                Selection::Ordinary => Vec::new(),
                Selection::Slow => self.build("build and lint: long runs", Targets::Everything).await?,
            };
            Ok((program, others))
        };
        let (clients, (program, others)) = tokio::try_join!(self.clients(), builds)?;
        let selected = self.selection.arguments(CLUSTER_TESTS).context("no test with real clients is selected")?;
        let shared = [selected, slow::ALONE.iter().flat_map(|(_, tests)| ["--skip", tests]).collect()].concat();
        let shared = self.cluster_tests("real clients, real kills", &program, &shared, &clients);
        if self.selection == Selection::Ordinary {
            return tokio::try_join!(self.ordinary_tests(), shared).map(drop);
        }
        tokio::try_join!(self.slow_tests(others), shared)?;
        self.commands().await?;
        for (title, tests) in slow::ALONE {
            self.cluster_tests(title, &program, &[tests], &clients).await?;
        }
        Ok(())
    }

    /// Installs the real clients: the Python interpreter, the folder of Go programs that use them, and the jars of Kafka and
    /// RocketMQ.
    async fn clients(&self) -> anyhow::Result<[PathBuf; 3]> {
        let mut clients = None;
        let install = async {
            say("\ninstall: what the tests need and is missing");
            install::packages().await?;
            let root = self.root.to_owned();
            let jars = move || pinned::rocketmq_servers(&root).and_then(|_| pinned::kafka(&root));
            let kafka = async { tokio::task::spawn_blocking(jars).await? };
            let (python, nacos) = (install::python(self.root), install::nacos_python(self.root));
            let (python, go, kafka, _) = tokio::try_join!(python, install::go(self.root), kafka, nacos)?;
            if self.selection == Selection::Slow {
                install::packages_named(&lint::PACKAGES).await?;
                install::kerberos(self.root).await?;
                let root = self.root.to_owned();
                tokio::task::spawn_blocking(move || pinned::helm(&root, 3).and_then(|_| pinned::helm(&root, 4)))
                    .await??;
                let root = self.root.to_owned();
                tokio::task::spawn_blocking(move || pinned::seaweedfs(&root)).await??;
                let (root, programs) = (self.root.to_owned(), go.clone());
                tokio::task::spawn_blocking(move || pinned::placement::build_go_workers(&root, &programs)).await??;
            }
            clients = Some([python, go, kafka]);
            Ok(Count::default())
        };
        self.part("install", install).await?;
        clients.context("nothing was installed")
    }

    /// The quick checks, which often fail, then the build of the tests with real clients.
    async fn first_build(&self) -> anyhow::Result<Program> {
        let format = self.step(step::cargo(&["fmt", "--all", "--", "--check", "-l"]).titled("format"));
        tokio::try_join!(format, self.step(xtask(&["tidy"]).titled("tidy")))?;
        let programs = self.build("build and lint: server", Targets::Cluster).await?;
        programs
            .into_iter()
            .find(|program| program.name == CLUSTER_TESTS)
            .context("the tests with real clients were not built")
    }

    async fn build(&self, title: &'static str, targets: Targets) -> anyhow::Result<Vec<Program>> {
        let mut programs = Vec::new();
        let build = async {
            let lints;
            (programs, lints) = programs::built(self.root, targets).await?;
            Ok(lints)
        };
        self.part(title, build).await?;
        Ok(programs)
    }

    /// The ordinary tests without real clients.
    async fn ordinary_tests(&self) -> anyhow::Result<()> {
        let programs = self.build("build and lint: tests", Targets::Ordinary).await?;
        let others = async {
            self.step(programs::documentation_tests().titled("examples in the docs")).await?;
            self.simulation(SEEDS[0]).await
        };
        tokio::try_join!(self.tests(programs), others).map(drop)
    }

    /// The slow tests without real clients.
    async fn slow_tests(&self, mut programs: Vec<Program>) -> anyhow::Result<()> {
        programs.extend(self.build("build and lint: model", Targets::Model).await?);
        self.tests(programs).await?;
        self.simulation(SEEDS[1]).await
    }

    /// The commands of the slow part, on the programs of this build.
    async fn commands(&self) -> anyhow::Result<()> {
        two_at_a_time(slow::COMMANDS, async |(title, arguments)| {
            let command =
                xtask(arguments).with(long::PROFILE, "test").with("CONCLAVE_BINARY", self.binaries.join("conclave"));
            self.step(command.titled(title)).await
        })
        .await
    }

    async fn simulation(&self, seeds: &str) -> anyhow::Result<()> {
        let arguments = ["--seeds", seeds, "--simulate", SECONDS, "--jobs", "2"];
        self.step(step::command(&self.binaries.join("conclave-sim"), &arguments).titled("simulation")).await
    }

    async fn tests(&self, mut programs: Vec<Program>) -> anyhow::Result<()> {
        programs.retain(|program| program.name != CLUSTER_TESTS);
        // Cargo's order differs from run to run.
        programs.sort_by(|one, other| one.name.cmp(&other.name));
        let (begin, sum) = (Instant::now(), RefCell::new(Count::default()));
        two_at_a_time(programs, async |program| {
            let Some(selected) = self.selection.arguments(&program.name) else { return Ok(()) };
            let step =
                step::command(&program.path, &["--quiet", "--test-threads", TEST_THREADS]).and(&selected).counted();
            let run = async {
                say(&format!("\ntests of {}: {}", program.name, step.shown()));
                step.run(&program.folder).await
            };
            let count = self.turns.take(run).await?;
            sum.borrow_mut().add(count);
            Ok(())
        })
        .await?;
        self.parts.borrow_mut().push(Part { title: "unit and script tests", took: begin.elapsed(), count: sum.take() });
        Ok(())
    }

    async fn cluster_tests(
        &self,
        title: &'static str,
        program: &Program,
        selected: &[&str],
        [python, go, kafka]: &[PathBuf; 3],
    ) -> anyhow::Result<()> {
        let threads = if self.selection == Selection::Slow { TEST_THREADS } else { ORDINARY_CLUSTER_TEST_THREADS };
        let cluster_tests = step::command(&program.path, &["--test-threads", threads]).and(selected).counted();
        let binary = self.binaries.join("conclave");
        let cluster_tests =
            cluster_tests.with("CONCLAVE_BINARY", binary).with("CONCLAVE_PYTHON", python).with("CONCLAVE_GO", go);
        let cluster_tests = cluster_tests.with("CONCLAVE_KAFKA", kafka);
        self.step(cluster_tests.titled(title)).await
    }

    async fn step(&self, step: Step) -> anyhow::Result<()> {
        let run = async {
            say(&format!("\n{}: {}", step.title, step.shown()));
            step.run(self.root).await
        };
        self.part(step.title, run).await
    }

    /// Shows what a part prints when its turn comes, and notes what it came to.
    async fn part(&self, title: &'static str, work: impl Future<Output = anyhow::Result<Count>>) -> anyhow::Result<()> {
        let begin = Instant::now();
        let count = self.turns.take(work).await?;
        self.parts.borrow_mut().push(Part { title, took: begin.elapsed(), count });
        Ok(())
    }
}

fn xtask(arguments: &[&str]) -> Step {
    step::cargo(&["xtask"]).and(arguments)
}

/// Does the work for each item, in their order.
async fn two_at_a_time<T>(
    items: impl IntoIterator<Item = T>,
    work: impl AsyncFn(T) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let items = RefCell::new(items.into_iter());
    let worker = async || {
        for item in std::iter::from_fn(|| items.borrow_mut().next()) {
            work(item).await?;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(worker(), worker()).map(drop)
}

/// Prints the table and the sum. Parts that ran side by side take longer than all together.
fn close(parts: &[Part], took: Duration) -> ExitCode {
    say("");
    let mut sum = Count::default();
    for Part { title, took, count } in parts {
        let verdict = if count.failed > 0 { "FAILED" } else { "ok" };
        let seconds = took.as_secs_f64();
        say(&format!(
            "  {title:<26} {seconds:>7.1} s   {:>5} passed {:>3} failed   {verdict}",
            count.passed, count.failed
        ));
        sum.add(*count);
    }
    say(&format!("  {:<26} {:>7.1} s", "all", took.as_secs_f64()));
    say(&format!("\n{} passed, {} failed", sum.passed, sum.failed));
    if sum.failed > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
