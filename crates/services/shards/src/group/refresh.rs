//! Propagation of changed keys to the planner, the figures and the queues of writes. It writes nothing.
//!
//! The planner gets each shard's draft, not its stored value. So one transaction can end a primary and promote the next.
//! The work grows with the changed shards, and with the shards of a worker that comes or goes.

use placement::{Node, NodeId, Replica, SetId, ShardId};

use super::Group;
use super::draft::{Draft, Facts, has};
use super::entry::{Entry, Holder};
use super::status::Tally;
use super::writes::Urgency;
use crate::spec::Spec;
use crate::values::Role;

/// A larger reported size counts as this one, 16 TiB. The sum over a million replicas then fits into 64 bits.
const MAX_BYTES: u64 = 1 << 44;

impl Group {
    pub(super) fn refresh(&mut self) {
        self.changed.extend(self.writer.take_ended(self.revision));
        self.follow_accepted();
        let now = self.now_milliseconds;
        self.changed.extend(self.deadlines.take_due(now));
        self.workers.notice_stable(self.stable_milliseconds(), now);
        self.gathering.advance(self.specs.spec_revision(), now);
        // Shards make workers silent and fill their disks. A silent worker loses its new copies.
        loop {
            self.refresh_workers();
            self.refresh_shards();
            if !self.workers.has_changes() {
                break;
            }
        }
        if self.retire_workers() {
            // The planner gives a removed node's number out again, so no pin may keep it.
            self.change_named_shards();
            self.refresh_shards();
        }
    }

    /// The time for which a returned worker gets no hand-over for balance.
    pub(super) fn stable_milliseconds(&self) -> u64 {
        self.spec().map_or(0, |spec| spec.timeout_milliseconds / 2)
    }

    fn refresh_workers(&mut self) {
        let changes = self.workers.take_changes(self.limits.workers, self.now_milliseconds);
        if changes.values().any(|&concerns_shards| concerns_shards) {
            self.change_named_shards();
        }
        for (name, concerns_shards) in changes {
            if concerns_shards {
                self.changed.extend(self.failures.of(&name));
            }
            let Some(record) = self.workers.get(&name) else { continue };
            if concerns_shards {
                self.changed.extend(&record.shards);
            }
            self.put_node(&name);
            self.retiring.insert(name);
        }
    }

    fn change_named_shards(&mut self) {
        let named = self.spec().map(|spec| self.named_shards(spec));
        self.changed.extend(named.unwrap_or_default());
    }

    fn put_node(&mut self, name: &str) {
        let is_drained = self.spec().is_some_and(|spec| spec.drain.contains(name));
        if let Some(node) = self.workers.get(name).and_then(|record| record.node(name, is_drained)) {
            // A worker that never writes its `disk` again may have dropped the copies since.
            let held = self.planner.node_id(name).map_or(u64::MAX, |id| self.planner.load(id).bytes);
            self.planner.put_node(Node {
                refusal: self.is_silent(name).then(|| "it is silent".to_owned()),
                is_new: self.workers.is_unstable(name),
                uncounted_bytes: node.uncounted_bytes.min(held),
                ..node
            });
        }
    }

    /// Removes the nodes of workers that are gone and hold nothing. Returns whether there was one.
    fn retire_workers(&mut self) -> bool {
        let mut has_removed = false;
        self.retiring.retain(|name| {
            if self.workers.get(name).is_none_or(|record| record.is_registered || !record.shards.is_empty()) {
                return false;
            }
            let node = self.planner.node_id(name);
            // The transaction under way can hold a step to this node.
            let is_held = node.is_some_and(|node| !self.planner.remove_node(node));
            if !is_held {
                has_removed |= node.is_some();
                self.workers.retire(name);
            }
            is_held
        });
        has_removed
    }

    fn refresh_shards(&mut self) {
        for id in std::mem::take(&mut self.changed) {
            // The planner's copy of a shard under way has its step, and keeps it until the outcome is known.
            if !self.writer.is_under_way(id) {
                self.update_lists(id);
                self.refresh_shard(id);
            }
        }
    }

    fn update_lists(&mut self, id: ShardId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let status = self.status.as_ref().and_then(|status| status.value.as_ref());
        let mut absent = Vec::new();
        entry.update_lists(|worker, takes_part| {
            if !takes_part {
                self.workers.leave(worker, id);
                self.retiring.insert(worker.to_owned());
            } else if self.workers.join(worker, id, status, self.now_milliseconds) {
                absent.push(worker.to_owned());
            }
        });
        absent.iter().for_each(|worker| self.put_node(worker));
    }

