//! The transaction that stores a draft, with a compare for each premise. It changes no draft.

use std::collections::BTreeSet;

use super::{Draft, has};
use crate::group::entry::{Assigned, Holder, mod_revision};
use crate::group::{Compare, Transaction};
use crate::keys::Key;
use crate::values::{self, Assignment, Role, Shard};

/// One transaction deletes so many stray reports of a shard.
const STRAY_REPORTS: usize = 16;

impl Draft<'_> {
    /// The assignments that differ from the stored ones, or that the worker ignores because its key is newer.
    pub(in crate::group) fn outdated(&self) -> impl Iterator<Item = (&str, Role)> {
        self.roles().filter(|&(worker, role)| {
            let stored = self.facts.entry.holder(worker).and_then(|holder| holder.assignment.as_ref());
            let wanted = Assigned::new(role, self.shard.epoch, self.shard.primary.as_deref(), &self.shard.replicas);
            self.is_retried(worker)
                || self.has_new_data(worker)
                || stored.is_none_or(|stored| {
                    stored.value != Some(wanted) || stored.mod_revision < self.facts.workers.create_revision(worker)
                })
        })
    }

    /// The workers whose assignment and report are deleted.
    fn finished(&self) -> impl Iterator<Item = &str> {
        let assignees = self.facts.entry.assignees().map(|holder| holder.worker.as_str());
        assignees.filter(|worker| !has(&self.shard.replicas, worker) && !has(&self.shard.dropping, worker))
    }

    /// Reports without an assignment. They are deleted, so that they fill neither the store nor the leader's memory.
    fn strays(&self) -> impl Iterator<Item = &Holder> {
        let is_stray = |holder: &&Holder| holder.report.is_some() && !holder.is_listed;
        let strays = self.facts.entry.holders.iter().filter(is_stray);
        strays.filter(|holder| !has(&self.shard.replicas, &holder.worker)).take(STRAY_REPORTS)
    }

    /// Whether the shard needs no key: it has never had a worker, or it is removed and all workers have dropped it.
    fn is_blank(&self) -> bool {
        let is_unused = self.shard.replicas.is_empty() && self.shard.dropping.is_empty();
        is_unused && (self.facts.wanted == 0 || self.shard.epoch == 0)
    }

    /// Whether the stored keys differ from this draft.
    pub(in crate::group) fn needs_write(&self) -> bool {
        let is_stored = if self.is_blank() {
            self.facts.entry.key.is_none()
        } else {
            self.facts.entry.value() == Some(&self.shard)
        };
        !is_stored
            || self.outdated().next().is_some()
            || self.finished().next().is_some()
            || self.strays().next().is_some()
    }

    /// The transaction that stores this draft. The caller adds the compare of `accepted`.
    pub(in crate::group) fn transaction(&self, group: &str, shard: &str) -> Transaction {
        let Shard { epoch, primary, replicas, in_sync, releasing, .. } = &self.shard;
        assert!(primary.is_none() || releasing.is_none(), "a shard has no primary while one is releasing it");
        assert!(*primary == self.before.primary || *epoch > self.before.epoch, "the epoch rises with each primary");

        let report = |worker: &str| Key::Report { worker, shard }.path(group);
        let assignment = |worker: &str| Key::Assignment { worker, shard }.path(group);
        let mut transaction = Transaction { compares: self.compares(group, shard), ..Transaction::default() };
        if self.is_blank() && self.facts.entry.key.is_some() {
            transaction.deletes.push(Key::Shard(shard).path(group));
        } else if let Some(stray) = self.strays().next()
            && self.is_blank()
        {
            // With this compare a commit always changes a key, so the watch brings its revision.
            let revision = mod_revision(stray.report.as_ref());
            transaction.compares.push(Compare::ModRevision { key: report(&stray.worker), revision });
        } else {
            transaction.puts.push((Key::Shard(shard).path(group), values::encode(&self.shard)));
        }

        // An empty set allows the primary to create its data.
        let in_sync = if self.shard.starts_empty { &Vec::new() } else { in_sync };
        for (worker, role) in self.outdated() {
            let value = Assignment {
                role,
                epoch: *epoch,
                primary: primary.clone(),
                replicas: replicas.clone(),
                in_sync: Some(in_sync.clone()),
            };
            transaction.puts.push((assignment(worker), values::encode(&value)));
        }

        transaction.deletes.extend(self.finished().flat_map(|worker| [assignment(worker), report(worker)]));
        transaction.deletes.extend(self.strays().map(|stray| report(&stray.worker)));
        // A report about an earlier replica on the same worker says nothing about the new one.
        let added = replicas.iter().filter(|worker| !has(&self.before.replicas, worker) || self.has_new_data(worker));
        let known = added.filter(|worker| self.facts.entry.holder(worker).is_some());
        transaction.deletes.extend(known.map(|worker| report(worker)));
        transaction
    }

    fn compares(&self, group: &str, shard: &str) -> Vec<Compare> {
        let entry = self.facts.entry;
        let key = Key::Shard(shard).path(group);
        let mut compares = vec![Compare::ModRevision { key, revision: mod_revision(entry.key.as_deref()) }];
        // A write that keeps the primary and all replicas has no premise in the report: the next one reads it again.
        // Primaries report after each new assignment, so this compare would fail most batches of a busy group.
        let drops = self.before.replicas.iter().any(|worker| !has(&self.shard.replicas, worker));
        if let Some(worker) = self.before.primary.as_deref()
            && (self.has_new_epoch() || drops)
        {
            let revision = mod_revision(entry.holder(worker).and_then(|holder| holder.report.as_ref()));
            compares.push(Compare::ModRevision { key: Key::Report { worker, shard }.path(group), revision });
        }
        let listed = entry.holders.iter().filter(|holder| holder.is_listed).map(|holder| &holder.worker);
        compares.extend(listed.chain(&self.shard.replicas).collect::<BTreeSet<_>>().into_iter().map(|worker| {
            let revision = self.facts.workers.create_revision(worker);
            Compare::CreateRevision { key: Key::Worker(worker).path(group), revision }
        }));
        compares
    }
}
