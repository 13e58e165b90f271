//! The workers of a group: their keys, which of them are registered, and their shards. It knows no role.

use std::collections::{BTreeMap, BTreeSet};

use placement::{Disk, Node, NodeState, ShardId};

use super::KeyValue;
use crate::keys::{self, NAME_RULE};
use crate::values::{Status, Worker};

/// A worker that has a key or takes part in a shard.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// 0: the worker has no key.
    create_revision: u64,
    /// The reason why its key is bad.
    problem: Option<String>,
    /// Its last good value.
    pub(super) value: Worker,
    pub(super) is_registered: bool,
    /// The start of its delay, while it is not registered and is a node of the planner.
    pub(super) absent_since_milliseconds: Option<u64>,
    pub(super) shards: BTreeSet<ShardId>,
}

impl Record {
    fn is_good(&self) -> bool {
        self.create_revision > 0 && self.problem.is_none()
    }

    /// The reason why a worker with a key is not registered.
    pub(super) fn ignored(&self) -> Option<&str> {
        let past_limit = "the limit of workers is reached: remove a worker, or raise placement.workers";
        (self.create_revision > 0 && !self.is_registered).then(|| self.problem.as_deref().unwrap_or(past_limit))
    }

    /// The worker as the planner sees it, if it is registered or absent.
    pub(super) fn node(&self, name: &str, is_drained: bool) -> Option<Node> {
        let state = match self.absent_since_milliseconds {
            Some(since_milliseconds) => NodeState::Absent { since_milliseconds },
            None if !self.is_registered => return None,
            None if is_drained || self.value.drain => NodeState::Draining,
            None => NodeState::Live,
        };
        Some(Node { state, ..node(name, &self.value) })
    }
}

/// A live node for a worker.
pub(super) fn node(name: &str, worker: &Worker) -> Node {
    let disk = worker.disk.map(|disk| Disk { total_bytes: disk.total, free_bytes: disk.free });
    Node { labels: worker.labels.clone(), weight: worker.weight, disk, ..Node::new(name, &worker.zone) }
}

/// All workers by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Workers {
    records: BTreeMap<String, Record>,
    registered: usize,
    unregistered: BTreeSet<String>,
    /// Good keys that are not registered yet, the oldest first.
    waiting: BTreeSet<(u64, String)>,
    /// Workers whose node may have changed. `true`: the change concerns their shards too.
    changed: BTreeMap<String, bool>,
}

impl Workers {
    pub(super) fn get(&self, name: &str) -> Option<&Record> {
        self.records.get(name)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&String, &Record)> {
        self.records.iter()
    }

    /// The absent and the ignored workers.
    pub(super) fn unregistered(&self) -> impl Iterator<Item = (&String, &Record)> {
        self.unregistered.iter().filter_map(|name| self.records.get_key_value(name))
    }

    pub(super) fn registered(&self) -> usize {
        self.registered
    }

    pub(super) fn is_registered(&self, name: &str) -> bool {
        self.get(name).is_some_and(|record| record.is_registered)
    }

    /// The `create_revision` of the worker's key, good or bad. 0: it has none.
    pub(super) fn create_revision(&self, name: &str) -> u64 {
        self.get(name).map_or(0, |record| record.create_revision)
    }

    fn record(&mut self, name: &str) -> &mut Record {
        if !self.records.contains_key(name) {
            self.records.insert(name.to_owned(), Record::default());
            self.unregistered.insert(name.to_owned());
        }
        self.records.get_mut(name).expect("the record exists or was inserted")
    }

    pub(super) fn touch(&mut self, name: &str, concerns_shards: bool) {
        *self.changed.entry(name.to_owned()).or_default() |= concerns_shards;
    }

    pub(super) fn set_key(&mut self, name: &str, key: Option<KeyValue<'_>>) {
        let record = self.record(name);
        let old_revision = std::mem::replace(&mut record.create_revision, key.map_or(0, |key| key.create_revision));
        record.problem = key.and_then(|key| read(name, key).map(|value| record.value = value).err());
        let (revision, is_waiting) = (record.create_revision, record.is_good() && !record.is_registered);
        self.waiting.remove(&(old_revision, name.to_owned()));
        if is_waiting {
            self.waiting.insert((revision, name.to_owned()));
        }
        self.touch(name, revision != old_revision);
    }

    /// Registers good keys up to `limit` workers, and starts the delay of the workers that have left.
    /// Returns the changed workers, each with whether the change concerns its shards.
    pub(super) fn take_changes(&mut self, limit: usize, now_milliseconds: u64) -> BTreeMap<String, bool> {
        let mut changed = std::mem::take(&mut self.changed);
        for (name, concerns_shards) in &mut changed {
            if let Some(record) = self.records.get_mut(name).filter(|it| it.is_registered && !it.is_good()) {
                (record.is_registered, record.absent_since_milliseconds) = (false, Some(now_milliseconds));
                self.registered -= 1;
                self.unregistered.insert(name.clone());
                *concerns_shards = true;
            }
        }
        while self.registered < limit
            && let Some((_, name)) = self.waiting.pop_first()
        {
            let record = self.record(&name);
            (record.is_registered, record.absent_since_milliseconds) = (true, None);
            self.registered += 1;
            self.unregistered.remove(&name);
            changed.insert(name, true);
        }
        changed
    }

    /// Adds a shard to a worker's list. Returns whether the worker has become an absent node by that.
    /// The stored status may know such a worker from an earlier leader.
    pub(super) fn join(&mut self, name: &str, shard: ShardId, status: Option<&Status>, now_milliseconds: u64) -> bool {
        let record = self.record(name);
        record.shards.insert(shard);
        let is_new = !record.is_registered && record.absent_since_milliseconds.is_none();
        if is_new {
            let since = status.and_then(|status| status.absent.get(name).copied());
            record.absent_since_milliseconds = Some(since.unwrap_or(now_milliseconds));
            if let Some(value) = status.and_then(|status| status.last_seen.get(name)).filter(|_| !record.is_good()) {
                record.value = value.clone();
            }
        }
        is_new
    }

    pub(super) fn leave(&mut self, name: &str, shard: ShardId) {
        self.record(name).shards.remove(&shard);
    }

    /// Forgets a worker that is no node of the planner, unless it has a key.
    pub(super) fn retire(&mut self, name: &str) {
        let record = self.record(name);
        record.absent_since_milliseconds = None;
        if record.create_revision == 0 {
            self.records.remove(name);
            self.unregistered.remove(name);
        }
    }

    pub(super) fn restart_delays(&mut self, now_milliseconds: u64) {
        for (name, record) in &mut self.records {
            if let Some(since) = &mut record.absent_since_milliseconds {
                *since = now_milliseconds;
                self.changed.entry(name.clone()).or_default();
            }
        }
    }
}

fn read(name: &str, key: KeyValue<'_>) -> Result<Worker, String> {
    if !keys::is_name(name) {
        Err(format!("its name is invalid: {NAME_RULE}"))
    } else if !key.has_lease {
        Err("it has no lease".into())
    } else {
        Worker::parse(key.value)
    }
}
