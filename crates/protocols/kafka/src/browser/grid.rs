//! Grid of brokers and partitions, for one topic or for the cluster. It reads each of those partitions once, and plans nothing.

use std::collections::BTreeMap;

use frontend::view::browser::{
    Grid, GridChoice, GridMove, GridReplica, GridShard, GridWords, Link, ReplicaState, Row, Urgency,
};
use frontend::view::{Severity, Text};
use uuid::Uuid;

use super::{BROKERS, PARTITIONS};
use crate::balance::{Explainer, Observed};
use crate::explain::broker_state;
use crate::prepare::{Operation, Rights, has_replica_directory};
use crate::records::{NO_LEADER, PartitionRecord, RegisterBrokerRecord};
use crate::tables::Tables;
use crate::tables::balance::Balance;

const WORDS: GridWords = GridWords {
    node: Text::new("Broker", "Broker"),
    shard: Text::new("Partition", "分区"),
    primary: Text::new("Leader", "Leader"),
    secondary: Text::new("Follower", "Follower"),
};

/// The replicas and the leaders of one broker.
#[derive(Clone, Copy, Default)]
struct Counts {
    replicas: u64,
    leaders: u64,
}

struct Cluster<'s> {
    tables: Tables<'s>,
    brokers: BTreeMap<i32, RegisterBrokerRecord>,
    balance: Balance,
    observed: &'s Observed,
}

/// The grid of the topics that the caller may describe. The caller may describe the cluster.
pub(crate) fn of_cluster(tables: Tables<'_>, rights: &Rights<'_>, observed: &Observed) -> Grid {
    let topics = tables.topics_from(&[]).filter(|(name, _)| rights.allow_on_topic(Operation::Describe, name));
    grid(tables, topics, observed)
}

/// The grid of a topic that the caller may describe. `None` if it may not see the brokers.
pub(crate) fn of_topic(tables: Tables<'_>, rights: &Rights<'_>, name: &str, observed: &Observed) -> Option<Grid> {
    let id = tables.topic_id(name)?;
    if !rights.allow_on_cluster(Operation::Describe) {
        return None;
    }
    Some(grid(tables, [(name.to_owned(), id)], observed))
}

fn grid(tables: Tables<'_>, topics: impl IntoIterator<Item = (String, Uuid)>, observed: &Observed) -> Grid {
    let brokers = tables.brokers().into_iter().map(|broker| (broker.broker_id, broker)).collect();
    let cluster = Cluster { tables, brokers, balance: tables.balance(), observed };

    let mut counts: BTreeMap<i32, Counts> = cluster.brokers.keys().map(|id| (*id, Counts::default())).collect();
    let mut choice = GridChoice::default();
    for (topic, id) in topics {
        for partition in tables.partitions_from(id, 0) {
            for broker in &partition.replicas {
                let counts = counts.entry(*broker).or_default();
                counts.replicas += 1;
                counts.leaders += u64::from(*broker == partition.leader);
            }
            choice.offer(cluster.urgency(&partition), || (topic.clone(), partition));
        }
    }

    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(id, _)| cluster.brokers.get(id).and_then(|broker| broker.rack.as_deref()));
    let rows = counts.into_iter().map(|(id, counts)| cluster.row(id, counts)).collect();

    // A healthy cluster needs none.
    let mut explainer = None;
    choice.into_grid(WORDS, rows, |(topic, partition)| {
        let reason = if cluster.waits(&partition) {
            explainer.get_or_insert_with(|| Explainer::new(tables, observed)).reason(&topic, &partition)
        } else {
            None
        };
        GridShard { reason, ..cluster.describe(topic, &partition) }
    })
}

