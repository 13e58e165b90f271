//! The balancer with the real decisions, and brokers that are pretended.

mod aged;
mod answers;
mod broker_client;
mod cluster;
mod disks;

use self::cluster::Cluster;
use super::balancer::is_needed;
use crate::command::balance::BalanceCommand;
use crate::prepare::Random;
use crate::tables::balance::Move;
use crate::testing::requests::reassign;

const MINUTE: u64 = 60_000;

/// A scenario ends alike with one balancer, and with a new one at each round or each third one.
fn with_each_leader_change(scenario: impl Fn(Cluster)) {
    for rounds in [u32::MAX, 3, 1] {
        scenario(Cluster::new(&["a", "b", "c", "a", "b", "c"], &[("orders", 12), ("logs", 12)]).replaced_after(rounds));
    }
}

#[test]
fn nothing_moves_by_default() {
    let mut cluster = Cluster::new(&["a", "b", "c"], &[("orders", 6)]);
    cluster.start(4, "a");
    cluster.leader.kill(2);
    cluster.now += 60 * MINUTE;
    assert!(!is_needed(cluster.tables()));
    cluster.settle();
    assert_eq!((cluster.moves, cluster.leader_changes), (0, 0));
}

#[test]
fn a_new_broker_gets_its_share_and_no_more() {
    with_each_leader_change(|mut cluster| {
        cluster.set("rebalance=new_brokers");
        cluster.settle();
        assert_eq!((cluster.moves, cluster.leader_changes), (0, 0));
        cluster.start(7, "a");
        cluster.settle();
        assert_eq!((cluster.replicas(), cluster.moves), (vec![8, 12, 12, 8, 12, 12, 8], 8));
        assert!((3..=4).contains(&cluster.preferred_leaders()[6]), "{:?}", cluster.preferred_leaders());
        assert_eq!(cluster.tables().balance().filling, [0; 0]);
        cluster.assert_one_replica_in_each_rack();
    });
}

#[test]
fn a_run_evens_out_replicas_and_leaders_and_then_ends() {
    with_each_leader_change(|mut cluster| {
        cluster.create("skewed", &vec![vec![1, 2, 3]; 12]);
        cluster.create("one_rack", &[vec![1, 4, 2], vec![1, 4, 5]]);
        cluster.order(BalanceCommand::Run);
        cluster.settle();
        assert_eq!(cluster.replicas(), [19; 6]);
        assert!(cluster.moves <= 22, "{} moves", cluster.moves);
        assert!(
            cluster.preferred_leaders().iter().all(|count| (6..=7).contains(count)),
            "{:?}",
            cluster.preferred_leaders()
        );
        cluster.assert_one_replica_in_each_rack();
        assert!(!is_needed(cluster.tables()));
        let before = (cluster.moves, cluster.leader_changes);
        cluster.order(BalanceCommand::Run);
        cluster.settle();
        assert_eq!((cluster.moves, cluster.leader_changes), before);
    });
}

#[test]
fn a_drain_empties_a_broker_and_ends_when_it_is_unregistered() {
    with_each_leader_change(|mut cluster| {
        cluster.order(BalanceCommand::Drain(1));
        cluster.settle();
        assert_eq!((cluster.replicas(), cluster.moves), (vec![0, 12, 12, 24, 12, 12], 12));
        assert!(cluster.tables().balance().is_draining(1));
        cluster.unregister(1);
        cluster.settle();
        assert!(!is_needed(cluster.tables()));
    });
}

#[test]
fn the_replicas_of_a_lost_broker_are_replaced_after_the_delay() {
    let mut cluster = Cluster::new(&["a", "b", "c", "a"], &[("orders", 12)]);
    cluster.set("heal=on");
    cluster.leader.kill(1);
    assert!(!cluster.round().is_settled);
    cluster.now += 29 * MINUTE;
    cluster.rounds(3);
    // A new leader starts the delay again.
    cluster.replace_balancer();
    cluster.round();
    cluster.now += 29 * MINUTE;
    cluster.rounds(3);
    assert_eq!(cluster.moves, 0);
    cluster.now += MINUTE;
    cluster.settle();
    assert_eq!((cluster.replicas(), cluster.moves), (vec![0, 12, 12, 12], 6));
}

#[test]
fn a_lost_broker_is_replaced_under_any_leader_and_refilled_when_it_returns() {
    with_each_leader_change(|mut cluster| {
        cluster.set("heal=on heal_delay=0s rebalance=new_brokers");
        cluster.leader.kill(1);
        cluster.settle();
        assert_eq!((cluster.replicas(), cluster.moves), (vec![0, 12, 12, 24, 12, 12], 12));
        cluster.start(1, "a");
        cluster.settle();
        assert_eq!((cluster.replicas(), cluster.moves), (vec![12; 6], 24));
    });
}

