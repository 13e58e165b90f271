//! Decisions on small clusters, seen in the tables and in the answers.

mod balanced;
mod browsed;
mod explained;
mod guards;
mod kafka;
mod large;
mod loaded;
mod newest;
mod partial_faults;
mod releases;
mod restored;
mod steps;

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request as Message;
use node::Protocol as _;
use state::State;
use uuid::Uuid;

use super::cluster::Cluster;
use super::decision::{RECORDS, encode};
use super::*;
use crate::command::{Report, RequestOptions};
use crate::records::{NO_LEADER, PartitionRecord, decode_batch};
use crate::tables::SETTINGS;
use crate::tables::snapshot::{for_each_record, snapshot};
use crate::testing::requests::create_topic;
use crate::testing::{Leader, decoded, directory, encoded, heartbeat, registration};

const CLUSTER: &str = "cluster";

impl Leader {
    fn ask<M: Message>(&mut self, message: &M) -> M::Response {
        self.ask_as("User:admin", message, i64::MAX)
    }

    fn ask_as<M: Message>(&mut self, principal: &str, message: &M, read_offset: i64) -> M::Response {
        match self.request(principal, M::KEY, M::VERSIONS.max, encoded(message), read_offset) {
            Reply::Answer(answer) => decoded::<M>(answer),
            reply => panic!("{reply:?}"),
        }
    }

    fn register(&mut self, broker: i32, incarnation: u128, previous_epoch: i64) -> BrokerRegistrationResponse {
        self.ask(&registration(broker, CLUSTER, incarnation, previous_epoch))
    }

    fn heartbeat(&mut self, broker: i32, want_fence: bool, want_shut_down: bool) -> BrokerHeartbeatResponse {
        let epoch = self.tables().broker(broker).map_or(-1, |broker| broker.broker_epoch);
        self.ask(&heartbeat(broker, epoch, want_fence, want_shut_down))
    }

    /// Registers a broker and lets it serve.
    fn start(&mut self, broker: i32) -> i64 {
        let registered = self.register(broker, broker as u128, -1);
        assert_eq!(registered.error_code, 0);
        assert!(!self.heartbeat(broker, false, false).is_fenced);
        registered.broker_epoch
    }

    /// Creates a topic with one partition on these brokers.
    fn create(&mut self, name: &str, replicas: &[i32], settings: &[(&str, &str)]) -> Uuid {
        let answer = self.ask(&creation(name, replicas, settings));
        assert_eq!(answer.topics[0].error_code, 0, "{answer:?}");
        answer.topics[0].topic_id
    }

    fn partition(&self, topic: Uuid) -> PartitionRecord {
        self.tables().partition(topic, 0).unwrap()
    }

    fn alter_isr(&mut self, topic: Uuid, isr: &[i32]) -> i16 {
        let partition = self.partition(topic);
        let epoch = |broker: i32| self.tables().broker(broker).map_or(-2, |broker| broker.broker_epoch);
        let members =
            isr.iter().map(|&id| BrokerState::default().with_broker_id(id.into()).with_broker_epoch(epoch(id)));
        let wanted = PartitionData::default()
            .with_new_isr_with_epochs(members.collect())
            .with_leader_epoch(partition.leader_epoch)
            .with_partition_epoch(partition.partition_epoch);
        let request = AlterPartitionRequest::default()
            .with_broker_id(partition.leader.into())
            .with_broker_epoch(epoch(partition.leader))
            .with_topics(vec![TopicData::default().with_topic_id(topic).with_partitions(vec![wanted])]);
        let answer = self.ask(&request);
        if answer.error_code != 0 { answer.error_code } else { answer.topics[0].partitions[0].error_code }
    }
}

fn creation(name: &str, replicas: &[i32], settings: &[(&str, &str)]) -> CreateTopicsRequest {
    create_topic(name, &[replicas.to_vec()], settings)
}

fn three_brokers() -> Leader {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    for broker in 1..=3 {
        leader.start(broker);
    }
    leader
}

