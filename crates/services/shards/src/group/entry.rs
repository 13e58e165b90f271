//! The stored keys of one shard: `shards/S`, its assignments and its reports. It decides nothing.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::KeyValue;
use super::status::Tally;
use crate::values::{self, Assignment, Report, Role, Shard};
use crate::{json, keys};

/// An epoch is a revision, and etcd's revisions are signed.
const MAX_EPOCH: u64 = i64::MAX as u64;

/// The most names in a report's `in_sync`: twice the replicas of a spec, because each can be in a move.
const MAX_IN_SYNC: usize = 30;

/// A key's value, and the revision of its last change.
#[derive(Clone, Debug)]
pub(super) struct Stored<T> {
    /// `None`: the value cannot be read.
    pub(super) value: Option<T>,
    pub(super) mod_revision: u64,
}

/// The `mod_revision` as a compare sees it.
pub(super) fn mod_revision<T>(key: Option<&Stored<T>>) -> u64 {
    key.map_or(0, |key| key.mod_revision)
}

/// An assignment in a few bytes, because a group can have a million of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Assigned {
    pub(super) role: Role,
    pub(super) epoch: u64,
    /// A hash of `primary` and `replicas`.
    members: u64,
}

impl Assigned {
    pub(super) fn new(role: Role, epoch: u64, primary: Option<&str>, replicas: &[String]) -> Assigned {
        let mut hasher = DefaultHasher::new();
        (primary, replicas).hash(&mut hasher);
        Assigned { role, epoch, members: hasher.finish() }
    }
}

/// The keys of one worker for one shard.
#[derive(Clone, Debug)]
pub(super) struct Holder {
    pub(super) worker: String,
    pub(super) assignment: Option<Stored<Assigned>>,
    pub(super) report: Option<Stored<Report>>,
    /// The `mod_revision` of the last report, also if that is deleted. A list of keys does not show deleted ones.
    pub(super) report_revision: u64,
    /// Whether the shard stands in the worker's list of shards.
    pub(super) is_listed: bool,
    /// Whether the replica is new, and has not been in sync yet.
    pub(super) is_filling: bool,
}

impl Holder {
    pub(super) fn assigned(&self) -> Option<Assigned> {
        self.assignment.as_ref()?.value
    }

    pub(super) fn reported(&self) -> Option<&Report> {
        self.report.as_ref()?.value.as_ref()
    }
}

/// The keys of one shard.
#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    pub(super) key: Option<Box<Stored<Shard>>>,
    /// In the order of the workers' names.
    pub(super) holders: Vec<Holder>,
    /// The shard's part of the group's figures.
    pub(super) tally: Tally,
}

impl Entry {
    pub(super) fn value(&self) -> Option<&Shard> {
        self.key.as_ref()?.value.as_ref()
    }

    pub(super) fn holder(&self, worker: &str) -> Option<&Holder> {
        self.position(worker).ok().map(|index| &self.holders[index])
    }

    /// The workers that have an assignment.
    pub(super) fn assignees(&self) -> impl Iterator<Item = &Holder> {
        self.holders.iter().filter(|holder| holder.assignment.is_some())
    }

    pub(super) fn set_key(&mut self, key: Option<KeyValue<'_>>) {
        self.key = key.map(|key| {
            Box::new(Stored { value: values::decode(key.value).filter(is_consistent), mod_revision: key.mod_revision })
        });
        let named =
            self.value().map(|shard| shard.replicas.iter().chain(&shard.releasing).cloned().collect::<Vec<_>>());
        for worker in named.unwrap_or_default() {
            self.holder_mut(&worker);
        }
    }

    pub(super) fn set_assignment(&mut self, worker: &str, key: Option<KeyValue<'_>>) {
        let holder = self.holder_mut(worker);
        holder.is_filling |= holder.assigned().is_none_or(|assigned| assigned.role == Role::Drop);
        holder.assignment = key.map(|key| {
            let value = values::decode::<Assignment>(key.value).filter(|value| value.epoch < MAX_EPOCH);
            let value = value.map(|it| Assigned::new(it.role, it.epoch, it.primary.as_deref(), &it.replicas));
            Stored { value, mod_revision: key.mod_revision }
        });
    }

    pub(super) fn set_report(&mut self, worker: &str, key: Option<KeyValue<'_>>) {
        let holder = self.holder_mut(worker);
        holder.report_revision = key.map_or(holder.report_revision, |key| key.mod_revision);
        holder.report = key.map(|key| Stored {
            value: values::decode(key.value).filter(is_small).map(shorten),
            mod_revision: key.mod_revision,
        });
    }

    /// Tells `list` of each worker that has joined (`true`) or left the shard, and forgets those without keys.
    pub(super) fn update_lists(&mut self, mut list: impl FnMut(&str, bool)) {
        let shard = self.key.as_ref().and_then(|key| key.value.as_ref());
        self.holders.retain_mut(|holder| {
            let is_named = |shard: &Shard| shard.replicas.iter().chain(&shard.releasing).any(|it| *it == holder.worker);
            let takes_part = holder.assignment.is_some() || shard.is_some_and(is_named);
            if takes_part != holder.is_listed {
                holder.is_listed = takes_part;
                list(&holder.worker, takes_part);
            }
            takes_part || holder.report.is_some()
        });
    }

    fn position(&self, worker: &str) -> Result<usize, usize> {
        self.holders.binary_search_by(|holder| holder.worker.as_str().cmp(worker))
    }

    fn holder_mut(&mut self, worker: &str) -> &mut Holder {
        let index = self.position(worker).unwrap_or_else(|index| {
            // A vector's first growth is to four items, and most shards have fewer.
            if self.holders.len() < 4 {
                self.holders.reserve_exact(1);
            }
            let holder = Holder {
                worker: worker.to_owned(),
                assignment: None,
                report: None,
                report_revision: 0,
                is_listed: false,
                is_filling: false,
            };
            self.holders.insert(index, holder);
            index
        });
        &mut self.holders[index]
    }
}

/// Whether a report may stay in memory. Decoded, a list of short names takes many times the bytes that count for the quota.
fn is_small(report: &Report) -> bool {
    report.in_sync.as_ref().is_none_or(|names| names.len() <= MAX_IN_SYNC)
}

/// An empty reason is no failure, because Go writes it for a missing one.
fn shorten(report: Report) -> Report {
    Report { failed: report.failed.as_deref().filter(|reason| !reason.is_empty()).map(json::shorten), ..report }
}

/// Whether Conclave can have written this value. Any client with write permission can change the key.
fn is_consistent(shard: &Shard) -> bool {
    let replicas: BTreeSet<&String> = shard.replicas.iter().collect();
    let mut members = shard.primary.iter().chain(&shard.successor).chain(&shard.in_sync).chain(&shard.leaving);
    shard.epoch < MAX_EPOCH
        && replicas.len() == shard.replicas.len()
        && shard.replicas.iter().chain(&shard.releasing).all(|worker| keys::is_name(worker))
        && members.all(|worker| replicas.contains(worker))
        && (shard.primary.is_none() || shard.releasing.is_none())
}
