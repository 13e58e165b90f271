//! Tracking of corrupted disks, and the *scrub*: a member's periodic check of its files.
//!
//! At most one disk is corrupted at a time. That needs at least three voters, no lost member and no membership change
//! in progress. No ensemble can promise to survive more. The in-memory disks (`log::memory`) track the wrong bytes
//! themselves, so the checks do not rely on a member's report.

use node::{Corruption, Event, NodeId, ScrubRound, ScrubStep};
use raft::LogId;

use super::{Host, Hosts, Scrub};
use crate::clock::{MILLISECOND, SECOND};
use crate::invariants::{Invariant, Observer, Verdict, corruption, must};
use crate::plan::Plan;
use crate::world::action::Action;
use crate::world::recorder::Recorder;
use crate::world::scheduler::Scheduler;
use crate::world::waiter::Waiter;

/// The interval at which the scrub checks whether a damaged segment is purged, in nanoseconds, as in the real thread.
const RECHECK_EVERY: u64 = SECOND;

/// The longest time for one read of the scrub, in nanoseconds.
const PIECE_TAKES: u64 = 20 * MILLISECOND;

/// The smallest number of voters at which a disk may be corrupted.
const VOTERS_MIN: usize = 3;

impl Hosts {
    /// Whether any disk is corrupted, or its member still lacks data that it lost.
    pub(in crate::world) fn any_disk_corrupted(&self) -> bool {
        self.values().any(|host| host.present && host.corrupted.is_some())
    }

    /// Whether the limits in this module's head allow the corruption of this member's disk now.
    pub(in crate::world) fn may_be_corrupted(&self, id: NodeId, observer: &Observer) -> bool {
        let membership = observer.ledger().membership();
        let there = |member: &NodeId| self[member].present;
        let waits = |host: &Host| {
            host.process
                .iter()
                .any(|process| process.waiting.values().any(|waiter| matches!(waiter, Waiter::Command(_))))
        };
        let changes = self.ids().iter().any(|id| observer.view(*id).log.membership() != membership);
        membership.contains(id)
            && membership.voters.len() >= VOTERS_MIN
            && membership.outgoing.is_empty()
            && membership.members().iter().all(there)
            && !changes
            && !self.values().any(waits)
            && !self.any_disk_corrupted()
            && self[&id].damaged.is_none()
    }

    /// Cancels a disk's pending faults. Unreadable sectors become readable again, with their old content or with zeros.
    pub(in crate::world) fn end_disk_faults(
        &mut self,
        id: NodeId,
        scheduler: &Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
    ) {
        let host = self.host(id);
        let as_zeros = host.rng.percent(50);
        host.disk.restore_sectors(as_zeros);
        host.disk.fail_nothing();
        host.read_fails = false;
        self.update_repair_state(id, scheduler, observer, recorder);
    }

    /// Marks a corrupted disk as repaired once no byte is wrong and its member has all lost data again.
    pub(in crate::world) fn update_repair_state(
        &mut self,
        id: NodeId,
        scheduler: &Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
    ) {
        let now = scheduler.now();
        let lacks_entries = observer.view(id).must_recover_to.is_some();
        let host = self.host(id);
        let Some(since) = host.corrupted else { return };
        let waits = host.process.as_ref().is_some_and(|process| match &process.scrub {
            Scrub::Resting => false,
            // The scrub still reports the damage that it found, even if the file is readable again.
            Scrub::Reading(round) => round.has_found_damage(),
            Scrub::Waiting(_) => true,
        });
        if lacks_entries
            || waits
            || host.start_interrupted
            || host.lacks_snapshot
            || host.read_fails
            || !host.disk.is_intact()
        {
            return;
        }
        host.corrupted = None;
        recorder.coverage().count("corrupted disks repaired");
        recorder.coverage().greatest("most seconds until a corrupted disk was repaired", (now - since) / SECOND);
        recorder.trace_member(id, || "its disk is repaired".into());
    }

    /// Checks a failed start on a corrupted disk. Only a read error excuses the failure.
    pub(in crate::world) fn start_refused(&mut self, id: NodeId, error: &str, recorder: &mut Recorder) -> Verdict {
        let host = self.host(id);
        let unreadable = host.disk.unreadable();
        let excused = host.read_fails || !unreadable.is_empty();
        if std::mem::take(&mut host.read_fails) {
            host.disk.fail_nothing();
        }
        must(if excused { Ok(()) } else { Err(error) }, Invariant::MembersCanRestart, || id.to_string())?;
        recorder.coverage().count("starts that could not read");
        recorder.trace_member(id, || format!("cannot start: {error}"));
        corruption::failed_reads_name_their_file(id, error)
    }

