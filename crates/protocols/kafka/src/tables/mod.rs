//! The rows, and typed reads of them. Only decisions write rows.
//!
//! | table | key | value |
//! |---|---|---|
//! | log | base offset | a batch as brokers read it |
//! | quorum | nothing | [`Quorum`] |
//! | quorum | 1, then resource, principal and ID of an ACL | nothing: the index of ACLs |
//! | brokers | broker ID | `RegisterBrokerRecord`, with its changes since |
//! | sessions | broker ID | [`Session`]; attached to the lease of its session |
//! | sessions | `balance`, `move/`…, `throttle/`… | the rows of [`balance`] |
//! | topics | topic ID | name |
//! | topic names | name | topic ID |
//! | partitions | topic ID, number | `PartitionRecord`, with its changes since |
//! | settings | resource type, resource name, name | value |
//! | features | name | finalized level |
//! | access | ID | `AccessControlEntryRecord` |
//! | quotas | entity and key | `ClientQuotaRecord` |
//! | scram | mechanism, name | `UserScramCredentialRecord` |
//! | producers | nothing | `ProducerIdsRecord` |
//! | tokens | token ID | `DelegationTokenRecord` |
//!
//! Numbers are big-endian, so rows stand in their order. Records are kept in their newest version.

pub(crate) mod balance;
mod balance_settings;
pub(crate) mod snapshot;

use std::ops::Bound;

use bytes::Bytes;
use frontend::DecisionLog;
use node::ProtocolId;
use state::{History, LeaseId, State, TableId, TableSpec};
use uuid::Uuid;

use crate::command::Voter;
use crate::records::fields::{Field, structure};
use crate::records::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, DelegationTokenRecord, PartitionRecord,
    ProducerIdsRecord, RegisterBrokerRecord, UserScramCredentialRecord,
};

/// The protocol's number in the log.
pub(crate) const PROTOCOL: ProtocolId = ProtocolId(8);

pub(crate) const LOG: TableId = TableId(0x80);
pub(crate) const QUORUM: TableId = TableId(0x81);
pub(crate) const BROKERS: TableId = TableId(0x82);
pub(crate) const SESSIONS: TableId = TableId(0x83);
pub(crate) const TOPICS: TableId = TableId(0x84);
pub(crate) const TOPIC_NAMES: TableId = TableId(0x85);
pub(crate) const PARTITIONS: TableId = TableId(0x86);
pub(crate) const SETTINGS: TableId = TableId(0x87);
pub(crate) const FEATURES: TableId = TableId(0x88);
pub(crate) const ACCESS: TableId = TableId(0x89);
pub(crate) const QUOTAS: TableId = TableId(0x8a);
pub(crate) const SCRAM: TableId = TableId(0x8b);
pub(crate) const PRODUCERS: TableId = TableId(0x8c);
pub(crate) const TOKENS: TableId = TableId(0x8d);

/// The records of decisions about brokers.
pub(crate) const DECISIONS: DecisionLog = DecisionLog::of(LOG);

/// Only the log is watched. The other tables follow from it, so their changes are no news.
pub(crate) const SPECS: [TableSpec; 14] = [
    TableSpec { id: LOG, name: "kafka.log", history: History::EventsOnly },
    TableSpec { id: QUORUM, name: "kafka.quorum", history: History::Unversioned },
    TableSpec { id: BROKERS, name: "kafka.brokers", history: History::Unversioned },
    TableSpec { id: SESSIONS, name: "kafka.sessions", history: History::Unversioned },
    TableSpec { id: TOPICS, name: "kafka.topics", history: History::Unversioned },
    TableSpec { id: TOPIC_NAMES, name: "kafka.topic_names", history: History::Unversioned },
    TableSpec { id: PARTITIONS, name: "kafka.partitions", history: History::Unversioned },
    TableSpec { id: SETTINGS, name: "kafka.settings", history: History::Unversioned },
    TableSpec { id: FEATURES, name: "kafka.features", history: History::Unversioned },
    TableSpec { id: ACCESS, name: "kafka.access", history: History::Unversioned },
    TableSpec { id: QUOTAS, name: "kafka.quotas", history: History::Unversioned },
    TableSpec { id: SCRAM, name: "kafka.scram", history: History::Unversioned },
    TableSpec { id: PRODUCERS, name: "kafka.producers", history: History::Unversioned },
    TableSpec { id: TOKENS, name: "kafka.tokens", history: History::Unversioned },
];

