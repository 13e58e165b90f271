//! Members with memory for one copy of the data: the load of a stored snapshot, crashes at its steps, and held writes.

use node::{Event, NodeId};
use raft::LogId;

use super::World;
use super::action::{Action, FaultStep};
use super::hosts::DOWNTIME;
use crate::clock::MILLISECOND;
use crate::disk::Death;
use crate::invariants::Verdict;

/// The chance of a crash at each step of an install, and of short memory during a snapshot.
const FAULT_PERCENT: u64 = 15;

impl World {
    /// Crashes a member whose received snapshot is durable, before it learns of that. Returns whether it did.
    pub(super) fn crashes_before_dropping(&mut self, id: NodeId) -> bool {
        let mut inbox = self.hosts[&id].process.iter().flat_map(|process| &process.inbox);
        let is_stored = inbox.any(|event| matches!(event, Event::SnapshotStored { .. }));
        is_stored && self.crashes(id, "crashes before a state was dropped")
    }

    /// Reads the snapshot for a member that has dropped its state. The member may crash at once, meanwhile, or soon after.
    pub(super) fn load_snapshot(&mut self, id: NodeId, last: LogId) -> Verdict {
        self.recorder.coverage().count("states dropped for a snapshot");
        if self.crashes(id, "crashes after a state was dropped") {
            return Ok(());
        }

        let host = self.hosts.host(id);
        let incarnation = host.incarnation;
        let event = match host.disk.snapshots().and_then(|snapshots| snapshots.read_stored(last.index)) {
            Ok((meta, state)) => {
                self.observer.received(id, meta.last, state.hash())?;
                Event::SnapshotReceived { meta, state: Box::new(state) }
            }
            Err(problem) => Event::SnapshotUnreadable { why: problem.to_string() },
        };
        let takes = self.scheduler.rng().magnitude(MILLISECOND, 2000 * MILLISECOND);
        self.scheduler.after(takes, Action::Decided { id, incarnation, event: Box::new(event) });

        for (step, from, to) in [
            ("crashes during the load of a snapshot", 0, takes),
            ("crashes after such a load", takes, takes + MILLISECOND),
        ] {
            if self.is_unlucky() {
                self.recorder.coverage().count(step);
                let wait = self.scheduler.rng().between(from, to);
                self.scheduler.schedule_fault_step(wait, FaultStep::Kill(id));
            }
        }
        Ok(())
    }

    /// Lets the memory of a member that begins a snapshot run short, now and then.
    pub(super) fn hold_writes_for_snapshot(&mut self, id: NodeId) {
        if !self.is_unlucky() {
            return;
        }

        self.recorder.coverage().count("writes held for a snapshot");
        let incarnation = self.hosts[&id].incarnation;
        let lasts = self.scheduler.rng().magnitude(MILLISECOND, 500 * MILLISECOND);
        for (wait, holds_writes) in [(0, true), (lasts, false)] {
            let event = Box::new(Event::MemoryMeasured { held_bytes: 0, holds_writes });
            self.scheduler.after(wait, Action::Decided { id, incarnation, event });
        }
    }

    fn crashes(&mut self, id: NodeId, step: &'static str) -> bool {
        if !self.is_unlucky() {
            return false;
        }

        self.recorder.coverage().count(step);
        let death = if self.scheduler.rng().percent(50) { Death::Killed } else { Death::PowerLost };
        let away = self.scheduler.rng().between(DOWNTIME.0, DOWNTIME.1);
        self.die(id, death, away);
        true
    }

    fn is_unlucky(&mut self) -> bool {
        let has_faults = !self.plan.is_ordinary_day && self.scheduler.now() < self.plan.duration;
        has_faults && self.scheduler.rng().percent(FAULT_PERCENT)
    }
}
