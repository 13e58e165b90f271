//! Former nodes, odd zones, unequal disks, huge sets, and moves that other clients have started.

use super::{Cluster, actions, copies};
use crate::{Action, Cause, Disk, NodeState, Rebalance, Replica, Rules, ShardId, UnevenBytes};

fn counting_all_moves() -> Rules {
    Rules { counts_all_moves: true, delay_milliseconds: Some(0), rebalance: Rebalance::None, ..Rules::default() }
}

impl Cluster {
    fn put_sized(&mut self, number: u32, nodes: &str, bytes: u64) -> ShardId {
        let id = self.put(number, nodes);
        self.change_shard(id, |shard| shard.bytes = Some(bytes));
        id
    }

    /// Puts a set of one shard.
    fn put_alone(&mut self, name: &str, nodes: &str, bytes: u64) {
        let id = self.put_sized(0, nodes, bytes);
        let set = self.planner.put_set(name);
        let shard = self.planner.shard(id).unwrap();
        self.planner.remove_shard(id);
        self.planner.put_shard(ShardId { set, number: 0 }, shard);
    }

    /// Lets another client move the first replica.
    fn reassign(&mut self, id: ShardId, to: &str) {
        let target = Replica::recovering(self.id(to));
        self.change_shard(id, |shard| {
            shard.replicas[0].is_leaving = true;
            shard.is_frozen = true;
            shard.replicas.push(target);
        });
    }

    fn summary(&self, id: ShardId) -> String {
        self.planner.explain(id, self.now_milliseconds).unwrap().summary()
    }
}

#[test]
fn an_absent_node_without_replicas_makes_no_zone() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 b1 b2 x1");
    cluster.leave("x1");
    cluster.create("orders", 4, 3);
    assert_eq!(copies(&cluster.settle()), 12);
}

#[test]
fn a_replica_is_replaced_within_a_zone_that_has_too_many() {
    for state in [NodeState::Draining, NodeState::Absent { since_milliseconds: 0 }] {
        for corrects_violations in [true, false] {
            let forced_zones = ["a", "b", "x"].map(String::from).to_vec();
            let mut cluster =
                Cluster::new(Rules { forced_zones, corrects_violations, ..counting_all_moves() }, "a1 a2 a3 a4 b1");
            cluster.put(0, "b1 a1 a2");
            cluster.change_node("a1", |node| node.state = state);
            let mut better = Cluster { planner: cluster.planner.clone(), now_milliseconds: 0 };
            assert_eq!((copies(&cluster.settle()), cluster.load("a1").replicas), (1, 0));
            better.join("x1");
            assert_eq!((copies(&better.settle()), better.load("x1").replicas), (1, 1));
        }
    }
}

#[test]
fn a_zone_is_replaced_by_a_new_one() {
    let mut cluster = Cluster::settled("a1 a2 b1 b2", 4, 3);
    ["c1", "c2"].into_iter().for_each(|name| cluster.join(name));
    ["b1", "b2"].into_iter().for_each(|name| cluster.change_node(name, |node| node.state = NodeState::Draining));
    cluster.settle();
    assert_eq!(cluster.replicas(), [3, 3, 0, 0, 3, 3]);
}

#[test]
fn repairs_with_a_limit_of_their_own_wait_for_no_other_move() {
    for (concurrent_repairs, started, limit) in [(None, 0, "it has 2 moves"), (Some(1), 1, "(concurrent_repairs)")] {
        let mut cluster = Cluster::new(Rules { concurrent_repairs, ..counting_all_moves() }, "a1 a2 a3 a4");
        for number in 0..2 {
            let id = cluster.put(number, "a3");
            cluster.reassign(id, "a4");
        }
        let ids = [cluster.put(2, "a2 a1"), cluster.put(3, "a2 a1")];
        cluster.leave("a1");
        assert_eq!(copies(&cluster.steps()), started);
        assert!(cluster.summary(ids[1]).contains(limit), "{}", cluster.summary(ids[1]));
    }
}

#[test]
fn a_copy_that_waits_for_its_planned_node_says_so() {
    let mut cluster = Cluster::new(Rules { concurrent_moves: 9, ..counting_all_moves() }, "a1 a2 a3 a4");
    for number in 0..2 {
        let id = cluster.put(number, "a2");
        cluster.reassign(id, "a3");
    }
    (2..5).for_each(|number| _ = cluster.put(number, "a4"));
    let id = cluster.put(5, "a1");
    cluster.change_node("a1", |node| node.state = NodeState::Draining);
    assert_eq!(cluster.steps(), []);
    assert_eq!(cluster.summary(id), "The planned copy to a2 waits (throttling: it has 2 moves, and the limit is 2).");
}

