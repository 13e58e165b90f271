//! Orders and steps of balancing, and the throttles of moves.

mod random;

use state::LeaseId;

use super::*;
use crate::command::balance::{Advance, BalanceCommand, MOST_STEPS, PartitionAction, PartitionStep, Steps, outcomes};
use crate::prepare::cluster::{BROKER, TOPIC};
use crate::records::PartitionChangeRecord;
use crate::tables::balance::Assignment;
use crate::tables::{DECISIONS, QUORUM, Quorum, row_value};
use crate::testing::requests::{configure, plan_partitions, plan_topic, reassign};

const LEADER_LIST: &str = "leader.replication.throttled.replicas";
const FOLLOWER_LIST: &str = "follower.replication.throttled.replicas";
const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";

const ONE_TO_FOUR: PartitionAction = PartitionAction::Move { from: 1, to: 4 };

impl Leader {
    fn order(&mut self, command: BalanceCommand) -> Reply {
        self.command(&Command::Balance(command))
    }

    fn set_balance(&mut self, key: &str, value: &str) {
        let assignment = Assignment { key: key.into(), value: value.into() };
        assert_eq!(self.order(BalanceCommand::Set(vec![assignment])), Reply::Done);
    }

    /// A step for the first partition of a topic as it is now.
    fn planned(&self, topic_id: Uuid, action: PartitionAction) -> PartitionStep {
        let partition_epoch = self.partition(topic_id).partition_epoch;
        PartitionStep { topic_id, partition: 0, partition_epoch, action, cause: "a test asks for it".into() }
    }

    fn take(&mut self, steps: Vec<PartitionStep>) -> Vec<Option<String>> {
        let version = self.tables().balance().version;
        let count = steps.len();
        match self.order(BalanceCommand::Steps(Steps { version, steps })) {
            Reply::Answer(answer) => outcomes(&answer).unwrap(),
            Reply::Refused(reason) => vec![Some(reason); count],
            reply => panic!("{reply:?}"),
        }
    }

    fn try_step(&mut self, topic: Uuid, action: PartitionAction) -> Result<(), String> {
        self.take(vec![self.planned(topic, action)]).remove(0).map_or(Ok(()), Err)
    }

    /// Sets or deletes a setting as an operator does.
    fn set_config(&mut self, kind: i8, resource: &str, name: &str, value: Option<&str>) {
        let answer = self.ask(&configure(kind, resource, name, i8::from(value.is_none()), value.unwrap_or_default()));
        assert_eq!(answer.responses[0].error_code, 0, "{answer:?}");
    }

    fn decided(&self, subject: &str) -> Vec<String> {
        DECISIONS.about(&self.state, subject).into_iter().map(|decision| decision.action).collect()
    }
}

/// All throttles in the settings, as in `orders leader=0:1`.
fn throttles(tables: Tables<'_>) -> Vec<String> {
    let shown = tables.all_settings().into_iter().filter_map(|setting| {
        let (side, _) = setting.name.split_once(".replication.throttled.")?;
        Some(format!("{} {side}={}", setting.resource_name, setting.value?))
    });
    shown.collect()
}

fn assert_at_rest(leader: &Leader, of_operator: &[&str]) {
    assert_eq!(throttles(leader.tables()), of_operator);
    assert_eq!((leader.tables().moves(), leader.tables().throttles()), (Vec::new(), Vec::new()));
}

/// Five brokers, and the topic `orders` on the first three.
fn cluster() -> (Leader, Uuid) {
    let mut leader = explained::recording();
    leader.start(4);
    leader.start(5);
    let topic = leader.create("orders", &[1, 2, 3], &[]);
    (leader, topic)
}

fn moving() -> (Leader, Uuid) {
    let (mut leader, topic) = cluster();
    leader.try_step(topic, ONE_TO_FOUR).unwrap();
    (leader, topic)
}

