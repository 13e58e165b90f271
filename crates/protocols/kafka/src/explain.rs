//! The explanation of a partition: its leader, the replicas out of sync, and the remedy if it is offline. Reads the tables and the metadata
//! log, and decides nothing.

use frontend::{Explanation, ProtocolEvent};

use crate::records::{Batch, NO_LEADER, PartitionRecord, Record, RegisterBrokerRecord, SAME_LEADER, decode_batch};
use crate::tables::Tables;

/// The most events that are told, the newest ones.
const EVENTS: usize = 40;

/// Explains the partition that is named as in `orders-0`. `None`: there is none of this name.
pub(crate) fn explain(tables: Tables<'_>, name: &str) -> Option<Explanation> {
    let (topic, number) = name.rsplit_once('-')?;
    let partition = tables.partition(tables.topic_id(topic)?, number.parse().ok()?)?;
    let mut events = Vec::new();
    for batch in tables.log_from(tables.quorum()?.start_offset) {
        if let Ok(batch) = decode_batch(&mut &*batch.bytes) {
            events.extend(event(&batch, &partition));
        }
    }
    events.drain(..events.len().saturating_sub(EVENTS));
    let mut answer = vec![leader(&partition, name)];
    answer.extend(events.last().map(|event| format!("Last change: {}.", event.text)));
    let missing = partition.replicas.iter().filter(|replica| !partition.isr.contains(replica));
    answer.extend(missing.map(|&replica| absence(tables.broker(replica), replica)));
    if partition.leader == NO_LEADER {
        answer.push(remedy(&partition));
    }
    Some(Explanation { answer, events })
}

fn leader(partition: &PartitionRecord, name: &str) -> String {
    let in_sync = list(&partition.isr);
    match partition.leader {
        NO_LEADER => format!("{name} has no leader. Replicas in sync: {in_sync}."),
        leader => {
            format!("Broker {leader} leads {name} in epoch {}. Replicas in sync: {in_sync}.", partition.leader_epoch)
        }
    }
}

/// Why a replica is out of sync.
fn absence(broker: Option<RegisterBrokerRecord>, replica: i32) -> String {
    match broker {
        None => format!("Broker {replica} is out of sync: it is not registered."),
        Some(broker) if broker.fenced => {
            format!("Broker {replica} is out of sync: it is fenced, so it does not run or is not reached.")
        }
        Some(broker) if broker.in_controlled_shutdown => format!("Broker {replica} is out of sync: it is stopping."),
        Some(_) => format!("Broker {replica} is out of sync: it runs, and has not caught up with the leader."),
    }
}

/// What would bring an offline partition back.
fn remedy(partition: &PartitionRecord) -> String {
    let eligible = partition.eligible_leader_replicas.iter().flatten();
    let mut complete: Vec<i32> = partition.isr.iter().chain(eligible).copied().collect();
    complete.sort_unstable();
    complete.dedup();
    let last = partition.last_known_elr.iter().flatten().next();
    match (&complete[..], last) {
        ([], Some(last)) => format!("Start broker {last}: it led last. It may lack records."),
        ([], None) => format!(
            "Start one of the brokers {}, and elect it uncleanly with kafka-leader-election.",
            list(&partition.replicas)
        ),
        ([broker], _) => format!("Start broker {broker}: it has all records."),
        (brokers, _) => format!("Start one of the brokers {}: each has all records.", list(brokers)),
    }
}

/// What a batch changed in the partition, and why.
fn event(batch: &Batch, partition: &PartitionRecord) -> Option<ProtocolEvent> {
    if batch.is_control {
        return None;
    }
    let records: Vec<Record> =
        batch.records.iter().filter_map(|record| Some(Record::decode(&record.value).ok()?.0)).collect();
    let changed: Vec<String> = records.iter().filter_map(|record| change(record, partition)).collect();
    if changed.is_empty() {
        return None;
    }
    let causes: Vec<String> = records.iter().filter_map(cause).collect();
    let causes = if causes.is_empty() { String::new() } else { format!(" because {}", causes.join(" and ")) };
    let unix_milliseconds = u64::try_from(batch.timestamp).unwrap_or(0);
    Some(ProtocolEvent { unix_milliseconds, text: format!("{}{causes}", changed.join(", ")) })
}

fn change(record: &Record, partition: &PartitionRecord) -> Option<String> {
    match record {
        Record::Partition(created)
            if (created.topic_id, created.partition_id) == (partition.topic_id, partition.partition_id) =>
        {
            Some(format!("created on brokers {}, broker {} leads", list(&created.replicas), created.leader))
        }
        Record::PartitionChange(change)
            if (change.topic_id, change.partition_id) == (partition.topic_id, partition.partition_id) =>
        {
            let mut changed = Vec::new();
            match change.leader {
                SAME_LEADER => {}
                NO_LEADER => changed.push("no broker leads".to_owned()),
                leader => changed.push(format!("broker {leader} leads")),
            }
            changed.extend(change.isr.as_ref().map(|isr| format!("in sync: {}", list(isr))));
            changed.extend(change.replicas.as_ref().map(|replicas| format!("replicas: {}", list(replicas))));
            (!changed.is_empty()).then(|| changed.join(", "))
        }
        _ => None,
    }
}

/// The change of a broker that changes partitions along with it.
fn cause(record: &Record) -> Option<String> {
    match record {
        Record::BrokerRegistrationChange(change) => {
            let what = match (change.fenced, change.in_controlled_shutdown) {
                (1, _) => "was fenced",
                (-1, _) => "is back",
                (_, 1) => "is stopping",
                _ => return None,
            };
            Some(format!("broker {} {what}", change.broker_id))
        }
        Record::RegisterBroker(broker) => Some(format!("broker {} started anew", broker.broker_id)),
        Record::UnregisterBroker(broker) => Some(format!("broker {} was unregistered", broker.broker_id)),
        _ => None,
    }
}

fn list(brokers: &[i32]) -> String {
    match brokers {
        [] => "none".to_owned(),
        _ => brokers.iter().map(i32::to_string).collect::<Vec<_>>().join(", "),
    }
}
