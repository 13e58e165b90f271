//! Periodic checks of the masters, on one member at a time. A silent broker has the time that it names in its heartbeats. With
//! `rocketmq.probe_after` it is probed earlier, and stays if it answers: heartbeats may have been lost on their way.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node::Interest;
use state::State;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Shared;
use super::liveness::{objections, overdue};
use super::requests::decide;
use crate::command::{ElectMaster, Kind};
use crate::migration;
use crate::tables::{self, ReplicaSet, replica_lease};

/// How often the state is looked at.
const PAUSE: Duration = Duration::from_millis(250);

/// Asks for an election in each set that needs one, and passes silent replicas to the failure detector. Runs on the leader.
pub(super) async fn watch(shared: Arc<Shared>) {
    wait_for_first_set(&shared).await;

    let mut checks = JoinSet::new();
    loop {
        sleep(PAUSE).await;
        if shared.is_unconfirmed_leader() {
            continue;
        }

        let view = shared.member.view();
        while checks.try_join_next().is_some() {}
        if checks.is_empty() && !shared.settings.probe_after.is_zero() {
            check_heartbeats(&shared, &view, &mut checks);
        }

        for (name, set) in tables::replica_sets(&view) {
            if let Some(cause) = election_cause(&shared, &view, &name, &set) {
                let objections = objections(&shared, &view, &name);
                let candidates = shared.heartbeats.candidates(&view, &name);
                let silence = set.master.and_then(|master| shared.heartbeats.silence(&name, master));
                let evidence = silence.map(|silence| format!("last heartbeat {} ms before", silence.as_millis()));
                let evidence = evidence.unwrap_or_default();
                let elect =
                    ElectMaster { set: name, id: None, is_designated: false, candidates, cause, evidence, objections };
                decide(&shared.member, Kind::ElectMaster(elect)).await;
            }
        }
    }
}

/// A cluster without replica sets needs no timer.
pub(super) async fn wait_for_first_set(shared: &Shared) {
    let mailbox = shared.member.mailbox();
    mailbox.watch(tables::SETS, Interest::Prefix(Bytes::new()), 0);
    if shared.member.view().len(tables::SETS) == 0 {
        mailbox.recv().await;
    }
}

/// Asks the leader about each replica that this member does not hear. Other members may hear it.
fn check_heartbeats(shared: &Arc<Shared>, state: &State, checks: &mut JoinSet<()>) {
    for (set, id, address, lease) in tables::live_replicas(state) {
        if shared.heartbeats.silence(&set, id).is_none_or(|silence| silence >= shared.settings.probe_after) {
            let shared = Arc::clone(shared);
            checks.spawn(async move {
                if let Some(silence) = overdue(&shared, lease).await {
                    shared.liveness.detector.missed_heartbeats(address, silence);
                }
            });
        }
    }
}

/// The cause of an election; none if the set needs none.
fn election_cause(shared: &Shared, state: &State, name: &str, set: &ReplicaSet) -> Option<String> {
    if set.takeover.is_some() {
        return migration::choose_master(state, name, set, None).ok().map(|_| "all replicas are there".to_owned());
    }
    let is_alive = |id: &u64| replica_lease(state, name, *id).is_some();
    let candidates = shared.heartbeats.candidates(state, name);
    if let Some(newer) = candidates.iter().find(|heard| heard.epoch > set.last_master_epoch() && set.master_epoch > 0) {
        return Some(format!("replica {} knows epoch {}, which is newer than the cluster's", newer.id, newer.epoch));
    }
    match set.master {
        Some(master) => (!is_alive(&master)).then(|| format!("the heartbeats of master {master} ended")),
        None => {
            let objections = objections(shared, state, name);
            let may_follow = |id: &&u64| is_alive(id) && objections.iter().all(|objection| objection.id != **id);
            set.in_sync.iter().find(may_follow).map(|id| format!("replica {id} is back"))
        }
    }
}
