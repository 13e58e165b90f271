//! Disks that change, lose or hold back what was written to them, and the scrub that looks for it while members run.
//!
//! The budget: one member's disk is harmed at a time, of three voters at least, while nobody is lost and no membership is
//! changing. What one disk forgets, a majority of others still holds: more than that no ensemble can promise to survive.
//! Which bytes are wrong the disks in memory know themselves (`log::memory`); no member is asked.

use node::{Corruption, Event};
use raft::LogId;

use node::{DamagedSegments, NodeId, ScrubRound, ScrubStep};

use super::clients::Waiter;
use super::faults::FaultUndo;
use super::{Action, World};
use crate::clock::{MILLISECOND, SECOND};
use crate::disk::corruption::Place;
use crate::disk::{Death, Disk};
use crate::fault::Fault;
use crate::invariants::{Invariant, Verdict, corruption, ensure, must};

/// How often the scrub looks whether a damaged segment is gone, in nanoseconds: as its thread does.
const LOOK_AGAIN: u64 = SECOND;
/// How long a piece takes to read, in nanoseconds, at most.
const PIECE_TAKES: u64 = 20 * MILLISECOND;
/// So many voters there must be for one of them to be harmed.
const VOTERS_MIN: usize = 3;
/// How long it may take after the faults until every disk is whole, in seconds. A damaged segment that cannot be let go at
/// once is told of again after half a minute.
const WHOLE_WITHIN: u64 = 240;

/// How far a member's scrub is.
pub(super) enum Scrub {
    /// It rests.
    Resting,
    /// It reads.
    Reading(Box<ScrubRound<log::memory::MemoryStorage>>),
    /// It waits until what is damaged is gone.
    Waiting(DamagedSegments),
}

impl World {
    /// Whether any disk is harmed, or its member has not got back yet what it lost.
    pub(super) fn anybody_harmed(&self) -> bool {
        self.hosts.values().any(|host| host.present && host.harmed.is_some())
    }

    /// Whether this member's disk may be harmed now.
    fn may_be_harmed(&self, id: NodeId) -> bool {
        let membership = self.observer.ledger().membership();
        let there = |member: &NodeId| self.hosts[member].present;
        let waits = |host: &super::host::Host| {
            host.process.iter().any(|process| process.waiting.values().any(|waiter| matches!(waiter, Waiter::Order(_))))
        };
        let changes = self.ids().iter().any(|id| self.observer.view(*id).log.membership() != membership);
        membership.contains(id)
            && membership.voters.len() >= VOTERS_MIN
            && membership.outgoing.is_empty()
            && membership.members().iter().all(there)
            && !changes
            && !self.hosts.values().any(waits)
            && !self.anybody_harmed()
            && self.hosts[&id].damaged.is_none()
    }

    /// Something happens to a disk behind its member's back.
    pub(super) fn harm_a_disk(&mut self, fault: Fault) {
        let id = self.anybody();
        if !self.may_be_harmed(id) {
            return;
        }
        // The next start meets this error instead of the scrub. A later death would take the error back.
        if fault == Fault::ReadError && self.host(id).chance.percent(70) {
            self.die(id, Death::Killed, SECOND);
        }
        let now = self.now;
        let host = self.hosts.get_mut(&id).expect("every member has a host");
        let place = match fault {
            Fault::RotInLog => Place::Log,
            Fault::RotInSnapshot => Place::Snapshots,
            _ if host.chance.percent(60) => Place::Log,
            _ => Place::Snapshots,
        };
        let disk = &mut host.disk;
        let chance = &mut host.chance;
        let done = match fault {
            Fault::RotInLog | Fault::RotInSnapshot => disk.rot(place, chance),
            Fault::LostWrite => disk.misdirect_next(place, false, chance),
            Fault::MisdirectedWrite => disk.misdirect_next(place, true, chance),
            Fault::ReadError => {
                disk.fail_next_read(place);
                Some(format!("the next read of {place:?} fails"))
            }
            _ => disk.lose_sectors(place, chance),
        };
        let Some(done) = done else { return };
        host.harmed = Some(now);
        host.read_fails = fault == Fault::ReadError;
        let has_unreadable_file = fault == Fault::LostSectors && host.disk.has_unreadable_file();
        self.coverage.count("disks harmed");
        self.note_of(id, || format!("its disk is harmed: {done}"));
        if has_unreadable_file {
            // What a start makes of that shows only if there is one.
            self.die(id, Death::Killed, SECOND);
        }
        if matches!(fault, Fault::LostWrite | Fault::MisdirectedWrite | Fault::ReadError | Fault::LostSectors) {
            let span = self.span() + 5 * SECOND;
            self.until(span, FaultUndo::Harm(id));
        }
    }

    /// What was to go wrong with a disk and did not does so no more, and sectors can be read again, or are replaced.
    pub(super) fn end_harm(&mut self, id: NodeId) {
        let host = self.host(id);
        let as_zeros = host.chance.percent(50);
        host.disk.find_sectors(as_zeros);
        host.disk.fail_nothing();
        host.read_fails = false;
        self.look_whether_whole(id);
    }

    /// A harmed disk is whole again once none of its bytes is wrong and its member has everything back.
    pub(super) fn look_whether_whole(&mut self, id: NodeId) {
        let now = self.now;
        let owes = self.observer.view(id).owed.is_some();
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
        self.coverage.count("harmed disks whole again");
        self.coverage.greatest("most seconds until a harmed disk was whole", (now - since) / SECOND);
        self.note_of(id, || "its disk is whole".into());
    }

