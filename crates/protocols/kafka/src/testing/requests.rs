//! Requests of brokers and clients, with one item each.

use bytes::Bytes;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn name(name: &str) -> TopicName {
    TopicName(text(name))
}

fn brokers(brokers: &[i32]) -> Vec<BrokerId> {
    brokers.iter().map(|&broker| broker.into()).collect()
}

pub(crate) fn create_topic(topic: &str, partitions: &[Vec<i32>], settings: &[(&str, &str)]) -> CreateTopicsRequest {
    let assignments = (0..).zip(partitions).map(|(index, replicas)| {
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(brokers(replicas))
    });
    let settings = settings
        .iter()
        .map(|(name, value)| CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value))));
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect())
        .with_configs(settings.collect());
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000)
}

/// Asks whether a topic could be created, on brokers that the controller would choose.
pub(crate) fn plan_topic(
    topic: &str,
    partitions: i32,
    replicas: i16,
    settings: &[(&str, &str)],
) -> CreateTopicsRequest {
    let mut request = create_topic(topic, &[], settings).with_validate_only(true);
    for topic in &mut request.topics {
        topic.num_partitions = partitions;
        topic.replication_factor = replicas;
    }
    request
}

pub(crate) fn plan_partitions(topic: &str, count: i32) -> CreatePartitionsRequest {
    let topic = CreatePartitionsTopic::default().with_name(name(topic)).with_count(count).with_assignments(None);
    CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000).with_validate_only(true)
}

pub(crate) fn upgrade(feature: &str, level: i16, kind: i8) -> UpdateFeaturesRequest {
    let update = update_features_request::FeatureUpdateKey::default()
        .with_feature(text(feature))
        .with_max_version_level(level)
        .with_upgrade_type(kind);
    UpdateFeaturesRequest::default().with_feature_updates(vec![update]).with_timeout_ms(30_000)
}

pub(crate) fn create_partitions(topic: &str, present: usize, partitions: &[Vec<i32>]) -> CreatePartitionsRequest {
    let assignments =
        partitions.iter().map(|replicas| CreatePartitionsAssignment::default().with_broker_ids(brokers(replicas)));
    let count = i32::try_from(present + partitions.len()).unwrap_or(i32::MAX);
    let topic = CreatePartitionsTopic::default()
        .with_name(name(topic))
        .with_count(count)
        .with_assignments(Some(assignments.collect()));
    CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000)
}

pub(crate) fn reassign(topic: &str, partition: i32, replicas: Option<&[i32]>) -> AlterPartitionReassignmentsRequest {
    let partition =
        ReassignablePartition::default().with_partition_index(partition).with_replicas(replicas.map(brokers));
    let topic = ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000)
}

/// An election for one partition, or for all.
pub(crate) fn elect(partition: Option<(String, i32)>, unclean: bool) -> ElectLeadersRequest {
    let partitions = partition.map(|(topic, partition)| {
        let topic = elect_leaders_request::TopicPartitions::default().with_topic(name(&topic));
        vec![topic.with_partitions(vec![partition])]
    });
    ElectLeadersRequest::default()
        .with_election_type(i8::from(unclean))
        .with_topic_partitions(partitions)
        .with_timeout_ms(30_000)
}

pub(crate) fn configure(
    kind: i8,
    resource: &str,
    setting: &str,
    operation: i8,
    value: &str,
) -> IncrementalAlterConfigsRequest {
    let config = incremental_alter_configs_request::AlterableConfig::default()
        .with_name(text(setting))
        .with_config_operation(operation)
        .with_value((operation != 1).then(|| text(value)));
    let resource = incremental_alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(resource))
        .with_configs(vec![config]);
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

pub(crate) fn replace(topic: &str, settings: &[(&str, &str)]) -> AlterConfigsRequest {
    let configs = settings.iter().map(|(name, value)| {
        alter_configs_request::AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)))
    });
    let resource = alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text(topic))
        .with_configs(configs.collect());
    AlterConfigsRequest::default().with_resources(vec![resource])
}

pub(crate) fn quota(entity: &[(&str, Option<&str>)], key: &str, value: Option<f64>) -> AlterClientQuotasRequest {
    let entity = entity.iter().map(|(kind, name)| {
        alter_client_quotas_request::EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text))
    });
    let change = alter_client_quotas_request::OpData::default()
        .with_key(text(key))
        .with_value(value.unwrap_or_default())
        .with_remove(value.is_none());
    let entry = alter_client_quotas_request::EntryData::default().with_entity(entity.collect()).with_ops(vec![change]);
    AlterClientQuotasRequest::default().with_entries(vec![entry])
}

pub(crate) fn credential(user: &str, mechanism: i8, iterations: i32, delete: bool) -> AlterUserScramCredentialsRequest {
    let request = AlterUserScramCredentialsRequest::default();
    if delete {
        let deletion = alter_user_scram_credentials_request::ScramCredentialDeletion::default();
        return request.with_deletions(vec![deletion.with_name(text(user)).with_mechanism(mechanism)]);
    }
    let upsertion = alter_user_scram_credentials_request::ScramCredentialUpsertion::default()
        .with_name(text(user))
        .with_mechanism(mechanism)
        .with_iterations(iterations)
        .with_salt(Bytes::from_static(b"a grain of salt"))
        .with_salted_password(Bytes::from_static(b"a salted password of 32 bytes..."));
    request.with_upsertions(vec![upsertion])
}

pub(crate) fn delete_acls(resource: i8, name: Option<&str>, pattern: i8, principal: Option<&str>) -> DeleteAclsRequest {
    let filter = delete_acls_request::DeleteAclsFilter::default()
        .with_resource_type_filter(resource)
        .with_resource_name_filter(name.map(text))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(principal.map(text))
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    DeleteAclsRequest::default().with_filters(vec![filter])
}
