//! The workers of a group: their keys, which of them are registered, and their shards.

use std::collections::{BTreeMap, BTreeSet};

use placement::{Disk, Node, NodeState, ShardId};

use super::KeyValue;
use crate::keys::{self, NAME_RULE};
use crate::values::{Status, Worker};

/// A new leader knows this problem by its text in the status, so it is part of the stored format: do not reword it.
const NO_LEASE: &str = "it has no lease";

/// A worker that has a key or takes part in a shard.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// 0: the worker has no key.
    create_revision: u64,
    /// The reason why its key is bad.
    problem: Option<String>,
    /// The error of a value whose bad fields keep their last good values.
    pub(super) bad_value: Option<String>,
    /// Whether its present key has had a good value.
    had_good_value: bool,
    /// The `create_revision` of `evicted/W`, or 0.
    evicted_revision: u64,
    /// The revision of its last report.
    report_revision: u64,
    /// Whether it has got a new key while it had replicas, and is not registered with that key yet.
    is_returning: bool,
    /// The bytes of copies that have ended since its `disk` last changed, and of those between its last two changes.
    /// The worker may have measured its disk before a copy's end, and written the figure after it.
    uncounted_bytes: [u64; 2],
    /// Its last good value.
    pub(super) value: Worker,
    pub(super) is_registered: bool,
    /// The start of its delay, while it is not registered and is a node of the planner.
    pub(super) absent_since_milliseconds: Option<u64>,
    pub(super) shards: BTreeSet<ShardId>,
}

impl Record {
    fn is_good(&self) -> bool {
        self.create_revision > 0 && self.problem.is_none() && !self.is_evicted()
    }

    /// An eviction does not concern a later key.
    fn is_evicted(&self) -> bool {
        self.evicted_revision > self.create_revision
    }

    pub(super) fn uncounted_bytes(&self) -> u64 {
        self.uncounted_bytes[0].saturating_add(self.uncounted_bytes[1])
    }

    /// Takes a value of its key. `status` has an earlier leader's knowledge of a key that this one sees first.
    fn read(&mut self, name: &str, key: KeyValue<'_>, is_first: bool, status: Option<&Status>) {
        let status = status.filter(|status| is_first && status.revision >= key.create_revision);
        if let Some(status) = status.filter(|status| status.bad_values.contains_key(name)) {
            self.value = status.last_seen.get(name).cloned().unwrap_or_default();
            self.had_good_value = true;
        }

        let (value, error) = self.value.followed_by(key.value);
        // The key may have turned bad after the last status.
        let was_ignored = status.and_then(|status| status.ignored.get(name)).is_some_and(|reason| reason != NO_LEASE);
        let is_rewritten = is_first && key.mod_revision > key.create_revision && !was_ignored;
        self.had_good_value |= error.is_none() || (is_rewritten && Worker::tells_data_id(key.value));

        let grown = self.value.disk.zip(value.disk).map_or(u64::MAX, |(old, new)| old.free.saturating_sub(new.free));
        let stored = status.filter(|it| it.revision >= key.mod_revision).and_then(|it| it.uncounted_bytes.get(name));
        // The same figure again is no new measurement.
        if value.disk != self.value.disk || is_first {
            self.uncounted_bytes = [stored.copied().unwrap_or(0), self.uncounted_bytes[0].saturating_sub(grown)];
        }

        self.value = value;
        if !keys::is_name(name) {
            self.problem = Some(format!("its name is invalid: {NAME_RULE}"));
        } else if !key.has_lease {
            self.problem = Some(NO_LEASE.to_owned());
        } else if self.had_good_value {
            self.bad_value = error;
        } else {
            self.problem = error;
        }
    }

