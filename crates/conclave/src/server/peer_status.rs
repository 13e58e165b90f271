//! Asks the running members for their status, and tells which of them can carry the quorum.

use std::time::Duration;

use admin::Report;
use admin::source::Source;
use tokio::task::JoinSet;

/// The pause between two rounds of requests.
pub(crate) const PAUSE: Duration = Duration::from_millis(500);

/// The reports of the members that answer.
pub(crate) async fn ask(sources: &[Source]) -> Vec<Report> {
    let asked: JoinSet<_> = sources.iter().cloned().map(|source| async move { source.status().await }).collect();
    asked.join_all().await.into_iter().flatten().collect()
}

/// Whether the member with this ID answers and acknowledges writes, and is not about to stop.
pub(crate) fn is_healthy(id: u64, reports: &[Report]) -> bool {
    let Some(own) = reports.iter().find(|report| report.id == id) else { return false };
    let is_stalled = reports.iter().any(|report| report.can_commit && report.is_stalled(&own.name));
    let is_leaving = own.stop == Some(admin::Stop::Leaving);
    own.can_commit && own.shortage.is_none() && !is_stalled && !is_leaving
}

/// Whether a quorum is left when one of the healthy voters stops. With fewer than three voters no wait would help, so any may stop.
pub(crate) fn one_may_stop(healthy: usize, voters: usize) -> bool {
    voters < 3 || healthy > voters / 2 + 1
}
