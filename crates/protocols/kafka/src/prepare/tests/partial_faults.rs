//! Brokers that send heartbeats and do no work, and fencing that could drop records.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::*;
use crate::health::{Answer, Contacts, Findings, ReplicaCheck};
use crate::view::summary;

#[test]
fn fencing_is_a_risk_only_where_a_silent_replica_or_one_out_of_sync_may_take_over() {
    let mut leader = three_brokers();
    let unclean = [("unclean.leader.election.enable", "true")];
    leader.create("single", &[1], &unclean);
    let clean = leader.create("clean", &[1, 2, 3], &[]);
    let orders = leader.create("orders", &[1, 2, 3], &unclean);
    assert_eq!([leader.alter_isr(clean, &[1]), leader.alter_isr(orders, &[1, 2])], [0, 0]);
    let risk = |leader: &Leader, broker, alive: &[i32]| {
        partition_at_risk_without(leader.tables(), &Rules::default(), broker, |other| alive.contains(&other))
    };
    assert_eq!([risk(&leader, 1, &[2, 3]), risk(&leader, 3, &[])], [None, None]);
    assert_eq!([risk(&leader, 1, &[3]).unwrap(), risk(&leader, 2, &[3]).unwrap()], ["orders-0"; 2]);
    assert_eq!(leader.alter_isr(orders, &[1]), 0);
    assert_eq!(risk(&leader, 1, &[2, 3]).unwrap(), "orders-0");
    leader.create("pair", &[2, 3], &[]);
    assert_eq!([risk(&leader, 2, &[1]), risk(&leader, 2, &[3])], [Some("pair-0".to_owned()), None]);
}

#[test]
fn the_summary_names_refused_writes_and_failed_directories() {
    let mut leader = three_brokers();
    leader.create("orders", &[1, 2, 3], &[("min.insync.replicas", "2")]);
    let problems = |leader: &Leader| {
        let summary = summary(leader.tables(), &Rules::default());
        ["under_min_isr_partitions", "failed_log_directories"].map(|kind| summary.count(kind))
    };
    leader.kill(3);
    let request = registration(3, CLUSTER, 33, -1).with_log_dirs(vec![directory(3), directory(33)]);
    let epoch = leader.ask(&request).broker_epoch;
    leader.heartbeat(3, false, false);
    assert_eq!(problems(&leader), [0, 0]);
    leader.ask(&heartbeat(3, epoch, false, false).with_offline_log_dirs(vec![directory(3)]));
    assert_eq!(problems(&leader), [0, 1]);
    leader.kill(2);
    assert_eq!(problems(&leader), [1, 1]);
}

#[test]
fn a_broker_is_behind_only_while_it_stands_still_before_waiting_records() {
    let mut leader = three_brokers();
    let mut contacts = Contacts::default();
    let start = Instant::now();
    let mut is_behind = |leader: &Leader, offset, seconds| {
        contacts.heartbeat(leader.tables(), 1, offset, start + Duration::from_secs(seconds));
        contacts.is_behind(leader.tables(), 1)
    };
    let last = leader.tables().quorum().unwrap().end_offset - 1;
    assert!(!is_behind(&leader, last, 0) && !is_behind(&leader, last, 100), "the log is quiet");
    leader.create("orders", &[1], &[]);
    assert!(!is_behind(&leader, last, 102) && !is_behind(&leader, last, 108));
    assert!(is_behind(&leader, last, 110));
    assert!(!is_behind(&leader, last + 1, 112), "it is only slow");
}

#[test]
fn only_a_recent_fetch_in_the_present_epoch_shows_a_search_for_the_controller() {
    let mut leader = three_brokers();
    let mut contacts = Contacts::default();
    let now = Instant::now();
    let epoch = leader.tables().quorum().unwrap().epoch;
    for (broker, epoch) in [(1, epoch), (2, epoch - 1), (9, epoch)] {
        contacts.fetched(leader.tables(), broker, epoch, now);
    }
    assert_eq!([1, 2, 9].map(|broker| contacts.is_searching(leader.tables(), broker, now)), [true, false, false]);
    assert!(!contacts.is_searching(leader.tables(), 1, now + Duration::from_secs(10)));
    leader.term += 1;
    leader.begin(3002, CLUSTER);
    assert!(!contacts.is_searching(leader.tables(), 1, now));
    contacts.take_over(now);
    assert_eq!([1, 2].map(|broker| contacts.is_following(leader.tables(), broker, now)), [true, false]);
}

