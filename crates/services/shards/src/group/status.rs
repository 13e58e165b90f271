//! Health and progress of a group, and the key `status`. It changes no shard.

use std::collections::{BTreeMap, BTreeSet};

use placement::ShardId;

use super::draft::{Draft, Facts, has};
use super::entry::mod_revision;
use super::{Compare, Group, Transaction};
use crate::json;
use crate::keys::Key;
use crate::values::{self, Awaited, Counts, Health, Status, Worker};

/// The status lists so many ignored workers.
const LISTED_IGNORED: usize = 100;

/// The status lists absent workers up to so many bytes. A new leader takes the others for workers without a zone.
const ABSENT_BYTES: usize = 128 << 10;

/// One shard's part of the group's figures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    lacks_primary: bool,
    missing_replicas: u8,
    awaited_reports: u8,
    is_handing_over: bool,
    is_damaged: bool,
}

impl Tally {
    /// Clients route by the stored value. So a loss counts at once, and a gain only once it is stored.
    pub(super) fn new(facts: Facts<'_>, draft: Option<&Draft<'_>>) -> Tally {
        let is_wanted = facts.wanted > 0;
        let Some(draft) = draft else {
            let missing_replicas = facts.wanted;
            return Tally { lacks_primary: is_wanted, missing_replicas, is_damaged: true, ..Tally::default() };
        };
        let shard = &draft.shard;
        let is_registered = |worker: &&String| facts.workers.is_registered(worker);
        let in_sync = shard.in_sync.iter().filter(is_registered).filter(|it| has(&draft.before.in_sync, it)).count();
        let running = shard.replicas.iter().filter(is_registered).count();
        // A move also awaits the report in which the primary lists the new replica. A repair shows in the health.
        let is_moving = !shard.leaving.is_empty() && shard.primary.is_some() && in_sync < running;
        let small = |count: usize| u8::try_from(count).unwrap_or(u8::MAX);
        Tally {
            lacks_primary: is_wanted && (shard.primary.is_none() || draft.has_new_epoch()),
            missing_replicas: facts.wanted.saturating_sub(small(in_sync)),
            awaited_reports: small(draft.awaited().count().max(is_moving.into())),
            is_handing_over: is_wanted && shard.releasing.is_some(),
            is_damaged: false,
        }
    }

    pub(super) fn health(self) -> Health {
        health(self.lacks_primary, self.missing_replicas > 0)
    }
}

fn health(lacks_primary: bool, lacks_replica: bool) -> Health {
    match (lacks_primary, lacks_replica) {
        (true, _) => Health::Red,
        (false, true) => Health::Yellow,
        (false, false) => Health::Green,
    }
}

/// The sum of all tallies.
#[derive(Clone, Debug, Default)]
pub(super) struct Totals {
    without_primary: u64,
    missing_replicas: u64,
    awaited_reports: u64,
    hand_overs: u64,
    awaiting: BTreeSet<ShardId>,
    damaged: BTreeSet<ShardId>,
}

impl Totals {
    pub(super) fn replace(&mut self, id: ShardId, old: Tally, new: Tally) {
        let update = |sum: &mut u64, part: fn(Tally) -> u64| *sum = *sum + part(new) - part(old);
        update(&mut self.without_primary, |tally| tally.lacks_primary.into());
        update(&mut self.missing_replicas, |tally| tally.missing_replicas.into());
        update(&mut self.awaited_reports, |tally| tally.awaited_reports.into());
        update(&mut self.hand_overs, |tally| tally.is_handing_over.into());
        for (shards, is_listed) in [(&mut self.awaiting, new.awaited_reports > 0), (&mut self.damaged, new.is_damaged)]
        {
            if is_listed {
                shards.insert(id);
            } else {
                shards.remove(&id);
            }
        }
    }
}

/// The error for a shard that has no draft.
pub(super) fn damage(shard: &str) -> String {
    format!(
        "`shards/{shard}` is deleted or damaged, and no assignment names a primary: restore the key, \
         or stop the shard's workers and delete the key and its assignments to start it empty"
    )
}

