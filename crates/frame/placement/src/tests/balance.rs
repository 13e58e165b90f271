//! The placements at which plans end, and their numbers of copies.

use std::collections::BTreeSet;

use super::{Cluster, copies};
use crate::{Cause, Disk, Node, NodeId, NodeState, Planner, Rebalance, Replica, Rules, Shard, ShardId};

#[test]
fn joins_and_a_loss_meet_the_lower_bound() {
    let start = || {
        let mut cluster = Cluster::new(Rules::default(), "a1 a2 a3 b1 b2 b3 c1 c2 c3");
        (0..30).for_each(|set| cluster.create(&format!("set{set}"), 10, 3));
        cluster.settle();
        cluster
    };
    let mut cluster = start();
    ["a4", "b4", "c4"].into_iter().for_each(|name| cluster.join(name));
    assert_eq!(copies(&cluster.settle()), 225);
    assert!(cluster.planner.nodes().all(|(_, node)| cluster.load(&node.name).primaries == 25));
    assert_eq!(cluster.replicas(), [75; 12]);

    let mut cluster = start();
    cluster.leave("a1");
    cluster.now_milliseconds = 60_000;
    assert_eq!(copies(&cluster.settle()), 100);
    assert_eq!(cluster.replicas()[..4], [0, 150, 150, 100]);
}

#[test]
fn a_join_takes_one_replica_from_each_node_if_the_sets_allow_it() {
    let names: Vec<String> = (0..200).map(|number| format!("a{number}")).collect();
    let mut cluster = Cluster::new(Rules::default(), &names.join(" "));
    for set in 0..200 {
        let id = cluster.planner.put_set(&format!("set{}", set * 37 % 200));
        for (number, node) in (0..).zip((0..200).chain([set, (set + 1) % 200])) {
            let replicas = vec![Replica::in_sync(NodeId(node))];
            let primary = Some(NodeId(node));
            cluster
                .planner
                .put_shard(ShardId { set: id, number }, Shard { wanted: 1, replicas, primary, ..Shard::default() });
        }
    }
    cluster.join("a200");
    assert_eq!(cluster.planner.dry_run(0).moves.len(), 200);
}

#[test]
fn a_join_costs_about_its_share_with_more_zones_than_replicas() {
    for (nodes, zones, sets, shards) in [(60, 5, 60, 21), (60, 5, 40, 48)] {
        let mut planner = Planner::default();
        let join = |planner: &mut Planner, number: u32| {
            planner.put_node(Node::new(&number.to_string(), &format!("zone{}", number % zones)))
        };
        (0..nodes).for_each(|number| _ = join(&mut planner, number));
        let mut cluster = Cluster { planner, now_milliseconds: 0 };
        (0..sets).for_each(|set| cluster.create(&format!("set{set}"), shards, 3));
        let first_plan = cluster.planner.dry_run(0).moves;
        for moves in first_plan.chunk_by(|first, second| first.shard == second.shard) {
            cluster.change_shard(moves[0].shard, |shard| {
                shard.replicas = moves.iter().map(|it| Replica::in_sync(it.to)).collect();
                shard.primary = Some(moves[0].to);
                shard.has_started = true;
            });
        }
        join(&mut cluster.planner, nodes);
        let copies = cluster.planner.dry_run(0).moves.len();
        let share = (3 * sets * shards / (nodes + 1)) as usize;
        assert!(copies <= share + share / 10, "{copies} copies for a share of {share} in {zones} zones");
    }
}

#[test]
fn balance_waits_while_a_node_may_return() {
    let mut cluster = Cluster::settled("a1 a2", 8, 1);
    cluster.leave("a2");
    cluster.join("a3");
    assert_eq!(cluster.steps(), []);
    cluster.change_node("a2", |node| node.state = NodeState::Live);
    assert_eq!(copies(&cluster.settle()), 2);
}