/// The newest version of all records: rows hold every field.
pub(crate) const ROW_VERSION: i16 = i16::MAX;

/// The feature whose level decides the versions of records.
pub(crate) const METADATA_VERSION: &str = "metadata.version";

/// The feature that keeps replicas eligible as leaders when they leave an in-sync set of too few.
pub(crate) const ELIGIBLE_REPLICAS: &str = "eligible.leader.replicas.version";

structure! {
    /// The metadata log and its leader.
    Quorum {
        cluster_id: String;
        /// The member that leads, as a controller ID.
        leader: i32;
        voters: Vec<Voter>;
        /// Rises with each leader and never falls. 0: the log has not begun.
        epoch: i32;
        /// The Raft term of the epoch.
        term: u64;
        /// The first offset that is kept.
        start_offset: i64;
        /// The offset of the next record.
        end_offset: i64;
        /// The revision of the state at the last record.
        revision: u64;
    }
    tagged {
        /// While the epochs of a restored backup rise: the key of the last partition that is done. Empty at all other times.
        0 raised_to: Vec<u8> = Vec::new();
        /// The revision of the state at that time.
        1 raised_at: u64 = 0;
        /// Whether the index of ACLs agrees with the entries.
        2 has_access_index: bool = false;
        /// No record from this offset on has made a replica eligible as a leader. It holds within one term only.
        3 eligible_until: i64 = 0;
    }
}

structure! {
    /// How far the fencing of a broker is.
    Fencing {
        /// The Raft term of the last step.
        term: u64;
        has_moved_leaders: bool;
        /// The key of the last partition that is done.
        key: Vec<u8>;
    }
}

/// The row of a session. Its length tells the kind, and older releases take unknown lengths for [`Session::Alive`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Session {
    Alive,
    /// The broker stops, and its partitions are getting other leaders.
    HandingOver,
    /// They got other leaders by the record with this offset.
    Stopping(i64),
    /// The session has ended, and the broker is leaving its partitions.
    Fencing(Fencing),
}

impl Session {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Session::Alive => Vec::new(),
            Session::HandingOver => vec![1],
            Session::Stopping(offset) => row_value(offset),
            Session::Fencing(fencing) => row_value(fencing),
        }
    }

    fn decode(value: &[u8]) -> Session {
        match value.len() {
            0 => Session::Alive,
            1 => Session::HandingOver,
            8 => Session::Stopping(read_row(value)),
            _ => Session::Fencing(read_row(value)),
        }
    }
}

/// The tables as rows of one state.
#[derive(Clone, Copy)]
pub(crate) struct Tables<'s>(pub(crate) &'s State);

/// The value of a row that this crate wrote.
pub(crate) fn read_row<T: Field>(mut value: &[u8]) -> T {
    T::read(&mut value, ROW_VERSION).expect("rows are written by this crate alone")
}

/// The value of a row.
pub(crate) fn row_value(record: &impl Field) -> Vec<u8> {
    let mut value = Vec::new();
    record.write(&mut value, ROW_VERSION);
    value
}

pub(crate) fn partition_key(topic: Uuid, partition: i32) -> [u8; 20] {
    let mut key = [0; 20];
    key[..16].copy_from_slice(topic.as_bytes());
    key[16..].copy_from_slice(&partition.to_be_bytes());
    key
}

/// The key of a setting, or with an empty name the beginning of the keys of a resource.
pub(crate) fn setting_key(resource_type: i8, resource_name: &str, name: &str) -> Vec<u8> {
    let mut key = row_value(&resource_type);
    resource_name.to_owned().write(&mut key, ROW_VERSION);
    key.extend_from_slice(name.as_bytes());
    key
}

