//! Steps that follow from the state as requests.

use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::broker_registration_request::Feature;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{
    AlterPartitionRequest, AssignReplicasToDirsRequest, BrokerRegistrationRequest, CreateAclsRequest,
    DeleteTopicsRequest, TopicName, assign_replicas_to_dirs_request, create_acls_request,
};
use uuid::Uuid;

use super::CLUSTER;
use super::case::{BROKERS, Step, topic_name};
use crate::tables::{METADATA_VERSION, Tables};
use crate::testing::requests::text;
use crate::testing::{directory, registration};

/// The first brokers have one log directory, and the others two.
pub(super) fn directories(broker: i32) -> Vec<Uuid> {
    let second = Uuid::from_u128(2000 + u128::from(broker.unsigned_abs()));
    if broker > 3 { vec![directory(broker), second] } else { vec![directory(broker)] }
}

/// The registration of a broker, maybe with one of nine mistakes.
pub(super) fn registration_of(
    broker: i32,
    incarnation: u128,
    previous_epoch: i64,
    mistake: Option<usize>,
) -> BrokerRegistrationRequest {
    let mut request = registration(broker, CLUSTER, incarnation, previous_epoch).with_log_dirs(directories(broker));
    let is_metadata = |feature: &Feature| *feature.name == *METADATA_VERSION;
    match mistake {
        Some(0) => request.cluster_id = text("another"),
        Some(1) => request.log_dirs.clear(),
        Some(2) => request.log_dirs.push(Uuid::from_u128(7)),
        Some(3) => request.log_dirs.push(directory(broker)),
        Some(4) => request.log_dirs.push(directory(1 + broker % BROKERS)),
        Some(5) => request.features.retain(|feature| !is_metadata(feature)),
        Some(6) => {
            let old = request.features.iter_mut().filter(|feature| is_metadata(feature));
            old.for_each(|feature| feature.max_supported_version = 20);
        }
        Some(7) => request.features.retain(is_metadata),
        Some(_) => request.is_migrating_zk_broker = true,
        None => {}
    }
    request
}

/// The leader of a partition tells its in-sync set. `None` if there is no such partition.
pub(super) fn alter_partition(tables: Tables<'_>, step: &Step) -> Option<AlterPartitionRequest> {
    let Step::AlterPartition { topic, partition, members, leader_epoch, partition_epoch, broker_epoch, recovering } =
        step
    else {
        return None;
    };
    let known = tables.partition(tables.topic_id(&topic_name(*topic))?, *partition)?;
    let epoch_of = |broker: i32| tables.broker(broker).map_or(-1, |broker| broker.broker_epoch);
    let wanted = known.replicas.iter().enumerate().filter(|(place, _)| members & 1 << place != 0);
    let members = wanted.map(|(_, &broker)| {
        let epoch = if *broker_epoch { epoch_of(broker) } else { epoch_of(broker) + 1 };
        BrokerState::default().with_broker_id(broker.into()).with_broker_epoch(epoch)
    });
    let altered = PartitionData::default()
        .with_partition_index(*partition)
        .with_leader_epoch(known.leader_epoch + leader_epoch)
        .with_partition_epoch(known.partition_epoch + partition_epoch)
        .with_leader_recovery_state(i8::from(*recovering))
        .with_new_isr_with_epochs(members.collect());
    let topic = TopicData::default().with_topic_id(known.topic_id).with_partitions(vec![altered]);
    Some(
        AlterPartitionRequest::default()
            .with_broker_id(known.leader.into())
            .with_broker_epoch(epoch_of(known.leader))
            .with_topics(vec![topic]),
    )
}

/// A broker tells the directory of a replica: one of its own, an unknown one, or that it is lost.
pub(super) fn assign_directory(tables: Tables<'_>, step: &Step) -> Option<AssignReplicasToDirsRequest> {
    use assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
    let Step::Assign { broker, topic, partition, directory } = step else { return None };
    let topic = tables.topic_id(&topic_name(*topic))?;
    let own = directories(*broker);
    let directory = match directory {
        0 | 1 => own[directory % own.len()],
        2 => Uuid::from_u128(5000),
        _ => Uuid::from_u128(2),
    };
    let partition = PartitionData::default().with_partition_index(*partition);
    let topic = TopicData::default().with_topic_id(topic).with_partitions(vec![partition]);
    let directory = DirectoryData::default().with_id(directory).with_topics(vec![topic]);
    Some(
        AssignReplicasToDirsRequest::default()
            .with_broker_id((*broker).into())
            .with_broker_epoch(tables.broker(*broker).map_or(-1, |broker| broker.broker_epoch))
            .with_directories(vec![directory]),
    )
}

/// Names a topic in one of the ways of [`Step::DeleteTopic`].
pub(super) fn delete_topic(name: &str, id: Option<Uuid>, by: usize) -> DeleteTopicsRequest {
    let by_name = DeleteTopicState::default().with_name(Some(TopicName(text(name))));
    let by_id = DeleteTopicState::default().with_topic_id(id.unwrap_or(Uuid::from_u128(77)));
    let topics = match by {
        0 => vec![by_name],
        1 => vec![by_id],
        2 => vec![by_name.with_topic_id(by_id.topic_id)],
        3 => vec![by_id, by_name],
        _ => vec![by_name.clone(), by_name],
    };
    DeleteTopicsRequest::default().with_topics(topics).with_timeout_ms(30_000)
}

pub(super) fn create_acl(step: &Step) -> CreateAclsRequest {
    let Step::CreateAcl { resource, name, pattern, principal, host, operation, permission } = step else {
        return CreateAclsRequest::default();
    };
    let entry = create_acls_request::AclCreation::default()
        .with_resource_type(*resource)
        .with_resource_name(text(name))
        .with_resource_pattern_type(*pattern)
        .with_principal(text(principal))
        .with_host(text(host))
        .with_operation(*operation)
        .with_permission_type(*permission);
    CreateAclsRequest::default().with_creations(vec![entry])
}