    /// Checks the damage that recovery found, and reports it to the member.
    pub(in crate::world) fn report_findings(
        &mut self,
        id: NodeId,
        missing: Option<LogId>,
        findings: Vec<String>,
        corrupted: bool,
        recorder: &mut Recorder,
    ) -> Verdict {
        corruption::intact_disks_report_no_damage(id, corrupted, &findings)?;
        recorder.coverage().count_if(!findings.is_empty(), "starts that found damage");
        recorder.coverage().count_if(missing.is_some(), "starts that lacked acknowledged entries");
        for what in findings {
            recorder.trace_member(id, || format!("finds: {what}"));
            self.host(id).post(Event::DamageFound { what });
        }
        Ok(())
    }

    fn scrub_interval(plan: &Plan) -> u64 {
        u64::try_from(plan.limits.scrub_interval.as_nanos()).unwrap_or(u64::MAX)
    }

    /// Schedules the first scrub of a new process.
    pub(in crate::world) fn schedule_scrub(&self, id: NodeId, scheduler: &mut Scheduler, plan: &Plan) {
        let incarnation = self[&id].incarnation;
        let wait = Self::scrub_interval(plan);
        scheduler.after(wait, Action::Scrub { id, incarnation });
    }

    /// Runs one step of a member's scrub.
    pub(in crate::world) fn scrub(
        &mut self,
        id: NodeId,
        incarnation: u64,
        scheduler: &mut Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
        plan: &Plan,
    ) -> Verdict {
        let interval = Self::scrub_interval(plan);
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return Ok(()) };
        if let Some(since) = host.paused {
            let wait = RECHECK_EVERY.max(scheduler.now() - since);
            scheduler.after(wait, Action::Scrub { id, incarnation });
            return Ok(());
        }
        let mut events = Vec::new();
        let wait = match &mut process.scrub {
            Scrub::Resting => {
                // A defragmentation may come at any time, and must change nothing. A process that keeps growing causes one.
                process.inbox.push(Event::MemoryMeasured { held_bytes: scheduler.now(), holds_writes: false });
                let [log, snapshots] = host.disk.handles();
                process.scrub = Scrub::Reading(Box::new(ScrubRound::begin(log, host.disk.log_index(), snapshots)));
                0
            }
            Scrub::Reading(round) => match round.step() {
                ScrubStep::Read(_) => host.rng.below(PIECE_TAKES),
                ScrubStep::Snapshot { file, problem } => {
                    let what = format!("{file}: {problem}");
                    if host.disk.set_aside(&file, problem).is_ok() {
                        host.lacks_snapshot = true;
                        events.push(Event::CorruptionFound(Corruption::Snapshot { file, what }));
                    }
                    0
                }
                ScrubStep::Over(report, damaged) => {
                    events.push(report);
                    process.scrub = if damaged.is_empty() { Scrub::Resting } else { Scrub::Waiting(damaged) };
                    if matches!(process.scrub, Scrub::Resting) { interval } else { 0 }
                }
            },
            Scrub::Waiting(damaged) => {
                let mut log = host.disk.handles()[0].clone();
                events.extend(damaged.remove_purged(&mut log, &host.disk.log_index()).unwrap_or_default());
                events.extend(damaged.due_events());
                if damaged.is_empty() {
                    process.scrub = Scrub::Resting;
                    interval
                } else {
                    RECHECK_EVERY
                }
            }
        };
        scheduler.after(wait, Action::Scrub { id, incarnation });
        self.report_scrub_events(id, events, scheduler, observer, recorder)
    }

    fn report_scrub_events(
        &mut self,
        id: NodeId,
        events: Vec<Event>,
        scheduler: &mut Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        for event in events {
            match &event {
                Event::CorruptionFound(rot) => {
                    let (Corruption::Segment { what, .. } | Corruption::Snapshot { what, .. }) = rot;
                    let corrupted = self[&id].corrupted.is_some();
                    corruption::intact_disks_report_no_damage(id, corrupted, std::slice::from_ref(what))?;
                    recorder.coverage().count("damage found by the scrub");
                    let report = what.clone();
                    recorder.trace_member(id, || format!("the scrub finds: {report}"));
                }
                Event::CorruptionGone { .. } => recorder.coverage().count("damaged segments purged"),
                _ => recorder.coverage().count("rounds of the scrub"),
            }
            self.host(id).post(event);
            self.wake(id, scheduler);
        }
        self.update_repair_state(id, scheduler, observer, recorder);
        Ok(())
    }
}