/// The log and a snapshot both lead to the same tables.
pub(super) fn check_replay(leader: &Leader) {
    let rebuilt = |records: Vec<Record>| {
        let mut state = State::new(&SPECS);
        let mut transaction = state.begin(0);
        for record in records {
            replay::replay(&mut transaction, record).unwrap();
        }
        transaction.finish();
        let mut seen = Vec::new();
        for_each_record(Tables(&state), |record| seen.push(record));
        seen
    };
    let mut expected = Vec::new();
    for_each_record(leader.tables(), |record| expected.push(record));
    let quorum = leader.tables().quorum().unwrap();
    let mut logged = Vec::new();
    let mut next = quorum.start_offset;
    for batch in leader.tables().log_from(0) {
        assert_eq!(batch.base_offset, next, "offsets have no gaps");
        next = batch.last_offset() + 1;
        let decoded = decode_batch(&mut &batch.bytes[..]).unwrap();
        let records = decoded.records.iter().filter(|_| !decoded.is_control);
        logged.extend(records.map(|record| Record::decode(&record.value).unwrap().0));
    }
    assert_eq!(next, quorum.end_offset);
    assert_eq!(rebuilt(logged), expected);
    let bytes = snapshot(&leader.state);
    let mut input = &bytes[..];
    let mut snapped = Vec::new();
    while !input.is_empty() {
        let batch = decode_batch(&mut input).unwrap();
        let records = batch.records.iter().filter(|_| !batch.is_control);
        snapped.extend(records.map(|record| Record::decode(&record.value).unwrap().0));
    }
    assert_eq!(rebuilt(snapped), expected);
}

#[test]
fn a_broker_registers_unfences_and_creates_a_topic() {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    let registered = leader.register(1, 7, -1);
    assert_eq!((registered.error_code, registered.broker_epoch > 0), (0, true));
    // The same incarnation asks again: the first answer was lost.
    assert_eq!(leader.register(1, 7, -1).broker_epoch, registered.broker_epoch);
    assert_eq!(leader.register(1, 8, -1).error_code, ResponseError::DuplicateBrokerRegistration.code());
    assert!(leader.heartbeat(1, true, false).is_fenced);
    assert!(!leader.heartbeat(1, false, false).is_fenced);
    let topic = leader.create("orders", &[1], &[("retention.ms", "1000")]);
    let partition = leader.partition(topic);
    assert_eq!((partition.leader, &partition.isr[..]), (1, &[1][..]));
    assert_eq!(partition.directories, [directory(1)]);
    assert_eq!(leader.tables().setting(cluster::TOPIC, "orders", "retention.ms").as_deref(), Some("1000"));
    let request =
        AllocateProducerIdsRequest::default().with_broker_id(1.into()).with_broker_epoch(registered.broker_epoch);
    let blocks = [leader.ask(&request), leader.ask(&request)].map(|block| block.producer_id_start.0);
    assert_eq!(blocks, [0, 1000]);
    check_replay(&leader);
}

#[test]
fn a_dead_broker_leaves_the_in_sync_sets_and_another_leads() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2, 3], &[("min.insync.replicas", "2")]);
    leader.kill(1);
    let partition = leader.partition(topic);
    assert_eq!((partition.leader, partition.leader_epoch, &partition.isr[..]), (2, 1, &[2, 3][..]));
    leader.kill(2);
    let partition = leader.partition(topic);
    assert_eq!((partition.leader, &partition.isr[..]), (3, &[3][..]));
    // Two were needed in sync, so the one that left has all acknowledged records.
    assert_eq!(partition.eligible_leader_replicas, Some(vec![2]));
    leader.kill(3);
    let partition = leader.partition(topic);
    assert_eq!((partition.leader, &partition.isr[..]), (NO_LEADER, &[][..]));
    assert_eq!(partition.eligible_leader_replicas, Some(vec![2, 3]));
    // Broker 1 left earlier and may lack records.
    assert!(!leader.heartbeat(1, false, false).is_fenced);
    assert_eq!(leader.partition(topic).leader, NO_LEADER);
    assert!(!leader.heartbeat(2, false, false).is_fenced);
    let partition = leader.partition(topic);
    assert_eq!((partition.leader, &partition.isr[..]), (2, &[2][..]));
    check_replay(&leader);
}

