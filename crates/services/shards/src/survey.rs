//! Condition of a group's workers and shards, as the console and the command line show it.

use std::collections::BTreeMap;

use frontend::view::browser::{GridMove, ReplicaState, Urgency};

use crate::group::{Group, ShardView, WorkerState, WorkerView};
use crate::values::Shard;

/// A group with its workers at hand.
pub(crate) struct Survey<'a> {
    pub(crate) group: &'a Group,
    pub(crate) workers: BTreeMap<String, WorkerView>,
    pub(crate) now_unix_milliseconds: u64,
}

impl<'a> Survey<'a> {
    pub(crate) fn of(group: &'a Group, now_unix_milliseconds: u64) -> Survey<'a> {
        let workers = group.workers().into_iter().map(|worker| (worker.name.clone(), worker)).collect();
        Survey { group, workers, now_unix_milliseconds }
    }

    /// Whether a worker is registered with a good value.
    pub(crate) fn is_running(&self, worker: &str) -> bool {
        let state = self.workers.get(worker).map(|worker| &worker.state);
        matches!(state, Some(WorkerState::Live | WorkerState::Draining))
    }

    fn is_draining(&self, worker: &str) -> bool {
        self.workers.get(worker).is_some_and(|worker| worker.state == WorkerState::Draining)
    }

    /// Whether the worker runs with other data than those of its replica.
    pub(crate) fn is_wiped(&self, shard: &Shard, worker: &str) -> bool {
        let id = self.workers.get(worker).map(|worker| &worker.value.data_id).filter(|id| !id.is_empty());
        self.is_running(worker) && id.zip(shard.data_ids.get(worker)).is_some_and(|(id, stored)| id != stored)
    }

    /// The state of a worker in a few words.
    pub(crate) fn worker_state(&self, worker: &WorkerView) -> String {
        match &worker.state {
            WorkerState::Absent { .. } => "absent".to_owned(),
            WorkerState::Ignored { reason } => format!("ignored: {reason}"),
            _ if worker.silent.is_some() => "silent".to_owned(),
            _ if !self.is_draining(&worker.name) => "live".to_owned(),
            _ if worker.shards == 0 => "drained".to_owned(),
            _ => "draining".to_owned(),
        }
    }

    pub(crate) fn replica_state(&self, shard: &Shard, worker: &String) -> ReplicaState {
        if !self.is_running(worker) || shard.failures.get(worker).is_some_and(|failure| failure.down) {
            ReplicaState::Offline
        } else if shard.primary.as_ref() == Some(worker) {
            ReplicaState::Primary
        } else if shard.leaving.contains(worker) {
            ReplicaState::Leaving
        } else if shard.in_sync.contains(worker) {
            ReplicaState::InSync
        } else {
            ReplicaState::CatchingUp
        }
    }

    /// The wanted replicas that no running worker holds.
    pub(crate) fn unplaced(&self, shard: &ShardView) -> u32 {
        let running = shard
            .value
            .replicas
            .iter()
            .filter(|worker| self.replica_state(&shard.value, worker) != ReplicaState::Offline)
            .count();
        u32::from(shard.wanted).saturating_sub(u32::try_from(running).unwrap_or(u32::MAX))
    }

    /// A shard in a hand-over has no primary either, but it is about to get one.
    fn lacks_primary(&self, shard: &Shard) -> bool {
        shard.releasing.is_none() && !shard.primary.as_ref().is_some_and(|primary| self.is_running(primary))
    }

    /// Whether a replica is unplaced, or must leave its worker and has not started to.
    fn needs_worker(&self, shard: &ShardView) -> bool {
        let Shard { replicas, leaving, .. } = &shard.value;
        self.unplaced(shard) > 0 || replicas.iter().any(|worker| self.is_draining(worker) && !leaving.contains(worker))
    }

    /// The hand-over and the copies under way. A secondary that catches up counts as a copy.
    pub(crate) fn moves(&self, shard: &Shard) -> Vec<GridMove> {
        let cause = || Some(shard.cause.clone()).filter(|cause| !cause.is_empty());
        if shard.releasing.is_some() {
            let from = shard.releasing.clone();
            let to = shard.successor.clone();
            return vec![GridMove { from, to, is_hand_over: true, cause: cause() }];
        }
        if self.lacks_primary(shard) {
            return Vec::new();
        }
        let mut sources = shard.leaving.iter();
        let mut targets =
            shard.replicas.iter().filter(|worker| self.replica_state(shard, worker) == ReplicaState::CatchingUp);
        let pairs = std::iter::from_fn(|| Some((sources.next(), targets.next())).filter(|pair| *pair != (None, None)));
        let copy = |(from, to): (Option<&String>, Option<&String>)| GridMove {
            from: from.cloned(),
            to: to.cloned(),
            is_hand_over: false,
            cause: cause(),
        };
        pairs.map(copy).collect()
    }

    pub(crate) fn urgency(&self, shard: &ShardView) -> Urgency {
        if self.lacks_primary(&shard.value) {
            Urgency::NoPrimary
        } else if !self.moves(&shard.value).is_empty() {
            Urgency::Moving
        } else if self.needs_worker(shard) {
            Urgency::Unplaced
        } else {
            Urgency::Settled
        }
    }

    /// One line of the deciders, if the shard waits for a primary or for a worker. It takes time for each worker.
    pub(crate) fn reason(&self, shard: &ShardView) -> Option<String> {
        let waits = self.lacks_primary(&shard.value) || self.needs_worker(shard);
        if !waits {
            return None;
        }
        Some(self.group.explain(&shard.name, self.now_unix_milliseconds)?.summary)
    }
}

/// Groups for the tests of the console and of the command line.
#[cfg(test)]
pub(crate) mod examples {
    use crate::group::{Group, KeyValue};
    use crate::keys;

