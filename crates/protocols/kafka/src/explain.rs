//! The answers to `conclave why`: the state of a broker or partition, the decisions behind it, and the remedy for an offline partition.
//! Reads the tables, the metadata log and the decision log, and decides nothing.

use std::collections::BTreeSet;

use frontend::{DecisionRecord, Explanation, ProtocolEvent, SubjectForm, UnknownSubject};
use memchr::memmem::Finder;

use crate::error::shown;
use crate::records::{Batch, NO_LEADER, PartitionRecord, Record, RegisterBrokerRecord, SAME_LEADER, decode_batch};
use crate::tables::balance::{BALANCE_SUBJECT, Move};
use crate::tables::{DECISIONS, Tables};

/// The subjects of [`explain`].
pub(crate) const SUBJECTS: &[SubjectForm] = &[
    SubjectForm { form: "TOPIC-PARTITION", meaning: "a partition, such as orders-0" },
    SubjectForm { form: "broker/ID", meaning: "a broker, by its node.id" },
    SubjectForm { form: BALANCE_SUBJECT, meaning: "the orders for balancing: settings, runs and stops" },
];

/// The action of a decision that fences a broker. Readers find such records by it, so it is part of the stored format: do not reword it.
pub(crate) const FENCED: &str = "fenced";

/// No topic name has a slash.
const BROKER_PREFIX: &str = "broker/";

/// The most changes of a partition, and the most decisions, that are told.
const EVENTS: usize = 40;

/// The most bytes at the end of the metadata log that are searched for the changes of a partition.
const SEARCHED_BYTES: usize = 64 << 20;

/// The changes of one batch in a partition.
struct Change {
    event: ProtocolEvent,
    is_creation: bool,
}

/// The subject of a broker in the decision log.
pub(crate) fn broker_subject(broker: i32) -> String {
    format!("{BROKER_PREFIX}{broker}")
}

/// The state of a registered broker, in words.
pub(crate) fn broker_state(broker: &RegisterBrokerRecord) -> &'static str {
    match (broker.fenced, broker.in_controlled_shutdown) {
        (true, _) => "fenced",
        (false, true) => "in controlled shutdown",
        (false, false) => "active",
    }
}

/// Explains a subject of one of the forms in [`SUBJECTS`].
pub(crate) fn explain(tables: Tables<'_>, subject: &str) -> Result<Explanation, UnknownSubject> {
    if let Some(id) = subject.strip_prefix(BROKER_PREFIX) {
        return explain_broker(tables, id.parse().map_err(|_| UnknownSubject::Invalid)?);
    }
    if subject == BALANCE_SUBJECT {
        return Ok(explain_balance(tables));
    }
    let (topic, partition) = find_partition(tables, subject)?;
    Ok(explain_partition(tables, &partition, &format!("{topic}-{}", partition.partition_id)))
}

/// The topic's name and the partition for a subject such as `orders-7`.
pub(crate) fn find_partition<'t>(
    tables: Tables<'_>,
    subject: &'t str,
) -> Result<(&'t str, PartitionRecord), UnknownSubject> {
    let (topic, number) = subject.rsplit_once('-').ok_or(UnknownSubject::Invalid)?;
    let number: i32 = number.parse().map_err(|_| UnknownSubject::Invalid)?;
    match tables.topic_id(topic).and_then(|topic| tables.partition(topic, number)) {
        Some(partition) => Ok((topic, partition)),
        None => Err(UnknownSubject::NotFound(format!("Kafka partition {}-{number}", shown(topic)))),
    }
}

fn explain_balance(tables: Tables<'_>) -> Explanation {
    let balance = tables.balance();
    let settings = balance.settings.assignments();
    let settings: Vec<String> = settings.iter().map(|setting| format!("{}={}", setting.key, setting.value)).collect();
    let state = match (balance.is_stopped, balance.is_running()) {
        (true, _) => "Balancing is stopped. ",
        (false, true) => "A run is under way. ",
        (false, false) => "",
    };
    Explanation::new(format!("{state}Settings: {}.", settings.join(" ")), DECISIONS.about(tables.0, BALANCE_SUBJECT))
}

fn explain_broker(tables: Tables<'_>, id: i32) -> Result<Explanation, UnknownSubject> {
    let decisions = DECISIONS.about(tables.0, &broker_subject(id));
    let summary = match tables.broker(id) {
        Some(_) if tables.is_being_fenced(id) => format!("Broker {id} is being fenced: it leaves its partitions."),
        Some(broker) => format!("Broker {id} is {}. Its epoch is {}.", broker_state(&broker), broker.broker_epoch),
        None if decisions.is_empty() => return Err(UnknownSubject::NotFound(format!("Kafka broker {id}"))),
        None => format!("Broker {id} is not registered."),
    };
    let mut explanation = Explanation::new(summary, decisions);
    if tables.balance().is_draining(id) {
        explanation.answer.push(format!("It is draining, and gets no replica until `conclave kafka undrain {id}`."));
    }
    Ok(explanation)
}