#[test]
fn a_set_is_even_within_a_zone_even_if_awareness_keeps_it_uneven_between_zones() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 a3 a4 b1 b2 b3 b4 c1 c2 c3 c4");
    let others = "c2 b4,a4 b3,a3 c1,b2 c3,a2 b1,c1 a1,a3 c2,b3 a4";
    for (number, nodes) in (0..).zip(others.split(',')) {
        let id = cluster.put(number, nodes);
        let set = cluster.planner.put_set(if number < 3 { "a" } else { "b" });
        let shard = cluster.planner.shard(id);
        cluster.planner.put_shard(ShardId { set, number }, shard.unwrap());
        cluster.planner.remove_shard(id);
    }
    let orders = "b2 a2,b1 c3,a4 b4,b3 c4,c2 a1,c3 a2,b1 a3,c1 b2,a1 c4,c4 b4";
    let ids: Vec<ShardId> = (0..).zip(orders.split(',')).map(|(number, nodes)| cluster.put(number, nodes)).collect();
    cluster.settle();
    assert_eq!(ids.into_iter().filter(|&id| cluster.planner.shard(id).unwrap().has(cluster.id("c4"))).count(), 2);
}

#[test]
fn shares_follow_the_weights() {
    let mut cluster = Cluster::settled("a1 a2 a3", 24, 1);
    cluster.change_node("a2", |node| node.weight = 3);
    cluster.change_node("a3", |node| node.weight = 0);
    assert_eq!(copies(&cluster.settle()), 10);
    assert_eq!(cluster.replicas(), [6, 18, 0]);
}

#[test]
fn no_node_gains_and_loses_replicas_of_one_set() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1 b2");
    (0..11).for_each(|number| _ = cluster.put(number, if number < 5 { "a1" } else { "b1" }));
    assert_eq!(copies(&cluster.settle()), 3);
}

#[test]
fn a_lost_forced_zone_does_not_fill_the_others() {
    for (forced_zones, repairs) in [(vec![], 4), (["a", "b"].map(String::from).to_vec(), 0)] {
        let mut cluster = Cluster::settled("a1 a2 b1", 4, 2);
        cluster.change_rules(|rules| (rules.forced_zones, rules.delay_milliseconds) = (forced_zones, Some(0)));
        cluster.leave("b1");
        assert_eq!(copies(&cluster.settle()), repairs);
    }
}

#[test]
fn a_first_plan_uses_the_last_room() {
    let mut cluster = Cluster::new(Rules { replicas_per_node: Some(1), ..Rules::default() }, "b1 b2 c1 d1");
    cluster.create("orders", 2, 2);
    assert_eq!(copies(&cluster.settle()), 4);
}

#[test]
fn each_shard_gets_a_primary_before_another_gets_a_secondary() {
    let mut cluster = Cluster::new(Rules { replicas_per_node: Some(2), ..Rules::default() }, "a1 b1");
    cluster.create("orders", 4, 2);
    cluster.settle();
    assert_eq!(cluster.load("a1").primaries + cluster.load("b1").primaries, 4);
}

#[test]
fn the_largest_replica_leaves_a_full_disk() {
    let mut cluster = Cluster::new(Rules { rebalance: Rebalance::None, ..Rules::default() }, "a1 a2");
    for (number, bytes) in (0..).zip([10, 80, 20]) {
        let id = cluster.put(number, "a1");
        cluster.change_shard(id, |shard| shard.bytes = Some(bytes));
    }
    cluster.change_node("a1", |node| node.disk = Some(Disk { total_bytes: 1000, free_bytes: 50 }));
    let moves = cluster.planner.dry_run(0).moves;
    assert_eq!((moves.len(), moves[0].bytes, moves[0].cause.name()), (1, Some(80), "disk_threshold"));
}

#[test]
fn large_replicas_are_swapped_for_small_ones() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2");
    for number in 0..8 {
        let (node, bytes) = if number < 4 { ("a1", 300) } else { ("a2", 100) };
        let id = cluster.put(number, node);
        cluster.change_shard(id, |shard| shard.bytes = Some(bytes));
    }
    let steps = cluster.settle();
    assert_eq!((copies(&steps), steps[0].cause), (4, Cause::Bytes));
    assert_eq!((cluster.load("a1").bytes, cluster.replicas()), (800, vec![4, 4]));
}

#[test]
fn a_new_plan_completes_half_a_swap() {
    let mut cluster = Cluster::new(Rules { concurrent_moves: 1, ..Rules::default() }, "a1 a2");
    for (number, (node, bytes)) in (0..).zip([("a2", 100), ("a2", 100), ("a1", 300), ("a1", 300)]) {
        let id = cluster.put(number, node);
        cluster.change_shard(id, |shard| shard.bytes = Some(bytes));
    }
    let first = cluster.steps();
    cluster.finish(&first[0]);
    cluster.change_rules(|rules| rules.recoveries_per_node = 3);
    assert_eq!((copies(&cluster.settle()), cluster.load("a1").bytes), (1, 400));
}

