//! The wording of explanations.

use super::Cluster;
use crate::{Answer, Disk, NodeState, Rules, words};

#[test]
fn an_unplaced_replica_has_reasons_and_advice() {
    let mut cluster = Cluster::new(Rules::default(), "a1 a2 b1 b2 c1 c2");
    let id = cluster.put(7, "a1 b2 c1");
    cluster.leave("c1");
    cluster.change_node("c2", |node| node.disk = Some(Disk { total_bytes: 1000 << 30, free_bytes: 130 << 30 }));
    cluster.change_shard(id, |shard| shard.bytes = Some(1 << 30));
    let mut why = cluster.planner.explain(id, 240_000).unwrap();
    why.epoch = Some(812);
    let expected = [
        "orders-7 has 2 of 3 replicas. a1 is its primary in epoch 812. In sync: a1, b2.",
        "c1 left 4m ago. Its delay of 1m has passed. No worker can take the replica:",
        "  a1, b2      NO        same_shard: it has a replica of this shard",
        "  a2, b1      NO        awareness: its zone has 1 replica, and the limit is 1",
        "  c2          NO        disk_threshold: 87 % are used, and the limit is 85 % (disk_low)",
        "Add a worker in zone c, or free 21 GiB on c2.",
    ];
    assert_eq!(why.lines(), expected);
    let summary = "No worker can take the replica (same_shard, awareness, disk_threshold). ".to_owned() + expected[5];
    assert_eq!(why.summary(), summary);
}

#[test]
fn a_shard_without_a_source_names_the_node_to_start() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1");
    let id = cluster.put(0, "a1 b1");
    cluster.change_shard(id, |shard| shard.replicas[1].is_in_sync = false);
    cluster.leave("a1");
    let summary = cluster.planner.explain(id, 0).unwrap().summary();
    let notes = "a1 left 0s ago. Its delay of 1m ends in 1m. b1 is not in sync. ";
    assert_eq!(
        summary,
        format!("{notes}No running replica is in sync, so a new primary would lose data. Start a1 again.")
    );
}

#[test]
fn a_shard_within_the_delay_says_that_it_waits() {
    let mut cluster = Cluster::new(Rules::default(), "a1 b1 b2");
    let id = cluster.put(0, "a1 b1");
    cluster.leave("b1");
    let lines = cluster.planner.explain(id, 15_000).unwrap().lines();
    assert_eq!(lines[1..], ["b1 left 15s ago. Its delay of 1m ends in 45s. The shard waits for its absent replicas."]);
}

#[test]
fn a_throttle_is_explained_in_the_words_of_the_rules() {
    let rules = Rules { node_word: "broker", recoveries_per_node: 1, ..Rules::default() };
    let mut cluster = Cluster::new(rules, "a1 a2");
    let ids = [cluster.put(0, "a1"), cluster.put(1, "a1")];
    cluster.change_node("a1", |node| node.state = NodeState::Draining);
    assert_eq!(cluster.steps()[0].shard, ids[0]);
    let why = cluster.planner.explain(ids[1], 0).unwrap();
    assert_eq!(why.notes, ["The replica on a1 may not stay: broker a1 is draining."]);
    let group = &why.groups[0];
    assert_eq!((group.answer, group.reason.as_str()), (Answer::Throttle, "it prepares 1 replica, and the limit is 1"));
}

#[test]
fn times_sizes_and_long_lists_are_short() {
    assert_eq!([0, 250, 90_000, 3_600_000, 90_061_000].map(words::duration), ["0s", "250ms", "1m30s", "1h", "1d1h"]);
    assert_eq!([1, 5000, (20 << 20) + 1].map(words::size), ["1 byte", "5000 bytes", "21 MiB"]);
    assert_eq!(words::names(&["a"; 9]), "a, a, a, a, a, a and 3 more");
}
