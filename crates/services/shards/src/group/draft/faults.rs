//! Failed replicas with their attempts, and replicas whose worker has lost its data. It chooses no place.

use super::{Draft, has};
use crate::group::entry::mod_revision;
use crate::values::{Failure, Report, Role, Shard};

/// After so many failures of a shard on one worker, only the operator or a restart of the worker starts another attempt.
const MAX_ATTEMPTS: u32 = 5;

/// A shard that has failed on so many workers goes to no further one.
const MAX_WORKERS: usize = 16;

/// A replica that works again keeps its count of attempts for this time after the last failure.
const MEMORY_MILLISECONDS: u64 = 600_000;

/// The pause before the next attempt: 1, 4, 16 and 64 seconds. `None`: no attempt is left.
fn pause_milliseconds(failure: &Failure) -> Option<u64> {
    (failure.attempts < MAX_ATTEMPTS).then(|| 1_000 << (2 * failure.attempts.saturating_sub(1)))
}

impl<'a> Draft<'a> {
    pub(in crate::group) fn reports_failure(&self, worker: &str) -> bool {
        self.report(worker).is_some_and(|report| report.failed.is_some())
    }

    /// The worker's report, if that says that its present process cannot follow the stored assignment.
    pub(super) fn present_failure(&self, worker: &str) -> Option<&'a Report> {
        let holder = self.facts.entry.holder(worker)?;
        let report = holder.reported().filter(|it| it.failed.is_some())?;
        let assigned = holder.assigned()?;
        let is_answer = (report.role, report.epoch) == (assigned.role, assigned.epoch)
            && mod_revision(holder.report.as_ref()) > mod_revision(holder.assignment.as_ref());
        (is_answer && self.is_report_fresh(worker)).then_some(report)
    }

    /// Only the primary's own report ends its role without a release, and the transaction compares that report.
    pub(super) fn has_failed_as_primary(&self, worker: &str) -> bool {
        self.present_failure(worker).is_some() && self.has_reported(worker, Role::Primary)
    }

    pub(in crate::group) fn is_down(&self, worker: &str) -> bool {
        self.shard.failures.get(worker).is_some_and(|failure| failure.down)
    }

    fn was_down(&self, worker: &str) -> bool {
        self.before.failures.get(worker).is_some_and(|failure| failure.down)
    }

    /// Whether this draft starts another attempt, for which it rewrites the assignment.
    pub(super) fn is_retried(&self, worker: &str) -> bool {
        self.was_down(worker) && !self.is_down(worker) && self.reports_failure(worker)
    }

    /// Whether the worker runs, has the replica's data if there are any, and waits for no further attempt.
    pub(in crate::group) fn is_usable(&self, worker: &str) -> bool {
        self.is_registered(worker) && !self.is_down(worker) && !self.has_lost_data(worker)
    }

    pub(super) fn follow_failures(&mut self) {
        let mut failures = std::mem::take(&mut self.shard.failures);
        failures.retain(|worker, failure| !self.is_forgotten(worker, failure));
        for (worker, failure) in &mut failures {
            let is_due = self.pause(worker, failure).is_some_and(|pause| self.age(failure) >= pause);
            failure.down &= !is_due && !self.has_recovered(worker, failure);
        }

        for worker in self.facts.entry.assignees().map(|holder| &holder.worker).filter(|it| !self.was_down(it)) {
            let is_new_copy = || self.shard.primary.as_ref() != Some(worker) && !has(&self.shard.in_sync, worker);
            let (role, reason, timed_out) = match self.present_failure(worker) {
                Some(report) => (report.role, report.failed.clone().unwrap_or_default(), false),
                None if self.facts.deadlines.gives_up(self.facts.id, worker, self.facts.workers)
                    && has(&self.shard.replicas, worker)
                    && is_new_copy()
                    && !self.has_answered(worker, Role::Secondary) =>
                {
                    (Role::Secondary, "the worker has not reported in time".to_owned(), true)
                }
                None => continue,
            };

            let attempts = failures.get(worker).map_or(0, |failure| failure.attempts).saturating_add(1);
            let unix_milliseconds = self.facts.now_milliseconds;
            let revision = self.facts.revision;
            let failure = Failure { attempts, role, reason, timed_out, down: true, unix_milliseconds, revision };
            failures.insert(worker.clone(), failure);
        }

        self.shard.failures = failures;
    }

    /// `abs_diff` also ends a pause if the clock is set back.
    fn age(&self, failure: &Failure) -> u64 {
        self.facts.now_milliseconds.abs_diff(failure.unix_milliseconds)
    }

    /// A copy that is given up may still be running, so only its report or its drop ends the failure.
    fn pause(&self, worker: &str, failure: &Failure) -> Option<u64> {
        let may_be_running = failure.timed_out && has(&self.shard.replicas, worker);
        if failure.down && !may_be_running { pause_milliseconds(failure) } else { None }
    }

    /// A failed primary may soon work as a secondary. Its next hand-over still waits for the pause.
    fn hand_over_pause(&self, failure: &Failure) -> Option<u64> {
        pause_milliseconds(failure).filter(|&pause| failure.role == Role::Primary && self.age(failure) < pause)
    }

    pub(super) fn works_as(&self, worker: &str, role: Role) -> bool {
        self.has_reported(worker, role) && self.is_report_fresh(worker) && !self.reports_failure(worker)
    }

    /// Without a primary, a secondary's report shows nothing about a replica that could not be primary.
    fn has_recovered(&self, worker: &str, failure: &Failure) -> bool {
        let counts = failure.role != Role::Primary || (self.shard.primary.is_some() && failure.attempts < MAX_ATTEMPTS);
        counts && self.works_as(worker, Role::Secondary)
    }

    /// Whether the replica works in the role in which it has failed, or in a higher one, or has left the worker.
    fn is_well(&self, worker: &str, failure: &Failure) -> bool {
        let as_secondary = failure.role != Role::Primary && self.works_as(worker, Role::Secondary);
        !failure.down && (!self.takes_part(worker) || as_secondary || self.works_as(worker, Role::Primary))
    }

    /// A failed primary that works as a secondary of a served shard may never be primary again. Its failure ends too.
    fn is_fading(&self, worker: &str, failure: &Failure) -> bool {
        self.is_well(worker, failure) || (!failure.down && self.works_as(worker, Role::Secondary) && self.is_served())
    }

    fn takes_part(&self, worker: &str) -> bool {
        has(&self.shard.replicas, worker) || has(&self.shard.dropping, worker)
    }

    fn is_forgotten(&self, worker: &str, failure: &Failure) -> bool {
        let created = self.facts.workers.create_revision(worker);
        created.max(self.facts.retry_revision) > failure.revision
            || (!self.takes_part(worker) && (created == 0 || failure.role == Role::Drop))
            || (self.is_fading(worker, failure) && self.age(failure) >= MEMORY_MILLISECONDS)
    }

    /// The next time at which a failure changes by itself.
    pub(in crate::group) fn next_failure_time(&self) -> Option<u64> {
        let times = self.shard.failures.iter().filter_map(|(worker, failure)| {
            let time = self
                .pause(worker, failure)
                .or(self.hand_over_pause(failure))
                .or(self.is_fading(worker, failure).then_some(MEMORY_MILLISECONDS))?;
            Some(failure.unix_milliseconds.saturating_add(time))
        });
        times.filter(|&time| time > self.facts.now_milliseconds).min()
    }

    pub(in crate::group) fn awaits_retry(&self) -> bool {
        self.shard
            .failures
            .iter()
            .any(|(worker, failure)| self.pause(worker, failure).or(self.hand_over_pause(failure)).is_some())
    }

    /// The workers that get neither a new replica of the shard nor its hand-over.
    pub(in crate::group) fn avoided(&self) -> impl Iterator<Item = &String> {
        let is_avoided = |(worker, failure): &(&String, &Failure)| {
            failure.down || self.hand_over_pause(failure).is_some() || self.reports_failure(worker)
        };
        self.shard.failures.iter().filter(is_avoided).map(|(worker, _)| worker)
    }

    /// Whether the shard gets no step, because it has failed on too many workers.
    pub(in crate::group) fn is_given_up(&self) -> bool {
        self.shard.failures.len() >= MAX_WORKERS
    }

    /// The failures that the operator should know. A failed primary that works as a secondary is one of them, for 10 minutes.
    pub(in crate::group) fn failed(&self) -> impl Iterator<Item = (&String, &Failure)> {
        let is_given_up = self.is_given_up();
        self.shard.failures.iter().filter(move |(worker, failure)| {
            failure.down || is_given_up || (failure.role == Role::Primary && !self.is_well(worker, failure))
        })
    }

    /// A sentence for each of those.
    pub(in crate::group) fn describe_failures(&self, shard: &str) -> impl Iterator<Item = String> {
        self.failed().map(move |(worker, Failure { attempts, role, reason, .. })| {
            let is_over = *attempts >= MAX_ATTEMPTS || self.is_given_up();
            let advice = if is_over { " Remove the cause, and use `conclave placement retry`." } else { "" };
            let reason = reason.trim_end_matches('.');
            format!(
                "{shard} has failed on {worker} as {role} (attempt {attempts} of {MAX_ATTEMPTS}): {reason}.{advice}"
            )
        })
    }

    /// Whether the worker has other data than those with its replica, and the shard may have acknowledged a write.
    pub(in crate::group) fn has_lost_data(&self, worker: &str) -> bool {
        let is_other = |stored| self.facts.workers.data_id(worker).is_some_and(|id| id != stored);
        self.shard.data_ids.get(worker).is_some_and(is_other) && self.needs_replica_in_sync()
    }

    /// A sentence for each such worker.
    pub(in crate::group) fn describe_lost_data(&self) -> impl Iterator<Item = String> {
        let wiped = self.shard.replicas.iter().filter(|worker| self.has_lost_data(worker));
        wiped.map(|worker| {
            format!("{worker} has another data ID than its replica: bring its old data back, or use `promote`.")
        })
    }

    /// Whether this draft starts the replica again on other data. Its earlier report then says nothing.
    pub(super) fn has_new_data(&self, worker: &str) -> bool {
        self.before.data_ids.get(worker).zip(self.shard.data_ids.get(worker)).is_some_and(|(old, new)| old != new)
    }

    /// Stores the ID of each replica's data. A replica with a new ID leaves the in-sync set.
    ///
    /// Without a primary it keeps its place and its old ID. The old data may return, and an empty set would let the
    /// shard start empty.
    pub(super) fn follow_data_ids(&mut self) {
        let workers = self.facts.workers;
        let Shard { primary, replicas, in_sync, data_ids, .. } = &mut self.shard;
        data_ids.retain(|worker, _| has(replicas, worker));
        if !self.facts.is_stateful {
            return;
        }

        for (worker, id) in replicas.iter().filter_map(|it| Some((it, workers.data_id(it)?))) {
            match data_ids.get(worker) {
                Some(stored) if stored == id || (primary.is_none() && !in_sync.is_empty()) => continue,
                Some(_) if primary.as_ref() != Some(worker) => in_sync.retain(|other| other != worker),
                _ => {}
            }
            data_ids.insert(worker.clone(), id.clone());
        }
    }
}