impl Group {
    /// The worst health of a shard. A group without a spec in force is red.
    pub fn health(&self) -> Health {
        health(self.spec().is_none() || self.totals.without_primary > 0, self.totals.missing_replicas > 0)
    }

    /// The size and the progress of the group. It makes no pass over the shards, and no plan.
    pub fn counts(&self) -> Counts {
        let progress = self.planner.progress();
        Counts {
            workers: self.workers.registered() as u64,
            shards: self.specs.shard_count,
            replicas: self.specs.shard_count * self.spec().map_or(0, |spec| u64::from(spec.replicas)),
            without_primary: self.totals.without_primary,
            missing_replicas: self.totals.missing_replicas,
            awaited_reports: self.totals.awaited_reports,
            moves: progress.moves_under_way,
            hand_overs: self.totals.hand_overs,
            planned_copies: progress.copies_planned,
            planned_hand_overs: progress.hand_overs_planned,
        }
    }

    /// The transaction that brings `status` up to date, if it is not. `is_idle`: no write is left and no step can start.
    pub(super) fn status_update(&self, is_idle: bool) -> Option<Transaction> {
        let key = Key::Status.path(&self.name);
        let mut transaction = Transaction { compares: self.specs.compares(&self.name), ..Transaction::default() };
        transaction
            .compares
            .push(Compare::ModRevision { key: key.clone(), revision: mod_revision(self.status.as_ref()) });
        if self.specs.is_empty() {
            transaction.deletes.push(key);
            return self.status.is_some().then_some(transaction);
        }
        let mut status = self.present_status(is_idle);
        // Writing the status raises the revision. Only the writes of others call for a higher one in it.
        let is_current = self.status().is_some_and(|stored| {
            status.revision = stored.revision;
            (self.outside_revision..=self.revision).contains(&stored.revision) && status == *stored
        });
        status.revision = self.revision;
        transaction.puts.push((key, values::encode(&status)));
        (!is_current).then_some(transaction)
    }

    fn present_status(&self, is_idle: bool) -> Status {
        let ignored = self.workers.unregistered().filter_map(|(name, record)| Some((name, record.ignored()?)));
        let damaged = self.totals.damaged.first().map(|&id| damage(&self.shard_name(id)));
        let (absent, last_seen) = self.absent_workers();
        Status {
            health: self.health(),
            settled: is_idle && (self.spec().is_none() || self.totals.awaited_reports == 0),
            revision: self.revision,
            spec_revision: match self.specs.spec_revision() {
                0 => self.status().map_or(0, |stored| stored.spec_revision),
                revision => revision,
            },
            error: self.specs.error(),
            damaged,
            awaited: self.first_awaited(),
            ignored: ignored.take(LISTED_IGNORED).map(|(name, why)| (json::shorten(name), why.to_owned())).collect(),
            absent,
            last_seen,
            counts: self.counts(),
        }
    }

    /// Once all others have answered, this names the worker that hangs.
    fn first_awaited(&self) -> Option<Awaited> {
        let &id = self.totals.awaiting.first()?;
        let draft = self.draft(id)?;
        // A move whose replicas have all reported awaits the primary's new in-sync set.
        let worker = draft.awaited().next().or(draft.shard.primary.as_deref())?;
        Some(Awaited { worker: worker.to_owned(), shard: self.shard_name(id) })
    }

    fn absent_workers(&self) -> (BTreeMap<String, u64>, BTreeMap<String, Worker>) {
        let (mut absent, mut last_seen, mut bytes) = (BTreeMap::new(), BTreeMap::new(), 0);
        for (name, record) in self.workers.unregistered() {
            let Some(since) = record.absent_since_milliseconds else { continue };
            let value = Worker { drain: false, disk: None, ..record.value.clone() };
            bytes += 2 * name.len() + values::encode(&(since, &value)).len();
            if bytes > ABSENT_BYTES {
                break;
            }
            absent.insert(name.clone(), since);
            if value != Worker::default() {
                last_seen.insert(name.clone(), value);
            }
        }
        (absent, last_seen)
    }
}
