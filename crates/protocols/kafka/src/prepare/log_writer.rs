//! The writer of the metadata log: each change goes there as a batch, and from there onto the tables.

use bytes::Bytes;
use kafka_protocol::messages::leader_change_message::Voter as LeaderChangeVoter;
use kafka_protocol::messages::voters_record::{Endpoint, KRaftVersionFeature, Voter as VotersRecordVoter};
use kafka_protocol::messages::{KRaftVersionRecord, LeaderChangeMessage, VotersRecord};
use kafka_protocol::protocol::{Encodable, StrBytes};
use state::{LeaseId, Transaction};

use super::acls::index;
use super::balance::concerns_moves;
use super::replay::replay;
use crate::command::Voter;
use crate::records::{Batch, BatchRecord, Record, encode_batch};
use crate::tables::{LOG, METADATA_VERSION, QUORUM, Quorum, Tables, row_value};

/// A batch that holds so much is closed before its next record.
const BATCH_BYTES: usize = 8 << 20;

/// The same between the items of a step. The budget of a step does not see the open batch.
const STEP_BATCH_BYTES: usize = 8 << 10;

/// Types of control records.
const LEADER_CHANGE: i16 = 2;
const KRAFT_VERSION: i16 = 5;
const VOTERS: i16 = 6;

/// Writes records into the log and onto the tables. [`LogWriter::close_batch`] ends its use.
pub(super) struct LogWriter<'j, 't> {
    pub(super) transaction: &'j mut Transaction<'t>,
    /// The row as it is, without the open batch.
    pub(super) quorum: Quorum,
    /// The partitions that `ClearElrRecord`s name are known to have no eligible replicas.
    pub(super) is_cleared: bool,
    /// The moves of Conclave and their throttles must be checked before the step ends.
    pub(super) concerns_moves: bool,
    level: i16,
    batch: Vec<BatchRecord>,
    bytes: usize,
}

impl<'j, 't> LogWriter<'j, 't> {
    pub(super) fn new(transaction: &'j mut Transaction<'t>, quorum: Quorum) -> LogWriter<'j, 't> {
        let level = Tables(transaction.state()).metadata_version();
        LogWriter { transaction, quorum, is_cleared: false, concerns_moves: false, level, batch: Vec::new(), bytes: 0 }
    }

    /// The offset of the next record.
    pub(super) fn next_offset(&self) -> i64 {
        self.quorum.end_offset + self.batch.len() as i64
    }

    /// Appends a record, and changes the tables by it.
    pub(super) fn append(&mut self, record: &Record) {
        match record {
            Record::FeatureLevel(feature) if feature.name == METADATA_VERSION => self.level = feature.level,
            Record::PartitionChange(change) => {
                let sets = [&change.eligible_leader_replicas, &change.last_known_elr];
                if sets.into_iter().flatten().any(|set| !set.is_empty()) {
                    self.quorum.eligible_until = self.next_offset() + 1;
                }
            }
            _ => index::follow(self.transaction, record),
        }
        let value = Bytes::from(record.encode(record.version(self.level)));
        if self.bytes + value.len() > BATCH_BYTES {
            self.close_batch();
        }
        self.bytes += value.len();
        if !(self.is_cleared && matches!(record, Record::ClearElr(_))) {
            // What brokers read counts, which may be less than what was decided: old versions have fewer fields.
            let (written, _) = Record::decode(&value).expect("the record was just encoded");
            replay(self.transaction, written).expect("decisions change what exists");
        }
        self.concerns_moves = self.concerns_moves || concerns_moves(Tables(self.transaction.state()), record);
        self.batch.push(BatchRecord { key: None, value });
    }

    /// Whether the step is over. The next record may begin another batch.
    pub(super) fn is_spent(&mut self) -> bool {
        if self.bytes >= STEP_BATCH_BYTES {
            self.close_batch();
        }
        self.transaction.is_spent()
    }

    /// Writes the open batch, if it has records.
    pub(super) fn close_batch(&mut self) {
        if !self.batch.is_empty() {
            write(self.transaction, &mut self.quorum, false, std::mem::take(&mut self.batch));
            self.bytes = 0;
        }
    }

    pub(super) fn write_quorum(&mut self) {
        self.transaction.put(QUORUM, &[], &row_value(&self.quorum), LeaseId::NONE);
    }
}

/// Begins the epoch that `quorum` holds.
pub(super) fn append_epoch(transaction: &mut Transaction<'_>, quorum: &mut Quorum) {
    let voter = |id: i32| LeaderChangeVoter::default().with_voter_id(id);
    let change = LeaderChangeMessage::default()
        .with_leader_id(quorum.leader.into())
        .with_voters(quorum.voters.iter().map(|member| voter(member.id)).collect())
        .with_granting_voters(vec![voter(quorum.leader)]);
    let records = vec![control(LEADER_CHANGE, &change), kraft_version(), voters(&quorum.voters)];
    write(transaction, quorum, true, records);
}

/// Tells brokers the members and their addresses.
pub(super) fn append_voters(transaction: &mut Transaction<'_>, quorum: &mut Quorum) {
    let records = vec![voters(&quorum.voters)];
    write(transaction, quorum, true, records);
}

/// The version of the protocol between controllers: the first one that has a list of voters.
pub(crate) fn kraft_version() -> BatchRecord {
    control(KRAFT_VERSION, &KRaftVersionRecord::default().with_k_raft_version(1))
}

/// The members as controllers.
pub(crate) fn voters(members: &[Voter]) -> BatchRecord {
    let text = |text: &String| StrBytes::from_string(text.clone());
    let voters = members.iter().map(|member| {
        let endpoints = member.endpoints.iter().map(|endpoint| {
            let name = text(&endpoint.name);
            let host = text(&endpoint.host);
            Endpoint::default().with_name(name).with_host(host).with_port(endpoint.port)
        });
        VotersRecordVoter::default()
            .with_voter_id(member.id.into())
            .with_voter_directory_id(member.directory)
            .with_endpoints(endpoints.collect())
            .with_k_raft_version_feature(KRaftVersionFeature::default().with_max_supported_version(1))
    });
    control(VOTERS, &VotersRecord::default().with_voters(voters.collect()))
}

/// A control record. All of them have version 0.
pub(crate) fn control(kind: i16, message: &impl Encodable) -> BatchRecord {
    let mut value = Vec::new();
    message.encode(&mut value, 0).expect("the fields are those of version 0");
    BatchRecord { key: Some([0i16.to_be_bytes(), kind.to_be_bytes()].concat().into()), value: value.into() }
}

fn write(transaction: &mut Transaction<'_>, quorum: &mut Quorum, is_control: bool, records: Vec<BatchRecord>) {
    let next = quorum.end_offset + i64::try_from(records.len()).expect("a batch has few records");
    let timestamp = transaction.time_milliseconds().cast_signed();
    let batch = Batch { base_offset: quorum.end_offset, epoch: quorum.epoch, timestamp, is_control, records };
    transaction.put(LOG, &batch.base_offset.to_be_bytes(), &encode_batch(&batch), LeaseId::NONE);
    quorum.end_offset = next;
    quorum.revision = transaction.revision();
    transaction.put(QUORUM, &[], &row_value(quorum), LeaseId::NONE);
}
