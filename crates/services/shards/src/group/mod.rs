//! One group as a plain value: changes of its keys and the time go in, transactions come out.
//! It uses no clock, thread or etcd client.
//!
//! A [`Group`] is a copy of the group's keys at one revision. Its own writes come back by the watch like all others, so
//! a new leader, `conclave why` and a dry run build the same value from a list of the keys.
//!
//! | module | job |
//! |---|---|
//! | `entry`, `workers`, `acceptance` | the keys of a shard, of the workers, and `spec` with `accepted` |
//! | `draft` | the next value of a shard, with all rules that safety depends on |
//! | `deadlines` | the reports that workers owe, silent workers, and the times at which a shard changes by itself |
//! | `failure_index` | the shards that have failed on each worker |
//! | `refresh` | gives changed workers and drafts to the planner, and queues the shards that need a write |
//! | `writes`, `status` | the order and the size of transactions, and the key `status` |
//! | `read` | lists, explanations and dry runs |

mod acceptance;
mod deadlines;
mod draft;
mod entry;
mod failure_index;
mod read;
mod refresh;
mod status;
#[cfg(test)]
mod tests;
mod transaction;
mod workers;
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use placement::{Planner, Rules, ShardId};

use self::acceptance::Specs;
use self::deadlines::{Deadlines, Gathering};
use self::entry::{Entry, Stored};
use self::failure_index::FailureIndex;
pub use self::read::{Answer, Explanation, Load, Move, Plan, ShardView, WhatIf, WorkerChange, WorkerState, WorkerView};
use self::status::Totals;
pub use self::transaction::{Compare, KeyValue, Outcome, Transaction};
use self::workers::Workers;
use self::writes::Writer;
use crate::keys::{self, Key};
use crate::spec::{MAX_REPLICAS, Spec};
use crate::values::{self, Status};

/// The bounds of one group. A lower limit leaves the accepted spec in force, and registered workers registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// A spec that grows beyond so many replicas is refused.
    pub replicas: u64,
    /// Further workers are ignored, the youngest keys first.
    pub workers: usize,
    /// If set, the group's first spec is refused with this error.
    pub refusal: Option<String>,
    /// The most compares of a transaction, and the most writes. The change of a single shard is never split.
    pub transaction_operations: usize,
    /// The most bytes of keys and values in a transaction that changes several shards.
    pub transaction_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            replicas: MAX_REPLICAS.into(),
            workers: 10_000,
            refusal: None,
            transaction_operations: 512,
            transaction_bytes: 256 << 10,
        }
    }
}

/// The keys of one group, and the decisions that follow from them. Times are Unix milliseconds.
#[derive(Clone, Debug)]
pub struct Group {
    name: String,
    limits: Limits,
    /// The revision and the time of the last `advance`.
    revision: u64,
    now_milliseconds: u64,
    /// Keys with a lower revision may come from a backup.
    history_start: u64,
    /// Whether keys have changed since. They may be a part of a revision, on which nothing may be decided.
    is_advancing: bool,
    /// False for a reader that has listed shards, but no assignments and reports.
    has_reports: bool,
    /// The revision of the last write of a worker or an operator.
    outside_revision: u64,
    /// The only shard of the spec that a reader needs.
    only_shard: Option<String>,
    /// The `mod_revision` of `retry`.
    retry_revision: u64,
    deadlines: Deadlines,
    gathering: Gathering,
    specs: Specs,
    status: Option<Stored<Status>>,
    workers: Workers,
    /// Each shard that the spec makes or that has a key.
    entries: BTreeMap<ShardId, Entry>,
    /// Shards whose facts have changed since the planner got them.
    changed: BTreeSet<ShardId>,
    /// Workers that may have neither a registration nor a shard left.
    retiring: BTreeSet<String>,
    totals: Totals,
    failures: FailureIndex,
    planner: Planner,
    writer: Writer,
}

impl Group {
    /// A group without keys.
    pub fn new(name: &str, limits: Limits) -> Group {
        Group {
            name: name.to_owned(),
            limits,
            revision: 0,
            now_milliseconds: 0,
            history_start: 0,
            is_advancing: true,
            has_reports: true,
            outside_revision: 0,
            only_shard: None,
            retry_revision: 0,
            deadlines: Deadlines::default(),
            gathering: Gathering::default(),
            specs: Specs::default(),
            status: None,
            workers: Workers::default(),
            entries: BTreeMap::new(),
            changed: BTreeSet::new(),
            retiring: BTreeSet::new(),
            totals: Totals::default(),
            failures: FailureIndex::default(),
            planner: Planner::new(Rules::default()),
            writer: Writer::default(),
        }
    }

    /// Tells a group without keys that keys below this revision may come from a backup.
    #[must_use]
    pub fn with_history_start(self, history_start: u64) -> Group {
        Group { history_start, ..self }
    }