#[test]
fn an_in_sync_set_takes_no_fenced_broker_and_no_old_incarnation() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2, 3], &[]);
    assert_eq!(leader.alter_isr(topic, &[1, 2]), 0);
    assert_eq!(leader.partition(topic).isr, [1, 2]);
    leader.kill(3);
    assert_eq!(leader.alter_isr(topic, &[1, 2, 3]), ResponseError::IneligibleReplica.code());
    assert_eq!(leader.alter_isr(topic, &[2]), ResponseError::InvalidRequest.code());
    assert_eq!(leader.alter_isr(topic, &[1, 4]), ResponseError::InvalidRequest.code());
    // A new incarnation without an orderly stop leaves all sets before it registers.
    leader.kill(2);
    assert_eq!(leader.register(2, 99, -1).error_code, 0);
    assert_eq!(leader.partition(topic).isr, [1]);
    check_replay(&leader);
}

#[test]
fn a_broker_stops_in_order_and_starts_again_at_once() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2], &[]);
    let stopping = leader.heartbeat(1, false, true);
    assert!(!stopping.should_shut_down && !stopping.is_fenced);
    assert_eq!((leader.partition(topic).leader, leader.partition(topic).isr), (2, vec![2]));
    let epoch = leader.tables().broker(1).unwrap().broker_epoch;
    let request =
        BrokerHeartbeatRequest::default().with_broker_id(1.into()).with_broker_epoch(epoch).with_want_shut_down(true);
    // The other brokers do not know the new leader yet.
    assert!(!leader.ask_as("User:admin", &request, 0).should_shut_down);
    assert!(leader.ask_as("User:admin", &request, i64::MAX).should_shut_down);
    assert_eq!(leader.register(1, 50, epoch).error_code, 0);
    check_replay(&leader);
}

#[test]
fn the_end_of_a_session_fences_the_broker() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2], &[]);
    let lease = leader.tables().session(1).unwrap();
    let context = leader.context();
    let mut transaction = leader.state.begin(0);
    leader.kafka.expire(&context, &mut transaction, lease);
    transaction.finish();
    assert!(leader.tables().broker(1).unwrap().fenced && leader.state.lease(lease).is_none());
    assert_eq!(leader.partition(topic).leader, 2);
    // It lives after all.
    assert!(!leader.heartbeat(1, false, false).is_fenced);
    assert!(leader.tables().session(1).is_some());
}

#[test]
fn invalid_settings_and_names_are_refused() {
    let mut leader = three_brokers();
    let mut refused =
        |name: &str, settings: &[(&str, &str)]| leader.ask(&creation(name, &[1], settings)).topics[0].error_code;
    for (name, value) in
        [("retention.ms", "soon"), ("cleanup.policy", "delete,,compact"), ("nothing", "1"), ("segment.bytes", "10")]
    {
        assert_eq!(refused("orders", &[(name, value)]), ResponseError::InvalidConfig.code(), "{name}={value}");
    }
    assert_eq!(refused("orders", &[("cleanup.policy", "delete , compact")]), 0);
    assert_eq!(refused("orders", &[]), ResponseError::TopicAlreadyExists.code());
    assert_eq!(refused("a/b", &[]), ResponseError::InvalidTopicException.code());
    assert_eq!(refused("a.b", &[]), 0);
    assert_eq!(refused("a_b", &[]), ResponseError::InvalidTopicException.code());
    let topic = leader.tables().topic_id("orders").unwrap();
    let state = delete_topics_request::DeleteTopicState::default().with_topic_id(topic);
    assert_eq!(leader.ask(&DeleteTopicsRequest::default().with_topics(vec![state])).responses[0].error_code, 0);
    assert_eq!(leader.state.len(SETTINGS), 1, "only the setting of the cluster is left");
    check_replay(&leader);
}

#[test]
fn each_leader_begins_an_epoch_and_a_restored_backup_skips_ahead() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2], &[]);
    let first = leader.tables().quorum().unwrap();
    leader.begin(3001, CLUSTER);
    assert_eq!(leader.tables().quorum().unwrap(), first, "the same again changes nothing");
    leader.term = 2;
    leader.begin(3002, CLUSTER);
    let second = leader.tables().quorum().unwrap();
    assert_eq!((second.epoch, second.leader), (first.epoch + 1, 3002));
    leader.state.begin_new_history(1_000_000_000);
    leader.begin(3002, CLUSTER);
    let restored = leader.tables().quorum().unwrap();
    assert!(restored.epoch > second.epoch + 1000 && restored.start_offset > second.end_offset + 1_000_000);
    assert!(leader.partition(topic).leader_epoch > 1000);
    assert_eq!(leader.tables().log_from(0).next().unwrap().base_offset, restored.start_offset);
}

