//! Kafka in the terms of the placement engine: brokers are nodes, racks are zones, topics are sets, and partitions are shards.
//!
//! The primary of a shard is the partition's preferred leader, not its present one. So a restart of a broker changes no count.

use std::collections::{BTreeMap, BTreeSet};

use placement::{NodeId, Planner, Replica, SetId, Shard, ShardId};
use uuid::Uuid;

use super::sizes::{FRESH_MILLISECONDS, Sizes, room_below};
use crate::prepare::has_replica_directory;
use crate::records::{NO_LEADER, PartitionRecord, RegisterBrokerRecord};
use crate::tables::Tables;
use crate::tables::balance::{Balance, RebalanceMode};

/// The engine, and the brokers and topics that it knows.
#[derive(Default)]
pub(super) struct Model {
    pub(super) planner: Planner,
    pub(super) balance: Balance,
    /// The registered brokers, and others that hold replicas.
    pub(super) brokers: BTreeMap<i32, Broker>,
    /// The time at which each broker that is fenced or not registered was first seen so.
    pub(super) absent_since: BTreeMap<i32, u64>,
    sets: BTreeMap<Uuid, SetId>,
    topics: BTreeMap<SetId, Uuid>,
    /// Whether `exclude_topics` names a topic. The list may be long, so it is searched once for each topic.
    exclusions: BTreeMap<Uuid, bool>,
    /// The replicas that the last answer of their broker lacks, in whole or in part.
    pub(super) uncounted: BTreeMap<ShardId, Vec<Uncounted>>,
    /// The partitions whose size the next answer should tell, each with the time since which that is so.
    unmeasured: BTreeMap<ShardId, u64>,
    /// The partitions that have a move or a client's reassignment.
    reassigning: BTreeSet<ShardId>,
    /// Brokers that have replicas, for a model that lacks most partitions.
    pub(super) holders: BTreeSet<i32>,
    /// The brokers that take no replica, because only others have a rack.
    pub(super) without_rack: BTreeSet<i32>,
    pub(super) now_milliseconds: u64,
}

/// That on which the deciders' answers for any partition depend. With it, an explanation need not read all partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Background {
    /// The partitions with a reassignment or with uncounted bytes.
    partitions: Vec<(Uuid, i32)>,
    /// The brokers that have replicas.
    holders: BTreeSet<i32>,
}

/// Bytes of a replica that its broker's disk does not show yet.
pub(super) struct Uncounted {
    pub(super) broker: i32,
    pub(super) bytes: u64,
    /// The replica is in sync, so the next answer has it.
    pub(super) is_finished: bool,
}

pub(super) struct Broker {
    pub(super) node: NodeId,
    /// `None`: it is not registered.
    pub(super) record: Option<RegisterBrokerRecord>,
}

impl Broker {
    pub(super) fn is_absent(&self) -> bool {
        self.record.as_ref().is_none_or(|record| record.fenced)
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.in_controlled_shutdown)
    }

    /// Whether its replica of the partition lies in a log directory that has failed.
    pub(super) fn has_lost(&self, partition: &PartitionRecord) -> bool {
        self.record.as_ref().is_some_and(|record| !has_replica_directory(record, partition))
    }
}

pub(super) fn is_reassigning(partition: &PartitionRecord) -> bool {
    !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty()
}

impl Model {
    /// A model without brokers, whose delays have begun at these times.
    pub(super) fn with_absences(absent_since: BTreeMap<i32, u64>) -> Model {
        Model { absent_since, ..Model::default() }
    }

    /// Takes the operator's orders and all registered brokers. Returns whether the shards must be put again, because they depend on
    /// something that has changed.
    pub(super) fn put_brokers(
        &mut self,
        balance: Balance,
        registered: Vec<RegisterBrokerRecord>,
        now_milliseconds: u64,
    ) -> bool {
        let mut has_changed = balance.draining != self.balance.draining
            || balance.settings.heal != self.balance.settings.heal
            || balance.settings.exclude_topics != self.balance.settings.exclude_topics;
        if has_changed {
            self.exclusions.clear();
        }
        self.balance = balance;
        self.now_milliseconds = now_milliseconds;

        let mut records: BTreeMap<_, _> = self.brokers.keys().map(|&id| (id, None)).collect();
        records.extend(registered.into_iter().map(|record| (record.broker_id, Some(record))));
        for (id, record) in records {
            let of_shards = |record: &RegisterBrokerRecord| (record.fenced, record.log_dirs.clone());
            let known = self.brokers.get(&id).map(|known| known.record.as_ref().map(of_shards));
            has_changed |= known.is_some_and(|known| known != record.as_ref().map(of_shards));
            let is_registered = record.is_some();
            let node = self.put_broker(id, record);
            if !is_registered && self.planner.remove_node(node) {
                self.brokers.remove(&id);
                self.absent_since.remove(&id);
            }
        }
        has_changed
    }

