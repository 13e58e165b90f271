//! The rules of `conclave snapshot load` for Kafka's rows.
//!
//! A load begins a new history as a restore does, so the next [epoch](super::epoch) raises all numbers that brokers know. Here they only
//! become as high as those of the replaced data, which an earlier restore or load may have raised.

use std::ops::Bound;

use frontend::migration::live::history_start;
use frontend::migration::live::load::LoadRules;
use state::{LeaseId, State, TableId, TableSpec, Transaction};

use crate::records::fields::Field;
use crate::records::{PartitionRecord, ProducerIdsRecord};
use crate::tables::{
    ACCESS, BROKERS, LOG, PARTITIONS, PRODUCERS, PROTOCOL, QUORUM, QUOTAS, Quorum, ROW_VERSION, SCRAM, SETTINGS,
    TOPICS, Tables, row_value,
};

/// Skipped revisions that are too few to note. A live import skips some with each order.
const FEW_REVISIONS: u64 = 1_000_000;

/// The rules for Kafka.
pub(crate) struct KafkaLoadRules;

fn read<T: Field>(mut value: &[u8]) -> Option<T> {
    T::read(&mut value, ROW_VERSION).ok()
}

impl LoadRules for KafkaLoadRules {
    /// The first fetch begins the log, with features and one setting.
    fn holds_data(&self, state: &State, _: &[TableSpec]) -> bool {
        [BROKERS, TOPICS, ACCESS, QUOTAS, SCRAM].iter().any(|table| !state.is_empty(*table)) || state.len(SETTINGS) > 1
    }

    fn merges(&self, table: TableId, _: &[u8]) -> bool {
        matches!(table, QUORUM | PARTITIONS | PRODUCERS)
    }

    /// Leaves out the log and the sessions: the next epoch begins both anew. Nothing else is decided before it.
    fn adapt(&self, backup: &mut State) {
        let sessions = backup.leases().filter(|(_, lease)| lease.owner == PROTOCOL.0);
        let sessions: Vec<LeaseId> = sessions.map(|(id, _)| id).collect();
        let Some(quorum) = Tables(backup).quorum() else { return };
        let mut transaction = backup.begin(0);
        for session in sessions {
            transaction.revoke(session);
        }
        transaction.delete_range(LOG, Bound::Unbounded, Bound::Unbounded);
        // This key is below those of all partitions. Revision 0 shows the load, however short the jump is.
        let quorum =
            Quorum { start_offset: quorum.end_offset, raised_to: vec![0], raised_at: 0, revision: 0, ..quorum };
        transaction.put(QUORUM, &[], &row_value(&quorum), LeaseId::NONE);
        transaction.finish();
    }

    fn merge(&self, table: TableId, key: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        match table {
            QUORUM if key.is_empty() => {
                let present: Quorum = read(present)?;
                let loaded: Quorum = read(loaded?)?;
                let epoch = present.epoch.max(loaded.epoch);
                let end_offset = present.end_offset.max(loaded.end_offset);
                Some(row_value(&Quorum { epoch, start_offset: end_offset, end_offset, ..loaded }))
            }
            PARTITIONS => {
                let present: PartitionRecord = read(present)?;
                let mut loaded: PartitionRecord = read(loaded?)?;
                loaded.leader_epoch = loaded.leader_epoch.max(present.leader_epoch);
                loaded.partition_epoch = loaded.partition_epoch.max(present.partition_epoch);
                Some(row_value(&loaded))
            }
            PRODUCERS => {
                let next = |value| read::<ProducerIdsRecord>(value).map(|block| block.next_producer_id);
                (next(present) > loaded.and_then(next)).then(|| present.to_vec())
            }
            _ => None,
        }
    }

    /// Skipped revisions are the mark of a restored backup, so those of another protocol must not count.
    fn note_skipped_revisions(&self, transaction: &mut Transaction<'_>, skipped: u64) {
        if skipped > FEW_REVISIONS
            && let Some(mut quorum) = Tables(transaction.state()).quorum()
        {
            // A revision from before Kafka's own restore must stay before it.
            let start = history_start(transaction.state(), PROTOCOL);
            if quorum.revision >= start {
                quorum.revision += skipped;
            }
            if !quorum.raised_to.is_empty() && quorum.raised_at >= start {
                quorum.raised_at += skipped;
            }
            transaction.put(QUORUM, &[], &row_value(&quorum), LeaseId::NONE);
        }
    }

    fn consequences(&self) -> &'static str {
        "Kafka brokers fetch all metadata again. They delete the records of topics that the backup does not have."
    }
}
