//! The leader's turns: what waits is decided, as far as one turn should, and becomes entries. It may not know who asked.

use raft::{Input, Tag};

use super::Member;
use super::leading::{DecisionContext, LeaderState, RaftRequest};
use crate::release::BACKGROUND_VERSION;
use crate::{Counters, DiaryKind, JobResult, Now};

/// Entries that a leader makes in one turn before it lets the others hear of it.
const ENTRIES_PER_TURN: usize = 4;

impl Member {
    /// Lets the protocols end what ran out, and the history stay within its bounds; once a drain, and bounded, so that
    /// a mass expiry delays no heartbeat.
    pub(super) fn expire_leases(&mut self, now: Now) {
        if self.leading.is_none() {
            return;
        }
        self.count_lease_time();
        let disk_bytes = self.room_for_history();
        self.with_context(now, |leading, context, _| {
            leading.expire(context);
            leading.checkpoint(context);
            leading.bound_history(context, disk_bytes);
        });
    }

    /// The leader runs, so the leases grow older.
    pub(super) fn count_lease_time(&mut self) {
        self.lease_ages.leader_runs(self.soft_state.term, self.clock.awake(), self.options.pacing().election_max);
    }

    /// The effects of the last drain are carried out at this time, in nanoseconds. Only traces depend on it.
    pub fn turn_ended(&mut self, nanoseconds: u64) {
        if let Some(leading) = &mut self.leading {
            leading.times.turn_ended(nanoseconds);
        }
    }

    /// A decision in the background has ended.
    pub(super) fn job_done(&mut self, result: Box<JobResult>) {
        if let Some(leading) = &mut self.leading {
            leading.job_done(result);
        }
    }

    /// Carries out and counts what the leader's turns have left.
    fn take_report(&mut self) {
        let Some(leading) = &mut self.leading else { return };
        let report = leading.take_report();
        self.reports.counters.prepared += report.requests;
        self.diary.expired(report.work.iter().map(|(_, work)| work.expired).sum());
        for (protocol, work) in report.work {
            *self.reports.work.entry(protocol).or_default() += work;
        }
        for (protocol, message) in report.panics {
            // A client that repeats its request does not fill the diary.
            let count = self.reports.work.get(&protocol).map_or(0, |work| work.panics);
            if count >= 2 * self.reports.told_panics.get(&protocol).copied().unwrap_or(0) {
                self.reports.told_panics.insert(protocol, count);
                let name = self.protocols.name(protocol, &self.options.limits);
                let line = format!("rolled back a decision of {name} (panic {count}): {message}");
                self.diary.note(DiaryKind::Protocol, line);
            }
        }
        self.effects.jobs.extend(report.job);
        self.effects.discarded.extend(report.discarded);
        if let Some(delta) = report.announcement {
            self.announce(&delta);
        }
    }

    /// Decides what waits for this leader, as far as one turn should.
    pub(super) fn lead(&mut self, now: Now) {
        self.found_ensemble(now);
        self.continue_changing_members(now);
        self.check_level(now);
        self.check_unwritten();
        // The first requests of a new ensemble wait for its level. Otherwise their decisions would have no record.
        let may_decide = self.membership.ensemble_id() != 0;
        for round in 0.. {
            // What is decided while leadership is handed over would not be taken: it waits, in order.
            if may_decide && self.raft.accepts_proposals() {
                if round == ENTRIES_PER_TURN {
                    break;
                }
                self.with_context(now, |leading, context, counters| {
                    leading.restore_leases(context);
                    leading.decide(context);
                    let refused = leading.take_refused();
                    counters.over_quota += refused.over_quota;
                    counters.no_space += refused.no_space;
                });
            }
            let Some(leading) = &mut self.leading else { return };
            leading.holds_reads &= !may_decide;
            let tag = Tag(self.next_tag);
            self.next_tag += 1;
            match leading.want(self.raft.accepts_proposals(), || tag) {
                Some(RaftRequest::Propose(batch)) => {
                    let bytes = batch.bytes().len();
                    let last = self.raft.last().index;
                    self.raft.step(Input::Propose(tag, batch));
                    let index = self.raft.last().index;
                    assert!(index == last.next(), "a core that accepts proposals appends them");
                    self.reports.counters.proposed += 1;
                    leading.proposed(index, bytes);
                    leading.times.proposed(index, now.nanoseconds);
                    leading.pacing.proposed(index, now.nanoseconds);
                }
                Some(RaftRequest::Barrier(tag)) => self.raft.step(Input::ReadIndex(tag)),
                None => break,
            }
        }
        self.take_report();
        let Some(leading) = &mut self.leading else { return };
        let declined = leading.take_declined();
        let more = leading.has_work(&self.protocols, &self.options.limits, now, self.clock.awake());
        self.schedule.gathers_until = leading.gathers_until(&self.options.limits, now);
        self.schedule.hurried = more && may_decide && self.raft.accepts_proposals();
        self.respond_from(now, declined);
    }

    fn with_context(&mut self, now: Now, work: impl FnOnce(&mut LeaderState, &mut DecisionContext<'_>, &mut Counters)) {
        if !self.raft.accepts_proposals() {
            return;
        }
        let scarce = self.scarce();
        let formats = self.level().formats();
        let may_reserve = self.level().version >= BACKGROUND_VERSION;
        let Some(leading) = &mut self.leading else { return };
        leading.mark_formats(formats, now.unix_milliseconds);
        leading.newest_mut().enable_tables(|table| self.membership.level().tables.contains(&table));
        let random = &mut self.random;
        let mut context = DecisionContext {
            protocols: &self.protocols,
            limits: &self.options.limits,
            committed: &self.committed,
            lease_ages: &self.lease_ages,
            scarce,
            own: self.options.id,
            may_reserve,
            timeout: self.options.pacing().election_max,
            now,
            awake: self.clock.awake(),
            random: &mut || random.next(),
        };
        work(leading, &mut context, &mut self.reports.counters);
    }
}
