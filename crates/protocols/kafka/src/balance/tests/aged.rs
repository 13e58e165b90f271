//! Clusters as they are after years: former brokers, missing and replaced racks, odd disks, and the reassignments of operators.

use super::disks::{Disks, GIB};
use super::*;
use crate::balance::Explainer;
use crate::balance::json::Reassignment;
use crate::balance::model::Model;
use crate::settings::Rules;
use crate::view::summary;

/// 12 partitions with three replicas on brokers 1 to 3 and 4 to 6, two of them on one side.
fn on_two_racks(racks: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(racks, &[]);
    let replicas = |number: i32| {
        let (two, one) = if number % 2 == 0 { (1, 4) } else { (4, 1) };
        vec![two + number % 3, one + number % 3, two + (number + 1) % 3]
    };
    cluster.create("orders", &(0..12).map(replicas).collect::<Vec<_>>());
    cluster
}

#[test]
fn a_broker_without_a_rack_gets_nothing_and_can_be_drained() {
    let mut cluster = on_two_racks(&["a", "a", "a", "b", "b", "b", ""]);
    let warned = |cluster: &Cluster| summary(cluster.tables(), &Rules::default()).count("brokers_without_rack");
    cluster.order(BalanceCommand::Run);
    cluster.settle();
    assert_eq!((cluster.replicas(), cluster.moves, warned(&cluster)), (vec![6, 6, 6, 6, 6, 6, 0], 0, 1));
    assert!(
        cluster.status().notes.iter().any(|note| note.starts_with("No replica moves to broker 7, because it has no"))
    );
    cluster.create("later", &vec![vec![7, 1, 4]; 6]);
    cluster.order(BalanceCommand::Drain(7));
    cluster.settle();
    assert_eq!((cluster.replicas()[6], cluster.moves, warned(&cluster)), (0, 6, 0));
}

#[test]
fn the_first_broker_with_a_rack_stops_no_drain_among_the_others() {
    let mut cluster = Cluster::new(&["", "", "", "", "", "a"], &[]);
    cluster.create("orders", &vec![vec![1, 2, 6]; 6]);
    cluster.order(BalanceCommand::Drain(1));
    cluster.settle();
    let warned = summary(cluster.tables(), &Rules::default()).count("brokers_without_rack");
    assert_eq!((cluster.replicas()[0], cluster.moves, warned), (0, 6, 4));
}

#[test]
fn a_rack_is_replaced_by_draining_its_brokers() {
    let mut cluster = Cluster::new(&["a", "a", "b", "b", "c", "c"], &[]);
    cluster.create("orders", &[vec![vec![1, 3, 2]; 3], vec![vec![3, 1, 4]; 3]].concat());
    cluster.order(BalanceCommand::Drain(3));
    cluster.order(BalanceCommand::Drain(4));
    cluster.settle();
    assert_eq!((&cluster.replicas()[2..4], cluster.moves), (&[0, 0][..], 9));
}

#[test]
fn former_brokers_hold_up_neither_healing_nor_a_run() {
    let mut cluster = on_two_racks(&["a", "a", "a", "b", "b", "b", "x", "x", "y", ""]);
    (7..=10).for_each(|broker| cluster.leader.kill(broker));
    cluster.set("heal=on");
    cluster.order(BalanceCommand::Run);
    cluster.settle();
    assert_eq!((cluster.moves, summary(cluster.tables(), &Rules::default()).count("brokers_without_rack")), (0, 0));
    cluster.leader.kill(1);
    cluster.round();
    cluster.now += 30 * MINUTE;
    assert_eq!(cluster.status().waiting[0].reason, "A broker can take the replica.");
    cluster.settle();
    assert_eq!((cluster.replicas()[0], cluster.moves), (0, 6));
}

#[test]
fn the_reassignments_of_an_operator_hold_up_no_healing_and_the_status_names_their_limit() {
    let mut cluster = Cluster::new(&[""; 7], &[]);
    cluster.create("orders", &vec![vec![1, 2, 3]; 6]);
    cluster.create("theirs", &vec![vec![4]; 20]);
    cluster.slow.push(5);
    (0..20).for_each(|number| drop(cluster.ask(&reassign("theirs", number, Some(&[5])))));
    cluster.set("heal=on heal_delay=0s");
    cluster.leader.kill(1);
    cluster.rounds(12);
    assert_eq!((cluster.replicas()[0], cluster.moves), (0, 6), "{:#?}", cluster.status());

    cluster.order(BalanceCommand::Drain(2));
    cluster.rounds(3);
    let status = cluster.status();
    assert!(status.waiting[0].reason.contains("the limit is 20 (concurrent_moves)"), "{status:#?}");
    let first = Reassignment { partition: "theirs-0".to_owned(), adding: vec![5], removing: vec![4] };
    assert_eq!((status.reassignment_count, &status.reassignments[0]), (20, &first));
    cluster.set("concurrent_moves=30");
    cluster.order(BalanceCommand::Undrain(2));
    cluster.create("more", &[vec![4]]);
    cluster.order(BalanceCommand::Drain(4));
    assert!(cluster.status().waiting.iter().any(|one| one.reason.ends_with("(moves_per_broker).")));
}

