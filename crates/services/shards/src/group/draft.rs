//! Roles, epochs and the in-sync set of one shard, and the transaction that changes them. It chooses no place.
//!
//! All rules that safety depends on are here, and they do not trust the planner:
//!
//! 1. A worker becomes primary only after the previous primary has reported a later epoch, or its key has ended.
//!    A report that it has failed counts too: it has stopped, and serves again only after another report. No deadline counts.
//! 2. A stateful shard promotes only a replica of the primary's last report, unless the operator accepts the loss.
//!    The replica's worker must have the data ID under which it got the replica.
//! 3. The last replica in sync goes only with its shard.
//!
//! A transaction compares every premise of these rules. So it may arrive at any later time, also from a deposed leader.
//! It always writes `shards/S` and compares the keys of all its workers. So a worker whose key is newer than
//! `shards/S` has restarted since. It rewrites each assignment whose epoch rises, and a report compares its assignment.
//! So the old primary's report cannot change after the transaction that has compared it.

mod faults;
mod storing;

use std::borrow::Cow;

use placement::ShardId;

use super::deadlines::{Deadlines, Duty};
use super::entry::{Entry, Holder, mod_revision};
use super::workers::Workers;
use crate::spec::Promotion;
use crate::values::{Report, Role, Shard};

/// All that the rules read, at one revision.
#[derive(Clone, Copy)]
pub(super) struct Facts<'a> {
    pub(super) id: ShardId,
    pub(super) entry: &'a Entry,
    pub(super) deadlines: &'a Deadlines,
    pub(super) now_milliseconds: u64,
    /// The `mod_revision` of `retry`.
    pub(super) retry_revision: u64,
    pub(super) workers: &'a Workers,
    pub(super) revision: u64,
    /// Keys with a lower revision may come from a backup.
    pub(super) history_start: u64,
    pub(super) is_stateful: bool,
    /// 0: the spec has removed the shard.
    pub(super) wanted: u8,
    pub(super) promotion: Option<&'a Promotion>,
    /// False for a reader that has not listed assignments and reports.
    pub(super) has_reports: bool,
}

