//! Cells of the tables, and the targets of the members. Measures nothing.

use anyhow::ensure;
use conclave_e2e::statistics::{median, with_commas};

use crate::command_line::say;

/// The longest time without writes after a master is killed, with a `down-after-milliseconds` of 1,000.
const KILL_GAP_MILLISECONDS: f64 = 1500.0;

/// The targets that the members have missed. The run goes on after a miss, so that it prints all figures.
#[derive(Default)]
pub(crate) struct Targets(Vec<String>);

impl Targets {
    pub(crate) fn require(&mut self, is_met: bool, miss: String) {
        if !is_met {
            self.0.push(miss);
        }
    }

    /// The target holds for each kill, not only for the median.
    pub(crate) fn require_short_gaps(&mut self, place: &str, milliseconds: &[f64]) {
        let [_, longest] = range(milliseconds);
        let miss = format!("a killed master {place} costs {longest:.0} ms: the limit is {KILL_GAP_MILLISECONDS} ms");
        self.require(longest < KILL_GAP_MILLISECONDS, miss);
    }

    pub(crate) fn conclude(self) -> anyhow::Result<()> {
        ensure!(self.0.is_empty(), "missed targets:\n{}", self.0.join("\n"));
        say("\nNo target is missed.")
    }
}

/// The smallest and the largest value.
pub(crate) fn range(values: &[f64]) -> [f64; 2] {
    [f64::min, f64::max].map(|pick| values.iter().copied().reduce(pick).unwrap_or(f64::NAN))
}

/// The median, with the range if the values differ.
pub(crate) fn cell(values: &[f64], unit: &str) -> String {
    let middle = with_commas(median(values.iter().copied()));
    let [low, high] = range(values).map(with_commas);
    if low == high { format!("{middle}{unit}") } else { format!("{middle}{unit} ({low} to {high})") }
}

/// Begins a table. The column of the rows' titles has no head.
pub(crate) fn head(columns: &[&str]) -> anyhow::Result<()> {
    say(&format!("\n| | {} |\n|---|{}", columns.join(" | "), "---|".repeat(columns.len())))
}

pub(crate) fn row(title: &str, cells: &[String]) -> anyhow::Result<()> {
    say(&format!("| {title} | {} |", cells.join(" | ")))
}
