//! Scheduler of a simulation. Actions run in the order of their due times, and for equal times in the order in which
//! they were scheduled. Running one action is a *step*.

use std::collections::BTreeMap;

use plumbing::random::mix;

use super::action::{Action, FaultStep, FaultUndo};
use crate::clock::{MILLISECOND, SECOND};
use crate::invariants::{Invariant, Verdict, Violation, ensure};
use crate::rng::Rng;

/// More steps than this in one simulated second count as a livelock.
const STEPS_IN_A_SECOND: u64 = 1_000_000;

/// The clock, the pending actions, and the random generator for choices that belong to no host or client.
pub(super) struct Scheduler {
    /// The simulated time in nanoseconds. It never decreases.
    now: u64,
    /// The pending actions, by due time and sequence number.
    queue: BTreeMap<(u64, u64), Action>,
    /// The last sequence number.
    queued: u64,
    /// A hash of all steps so far.
    digest: u64,
    steps: u64,
    /// The current simulated second, and the number of steps in it.
    second: (u64, u64),
    /// 0 during the fault phase. Fault actions of an earlier epoch are ignored.
    epoch: u64,
    /// The longest duration of a fault, in nanoseconds.
    fault_span: u64,
    rng: Rng,
}

impl Scheduler {
    pub(super) fn new(seed: u64, rng: Rng, fault_span: u64) -> Scheduler {
        Scheduler {
            now: 0,
            queue: BTreeMap::new(),
            queued: 0,
            digest: mix(seed),
            steps: 0,
            second: (0, 0),
            epoch: 0,
            fault_span,
            rng,
        }
    }

    pub(super) fn now(&self) -> u64 {
        self.now
    }

    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    pub(super) fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// Draws the duration of a fault, in nanoseconds.
    pub(super) fn fault_duration(&mut self) -> u64 {
        self.rng.magnitude(30 * MILLISECOND, self.fault_span)
    }

    /// Cancels each scheduled `FaultStep` and `EndFault`.
    pub(super) fn cancel_faults(&mut self) {
        self.epoch += 1;
    }

    pub(super) fn add_to_digest(&mut self, value: u64) {
        self.digest = mix(self.digest ^ value);
    }

    /// Advances the clock to the next action and returns it. If no action is due by `end`, advances the clock to `end`.
    pub(super) fn pop_until(&mut self, end: u64) -> Result<Option<Action>, Violation> {
        let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= end) else {
            self.now = end;
            return Ok(None);
        };
        let ((at, number), action) = next.remove_entry();
        assert!(at >= self.now, "time never goes back");
        self.now = at;
        self.count_step()?;
        self.add_to_digest(at ^ number.rotate_left(32) ^ action.kind());
        Ok(Some(action))
    }

    pub(super) fn schedule_fault_step(&mut self, wait: u64, fault_step: FaultStep) {
        let epoch = self.epoch;
        self.after(wait, Action::FaultStep { epoch, fault_step });
    }

    pub(super) fn end_fault_after(&mut self, wait: u64, undo: FaultUndo) {
        let epoch = self.epoch;
        self.after(wait, Action::EndFault { epoch, undo });
    }

    /// Counts a step, and detects a livelock.
    fn count_step(&mut self) -> Verdict {
        self.steps += 1;
        if self.now / SECOND != self.second.0 {
            self.second = (self.now / SECOND, 0);
        }
        self.second.1 += 1;
        ensure(self.second.1 <= STEPS_IN_A_SECOND, Invariant::SimulatedTimeAdvances, || {
            format!("{} steps within one simulated second", self.second.1)
        })
    }

    pub(super) fn at(&mut self, at: u64, action: Action) {
        self.queued += 1;
        self.queue.insert((at.max(self.now), self.queued), action);
    }

    pub(super) fn after(&mut self, wait: u64, action: Action) {
        self.at(self.now.saturating_add(wait), action);
    }
}
