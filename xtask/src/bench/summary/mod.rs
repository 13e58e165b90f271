//! `cargo xtask bench summary`: runs a few benchmarks, and writes the first table of `docs/benchmarks.md` and its chart.
//!
//! It measures nothing itself. The output of each run stays in a file, so a single run can be repeated.

mod chart;
mod rows;
#[cfg(test)]
mod tests;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::{Context as _, ensure};

use crate::long;
use crate::screen::{complain, say};
use rows::{RUNS, Run, Summary};

const PAGE: &str = "docs/benchmarks.md";
const CHART: &str = "docs/benchmarks.svg";
const OUTPUTS: &str = "target/bench-summary";

/// The lines of the page between which the table stands.
const MARKS: [&str; 2] = ["<!-- begin of `cargo xtask bench summary` -->\n", "<!-- end of the generated part -->\n"];

/// The command line.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Measure only these runs, and take the saved outputs of the others
    #[arg(value_parser = RUNS.map(|run| run.name))]
    runs: Vec<String>,
    /// Measure nothing, and take the outputs in `target/bench-summary`
    #[arg(long, conflicts_with_all = ["runs", "program"])]
    saved: bool,
    /// An optimised `conclave-long-runs`; nothing is built or installed. Set `CONCLAVE_BINARY`, `CONCLAVE_ETCD`, `CONCLAVE_ZOOKEEPER` and
    /// `CONCLAVE_ROCKETMQ`
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

pub(super) fn run(root: &Path, options: &Options) -> anyhow::Result<ExitCode> {
    let outputs = root.join(OUTPUTS);
    if !options.saved {
        let is_named = std::env::var_os("CONCLAVE_BINARY").is_some();
        ensure!(is_named, "{PAGE} has the figures of a package: set CONCLAVE_BINARY={}", crate::package::PROGRAM);
        measure(root, options, &outputs)?;
    }
    let summary = Summary::read(&outputs)?;
    let table = summary.table()?;
    let chart = chart::draw(&summary)?;
    let page = fs::read_to_string(root.join(PAGE)).with_context(|| format!("cannot read {PAGE}"))?;
    let [before, _, after] = split(&page)?;
    let page = [before, MARKS[0], &table, MARKS[1], after].concat();
    for (path, text) in [(PAGE, page), (CHART, chart)] {
        fs::write(root.join(path), text).with_context(|| format!("cannot write {path}"))?;
    }
    say(&format!("{table}Wrote {PAGE} and {CHART}."));
    Ok(ExitCode::SUCCESS)
}

/// The page before, between and after the marks.
fn split(page: &str) -> anyhow::Result<[&str; 3]> {
    let missing = |mark: &str| format!("{PAGE} lacks the line {}", mark.trim_end());
    let (before, rest) = page.split_once(MARKS[0]).with_context(|| missing(MARKS[0]))?;
    let (table, after) = rest.split_once(MARKS[1]).with_context(|| missing(MARKS[1]))?;
    Ok([before, table, after])
}

/// All builds come before the first run. The other runs go on after a failure, because each takes up to minutes.
fn measure(root: &Path, options: &Options, outputs: &Path) -> anyhow::Result<()> {
    let wanted = RUNS.iter().filter(|run| options.runs.is_empty() || options.runs.iter().any(|name| name == run.name));
    let commands = wanted.map(|run| Ok((run, command(root, options, run)?))).collect::<anyhow::Result<Vec<_>>>()?;
    fs::create_dir_all(outputs).with_context(|| format!("cannot create {OUTPUTS}"))?;
    let mut failed = Vec::new();
    for (run, mut command) in commands {
        say(&format!("{}: {} {}", run.name, run.program, run.arguments));
        let path = run.output(outputs);
        let begin = Instant::now();
        let origin = origin(&command)?;
        let mut file = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
        writeln!(file, "{origin}")?;
        let outcome = long::must_succeed(command.current_dir(root).stdout(file));
        say(&format!("{}{} took {} s\n", fs::read_to_string(&path)?, run.name, begin.elapsed().as_secs()));
        if let Err(error) = outcome {
            complain(&format!("{error:#}"));
            failed.push(run.name);
        }
    }
    let failed = failed.join(" ");
    ensure!(failed.is_empty(), "some runs failed. Repeat them with `cargo xtask bench summary {failed}`");
    Ok(())
}

fn command(root: &Path, options: &Options, run: &Run) -> anyhow::Result<Command> {
    let mut command = match &options.program {
        None => long::with_peers(root, run.program)?,
        Some(program) => {
            let server =
                std::env::var_os("CONCLAVE_BINARY").context("--program builds no server: set CONCLAVE_BINARY")?;
            let mut command = Command::new(std::path::absolute(program)?);
            command.args(run.program.split(' ')).env("CONCLAVE_BINARY", std::path::absolute(server)?);
            command
        }
    };
    command.args(run.arguments.split_whitespace());
    Ok(command)
}

/// The first line of an output: the version of the command's server, and the machine.
fn origin(command: &Command) -> anyhow::Result<String> {
    let server = command.get_envs().find_map(|(name, value)| value.filter(|_| name == OsStr::new("CONCLAVE_BINARY")));
    let server = server.expect("each command names its server");
    let output = Command::new(server).arg("--version").output();
    let output = String::from_utf8(output.with_context(|| format!("cannot start {}", server.display()))?.stdout)?;
    let version = output.split_whitespace().nth(1).with_context(|| format!("{} has no version", server.display()))?;
    Ok(format!("Conclave {version} on {} cores", std::thread::available_parallelism()?))
}
