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

use super::members::{PAUSE, ask, is_healthy, one_may_stop};

/// How long a member waits without a sign of a quorum. It covers an election, and a name that cluster DNS has cached.
const UNKNOWN_TIMEOUT: Duration = Duration::from_secs(40);

#[derive(PartialEq, Eq)]
enum Vote {
    NotNeeded,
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
    info!("SIGTERM: serving until the quorum does not need this member (CONCLAVE_KEEP_QUORUM)");
    state.set(Stop::Waiting);
    let status = || admin.report().expect("the member runs");
    let mut last_needed = Instant::now();
    while last_needed.elapsed() < UNKNOWN_TIMEOUT {
        let own = status();
        match vote(&own).await {
            Vote::NotNeeded => {
                state.set(Stop::Leaving);
                if vote(&status()).await == Vote::NotNeeded {
                    return;
                }
                state.set(Stop::Waiting);
            }
            Vote::Needed => last_needed = Instant::now(),
            Vote::Unknown => {}
        }
        // Each member has another pause, so that two do not collide again.
        let place = own.members.iter().take_while(|member| member.id != own.id).count();
        sleep(PAUSE + Duration::from_millis(100 * place as u64)).await;
    }
    state.set(Stop::Leaving);
    warn!("no other member has reported a quorum for {UNKNOWN_TIMEOUT:?}");
}

async fn vote(own: &Report) -> Vote {
    let voters: Vec<_> = own.members.iter().filter(|member| member.voter).collect();
    if own.applied == 0 || voters.iter().all(|voter| voter.id != own.id) {
        return Vote::NotNeeded;
    }
    let mut sources = of_report(own);
    sources.retain(|source| source.name != own.name);
    let mut reports = ask(&sources).await;
    // Only the leader knows which followers lag.
    reports.push(own.clone());
    let others = || voters.iter().filter(|voter| voter.id != own.id);
    let report_of = |id| reports.iter().find(|report| report.id == id);
    let healthy = others().filter(|voter| is_healthy(voter.id, &reports)).count();
    let one_stays = others().any(|voter| report_of(voter.id).map_or(voter.connected, |report| report.stop.is_none()));
    if !one_stays || one_may_stop(healthy + 1, voters.len()) {
        return Vote::NotNeeded;
    }
    let has_quorum =
        others().filter_map(|voter| report_of(voter.id)).any(|report| report.stop.is_none() && report.can_commit);
    if has_quorum { Vote::Needed } else { Vote::Unknown }
}