    /// A start failed on a harmed disk: whether that is what a member should do. It is tried again.
    pub(super) fn start_refused(&mut self, id: NodeId, why: &str) -> Verdict {
        let host = self.host(id);
        let unreadable = host.disk.unreadable();
        let excused = host.read_fails || !unreadable.is_empty();
        if std::mem::take(&mut host.read_fails) {
            host.disk.fail_nothing();
        }
        must(if excused { Ok(()) } else { Err(why) }, Invariant::MembersStartAgain, || id.to_string())?;
        self.coverage.count("starts that could not read");
        self.note_of(id, || format!("cannot start: {why}"));
        corruption::failed_reads_name_their_file(id, why)
    }

    /// What a start said about its disk.
    pub(super) fn start_told(
        &mut self,
        id: NodeId,
        missing: Option<LogId>,
        findings: Vec<String>,
        harmed: bool,
    ) -> Verdict {
        corruption::whole_disks_raise_no_alarm(id, harmed, &findings)?;
        self.coverage.count_if(!findings.is_empty(), "starts that found damage");
        self.coverage.count_if(missing.is_some(), "starts without something acknowledged");
        for what in findings {
            self.note_of(id, || format!("finds: {what}"));
            self.host(id).post(Event::DamageFound { what });
        }
        Ok(())
    }

    fn scrub_interval(&self) -> u64 {
        u64::try_from(self.plan.limits.scrub_interval.as_nanos()).unwrap_or(u64::MAX)
    }

    /// The scrub of a process that has just started begins after a while.
    pub(super) fn scrub_in_time(&mut self, id: NodeId) {
        let life = self.hosts[&id].life;
        let wait = self.scrub_interval();
        self.after(wait, Action::Scrub { id, life });
    }

    /// The scrub does its next thing.
    pub(super) fn scrub(&mut self, id: NodeId, life: u64) -> Verdict {
        let interval = self.scrub_interval();
        let host = self.hosts.get_mut(&id).expect("every member has a host");
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        if let Some(since) = host.paused {
            let wait = LOOK_AGAIN.max(self.now - since);
            self.after(wait, Action::Scrub { id, life });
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
        self.after(wait, Action::Scrub { id, life });
        self.scrub_heard(id, heard)
    }

    fn scrub_heard(&mut self, id: NodeId, heard: Vec<Event>) -> Verdict {
        for event in heard {
            match &event {
                Event::CorruptionFound(rot) => {
                    let (Corruption::Segment { what, .. } | Corruption::Snapshot { what, .. }) = rot;
                    let harmed = self.hosts[&id].harmed.is_some();
                    corruption::whole_disks_raise_no_alarm(id, harmed, std::slice::from_ref(what))?;
                    self.coverage.count("damage found by the scrub");
                    let told = what.clone();
                    self.note_of(id, || format!("the scrub finds: {told}"));
                }
                Event::CorruptionGone { .. } => self.coverage.count("damaged segments let go"),
                _ => self.coverage.count("rounds of the scrub"),
            }
            self.host(id).post(event);
            self.wake(id);
        }
        self.look_whether_whole(id);
        Ok(())
    }

    /// After the faults: every disk is whole in time. What only a restart reads is found by one.
    pub(super) fn disks_become_whole(&mut self) -> Verdict {
        for id in self.ids() {
            self.end_harm(id);
        }
        for _ in 0..WHOLE_WITHIN {
            for id in self.ids() {
                self.look_whether_whole(id);
                let disk = &self.hosts[&id].disk;
                let hidden = disk.corrupted_files().iter().any(|name| Disk::is_read_by_restarts_only(name));
                if hidden && self.hosts[&id].process.is_some() {
                    // A system that lives on would show what it still has in its cache.
                    self.die(id, Death::PowerLost, SECOND);
                }
            }
            if !self.anybody_harmed() {
                break;
            }
            if let Some(id) = self.leader() {
                self.ask_freshly(id, false)?;
            }
            self.run_until(self.now + SECOND)?;
        }
        let harmed: Vec<(NodeId, Vec<String>)> = self
            .ids()
            .into_iter()
            .filter(|id| self.hosts[id].harmed.is_some())
            .map(|id| (id, self.hosts[&id].disk.corrupted_files()))
            .collect();
        ensure(harmed.is_empty(), Invariant::HarmedDisksBecomeWhole, || {
            let owed: Vec<_> = harmed.iter().map(|(id, _)| self.observer.view(*id).owed).collect();
            format!("{harmed:?} are still harmed after {WHOLE_WITHIN} s, and owe {owed:?}")
        })
    }

    /// In the end: whatever becomes of a member's machine now, its disk holds what everybody's does.
    pub(super) fn disks_end_whole(&mut self) -> Verdict {
        for id in self.members() {
            let seed = self.chance.next();
            let host = &self.hosts[&id];
            if host.disk.is_busy() || host.process.is_none() {
                continue;
            }
            let found = host.disk.dry_run_recovery(&host.options, &self.protocols, seed);
            let found = must(found, Invariant::DisksEndWhole, || id.to_string())?;
            self.observer.holds_everything(id, &found)?;
            self.coverage.count("disks that ended whole");
        }
        Ok(())
    }
}
