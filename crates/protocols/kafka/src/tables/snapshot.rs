//! The tables as a snapshot of the metadata log (KIP-630), for brokers that are behind its start.

use bytes::Bytes;
use kafka_protocol::messages::{SnapshotFooterRecord, SnapshotHeaderRecord};
use state::State;

use crate::command::Voter;
use crate::prepare::{control, kraft_version, voters};
use crate::records::{Batch, BatchRecord, FeatureLevelRecord, Record, TopicRecord, encode_batch};
use crate::tables::{METADATA_VERSION, Quorum, Tables};

/// Types of control records.
const HEADER: i16 = 3;
const FOOTER: i16 = 4;

/// A batch that holds so many records or bytes is closed.
const BATCH_RECORDS: usize = 1000;
const BATCH_BYTES: usize = 1 << 20;

/// A snapshot of everything below [`Quorum::end_offset`]. The same state gives the same bytes. Empty before the log begins.
pub(crate) fn snapshot(state: &State) -> Bytes {
    let voters = Tables(state).quorum().map(|quorum| quorum.voters).unwrap_or_default();
    snapshot_for(state, &voters)
}

/// The same for other controllers.
pub(crate) fn snapshot_for(state: &State, controllers: &[Voter]) -> Bytes {
    let tables = Tables(state);
    let Some(quorum) = tables.quorum() else { return Bytes::new() };
    let timestamp = tables.log_from(quorum.end_offset - 1).next().map_or(0, |batch| batch.timestamp());
    let mut writer =
        Writer { quorum: &quorum, timestamp, next_offset: 0, records: Vec::new(), bytes: 0, out: Vec::new() };
    let header = SnapshotHeaderRecord::default().with_last_contained_log_timestamp(timestamp);
    writer.records = vec![control(HEADER, &header), kraft_version(), voters(controllers)];
    writer.close(true);
    let level = tables.metadata_version();
    for_each_record(tables, |record| writer.push(record.encode(record.version(level)).into()));
    writer.close(false);
    writer.records = vec![control(FOOTER, &SnapshotFooterRecord::default())];
    writer.close(true);
    writer.out.into()
}

/// The records that make these tables from empty ones, in the order of Kafka's snapshots.
pub(crate) fn for_each_record(tables: Tables<'_>, mut each: impl FnMut(Record)) {
    let features = tables.features();
    // The level comes first: it decides the versions of all other records.
    let (level, others): (Vec<_>, Vec<_>) = features.into_iter().partition(|(name, _)| name == METADATA_VERSION);
    for (name, level) in level.into_iter().chain(others) {
        each(FeatureLevelRecord { name, level }.into());
    }
    for broker in tables.brokers() {
        each(broker.into());
    }
    for (name, topic_id) in tables.topics() {
        each(TopicRecord { name, topic_id }.into());
        for partition in tables.partitions(topic_id) {
            each(partition.into());
        }
    }
    let rest = tables.all_settings().into_iter().map(Record::from);
    let rest = rest.chain(tables.quotas().into_iter().map(Record::from));
    let rest = rest.chain(tables.producer_ids().into_iter().map(Record::from));
    let rest = rest.chain(tables.access_entries().into_iter().map(Record::from));
    let rest = rest.chain(tables.scram_credentials().into_iter().map(Record::from));
    rest.chain(tables.delegation_tokens().into_iter().map(Record::from)).for_each(each);
}

/// Batches with offsets of their own.
struct Writer<'q> {
    quorum: &'q Quorum,
    timestamp: i64,
    next_offset: i64,
    records: Vec<BatchRecord>,
    /// What the records take.
    bytes: usize,
    out: Vec<u8>,
}

impl Writer<'_> {
    fn push(&mut self, value: Bytes) {
        if self.records.len() == BATCH_RECORDS || self.bytes >= BATCH_BYTES {
            self.close(false);
        }
        self.bytes += value.len();
        self.records.push(BatchRecord { key: None, value });
    }

    fn close(&mut self, is_control: bool) {
        if self.records.is_empty() {
            return;
        }
        let records = std::mem::take(&mut self.records);
        let count = i64::try_from(records.len()).expect("a batch has few records");
        let base_offset = self.next_offset;
        let epoch = self.quorum.epoch;
        let batch = Batch { base_offset, epoch, timestamp: self.timestamp, is_control, records };
        self.out.extend_from_slice(&encode_batch(&batch));
        self.next_offset += count;
        self.bytes = 0;
    }
}
