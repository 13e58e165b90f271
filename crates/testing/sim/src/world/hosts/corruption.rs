//! Disks that change, lose or hold back what was written to them, and the scrub that looks for it while members run.
//!
//! The budget: one member's disk is harmed at a time, of three voters at least, while nobody is lost and no membership is
//! changing. What one disk forgets, a majority of others still holds: more than that no ensemble can promise to survive.
//! Which bytes are wrong the disks in memory know themselves (`log::memory`); no member is asked.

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

/// How often the scrub looks whether a damaged segment is gone, in nanoseconds: as its thread does.
const LOOK_AGAIN: u64 = SECOND;

/// How long a piece takes to read, in nanoseconds, at most.
const PIECE_TAKES: u64 = 20 * MILLISECOND;

/// So many voters there must be for one of them to be harmed.
const VOTERS_MIN: usize = 3;

impl Hosts {
    /// Whether any disk is harmed, or its member has not got back yet what it lost.
    pub(in crate::world) fn anybody_harmed(&self) -> bool {
        self.values().any(|host| host.present && host.harmed.is_some())
    }

    /// Whether this member's disk may be harmed now.
    pub(in crate::world) fn may_be_harmed(&self, id: NodeId, observer: &Observer) -> bool {
        let membership = observer.ledger().membership();
        let there = |member: &NodeId| self[member].present;
        let waits = |host: &Host| {
            host.process.iter().any(|process| process.waiting.values().any(|waiter| matches!(waiter, Waiter::Order(_))))
        };
        let changes = self.ids().iter().any(|id| observer.view(*id).log.membership() != membership);
        membership.contains(id)
            && membership.voters.len() >= VOTERS_MIN
            && membership.outgoing.is_empty()
            && membership.members().iter().all(there)
            && !changes
            && !self.values().any(waits)
            && !self.anybody_harmed()
            && self[&id].damaged.is_none()
    }

    /// What was to go wrong with a disk and did not does so no more, and sectors can be read again, or are replaced.
    pub(in crate::world) fn end_harm(
        &mut self,
        id: NodeId,
        scheduler: &Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
    ) {
        let host = self.host(id);
        let as_zeros = host.chance.percent(50);
        host.disk.find_sectors(as_zeros);
        host.disk.fail_nothing();
        host.read_fails = false;
        self.look_whether_whole(id, scheduler, observer, recorder);
    }

    /// A harmed disk is whole again once none of its bytes is wrong and its member has everything back.
    pub(in crate::world) fn look_whether_whole(
        &mut self,
        id: NodeId,
        scheduler: &Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
    ) {
        let now = scheduler.now();
        let owes = observer.view(id).owed.is_some();
        let host = self.host(id);
        let Some(since) = host.harmed else { return };
        let waits = host.process.as_ref().is_some_and(|process| match &process.scrub {
            Scrub::Resting => false,
            // What it found it still has to tell, even if it could be read again by now.
            Scrub::Reading(round) => round.has_found_damage(),
            Scrub::Waiting(_) => true,
        });
        if owes || waits || host.unsettled || host.unsaved || host.read_fails || !host.disk.is_whole() {
            return;
        }
        host.harmed = None;
        recorder.coverage().count("harmed disks whole again");
        recorder.coverage().greatest("most seconds until a harmed disk was whole", (now - since) / SECOND);
        recorder.note_of(id, || "its disk is whole".into());
    }

    /// A start failed on a harmed disk: whether that is what a member should do. It is tried again.
    pub(in crate::world) fn start_refused(&mut self, id: NodeId, why: &str, recorder: &mut Recorder) -> Verdict {
        let host = self.host(id);
        let unreadable = host.disk.unreadable();
        let excused = host.read_fails || !unreadable.is_empty();
        if std::mem::take(&mut host.read_fails) {
            host.disk.fail_nothing();
        }
        must(if excused { Ok(()) } else { Err(why) }, Invariant::MembersStartAgain, || id.to_string())?;
        recorder.coverage().count("starts that could not read");
        recorder.note_of(id, || format!("cannot start: {why}"));
        corruption::failed_reads_name_their_file(id, why)
    }