#[test]
fn a_rolling_restart_moves_nothing() {
    with_each_leader_change(|mut cluster| {
        cluster.set("heal=on rebalance=always");
        cluster.settle();
        let before = (cluster.moves, cluster.leader_changes);
        for (broker, rack) in (1..).zip(["a", "b", "c", "a", "b", "c"]) {
            cluster.leader.kill(broker);
            cluster.rounds(2);
            cluster.now += 20 * MINUTE;
            cluster.rounds(2);
            cluster.start(broker, rack);
            cluster.settle();
        }
        assert_eq!((cluster.moves, cluster.leader_changes), before);
    });
}

#[test]
fn the_delay_begins_again_for_a_broker_that_was_back_between_two_rounds() {
    let mut cluster = Cluster::new(&["a", "b", "c", "a"], &[("orders", 4)]);
    cluster.set("heal=on");
    cluster.leader.kill(1);
    cluster.round();
    cluster.now += 31 * MINUTE;
    cluster.start(1, "a");
    cluster.leader.kill(1);
    cluster.rounds(2);
    assert_eq!(cluster.moves, 0);
}

#[test]
fn healing_waits_while_more_than_a_third_of_the_brokers_are_fenced() {
    let mut cluster = Cluster::new(&["", "", "", "", ""], &[]);
    cluster.create("orders", &[vec![1, 3], vec![2, 3]]);
    cluster.set("heal=on heal_delay=0s");
    cluster.leader.kill(1);
    cluster.leader.kill(2);
    assert!(cluster.round().notes[0].starts_with("Healing waits, because 2 of 5 brokers are fenced"));
    assert_eq!(cluster.moves, 0);
    // A drain says that the broker is lost for good, and needs no healing.
    cluster.set("heal=off");
    cluster.order(BalanceCommand::Drain(1));
    cluster.settle();
    assert_eq!((cluster.moves, cluster.replicas()[0]), (1, 0));
}

#[test]
fn a_lost_rack_does_not_fill_the_others() {
    let mut cluster = Cluster::new(&["a", "b", "c", "a", "b"], &[("orders", 4)]);
    cluster.set("heal=on heal_delay=0s");
    cluster.leader.kill(3);
    cluster.settle();
    assert_eq!(cluster.moves, 0);
}

#[test]
fn the_replicas_of_a_failed_directory_are_replaced() {
    let mut cluster = Cluster::new(&["a", "b", "c", "a"], &[("orders", 4)]);
    cluster.set("heal=on");
    cluster.settle();
    cluster.replace_directory(1, "a");
    cluster.settle();
    assert_eq!((cluster.replicas(), cluster.moves), (vec![0, 4, 4, 4], 2));
}

#[test]
fn a_move_to_a_broker_that_dies_is_cancelled_and_made_to_another() {
    let mut cluster = Cluster::new(&["a", "b", "c", "a", "a"], &[]);
    cluster.create("orders", &[vec![1, 2, 3]]);
    cluster.order(BalanceCommand::Drain(1));
    while !cluster.tables().has_moves() {
        cluster.plan();
    }
    let first = cluster.tables().moves()[0].to;
    cluster.leader.kill(first);
    cluster.rounds(2);
    assert_eq!(cluster.tables().moves()[0].to, first);
    cluster.now += 5 * MINUTE;
    cluster.settle();
    assert_eq!(cluster.partition("orders", 0).replicas.iter().sum::<i32>(), 2 + 3 + (4 + 5 - first));
}

#[test]
fn excluded_topics_and_the_reassignments_of_clients_are_left_alone() {
    let mut cluster = Cluster::new(&["", "", "", ""], &[]);
    for topic in ["logs.a", "theirs", "orders"] {
        cluster.create(topic, &[vec![1, 2]]);
    }
    cluster.ask(&reassign("theirs", 0, Some(&[1, 3])));
    cluster.set("exclude_topics=logs.*");
    cluster.order(BalanceCommand::Drain(1));
    (0..3).for_each(|_| drop(cluster.plan()));
    assert_eq!(cluster.tables().moves().iter().map(Move::name).collect::<Vec<_>>(), ["orders-0"]);
    cluster.settle();
    assert_eq!((cluster.replicas()[0], cluster.partition("logs.a", 0).replicas), (1, vec![1, 2]));
    cluster.set("exclude_topics=none");
    cluster.settle();
    assert_eq!(cluster.replicas()[0], 0);
}