#[test]
fn a_move_has_its_throttles_from_its_first_batch_to_its_last() {
    let (mut leader, topic) = moving();
    let expected = |rate: u32| {
        let lists = ["orders follower=0:4", "orders leader=0:1,0:2,0:3"].map(str::to_owned);
        let rates = ["1 leader", "2 leader", "3 leader", "4 follower"].map(|side| format!("{side}={rate}"));
        [&lists[..], &rates].concat()
    };
    assert_eq!(throttles(leader.tables()), expected(50 << 20));
    let batch = leader.tables().log_newest_first().next().unwrap();
    assert_eq!(batch.last_offset() - batch.base_offset + 1, 7, "the change and six settings");
    leader.set_balance("throttle", "1MiB");
    assert_eq!(throttles(leader.tables()), expected(1 << 20));
    leader.alter_isr(topic, &[1, 2, 3, 4]);
    let partition = leader.partition(topic);
    assert_eq!((&partition.replicas[..], partition.isr.len(), partition.leader), (&[4, 2, 3][..], 3, 4));
    assert_at_rest(&leader, &[]);
    assert_eq!(
        leader.decided("orders-0"),
        ["began to move from broker 1 to broker 4", "moved from broker 1 to broker 4"]
    );
    check_replay(&leader);
}

#[test]
fn each_end_of_a_move_removes_its_throttles() {
    let ends: [fn(&mut Leader, Uuid); 6] = [
        |leader, topic| leader.try_step(topic, PartitionAction::Cancel).unwrap(),
        |leader, _| drop(leader.order(BalanceCommand::Stop)),
        |leader, _| drop(leader.ask(&reassign("orders", 0, None))),
        |leader, _| drop(leader.ask(&reassign("orders", 0, Some(&[1, 2, 3])))),
        |leader, _| drop(leader.ask(&reassign("orders", 0, Some(&[5, 2, 3])))),
        |leader, topic| drop(leader.ask(&deletion(topic))),
    ];
    for end in ends {
        let (mut leader, topic) = moving();
        end(&mut leader, topic);
        assert_at_rest(&leader, &[]);
        assert_eq!(leader.decided("orders-0")[1..], ["stopped moving from broker 1 to broker 4"]);
        check_replay(&leader);
    }
}

fn deletion(topic: Uuid) -> DeleteTopicsRequest {
    DeleteTopicsRequest::default()
        .with_topics(vec![delete_topics_request::DeleteTopicState::default().with_topic_id(topic)])
}

#[test]
fn a_stop_restores_the_order_also_without_a_leader_and_holds_until_the_next_order() {
    let (mut leader, topic) = moving();
    leader.set_config(TOPIC, "orders", "min.insync.replicas", Some("2"));
    (1..=3).for_each(|broker| leader.kill(broker));
    leader.order(BalanceCommand::Stop);
    let partition = leader.partition(topic);
    assert_eq!((&partition.replicas[..], partition.leader), (&[1, 2, 3][..], NO_LEADER));
    assert_at_rest(&leader, &[]);
    for (key, value) in [("throttle", "1MiB"), ("rebalance", "off"), ("heal", "off")] {
        leader.set_balance(key, value);
        assert_eq!(leader.try_step(topic, ONE_TO_FOUR).unwrap_err(), "balancing is stopped");
    }
    leader.set_balance("heal", "on");
    assert_eq!(leader.try_step(topic, ONE_TO_FOUR).unwrap_err(), "the partition has no leader");
}

#[test]
fn the_new_replica_is_not_elected_uncleanly_and_stays_if_an_older_leader_elected_it() {
    let (mut leader, topic) = moving();
    leader.set_config(TOPIC, "orders", "unclean.leader.election.enable", Some("true"));
    (1..=3).for_each(|broker| leader.kill(broker));
    assert_eq!(leader.partition(topic).leader, NO_LEADER);
    let elected = PartitionChangeRecord { topic_id: topic, leader: 4, isr: Some(vec![4]), ..Default::default() };
    leader.call(|_, _, transaction| replay(transaction, elected.into()).unwrap());
    assert!(leader.try_step(topic, PartitionAction::Cancel).unwrap_err().starts_with("broker 4 may have records"));
}