    fn refresh_shard(&mut self, id: ShardId) {
        let Some(entry) = self.entries.get(&id) else { return };
        let facts = self.facts(id, entry);
        let is_unused = facts.wanted == 0 && entry.key.is_none() && entry.holders.is_empty();
        let draft = Draft::new(facts);
        let tally = Tally::new(facts, draft.as_ref());
        let urgency = match draft.as_ref().filter(|draft| self.spec().is_some() && draft.needs_write()) {
            Some(draft) if draft.has_new_epoch() && draft.shard.primary.is_some() => Some(Urgency::NewPrimary),
            Some(_) => Some(Urgency::Routine),
            None => None,
        };
        let clock = self.clock(id, draft.as_ref());

        let is_filled = |holder: &&Holder| {
            holder.is_filling && draft.as_ref().is_some_and(|it| has(&it.shard.in_sync, &holder.worker))
        };
        let filled: Vec<String> = entry.holders.iter().filter(is_filled).map(|holder| holder.worker.clone()).collect();
        let failed_on = draft.iter().flat_map(|it| it.shard.failures.keys().chain(it.before.failures.keys()));
        let failed_on = failed_on.cloned().collect();
        let planned = draft.filter(|_| facts.wanted > 0).map(|draft| self.for_planner(id, facts, &draft));

        self.totals.replace(id, entry.tally, tally);
        self.failures.set(id, failed_on);
        self.writer.queue(id, urgency);
        for (worker, concerns_shards) in self.deadlines.replace(id, clock) {
            self.workers.touch(&worker, concerns_shards);
        }
        match planned {
            Some(shard) => self.planner.put_shard(id, shard),
            None => self.planner.remove_shard(id),
        }

        if is_unused {
            self.entries.remove(&id);
            if self.entries_of(id.set).next().is_none() {
                self.planner.remove_set(id.set);
            }
        } else if let Some(entry) = self.entries.get_mut(&id) {
            entry.tally = tally;
            entry.holders.iter_mut().for_each(|holder| holder.is_filling &= !has(&filled, &holder.worker));
            // A list does not tell when a copy has ended. The status has an earlier leader's figure.
            if self.writer.is_leading {
                for worker in &filled {
                    self.workers.note_copy(worker, bytes(entry).unwrap_or(0));
                }
            }
        }
    }

    pub(super) fn entries_of(&self, set: SetId) -> impl Iterator<Item = (&ShardId, &Entry)> {
        self.entries.range(ShardId { set, number: 0 }..=ShardId { set, number: u32::MAX })
    }

    pub(super) fn facts<'a>(&'a self, id: ShardId, entry: &'a Entry) -> Facts<'a> {
        let spec = self.spec();
        Facts {
            id,
            entry,
            deadlines: &self.deadlines,
            now_milliseconds: self.now_milliseconds,
            retry_revision: self.retry_revision,
            workers: &self.workers,
            revision: self.revision,
            history_start: self.history_start,
            is_stateful: spec.is_some_and(Spec::is_stateful),
            wanted: spec.map_or(0, |spec| spec.wanted(self.planner.set_name(id.set), id.number)),
            promotion: spec.filter(|it| !it.promote.is_empty()).and_then(|it| it.promote.get(&self.shard_name(id))),
            has_reports: self.has_reports,
        }
    }

    fn for_planner(&self, id: ShardId, facts: Facts<'_>, draft: &Draft<'_>) -> placement::Shard {
        let shard = &draft.shard;
        let node = |worker: &String| -> Option<NodeId> { self.planner.node_id(worker) };
        let replica = |worker: &String| {
            // A promoted replica is in sync before its report. Otherwise it would be the first that the planner gives up.
            let is_in_sync = has(&shard.in_sync, worker) && !draft.has_lost_data(worker);
            Some(Replica {
                node: node(worker)?,
                is_in_sync,
                is_leaving: has(&shard.leaving, worker),
                is_failed: draft.is_down(worker),
            })
        };
        let pin = self.spec().filter(|spec| !spec.pin.is_empty()).and_then(|spec| spec.pin.get(&self.shard_name(id)));

        placement::Shard {
            wanted: facts.wanted,
            replicas: shard.replicas.iter().filter_map(replica).collect(),
            primary: shard.primary.as_ref().or(shard.successor.as_ref()).and_then(node),
            bytes: bytes(facts.entry),
            has_started: !shard.in_sync.is_empty(),
            is_frozen: shard.releasing.is_some() || draft.is_given_up(),
            is_starting: shard.primary.is_some() && !draft.is_served(),
            avoided: draft.avoided().filter_map(node).collect(),
            pin: pin.into_iter().flatten().filter_map(node).collect(),
        }
    }
}

/// The size of a shard: that of its largest replica, so that neither a hand-over nor a new copy changes it.
pub(super) fn bytes(entry: &Entry) -> Option<u64> {
    let reports = entry.assignees().filter_map(Holder::reported);
    reports
        .filter(|report| report.role != Role::Drop)
        .filter_map(|report| report.bytes)
        .max()
        .map(|it| it.min(MAX_BYTES))
}