#[test]
fn repairs_start_while_the_moves_of_conclave_are_at_their_limits() {
    let mut cluster = Cluster::new(&[""; 4], &[]);
    cluster.create("drained", &[vec![3, 2, 1]]);
    cluster.create("lost", &[vec![3, 1]]);
    cluster.set("heal=on heal_delay=0s concurrent_moves=1 moves_per_broker=1");
    cluster.order(BalanceCommand::Drain(2));
    cluster.plan();
    cluster.leader.kill(1);
    (0..3).for_each(|_| drop(cluster.plan()));
    assert_eq!(cluster.tables().moves().iter().map(|moving| moving.to).collect::<Vec<_>>(), [4, 4]);
}

#[test]
fn a_reassignment_during_a_move_begins_at_the_replicas_from_before() {
    for target in [&[1, 2, 3][..], &[3, 2, 1], &[1, 2, 3, 4], &[1, 2], &[1, 4, 3]] {
        let mut cluster = Cluster::new(&[""; 4], &[]);
        cluster.create("orders", &[vec![2, 1, 3]]);
        cluster.order(BalanceCommand::Drain(1));
        cluster.plan();
        assert_eq!(cluster.partition("orders", 0).adding_replicas, [4]);
        cluster.order(BalanceCommand::Undrain(1));
        cluster.ask(&reassign("orders", 0, Some(target)));
        assert_eq!(cluster.status().reassignment_count, u64::from(target.contains(&4)));
        cluster.settle();
        let partition = cluster.partition("orders", 0);
        assert_eq!(
            (&partition.replicas[..], partition.adding_replicas, partition.removing_replicas),
            (target, vec![], vec![])
        );
    }
}

fn pick<T: Copy>(random: &mut Random, items: &[T]) -> T {
    items[random.below(items.len())]
}

/// Six brokers with replicas, two new ones, and up to three former ones.
fn draw(random: &mut Random) -> Disks {
    let known = pick(random, &[&[""][..], &["a", "b"], &["a", "b", "c"], &["a", "a", "b", ""]]);
    let mut racks: Vec<&str> = (0..6).map(|place| known[place % known.len()]).collect();
    racks.extend((0..2).map(|_| pick(random, &[known[0], known[0], "new", ""])));
    racks.extend((0..random.below(4)).map(|_| pick(random, &["a", "gone", ""])));
    let sizes: [&[u64]; 6] = [&[1000], &[1000], &[1030], &[4000], &[200], &[400, 400, 600]];
    let directories: Vec<&[u64]> = racks.iter().map(|_| pick(random, &sizes)).collect();
    let mut disks = Disks::new(&racks, &directories);
    for topic in 0..2 + random.below(4) {
        let (count, bytes) = pick(random, &[(1, 300), (2, 120), (6, 20), (8, 5), (5, 0)]);
        let factor = 1 + random.below(3);
        let mut replicas = |_| {
            let mut brokers = vec![1, 2, 3, 4, 5, 6];
            (0..factor).map(|_| brokers.swap_remove(random.below(brokers.len()))).collect()
        };
        disks.create(&format!("topic{topic}"), &(0..count).map(&mut replicas).collect::<Vec<Vec<i32>>>(), bytes * GIB);
    }
    disks.answer();
    (9..).zip(&racks[8..]).for_each(|(broker, _)| disks.cluster.leader.kill(broker));
    disks
}

/// No broker of its own rack could take a replica that is lost or must leave, and the status names an obstacle.
fn check_leftovers(disks: &Disks) {
    let cluster = &disks.cluster;
    let tables = disks.cluster.tables();
    let balance = tables.balance();
    let brokers = tables.brokers();
    let mut explainer = Explainer::new(tables, &cluster.observed());
    let staying: Vec<_> = brokers.iter().filter(|one| !one.fenced && !balance.is_draining(one.broker_id)).collect();
    for partition in tables.partitions_under(&[]) {
        let topic = tables.topic_name(partition.topic_id).unwrap();
        let Some(reason) = explainer.reason(&topic, &partition) else { continue };
        assert!(reason.contains("No broker can take the replica"), "{topic}, {partition:?}: {reason}");
        let must_leave = |id: &&i32| staying.iter().all(|one| one.broker_id != **id);
        for rack in partition.replicas.iter().filter(must_leave).filter_map(|&id| tables.broker(id)?.rack) {
            let mut free = staying
                .iter()
                .filter(|one| one.rack.as_ref() == Some(&rack) && !partition.replicas.contains(&one.broker_id));
            assert!(
                !free.any(|one| disks.has_room(one.broker_id, disks.bytes[&topic])),
                "{topic}, {partition:?}: {reason}"
            );
        }
    }
}

