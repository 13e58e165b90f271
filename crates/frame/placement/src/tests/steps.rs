//! The order of steps, the throttles, and the changes that need a new plan.

use super::{Cluster, actions, copies};
use crate::{Action, Allocation, Cause, Disk, NodeState, Progress, Rules};

#[test]
fn a_promotion_waits_for_no_plan_and_a_repair_for_the_delay() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 b1");
    cluster.put(0, "a1 b1");
    assert_eq!(cluster.steps(), []);
    let plans = cluster.planner.plans_made();
    let [a1, a2, b1] = ["a1", "a2", "b1"].map(|name| cluster.id(name));
    cluster.leave("a1");
    assert_eq!(actions(&cluster.steps()), [Action::Promote { node: b1 }]);
    assert_eq!(cluster.planner.plans_made(), plans);

    cluster.now_milliseconds = 59_999;
    assert_eq!(cluster.steps(), []);
    assert_eq!(cluster.planner.next_deadline(59_999), Some(60_000));
    cluster.now_milliseconds = 60_000;
    let steps = cluster.settle();
    assert_eq!(actions(&steps), [Action::Add { node: a2, replaces: Some(a1) }, Action::Drop { node: a1 }]);
    assert_eq!(cluster.planner.cause_text(&steps[0]), "worker a1 is absent, and its delay has passed");
    assert_eq!(cluster.planner.next_deadline(60_000), None);
    assert!(cluster.planner.remove_node(a1));
    assert!(!cluster.planner.remove_node(a2));
}

#[test]
fn only_a_stateless_shard_starts_empty_again() {
    for is_stateful in [true, false] {
        let mut cluster = Cluster::new(Rules { is_stateful, delay_milliseconds: Some(0), ..Rules::default() }, "a1 a2");
        cluster.put(0, "a1");
        cluster.leave("a1");
        assert_eq!(copies(&cluster.settle()), usize::from(!is_stateful));
    }
}

#[test]
fn a_draining_primary_hands_over_before_its_copy_starts() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 b1");
    cluster.put(0, "a1 b1");
    cluster.change_node("a1", |node| node.state = NodeState::Draining);
    let [a1, a2, b1] = ["a1", "a2", "b1"].map(|name| cluster.id(name));
    let expected =
        [Action::HandOver { to: b1 }, Action::Add { node: a2, replaces: Some(a1) }, Action::Drop { node: a1 }];
    assert_eq!(actions(&cluster.settle())[..3], expected);
}

#[test]
fn a_draining_primary_does_not_hand_over_to_a_leaving_replica() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1");
    let id = cluster.put(0, "a1 b1");
    cluster.change_shard(id, |shard| (shard.wanted, shard.replicas[1].is_leaving) = (1, true));
    cluster.change_node("a1", |node| node.state = NodeState::Draining);
    assert_eq!(actions(&cluster.steps()), [Action::Drop { node: cluster.id("b1") }]);
}

#[test]
fn the_shard_with_the_fewest_replicas_in_sync_is_repaired_first() {
    let mut cluster = Cluster::new(Rules { recoveries_per_node: 1, ..Rules::default() }, "a1 b1 c1");
    let ids = [cluster.put(0, "a1 b1"), cluster.put(1, "a1 b1"), cluster.put(2, "a1 b1")];
    ids.into_iter().for_each(|id| cluster.change_shard(id, |shard| shard.wanted = 3));
    cluster.change_shard(ids[1], |shard| shard.replicas[1].is_in_sync = false);
    let steps = cluster.steps();
    assert_eq!((steps.len(), steps[0].shard, steps[0].cause), (1, ids[1], Cause::MissingReplica));
}

#[test]
fn a_step_whose_write_failed_comes_again_without_a_plan() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1");
    let id = cluster.put(0, "a1");
    cluster.change_shard(id, |shard| shard.wanted = 2);
    let before = cluster.planner.shard(id).unwrap();
    let steps = cluster.steps();
    assert_eq!((steps.len(), cluster.steps().len()), (1, 0));
    cluster.planner.put_shard(id, before);
    assert_eq!((cluster.steps(), cluster.planner.plans_made()), (steps, 1));
}

#[test]
fn one_plan_serves_a_whole_join() {
    let mut cluster = Cluster::settled("a1 b1 c1", 12, 3);
    cluster.join("a2");
    let first = cluster.steps();
    let progress = cluster.planner.progress();
    assert_eq!((progress.moves_under_way, progress.copies_planned), (2, 4));
    first.iter().for_each(|step| cluster.finish(step));
    cluster.settle();
    assert_eq!((cluster.planner.plans_made(), cluster.planner.progress()), (2, Progress::default()));
}

#[test]
fn a_disk_causes_a_plan_only_when_it_passes_a_mark() {
    let mut cluster = Cluster::settled("a1 a2", 4, 1);
    let plans = [500, 300, 140].map(|free_bytes| {
        cluster.change_node("a1", |node| node.disk = Some(Disk { total_bytes: 1000, free_bytes }));
        assert_eq!(cluster.steps(), []);
        cluster.planner.plans_made()
    });
    assert_eq!(plans, [2, 2, 3]);
}

