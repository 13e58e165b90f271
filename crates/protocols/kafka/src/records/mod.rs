//! Metadata records (KIP-631): the content of the metadata log, and of the tables.
//!
//! `kafka-protocol` has the control records and all requests, but not these.

mod batch;
pub(crate) mod fields;
mod schema;
#[cfg(test)]
mod tests;

pub(crate) use batch::{Batch, BatchRecord, decode_batch, encode_batch};
pub(crate) use fields::{Field, Malformed};
pub(crate) use schema::*;

/// In a change of a partition: the leader stays.
pub(crate) const SAME_LEADER: i32 = -2;

/// A partition has no leader.
pub(crate) const NO_LEADER: i32 = -1;

/// The frame of a record's value. There is one so far.
const FRAME_VERSION: u64 = 1;

macro_rules! records {
    ($($key:literal $name:ident($record:ident) up to $max:literal,)*) => {
        /// A metadata record.
        #[derive(Clone, Debug, PartialEq)]
        pub(crate) enum Record {
            $($name($record),)*
        }

        impl Record {
            /// The number, the name and the newest version of each kind.
            #[cfg(any(test, feature = "oracle"))]
            pub(crate) const KINDS: &[(u16, &str, i16)] = &[$(($key, stringify!($record), $max),)*];

            /// The record's name in Kafka's schemas.
            pub(crate) fn name(&self) -> &'static str {
                match self {
                    $(Record::$name(_) => stringify!($record),)*
                }
            }

            /// The value of the record in a batch.
            pub(crate) fn encode(&self, version: i16) -> Vec<u8> {
                let mut out = Vec::new();
                fields::write_unsigned(&mut out, FRAME_VERSION);
                match self {
                    $(Record::$name(record) => {
                        debug_assert!(version <= $max, "{} has no version {version}", self.name());
                        fields::write_unsigned(&mut out, $key);
                        fields::write_unsigned(&mut out, u64::from(version.cast_unsigned()));
                        record.write(&mut out, version);
                    })*
                }
                out
            }

            /// A record and its version.
            pub(crate) fn decode(mut input: &[u8]) -> Result<(Record, i16), Malformed> {
                let input = &mut input;
                if fields::read_unsigned(input)? != FRAME_VERSION {
                    return Err(Malformed);
                }
                let key = fields::read_unsigned(input)?;
                let version = i16::try_from(fields::read_unsigned(input)?).map_err(|_| Malformed)?;
                let record = match key {
                    $($key if version <= $max => Record::$name(Field::read(input, version)?),)*
                    _ => return Err(Malformed),
                };
                if input.is_empty() { Ok((record, version)) } else { Err(Malformed) }
            }
        }

        $(impl From<$record> for Record {
            fn from(record: $record) -> Record {
                Record::$name(record)
            }
        })*
    };
}

records! {
    0 RegisterBroker(RegisterBrokerRecord) up to 4,
    1 UnregisterBroker(UnregisterBrokerRecord) up to 0,
    2 Topic(TopicRecord) up to 0,
    3 Partition(PartitionRecord) up to 2,
    4 Config(ConfigRecord) up to 0,
    5 PartitionChange(PartitionChangeRecord) up to 2,
    9 RemoveTopic(RemoveTopicRecord) up to 0,
    10 DelegationToken(DelegationTokenRecord) up to 0,
    11 UserScramCredential(UserScramCredentialRecord) up to 0,
    12 FeatureLevel(FeatureLevelRecord) up to 0,
    14 ClientQuota(ClientQuotaRecord) up to 0,
    15 ProducerIds(ProducerIdsRecord) up to 0,
    17 BrokerRegistrationChange(BrokerRegistrationChangeRecord) up to 3,
    18 AccessControlEntry(AccessControlEntryRecord) up to 0,
    19 RemoveAccessControlEntry(RemoveAccessControlEntryRecord) up to 0,
    20 NoOp(NoOpRecord) up to 0,
    21 ZkMigrationState(ZkMigrationStateRecord) up to 0,
    22 RemoveUserScramCredential(RemoveUserScramCredentialRecord) up to 0,
    23 BeginTransaction(BeginTransactionRecord) up to 0,
    24 EndTransaction(EndTransactionRecord) up to 0,
    25 AbortTransaction(AbortTransactionRecord) up to 0,
    26 RemoveDelegationToken(RemoveDelegationTokenRecord) up to 0,
    27 RegisterController(RegisterControllerRecord) up to 0,
    28 ClearElr(ClearElrRecord) up to 0,
    29 UnregisterController(UnregisterControllerRecord) up to 0,
}

impl Record {
    /// The version in which brokers expect this record at a finalized `metadata.version`.
    pub(crate) fn version(&self, level: i16) -> i16 {
        match self {
            Record::RegisterBroker(_) => match level {
                ..=6 => 0,
                7 => 1,
                8..=16 => 2,
                17..=29 => 3,
                _ => 4,
            },
            Record::BrokerRegistrationChange(change) => {
                if change.cordoned_log_dirs.is_some() {
                    3
                } else if !change.log_dirs.is_empty() {
                    2
                } else {
                    i16::from(change.in_controlled_shutdown != 0)
                }
            }
            Record::Partition(_) | Record::PartitionChange(_) => match level {
                ..=16 => 0,
                17..=22 => 1,
                _ => 2,
            },
            _ => 0,
        }
    }
}
