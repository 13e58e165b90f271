//! The counts of operations, their verdict and their table.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_e2e::fault_outcome::Losses;

pub(super) const HEAD: &str = "\
| operation | runs | failed requests | of these with a running member | longest wait | ended leases | lost | unplanned steps | false alerts | missed alerts |
|---|---|---|---|---|---|---|---|---|---|";

/// The counts of one run of an operation.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) failed_requests: usize,
    /// The client of each request that failed although its own member and a majority ran.
    pub(super) unexplained: Vec<String>,
    /// The reason why this operation may fail such requests.
    pub(super) exception: Option<&'static str>,
    /// The longest time in which one client got no service.
    pub(super) longest_wait: Duration,
    pub(super) losses: Losses,
    /// The causes of steps that the manual does not have.
    pub(super) unplanned: Vec<String>,
    pub(super) false_alerts: BTreeSet<String>,
    pub(super) missed_alerts: Vec<String>,
}

impl Tally {
    /// Ended leases, and the failed requests of a stopped member, are only counted.
    pub(super) fn failures(&self) -> Vec<String> {
        let Losses { lost_writes, double_holders, .. } = self.losses;
        let mut failures = Vec::new();
        if lost_writes + double_holders > 0 {
            failures.push(format!("{lost_writes} lost writes, {double_holders} double holders"));
        }
        if !self.unexplained.is_empty() && self.exception.is_none() {
            failures.push(format!("failed requests with a running member: {}", self.unexplained.join(", ")));
        }
        failures.extend(self.unplanned.iter().map(|cause| format!("a person had to step in: {cause}")));
        failures.extend(self.false_alerts.iter().map(|alert| format!("false alert: {alert}")));
        failures.extend(self.missed_alerts.iter().map(|alert| format!("missed alert: {alert}")));
        failures
    }
}

/// One line of the table for these runs.
pub(super) fn row(name: &str, runs: &[&Tally]) -> String {
    let failed: usize = runs.iter().map(|run| run.failed_requests).sum();
    let wait = runs.iter().map(|run| run.longest_wait).max().unwrap_or_default().as_secs_f64();
    let losses: Losses = runs.iter().map(|run| run.losses).sum();
    let count = |items: fn(&Tally) -> usize| runs.iter().map(|run| items(run)).sum::<usize>();
    format!(
        "| {name} | {} | {failed} | {} | {wait:.0} s | {} | {} | {} | {} | {} |",
        runs.len(),
        count(|run| run.unexplained.len()),
        losses.dropped,
        losses.lost_writes + losses.double_holders,
        count(|run| run.unplanned.len()),
        count(|run| run.false_alerts.len()),
        count(|run| run.missed_alerts.len()),
    )
}