#[test]
fn moves_to_a_node_with_a_refusal_hold_back_no_others() {
    let mut cluster = Cluster::settled("a1 a2", 12, 1);
    cluster.join("a3");
    assert_eq!(copies(&cluster.steps()), 2);
    cluster.join("a4");
    assert_eq!(cluster.steps(), []);
    cluster.change_node("a3", |node| node.refusal = Some("it is silent".to_owned()));
    assert_eq!(copies(&cluster.steps()), 2);
}

#[test]
fn an_avoided_node_takes_no_replica() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2");
    let id = cluster.put(0, "a1");
    let avoided = vec![cluster.id("a2")];
    cluster.change_shard(id, |shard| (shard.wanted, shard.avoided) = (2, avoided));
    assert_eq!(cluster.steps(), []);
    let summary = "No worker can take the replica (same_shard, max_retry). Add a worker, or fix the failure on a2.";
    assert_eq!(cluster.summary(id), summary);
    assert!(cluster.planner.remove_node(cluster.id("a2")));
    cluster.join("a3");
    assert_eq!(actions(&cluster.steps()), [Action::Add { node: cluster.id("a3"), replaces: None }]);
}

#[test]
fn finished_copies_count_until_the_disk_shows_them() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2");
    let id = cluster.put_sized(0, "a1", 100);
    cluster.change_shard(id, |shard| shard.wanted = 2);
    let disk = Some(Disk { total_bytes: 1000, free_bytes: 1000 });
    cluster.change_node("a2", |node| (node.disk, node.uncounted_bytes) = (disk, 800));
    assert_eq!(cluster.steps(), []);
    assert!(cluster.planner.explain(id, 0).unwrap().lines().concat().contains("90 % would be used"));
    cluster.change_node("a2", |node| node.uncounted_bytes = 700);
    assert_eq!(copies(&cluster.steps()), 1);
}

#[test]
fn a_dry_run_names_the_disk_that_its_own_copies_fill() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2");
    let ids = [0, 1, 2].map(|number| cluster.put_sized(number, "a1", 400));
    cluster.change_node("a1", |node| node.state = NodeState::Draining);
    cluster.change_node("a2", |node| node.disk = Some(Disk { total_bytes: 1000, free_bytes: 1000 }));
    let run = cluster.planner.dry_run(0);
    assert_eq!((run.moves.len(), run.stranded), (2, 1));
    assert_eq!(cluster.summary(ids[0]), "A worker can take the replica.");
    let lines = cluster.planner.explain(ids[2], 0).unwrap().lines().concat();
    assert!(
        lines.contains("120 % would be used after the planned copies") && lines.contains("free 350 bytes on a2"),
        "{lines}"
    );
}

#[test]
fn huge_sets_of_one_shard_are_swapped_for_small_ones() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 a3");
    for (set, node) in ["a1", "a2", "a3"].into_iter().cycle().take(9).enumerate() {
        cluster.put_alone(&format!("set{set}"), node, if node == "a1" { 200 } else { 1 });
    }
    let run = cluster.planner.dry_run(0);
    assert!(!run.uneven_bytes && run.moves.iter().all(|planned| planned.cause == Cause::Bytes), "{run:?}");
    assert_eq!(copies(&cluster.settle()), 4);
    assert_eq!(["a1", "a2", "a3"].map(|name| cluster.load(name).bytes), [202; 3]);
}

#[test]
fn a_plan_that_ends_beyond_the_threshold_says_so() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 a3");
    [("a1", 280), ("a2", 10), ("a3", 10)].into_iter().for_each(|(node, bytes)| cluster.put_alone(node, node, bytes));
    let run = cluster.planner.dry_run(0);
    assert!(run.uneven_bytes && run.moves.is_empty());
    assert_eq!(
        cluster.planner.uneven_bytes(),
        Some(UnevenBytes { node: cluster.id("a1"), bytes: 280, share_bytes: 100 })
    );
}

#[test]
fn disks_fill_alike_if_the_weights_follow_their_sizes() {
    let mut cluster = Cluster::new(Rules { concurrent_moves: 20, ..counting_all_moves() }, "a1 a2 a3");
    cluster.change_rules(|rules| rules.rebalance = Rebalance::All);
    for (set, node) in (0..).zip(["a1", "a2", "a3"].into_iter().cycle().take(54)) {
        cluster.put_alone(&format!("set{set}"), node, 10 + set % 7 * 15);
    }
    let weights = [("a1", 4000), ("a2", 4000), ("a3", 1000)];
    weights.into_iter().for_each(|(name, weight)| cluster.change_node(name, |node| node.weight = weight));
    assert_eq!(copies(&cluster.settle()), 12);
    assert_eq!((cluster.replicas(), cluster.planner.uneven_bytes()), (vec![24, 24, 6], None));
}
