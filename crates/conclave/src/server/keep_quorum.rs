//! Delays the stop of a member for as long as the quorum needs it.
//!
//! A StatefulSet deletes the next pod of an upgrade even if a pod with a lower number is down, and no disruption budget holds it back.
//! So with `CONCLAVE_KEEP_QUORUM=true`, a member that gets SIGTERM serves on until the others have a quorum without it.
//! If all running members get the signal, the operator wants the cluster to stop, and none waits.
//!
//! Invariant: two members never stop because each counts on the other. A member first shows [`Stop::Leaving`] in its status, and then
//! asks the others again. Of two that do so at once, at least one sees the other's mark.

use std::time::Duration;

use admin::source::of_report;
use admin::{Admin, Report, Stop, StopState};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::peer_status::{PAUSE, ask, is_healthy, one_may_stop};

/// How long a member waits without a sign of a quorum. It covers an election, and a name that cluster DNS has cached.
const UNKNOWN_TIMEOUT: Duration = Duration::from_secs(40);

/// Whether this member may stop, by the other members' reports.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    MayStop,
    /// All running members stop, and one of them does not know that yet.
    AllStop,
    /// A member that stays has a quorum, and would lose it.
    Needed,
    /// No member that stays reports a quorum.
    Unknown,
}

/// Returns when this member may stop.
pub(crate) async fn until_not_needed(admin: &Admin, state: &StopState) {
    if std::env::var_os("CONCLAVE_KEEP_QUORUM").is_none_or(|value| value != "true") {
        return;
    }

    let mut shown = Stop::Waiting;
    state.set(shown);
    let mut dependents = Vec::new();
    let mut deadline = Instant::now() + UNKNOWN_TIMEOUT;
    let mut previous = Verdict::Unknown;
    while Instant::now() < deadline {
        let own = admin.report().expect("the member runs");
        let verdict = judge(&own, &mut dependents).await;
        shown = match verdict {
            Verdict::MayStop if shown == Stop::Leaving => return,
            Verdict::MayStop | Verdict::AllStop => Stop::Leaving,
            Verdict::Needed | Verdict::Unknown => Stop::Waiting,
        };
        state.set(shown);

        if verdict == Verdict::Needed {
            deadline = Instant::now() + UNKNOWN_TIMEOUT;
            if previous != verdict {
                info!("SIGTERM: serving on, because the quorum needs this member (CONCLAVE_KEEP_QUORUM)");
            }
        }
        previous = verdict;

        if verdict != Verdict::MayStop {
            // Each member has another pause, so that two do not collide again.
            let place = own.members.iter().take_while(|member| member.id != own.id).count();
            sleep(PAUSE + Duration::from_millis(100 * place as u64)).await;
        }
    }

    state.set(Stop::Leaving);
    warn!("no other member has reported a quorum for {UNKNOWN_TIMEOUT:?}");
}

/// `dependents` are the members that needed this one last. If one vanishes without a mark, it has crashed and will need it again.
async fn judge(own: &Report, dependents: &mut Vec<u64>) -> Verdict {
    let voters: Vec<_> = own.members.iter().filter(|member| member.voter).collect();
    if own.applied == 0 || voters.iter().all(|voter| voter.id != own.id) {
        return Verdict::MayStop;
    }
    let mut sources = of_report(own);
    sources.retain(|source| source.name != own.name);
    let mut reports = ask(&sources).await;
    // Only the leader knows which followers lag.
    reports.push(own.clone());
    let others = || voters.iter().filter(|voter| voter.id != own.id);
    let healthy = others().filter(|voter| is_healthy(voter.id, &reports)).count();
    if one_may_stop(healthy + 1, voters.len()) {
        return Verdict::MayStop;
    }

    let report_of = |id| reports.iter().find(|report| report.id == id);
    let answers = || others().filter_map(|voter| report_of(voter.id));
    let serving = answers().filter(|report| report.stop.is_none() && report.can_commit);
    let serving: Vec<u64> = serving.map(|report| report.id).collect();
    if !serving.is_empty() {
        *dependents = serving;
        return Verdict::Needed;
    }
    dependents.retain(|id| report_of(*id).is_none_or(|report| report.stop.is_none()));
    let one_stays = others().any(|voter| report_of(voter.id).map_or(voter.connected, |report| report.stop.is_none()));
    if one_stays || !dependents.is_empty() {
        Verdict::Unknown
    } else if answers().any(|report| report.stop == Some(Stop::Waiting)) {
        Verdict::AllStop
    } else {
        Verdict::MayStop
    }
}
