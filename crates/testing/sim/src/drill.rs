//! Drills: busy simulations with a single fault, which hits the leader after one exact step. Tests repeat a drill for
//! consecutive steps, to cover each moment of the leader's pipelined batches.

use std::ops::Range;

use crate::clock::{MILLISECOND, SECOND};
use crate::{Report, Settings, Violation, World};

/// The fault that hits the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderFault {
    /// The leader is partitioned, and does not learn of its successor.
    Deposed,
    /// The leader is killed.
    Killed,
    /// The leader's machine loses power.
    Unpowered,
    /// The leader is paused, and resumes after another member leads.
    Paused,
    /// The leader is asked to hand over its leadership.
    StepsAside,
}

impl LeaderFault {
    /// All kinds.
    pub const ALL: [LeaderFault; 5] = [
        LeaderFault::Deposed,
        LeaderFault::Killed,
        LeaderFault::Unpowered,
        LeaderFault::Paused,
        LeaderFault::StepsAside,
    ];
}

/// A fault and its moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drill {
    /// The step after which the fault is injected.
    pub step: u64,
    /// The kind of fault.
    pub fault: LeaderFault,
}

/// The duration of a drill's load, in nanoseconds.
pub(crate) const DURATION: u64 = 3 * SECOND;
/// The time by which a leader is elected and under load, in nanoseconds.
const BUSY: u64 = 1500 * MILLISECOND;

/// The numbers of the steps within a period of `milliseconds` in which the leader is under load.
///
/// # Errors
/// An invariant is violated without any fault.
pub fn busy_steps(seed: u64, milliseconds: u64) -> Result<Range<u64>, Violation> {
    let mut world = World::new(seed, settings(u64::MAX, LeaderFault::Killed), None);
    let first = world.steps_until(BUSY)?;
    Ok(first..world.steps_until(BUSY + milliseconds * MILLISECOND)?)
}

/// Runs a drill to its end, with the fault after `step`.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, step: u64, fault: LeaderFault) -> Result<Report, Violation> {
    World::new(seed, settings(step, fault), None).run()
}

fn settings(step: u64, fault: LeaderFault) -> Settings {
    Settings { drill: Some(Drill { step, fault }), ..Settings::default() }
}
