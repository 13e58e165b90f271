//! Random steps among failures and clients: no step lowers the in-sync count, and the throttles are those of the moves under way.

use std::collections::BTreeSet;

use super::*;
use crate::testing::invariants;

const SEEDS: u64 = 6;
const EVENTS: usize = 120;
const TOPICS: [&str; 3] = ["a", "b", "c"];

/// The throttles of the operator, who sets them before the first move.
const OF_OPERATOR: [&str; 2] = ["a leader=0:1,9:9", "2 leader=7"];

#[test]
fn moves_keep_the_in_sync_count_and_have_exactly_their_throttles() {
    let mut finished = 0;
    for seed in 0..SEEDS {
        let (mut leader, _) = cluster();
        let mut random = Random(seed);
        for name in TOPICS {
            leader.create(name, &[1, 2, 3], &[]);
        }
        leader.set_config(TOPIC, "a", LEADER_LIST, Some("0:1,9:9"));
        leader.set_config(BROKER, "2", LEADER_RATE, Some("7"));
        // Each decision takes as many steps as it can.
        leader.budget = (1, 1);
        for number in 0..EVENTS {
            let before = leader.state.clone();
            let is_failure = event(&mut leader, &mut random);
            let before = Tables(&before);
            let after = leader.tables();
            let checked = invariants::check(before, after, false).and_then(|()| check_throttles(after));
            let checked = checked.and_then(|()| if is_failure { Ok(()) } else { check_in_sync(before, after) });
            assert_eq!(checked, Ok(()), "seed {seed}, event {number}: cargo test -p conclave-kafka balanced::random");
        }
        leader.order(BalanceCommand::Stop);
        assert_at_rest(&leader, &OF_OPERATOR);
        check_replay(&leader);
        finished += DECISIONS.newest(&leader.state, usize::MAX, |record| record.action.starts_with("moved")).len();
    }
    assert!(finished >= 20, "only {finished} moves came to their end");
}

/// Returns whether the event may take replicas out of in-sync sets.
fn event(leader: &mut Leader, random: &mut Random) -> bool {
    let name = TOPICS[random.below(TOPICS.len())];
    let topic = leader.tables().topic_id(name).unwrap();
    let partition = leader.partition(topic);
    let broker = [1, 2, 3, 4, 5][random.below(5)];
    let replica = partition.replicas[random.below(partition.replicas.len())];
    let is_fenced = |leader: &Leader, broker| leader.tables().broker(broker).unwrap().fenced;
    match random.below(24) {
        0..8 => drop(leader.try_step(topic, PartitionAction::Move { from: replica, to: broker })),
        8 => drop(leader.try_step(topic, PartitionAction::Lead { broker })),
        9 => drop(leader.try_step(topic, PartitionAction::Cancel)),
        10..15 if partition.leader != NO_LEADER => {
            let is_behind = |broker: &&i32| !partition.isr.contains(broker) && !is_fenced(leader, **broker);
            let caught_up = partition.replicas.iter().filter(is_behind).take(1);
            let isr: Vec<i32> = partition.isr.iter().chain(caught_up).copied().collect();
            leader.alter_isr(topic, &isr);
        }
        15 => {
            leader.kill(broker);
            return true;
        }
        16 if name != "a" && (1..=3).any(|broker| !is_fenced(leader, broker)) => {
            leader.ask(&deletion(topic));
            leader.create(name, &[1, 2, 3], &[]);
        }
        17 => drop(leader.ask(&reassign(name, 0, None))),
        18 => leader.set_balance("throttle", &format!("{}MiB", 1 + random.below(3))),
        19 => {
            leader.term += 1;
            leader.begin(3001, CLUSTER);
            leader.command(&Command::Tick);
        }
        20 if broker != 2 => leader.set_config(BROKER, &broker.to_string(), LEADER_RATE, None),
        _ => drop(leader.heartbeat(broker, false, false)),
    }
    false
}

fn check_in_sync(before: Tables<'_>, after: Tables<'_>) -> Result<(), String> {
    for now in after.partitions_under(&[]) {
        if let Some(last) = before.partition(now.topic_id, 0).filter(|last| last.isr.len() > now.isr.len()) {
            return Err(format!("fewer replicas are in sync: {last:?} became {now:?}"));
        }
    }
    Ok(())
}

/// Derives the throttles from the partitions alone.
fn check_throttles(tables: Tables<'_>) -> Result<(), String> {
    let entries = |throttle: &str| -> Vec<String> {
        let (setting, values) = throttle.split_once('=').unwrap();
        values.split(',').map(|value| format!("{setting}={value}")).collect()
    };
    let rate = tables.balance().settings.throttle_bytes_per_second;
    let mut expected: BTreeSet<String> = OF_OPERATOR.into_iter().flat_map(entries).collect();
    let moving: Vec<_> = tables.partitions_under(&[]).filter(|found| !found.adding_replicas.is_empty()).collect();
    for partition in &moving {
        let topic = tables.topic_name(partition.topic_id).unwrap();
        for broker in &partition.replicas {
            let side = if partition.adding_replicas.contains(broker) { "follower" } else { "leader" };
            expected.insert(format!("{topic} {side}=0:{broker}"));
            if (*broker, side) != (2, "leader") {
                expected.insert(format!("{broker} {side}={rate}"));
            }
        }
    }
    let mut found: Vec<String> = throttles(tables).iter().flat_map(|throttle| entries(throttle)).collect();
    found.sort();
    if !found.iter().eq(&expected) || tables.moves().len() != moving.len() {
        return Err(format!("the throttles are {found:?}, not {expected:?}, for {:?}", tables.moves()));
    }
    Ok(())
}