#[test]
fn a_broker_that_pauses_twice_is_no_reason_for_a_hand_over() {
    let leader = three_brokers();
    let start = Instant::now();
    let tables = leader.tables();
    let at = |seconds| start + Duration::from_secs(seconds);
    let mut active = Contacts::default();
    let mut other = Contacts::default();
    let epoch = tables.quorum().unwrap().epoch;
    active.fetched(tables, 1, epoch, at(0));
    assert!(!active.is_following(tables, 1, at(2)));
    other.fetched(tables, 1, epoch, at(3));
    active.fetched(tables, 1, epoch, at(3));
    for now in (3..20).map(at) {
        assert_eq!(active.is_following(tables, 1, now), other.is_searching(tables, 1, now));
    }
}

#[test]
fn fetches_stand_in_for_heartbeats_only_until_these_find_a_new_controller() {
    let leader = three_brokers();
    let mut contacts = Contacts::default();
    let start = Instant::now();
    let tables = leader.tables();
    let at = |seconds| start + Duration::from_secs(seconds);
    contacts.take_over(start);
    for broker in 1..=3 {
        contacts.fetched(tables, broker, tables.quorum().unwrap().epoch, at(5));
    }
    contacts.heartbeat(tables, 2, 0, at(5));
    contacts.registered(tables, 3);
    assert_eq!([1, 2, 3].map(|broker| contacts.awaits_heartbeat(tables, broker, at(8))), [true, false, false]);
    assert!(!contacts.awaits_heartbeat(tables, 1, at(12)));
}

/// One round in which each broker has the same offset for all its replicas. `None`: its request times out.
fn round(check: &mut ReplicaCheck, leader: &Leader, offsets: [Option<i64>; 3]) -> Findings {
    let partitions = check.begin_round(leader.tables());
    assert!(partitions.len() <= 1000);
    let all =
        |offset| Answer::Offsets(partitions.iter().map(|one| ((one.topic_id, one.partition_id), offset)).collect());
    let asked = (1..).zip(offsets).filter(|(broker, _)| check.is_due(*broker));
    let answers: BTreeMap<_, _> =
        asked.map(|(broker, offset)| (broker, offset.map_or(Answer::TimedOut, all))).collect();
    check.end_round(&partitions, &answers)
}

#[test]
fn a_follower_that_stands_still_is_found_and_a_busy_or_idle_one_is_not() {
    let mut leader = three_brokers();
    let mut check = ReplicaCheck::default();
    leader.ask(&create_topic("orders", &vec![vec![1, 2, 3]; 1200], &[]));
    for _ in 0..6 {
        assert_eq!(round(&mut check, &leader, [Some(5); 3]), Findings::default());
    }
    for end in 11..=17 {
        let stalled = round(&mut check, &leader, [Some(end), Some(end - 2), Some(5)]).stalled;
        assert_eq!(stalled, if end < 15 { vec![] } else { vec![3] });
    }
    assert_eq!(round(&mut check, &leader, [Some(20), Some(20), Some(6)]), Findings::default());
}

#[test]
fn a_broker_is_unresponsive_only_if_it_has_answered_before() {
    let mut leader = three_brokers();
    let mut check = ReplicaCheck::default();
    round(&mut check, &leader, [Some(0), Some(0), None]);
    for number in 1..=40 {
        let unresponsive = round(&mut check, &leader, [Some(0), None, None]).unresponsive;
        assert_eq!(unresponsive, if number < 5 { vec![] } else { vec![2] });
    }
    assert!(check.is_due(2) && !check.is_due(3));
    leader.kill(2);
    assert_eq!(round(&mut check, &leader, [Some(0), None, None]), Findings::default());
}