    /// A known broker keeps its node until [`Model::put_nodes`], so that the engine sees one change.
    fn put_broker(&mut self, id: i32, record: Option<RegisterBrokerRecord>) -> NodeId {
        let mut broker = Broker { node: NodeId::default(), record };
        if broker.is_absent() {
            self.absent_since.entry(id).or_insert(self.now_milliseconds);
        } else {
            self.absent_since.remove(&id);
        }
        broker.node = if let Some(known) = self.brokers.get(&id) {
            known.node
        } else {
            self.planner.put_node(self.plain_node(id, broker.record.as_ref()))
        };
        self.brokers.entry(id).insert_entry(broker).get().node
    }

    pub(super) fn balances_all(&self) -> bool {
        self.balance.is_running() || self.balance.settings.rebalance == RebalanceMode::Always
    }

    /// Whether replicas are to move for balance.
    pub(super) fn balances(&self) -> bool {
        let fills = self.balance.settings.rebalance == RebalanceMode::NewBrokers && !self.balance.filling.is_empty();
        fills || self.balances_all()
    }

    pub(super) fn replicas_of(&self, broker: i32) -> u32 {
        self.brokers.get(&broker).map_or(0, |broker| self.planner.load(broker.node).replicas)
    }

    pub(super) fn has_topics(&self) -> bool {
        !self.sets.is_empty()
    }

    /// Whether a replica of the partition is on a broker that is absent or draining, or in a failed directory.
    pub(super) fn has_replica_to_replace(&self, partition: &PartitionRecord) -> bool {
        partition.replicas.iter().any(|id| {
            let is_lost = |broker: &Broker| broker.is_absent() || broker.has_lost(partition);
            self.balance.is_draining(*id) || self.brokers.get(id).is_none_or(is_lost)
        })
    }

    /// Whether the partition gets no move, because a copy of unknown size could fill a disk. A repair does not wait.
    pub(super) fn awaits_size(&self, name: &str, partition: &PartitionRecord, sizes: &Sizes) -> bool {
        sizes.is_enabled
            && !(partition.isr.iter().any(|id| sizes.answers.contains_key(id)) && sizes.knows(name, partition))
            && !self.is_repaired(partition)
    }

    /// Whether the next answer should tell the size of a partition. A broker that keeps omitting one holds up no run for long.
    pub(super) fn expects_size(&self) -> bool {
        self.unmeasured.values().any(|since| self.now_milliseconds.saturating_sub(*since) <= FRESH_MILLISECONDS)
    }

    /// The bytes that a copy of unknown size counts with: those of the largest partition of its topic.
    /// A guess must not stop a repair, so it is at most the room of the best broker in each rack that has room.
    fn estimate(&self, name: &str, partition: &PartitionRecord, sizes: &Sizes) -> Option<u64> {
        let largest = sizes.largest_partition(name)?;
        let settings = &self.balance.settings;
        let mark = settings.disk_low_percent.min(settings.disk_high_percent);
        let mut rooms: BTreeMap<Option<&str>, u64> = BTreeMap::new();
        for (&id, broker) in &self.brokers {
            let has_replica = partition.replicas.contains(&id) && !partition.adding_replicas.contains(&id);
            let is_closed =
                broker.is_absent() || self.balance.is_draining(id) || sizes.is_outdated(id, self.now_milliseconds);
            let room = sizes.disk(id, mark).and_then(|disk| u64::try_from(room_below(disk, mark)).ok());
            if let Some(room) = room
                && !has_replica
                && !is_closed
            {
                let best = rooms.entry(broker.record.as_ref().and_then(|record| record.rack.as_deref())).or_default();
                *best = room.max(*best);
            }
        }
        Some(rooms.into_values().fold(largest, u64::min))
    }

