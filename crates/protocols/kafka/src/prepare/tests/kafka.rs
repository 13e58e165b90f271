//! Decisions that the comparison with Kafka's own controller found wrong.

use super::*;
use crate::records::PartitionChangeRecord;
use crate::testing::requests::{configure, plan_topic, quota, reassign, upgrade};

fn code(error: ResponseError) -> i16 {
    error.code()
}

impl Leader {
    fn configure(&mut self, kind: i8, resource: &str, setting: &str, operation: i8, value: &str) -> i16 {
        self.ask(&configure(kind, resource, setting, operation, value)).responses[0].error_code
    }

    fn upgrade(&mut self, feature: &str, level: i16, kind: i8) -> i16 {
        self.ask(&upgrade(feature, level, kind)).error_code
    }

    fn reassign(&mut self, replicas: Option<&[i32]>, can_resize: bool) -> i16 {
        let request = reassign("orders", 0, replicas).with_allow_replication_factor_change(can_resize);
        self.ask(&request).responses[0].partitions[0].error_code
    }
}

#[test]
fn a_reassignment_under_way_has_as_many_replicas_as_it_leads_to() {
    let mut leader = three_brokers();
    leader.create("orders", &[1, 2], &[]);
    assert_eq!(leader.reassign(Some(&[1, 2, 3]), false), code(ResponseError::InvalidReplicationFactor));
    assert_eq!(leader.reassign(Some(&[1, 2, 3]), true), 0);
    assert_eq!(leader.reassign(Some(&[3, 2, 1]), false), 0);
    assert_eq!(leader.reassign(Some(&[2, 3]), false), code(ResponseError::InvalidReplicationFactor));
}

/// Kafka's own controller fails here.
#[test]
fn the_last_known_leader_is_not_elected_once_it_is_no_replica() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1], &[]);
    let change = PartitionChangeRecord {
        topic_id: topic,
        isr: Some(Vec::new()),
        leader: NO_LEADER,
        last_known_elr: Some(vec![3]),
        ..PartitionChangeRecord::default()
    };
    let mut transaction = leader.state.begin(0);
    replay::replay(&mut transaction, change.into()).unwrap();
    transaction.finish();
    leader.command(&Command::Tick);
    assert_eq!(leader.partition(topic).leader, NO_LEADER);
}

#[test]
fn features_go_down_where_no_record_is_lost() {
    let mut leader = three_brokers();
    let refused = code(ResponseError::InvalidUpdateVersion);
    assert_eq!(leader.upgrade("metadata.version", 29, 1), 0);
    assert_eq!(leader.upgrade("metadata.version", 23, 1), refused);
    assert_eq!(leader.upgrade("metadata.version", 23, 2), 0);
    assert_eq!(leader.upgrade("metadata.version", 22, 3), refused);
    assert_eq!(leader.upgrade("group.version", 0, 0), refused);
    // `kafka-features upgrade --release-version` names it.
    assert_eq!(leader.upgrade("kraft.version", 1, 1), 0);
    assert_eq!(leader.upgrade("kraft.version", 0, 2), refused);
    check_replay(&leader);
}

#[test]
fn eligible_replicas_need_one_number_for_all_brokers() {
    let mut leader = three_brokers();
    let feature = "eligible.leader.replicas.version";
    assert_eq!(leader.upgrade(feature, 0, 2), 0);
    assert_eq!(leader.configure(4, "", "min.insync.replicas", 1, ""), 0);
    assert_eq!(leader.configure(4, "2", "min.insync.replicas", 0, "2"), 0);
    assert_eq!(leader.upgrade(feature, 1, 1), 0);
    assert_eq!(leader.tables().setting(cluster::BROKER, "", "min.insync.replicas").as_deref(), Some("1"));
    assert_eq!(leader.tables().setting(cluster::BROKER, "2", "min.insync.replicas"), None);
    check_replay(&leader);
}

#[test]
fn settings_are_checked_as_brokers_take_them() {
    let mut leader = three_brokers();
    leader.create("orders", &[1], &[]);
    let invalid = code(ResponseError::InvalidConfig);
    let bad_request = code(ResponseError::InvalidRequest);
    for (kind, resource, setting, operation, value, expected) in [
        (2, "orders", "cleanup.policy", 0, "delete, delete", 0),
        (2, "", "cleanup.policy", 0, "delete", bad_request),
        (4, "-1", "log.retention.ms", 0, "1", bad_request),
        (4, "", "cordoned.log.dirs", 0, "/data", invalid),
        (4, "", "log.cleanup.policy", 2, "compact", 0),
        (4, "", "log.retention.ms", 2, "1", invalid),
        (8, "1", "root", 0, "INFO", bad_request),
        (16, "all", "interval.ms", 0, "99", bad_request),
        (16, "all", "interval.ms", 0, "often", invalid),
        (16, "all", "match", 0, "client_id=[", invalid),
        (16, "all", "match", 0, "client_id=a[bc].*", 0),
        (16, "all", "metrics", 2, "one", invalid),
        (32, "group", "errors.deadletterqueue.topic.name", 0, "__dead", invalid),
        (32, "group", "streams.rack.aware.assignment.tags", 0, "zone,zone", invalid),
    ] {
        let seen = leader.configure(kind, resource, setting, operation, value);
        assert_eq!(seen, expected, "{kind} {resource} {setting} {operation} {value}");
    }
    assert_eq!(leader.tables().setting(cluster::BROKER, "", "log.cleanup.policy").as_deref(), Some("delete,compact"));
}