/// A step of the planner, with the names of the workers.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change<'a> {
    Start(&'a str),
    Promote(&'a str),
    Add { worker: &'a str, replaces: Option<&'a str> },
    Drop(&'a str),
    HandOver(&'a str),
}

/// The next value of `shards/S`.
pub(super) struct Draft<'a> {
    facts: Facts<'a>,
    pub(super) before: Cow<'a, Shard>,
    /// The revision that wrote `before`.
    written: u64,
    pub(super) shard: Shard,
}

pub(super) fn has(workers: &[String], worker: &str) -> bool {
    workers.iter().any(|other| other == worker)
}

/// Only a failed first start reports an empty set.
fn has_never_served(report: &Report) -> bool {
    report.failed.is_some() && report.in_sync.as_ref().is_some_and(Vec::is_empty)
}

impl<'a> Draft<'a> {
    /// Follows the reports and the keys of the workers.
    ///
    /// `None`: a client has deleted or damaged `shards/S`, and no assignment names a primary. A worker may still be
    /// releasing the shard, and the in-sync set is unknown, so no change is safe.
    pub(super) fn new(facts: Facts<'a>) -> Option<Draft<'a>> {
        let (before, written) = match facts.entry.value() {
            Some(shard) => (Cow::Borrowed(shard), mod_revision(facts.entry.key.as_deref())),
            None if facts.entry.key.is_none() && facts.entry.assignees().next().is_none() => (Cow::default(), 0),
            None => rebuild(facts.entry).map(|(shard, written)| (Cow::Owned(shard), written))?,
        };
        let mut draft = Draft { facts, shard: before.as_ref().clone(), before, written };

        match (facts.has_reports, facts.is_stateful) {
            (true, true) => draft.follow_primary_report(),
            (true, false) => draft.follow_own_reports(),
            (false, _) => {}
        }
        draft.shard.releasing = draft.shard.releasing.take().filter(|worker| !draft.has_released(worker));
        draft.shard.starts_empty &= !draft.may_have_served();
        draft.follow_failures();
        draft.check_primary();

        if facts.wanted == 0 {
            let Shard { epoch, releasing, failures, .. } = std::mem::take(&mut draft.shard);
            draft.shard =
                Shard { epoch, releasing, failures, cause: "the spec removes the shard".into(), ..Shard::default() };
        } else if draft.is_vacant() {
            draft.fill_vacancy();
        }

        draft.follow_data_ids();
        draft.end_moves();
        draft.list_dropping();
        Some(draft)
    }

    fn report(&self, worker: &str) -> Option<&'a Report> {
        self.facts.entry.holder(worker)?.reported()
    }

    fn has_reported(&self, worker: &str, role: Role) -> bool {
        self.report(worker).is_some_and(|report| (report.role, report.epoch) == (role, self.shard.epoch))
    }

    /// Whether the worker's report comes from the process that has the worker's key now.
    fn is_report_fresh(&self, worker: &str) -> bool {
        let report = self.facts.entry.holder(worker).and_then(|holder| holder.report.as_ref());
        mod_revision(report) > self.facts.workers.create_revision(worker)
    }

    /// Whether the process that got the stored assignment has lost its key. A newer key belongs to another process.
    fn has_ended(&self, worker: &str) -> bool {
        let created = self.facts.workers.create_revision(worker);
        (created == 0 && !self.facts.workers.is_evicted(worker)) || created > self.written
    }

    fn has_released(&self, worker: &str) -> bool {
        self.has_ended(worker) || self.has_reported(worker, Role::Secondary) || self.has_reported(worker, Role::Drop)
    }

    fn is_registered(&self, worker: &str) -> bool {
        self.facts.workers.is_registered(worker)
    }

    /// Whether no process can be serving the shard.
    fn is_vacant(&self) -> bool {
        self.shard.primary.is_none() && self.shard.releasing.is_none()
    }

    /// Whether the primary may have acknowledged a write in this epoch, even if it has failed or ended since.
    /// The transaction that ends the epoch compares this report.
    fn may_have_served(&self) -> bool {
        let Some(primary) = self.shard.primary.as_deref() else { return false };
        if self.has_reported(primary, Role::Primary) {
            return !self.report(primary).is_some_and(has_never_served);
        }
        // Any other report after the assignment is damaged or deleted, and may have been a good one.
        let holder = self.facts.entry.holder(primary);
        holder
            .is_some_and(|it| it.assignment.as_ref().is_some_and(|assigned| it.report_revision > assigned.mod_revision))
    }

    /// Takes a stateful shard's in-sync set from its primary. A secondary cannot know that it is in sync.
    fn follow_primary_report(&mut self) {
        let Some(primary) = self.shard.primary.as_deref() else { return };
        let is_older_than_assignment =
            |holder: &Holder| mod_revision(holder.report.as_ref()) < mod_revision(holder.assignment.as_ref());
        let is_old = self.facts.entry.holder(primary).is_some_and(is_older_than_assignment);
        let listed = match self.report(primary) {
            Some(report) if self.shard.in_sync.is_empty() && has_never_served(report) => return,
            Some(report) if self.has_reported(primary, Role::Primary) => report.in_sync.as_deref().unwrap_or_default(),
            // A primary serves only after its report, so the set of its predecessor still has every write.
            Some(report) if report.epoch < self.shard.epoch && is_old => return,
            _ if self.shard.in_sync.is_empty() && !self.may_have_served() => return,
            // The report is bad or deleted. It may have replaced one with a smaller set.
            _ => &[],
        };
        // The primary can list a replica that was dropped and added again. Its own report says that it has caught up.
        let has_data = |worker: &str| {
            has(&self.shard.in_sync, worker)
                || (self.has_reported(worker, Role::Secondary) && !self.reports_failure(worker))
        };
        let is_in_sync = |worker: &&String| *worker == primary || (has(listed, worker) && has_data(worker));
        self.shard.in_sync = self.shard.replicas.iter().filter(is_in_sync).cloned().collect();
    }

    /// A stateless replica is in sync once its process has reported.
    fn follow_own_reports(&mut self) {
        let is_in_sync = |worker: &&String| {
            self.report(worker).is_some_and(|report| report.role != Role::Drop && report.failed.is_none())
                && self.is_report_fresh(worker)
        };
        self.shard.in_sync = self.shard.replicas.iter().filter(is_in_sync).cloned().collect();
    }

    fn check_primary(&mut self) {
        let Some(primary) = self.shard.primary.clone() else { return };
        if let Some(failure) = self.shard.failures.get(&primary)
            && self.has_failed_as_primary(&primary)
        {
            self.shard.cause = format!("{primary} is no longer primary: it has failed: {}", failure.reason);
            return self.set_primary(None);
        }

        let may_serve = self.facts.wanted > 0 && self.is_usable(&primary);
        match (self.has_ended(&primary), may_serve) {
            // The history that the backup lacks may have had higher epochs, which other systems remember.
            (false, true) if self.written < self.facts.history_start => {
                self.shard.cause = format!("{primary} gets a new epoch: the shard may come from a backup");
                self.set_primary(Some(&primary));
            }
            (false, true) => {}
            (true, true) => {
                self.shard.cause = format!("{primary} is primary again: it has restarted");
                self.set_primary(Some(&primary));
            }
            (true, false) => {
                self.shard.cause = format!("{primary} is no longer primary: its worker key has ended");
                self.set_primary(None);
            }
            // The key of an ignored worker has not ended, so its process may be serving.
            (false, false) => {
                let state = if self.facts.workers.is_evicted(&primary) {
                    "it is evicted"
                } else if self.is_registered(&primary) {
                    "its worker key has another data ID"
                } else {
                    "its worker key is ignored"
                };
                self.shard.cause = format!("{primary} is no longer primary: {state}");
                self.release();
            }
        }
    }

    /// Ends a hand-over, follows the operator's `promote`, or stands in for the planner, which leaves a shard that is given up.
    fn fill_vacancy(&mut self) {
        let successor = self.shard.successor.take();
        if let Some(successor) = successor.filter(|worker| self.is_candidate(worker)) {
            self.set_primary(Some(&successor));
            self.shard.handed_over = true;
        } else if let Some(Promotion { worker, .. }) = self.facts.promotion
            && self.promotion_refusal().is_none()
        {
            self.shard.starts_empty = !has(&self.shard.replicas, worker) || self.has_lost_data(worker);
            self.add(worker);
            self.shard.in_sync = vec![worker.clone()];
            self.shard.cause = format!("{worker} becomes primary: the spec promotes it and accepts data loss");
            self.set_primary(Some(worker));
        } else if self.is_given_up()
            && let Some(worker) = self.shard.replicas.iter().find(|worker| self.is_candidate(worker)).cloned()
        {
            self.shard.cause = format!("{worker} becomes primary: the shard has none");
            self.set_primary(Some(&worker));
        }
    }

    /// The reason why the spec's `promote` does not apply to this shard.
    pub(super) fn promotion_refusal(&self) -> Option<String> {
        let Promotion { worker, epoch } = self.facts.promotion?;
        let replicas = &self.shard.replicas;
        if *epoch != self.shard.epoch || *epoch != self.before.epoch {
            Some(format!("it names epoch {epoch}, and the shard has epoch {}", self.before.epoch))
        } else if !self.is_vacant() {
            Some("a worker may still be serving the shard".into())
        } else if !self.needs_replica_in_sync() || replicas.iter().any(|replica| self.is_candidate(replica)) {
            Some("the shard can get a primary without data loss".into())
        } else if !self.is_registered(worker) {
            Some(format!("{worker} is not registered"))
        } else if !has(replicas, worker) && replicas.iter().any(|replica| self.is_usable(replica)) {
            Some(format!("{worker} has no replica, and another registered worker has one"))
        } else {
            None
        }
    }

    fn is_candidate(&self, worker: &str) -> bool {
        has(&self.shard.in_sync, worker) && self.is_usable(worker)
    }

    /// Whether a primary may have acknowledged a write.
    fn needs_replica_in_sync(&self) -> bool {
        self.facts.is_stateful && !self.shard.in_sync.is_empty()
    }

    /// The new epoch is no higher than the revision that writes it. So it also rises for a group that is created again.
    fn set_primary(&mut self, primary: Option<&str>) {
        if let Some(failure) = primary.and_then(|worker| self.shard.failures.get_mut(worker)) {
            failure.down = false;
        }
        self.shard.primary = primary.map(str::to_owned);
        self.shard.handed_over = false;
        self.shard.epoch = self.facts.revision.max(self.before.epoch) + 1;
    }

    fn release(&mut self) {
        self.shard.releasing = self.shard.primary.take();
        self.set_primary(None);
    }

    fn add(&mut self, worker: &str) {
        if !has(&self.shard.replicas, worker) {
            self.shard.replicas.push(worker.to_owned());
        }
    }

    /// Makes the change if the rules allow it.
    pub(super) fn apply(&mut self, change: Change<'_>, cause: &str) -> bool {
        if self.facts.wanted == 0 || self.shard.releasing.is_some() || !self.allows(change) {
            return false;
        }

        self.shard.cause = match change {
            Change::Start(worker) | Change::Promote(worker) => {
                self.add(worker);
                self.set_primary(Some(worker));
                format!("{worker} becomes primary: {cause}")
            }
            Change::Add { worker, replaces } => {
                self.add(worker);
                let replaced = replaces.filter(|it| has(&self.shard.replicas, it) && !has(&self.shard.leaving, it));
                self.shard.leaving.extend(replaced.map(str::to_owned));
                match replaces {
                    Some(source) => format!("{worker} replaces {source}: {cause}"),
                    None => format!("{worker} gets a replica: {cause}"),
                }
            }
            Change::Drop(worker) => {
                for workers in [&mut self.shard.replicas, &mut self.shard.in_sync, &mut self.shard.leaving] {
                    workers.retain(|other| other != worker);
                }
                format!("{worker} drops its replica: {cause}")
            }
            Change::HandOver(worker) => {
                self.release();
                self.shard.successor = Some(worker.to_owned());
                format!("{} hands over to {worker}: {cause}", self.shard.releasing.as_deref().unwrap_or_default())
            }
        };

        self.follow_data_ids();
        self.end_moves();
        self.list_dropping();
        true
    }

    fn allows(&self, change: Change<'_>) -> bool {
        let Shard { primary, replicas, in_sync, .. } = &self.shard;
        let is_secondary = |worker: &str| has(replicas, worker) && primary.as_deref() != Some(worker);
        match change {
            Change::Start(worker) | Change::Promote(worker) => {
                let has_all_writes = has(in_sync, worker) || !self.needs_replica_in_sync();
                self.is_vacant() && self.is_usable(worker) && has_all_writes
            }
            Change::Add { worker, .. } => primary.is_some() && self.is_registered(worker) && !has(replicas, worker),
            Change::Drop(worker) => {
                let others = if self.is_registered(worker) { usize::from(self.facts.wanted) } else { 1 };
                is_secondary(worker) && (!has(in_sync, worker) || in_sync.len() > others)
            }
            // A primary of this draft has no assignment yet, so `releasing` would name the wrong process.
            Change::HandOver(worker) => {
                primary.is_some() && !self.has_new_epoch() && is_secondary(worker) && self.is_candidate(worker)
            }
        }
    }

    /// A move also ends if its target is dropped, or if the spec wants more replicas.
    fn end_moves(&mut self) {
        if self.shard.replicas.len() <= usize::from(self.facts.wanted) {
            self.shard.leaving.clear();
        }
    }

    /// A worker keeps its assignment until it reports the drop or has no key.
    fn list_dropping(&mut self) {
        if !self.facts.has_reports {
            return;
        }
        let is_done = |holder: &Holder| {
            let is_told = holder.assigned().is_some_and(|assigned| assigned.role == Role::Drop);
            let has_dropped =
                is_told && holder.reported().is_some_and(|report| report.role == Role::Drop && report.failed.is_none());
            has_dropped || self.facts.workers.create_revision(&holder.worker) == 0
        };
        let is_dropping = |holder: &&Holder| {
            let is_releasing = self.shard.releasing.as_ref() == Some(&holder.worker);
            let has_work = is_releasing || (holder.assignment.is_some() && !is_done(holder));
            has_work && !has(&self.shard.replicas, &holder.worker)
        };
        let holders = self.facts.entry.holders.iter();
        self.shard.dropping = holders.filter(is_dropping).map(|holder| holder.worker.clone()).collect();
    }

    pub(super) fn has_new_epoch(&self) -> bool {
        self.shard.epoch != self.before.epoch
    }

    /// Each worker that should have an assignment, with its role.
    fn roles(&self) -> impl Iterator<Item = (&str, Role)> {
        let role = |worker| if self.shard.primary.as_ref() == Some(worker) { Role::Primary } else { Role::Secondary };
        let replicas = self.shard.replicas.iter().map(move |worker| (worker.as_str(), role(worker)));
        replicas.chain(self.shard.dropping.iter().map(|worker| (worker.as_str(), Role::Drop)))
    }

    /// Whether the worker's present process has reported this role in the present epoch.
    fn has_answered(&self, worker: &str, role: Role) -> bool {
        // A rewritten assignment asks for another attempt.
        let is_outdated = self.reports_failure(worker) && self.present_failure(worker).is_none();
        !self.facts.has_reports || (self.has_reported(worker, role) && self.is_report_fresh(worker) && !is_outdated)
    }

    /// Whether the stored primary has reported, and so serves.
    pub(super) fn is_served(&self) -> bool {
        let serves = |primary| self.has_answered(primary, Role::Primary) && !self.reports_failure(primary);
        !self.has_new_epoch() && self.shard.primary.as_deref().is_some_and(serves) && self.starting().is_none()
    }

    /// The primary, if it has reported that it does not serve yet.
    pub(super) fn starting(&self) -> Option<&str> {
        let is_starting = |report: &Report| report.starting == Some(true) && report.failed.is_none();
        let primary = self.shard.primary.as_deref()?;
        (self.report(primary).is_some_and(is_starting) && self.has_answered(primary, Role::Primary)).then_some(primary)
    }

    /// The awaited reports that have a deadline. A secondary cannot catch up while no primary serves.
    pub(super) fn duties(&self) -> impl Iterator<Item = (&str, Duty)> {
        let owed = self.awaited().filter_map(move |worker| {
            let duty = if self.shard.primary.as_deref() == Some(worker) {
                Duty::Serve
            } else if self.shard.releasing.as_deref() == Some(worker) && self.facts.wanted > 0 {
                Duty::Release
            } else if has(&self.shard.dropping, worker) {
                Duty::Drop
            } else {
                self.is_served().then_some(Duty::Copy)?
            };
            Some((worker, duty))
        });
        owed.chain(self.starting().map(|primary| (primary, Duty::Start)))
            .chain(self.unlisted().map(|it| (it, Duty::CatchUp)))
    }

    /// The copies of a move that have reported, and that the primary has not listed. A repair shows in the health.
    fn unlisted(&self) -> impl Iterator<Item = &str> {
        let Shard { replicas, in_sync, leaving, .. } = &self.shard;
        replicas.iter().map(String::as_str).filter(move |worker| {
            let is_new = !leaving.is_empty() && !has(in_sync, worker) && !has(leaving, worker);
            is_new && self.is_served() && self.is_usable(worker) && self.works_as(worker, Role::Secondary)
        })
    }

    /// The workers that owe a report.
    pub(super) fn awaited(&self) -> impl Iterator<Item = &str> {
        let is_needed = |worker| self.is_registered(worker) || self.shard.releasing.as_deref() == Some(worker);
        let owing = self.roles().filter(move |&(worker, role)| is_needed(worker) && !self.has_answered(worker, role));
        owing.map(|(worker, _)| worker)
    }
}

/// Restores the value of a lost `shards/S` from the assignments, with the revision of the primary's one.
fn rebuild(entry: &Entry) -> Option<(Shard, u64)> {
    let has_role = |holder: &Holder, role| holder.assigned().is_some_and(|assigned| assigned.role == role);
    let mut primaries = entry.assignees().filter(|holder| has_role(holder, Role::Primary));
    let primary = primaries.next()?;
    if primaries.next().is_some() {
        return None;
    }

    let replicas = entry.assignees().filter(|holder| !has_role(holder, Role::Drop));
    let shard = Shard {
        epoch: primary.assigned()?.epoch,
        primary: Some(primary.worker.clone()),
        replicas: replicas.map(|holder| holder.worker.clone()).collect(),
        in_sync: vec![primary.worker.clone()],
        cause: "the key is restored from the assignments: a client has deleted or damaged it".into(),
        ..Shard::default()
    };
    Some((shard, mod_revision(primary.assignment.as_ref())))
}