    /// What a start said about its disk.
    pub(in crate::world) fn start_told(
        &mut self,
        id: NodeId,
        missing: Option<LogId>,
        findings: Vec<String>,
        harmed: bool,
        recorder: &mut Recorder,
    ) -> Verdict {
        corruption::whole_disks_raise_no_alarm(id, harmed, &findings)?;
        recorder.coverage().count_if(!findings.is_empty(), "starts that found damage");
        recorder.coverage().count_if(missing.is_some(), "starts without something acknowledged");
        for what in findings {
            recorder.note_of(id, || format!("finds: {what}"));
            self.host(id).post(Event::DamageFound { what });
        }
        Ok(())
    }

    fn scrub_interval(plan: &Plan) -> u64 {
        u64::try_from(plan.limits.scrub_interval.as_nanos()).unwrap_or(u64::MAX)
    }

    /// The scrub of a process that has just started begins after a while.
    pub(in crate::world) fn scrub_in_time(&self, id: NodeId, scheduler: &mut Scheduler, plan: &Plan) {
        let life = self[&id].life;
        let wait = Self::scrub_interval(plan);
        scheduler.after(wait, Action::Scrub { id, life });
    }

    /// The scrub does its next thing.
    pub(in crate::world) fn scrub(
        &mut self,
        id: NodeId,
        life: u64,
        scheduler: &mut Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
        plan: &Plan,
    ) -> Verdict {
        let interval = Self::scrub_interval(plan);
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        if let Some(since) = host.paused {
            let wait = LOOK_AGAIN.max(scheduler.now() - since);
            scheduler.after(wait, Action::Scrub { id, life });
            return Ok(());
        }
        let mut heard = Vec::new();
        let wait = match &mut process.scrub {
            Scrub::Resting => {
                // A defragmentation may come at any time, and must change nothing.
                process.inbox.push(Event::MemoryShort);
                let [log, snapshots] = host.disk.handles();
                process.scrub = Scrub::Reading(Box::new(ScrubRound::begin(log, host.disk.log_index(), snapshots)));
                0
            }
            Scrub::Reading(round) => match round.step() {
                ScrubStep::Read(_) => host.chance.below(PIECE_TAKES),
                ScrubStep::Snapshot { file, problem } => {
                    let what = format!("{file}: {problem}");
                    if host.disk.set_aside(&file, problem).is_ok() {
                        host.unsaved = true;
                        heard.push(Event::CorruptionFound(Corruption::Snapshot { file, what }));
                    }
                    0
                }
                ScrubStep::Over(told, damaged) => {
                    heard.push(told);
                    process.scrub = if damaged.is_empty() { Scrub::Resting } else { Scrub::Waiting(damaged) };
                    if matches!(process.scrub, Scrub::Resting) { interval } else { 0 }
                }
            },
            Scrub::Waiting(damaged) => {
                let mut log = host.disk.handles()[0].clone();
                heard.extend(damaged.look(&mut log).unwrap_or_default());
                heard.extend(damaged.due_events());
                if damaged.is_empty() {
                    process.scrub = Scrub::Resting;
                    interval
                } else {
                    LOOK_AGAIN
                }
            }
        };
        scheduler.after(wait, Action::Scrub { id, life });
        self.scrub_heard(id, heard, scheduler, observer, recorder)
    }

    fn scrub_heard(
        &mut self,
        id: NodeId,
        heard: Vec<Event>,
        scheduler: &mut Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        for event in heard {
            match &event {
                Event::CorruptionFound(rot) => {
                    let (Corruption::Segment { what, .. } | Corruption::Snapshot { what, .. }) = rot;
                    let harmed = self[&id].harmed.is_some();
                    corruption::whole_disks_raise_no_alarm(id, harmed, std::slice::from_ref(what))?;
                    recorder.coverage().count("damage found by the scrub");
                    let told = what.clone();
                    recorder.note_of(id, || format!("the scrub finds: {told}"));
                }
                Event::CorruptionGone { .. } => recorder.coverage().count("damaged segments let go"),
                _ => recorder.coverage().count("rounds of the scrub"),
            }
            self.host(id).post(event);
            self.wake(id, scheduler);
        }
        self.look_whether_whole(id, scheduler, observer, recorder);
        Ok(())
    }
}
