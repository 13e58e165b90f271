//! Health checks of persistent instances: which member probes an instance, and when results change its health. Only a change is
//! written to the log.
//!
//! A silent instance takes a whole timeout in each round. So healthy and unhealthy instances have separate rounds, and many dead
//! instances do not delay the news of the next one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use node::{Status, StreamId, View};
use registry::{Address, CheckKind, Cluster, ServiceName, SetHealth};
use tokio::task::JoinSet;

use super::probe::probe;
use crate::serve::Shared;
use crate::tables::configs::md5_of;

/// For each instance, the results in a row that contradict its stored health.
type Streaks = BTreeMap<(ServiceName, Address), usize>;

/// An instance that this member checks.
struct Target {
    service: ServiceName,
    address: Address,
    cluster: Arc<Cluster>,
    is_healthy: bool,
}

/// The numbers of unhealthy and of healthy instances whose last check began late.
#[derive(Default)]
pub(crate) struct LateChecks([AtomicU64; 2]);

impl LateChecks {
    pub(crate) fn count(&self) -> u64 {
        self.0.iter().map(|count| count.load(Ordering::Relaxed)).sum()
    }
}

/// Checks this member's instances, until the future is dropped.
pub(super) async fn run(shared: &Arc<Shared>) {
    if shared.settings.naming.has_checks {
        tokio::join!(run_rounds(shared, true), run_rounds(shared, false));
    }
}

/// Checks the instances with this stored health.
async fn run_rounds(shared: &Arc<Shared>, is_healthy: bool) {
    let settings = &shared.settings.naming;
    let late = &shared.naming.late_checks.0[usize::from(is_healthy)];
    let mut streaks = Streaks::new();
    let mut empty_at = None;

    loop {
        tokio::time::sleep(settings.check_interval).await;

        let view = shared.member.view();
        let status = shared.member.status();
        let revision = view.revision();
        let members = checking_members(&status);
        let is_idle = registry::counts(&view).instances == 0 || empty_at == Some((revision, members.clone()));
        // Without a leader no result can be stored, and this member may be the one that is cut off.
        if is_idle || status.leader.is_none() {
            streaks.clear();
            late.store(0, Ordering::Relaxed);
            continue;
        }

        let among = members.clone();
        let Ok(targets) = tokio::task::spawn_blocking(move || targets(&view, is_healthy, &status.name, &among)).await
        else {
            continue;
        };
        empty_at = targets.is_empty().then_some((revision, members));
        streaks = round(shared, targets, streaks, late).await;
    }
}

/// This member, and the others that serve Nacos and are connected.
fn checking_members(status: &Status) -> Vec<String> {
    let others = status.members.iter().filter(|member| member.id != status.id);
    let serving = others.filter(|member| member.connected && member.client.contains_key("nacos"));
    serving.map(|member| member.name.clone()).chain([status.name.clone()]).collect()
}

/// Rendezvous hashing: if a member fails, only its own instances move.
fn checker<'a>(members: &'a [String], address: &Address) -> Option<&'a str> {
    members.iter().max_by_key(|member| md5_of(&format!("{member} {address}"))).map(String::as_str)
}

fn targets(view: &View, is_healthy: bool, own_name: &str, members: &[String]) -> Vec<Target> {
    let mut targets = Vec::new();
    let default = Arc::new(Cluster::default());
    for (service, row) in registry::services(view, None, None).filter(|(_, row)| row.persistent) {
        let clusters: BTreeMap<_, _> = row.clusters.into_iter().map(|(name, one)| (name, Arc::new(one))).collect();
        // An instance of Eureka has its own lease and status, also in a persistent service.
        for listed in registry::instances(view, &service).into_iter().filter(|listed| !listed.is_ephemeral()) {
            if listed.instance.healthy != is_healthy {
                continue;
            }
            let address = listed.instance.address;
            let cluster = clusters.get(&address.cluster).unwrap_or(&default);
            if cluster.check() != CheckKind::None && checker(members, &address) == Some(own_name) {
                targets.push(Target { service: service.clone(), address, cluster: Arc::clone(cluster), is_healthy });
            }
        }
    }
    targets
}

/// Checks each target once, and returns the streaks that go on. `late` counts the checks that have waited too long for their turn.
async fn round(shared: &Arc<Shared>, targets: Vec<Target>, mut earlier: Streaks, late: &AtomicU64) -> Streaks {
    let settings = &shared.settings.naming;
    let due = Instant::now() + settings.check_interval + settings.check_timeout;
    let mut late_now = 0;
    let mut waiting = targets.into_iter();
    let mut running = JoinSet::new();
    let mut streaks = Streaks::new();
    loop {
        if late_now == 0 && Instant::now() > due {
            late_now = waiting.len() as u64;
            late.store(late_now, Ordering::Relaxed);
        }

        for target in waiting.by_ref().take(settings.concurrent_checks - running.len()) {
            let shared = Arc::clone(shared);
            let key = (target.service.clone(), target.address.clone());
            let streak = earlier.remove(&key).unwrap_or(0);
            running.spawn(async move { (key, check(&shared, &target, streak).await) });
        }
        match running.join_next().await {
            Some(Ok((key, streak))) if streak > 0 => {
                streaks.insert(key, streak);
            }
            Some(_) => {}
            None => break,
        }
    }
    late.store(late_now, Ordering::Relaxed);
    streaks
}

/// Probes a target that has contradicted its stored health `streak` times, and returns the new count.
async fn check(shared: &Shared, target: &Target, streak: usize) -> usize {
    let settings = &shared.settings.naming;
    let naming = &shared.naming;
    let is_http = target.cluster.check() == CheckKind::Http;
    let (kind, counter) = if is_http { ("HTTP", &naming.http_checks) } else { ("TCP", &naming.tcp_checks) };
    counter.fetch_add(1, Ordering::Relaxed);

    let (healthy, evidence) = match probe(&target.address, &target.cluster, settings.check_timeout).await {
        Some(Ok(evidence)) => (true, evidence),
        Some(Err(evidence)) => (false, evidence),
        None => return 0,
    };

    let streak = if healthy == target.is_healthy { 0 } else { streak + 1 };
    if streak < settings.check_times {
        return streak;
    }

    // An operator may have changed the check during the round.
    let row = registry::service(&shared.member.view(), &target.service);
    if row.and_then(|mut row| row.clusters.remove(&target.address.cluster)).unwrap_or_default() != *target.cluster {
        return 0;
    }

    let outcome = if healthy { "passed" } else { "failed" };
    let cause = format!("{streak} {kind} checks in a row {outcome} on member {}", shared.member.status().name);
    let service = target.service.clone();
    let address = target.address.clone();
    let change = SetHealth { service, address, healthy, cause, evidence };
    // After a failure the streak goes on, so the next round submits the change again.
    let stored = registry::submit(&shared.member, StreamId::NONE, settings.limits(), change).await;
    if stored.is_ok() { 0 } else { streak }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_share_the_instances_and_take_over_only_those_of_a_failed_member() {
        let three = ["a", "b", "c"].map(String::from);
        let two = ["b", "a"].map(String::from);
        let mut counts = BTreeMap::new();
        for port in 0..300 {
            let address = Address::new("10.0.0.1", port, "DEFAULT");
            let before = checker(&three, &address).unwrap();
            assert!(before == "c" || checker(&two, &address) == Some(before), "{address}");
            *counts.entry(before).or_insert(0) += 1;
        }
        assert!(counts.len() == 3 && counts.values().all(|count| *count > 60), "{counts:?}");
    }
}
