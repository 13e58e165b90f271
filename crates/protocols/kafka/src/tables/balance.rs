//! The rows of balancing: what the operator asked for, the moves under way, and their throttles. No broker reads them.
//!
//! They stand in the table of sessions, where older releases read only keys of four bytes. The quorum's table would not do: those
//! releases delete its unknown rows when they repair the index of ACLs.

use state::{LeaseId, TableId, Transaction};
use uuid::Uuid;

pub(crate) use super::balance_settings::{Assignment, BalanceSettings, RebalanceMode};
use super::{SESSIONS, Tables, partition_key, read_row, row_value, setting_key};
use crate::records::PartitionRecord;
use crate::records::fields::structure;

/// The subject of orders and settings in the decision log.
pub(crate) const BALANCE_SUBJECT: &str = "balance";

const TABLE: TableId = SESSIONS;
const BALANCE_KEY: &[u8] = b"balance";
const MOVE_PREFIX: &[u8] = b"move/";
const THROTTLE_PREFIX: &[u8] = b"throttle/";

structure! {
    /// What the operator asked for. Without a row, nothing moves.
    Balance {
        /// Rises with each change of this row. Steps that were planned for another version are refused.
        version: u64;
        settings: BalanceSettings;
        /// The Unix time in milliseconds of the `balance run` under way. 0: there is none.
        run_since_unix_milliseconds: u64;
        /// `balance stop` was the last order, so no step starts.
        is_stopped: bool;
        /// The brokers that give up their replicas, sorted.
        draining: Vec<i32>;
        /// The brokers that were empty and are getting their share, sorted. A new leader could not tell them from others.
        filling: Vec<i32>;
    }
    // An older release skips these fields, and drops them when it writes the row.
    tagged {
        /// The brokers above `disk_low`, which new partitions avoid.
        0 full: Vec<i32> = Vec::new();
        /// The last run has ended with the bytes of a broker beyond `threshold`.
        1 has_uneven_bytes: bool = false;
    }
}

impl Balance {
    /// Whether a `balance run` is under way.
    pub(crate) fn is_running(&self) -> bool {
        self.run_since_unix_milliseconds != 0
    }

    pub(crate) fn is_draining(&self, broker: i32) -> bool {
        self.draining.binary_search(&broker).is_ok()
    }

    pub(crate) fn write(&self, transaction: &mut Transaction<'_>) {
        transaction.put(TABLE, BALANCE_KEY, &row_value(self), LeaseId::NONE);
    }
}

structure! {
    /// A reassignment that Conclave started. It replaces one replica.
    Move {
        topic_id: Uuid;
        partition: i32;
        /// The name of the topic.
        topic: String;
        from: i32;
        to: i32;
        /// The replicas before the move, in their order.
        replicas: Vec<i32>;
        cause: String;
        started_unix_milliseconds: u64;
    }
}

impl Move {
    /// The partition as people name it: `orders-7`.
    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    /// Whether the reassignment of a partition is this move. A leader of an older release ends a move and leaves its row.
    pub(crate) fn is_under_way(&self, partition: &PartitionRecord) -> bool {
        partition.adding_replicas == [self.to]
            && partition.removing_replicas == [self.from]
            && partition.replicas.len() == self.replicas.len() + 1
            && self.replicas.iter().all(|broker| partition.replicas.contains(broker))
    }

    /// Whether the new replica has no record that the others lack. Only an unclean election by an older leader brings it into
    /// these sets before the end of the move.
    pub(crate) fn can_be_cancelled(&self, partition: &PartitionRecord) -> bool {
        let eligible = [&partition.eligible_leader_replicas, &partition.last_known_elr].into_iter().flatten().flatten();
        partition.isr.iter().chain(eligible).all(|&broker| broker != self.to)
    }

    pub(crate) fn write(&self, transaction: &mut Transaction<'_>) {
        transaction.put(TABLE, &move_key(self.topic_id, self.partition), &row_value(self), LeaseId::NONE);
    }

    pub(crate) fn delete(&self, transaction: &mut Transaction<'_>) {
        transaction.delete(TABLE, &move_key(self.topic_id, self.partition));
    }
}

structure! {
    /// The part of a topic's or broker's setting that Conclave wrote for its moves. The rest is the operator's.
    Throttle {
        resource_type: i8;
        resource_name: String;
        /// The name of the setting.
        name: String;
        /// Tells the topic from a later one of the same name. Nil for a broker.
        topic_id: Uuid;
        /// The rate, or the entries of the list with commas between them.
        value: String;
    }
}

impl Throttle {
    pub(crate) fn write(&self, transaction: &mut Transaction<'_>) {
        transaction.put(TABLE, &self.key(), &row_value(self), LeaseId::NONE);
    }

    pub(crate) fn delete(&self, transaction: &mut Transaction<'_>) {
        transaction.delete(TABLE, &self.key());
    }

    fn key(&self) -> Vec<u8> {
        [THROTTLE_PREFIX, &setting_key(self.resource_type, &self.resource_name, &self.name)].concat()
    }
}

fn move_key(topic: Uuid, partition: i32) -> Vec<u8> {
    [MOVE_PREFIX, &partition_key(topic, partition)].concat()
}

impl Tables<'_> {
    /// What the operator asked for. The default before the first command.
    pub(crate) fn balance(self) -> Balance {
        self.0.get(TABLE, BALANCE_KEY).map(|row| read_row(row.value())).unwrap_or_default()
    }

    /// The rows of all moves, in the order of topic IDs.
    pub(crate) fn moves(self) -> Vec<Move> {
        self.rows(TABLE, MOVE_PREFIX)
    }

    pub(crate) fn has_moves(self) -> bool {
        self.0.prefix(TABLE, MOVE_PREFIX).next().is_some()
    }

    /// The move that Conclave started for a partition, if it is under way.
    pub(crate) fn move_of(self, partition: &PartitionRecord) -> Option<Move> {
        self.move_row(partition.topic_id, partition.partition_id).filter(|moving| moving.is_under_way(partition))
    }

    /// The row of a move, which may have ended.
    pub(crate) fn move_row(self, topic: Uuid, partition: i32) -> Option<Move> {
        self.0.get(TABLE, &move_key(topic, partition)).map(|row| read_row(row.value()))
    }

    /// The throttles that Conclave has set.
    pub(crate) fn throttles(self) -> Vec<Throttle> {
        self.rows(TABLE, THROTTLE_PREFIX)
    }
}
