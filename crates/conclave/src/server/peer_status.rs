//! Asks the running members for their status, and tells which of them can carry the quorum.

use std::time::Duration;

use admin::Report;
use admin::source::Source;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// How long a Job waits for the members. The network and the policies of a new pod can be late.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between two rounds of requests.
pub(super) const PAUSE: Duration = Duration::from_millis(500);

/// The reports of the members that answer.
pub(super) async fn ask(sources: &[Source]) -> Vec<Report> {
    let asked: JoinSet<_> = sources.iter().cloned().map(|source| async move { source.status().await }).collect();
    asked.join_all().await.into_iter().flatten().collect()
}

/// Asks until the reports are as wanted or the limit has passed, and returns the last ones. Reports with a quorum go first.
pub(super) async fn ask_until(
    sources: &[Source],
    limit: Duration,
    are_wanted: impl Fn(&[Report]) -> bool,
) -> Vec<Report> {
    let deadline = Instant::now() + limit;
    let mut reports = Vec::new();
    loop {
        reports = decisive(reports, ask(sources).await);
        if are_wanted(&reports) || Instant::now() >= deadline {
            return reports;
        }
        sleep(PAUSE).await;
    }
}

/// A round that meets a stall or an election must not hide a quorum: without one, the check lets any upgrade pass.
fn decisive(earlier: Vec<Report>, later: Vec<Report>) -> Vec<Report> {
    if have_quorum(&earlier) && !have_quorum(&later) { earlier } else { later }
}

pub(super) fn have_quorum(reports: &[Report]) -> bool {
    reports.iter().any(|report| report.can_commit)
}

/// Whether the member with this ID answers and acknowledges writes, and is not about to stop.
pub(super) fn is_healthy(id: u64, reports: &[Report]) -> bool {
    let Some(own) = reports.iter().find(|report| report.id == id) else { return false };
    let is_stalled = reports.iter().any(|report| report.can_commit && report.is_stalled(&own.name));
    let is_leaving = own.stop == Some(admin::Stop::Leaving);
    own.can_commit && own.shortage.is_none() && !is_stalled && !is_leaving
}

/// Whether a quorum is left when one of the healthy voters stops. With fewer than three voters no wait would help, so any may stop.
pub(super) fn one_may_stop(healthy: usize, voters: usize) -> bool {
    voters < 3 || healthy > voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::report;

    #[test]
    fn a_later_round_hides_no_quorum() {
        let round = |id, can_commit| vec![Report { can_commit, ..report(id, &[]) }];
        assert_eq!(decisive(round(1, true), Vec::new()), round(1, true));
        assert_eq!(decisive(round(1, true), round(2, false)), round(1, true));
        assert_eq!(decisive(round(1, true), round(2, true)), round(2, true));
        assert_eq!(decisive(round(1, false), round(2, false)), round(2, false));
    }
}
