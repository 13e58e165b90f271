//! `cargo xtask test`: installs what is missing, then the checks and tests, and a table of how long each took. With `--slow` it runs
//! the other tests of the same build.
//!
//! All tests are built once, beside the installation of the real clients. Then two suites run side by side: the tests with real clients,
//! which mostly wait, and all others.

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

use crate::pinned;
use crate::screen::{Turns, in_turns, say};
use count::Count;
use programs::Program;
pub(crate) use slow::Selection;
use step::Step;

/// The seeds that an ordinary and a slow run simulate, and the simulated seconds of each.
const SEEDS: [&str; 2] = ["10", "100"];
const SECONDS: &str = "60";

/// The program of the tests with real clients, and how many of its tests run at a time. Each has an ensemble of its own.
const CLUSTER_TESTS: &str = "cluster";
const CLUSTER_TEST_THREADS: &str = "4";

/// What one part came to.
struct Part {
    title: &'static str,
    took: Duration,
    count: Count,
}

/// One run of the command.
struct Run<'a> {
    root: &'a Path,
    selection: Selection,
    turns: Turns,
    parts: RefCell<Vec<Part>>,
}

/// Runs these tests. What fails does not keep the rest from running, except for what nothing can run without.
pub(crate) async fn run(root: PathBuf, selection: Selection) -> anyhow::Result<ExitCode> {
    let begin = Instant::now();
    let parts = in_turns(async |turns| {
        let run = Run { root: &root, selection, turns, parts: RefCell::default() };
        run.everything().await?;
        anyhow::Ok(run.parts.into_inner())
    });
    Ok(close(&parts.await?, begin.elapsed()))
}

impl Run<'_> {
    async fn everything(&self) -> anyhow::Result<()> {
        install::packages_named(&install::BUILT_WITH).await?;
        let (clients, programs) = tokio::try_join!(self.clients(), self.programs())?;
        let (cluster_tests, programs): (Vec<Program>, _) =
            programs.into_iter().partition(|program| program.name == CLUSTER_TESTS);
        let cluster_tests = cluster_tests.first().context("the tests with real clients were not built")?;
        let selected = self.selection.arguments(CLUSTER_TESTS).context("no test with real clients is selected")?;
        let shared = [selected, slow::ALONE.iter().flat_map(|(_, tests)| ["--skip", tests]).collect()].concat();
        let shared = self.cluster_tests("real clients, real kills", cluster_tests, &shared, &clients);
        tokio::try_join!(self.others(&programs), shared)?;
        if self.selection == Selection::Slow {
            for (title, tests) in slow::ALONE {
                self.cluster_tests(title, cluster_tests, &[tests], &clients).await?;
            }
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
            let kafka = async { tokio::task::spawn_blocking(move || pinned::kafka(&root)).await? };
            let (python, go, rocketmq) =
                (install::python(self.root), install::go(self.root), install::rocketmq(self.root));
            let nacos = install::nacos_python(self.root);
            let (python, go, kafka, (), _) = tokio::try_join!(python, go, kafka, rocketmq, nacos)?;
            if self.selection == Selection::Slow {
                let (root, programs) = (self.root.to_owned(), go.clone());
                tokio::task::spawn_blocking(move || pinned::placement::build_go_worker(&root, &programs)).await??;
            }
            clients = Some([python, go, kafka]);
            Ok(Count::default())
        };
        self.part("install", install).await?;
        clients.context("nothing was installed")
    }

    /// The quick checks, which often fail, then the build of all tests.
    async fn programs(&self) -> anyhow::Result<Vec<Program>> {
        self.step(step::cargo(&["fmt", "--all", "--", "--check", "-l"]).titled("format")).await?;
        self.step(step::cargo(&["xtask", "tidy"]).titled("tidy")).await?;
        let mut programs = Vec::new();
        let build = async {
            let lints;
            (programs, lints) = programs::built(self.root).await?;
            Ok(lints)
        };
        self.part("build and lint", build).await?;
        Ok(programs)
    }

    /// All tests without real clients, one after another.
    async fn others(&self, programs: &[Program]) -> anyhow::Result<()> {
        self.tests(programs).await?;
        let (step, seeds) = match self.selection {
            Selection::Ordinary => {
                (programs::cargo_test(&["--doc"]).counted().titled("examples in the docs"), SEEDS[0])
            }
            Selection::Slow => {
                (step::cargo(&["xtask", "mutants", "--scripts"]).titled("known bugs, put back"), SEEDS[1])
            }
        };
        self.step(step).await?;
        if self.selection == Selection::Slow {
            self.step(step::cargo(&["xtask", "lint"]).titled("lints of other languages")).await?;
        }
        let simulator = self.root.join("target/debug/conclave-sim");
        self.step(step::command(&simulator, &["--seeds", seeds, "--simulate", SECONDS]).titled("simulation")).await
    }

    async fn tests(&self, programs: &[Program]) -> anyhow::Result<()> {
        let tests = async {
            let mut sum = Count::default();
            for program in programs {
                let Some(selected) = self.selection.arguments(&program.name) else { continue };
                let step = step::command(&program.path, &["--quiet"]).and(&selected).counted();
                say(&format!("\ntests of {}: {}", program.name, step.shown()));
                sum.add(step.run(&program.folder).await?);
            }
            Ok(sum)
        };
        self.part("unit and script tests", tests).await
    }

    async fn cluster_tests(
        &self,
        title: &'static str,
        program: &Program,
        selected: &[&str],
        [python, go, kafka]: &[PathBuf; 3],
    ) -> anyhow::Result<()> {
        let cluster_tests =
            step::command(&program.path, &["--test-threads", CLUSTER_TEST_THREADS]).and(selected).counted();
        let binary = self.root.join("target/debug/conclave");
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
