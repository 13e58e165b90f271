//! Rows and details of topics, partitions and brokers. The value of a topic is its own settings.

use frontend::view::browser::{BrowseError, BrowseResult, Entry, Row, Table};
use frontend::view::{Severity, Text};
use uuid::Uuid;

use super::{BROKERS, CLUSTER, OFFLINE, OUT_OF_SYNC, PARTITIONS, PLACEMENT, TOPICS, denied, require_cluster};
use crate::explain::{broker_state, broker_subject};
use crate::prepare::{Operation, Rights, TOPIC_RESOURCE};
use crate::records::{NO_LEADER, PartitionRecord, RegisterBrokerRecord};
use crate::tables::Tables;
use crate::view::is_under_replicated;

/// The partitions of a topic that its page checks.
const CHECKED_PARTITIONS_MAX: usize = 50_000;

/// The condition of a partition, as the summary counts it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    Online,
    UnderReplicated,
    Offline,
}

impl Health {
    pub(super) fn of(partition: &PartitionRecord) -> Health {
        if partition.leader == NO_LEADER {
            Health::Offline
        } else if is_under_replicated(partition) {
            Health::UnderReplicated
        } else {
            Health::Online
        }
    }
}

/// One item of a collection, without its grid.
pub(crate) fn read(tables: Tables<'_>, rights: &Rights<'_>, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
    let name = String::from_utf8_lossy(name);
    match collection {
        TOPICS => topic(tables, rights, &name),
        PARTITIONS | OFFLINE | OUT_OF_SYNC => partition(tables, rights, &name),
        BROKERS => require_cluster(rights).and_then(|()| broker(tables, &name)),
        PLACEMENT if name == CLUSTER => require_cluster(rights).map(|()| Entry::of(cluster_row(tables))),
        PLACEMENT => Err(BrowseError::not_found("cluster")),
        _ => Err(BrowseError::not_found("collection")),
    }
}

pub(super) fn topic_row(tables: Tables<'_>, name: &str, id: Uuid) -> Row {
    let replication_factor = |first: PartitionRecord| first.replicas.len().saturating_sub(first.adding_replicas.len());
    Row::new(name)
        .field("id", crate::ids::as_text(id))
        .field("partitions", tables.partition_count(id))
        .field("replication_factor", tables.partition(id, 0).map(replication_factor))
}

pub(super) fn partition_row(topic: &str, partition: &PartitionRecord) -> Row {
    let (state, severity) = match Health::of(partition) {
        Health::Online => ("online", None),
        Health::UnderReplicated => ("under-replicated", Some(Severity::Warning)),
        Health::Offline => ("offline", Some(Severity::Critical)),
    };
    let name = format!("{topic}-{}", partition.partition_id);
    Row::new(&name)
        .field("leader", Some(partition.leader).filter(|leader| *leader != NO_LEADER))
        .field("leader_epoch", partition.leader_epoch)
        .field("replicas", partition.replicas.clone())
        .field("in_sync_replicas", partition.isr.clone())
        .field("eligible_leader_replicas", partition.eligible_leader_replicas.clone().unwrap_or_default())
        .field("state", state)
        .severity(severity)
        .link(PARTITIONS, &name)
        .subject(name)
}

pub(super) fn broker_row(broker: &RegisterBrokerRecord) -> Row {
    let listeners = broker.endpoints.iter().map(|end| format!("{}://{}:{}", end.name, end.host, end.port));
    Row::new(broker.broker_id.to_string())
        .field("state", broker_state(broker))
        .field("epoch", broker.broker_epoch)
        .field("rack", broker.rack.as_deref())
        .field("listeners", listeners.collect::<Vec<_>>())
        .subject(broker_subject(broker.broker_id))
        .severity(broker.fenced.then_some(Severity::Warning))
}

/// The cluster with the switches of balancing. It has no figure of topics, which may be hidden from the caller.
pub(super) fn cluster_row(tables: Tables<'_>) -> Row {
    let settings = tables.balance().settings.assignments();
    let with_setting = |row: Row, key: &'static str| {
        row.field(key, settings.iter().find(|one| one.key == key).map(|one| one.value.as_str()))
    };
    ["rebalance", "heal"]
        .into_iter()
        .fold(Row::new(CLUSTER).field("brokers", tables.0.len(crate::tables::BROKERS)), with_setting)
}