pub(crate) fn scram_key(name: &str, mechanism: i8) -> Vec<u8> {
    [&mechanism.to_be_bytes(), name.as_bytes()].concat()
}

pub(crate) fn quota_key(record: &ClientQuotaRecord) -> Vec<u8> {
    let mut entity = record.entity.clone();
    entity.sort_by(|one, other| one.entity_type.cmp(&other.entity_type));
    let mut key = row_value(&entity);
    key.extend_from_slice(record.key.as_bytes());
    key
}

/// A batch of the log.
#[derive(Clone, Debug)]
pub(crate) struct LogBatch {
    pub(crate) base_offset: i64,
    /// The whole batch.
    pub(crate) bytes: Bytes,
}

impl LogBatch {
    pub(crate) fn last_offset(&self) -> i64 {
        self.base_offset + i64::from(self.number(23))
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.number(12)
    }

    /// Unix time in milliseconds.
    pub(crate) fn timestamp(&self) -> i64 {
        i64::from_be_bytes(self.bytes[35..43].try_into().expect("eight bytes"))
    }

    fn number(&self, at: usize) -> i32 {
        i32::from_be_bytes(self.bytes[at..at + 4].try_into().expect("four bytes"))
    }
}

impl<'s> Tables<'s> {
    /// The log's place and its leader. `None` before the first `Begin`.
    pub(crate) fn quorum(self) -> Option<Quorum> {
        self.0.get(QUORUM, &[]).map(|row| read_row(row.value()))
    }

