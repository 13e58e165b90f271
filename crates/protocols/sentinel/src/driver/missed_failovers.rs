//! Failovers that a member misses while it has no leader. It finds them at the servers, as a Sentinel does, and then sends the clients
//! of those sets to the other members. Changes no server.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::controller::Address;
use crate::serve::Shared;
use crate::tables::{self, ReplicaSet};

const PAUSE: Duration = Duration::from_secs(1);
/// The sets that are probed at the same time.
const PROBES_MAX: usize = 32;

/// Probes all sets again and again while this member has no leader. It never ends.
pub(crate) async fn find_missed_failovers(shared: &Arc<Shared>) {
    let has_leader = || shared.member.status().leader.is_some();
    loop {
        // An election is no reason for probes.
        let had_leader = has_leader();
        sleep(PAUSE).await;
        if had_leader || has_leader() {
            shared.missed().clear();
            continue;
        }
        let mut probes = JoinSet::new();
        for name in super::all_names(&shared.member) {
            if has_leader() {
                break;
            }
            if probes.len() == PROBES_MAX {
                probes.join_next().await;
            }
            probes.spawn(Arc::clone(shared).check_master(name));
        }
        while probes.join_next().await.is_some() {}
    }
}

impl Shared {
    /// Whether this member's state names a master that has been replaced.
    pub(crate) fn has_missed_failover(&self, name: &[u8]) -> bool {
        self.missed().contains(name) && self.member.status().leader.is_none()
    }

    fn missed(&self) -> MutexGuard<'_, BTreeSet<Vec<u8>>> {
        self.missed_failovers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn check_master(self: Arc<Self>, name: Vec<u8>) {
        let Some(set) = tables::replica_set(&self.member.view(), &name) else { return };
        if !self.is_master(&set, &set.topology.master.address).await {
            for replica in &set.topology.replicas {
                if self.is_master(&set, &replica.address).await {
                    // The subscribers wait for an event that will not come.
                    if self.missed().insert(name) {
                        self.server.close_subscribers();
                    }
                    return;
                }
            }
        }
        self.missed().remove(&name);
    }

    async fn is_master(&self, set: &ReplicaSet, address: &Address) -> bool {
        matches!(self.probe_server(set, address).await, Some(Ok(info)) if info.upstream.is_none())
    }
}