#[test]
fn a_new_topic_tells_what_the_brokers_settings_give_it() {
    let mut leader = three_brokers();
    assert_eq!(leader.configure(4, "", "log.retention.hours", 0, "1"), 0);
    let answer = leader.ask(&creation("orders", &[1], &[("cleanup.policy", "compact")]));
    let configs = answer.topics[0].configs.clone().unwrap();
    let value = |name: &str| {
        let config = configs.iter().find(|config| *config.name == *name).unwrap();
        (config.value.as_deref().unwrap().to_owned(), config.config_source)
    };
    assert_eq!(value("retention.ms"), ("3600000".to_owned(), 3));
    assert_eq!(value("cleanup.policy"), ("compact".to_owned(), 1));
    assert_eq!(value("segment.bytes"), ("1073741824".to_owned(), 5));
}

#[test]
fn a_topic_that_is_named_twice_stays() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1], &[]);
    let by_id = delete_topics_request::DeleteTopicState::default().with_topic_id(topic);
    let by_name = delete_topics_request::DeleteTopicState::default().with_name(Some(TopicName("orders".into())));
    let answer = leader.ask(&DeleteTopicsRequest::default().with_topics(vec![by_id.clone(), by_name]));
    let codes: Vec<i16> = answer.responses.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [code(ResponseError::InvalidRequest)]);
    assert_eq!(leader.ask(&DeleteTopicsRequest::default().with_topics(vec![by_id])).responses[0].error_code, 0);
}

#[test]
fn a_broker_that_has_stopped_counts_for_new_replicas() {
    let mut leader = three_brokers();
    leader.create("orders", &[1, 2], &[]);
    leader.heartbeat(1, false, true);
    let planned = |leader: &mut Leader| leader.ask(&plan_topic("payments", 1, 3, &[])).topics[0].error_code;
    assert_eq!(planned(&mut leader), code(ResponseError::InvalidReplicationFactor), "it is stopping");
    assert!(leader.heartbeat(1, false, true).should_shut_down);
    assert_eq!(planned(&mut leader), 0);
}

#[test]
fn quotas_of_addresses_are_checked() {
    let mut leader = three_brokers();
    let mut altered = |address: &str, value: f64| {
        let request = quota(&[("ip", Some(address))], "connection_creation_rate", Some(value));
        leader.ask(&request).entries[0].error_code
    };
    assert_eq!(altered("127.0.0.1", 5.0), 0);
    assert_eq!(altered("host", 5.0), code(ResponseError::InvalidRequest));
    assert_eq!(altered("127.0.0.1", 3e9), code(ResponseError::InvalidRequest));
}

#[test]
fn a_broker_must_know_the_finalized_features() {
    let mut leader = three_brokers();
    let mut registered = |keep: &[&str]| {
        let mut request = registration(4, CLUSTER, 4, -1);
        request.features.retain(|feature| keep.contains(&&*feature.name));
        leader.ask(&request).error_code
    };
    assert_eq!(registered(&["kraft.version"]), code(ResponseError::InvalidRegistration));
    assert_eq!(registered(&["metadata.version"]), code(ResponseError::UnsupportedVersion));
    let known = ["metadata.version", "group.version", "transaction.version", "eligible.leader.replicas.version"];
    assert_eq!(registered(&known), code(ResponseError::UnsupportedVersion));
    assert_eq!(registered(&[&known[..], &["kraft.version"]].concat()), 0);
}

/// A directory that has yet to be told does not fail.
#[test]
fn a_replica_without_a_directory_stays_in_sync() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2], &[]);
    let assigned = |leader: &mut Leader, directory: u128| {
        let partition = assign_replicas_to_dirs_request::PartitionData::default();
        let data = assign_replicas_to_dirs_request::TopicData::default().with_topic_id(topic);
        let directory = assign_replicas_to_dirs_request::DirectoryData::default()
            .with_id(Uuid::from_u128(directory))
            .with_topics(vec![data.with_partitions(vec![partition])]);
        let epoch = leader.tables().broker(2).unwrap().broker_epoch;
        let request = AssignReplicasToDirsRequest::default().with_broker_id(2.into()).with_broker_epoch(epoch);
        assert_eq!(leader.ask(&request.with_directories(vec![directory])).error_code, 0);
        leader.partition(topic).isr
    };
    assert_eq!(assigned(&mut leader, 1), [1, 2]);
    assert_eq!(assigned(&mut leader, 2), [1], "this one is lost");
}

/// Kafka's own controller keeps it in the list, and elects it without records if it is added again.
#[test]
fn a_replica_that_was_removed_is_no_longer_eligible_as_leader() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[2, 3], &[("min.insync.replicas", "2")]);
    leader.kill(2);
    assert_eq!(leader.partition(topic).eligible_leader_replicas, Some(vec![2]));
    assert_eq!(leader.reassign(Some(&[3]), true), 0);
    let partition = leader.partition(topic);
    assert_eq!((&partition.replicas[..], &partition.isr[..]), (&[3][..], &[3][..]));
    assert_eq!(partition.eligible_leader_replicas.unwrap_or_default(), Vec::<i32>::new());
}

#[test]
fn the_first_work_of_a_new_controller_moves_no_preferred_leader() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2], &[]);
    assert!(leader.heartbeat(1, true, false).is_fenced);
    assert!(!leader.heartbeat(1, false, false).is_fenced);
    assert_eq!(leader.alter_isr(topic, &[2, 1]), 0);
    assert_eq!(leader.command(&Command::Resume), Reply::Done);
    assert_eq!(leader.partition(topic).leader, 2);
    leader.command(&Command::Tick);
    assert_eq!(leader.partition(topic).leader, 1);
}