    /// A group with the keys of one revision, in any order that has `status` before the workers.
    ///
    /// A reader may leave out all assignments and reports. It then sees no sizes and no awaited reports.
    pub fn load<'a>(
        name: &str,
        keys: impl IntoIterator<Item = KeyValue<'a>>,
        revision: u64,
        now_milliseconds: u64,
    ) -> Group {
        Group::load_part(name, None, keys, revision, now_milliseconds)
    }

    /// The same, or with `only_shard` a group that lacks all other shards. Its workers then seem to hold nothing else.
    pub fn load_part<'a>(
        name: &str,
        only_shard: Option<&str>,
        keys: impl IntoIterator<Item = KeyValue<'a>>,
        revision: u64,
        now_milliseconds: u64,
    ) -> Group {
        let mut group = Group::new(name, Limits { workers: usize::MAX, ..Limits::default() });
        group.only_shard = only_shard.map(str::to_owned);
        keys.into_iter().for_each(|key| group.put(key));
        let mut holders = group.entries.values().flat_map(|entry| &entry.holders).peekable();
        group.has_reports =
            holders.peek().is_none() || holders.any(|it| it.assignment.is_some() || it.report.is_some());
        group.advance(revision, now_milliseconds);
        group
    }

    /// Takes a listed or a changed key, also one that this group has written. [`advance`](Self::advance) must follow.
    pub fn put(&mut self, key: KeyValue<'_>) {
        self.set(key.key, Some(key), key.mod_revision);
    }

    /// Takes the deletion of a key at `revision`. [`advance`](Self::advance) must follow.
    pub fn delete(&mut self, key: &[u8], revision: u64) {
        self.set(key, None, revision);
    }

    fn set(&mut self, path: &[u8], key: Option<KeyValue<'_>>, revision: u64) {
        if keys::group_of(path) != Some(&self.name) {
            return;
        }

        self.is_advancing = true;
        let meaning = Key::parse(path).map(|(_, meaning)| meaning);
        match meaning {
            Some(Key::Spec) => self.specs.set_spec(key),
            Some(Key::Accepted) => self.specs.set_accepted(key),
            Some(Key::Extension) => self.specs.set_extension(key),
            Some(Key::Status) => {
                self.status = key.map(|key| Stored { value: values::decode(key.value), mod_revision: revision });
            }
            Some(Key::Retry) => {
                self.retry_revision = key.map_or(0, |key| key.mod_revision);
                self.changed.extend(self.failures.all());
            }
            Some(Key::Worker(worker)) => {
                let status = self.status.as_ref().and_then(|status| status.value.as_ref());
                self.workers.set_key(worker, key, status);
                self.gathering.note_worker(key.map_or(0, |key| key.create_revision));
            }
            Some(Key::Evicted(worker)) => self.workers.set_evicted(worker, key.map_or(0, |key| key.create_revision)),
            Some(Key::Shard(shard)) => {
                self.gathering.end();
                self.change(shard, |entry| entry.set_key(key));
            }
            Some(Key::Assignment { worker, shard }) => self.change(shard, |entry| entry.set_assignment(worker, key)),
            Some(Key::Report { worker, shard }) => {
                if key.is_some() && self.workers.note_report(worker, revision) {
                    self.workers.touch(worker, self.deadlines.is_silent(worker));
                }
                self.change(shard, |entry| entry.set_report(worker, key));
            }
            None => {}
        }

        if matches!(
            meaning,
            None | Some(Key::Spec | Key::Retry | Key::Worker(_) | Key::Evicted(_) | Key::Report { .. })
        ) {
            self.outside_revision = self.outside_revision.max(revision);
        }
    }

    fn change(&mut self, shard: &str, change: impl FnOnce(&mut Entry)) {
        let Some((set, number)) = keys::split_shard(shard) else { return };
        let set = self.planner.set_id(set).unwrap_or_else(|| self.planner.put_set(set));
        change(self.entries.entry(ShardId { set, number }).or_default());
        self.changed.insert(ShardId { set, number });
    }

    /// Says that the group has all changes up to `revision`, and none of a later one. It makes no plan.
    pub fn advance(&mut self, revision: u64, now_milliseconds: u64) {
        if self.revision == 0 && self.specs.spec_revision() == 0 {
            // A list does not tell when `spec` was deleted.
            self.outside_revision = revision;
        }
        self.revision = revision;
        self.now_milliseconds = now_milliseconds;
        self.is_advancing = false;
        self.refresh();
    }

    /// Changes the limits. The spec is examined again if they may decide otherwise.
    pub fn set_limits(&mut self, limits: Limits) {
        if (limits.replicas, &limits.refusal) != (self.limits.replicas, &self.limits.refusal) {
            self.specs.limits_changed();
        }
        self.limits = limits;
    }

    /// Whether the group has no key that means anything.
    pub fn is_empty(&self) -> bool {
        self.specs.is_empty() && self.status.is_none() && self.entries.is_empty() && self.workers.all().next().is_none()
    }

    /// The group's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The revision of the last [`advance`](Self::advance).
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The spec that is in force.
    pub fn spec(&self) -> Option<&Spec> {
        self.specs.in_force.as_ref()
    }

    /// The stored value of `status`.
    pub fn status(&self) -> Option<&Status> {
        self.status.as_ref()?.value.as_ref()
    }

    fn shard_name(&self, id: ShardId) -> String {
        keys::shard_name(self.planner.set_name(id.set), id.number)
    }

    fn shard_id(&self, name: &str) -> Option<ShardId> {
        let (set, number) = keys::split_shard(name)?;
        Some(ShardId { set: self.planner.set_id(set)?, number }).filter(|id| self.entries.contains_key(id))
    }
}
