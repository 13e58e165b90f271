//! Runs and rows of the summary, and the cells that the rows take from the runs' Markdown tables. Starts no program.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};

/// A command of the long runs.
#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) name: &'static str,
    pub(super) program: &'static str,
    pub(super) arguments: &'static str,
    pub(super) rows: &'static [Row],
}

impl Run {
    /// The file with its output.
    pub(super) fn output(&self, folder: &Path) -> PathBuf {
        folder.join(format!("{}.txt", self.name))
    }
}

/// A row of the summary.
pub(super) struct Row {
    /// The name of the original. Empty: the row has none.
    pub(super) original: &'static str,
    pub(super) title: &'static str,
    /// The first cell of the row in the run's output.
    pub(super) source: &'static str,
    /// The heads of the columns of Conclave and of the original there.
    columns: &'static [&'static str],
}

const fn row(
    original: &'static str,
    title: &'static str,
    source: &'static str,
    columns: &'static [&'static str],
) -> Row {
    Row { original, title, source, columns }
}

const fn run(name: &'static str, program: &'static str, arguments: &'static str, rows: &'static [Row]) -> Run {
    Run { name, program, arguments, rows }
}

const ETCD: &[&str] = &["Conclave: per second", "etcd: per second"];
const ZOOKEEPER: &[&str] = &["Conclave: per second", "ZooKeeper: per second"];
const SENTINEL: &[&str] = &["Conclave", "Sentinel, down-after 1 s"];
const REDIS_IN_MEMORY: &[&str] = &["Conclave, three members", "one Redis, no disk"];
const REDIS_ON_DISK: &[&str] = &["Conclave, three members", "one Redis, `appendfsync always`"];
const ROCKETMQ: &[&str] = &["Conclave", "RocketMQ"];

const ETCD_LONE: &[Row] = &[row("etcd", "puts per second, 1 client", "put, 1 client at the leader", ETCD)];
const ETCD_MANY: &[Row] = &[row("etcd", "puts per second, 64 clients", "put, 64 clients, 16 in flight", ETCD)];
const ETCD_MEMORY: &[Row] = &[row("etcd", "memory per key", "memory per key, 128 puts in a transaction", ETCD)];
const ZOOKEEPER_LONE: &[Row] =
    &[row("ZooKeeper", "writes per second, 1 client", "setData, 1 client at the leader", ZOOKEEPER)];
const ZOOKEEPER_READS: &[Row] = &[row("ZooKeeper", "reads per second, 64 clients", "getData, 64 x 16", ZOOKEEPER)];
const REDIS_ROWS: &[Row] = &[
    row("Sentinel, down-after 1 s", "downtime after a killed master", "killed master: gap in the writes", SENTINEL),
    row("Redis, no disk", "locks per second, 1 client", "lock and unlock, 1 client, per second", REDIS_IN_MEMORY),
    row("Redis, with fsync", "locks per second, 30 clients", "lock and unlock, 30 clients, per second", REDIS_ON_DISK),
];
const ROCKETMQ_ROWS: &[Row] = &[
    row("RocketMQ", "routes per second, 32 clients", "route requests per second", ROCKETMQ),
    row("RocketMQ", "time to replace a killed master", "time to a new master after the old one is killed", ROCKETMQ),
];
const FAILOVER: &[Row] = &[
    row("", "downtime after Conclave's leader is killed", "killed (SIGKILL)", &["median"]),
    row("", "downtime after Conclave's leader hangs", "hung (SIGSTOP)", &["median"]),
];

pub(super) const RUNS: [Run; 8] = [
    run("etcd-lone", "compare", "--first-line 12 --last-line 12", ETCD_LONE),
    run("etcd-many", "compare", "--first-line 15 --last-line 15", ETCD_MANY),
    run("etcd-memory", "compare", "--first-line 24 --last-line 24 --runs 3", ETCD_MEMORY),
    run("zookeeper-lone", "compare", "--first-line 25 --last-line 25", ZOOKEEPER_LONE),
    run("zookeeper-reads", "compare", "--first-line 30 --last-line 30", ZOOKEEPER_READS),
    run("redis", "bench redis", "--sets 0", REDIS_ROWS),
    run("rocketmq", "bench rocketmq", "", ROCKETMQ_ROWS),
    run("failover", "failover", "killed hung", FAILOVER),
];

/// The figures of all rows.
pub(super) struct Summary {
    /// The version and the machine, which are the same for all runs.
    pub(super) origin: String,
    pub(super) rows: Vec<Measured>,
}

/// A row with its cells, as the run has printed them: Conclave's, and the original's if it has one.
pub(super) struct Measured {
    pub(super) row: &'static Row,
    pub(super) cells: Vec<String>,
}