    /// The batches from the one that holds `offset` on, in order. `offset` is at least [`Quorum::start_offset`].
    pub(crate) fn log_from(self, offset: i64) -> impl Iterator<Item = LogBatch> + use<'s> {
        let key = offset.to_be_bytes();
        let mut before = self.0.range(LOG, Bound::Unbounded, Bound::Included(&key));
        let first =
            before.next_back().map_or(key, |(key, _)| key.try_into().expect("keys of the log have eight bytes"));
        let mut range = self.0.range(LOG, Bound::Included(&first), Bound::Unbounded);
        std::iter::from_fn(move || {
            let (key, row) = range.next()?;
            let base_offset = i64::from_be_bytes(key.try_into().expect("keys of the log have eight bytes"));
            Some(LogBatch { base_offset, bytes: row.value_bytes() })
        })
        .filter(move |batch| batch.last_offset() >= offset)
    }

    /// All batches, from the last one backwards.
    pub(crate) fn log_newest_first(self) -> impl Iterator<Item = LogBatch> + use<'s> {
        let mut range = self.0.prefix(LOG, &[]);
        std::iter::from_fn(move || {
            range.next_back().map(|(key, row)| LogBatch { base_offset: read_row(key), bytes: row.value_bytes() })
        })
    }

    /// What the log takes, in bytes.
    pub(crate) fn log_bytes(self) -> u64 {
        self.0.table_bytes(LOG)
    }

    pub(crate) fn broker(self, id: i32) -> Option<RegisterBrokerRecord> {
        self.0.get(BROKERS, &id.to_be_bytes()).map(|row| read_row(row.value()))
    }

    /// All registered brokers by their IDs.
    pub(crate) fn brokers(self) -> Vec<RegisterBrokerRecord> {
        self.rows(BROKERS, &[])
    }

    /// The lease of a broker's session. `None` if the broker gave no sign of life for too long.
    pub(crate) fn session(self, broker: i32) -> Option<LeaseId> {
        self.0.get(SESSIONS, &broker.to_be_bytes()).map(state::Row::lease)
    }

    pub(crate) fn session_state(self, broker: i32) -> Option<Session> {
        self.0.get(SESSIONS, &broker.to_be_bytes()).map(|row| Session::decode(row.value()))
    }

    /// Whether the fencing of a broker has begun and is not done.
    pub(crate) fn is_being_fenced(self, broker: i32) -> bool {
        matches!(self.session_state(broker), Some(Session::Fencing(_)))
    }

    pub(crate) fn topic_id(self, name: &str) -> Option<Uuid> {
        self.0.get(TOPIC_NAMES, name.as_bytes()).map(|row| read_row(row.value()))
    }

    pub(crate) fn topic_name(self, id: Uuid) -> Option<String> {
        self.0.get(TOPICS, id.as_bytes()).map(|row| String::from_utf8_lossy(row.value()).into_owned())
    }

    /// All topics by their names.
    pub(crate) fn topics(self) -> Vec<(String, Uuid)> {
        self.topics_from(&[]).collect()
    }

    /// The topics whose names are at least `first`, in order.
    pub(crate) fn topics_from(self, first: &[u8]) -> impl Iterator<Item = (String, Uuid)> + use<'s> {
        let mut range = self.0.range(TOPIC_NAMES, Bound::Included(first), Bound::Unbounded);
        std::iter::from_fn(move || {
            range.next().map(|(name, row)| (String::from_utf8_lossy(name).into_owned(), read_row(row.value())))
        })
    }

    pub(crate) fn partition(self, topic: Uuid, partition: i32) -> Option<PartitionRecord> {
        self.0.get(PARTITIONS, &partition_key(topic, partition)).map(|row| read_row(row.value()))
    }

    /// The partitions of a topic by their numbers.
    pub(crate) fn partitions(self, topic: Uuid) -> Vec<PartitionRecord> {
        self.rows(PARTITIONS, topic.as_bytes())
    }

    /// The partitions of a topic from the number `first` on.
    pub(crate) fn partitions_from(self, topic: Uuid, first: i32) -> impl Iterator<Item = PartitionRecord> + use<'s> {
        let mut range = self.0.range(PARTITIONS, Bound::Included(&partition_key(topic, first)), Bound::Unbounded);
        std::iter::from_fn(move || {
            range.next().filter(|(key, _)| key.starts_with(topic.as_bytes())).map(|(_, row)| read_row(row.value()))
        })
    }

    /// How many partitions a topic has.
    pub(crate) fn partition_count(self, topic: Uuid) -> usize {
        let first = partition_key(topic, 0);
        let last = partition_key(topic, i32::MAX);
        self.0.count(PARTITIONS, Bound::Included(&first), Bound::Included(&last))
    }

    /// The partitions whose keys begin with `prefix`, in the order of topic IDs.
    pub(crate) fn partitions_under(self, prefix: &[u8]) -> impl Iterator<Item = PartitionRecord> + use<'s> {
        let mut range = self.0.prefix(PARTITIONS, prefix);
        std::iter::from_fn(move || range.next().map(|(_, row)| read_row(row.value())))
    }

    /// At most `most` of them, from the one behind `key` on.
    pub(crate) fn partitions_behind(self, prefix: &[u8], key: &[u8], most: usize) -> Vec<PartitionRecord> {
        let mut found = Vec::new();
        let mut range = self.0.range(PARTITIONS, Bound::Excluded(key.max(prefix)), Bound::Unbounded);
        while found.len() < most
            && let Some((key, row)) = range.next()
            && key.starts_with(prefix)
        {
            found.push(read_row(row.value()));
        }
        found
    }

    /// A topic whose name is this one if dots count as underscores. It follows only the beginnings that names have.
    pub(crate) fn topic_alike(self, name: &str) -> Option<String> {
        let mut parts = name.split(['.', '_']);
        let mut found = vec![parts.next()?.to_owned()];
        for part in parts {
            let longer = found.iter().flat_map(|start| ['.', '_'].map(|mark| format!("{start}{mark}{part}")));
            found = longer.filter(|start| self.0.prefix(TOPIC_NAMES, start.as_bytes()).next().is_some()).collect();
        }
        found.into_iter().rfind(|name| self.topic_id(name).is_some())
    }

    /// A setting that was made for this very resource.
    pub(crate) fn setting(self, resource_type: i8, resource_name: &str, name: &str) -> Option<String> {
        let row = self.0.get(SETTINGS, &setting_key(resource_type, resource_name, name))?;
        Some(String::from_utf8_lossy(row.value()).into_owned())
    }

    /// Names and values of a resource's settings.
    pub(crate) fn settings(self, resource_type: i8, resource_name: &str) -> Vec<(String, String)> {
        let prefix = setting_key(resource_type, resource_name, "");
        let mut settings = Vec::new();
        let mut range = self.0.prefix(SETTINGS, &prefix);
        while let Some((key, row)) = range.next() {
            let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
            settings.push((text(&key[prefix.len()..]), text(row.value())));
        }
        settings
    }

    /// The finalized level of a feature. 0: off.
    pub(crate) fn feature(self, name: &str) -> i16 {
        self.0.get(FEATURES, name.as_bytes()).map_or(0, |row| read_row(row.value()))
    }

    /// Finalized features by their names.
    pub(crate) fn features(self) -> Vec<(String, i16)> {
        let mut features = Vec::new();
        let mut range = self.0.prefix(FEATURES, &[]);
        while let Some((name, row)) = range.next() {
            features.push((String::from_utf8_lossy(name).into_owned(), read_row(row.value())));
        }
        features
    }

    pub(crate) fn metadata_version(self) -> i16 {
        self.feature(METADATA_VERSION)
    }

    pub(crate) fn access_entries(self) -> Vec<AccessControlEntryRecord> {
        self.rows(ACCESS, &[])
    }

    pub(crate) fn has_access_entries(self) -> bool {
        self.0.len(ACCESS) > 0
    }

    /// Whether the cluster has neither a SCRAM user nor a topic.
    pub(crate) fn is_unused(self) -> bool {
        self.0.len(SCRAM) == 0 && self.0.len(TOPICS) == 0
    }

    pub(crate) fn quotas(self) -> Vec<ClientQuotaRecord> {
        self.rows(QUOTAS, &[])
    }

    /// The quota with this key, as [`quota_key`] makes it.
    pub(crate) fn quota(self, key: &[u8]) -> Option<ClientQuotaRecord> {
        self.0.get(QUOTAS, key).map(|row| read_row(row.value()))
    }

    pub(crate) fn scram_credentials(self) -> Vec<UserScramCredentialRecord> {
        self.rows(SCRAM, &[])
    }

    pub(crate) fn producer_ids(self) -> Option<ProducerIdsRecord> {
        self.0.get(PRODUCERS, &[]).map(|row| read_row(row.value()))
    }

    pub(crate) fn delegation_tokens(self) -> Vec<DelegationTokenRecord> {
        self.rows(TOKENS, &[])
    }

    /// All settings as records.
    pub(crate) fn all_settings(self) -> Vec<ConfigRecord> {
        self.settings_under(&[])
    }

    /// The settings whose keys begin with `prefix`, as records.
    pub(crate) fn settings_under(self, prefix: &[u8]) -> Vec<ConfigRecord> {
        let mut settings = Vec::new();
        let mut range = self.0.prefix(SETTINGS, prefix);
        while let Some((key, row)) = range.next() {
            let mut name = key;
            let broken = "keys of settings begin with the resource";
            settings.push(ConfigRecord {
                resource_type: i8::read(&mut name, ROW_VERSION).expect(broken),
                resource_name: String::read(&mut name, ROW_VERSION).expect(broken),
                name: String::from_utf8_lossy(name).into_owned(),
                value: Some(String::from_utf8_lossy(row.value()).into_owned()),
            });
        }
        settings
    }

    fn rows<T: Field>(self, table: TableId, prefix: &[u8]) -> Vec<T> {
        let mut rows = Vec::new();
        let mut range = self.0.prefix(table, prefix);
        while let Some((_, row)) = range.next() {
            rows.push(read_row(row.value()));
        }
        rows
    }
}
