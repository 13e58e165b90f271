//! Risks to records and to producers that follow from the rules of topics. Changes nothing.

use super::cluster::Cluster;
use crate::records::PartitionRecord;
use crate::settings::Rules;
use crate::tables::Tables;

/// The name of a partition that may elect a replica without all records if `broker` is fenced. A successor counts only while it is
/// connected, because it may be fenced in the same moment.
pub(crate) fn unclean_election_without(
    tables: Tables<'_>,
    rules: &Rules,
    broker: i32,
    is_connected: impl Fn(i32) -> bool,
) -> Option<String> {
    let cluster = Cluster::new(tables, rules);
    let is_successor = |&other: &i32| other != broker && cluster.is_active(other) && is_connected(other);
    let is_at_risk = |partition: &PartitionRecord| {
        let isr = &partition.isr;
        isr.contains(&broker) && isr.len() < partition.replicas.len() && !isr.iter().any(is_successor)
    };
    let mut topics = tables.topics_from(&[]).filter(|(name, _)| cluster.has_unclean_elections(name));
    topics.find_map(|(name, id)| {
        let partition = tables.partitions_from(id, 0).find(is_at_risk)?;
        Some(format!("{name}-{}", partition.partition_id))
    })
}

/// A test for partitions whose leaders refuse writes with `acks=all`.
pub(crate) fn below_min_in_sync<'s>(tables: Tables<'s>, rules: &'s Rules) -> impl Fn(&PartitionRecord) -> bool {
    let cluster = Cluster::new(tables, rules);
    move |partition| partition.isr.len() < cluster.topic_rules(partition.topic_id).min_in_sync
}