/// The settings that were made for a topic, one `name=value` on each line. `None` if the caller may not describe them.
pub(super) fn settings_text(tables: Tables<'_>, rights: &Rights<'_>, topic: &str) -> Option<Vec<u8>> {
    if !rights.allow_on_topic(Operation::DescribeConfigs, topic) {
        return None;
    }
    let settings = tables.settings(TOPIC_RESOURCE, topic);
    Some(settings.iter().flat_map(|(name, value)| format!("{name}={value}\n").into_bytes()).collect())
}

/// As in Kafka, the right is checked first. So a refusal does not tell whether the topic exists.
fn topic_id(tables: Tables<'_>, rights: &Rights<'_>, name: &str) -> BrowseResult<Uuid> {
    if !rights.allow_on_topic(Operation::Describe, name) {
        return Err(denied("the topic"));
    }
    tables.topic_id(name).ok_or_else(|| BrowseError::not_found("topic"))
}

fn topic(tables: Tables<'_>, rights: &Rights<'_>, name: &str) -> BrowseResult<Entry> {
    let id = topic_id(tables, rights, name)?;
    let partitions = || tables.partitions_from(id, 0);
    let describe = |partition: PartitionRecord| partition_row(name, &partition);
    let unhealthy =
        partitions().take(CHECKED_PARTITIONS_MAX).filter(|partition| Health::of(partition) != Health::Online);
    let title = Text::new("Offline and under-replicated partitions", "离线或副本未同步的分区");
    let mut unhealthy = Table::new("unhealthy_partitions", title, unhealthy.map(describe));
    unhealthy.is_cut |= tables.partition_count(id) > CHECKED_PARTITIONS_MAX;
    let severity = unhealthy.rows.iter().filter_map(|row| row.severity).min();
    let mut entry =
        Entry { value: settings_text(tables, rights, name), severity, ..Entry::of(topic_row(tables, name, id)) };
    entry.tables.extend(severity.map(|_| unhealthy));
    Ok(entry.table(Table::new("partitions", Text::new("Partitions", "分区"), partitions().map(describe))))
}

fn partition(tables: Tables<'_>, rights: &Rights<'_>, name: &str) -> BrowseResult<Entry> {
    let not_found = || BrowseError::not_found("partition");
    let (topic, number) = name.rsplit_once('-').ok_or_else(not_found)?;
    let id = topic_id(tables, rights, topic)?;
    let partition = number.parse().ok().and_then(|number| tables.partition(id, number)).ok_or_else(not_found)?;

    let may_see_brokers = rights.allow_on_cluster(Operation::Describe);
    let replicas = partition.replicas.iter().map(|replica| {
        let is_in_sync = partition.isr.contains(replica);
        let row = Row::new(replica.to_string())
            .field("leader", *replica == partition.leader)
            .field("in_sync", is_in_sync)
            .severity((!is_in_sync).then_some(Severity::Warning));
        if !may_see_brokers {
            return row;
        }
        match tables.broker(*replica) {
            Some(broker) => row.field("state", broker_state(&broker)).link(BROKERS, replica.to_string()),
            None => row.field("state", "not registered"),
        }
    });
    let replicas = Table::new("replicas", Text::new("Replicas", "副本"), replicas);

    Ok(Entry::of(partition_row(topic, &partition))
        .field("partition_epoch", partition.partition_epoch)
        .field("adding_replicas", partition.adding_replicas)
        .field("removing_replicas", partition.removing_replicas)
        .table(replicas)
        .table(Table::new("topic", Text::new("Topic", "主题"), [topic_row(tables, topic, id).link(TOPICS, topic)])))
}

fn broker(tables: Tables<'_>, name: &str) -> BrowseResult<Entry> {
    let broker = name.parse().ok().and_then(|id| tables.broker(id)).ok_or_else(|| BrowseError::not_found("broker"))?;
    let entry = Entry::of(broker_row(&broker)).field("log_directories", broker.log_dirs.len());
    Ok(entry.field("draining", tables.balance().is_draining(broker.broker_id)))
}
