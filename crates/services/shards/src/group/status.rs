//! Health and progress of a group, and the key `status`. It changes no shard.

use std::collections::{BTreeMap, BTreeSet};

use placement::ShardId;

use super::draft::{Draft, Facts, has};
use super::entry::mod_revision;
use super::{Compare, Group, Transaction};
use crate::json;
use crate::keys::Key;
use crate::values::{self, Awaited, Counts, Health, Status, Worker};

/// The status lists so many ignored workers, silent ones, and bad values.
const LISTED_WORKERS: usize = 100;

/// The status has the uncounted bytes of so many workers.
const LISTED_DISKS: usize = 500;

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
    /// The stored primary has not reported.
    is_unreported: bool,
    /// The shard is between the start of a planned hand-over and the successor's report.
    is_pausing: bool,
    failed_replicas: u8,
    awaits_retry: bool,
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
        let works = |worker: &&String| draft.is_usable(worker) && !draft.reports_failure(worker);
        let in_sync = shard.in_sync.iter().filter(works).filter(|it| has(&draft.before.in_sync, it)).count();
        let running = shard.replicas.iter().filter(works).count();
        let lacks_primary = is_wanted && (shard.primary.is_none() || draft.has_new_epoch());
        let is_unserved = is_wanted && !draft.is_served();
        // A move also awaits the report in which the primary lists the new replica. A repair shows in the health.
        let is_moving = !shard.leaving.is_empty() && shard.primary.is_some() && in_sync < running;

        let small = |count: usize| u8::try_from(count).unwrap_or(u8::MAX);
        Tally {
            lacks_primary,
            is_unreported: is_unserved && !lacks_primary,
            is_pausing: is_unserved && (shard.successor.is_some() || shard.handed_over),
            failed_replicas: small(draft.failed().count()),
            awaits_retry: draft.awaits_retry(),
            missing_replicas: facts.wanted.saturating_sub(small(in_sync)),
            awaited_reports: small(draft.awaited().count().max((is_moving || draft.starting().is_some()).into())),
            is_handing_over: is_wanted && (shard.releasing.is_some() || (lacks_primary && shard.handed_over)),
            is_damaged: false,
        }
    }

    pub(super) fn health(self) -> Health {
        health(self.is_red(), self.missing_replicas > 0 || self.is_pausing)
    }

    fn is_red(self) -> bool {
        (self.lacks_primary || self.is_unreported) && !self.is_pausing
    }
}

fn health(is_red: bool, is_yellow: bool) -> Health {
    match (is_red, is_yellow) {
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
    unreported: u64,
    red: u64,
    pausing: u64,
    failed_replicas: u64,
    retries: u64,
    failed: BTreeSet<ShardId>,
    pub(super) awaiting: BTreeSet<ShardId>,
    damaged: BTreeSet<ShardId>,
}

impl Totals {
    pub(super) fn replace(&mut self, id: ShardId, old: Tally, new: Tally) {
        let update = |sum: &mut u64, part: fn(Tally) -> u64| *sum = *sum + part(new) - part(old);
        update(&mut self.without_primary, |tally| tally.lacks_primary.into());
        update(&mut self.missing_replicas, |tally| tally.missing_replicas.into());
        update(&mut self.awaited_reports, |tally| tally.awaited_reports.into());
        update(&mut self.hand_overs, |tally| tally.is_handing_over.into());
        update(&mut self.unreported, |tally| tally.is_unreported.into());
        update(&mut self.red, |tally| tally.is_red().into());
        update(&mut self.pausing, |tally| tally.is_pausing.into());
        update(&mut self.failed_replicas, |tally| tally.failed_replicas.into());
        update(&mut self.retries, |tally| tally.awaits_retry.into());
        for (shards, is_listed) in [
            (&mut self.awaiting, new.awaited_reports > 0),
            (&mut self.damaged, new.is_damaged),
            (&mut self.failed, new.failed_replicas > 0),
        ] {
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
    /// The worst health of a shard. A group without a spec in force is red, and so is one with a long hand-over.
    pub fn health(&self) -> Health {
        let is_red = self.spec().is_none() || self.totals.red > 0 || self.deadlines.has_long_pause();
        health(is_red, self.totals.missing_replicas > 0 || self.totals.pausing > 0)
    }

    /// The size and the progress of the group. It makes no pass over the shards, and no plan.
    pub fn counts(&self) -> Counts {
        let progress = self.planner.progress();
        Counts {
            workers: self.workers.registered() as u64,
            shards: self.specs.shard_count,
            replicas: self.specs.shard_count * self.spec().map_or(0, |spec| u64::from(spec.replicas)),
            without_primary: self.totals.without_primary,
            unreported_primaries: self.totals.unreported,
            failed_replicas: self.totals.failed_replicas,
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
        let (absent, last_seen) = self.remembered_workers();
        let bad_values =
            self.workers.noted().filter_map(|(name, record)| Some((name.clone(), record.bad_value.clone()?)));
        let uncounted = self.workers.noted().map(|(name, record)| (name.clone(), record.uncounted_bytes()));
        let silent = self.deadlines.silent().filter_map(|name| Some((name.clone(), self.silence(name)?)));
        let waits = self.totals.awaited_reports > 0 || self.totals.retries > 0 || self.gathering.deadline().is_some();

        Status {
            health: self.health(),
            settled: is_idle && (self.spec().is_none() || !waits),
            revision: self.revision,
            spec_revision: match self.specs.spec_revision() {
                0 => self.status().map_or(0, |stored| stored.spec_revision),
                revision => revision,
            },
            error: self.specs.error(),
            damaged,
            silent: silent.take(LISTED_WORKERS).collect(),
            bad_values: bad_values.take(LISTED_WORKERS).collect(),
            failed: self
                .totals
                .failed
                .first()
                .and_then(|&id| self.draft(id)?.describe_failures(&self.shard_name(id)).next()),
            uncounted_bytes: uncounted.filter(|(_, bytes)| *bytes > 0).take(LISTED_DISKS).collect(),
            awaited: self.first_awaited(),
            ignored: ignored.take(LISTED_WORKERS).map(|(name, why)| (json::shorten(name), why.to_owned())).collect(),
            absent,
            last_seen,
            sees_failures: true,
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

    /// The starts of the delays, and the values that a new leader cannot read from the workers' keys.
    fn remembered_workers(&self) -> (BTreeMap<String, u64>, BTreeMap<String, Worker>) {
        let mut absent = BTreeMap::new();
        let mut last_seen = BTreeMap::new();
        let mut bytes = 0;
        let bad = self.workers.noted().filter(|(_, record)| record.bad_value.is_some()).take(LISTED_WORKERS);
        for (name, record) in
            bad.chain(self.workers.unregistered().filter(|(_, it)| it.absent_since_milliseconds.is_some()))
        {
            let since = record.absent_since_milliseconds;
            let mut value = record.value.clone();
            if record.bad_value.is_none() {
                value = Worker { drain: false, disk: None, data_id: String::new(), ..value };
            }
            bytes += 2 * name.len() + values::encode(&(since, &value)).len();
            if bytes > ABSENT_BYTES {
                break;
            }
            absent.extend(since.map(|since| (name.clone(), since)));
            if value != Worker::default() {
                last_seen.insert(name.clone(), value);
            }
        }
        (absent, last_seen)
    }
}