impl Summary {
    /// Reads the outputs of all runs from a folder.
    pub(super) fn read(folder: &Path) -> anyhow::Result<Summary> {
        let mut summary = Summary { origin: String::new(), rows: Vec::new() };
        for run in &RUNS {
            let path = run.output(folder);
            let added = std::fs::read_to_string(&path).map_err(Into::into).and_then(|text| summary.add(run, &text));
            added.with_context(|| {
                format!("cannot use {}; run `cargo xtask bench summary {}`", path.display(), run.name)
            })?;
        }
        Ok(summary)
    }

    pub(super) fn add(&mut self, run: &Run, output: &str) -> anyhow::Result<()> {
        let origin = output.lines().next().unwrap_or_default();
        if self.rows.is_empty() {
            origin.clone_into(&mut self.origin);
        }
        ensure!(origin == self.origin, "it is from {origin}, but the runs before it are from {}", self.origin);
        for row in run.rows {
            let cell = |column: &&str| {
                cell(output, row.source, column).with_context(|| format!("no row {:?} has {column:?}", row.source))
            };
            let measured = Measured { row, cells: row.columns.iter().map(cell).collect::<anyhow::Result<_>>()? };
            measured.ratio()?;
            self.rows.push(measured);
        }
        Ok(())
    }

    /// The generated part of the page.
    pub(super) fn table(&self) -> anyhow::Result<String> {
        let mut text = format!("\nMeasured with {}.\n\n", self.origin);
        text += "| beside | measurement | Conclave | original | Conclave is |\n|---|---|---|---|---|\n";
        for measured in &self.rows {
            let Row { original, title, .. } = measured.row;
            let cells = measured.cells.join(" | ");
            text += &match measured.ratio()? {
                Some(ratio) => format!("| {original} | {title} | {cells} | {} |\n", verdict(ratio)),
                None => format!("| – | {title} | {cells} | – | – |\n"),
            };
        }
        Ok(text + "\n")
    }
}

impl Measured {
    /// Above 1, Conclave is better. `None` without an original.
    pub(super) fn ratio(&self) -> anyhow::Result<Option<f64>> {
        let figures = self.cells.iter().map(|cell| figure(cell)).collect::<anyhow::Result<Vec<_>>>()?;
        Ok(match figures[..] {
            [Figure::Rate(ours), Figure::Rate(theirs)] => Some(ours / theirs),
            [Figure::Milliseconds(ours), Figure::Milliseconds(theirs)]
            | [Figure::Bytes(ours), Figure::Bytes(theirs)] => Some(theirs / ours),
            [_] => None,
            _ => bail!("{:?} have different units", self.cells),
        })
    }
}

/// A ratio in words, with two digits: more would be noise.
pub(super) fn verdict(ratio: f64) -> String {
    let (factor, word) = if ratio < 1.0 { (ratio.recip(), "worse") } else { (ratio, "better") };
    match factor {
        ..1.05 => "equal".to_owned(),
        ..9.95 => format!("{factor:.1}× {word}"),
        _ => format!("{factor:.0}× {word}"),
    }
}

/// A cell without the range or note in its brackets.
pub(super) fn plain(cell: &str) -> &str {
    cell.split_once(" (").map_or(cell, |(figure, _)| figure)
}

/// A positive number. The unit says whether more is better.
#[derive(Clone, Copy)]
enum Figure {
    Rate(f64),
    Milliseconds(f64),
    Bytes(f64),
}

fn figure(cell: &str) -> anyhow::Result<Figure> {
    let (number, unit) = plain(cell).split_once(' ').unwrap_or((plain(cell), ""));
    let number = number.replace(',', "").parse().ok().filter(|number: &f64| number.is_normal() && *number > 0.0);
    Ok(match (number.with_context(|| format!("{cell:?} is no positive number"))?, unit) {
        (number, "") => Figure::Rate(number),
        (number, "ms") => Figure::Milliseconds(number),
        (number, "s") => Figure::Milliseconds(number * 1000.0),
        (number, "B") => Figure::Bytes(number),
        _ => bail!("{cell:?} has an unknown unit"),
    })
}

/// The cells of a line of a Markdown table.
pub(super) fn cells(line: &str) -> Option<Vec<&str>> {
    Some(line.strip_prefix('|')?.strip_suffix('|')?.split('|').map(str::trim).collect())
}

/// The first cell in a row that starts with `title`, below a head `column`. Other tables can have a row of the same title.
fn cell(output: &str, title: &str, column: &str) -> Option<String> {
    let lines: Vec<_> = output.lines().map(cells).collect();
    lines.split(Option::is_none).find_map(|table| {
        let mut rows = table.iter().flatten();
        let place = rows.next()?.iter().position(|head| *head == column)?;
        rows.find(|row| row[0] == title)?.get(place).map(|cell| (*cell).to_owned())
    })
}
