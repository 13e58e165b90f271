//! Replay of metadata records onto the tables. Brokers do the same with their own image of the cluster, so both always agree.

use std::ops::Bound;

use state::{LeaseId, TableId, Transaction};
use uuid::Uuid;

use super::cluster::TOPIC;
use super::partition::{apply_change, cleared};
use crate::records::{
    BrokerRegistrationChangeRecord, ClientQuotaRecord, ConfigRecord, PartitionChangeRecord, Record, TopicRecord,
};
use crate::tables::{
    ACCESS, BROKERS, FEATURES, PARTITIONS, PRODUCERS, QUOTAS, SCRAM, SETTINGS, TOKENS, TOPIC_NAMES, TOPICS, Tables,
    partition_key, quota_key, row_value, scram_key, setting_key,
};

/// Changes the tables by one record. Decisions make no record about something that does not exist, but an imported log may.
///
/// # Errors
/// What does not exist.
pub(crate) fn replay(transaction: &mut Transaction<'_>, record: Record) -> Result<(), &'static str> {
    match record {
        Record::RegisterBroker(broker) => {
            put(transaction, BROKERS, &broker.broker_id.to_be_bytes(), &row_value(&broker));
        }
        Record::UnregisterBroker(broker) => {
            transaction.delete(BROKERS, &broker.broker_id.to_be_bytes());
        }
        Record::BrokerRegistrationChange(change) => return change_broker(transaction, change),
        Record::Topic(TopicRecord { name, topic_id }) => {
            put(transaction, TOPICS, topic_id.as_bytes(), name.as_bytes());
            put(transaction, TOPIC_NAMES, name.as_bytes(), topic_id.as_bytes());
        }
        Record::RemoveTopic(removed) => return remove_topic(transaction, removed.topic_id),
        Record::Partition(partition) => {
            let key = partition_key(partition.topic_id, partition.partition_id);
            put(transaction, PARTITIONS, &key, &row_value(&partition));
        }
        Record::PartitionChange(change) => return change_partition(transaction, change),
        Record::ClearElr(cleared) => return clear_eligible(transaction, &cleared.topic_name),
        Record::Config(setting) => change_setting(transaction, &setting),
        Record::FeatureLevel(feature) if feature.level == 0 => {
            transaction.delete(FEATURES, feature.name.as_bytes());
        }
        Record::FeatureLevel(feature) => {
            put(transaction, FEATURES, feature.name.as_bytes(), &row_value(&feature.level));
        }
        Record::ProducerIds(block) => put(transaction, PRODUCERS, &[], &row_value(&block)),
        Record::ClientQuota(quota) => change_quota(transaction, &quota),
        Record::AccessControlEntry(entry) => put(transaction, ACCESS, entry.id.as_bytes(), &row_value(&entry)),
        Record::RemoveAccessControlEntry(removed) => {
            transaction.delete(ACCESS, removed.id.as_bytes());
        }
        Record::UserScramCredential(credential) => {
            let key = scram_key(&credential.name, credential.mechanism);
            put(transaction, SCRAM, &key, &row_value(&credential));
        }
        Record::RemoveUserScramCredential(removed) => {
            transaction.delete(SCRAM, &scram_key(&removed.name, removed.mechanism));
        }
        Record::DelegationToken(token) => put(transaction, TOKENS, token.token_id.as_bytes(), &row_value(&token)),
        Record::RemoveDelegationToken(removed) => {
            transaction.delete(TOKENS, removed.token_id.as_bytes());
        }
        // The ensemble has a list of its controllers of its own, and its changes are whole.
        Record::RegisterController(_)
        | Record::UnregisterController(_)
        | Record::NoOp(_)
        | Record::BeginTransaction(_)
        | Record::EndTransaction(_)
        | Record::AbortTransaction(_)
        | Record::ZkMigrationState(_) => {}
    }
    Ok(())
}

fn put(transaction: &mut Transaction<'_>, table: TableId, key: &[u8], value: &[u8]) {
    transaction.put(table, key, value, LeaseId::NONE);
}

fn change_broker(
    transaction: &mut Transaction<'_>,
    change: BrokerRegistrationChangeRecord,
) -> Result<(), &'static str> {
    let broker = Tables(transaction.state()).broker(change.broker_id);
    let mut broker =
        broker.filter(|broker| broker.broker_epoch == change.broker_epoch).ok_or("a broker in its epoch")?;
    if change.fenced != 0 {
        broker.fenced = change.fenced > 0;
    }
    if change.in_controlled_shutdown != 0 {
        broker.in_controlled_shutdown = true;
    }
    if !change.log_dirs.is_empty() {
        broker.log_dirs = change.log_dirs;
    }
    if change.cordoned_log_dirs.is_some() {
        broker.cordoned_log_dirs = change.cordoned_log_dirs;
    }
    put(transaction, BROKERS, &change.broker_id.to_be_bytes(), &row_value(&broker));
    Ok(())
}

fn remove_topic(transaction: &mut Transaction<'_>, topic: Uuid) -> Result<(), &'static str> {
    let name = Tables(transaction.state()).topic_name(topic).ok_or("a topic")?;
    transaction.delete(TOPICS, topic.as_bytes());
    transaction.delete(TOPIC_NAMES, name.as_bytes());
    let first = partition_key(topic, 0);
    let last = partition_key(topic, i32::MAX);
    transaction.delete_range(PARTITIONS, Bound::Included(&first), Bound::Included(&last));
    for (setting, _) in Tables(transaction.state()).settings(TOPIC, &name) {
        transaction.delete(SETTINGS, &setting_key(TOPIC, &name, &setting));
    }
    Ok(())
}

fn change_partition(transaction: &mut Transaction<'_>, change: PartitionChangeRecord) -> Result<(), &'static str> {
    let key = partition_key(change.topic_id, change.partition_id);
    let partition = Tables(transaction.state()).partition(change.topic_id, change.partition_id);
    let mut partition = partition.ok_or("a partition")?;
    apply_change(&mut partition, change);
    put(transaction, PARTITIONS, &key, &row_value(&partition));
    Ok(())
}

/// A change of `min.insync.replicas` gives the eligible replicas another meaning.
fn clear_eligible(transaction: &mut Transaction<'_>, topic: &str) -> Result<(), &'static str> {
    let tables = Tables(transaction.state());
    let topic = if topic.is_empty() { None } else { Some(tables.topic_id(topic).ok_or("a topic")?) };
    let partitions = tables.partitions_under(topic.as_ref().map_or(&[], |topic| topic.as_bytes()));
    let changes: Vec<_> = partitions.filter_map(|partition| cleared(&partition)).collect();
    changes.into_iter().try_for_each(|change| change_partition(transaction, change))
}

fn change_setting(transaction: &mut Transaction<'_>, setting: &ConfigRecord) {
    let key = setting_key(setting.resource_type, &setting.resource_name, &setting.name);
    match &setting.value {
        Some(value) => put(transaction, SETTINGS, &key, value.as_bytes()),
        None => {
            transaction.delete(SETTINGS, &key);
        }
    }
}

fn change_quota(transaction: &mut Transaction<'_>, quota: &ClientQuotaRecord) {
    let key = quota_key(quota);
    if quota.remove {
        transaction.delete(QUOTAS, &key);
    } else {
        put(transaction, QUOTAS, &key, &row_value(quota));
    }
}