#[test]
fn swaps_end_although_a_new_plan_follows_each_step() {
    let mut cluster =
        Cluster::new(Rules { concurrent_moves: 1, rebalance: Rebalance::Replicas, ..Rules::default() }, "a1 a2");
    for (number, (node, bytes)) in (0..).zip([("a1", 56), ("a1", 40), ("a2", 6), ("a2", 24), ("a1", 16)]) {
        let id = cluster.put(number, node);
        cluster.change_shard(id, |shard| shard.bytes = Some(bytes));
    }
    let has_ended = (0..30).any(|_| {
        cluster.change_rules(|rules| rules.recoveries_per_node += 1);
        let steps = cluster.steps();
        steps.iter().for_each(|step| cluster.finish(step));
        steps.is_empty()
    });
    assert!(has_ended);
}

#[test]
fn primaries_pass_along_a_chain_without_a_copy() {
    let mut cluster = Cluster::new(Rules { rebalance: Rebalance::Primaries, ..Rules::default() }, "a1 b1 c1");
    (0..).zip(["a1 b1", "a1 b1", "b1 c1"]).for_each(|(number, nodes)| _ = cluster.put(number, nodes));
    let steps = cluster.settle();
    assert_eq!((steps.len(), copies(&steps)), (2, 0));
    assert_eq!(["a1", "b1", "c1"].map(|name| cluster.load(name).primaries), [1; 3]);
}

#[test]
fn balance_fills_only_its_targets_and_only_to_their_share() {
    let balance_targets = Some(BTreeSet::from(["a3".to_owned()]));
    let mut cluster = Cluster::new(Rules { balance_targets, ..Rules::default() }, "a1 a2 a3");
    (0..12).for_each(|number| _ = cluster.put(number, "a1"));
    cluster.settle();
    assert_eq!(cluster.replicas(), [8, 0, 4]);
}

#[test]
fn a_first_plan_is_even_with_balance_off() {
    let mut cluster = Cluster::new(Rules { rebalance: Rebalance::None, ..Rules::default() }, "a1 a2 b1 b2 c1 c2");
    (0..6).for_each(|set| cluster.create(&format!("set{set}"), 5, 2));
    cluster.settle();
    assert_eq!(cluster.replicas(), [10; 6]);
    cluster.join("a3");
    assert_eq!(cluster.steps(), []);
}

#[test]
fn a_pin_holds_as_far_as_the_deciders_agree() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 a3 b1");
    let id = cluster.put(0, "b1 a1");
    let pin = vec![cluster.id("a2"), cluster.id("a3")];
    cluster.change_shard(id, |shard| shard.pin = pin);
    assert_eq!(cluster.settle()[0].cause, Cause::Pin);
    assert_eq!((cluster.replicas(), cluster.load("a2").primaries), (vec![0, 1, 0, 1], 1));
}

#[test]
fn a_violation_stays_if_it_is_not_to_be_corrected() {
    let rules = Rules { corrects_violations: false, rebalance: Rebalance::None, ..Rules::default() };
    let mut cluster = Cluster::new(rules, "a1 a2 b1");
    cluster.put(0, "a1 a2");
    assert_eq!(cluster.steps(), []);
    cluster.change_rules(|rules| rules.corrects_violations = true);
    assert_eq!(cluster.settle()[0].cause.name(), "awareness");
}

#[test]
fn a_violation_that_stays_does_not_hold_back_a_drain() {
    let forced_zones = ["a", "b"].map(String::from).to_vec();
    let mut cluster = Cluster::new(Rules { forced_zones, corrects_violations: false, ..Rules::default() }, "a1 a2 a3");
    cluster.put(0, "a1 a2");
    cluster.change_node("a2", |node| node.state = NodeState::Draining);
    cluster.settle();
    assert_eq!(cluster.replicas(), [1, 0, 1]);
}

#[test]
fn the_shards_of_a_node_have_many_partners() {
    let cluster = Cluster::settled("a1 a2 a3 a4 b1 b2 b3 b4", 80, 2);
    let pairs: BTreeSet<BTreeSet<_>> =
        cluster.planner.shards.iter().map(|entry| entry.shard.replicas.iter().map(|it| it.node).collect()).collect();
    assert!(pairs.len() > 12, "only {} of 16 pairs of nodes share a shard", pairs.len());
}