    /// The bytes of a partition for the engine, and those for the copies that an answer lacks.
    fn bytes(&self, name: &str, partition: &PartitionRecord, sizes: &Sizes) -> (Option<u64>, u64) {
        let told = sizes.partition_bytes(name, partition);
        let is_copied = is_reassigning(partition) || self.is_repaired(partition);
        // The end of a move raises the leader epoch. A new partition has epoch 0, and a guess for it would only block disks.
        let was_copied = || {
            partition.leader_epoch > 0 && partition.isr.iter().any(|&id| sizes.lacks(id, name, partition.partition_id))
        };
        let is_guessed = sizes.is_enabled && !sizes.knows(name, partition) && (is_copied || was_copied());
        let bytes = if is_guessed { told.max(self.estimate(name, partition, sizes)) } else { told };
        (if is_copied { bytes } else { told }, bytes.unwrap_or(0))
    }

    fn is_repaired(&self, partition: &PartitionRecord) -> bool {
        partition.replicas.iter().any(|id| {
            let is_lost = self.brokers.get(id).is_none_or(|broker| broker.is_absent() || broker.has_lost(partition));
            is_lost && (self.balance.settings.heal || self.balance.is_draining(*id))
        })
    }

    /// Puts all partitions. `is_held` names those that get no step.
    pub(super) fn put_partitions(
        &mut self,
        tables: Tables<'_>,
        sizes: &Sizes,
        is_held: impl Fn(&PartitionRecord) -> bool,
    ) {
        for (name, topic) in tables.topics_from(&[]) {
            for partition in tables.partitions_from(topic, 0) {
                self.put_partition(&name, &partition, sizes, is_held(&partition));
            }
        }
    }

    pub(super) fn background(&self) -> Background {
        let shards = self.reassigning.iter().chain(self.uncounted.keys());
        Background {
            partitions: shards.map(|&shard| self.partition_of(shard)).collect(),
            holders: self.brokers.keys().copied().filter(|&id| self.replicas_of(id) > 0).collect(),
        }
    }

    /// Puts the background of the balancer's last round, and the moves that have started since.
    pub(super) fn put_background(&mut self, background: &Background, tables: Tables<'_>, sizes: &Sizes) {
        self.holders.clone_from(&background.holders);
        let moves = tables.moves().into_iter().map(|moving| (moving.topic_id, moving.partition));
        for (topic, number) in moves.chain(background.partitions.iter().copied()) {
            if let Some((name, partition)) = tables.topic_name(topic).zip(tables.partition(topic, number)) {
                self.put_partition(&name, &partition, sizes, false);
            }
        }
    }

    /// Finds and puts the background without a balancer. Reads all partitions.
    pub(super) fn scan_background(&mut self, tables: Tables<'_>, sizes: &Sizes) {
        for (name, topic) in tables.topics_from(&[]) {
            for partition in tables.partitions_from(topic, 0) {
                // One replica tells an absent broker from a former one.
                let seems_former =
                    |id: &i32| self.brokers.get(id).is_none_or(Broker::is_absent) && self.replicas_of(*id) == 0;
                let is_missed = |&id: &i32| sizes.lacks(id, &name, partition.partition_id);
                if is_reassigning(&partition) || partition.replicas.iter().any(|id| seems_former(id) || is_missed(id)) {
                    self.put_partition(&name, &partition, sizes, false);
                }
            }
        }
    }

