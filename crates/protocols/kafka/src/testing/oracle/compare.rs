//! Normalized records for the comparison: without the IDs that each side draws by itself.

use std::fmt;

use bytes::Bytes;
use uuid::Uuid;

use super::OracleResult;
use crate::records::{Record, decode_batch};
use crate::tables::Tables;

/// The visible effect of a step.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Effect {
    /// Error codes, and values that clients rely on.
    pub(super) answer: String,
    /// The new records, in an order that does not depend on the side.
    pub(super) records: Vec<String>,
}

impl Effect {
    /// Whether the other effect is the same, apart from changes of partitions.
    pub(super) fn differs_only_in_partitions(&self, other: &Effect) -> bool {
        let counts = |record: &&String| !record.starts_with("PartitionChange");
        self.answer == other.answer && self.records.iter().filter(counts).eq(other.records.iter().filter(counts))
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.answer)?;
        self.records.iter().try_for_each(|record| write!(formatter, "\n    {record}"))
    }
}

/// The metadata records of some batches.
pub(super) fn records_of(batches: impl Iterator<Item = Bytes>) -> OracleResult<Vec<Record>> {
    let mut records = Vec::new();
    for bytes in batches {
        let mut input = &bytes[..];
        while !input.is_empty() {
            let batch = decode_batch(&mut input).map_err(|error| format!("a batch is not readable: {error}"))?;
            for record in batch.records.iter().filter(|_| !batch.is_control) {
                let decoded = Record::decode(&record.value);
                records.push(decoded.map_err(|error| format!("{:02x?}: {error}", &record.value[..]))?.0);
            }
        }
    }
    Ok(records)
}

/// A record as text, or `None` if it changes nothing that brokers look at. `tables` are those before it.
pub(super) fn text(mut record: Record, tables: Tables<'_>) -> Option<String> {
    let name = |id: Uuid| format!("topic {}", tables.topic_name(id).unwrap_or_else(|| "new".to_owned()));
    let mut about = String::new();
    match &mut record {
        Record::NoOp(_) | Record::BeginTransaction(_) | Record::EndTransaction(_) | Record::RegisterController(_) => {
            return None;
        }
        Record::RegisterBroker(broker) => broker.broker_epoch = 0,
        Record::UnregisterBroker(broker) => broker.broker_epoch = 0,
        Record::BrokerRegistrationChange(change) => {
            // Kafka fences again when the session of a fenced broker ends.
            let known = tables.broker(change.broker_id)?;
            if known.fenced && change.fenced > 0 {
                return None;
            }
            change.broker_epoch = 0;
        }
        Record::ProducerIds(block) => block.broker_epoch = 0,
        Record::Topic(topic) => topic.topic_id = Uuid::nil(),
        Record::RemoveTopic(topic) => about = name(std::mem::take(&mut topic.topic_id)),
        Record::Partition(partition) => {
            about = name(std::mem::take(&mut partition.topic_id));
            partition.eligible_leader_replicas.take_if(|eligible| eligible.is_empty());
            partition.last_known_elr.take_if(|last| last.is_empty());
        }
        Record::PartitionChange(change) => {
            about = name(std::mem::take(&mut change.topic_id));
            if let Some(eligible) = &mut change.eligible_leader_replicas {
                eligible.sort_unstable();
            }
        }
        Record::ClientQuota(quota) => quota.entity.sort_by(|one, other| one.entity_type.cmp(&other.entity_type)),
        Record::AccessControlEntry(entry) => entry.id = Uuid::nil(),
        Record::RemoveAccessControlEntry(removed) => {
            let entries = tables.access_entries();
            let mut entry = entries.into_iter().find(|entry| entry.id == removed.id)?;
            entry.id = Uuid::nil();
            removed.id = Uuid::nil();
            about = format!("{entry:?}");
        }
        _ => {}
    }
    Some(format!("{record:?} {about}"))
}