#[test]
fn a_stop_cancels_the_moves_and_starts_none() {
    let mut cluster = Cluster::new(&["a", "b", "c"], &[("orders", 12)]);
    cluster.start(4, "a");
    cluster.set("rebalance=always");
    cluster.plan();
    assert!(cluster.tables().has_moves());
    cluster.order(BalanceCommand::Stop);
    cluster.settle();
    assert_eq!(cluster.replicas(), [12, 12, 12, 0]);
    cluster.order(BalanceCommand::Run);
    cluster.settle();
    assert_eq!(cluster.replicas(), [6, 12, 12, 6]);
}

#[test]
fn the_balancer_follows_deleted_topics_lost_commands_and_a_trimmed_log() {
    let mut cluster = Cluster::new(&["a", "b", "c"], &[("orders", 12), ("logs", 12)]);
    cluster.start(4, "a");
    cluster.set("rebalance=always");
    assert!(cluster.lose_command().is_some());
    cluster.plan();
    cluster.delete("orders");
    cluster.create("orders", &vec![vec![1, 2, 3]; 4]);
    cluster.rounds(2);
    cluster.delete("logs");
    cluster.create("late", &vec![vec![1, 2, 3]; 4]);
    cluster.trim_log();
    cluster.settle();
    assert_eq!(cluster.replicas(), [4, 8, 8, 4]);
}

#[test]
fn a_refused_step_waits_and_is_tried_again() {
    let mut cluster = Cluster::new(&["a", "b", "c", "a"], &[]);
    cluster.create("orders", &[vec![2, 1, 3]]);
    cluster.order(BalanceCommand::Drain(1));
    let Some(BalanceCommand::Steps(lost)) = cluster.lose_command() else { panic!("no steps") };
    cluster.balancer.refused(&lost.steps[0], "a reason".to_owned(), cluster.now);
    let outlook = cluster.round();
    assert_eq!((outlook.is_settled, cluster.moves), (false, 0));
    assert_eq!(outlook.notes, ["The leader has refused a step: a reason."]);
    cluster.now += MINUTE;
    cluster.settle();
    assert_eq!(cluster.moves, 1);
}

#[test]
fn a_full_disk_takes_nothing_and_old_sizes_delay_the_balance() {
    let mut cluster = Cluster::new(&["", "", "", ""], &[]);
    cluster.create("orders", &vec![vec![1, 2]; 6]);
    cluster.report_sizes(&[(1, 50), (2, 50), (3, 87)]);
    cluster.order(BalanceCommand::Run);
    let outlook = cluster.round();
    assert!(outlook.notes[0].starts_with("Moves for balance wait, because broker 4 takes no replica"), "{outlook:?}");
    assert!(cluster.moves == 0 && cluster.tables().balance().is_running());
    cluster.report_sizes(&[(4, 10)]);
    cluster.settle();
    assert_eq!(cluster.replicas(), [4, 4, 0, 4]);
}

#[test]
fn random_events_end_in_balance() {
    const RACKS: [&str; 3] = ["a", "b", "c"];
    for seed in 0..6 {
        let mut random = Random(seed);
        let mut cluster = Cluster::new(&["a", "b", "c", "a", "b", "c"], &[("orders", 10), ("logs", 7)]);
        cluster.set("rebalance=always heal=on heal_delay=1m");
        let rack = |broker: i32| RACKS[(broker as usize - 1) % 3];
        for _ in 0..25 {
            let broker = 1 + i32::try_from(random.below(8)).unwrap();
            match random.below(7) {
                0 => cluster.start(broker, rack(broker)),
                1 if cluster.is_safe_to_lose(broker) => cluster.leader.kill(broker),
                2 => cluster.order(BalanceCommand::Drain(broker)),
                3 => cluster.order(BalanceCommand::Undrain(broker)),
                4 => cluster.replace_balancer(),
                5 => drop(cluster.lose_command()),
                _ => cluster.now += MINUTE,
            }
            cluster.rounds(random.below(3));
        }
        for broker in 1..=8 {
            cluster.start(broker, rack(broker));
            cluster.order(BalanceCommand::Undrain(broker));
        }
        cluster.settle();
        let replicas = cluster.replicas();
        let leaders = cluster.preferred_leaders();
        let is_even = |broker: usize| (if broker % 3 == 2 { 8..=9 } else { 5..=6 }).contains(&replicas[broker]);
        assert!((0..8).all(is_even), "seed {seed}: {replicas:?}");
        assert!(leaders.iter().all(|count| (2..=3).contains(count)), "seed {seed}: {leaders:?}");
        cluster.assert_one_replica_in_each_rack();
    }
}
