//! Runs the bounded model check, and tests that it can fail.

use std::num::NonZeroUsize;

use conclave_model::{self as model, Budget, Configuration, Report, Verdict, configurations, led};
use raft::testing::{Cluster, SafetyProperty};
use raft::{Index, NodeId};

/// More transitions than any bounded world has.
const MOST: NonZeroUsize = NonZeroUsize::MIN.saturating_add(5_000_000);

fn explore(world: &Configuration) -> Report {
    model::explore(world, MOST)
}

/// One test for each world, so that a runner can spread them.
fn holds(name: &str) {
    let worlds = configurations(false);
    let world = worlds.iter().find(|world| world.name == name).expect("the world exists");
    let report = explore(world);
    assert_eq!(report.verdict, Verdict::Exhausted, "{report}");
}

#[test]
fn elections_keep_all_safety_properties() {
    holds("elections");
}

#[test]
fn votes_keep_all_safety_properties() {
    holds("votes");
}

#[test]
fn durability_keeps_all_safety_properties() {
    holds("durability");
}

#[test]
fn a_takeover_keeps_all_safety_properties() {
    holds("takeover");
}

#[test]
fn old_entries_keep_all_safety_properties() {
    holds("old entries");
}

#[test]
fn a_longer_log_keeps_all_safety_properties() {
    holds("longer log");
}

#[test]
fn overtaking_keeps_all_safety_properties() {
    holds("overtaking");
}

#[test]
fn reordering_keeps_all_safety_properties() {
    holds("reordering");
}

#[test]
fn disjoint_voters_keep_all_safety_properties() {
    holds("disjoint voters");
}

#[test]
fn fewer_voters_keep_all_safety_properties() {
    holds("fewer voters");
}

#[test]
fn snapshots_keep_all_safety_properties() {
    holds("snapshots");
}

#[test]
fn reads_keep_all_safety_properties() {
    holds("reads");
}

#[test]
fn rounds_of_reads_keep_all_safety_properties() {
    holds("rounds of reads");
}

#[test]
fn handing_over_keeps_all_safety_properties() {
    holds("handing over");
}

#[test]
fn a_world_in_which_nothing_happens_fails() {
    for mut world in configurations(false) {
        world.budget = Budget::default();
        let report = explore(&world);
        assert!(matches!(report.verdict, Verdict::Vacuous(_)), "{report}");
    }
}

#[test]
fn a_violation_is_reported_with_its_trace() {
    let mut world = configurations(false).into_iter().next().expect("there are worlds");
    world.begin = || {
        let mut cluster = led(Cluster::of_voters(3));
        cluster.members.get_mut(&NodeId(1)).expect("it is there").disk.damage(Index(1));
        cluster
    };
    let report = explore(&world);
    let Verdict::Broken { property, trace, .. } = &report.verdict else {
        panic!("the loss of an acknowledged entry from a disk was not detected: {report}");
    };
    assert_eq!(*property, SafetyProperty::MirrorEqualsDisk.name(), "{report}");
    assert_eq!(trace.lines().count(), 2, "the first step shows it: {report}");
}