    /// The group `jobs` with these keys. Workers have a lease.
    pub(crate) fn group(keys: &[(&str, &str)]) -> Group {
        let paths: Vec<String> = keys.iter().map(|(key, _)| keys::prefix("jobs") + key).collect();
        let rows = paths.iter().zip(keys).map(|(path, (key, value))| KeyValue {
            key: path.as_bytes(),
            value: value.as_bytes(),
            create_revision: 1,
            mod_revision: 1,
            has_lease: key.starts_with("workers/"),
        });
        Group::load("jobs", rows, 9, 0)
    }

    /// One shard in each condition. `c1` is absent, and its zone is forced.
    pub(crate) fn troubled() -> Group {
        group(&[
            ("accepted", r#"{"shards":{"orders":5},"stateful":true,"replicas":2,"zones":["a","b"],"delay":"1h"}"#),
            ("workers/a1", r#"{"zone":"a","disk":{"total":200,"free":150}}"#),
            ("workers/a2", r#"{"zone":"a"}"#),
            ("workers/b1", r#"{"zone":"b"}"#),
            ("shards/orders-0", r#"{"epoch":3,"primary":"a1","replicas":["a1","b1"],"in_sync":["a1","b1"]}"#),
            (
                "shards/orders-1",
                r#"{"epoch":3,"primary":"b1","replicas":["b1","a1","a2"],"in_sync":["b1","a1"],"leaving":["a1"],"cause":"balance"}"#,
            ),
            (
                "shards/orders-2",
                r#"{"epoch":4,"replicas":["a2","b1"],"in_sync":["a2","b1"],"releasing":"b1","successor":"a2"}"#,
            ),
            ("shards/orders-3", r#"{"epoch":3,"primary":"a1","replicas":["a1","c1"],"in_sync":["a1"]}"#),
            ("shards/orders-4", r#"{"epoch":7,"replicas":["c1","a2"],"in_sync":["c1"]}"#),
        ])
    }
}
