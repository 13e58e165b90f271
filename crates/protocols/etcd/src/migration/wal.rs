//! Reads etcd's write-ahead log to see whether it has changes that the database does not have. Replays nothing.
//!
//! ```text
//! SEQ-INDEX.wal   frames, then zeros; both parts of the name are hexadecimal
//! frame           u64 little-endian: length of the record in the low 56 bits, in the upper byte 0x80 and the padding;
//!                 walpb.Record, padding
//! ```
//!
//! Checksums are CRC-32C of the data of all records so far. A file begins with the checksum of those before it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use prost::{Message, decode_length_delimiter};

use crate::wire::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};

/// `walpb.Record`
#[derive(Clone, PartialEq, Message)]
pub(super) struct WalRecord {
    #[prost(int64, tag = "1")]
    pub(super) kind: i64,
    #[prost(uint32, tag = "2")]
    pub(super) checksum: u32,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) data: Vec<u8>,
}

/// `raftpb.Entry`
#[derive(Clone, PartialEq, Message)]
pub(super) struct WalEntry {
    /// 0: a request. Others change the members.
    #[prost(int32, tag = "1")]
    pub(super) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(super) index: u64,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) data: Vec<u8>,
}

pub(super) const ENTRY: i64 = 2;
pub(super) const CHECKSUM: i64 = 4;

/// Fields of `etcdserverpb.InternalRaftRequest` that change nothing that is imported: ID, requests of API version 2, reads,
/// compactions, alarms, checkpoints of leases, headers, logins, and what the members say of themselves.
const HARMLESS: [u64; 13] = [1, VERSION_2, 3, 7, 10, 11, 100, 1012, 1013, 1300, 1301, 1302, 9900];
/// A request of API version 2 as a message. Up to etcd 3.5, an entry may also be such a request itself, with its method as this field.
const VERSION_2: u64 = 2;
const LEASE_GRANT: u64 = 8;
const LEASE_REVOKE: u64 = 9;

/// The first entry behind `index` that may change data, if there is one. etcd 3.4 does not count requests without effect, such as a put that
/// was refused, so they look like changes that the database lacks.
/// `has_lease` tells whether the database has a lease.
pub(super) fn change_behind(folder: &Path, index: u64, has_lease: impl Fn(i64) -> bool) -> anyhow::Result<Option<u64>> {
    // A new leader writes over entries that were never committed: what counts is the last one of each index.
    let mut changes = BTreeSet::new();
    for path in files_behind(folder, index)? {
        let shown = path.display();
        let file = File::open(&path).with_context(|| format!("cannot open {shown}"))?;
        let mut frames = Frames { file: BufReader::new(file), at: 0, checksum: None };
        while let Some(entry) = frames.next_entry().with_context(|| format!("{shown}: byte {}", frames.at))? {
            changes.split_off(&entry.index);
            if entry.index > index && changes_data(&entry, &has_lease) {
                changes.insert(entry.index);
            }
        }
    }
    Ok(changes.first().copied())
}

/// The files that may have entries behind `index`, in order.
fn files_behind(folder: &Path, index: u64) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_suffix(".wal"));
        let Some((sequence, first)) = name.and_then(|name| name.split_once('-')) else { continue };
        if let (Ok(sequence), Ok(first)) = (u64::from_str_radix(sequence, 16), u64::from_str_radix(first, 16)) {
            files.insert(sequence, (first, path));
        }
    }
    ensure!(!files.is_empty(), "{} has no files of a write-ahead log", folder.display());
    let begin = files.iter().rfind(|(_, (first, _))| *first <= index).map_or(0, |(sequence, _)| *sequence);
    Ok(files.split_off(&begin).into_values().map(|(_, path)| path).collect())
}

/// The frames of one file.
struct Frames<R> {
    file: R,
    /// Where the present frame begins.
    at: u64,
    /// Of all data so far; `None` before the first record.
    checksum: Option<u32>,
}

impl<R: Read> Frames<R> {
    /// The next entry; `None` at the end.
    fn next_entry(&mut self) -> anyhow::Result<Option<WalEntry>> {
        while let Some(record) = self.next_record()? {
            if record.kind == ENTRY {
                return Ok(Some(WalEntry::decode(&*record.data).context("invalid entry")?));
            }
        }
        Ok(None)
    }

    fn next_record(&mut self) -> anyhow::Result<Option<WalRecord>> {
        let mut length = Vec::new();
        self.file.by_ref().take(8).read_to_end(&mut length)?;
        let Some(length) = length.first_chunk().map(|length| u64::from_le_bytes(*length)).filter(|length| *length > 0)
        else {
            return Ok(None);
        };

        let padding = if length >> 63 == 1 { length >> 56 & 7 } else { 0 };
        let bytes = length & ((1 << 56) - 1);
        let mut frame = Vec::new();
        // Takes memory only for what the file has.
        self.file.by_ref().take(bytes + padding).read_to_end(&mut frame)?;
        ensure!(frame.len() as u64 == bytes + padding, "truncated record: {} bytes of {bytes}", frame.len());
        frame.truncate(usize::try_from(bytes)?);

        let record = WalRecord::decode(&*frame).context("invalid record")?;
        let checksum = match (record.kind, self.checksum) {
            (CHECKSUM, _) => record.checksum,
            (_, Some(before)) => crc32c::crc32c_append(before, &record.data),
            (_, None) => bail!("the file does not begin with a checksum"),
        };
        ensure!(checksum == record.checksum, "checksum mismatch");

        self.checksum = Some(checksum);
        self.at += 8 + bytes + padding;
        Ok(Some(record))
    }
}

/// Whether an entry changes keys, leases or accounts that the database does not have yet. One that cannot be read may.
fn changes_data(entry: &WalEntry, has_lease: &impl Fn(i64) -> bool) -> bool {
    let mut rest = &*entry.data;
    // Without data, it is the first entry of a leader.
    while entry.kind == 0 && !rest.is_empty() {
        let Some((field, content)) = next_field(&mut rest) else { return true };
        let changes = match field {
            VERSION_2 if content.first().is_some_and(u8::is_ascii_uppercase) => return false,
            LEASE_GRANT => LeaseGrantRequest::decode(content).map_or(true, |request| !has_lease(request.id)),
            LEASE_REVOKE => LeaseRevokeRequest::decode(content).map_or(true, |request| has_lease(request.id)),
            _ => !HARMLESS.contains(&field),
        };
        if changes {
            return true;
        }
    }
    false
}

/// Takes a field off an encoded message: its number, and its content if that has a length.
fn next_field<'a>(rest: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let tag = decode_length_delimiter(&mut *rest).ok()?;
    let number = decode_length_delimiter(&mut *rest).ok()?;
    let content = match tag & 7 {
        0 => &[],
        2 => {
            let (content, behind) = rest.split_at_checked(number)?;
            *rest = behind;
            content
        }
        _ => return None,
    };
    Some((tag as u64 >> 3, content))
}