#[test]
fn a_copy_does_not_start_on_a_disk_that_has_filled_since_the_plan() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1");
    let id = cluster.put(0, "a1");
    cluster.change_shard(id, |shard| (shard.wanted, shard.bytes) = (2, Some(100)));
    cluster.change_node("b1", |node| node.disk = Some(Disk { total_bytes: 1000, free_bytes: 500 }));
    assert_eq!(cluster.planner.dry_run(0).moves.len(), 1);
    cluster.change_node("b1", |node| node.disk = Some(Disk { total_bytes: 1000, free_bytes: 200 }));
    assert_eq!(cluster.steps(), []);
    assert_eq!(cluster.planner.dry_run(0).unplaced.len(), 1);
}

#[test]
fn a_running_source_counts_for_the_throttle_of_all_moves() {
    for (state, moves) in [(NodeState::Draining, 2), (NodeState::Absent { since_milliseconds: 0 }, 4)] {
        let rules =
            Rules { counts_all_moves: true, concurrent_moves: 20, delay_milliseconds: Some(0), ..Rules::default() };
        let mut cluster = Cluster::new(rules, "a1 a2 a3 b1");
        (0..6).for_each(|number| _ = cluster.put(number, "b1 a1"));
        cluster.change_node("a1", |node| node.state = state);
        assert_eq!(copies(&cluster.steps()), moves);
    }
}

#[test]
fn allocation_of_primaries_starts_no_secondary() {
    let mut cluster = Cluster::new(Rules { allocation: Allocation::Primaries, ..Rules::default() }, "a1 b1");
    cluster.create("orders", 4, 2);
    assert_eq!(copies(&cluster.settle()), 4);
    assert_eq!(cluster.planner.progress().missing_replicas, 4);
    cluster.change_rules(|rules| rules.allocation = Allocation::All);
    assert_eq!(copies(&cluster.settle()), 4);
}

#[test]
fn a_frozen_shard_is_repaired_when_it_thaws() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1");
    let id = cluster.put(0, "a1");
    cluster.change_shard(id, |shard| (shard.wanted, shard.is_frozen) = (2, true));
    assert_eq!(cluster.steps(), []);
    cluster.change_shard(id, |shard| shard.is_frozen = false);
    assert_eq!(copies(&cluster.steps()), 1);
}

#[test]
fn a_dry_run_changes_no_shard() {
    let mut cluster = Cluster::new(Rules { delay_milliseconds: Some(0), ..Rules::default() }, "a1 a2 b1");
    let id = cluster.put(0, "a1 b1");
    cluster.leave("a1");
    let before = cluster.planner.shard(id);
    let run = cluster.planner.dry_run(0);
    assert_eq!((run.moves.len(), run.lower_bound, cluster.planner.shard(id)), (1, 1, before));
    cluster.settle();
    assert!(run.nodes.iter().all(|change| change.after == cluster.planner.load(change.node)));
}

#[test]
fn a_move_is_cancelled_if_its_target_drains() {
    let mut cluster = Cluster::settled("a1 a2", 6, 2);
    cluster.join("a3");
    let moves = cluster.steps();
    let target = cluster.id("a3");
    let unfinished = moves.iter().filter(|step| matches!(step.action, Action::Add { .. })).count();
    assert!(unfinished > 0, "{moves:?}");
    cluster.change_node("a3", |node| node.state = NodeState::Draining);
    let dropped = actions(&cluster.steps()).into_iter().filter(|action| *action == Action::Drop { node: target });
    assert_eq!((dropped.count(), cluster.replicas()), (unfinished, vec![6, 6, 0]));
    assert_eq!(copies(&cluster.settle()), 0);
}

#[test]
fn workers_that_report_and_leave_at_once_do_not_pile_up_in_a_stateless_shard() {
    for stable in [None, Some("b1")] {
        let rules = Rules { is_stateful: false, delay_milliseconds: Some(0), ..Rules::default() };
        let mut cluster = Cluster::new(rules, "a0");
        stable.into_iter().for_each(|name| cluster.join(name));
        let id = cluster.put(0, if stable.is_some() { "b1 a0" } else { "a0" });
        cluster.leave("a0");

        for name in (1..10).map(|number| format!("a{number}")) {
            cluster.join(&name);
            let steps = cluster.steps();
            assert_eq!(copies(&steps), 1, "{name}");
            // The planner sees the report and the departure together.
            cluster.finish(&steps[0]);
            cluster.leave(&name);
            cluster.settle();
            let shard = cluster.planner.shard(id).unwrap();
            assert_eq!(shard.replicas.len(), usize::from(shard.wanted), "{name}: {shard:?}");
        }
    }
}

#[test]
fn without_a_primary_only_a_stateless_shard_drops_lost_replicas_and_it_keeps_one_in_sync() {
    for is_stateful in [true, false] {
        let rules = Rules { is_stateful, delay_milliseconds: Some(1000), ..Rules::default() };
        let mut cluster = Cluster::new(rules, "a1 a2 a3");
        let id = cluster.put(0, "a1 a2 a3");
        cluster.change_shard(id, |shard| (shard.wanted, shard.replicas[2].is_in_sync) = (1, false));
        ["a1", "a2", "a3"].into_iter().for_each(|name| cluster.leave(name));
        assert_eq!(cluster.steps(), [], "the delay has not passed");

        cluster.now_milliseconds = 1000;
        while !cluster.steps().is_empty() {}
        let replicas = cluster.planner.shard(id).unwrap().replicas;
        let in_sync: Vec<bool> = replicas.iter().map(|replica| replica.is_in_sync).collect();
        assert_eq!(in_sync, if is_stateful { vec![true, true, false] } else { vec![true] });
    }
}
