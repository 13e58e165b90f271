//! The limit of hand-overs, and the nodes that become primary last.

use super::{Cluster, actions};
use crate::{Action, NodeState, Replica, Rules};

/// All primaries are on `a1`.
fn lopsided(rules: Rules, shards: u32) -> Cluster {
    let mut cluster = Cluster::new(rules, "a1 b1");
    (0..shards).for_each(|number| _ = cluster.put(number, "a1 b1"));
    cluster
}

fn silence(cluster: &mut Cluster, name: &str) {
    cluster.change_node(name, |node| node.refusal = Some("it is silent".to_owned()));
}

#[test]
fn a_hand_over_for_balance_waits_until_the_last_primary_has_reported() {
    let mut cluster = lopsided(Rules::default(), 40);
    let first = cluster.steps();
    assert_eq!((first.len(), cluster.steps().len()), (1, 0));
    cluster.change_shard(first[0].shard, |shard| (shard.is_frozen, shard.is_starting) = (false, true));
    assert_eq!(cluster.steps(), []);
    let other = cluster.put(39 - first[0].shard.number, "a1 b1");
    let note =
        "Hand-overs for balance wait: 1 primary change is under way, and the limit is 1 (concurrent_hand_overs).";
    assert_eq!(cluster.planner.explain(other, 0).unwrap().notes, [note]);
    cluster.change_shard(first[0].shard, |shard| shard.is_starting = false);
    assert_eq!((cluster.settle().len(), cluster.load("b1").primaries), (19, 20));
}

#[test]
fn a_drain_waits_for_no_limit_of_hand_overs() {
    let mut cluster = lopsided(Rules::default(), 6);
    cluster.change_node("b1", |node| node.is_new = true);
    cluster.change_node("a1", |node| node.state = NodeState::Draining);
    assert_eq!(cluster.steps().len(), 6);
}

#[test]
fn a_new_node_gets_primaries_when_it_is_stable_without_another_plan() {
    let mut cluster = lopsided(Rules::default(), 6);
    cluster.change_node("b1", |node| node.is_new = true);
    assert_eq!(cluster.steps(), []);
    cluster.change_node("b1", |node| node.is_new = false);
    assert_eq!((cluster.settle().len(), cluster.planner.plans_made()), (3, 1));
}

#[test]
fn hand_overs_in_turn_do_not_cause_a_plan_each() {
    let mut cluster = lopsided(Rules::default(), 40);
    let mut steps = cluster.steps();
    cluster.change_rules(|rules| rules.recoveries_per_node += 1);
    while let [step] = steps[..] {
        assert_eq!(cluster.steps(), []);
        cluster.finish(&step);
        steps = cluster.steps();
    }
    assert_eq!((cluster.load("b1").primaries, cluster.planner.plans_made()), (20, 4));
}

#[test]
fn a_node_with_a_refusal_neither_gets_nor_gives_primaries_for_balance() {
    for name in ["a1", "b1"] {
        let mut cluster = lopsided(Rules::default(), 6);
        silence(&mut cluster, name);
        assert_eq!((cluster.steps().len(), cluster.planner.progress().hand_overs_planned), (0, 0));
    }
}

#[test]
fn a_node_with_a_refusal_is_promoted_last() {
    for (nodes, promoted) in [("a1 b1 c1", "c1"), ("a1 b1", "b1")] {
        let mut cluster = Cluster::new(Rules::default(), "a1 b1 c1");
        cluster.put(0, nodes);
        silence(&mut cluster, "b1");
        cluster.leave("a1");
        assert_eq!(actions(&cluster.steps()), [Action::Promote { node: cluster.id(promoted) }]);
    }
}

#[test]
fn a_stateless_shard_rather_starts_anew_than_on_a_node_with_a_refusal() {
    for (nodes, wanted, primary) in [("a1 a2 a3", 1, "a3"), ("a1 a2 a3", 2, "a3"), ("a1 a2", 1, "a2")] {
        let mut cluster =
            Cluster::new(Rules { is_stateful: false, delay_milliseconds: Some(0), ..Rules::default() }, nodes);
        let id = cluster.put(0, "a1 a2");
        cluster.change_shard(id, |shard| shard.wanted = wanted);
        silence(&mut cluster, "a2");
        cluster.leave("a1");
        cluster.settle();
        let shard = cluster.planner.shard(id).unwrap();
        assert_eq!((shard.primary, shard.replicas.len()), (Some(cluster.id(primary)), wanted.into()));
    }
}

#[test]
fn a_move_finds_another_node_if_the_shard_avoids_its_target() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 a3");
    let id = cluster.put(0, "a1");
    let target = cluster.id("a2");
    cluster.change_node("a1", |node| node.state = NodeState::Draining);
    cluster.change_shard(id, |shard| {
        shard.replicas[0].is_leaving = true;
        shard.avoided = vec![target];
        shard.replicas.push(Replica::in_sync(target));
    });
    assert!(!actions(&cluster.settle()).contains(&Action::HandOver { to: target }));
    assert_eq!(cluster.replicas(), [0, 0, 1]);
}

#[test]
fn the_refusal_of_a_planned_primary_without_a_replica_keeps_the_counts_true() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1");
    for number in 0..4 {
        let id = cluster.put(number, "a1");
        cluster.change_shard(id, |shard| shard.wanted = 2);
    }
    assert_eq!(cluster.planner.dry_run(0).hand_overs.len(), 2);
    silence(&mut cluster, "b1");
    assert_eq!((cluster.steps().len(), cluster.planner.progress().hand_overs_planned), (0, 0));
}