#[test]
fn the_operators_throttles_stay_in_force_and_outlive_a_move() {
    let (mut leader, topic) = cluster();
    leader.set_config(TOPIC, "orders", LEADER_LIST, Some("0:2,7:1"));
    leader.set_config(TOPIC, "orders", FOLLOWER_LIST, Some("*"));
    leader.set_config(BROKER, "2", LEADER_RATE, Some("200"));
    leader.set_config(BROKER, "", FOLLOWER_RATE, Some("100"));
    leader.try_step(topic, ONE_TO_FOUR).unwrap();
    leader.set_config(BROKER, "3", LEADER_RATE, Some("300"));
    // `kafka-reassign-partitions --verify` does this to all brokers.
    leader.set_config(BROKER, "1", LEADER_RATE, None);
    let during = "orders follower=*; orders leader=0:2,7:1,0:1,0:3;  follower=100; 1 leader=52428800; 2 leader=200; 3 leader=300";
    assert_eq!(throttles(leader.tables()).join("; "), during);
    leader.alter_isr(topic, &[1, 2, 3, 4]);
    let after = ["orders follower=*", "orders leader=0:2,7:1", " follower=100", "2 leader=200", "3 leader=300"];
    assert_at_rest(&leader, &after);
}

#[test]
fn a_step_is_refused_if_its_premises_have_changed() {
    let (mut leader, topic) = cluster();
    let others = ["a", "b"].map(|name| leader.create(name, &[1, 2, 3], &[]));
    leader.set_balance("moves_per_broker", "1");
    let twice = vec![leader.planned(topic, ONE_TO_FOUR); 2];
    assert_eq!(leader.take(twice), [None, Some("the partition has epoch 1, not 0".to_owned())]);
    leader.ask(&reassign("b", 0, Some(&[5, 2, 3])));
    leader.order(BalanceCommand::Drain(5));
    leader.alter_isr(others[0], &[1, 2]);
    let to = |to| PartitionAction::Move { from: 1, to };
    for (topic, action, reason) in [
        (others[0], to(4), "1 replicas are moving to broker 4 (moves_per_broker)"),
        (others[0], to(2), "broker 2 has a replica of the partition"),
        (others[0], to(5), "broker 5 is draining"),
        (others[0], to(6), "broker 6 is not active"),
        (others[0], PartitionAction::Move { from: 5, to: 4 }, "broker 5 has no replica of the partition"),
        (others[0], PartitionAction::Lead { broker: 3 }, "broker 3 has no replica in sync, or is not active"),
        (others[1], to(4), "a reassignment of the partition is under way"),
        (others[1], PartitionAction::Cancel, "Conclave is not moving the partition"),
    ] {
        assert_eq!(leader.try_step(topic, action).unwrap_err(), reason);
    }
    let stale = Steps { version: leader.tables().balance().version, steps: vec![leader.planned(others[0], to(5))] };
    leader.order(BalanceCommand::Undrain(5));
    assert!(matches!(leader.order(BalanceCommand::Steps(stale)), Reply::Refused(_)));
    leader.set_balance("concurrent_moves", "1");
    assert_eq!(leader.try_step(others[0], to(5)).unwrap_err(), "1 moves are under way (concurrent_moves)");
    let too_many = leader.take(vec![PartitionStep::default(); MOST_STEPS + 1]);
    assert_eq!(too_many[0].as_deref(), Some("the command has 129 steps, the limit is 128"));
}

#[test]
fn a_new_preferred_leader_leads_at_once() {
    let (mut leader, topic) = cluster();
    leader.try_step(topic, PartitionAction::Lead { broker: 3 }).unwrap();
    let partition = leader.partition(topic);
    assert_eq!((&partition.replicas[..], partition.leader, partition.isr.len()), (&[3, 1, 2][..], 3, 3));
    assert_eq!(partition.directories, [3, 1, 2].map(directory));
    check_replay(&leader);
}