    /// The reason why a worker with a key is not registered.
    pub(super) fn ignored(&self) -> Option<&str> {
        if self.is_evicted() {
            return Some("it is evicted, and its key ends after its TTL. If not, run `conclave placement evict` again");
        }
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
        Some(Node { state, uncounted_bytes: self.uncounted_bytes(), ..node(name, &self.value) })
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
    /// Workers that have returned to their replicas and are not stable yet, each with the time of its return.
    returned: BTreeMap<String, u64>,
    /// Workers that may have a bad value or uncounted bytes.
    noted: BTreeSet<String>,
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

    pub(super) fn is_evicted(&self, name: &str) -> bool {
        self.get(name).is_some_and(Record::is_evicted)
    }

    /// The data ID in the worker's present key.
    pub(super) fn data_id(&self, name: &str) -> Option<&String> {
        self.get(name).filter(|it| it.create_revision > 0).map(|it| &it.value.data_id).filter(|id| !id.is_empty())
    }

    /// Whether the worker has written any report since it has registered.
    pub(super) fn has_reported(&self, name: &str) -> bool {
        self.get(name).is_some_and(|record| record.report_revision > record.create_revision)
    }

    /// The workers that have a bad value or uncounted bytes, and maybe others.
    pub(super) fn noted(&self) -> impl Iterator<Item = (&String, &Record)> {
        self.noted.iter().filter_map(|name| self.records.get_key_value(name))
    }

    pub(super) fn is_unstable(&self, name: &str) -> bool {
        self.returned.contains_key(name)
    }

    /// The time at which the next returned worker is stable.
    pub(super) fn next_stable(&self, stable_milliseconds: u64) -> Option<u64> {
        self.returned.values().min().map(|since| since.saturating_add(stable_milliseconds))
    }

    pub(super) fn notice_stable(&mut self, stable_milliseconds: u64, now_milliseconds: u64) {
        self.returned.retain(|name, since| {
            let is_stable = now_milliseconds.abs_diff(*since) >= stable_milliseconds;
            if is_stable {
                self.changed.entry(name.clone()).or_default();
            }
            !is_stable
        });
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Takes the revision of a report. Returns whether it is the first of the worker's present key.
    pub(super) fn note_report(&mut self, name: &str, revision: u64) -> bool {
        let had_reported = self.has_reported(name);
        let record = self.record(name);
        record.report_revision = record.report_revision.max(revision);
        !had_reported
    }

    /// Counts a finished copy until the worker's `disk` shows it.
    pub(super) fn note_copy(&mut self, name: &str, bytes: u64) {
        if let Some(record) = self.records.get_mut(name).filter(|record| bytes > 0 && record.value.disk.is_some()) {
            record.uncounted_bytes[0] = record.uncounted_bytes[0].saturating_add(bytes);
            self.noted.insert(name.to_owned());
            self.touch(name, false);
        }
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

    pub(super) fn set_key(&mut self, name: &str, key: Option<KeyValue<'_>>, status: Option<&Status>) {
        let record = self.record(name);
        let revision = key.map_or(0, |key| key.create_revision);
        let old_revision = std::mem::replace(&mut record.create_revision, revision);
        record.problem = None;
        record.bad_value = None;
        if revision != old_revision {
            record.had_good_value = false;
            record.uncounted_bytes = [0; 2];
            record.is_returning = revision > 0 && !record.shards.is_empty();
        }
        if let Some(key) = key {
            record.read(name, key, revision != old_revision, status);
        }
        if record.bad_value.is_some() || record.uncounted_bytes() > 0 {
            self.noted.insert(name.to_owned());
        } else {
            self.noted.remove(name);
        }
        self.waiting.remove(&(old_revision, name.to_owned()));
        self.enqueue(name, revision != old_revision);
    }

    pub(super) fn set_evicted(&mut self, name: &str, revision: u64) {
        self.record(name).evicted_revision = revision;
        self.enqueue(name, true);
    }

    fn enqueue(&mut self, name: &str, concerns_shards: bool) {
        let record = self.record(name);
        let place = (record.create_revision, name.to_owned());
        let is_waiting = record.is_good() && !record.is_registered;
        if is_waiting {
            self.waiting.insert(place);
        } else {
            self.waiting.remove(&place);
        }
        self.touch(name, concerns_shards);
    }

    /// Registers good keys up to `limit` workers, and starts the delay of the workers that have left.
    /// Returns the changed workers, each with whether the change concerns its shards.
    pub(super) fn take_changes(&mut self, limit: usize, now_milliseconds: u64) -> BTreeMap<String, bool> {
        let mut changed = std::mem::take(&mut self.changed);
        for (name, concerns_shards) in &mut changed {
            if self.records.get_mut(name).is_some_and(|it| it.is_good() && std::mem::take(&mut it.is_returning)) {
                self.returned.insert(name.clone(), now_milliseconds);
            }
            if let Some(record) = self.records.get_mut(name).filter(|it| it.is_registered && !it.is_good()) {
                record.is_registered = false;
                record.absent_since_milliseconds = Some(now_milliseconds);
                self.registered -= 1;
                self.unregistered.insert(name.clone());
                *concerns_shards = true;
            }
        }

        while self.registered < limit
            && let Some((_, name)) = self.waiting.pop_first()
        {
            let record = self.record(&name);
            record.is_registered = true;
            record.absent_since_milliseconds = None;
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
            if let Some(value) = status.and_then(|status| status.last_seen.get(name))
                && !record.had_good_value
            {
                record.value = Worker { data_id: std::mem::take(&mut record.value.data_id), ..value.clone() };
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
        if record.create_revision == 0 && record.evicted_revision == 0 {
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