fn run_aged(seed: u64) {
    let random = &mut Random(seed);
    let mut disks = draw(random);
    disks.cluster = disks.cluster.replaced_after(pick(random, &[u32::MAX, 7]));
    let cluster = &mut disks.cluster;
    cluster.set(&format!("heal=on heal_delay=0s concurrent_moves={}", pick(random, &[1, 3, 20])));
    // The operator moves a replica to a slow broker.
    let mut target = cluster.partition("topic0", 0).replicas;
    target[0] = 7;
    cluster.ask(&reassign("topic0", 0, Some(&target)));
    cluster.slow.push(7);
    let lost = pick(random, &[1, 2, 3, 4, 5, 6]);
    let drained = pick(random, &[&[][..], &[1], &[2, 5], &[2, 4, 6]]);
    if cluster.is_safe_to_lose(lost) {
        cluster.leader.kill(lost);
    }
    drained.iter().for_each(|&broker| cluster.order(BalanceCommand::Drain(broker)));
    cluster.order(BalanceCommand::Run);
    assert!(!disks.run(10) && disks.cluster.status().notes.iter().any(|note| note.starts_with("Clients reassign 1")));
    disks.cluster.slow.clear();
    // The second time has the room that the last moves have freed.
    for _ in 0..2 {
        let has_ended = disks.run(300);
        let status = disks.cluster.status();
        let is_lost = |id: i32| status.brokers.iter().any(|one| one.broker == id && one.replicas > 0);
        let note = format!("Moves for balance wait, because broker {lost} has replicas, and does not run.");
        assert!(
            has_ended || status.moves.is_empty() && is_lost(lost) && status.notes.contains(&note),
            "seed {seed}: {status:?}"
        );
    }
    check_leftovers(&disks);
}

#[test]
fn a_run_in_an_aged_cluster_ends_or_names_its_obstacle_and_fills_no_disk() {
    let number = |name: &str, default: u64| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = number("CONCLAVE_FUZZ_SEED", 0);
    let seeds = first..first + number("CONCLAVE_FUZZ_ROUNDS", 24);
    let failed: Vec<u64> = seeds.filter(|&seed| std::panic::catch_unwind(|| run_aged(seed)).is_err()).collect();
    assert!(
        failed.is_empty(),
        "seeds {failed:?}: CONCLAVE_FUZZ_SEED=SEED CONCLAVE_FUZZ_ROUNDS=1 cargo test -p conclave-kafka aged_cluster"
    );
}

#[test]
fn a_stop_leaves_a_reassignment_to_the_target_of_a_move() {
    for target in [[2, 4, 3], [4, 3, 2]] {
        let mut cluster = Cluster::new(&[""; 4], &[]);
        cluster.create("orders", &[vec![2, 1, 3]]);
        cluster.order(BalanceCommand::Drain(1));
        cluster.plan();
        cluster.ask(&reassign("orders", 0, Some(&target)));
        assert!(!cluster.tables().has_moves() && cluster.tables().throttles().is_empty());
        cluster.order(BalanceCommand::Stop);
        cluster.settle();
        assert_eq!(cluster.partition("orders", 0).replicas, target);
    }
}

#[test]
fn moves_for_balance_wait_for_a_stopping_broker_without_a_rack() {
    let cluster = Cluster::new(&["a", "b", ""], &[]);
    let mut model = Model::default();
    let mut brokers = cluster.tables().brokers();
    brokers[2].in_controlled_shutdown = true;
    model.put_brokers(cluster.tables().balance(), brokers, cluster.now);
    model.put_nodes(&cluster.sizes);
    assert_eq!(model.balance_obstacle().unwrap(), "broker 3 takes no replica: it is in controlled shutdown");
}

#[test]
fn an_explanation_takes_its_background_from_the_balancer() {
    let mut cluster = Cluster::new(&[""; 3], &[]);
    cluster.create("orders", &vec![vec![1, 2]; 5]);
    cluster.create("theirs", &[vec![1]]);
    cluster.ask(&reassign("theirs", 0, Some(&[3])));
    cluster.set("heal=on");
    cluster.plan();
    cluster.leader.kill(2);
    let model = Explainer::new(cluster.tables(), &cluster.observed()).model;
    assert_eq!((model.replicas_of(2), model.replicas_of(3)), (0, 1));
    assert!(model.holders.contains(&2));
}
