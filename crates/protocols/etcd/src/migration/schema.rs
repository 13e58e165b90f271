//! The buckets of etcd's database and their records.
//!
//! ```text
//! key                      revision → mvccpb.KeyValue; of a deleted key only the key; of a skipped revision nothing
//! lease                    i64 ID → leasepb.Lease
//! auth                     authEnabled → one byte; authRevision → u64
//! authUsers, authRoles     name → authpb.User, authpb.Role
//! meta                     finishedCompactRev, scheduledCompactRev → revision; consistent_index, term → u64;
//!                          storageVersion → text, from etcd 3.6 on
//! alarm, members           only counted here
//!
//! revision                 u64 main, "_", u64 sub, and "t" if the key was deleted
//! ```
//!
//! Numbers in keys and outside of messages are big-endian.

use prost::Message;

pub(super) const KEY: &str = "key";
pub(super) const LEASE: &str = "lease";
pub(super) const AUTH: &str = "auth";
pub(super) const AUTH_USERS: &str = "authUsers";
pub(super) const AUTH_ROLES: &str = "authRoles";
pub(super) const META: &str = "meta";
pub(super) const ALARM: &str = "alarm";
pub(super) const MEMBERS: &str = "members";

pub(super) const AUTH_ENABLED: &str = "authEnabled";
pub(super) const AUTH_REVISION: &str = "authRevision";
pub(super) const CONSISTENT_INDEX: &str = "consistent_index";
pub(super) const FINISHED_COMPACTION: &str = "finishedCompactRev";
pub(super) const SCHEDULED_COMPACTION: &str = "scheduledCompactRev";
pub(super) const STORAGE_VERSION: &str = "storageVersion";
pub(super) const TERM: &str = "term";

/// Of a deleted key, behind the revision.
const DELETED: u8 = b't';

/// Of a change of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordRevision {
    /// The revision of the transaction.
    pub(super) main: u64,
    /// The place of the change in the transaction.
    pub(super) sub: u64,
    pub(super) deleted: bool,
}

impl RecordRevision {
    pub(super) fn decode(bytes: &[u8]) -> Option<RecordRevision> {
        let (main, rest) = bytes.split_first_chunk()?;
        let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
        let deleted = match mark {
            [] => false,
            [DELETED] => true,
            _ => return None,
        };
        Some(RecordRevision { main: u64::from_be_bytes(*main), sub: u64::from_be_bytes(*sub), deleted })
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let mark: &[u8] = if self.deleted { &[DELETED] } else { &[] };
        [&self.main.to_be_bytes()[..], b"_", &self.sub.to_be_bytes(), mark].concat()
    }
}

/// `leasepb.Lease`
#[derive(Clone, PartialEq, Message)]
pub(super) struct LeaseRecord {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
    #[prost(int64, tag = "2")]
    pub(super) ttl_seconds: i64,
    /// 0: all of it.
    #[prost(int64, tag = "3")]
    pub(super) remaining_seconds: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_reads_as_it_was_written() {
        for deleted in [false, true] {
            let revision = RecordRevision { main: 7, sub: 258, deleted };
            assert_eq!(RecordRevision::decode(&revision.encode()), Some(revision));
        }
        let plain = RecordRevision { main: 7, sub: 1, deleted: false }.encode();
        assert_eq!(plain, b"\0\0\0\0\0\0\0\x07_\0\0\0\0\0\0\0\x01");
        for damaged in [&plain[..16], &[&plain[..], b"x"].concat(), b"", &plain.repeat(2)] {
            assert_eq!(RecordRevision::decode(damaged), None);
        }
    }
}