fn explain_partition(tables: Tables<'_>, partition: &PartitionRecord, name: &str) -> Explanation {
    let (changes, created) = changes(tables, partition);
    // Decisions before the partition's creation or after its last change did not make it as it is.
    let period = created..=changes.last().map_or(u64::MAX, |change| change.unix_milliseconds);
    let replicas: BTreeSet<String> = partition.replicas.iter().copied().map(broker_subject).collect();
    let all = DECISIONS
        .newest(tables.0, usize::MAX, |decision| decision.subject == name || replicas.contains(decision.subject));
    let causes = all.iter().filter(|decision| period.contains(&decision.unix_milliseconds));
    let mut causes: Vec<DecisionRecord> = causes.rev().take(EVENTS).cloned().collect();
    causes.reverse();
    let last_change = changes.last().map(|change| format!("Last change: {}.", change.text));
    let mut explanation = Explanation::new(leader(partition, name), causes).with_events(changes);
    explanation.answer.splice(1..1, last_change);
    explanation.answer.extend(reassignment(tables, partition));
    let missing = partition.replicas.iter().filter(|replica| !partition.isr.contains(replica));
    explanation.answer.extend(missing.map(|&replica| absence(tables, replica, &all)));
    if partition.leader == NO_LEADER {
        explanation.answer.push(remedy(partition));
    }
    explanation
}

/// The newest changes of a partition, oldest first, and the time of its creation. That is 0 if the search ends before it.
fn changes(tables: Tables<'_>, partition: &PartitionRecord) -> (Vec<ProtocolEvent>, u64) {
    let mut changes = Vec::new();
    let mut created = 0;
    let mut searched = 0;
    // Both records about a partition begin with these fields. A batch without them is not decoded.
    let fields = [&partition.partition_id.to_be_bytes()[..], partition.topic_id.as_bytes()].concat();
    let finder = Finder::new(&fields);

    for batch in tables.log_newest_first() {
        if changes.len() == EVENTS || searched >= SEARCHED_BYTES || created > 0 {
            break;
        }
        searched += batch.bytes.len();
        if finder.find(&batch.bytes).is_some()
            && let Ok(batch) = decode_batch(&mut &*batch.bytes)
            && let Some(change) = event(&batch, partition)
        {
            if change.is_creation {
                created = change.event.unix_milliseconds;
            }
            changes.push(change.event);
        }
    }

    changes.reverse();
    (changes, created)
}

fn reassignment(tables: Tables<'_>, partition: &PartitionRecord) -> Option<String> {
    if let Some(Move { from, to, cause, .. }) = tables.move_of(partition) {
        return Some(format!("A replica moves from broker {from} to broker {to}. Cause: {cause}."));
    }
    let adding = &partition.adding_replicas;
    let removing = &partition.removing_replicas;
    (!adding.is_empty() || !removing.is_empty()).then(|| {
        format!("A client reassigns it. New replicas: {}. Leaving replicas: {}.", list(adding), list(removing))
    })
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

/// The reason why a replica is out of sync. `decisions` are those of the partition's brokers.
fn absence(tables: Tables<'_>, replica: i32, decisions: &[DecisionRecord]) -> String {
    let subject = broker_subject(replica);
    let fencing = decisions.iter().rfind(|decision| decision.subject == subject).filter(|last| last.action == FENCED);
    let reason = match (tables.broker(replica), fencing) {
        (None, _) => "it is not registered".to_owned(),
        (Some(broker), Some(fencing)) if broker.fenced || tables.is_being_fenced(replica) => {
            format!("it is fenced because {}", fencing.cause)
        }
        (Some(broker), _) if broker.fenced => "it is fenced, so it does not run or is not reached".to_owned(),
        (Some(broker), _) if broker.in_controlled_shutdown => "it is stopping".to_owned(),
        (Some(_), _) => "it runs, and has not caught up with the leader".to_owned(),
    };
    format!("Broker {replica} is out of sync: {reason}.")
}

/// The way to bring an offline partition back.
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

/// The changes of a batch in the partition, with the changes of brokers beside them.
fn event(batch: &Batch, partition: &PartitionRecord) -> Option<Change> {
    if batch.is_control {
        return None;
    }
    let records: Vec<Record> =
        batch.records.iter().filter_map(|record| Some(Record::decode(&record.value).ok()?.0)).collect();
    let first = records.iter().find(|record| change(record, partition).is_some())?;
    let is_creation = matches!(first, Record::Partition(_));

    let changed: Vec<String> = records.iter().filter_map(|record| change(record, partition)).collect();
    let causes: Vec<String> = records.iter().filter_map(cause).collect();
    let causes = if causes.is_empty() { String::new() } else { format!(" because {}", causes.join(" and ")) };
    let unix_milliseconds = u64::try_from(batch.timestamp).unwrap_or(0);
    let event = ProtocolEvent { unix_milliseconds, text: format!("{}{causes}", changed.join(", ")) };
    Some(Change { event, is_creation })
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
