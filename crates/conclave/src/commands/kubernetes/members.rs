//! Waits for the status of the running members, as a Job needs it.

use std::time::Duration;

use admin::Report;
use admin::source::Source;
use tokio::time::{Instant, sleep};

use crate::server::peer_status::{PAUSE, ask};

/// How long a Job waits for the members. The network and the policies of a new pod can be late.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status::tests::report;

    #[test]
    fn a_later_round_hides_no_quorum() {
        let round = |id, can_commit| vec![Report { can_commit, ..report(id, &[]) }];
        assert_eq!(decisive(round(1, true), Vec::new()), round(1, true));
        assert_eq!(decisive(round(1, true), round(2, false)), round(1, true));
        assert_eq!(decisive(round(1, true), round(2, true)), round(2, true));
        assert_eq!(decisive(round(1, false), round(2, false)), round(2, false));
    }
}