#[test]
fn the_log_is_trimmed_but_for_its_last_batch() {
    let mut leader = three_brokers();
    let end = leader.tables().quorum().unwrap().end_offset;
    leader.command(&Command::Trim { before: i64::MAX });
    let quorum = leader.tables().quorum().unwrap();
    let left: Vec<_> = leader.tables().log_from(0).collect();
    assert_eq!((left.len(), left[0].base_offset, quorum.end_offset), (1, quorum.start_offset, end));
}

#[test]
fn rights_are_checked() {
    let rules = Rules { authorization: Some(true), super_users: Some("User:admin".into()), ..Rules::default() };
    let mut leader = Leader::new(rules, CLUSTER);
    leader.start(1);
    let request = creation("orders", &[1], &[]);
    let denied = leader.ask_as("User:alice", &request, 0);
    assert_eq!(denied.topics[0].error_code, ResponseError::TopicAuthorizationFailed.code());
    let entry = create_acls_request::AclCreation::default()
        .with_resource_type(authorize::TOPIC)
        .with_resource_name("ord".into())
        .with_resource_pattern_type(4)
        .with_principal("User:alice".into())
        .with_host("*".into())
        .with_operation(Operation::Create as i8)
        .with_permission_type(3);
    let acls = CreateAclsRequest::default().with_creations(vec![entry]);
    let denied = leader.ask_as("User:alice", &acls, 0);
    assert_eq!(denied.results[0].error_code, ResponseError::ClusterAuthorizationFailed.code());
    assert_eq!(leader.ask(&acls).results[0].error_code, 0);
    assert_eq!(leader.ask_as("User:alice", &request, 0).topics[0].error_code, 0);
    check_replay(&leader);
}

#[test]
fn a_reassignment_ends_once_the_new_replicas_are_in_sync() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1, 2], &[]);
    let wanted = alter_partition_reassignments_request::ReassignablePartition::default()
        .with_replicas(Some(vec![2.into(), 3.into()]));
    let moved = alter_partition_reassignments_request::ReassignableTopic::default()
        .with_name(TopicName("orders".into()))
        .with_partitions(vec![wanted]);
    let answer = leader.ask(&AlterPartitionReassignmentsRequest::default().with_topics(vec![moved]));
    assert_eq!(answer.responses[0].partitions[0].error_code, 0, "{answer:?}");
    let partition = leader.partition(topic);
    assert_eq!((&partition.replicas[..], &partition.adding_replicas[..]), (&[2, 3, 1][..], &[3][..]));
    assert_eq!(leader.ask(&ListPartitionReassignmentsRequest::default().with_topics(None)).topics.len(), 1);
    // The leader is among the replicas that go.
    assert_eq!(leader.alter_isr(topic, &[1, 2, 3]), ResponseError::NewLeaderElected.code());
    let partition = leader.partition(topic);
    assert_eq!((&partition.replicas[..], partition.leader, partition.adding_replicas.len()), (&[2, 3][..], 2, 0));
    check_replay(&leader);
}

#[test]
fn garbage_is_refused() {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    let before = leader.tables().quorum();
    for key in 0..100 {
        let body = Bytes::from_static(&[0xff; 64]);
        // Some of it can be read as a request, for an election that does not exist for instance.
        leader.request("", key, 1, body, 0);
        assert_eq!(leader.tables().quorum(), before, "request {key}");
    }
}

#[test]
fn a_request_with_too_many_items_is_refused_before_they_are_compared() {
    let mut leader = three_brokers();
    let resource = incremental_alter_configs_request::AlterConfigsResource::default();
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource; RECORDS + 1]);
    let answer = leader.ask(&request);
    assert_eq!(answer.responses.len(), RECORDS + 1);
    assert!(answer.responses.iter().all(|response| response.error_code == ResponseError::PolicyViolation.code()));
}