    /// Puts a partition of the topic with this name. With `is_held`, it gets no step.
    pub(super) fn put_partition(
        &mut self,
        name: &str,
        partition: &PartitionRecord,
        sizes: &Sizes,
        is_held: bool,
    ) -> ShardId {
        let mut replicas = Vec::with_capacity(partition.replicas.len());
        for &id in &partition.replicas {
            let node = match self.brokers.get(&id) {
                Some(broker) => broker.node,
                None => self.put_broker(id, None),
            };
            replicas.push(Replica {
                node,
                is_in_sync: partition.isr.contains(&id),
                is_leaving: partition.removing_replicas.contains(&id),
                is_failed: self.brokers[&id].has_lost(partition),
            });
        }

        // The engine starts no copy until the primary is in sync. A repair must not wait for the preferred leader.
        let is_first_behind = replicas.first().is_none_or(|first| !first.is_in_sync);
        let leader = partition.replicas.iter().position(|&id| id == partition.leader);
        let is_repair = !is_reassigning(partition) && self.has_replica_to_replace(partition);
        let primary = if is_first_behind && is_repair { leader } else { Some(0) };

        let wanted = u8::try_from(replicas.iter().filter(|replica| !replica.is_leaving).count()).ok();
        let (bytes, copy_bytes) = self.bytes(name, partition, sizes);
        let shard = Shard {
            wanted: wanted.unwrap_or(u8::MAX),
            primary: primary.and_then(|place| replicas.get(place)).map(|replica| replica.node),
            replicas,
            bytes,
            has_started: true,
            // The controller ends a reassignment and elects leaders by itself.
            is_frozen: is_held
                || wanted.is_none()
                || is_reassigning(partition)
                || partition.leader == NO_LEADER
                || self.awaits_size(name, partition, sizes)
                || *self.exclusions.entry(partition.topic_id).or_insert_with(|| self.balance.settings.excludes(name)),
            ..Shard::default()
        };

        let set = *self.sets.entry(partition.topic_id).or_insert_with(|| self.planner.put_set(name));
        self.topics.insert(set, partition.topic_id);
        let id = ShardId { set, number: partition.partition_id.cast_unsigned() };
        self.planner.put_shard(id, shard);
        self.note_partition(id, name, partition, copy_bytes, sizes);
        id
    }

    fn note_partition(&mut self, id: ShardId, name: &str, partition: &PartitionRecord, bytes: u64, sizes: &Sizes) {
        let is_answering = |broker: &i32| sizes.answers.contains_key(broker);
        if partition.isr.iter().any(is_answering) && !sizes.knows(name, partition) {
            self.unmeasured.entry(id).or_insert(self.now_milliseconds);
        } else {
            self.unmeasured.remove(&id);
        }
        if is_reassigning(partition) {
            self.reassigning.insert(id);
        } else {
            self.reassigning.remove(&id);
        }
        let uncounted = self.uncounted_copies(name, partition, bytes, sizes);
        if uncounted.is_empty() {
            self.uncounted.remove(&id);
        } else {
            self.uncounted.insert(id, uncounted);
        }
    }

    /// Invariant: each byte of a copy counts for its disk, as incoming, as uncounted, or in the broker's answer.
    fn uncounted_copies(&self, name: &str, partition: &PartitionRecord, bytes: u64, sizes: &Sizes) -> Vec<Uncounted> {
        let copies = partition.replicas.iter().filter_map(|&id| {
            let broker = &self.brokers[&id];
            let is_finished = partition.isr.contains(&id);
            // The engine counts the new replicas of a move.
            let is_incoming = !is_finished && !partition.removing_replicas.is_empty();
            if is_incoming
                || broker.is_absent()
                || !sizes.lacks(id, name, partition.partition_id)
                || broker.has_lost(partition)
            {
                return None;
            }
            let bytes = bytes.saturating_sub(sizes.replica_bytes(id, name, partition.partition_id).unwrap_or(0));
            (bytes > 0).then_some(Uncounted { broker: id, bytes, is_finished })
        });
        copies.collect()
    }

    pub(super) fn remove_topic(&mut self, topic: Uuid) {
        if let Some(set) = self.sets.remove(&topic) {
            self.topics.remove(&set);
            self.exclusions.remove(&topic);
            self.uncounted.retain(|shard, _| shard.set != set);
            self.unmeasured.retain(|shard, _| shard.set != set);
            self.reassigning.retain(|shard| shard.set != set);
            self.planner.remove_set(set);
        }
    }

    /// The topic and the number of a shard's partition.
    pub(super) fn partition_of(&self, shard: ShardId) -> (Uuid, i32) {
        (self.topics[&shard.set], shard.number.cast_signed())
    }

    pub(super) fn partition_name(&self, shard: ShardId) -> String {
        format!("{}-{}", self.planner.set_name(shard.set), shard.number)
    }

    pub(super) fn broker_of(&self, node: NodeId) -> i32 {
        self.planner.node(node).name.parse().expect("the name of a node is the ID of its broker")
    }
}
