//! Finds masters that are dead or missing, on one member at a time. A silent broker has the time that it names in its heartbeats. With
//! `rocketmq.probe_after` it is asked earlier, and stays if it answers: heartbeats may have been lost on their way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use state::{LeaseId, State};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::info;

use super::requests::decide;
use super::{Shared, brokers};
use crate::command::{BrokerDown, Candidate, ElectMaster, Kind};
use crate::migration;
use crate::tables::{self, ReplicaSet, replica_lease};

/// How often the state is looked at.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a working broker may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Watches over all replicas. Runs on the leader.
pub(super) async fn watch(shared: Arc<Shared>) {
    let mut examined: BTreeMap<LeaseId, Instant> = BTreeMap::new();
    let mut examinations = JoinSet::new();
    let silence = shared.settings.probe_after;
    loop {
        sleep(PAUSE).await;
        if shared.is_unconfirmed_leader() {
            continue;
        }
        let view = shared.member.view();
        examined.retain(|_, since| since.elapsed() < silence.max(REQUEST_TIMEOUT));
        while examinations.try_join_next().is_some() {}
        for (set, id, address, lease) in tables::live_replicas(&view) {
            if !silence.is_zero() && !shared.heartbeats.is_recent(&set, id, silence) && !examined.contains_key(&lease) {
                examined.insert(lease, Instant::now());
                examinations.spawn(examine(Arc::clone(&shared), set, address, lease));
            }
        }
        for (name, set) in tables::replica_sets(&view) {
            let candidates = shared.heartbeats.candidates(&view, &name);
            if let Some(cause) = reason(&view, &name, &set, &candidates) {
                decide(
                    &shared.member,
                    Kind::ElectMaster(ElectMaster { set: name, id: None, is_designated: false, candidates, cause }),
                )
                .await;
            }
        }
    }
}

/// Why a set needs an election; none if it needs none.
fn reason(state: &State, name: &str, set: &ReplicaSet, candidates: &[Candidate]) -> Option<String> {
    if set.takeover.is_some() {
        return migration::choose_master(state, name, set, None).ok().map(|_| "all replicas are there".to_owned());
    }
    let is_alive = |id: &u64| replica_lease(state, name, *id).is_some();
    if let Some(newer) = candidates.iter().find(|heard| heard.epoch > set.master_epoch && set.master_epoch > 0) {
        return Some(format!("replica {} knows epoch {}, which is newer than the ensemble's", newer.id, newer.epoch));
    }
    match set.master {
        Some(master) => (!is_alive(&master)).then(|| format!("the heartbeats of master {master} ended")),
        None => set.in_sync.iter().find(|id| is_alive(id)).map(|id| format!("replica {id} is back")),
    }
}

/// Whether no member hears a broker. The leader knows when any of them did last.
async fn is_silent(shared: &Shared, lease: LeaseId) -> bool {
    let Ok(Some(left)) = shared.member.remaining(lease).await else { return false };
    let silence = left.granted_milliseconds.saturating_sub(left.ttl_milliseconds);
    Duration::from_millis(silence) >= shared.settings.probe_after
}

/// This member does not hear a broker. Others may.
async fn examine(shared: Arc<Shared>, set: String, address: String, lease: LeaseId) {
    if !is_silent(&shared, lease).await
        || brokers::responds(&address, REQUEST_TIMEOUT).await
        || !is_silent(&shared, lease).await
    {
        return;
    }
    let seconds = shared.settings.probe_after.as_secs_f64();
    let cause = format!("broker {address} sent no heartbeat for {seconds} seconds and does not answer");
    info!(set, "broker is dead: {cause}");
    let candidates = shared.heartbeats.candidates(&shared.member.view(), &set);
    decide(&shared.member, Kind::BrokerDown(BrokerDown { address, cause, candidates })).await;
}