impl Cluster<'_> {
    fn row(&self, id: i32, counts: Counts) -> Row {
        let broker = self.brokers.get(&id);
        let drain = if self.balance.is_draining(id) { ", draining" } else { "" };
        let row = Row::new(id.to_string())
            .field("rack", broker.and_then(|broker| broker.rack.as_deref()))
            .field("state", format!("{}{drain}", broker.map_or("not registered", broker_state)))
            .field("disk_used", self.observed.sizes.disk_used_percent(id).map(|percent| format!("{percent} %")))
            .field("replicas", counts.replicas)
            .field("leaders", counts.leaders)
            .severity(broker.is_none_or(|broker| broker.fenced).then_some(Severity::Warning));
        if broker.is_some() { row.link(BROKERS, id.to_string()) } else { row }
    }

    fn is_offline(&self, partition: &PartitionRecord, id: i32) -> bool {
        self.brokers.get(&id).is_none_or(|broker| broker.fenced || !has_replica_directory(broker, partition))
    }

    fn state(&self, partition: &PartitionRecord, broker: i32) -> ReplicaState {
        if broker == partition.leader {
            ReplicaState::Primary
        } else if self.is_offline(partition, broker) {
            ReplicaState::Offline
        } else if partition.removing_replicas.contains(&broker) {
            ReplicaState::Leaving
        } else if partition.isr.contains(&broker) {
            ReplicaState::InSync
        } else {
            ReplicaState::CatchingUp
        }
    }

    /// The offline replicas that no reassignment replaces.
    fn unplaced(&self, partition: &PartitionRecord) -> usize {
        staying(partition).filter(|broker| self.is_offline(partition, *broker)).count()
    }

    /// Whether the partition needs a leader, or another broker for a replica.
    fn waits(&self, partition: &PartitionRecord) -> bool {
        partition.leader == NO_LEADER
            || staying(partition).any(|broker| self.is_offline(partition, broker) || self.balance.is_draining(broker))
    }

    fn urgency(&self, partition: &PartitionRecord) -> Urgency {
        let is_reassigned = !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty();
        if partition.leader == NO_LEADER {
            Urgency::NoPrimary
        } else if is_reassigned {
            Urgency::Moving
        } else if self.waits(partition) || partition.isr.len() < partition.replicas.len() {
            // No throttle limits the followers that catch up after a restart. They must not hide the moves.
            Urgency::Unplaced
        } else {
            Urgency::Settled
        }
    }

    fn moves(&self, partition: &PartitionRecord) -> Vec<GridMove> {
        let sources = &partition.removing_replicas;
        let targets = &partition.adding_replicas;
        let copy = |at: usize| GridMove {
            from: sources.get(at).map(i32::to_string),
            to: targets.get(at).map(i32::to_string),
            is_hand_over: false,
            cause: Some(self.cause(partition)),
        };
        (0..sources.len().max(targets.len())).map(copy).collect()
    }

    fn cause(&self, partition: &PartitionRecord) -> String {
        match self.tables.move_of(partition) {
            Some(own) if self.observed.sizes.is_stalled(own.topic_id, own.partition, own.to) => {
                format!("{} (stalled)", own.cause)
            }
            Some(own) => own.cause,
            None => "a client has reassigned the partition".to_owned(),
        }
    }

    fn describe(&self, topic: String, partition: &PartitionRecord) -> GridShard {
        let replica = |broker: &i32| GridReplica { node: broker.to_string(), state: self.state(partition, *broker) };
        GridShard {
            number: partition.partition_id.unsigned_abs(),
            link: Some(Link {
                collection: PARTITIONS,
                name: format!("{topic}-{}", partition.partition_id).into_bytes(),
            }),
            set: topic,
            replicas: partition.replicas.iter().map(replica).collect(),
            moves: self.moves(partition),
            unplaced: self.unplaced(partition).try_into().unwrap_or(u32::MAX),
            reason: None,
        }
    }
}

/// The brokers that hold the partition once its reassignment has ended.
fn staying(partition: &PartitionRecord) -> impl Iterator<Item = i32> {
    partition.replicas.iter().copied().filter(|broker| !partition.removing_replicas.contains(broker))
}
