//! The leader fails in the middle of pipelined batches, at each step of a busy period. No reply may be sent early,
//! rolled-back entries must have no effect, and all members must end equal.

use conclave_sim::drill::{LeaderFault, busy_steps, run};

/// The number of steps in the period. They cover several batches.
const STEPS: u64 = 60;

fn at_every_step(seed: u64, fault: LeaderFault) {
    let first = busy_steps(seed, 1).expect("nothing is wrong before the fault").start;
    let steps = first..first + STEPS;
    let mut faults = 0;
    let mut overwritten = 0;
    let mut unknown = 0;
    for step in steps.clone() {
        match run(seed, step, fault) {
            Ok(report) => {
                faults += report.coverage.of("leader faults of drills");
                overwritten += report.coverage.of("entries overwritten");
                unknown += report.coverage.of("requests of unknown outcome");
            }
            Err(violation) => panic!("seed {seed}, {fault:?} after step {step}: {violation}"),
        }
    }
    assert_eq!(faults, steps.end - steps.start, "each fault hit a leader");
    if fault == LeaderFault::Deposed {
        assert!(overwritten > 0 && unknown > 0, "nothing was rolled back: {overwritten} entries, {unknown} answers");
    }
}

#[test]
fn a_leader_is_deposed_at_every_step() {
    at_every_step(1, LeaderFault::Deposed);
}

#[test]
fn a_leader_is_killed_at_every_step() {
    at_every_step(2, LeaderFault::Killed);
}

#[test]
fn a_leader_loses_power_at_every_step() {
    at_every_step(3, LeaderFault::Unpowered);
}

#[test]
fn a_leader_is_paused_at_every_step() {
    at_every_step(4, LeaderFault::Paused);
}

#[test]
fn a_leader_steps_aside_at_every_step() {
    at_every_step(5, LeaderFault::StepsAside);
}