#[test]
fn new_partitions_avoid_draining_brokers_and_ignore_the_extra_replica_of_a_move() {
    let (mut leader, topic) = moving();
    leader.order(BalanceCommand::Drain(1));
    assert_eq!(leader.ask(&plan_partitions("orders", 20).with_validate_only(false)).results[0].error_code, 0);
    for partition in leader.tables().partitions_from(topic, 1) {
        assert!(partition.replicas.len() == 3 && !partition.replicas.contains(&1), "{partition:?}");
    }
    let refused = leader.ask(&plan_topic("wide", 1, 5, &[])).topics.remove(0).error_message.unwrap();
    assert!(refused.contains("conclave kafka undrain 1"), "{refused:?}");
    leader.order(BalanceCommand::Undrain(1));
    assert_eq!(leader.ask(&plan_topic("wide", 1, 5, &[])).topics[0].error_code, 0);
    assert_eq!(leader.decided("broker/1")[2..], ["began to drain", "stopped draining"]);
}

#[test]
fn orders_work_before_the_first_broker_and_a_plan_ends_only_the_run_that_it_has_seen() {
    let (mut leader, _) = cluster();
    leader.state = State::new(&SPECS);
    leader.set_balance("heal", "on");
    leader.set_balance("heal", "on");
    leader.order(BalanceCommand::Run);
    let end = |version| {
        BalanceCommand::Advance(Advance { version, ends_run: true, filling: vec![5, 4, 5], ..Advance::default() })
    };
    leader.order(BalanceCommand::Run);
    assert!(matches!(leader.order(end(2)), Reply::Refused(_)));
    assert_eq!(leader.order(end(3)), Reply::Done);
    leader.begin(3001, CLUSTER);
    let balance = leader.tables().balance();
    assert_eq!((balance.settings.heal, balance.is_running(), &balance.filling[..]), (true, false, &[4, 5][..]));
    assert_eq!(leader.decided("balance"), ["got other settings", "began a run", "began a run", "ended its run"]);
    assert!(matches!(leader.order(BalanceCommand::Drain(-1)), Reply::Refused(_)));
}

/// A leader of an older release ends the move of [`moving`], and drops the mark of the index of ACLs.
fn end_as_older_leader(leader: &mut Leader, topic_id: Uuid) {
    let change = PartitionChangeRecord {
        topic_id,
        replicas: Some(vec![4, 2, 3]),
        isr: Some(vec![2, 3, 4]),
        leader: 4,
        adding_replicas: Some(Vec::new()),
        removing_replicas: Some(Vec::new()),
        ..PartitionChangeRecord::default()
    };
    let quorum = Quorum { has_access_index: false, ..leader.tables().quorum().unwrap() };
    leader.call(|_, _, transaction| {
        replay(transaction, change.into()).unwrap();
        transaction.put(QUORUM, &[], &row_value(&quorum), LeaseId::NONE);
    });
}

#[test]
fn the_throttles_that_an_older_leader_left_go_with_the_next_epoch_tick_or_load() {
    let repairs: [fn(&mut Leader); 3] = [
        |leader| leader.begin(3002, CLUSTER),
        |leader| drop(leader.command(&Command::Tick)),
        |leader| {
            let backup = leader.state.clone();
            loaded::load(leader, &backup);
            assert!(matches!(leader.order(BalanceCommand::Stop), Reply::Refused(_)), "the epoch begins first");
            leader.begin(3001, CLUSTER);
        },
    ];
    for repair in repairs {
        let (mut leader, topic) = moving();
        end_as_older_leader(&mut leader, topic);
        assert_eq!(throttles(leader.tables()).len(), 6);
        repair(&mut leader);
        assert_at_rest(&leader, &[]);
    }
}

#[test]
fn an_export_has_none_of_our_throttles_and_names_the_moves() {
    let (mut leader, _) = moving();
    leader.set_config(BROKER, "2", LEADER_RATE, Some("200"));
    let (exported, _) = crate::migration::ahead(&leader.state).unwrap();
    assert_eq!(throttles(Tables(&exported)), ["2 leader=200"]);
    assert!(crate::migration::warning_of_moves(Tables(&exported)).contains("without a throttle: orders-0."));
}
