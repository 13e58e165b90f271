//! The continuous backup, which can restore the state at any revision or time.
//!
//! # The problem
//!
//! Replication does not help if all disks are lost, or if a client deletes data by mistake. A periodic snapshot loses
//! every write since it was taken. And the backup's store may be slow or down, which must not delay clients.
//!
//! # The rule
//!
//! Each member writes its own *archive*: a set of named objects in an [`ObjectStore`], such as a folder or a bucket. It
//! writes a snapshot, also called a *full copy*, at long intervals, and the committed entries every few seconds. A
//! restore loads the newest snapshot at or before its target, and replays the entries up to the target.
//!
//! **An entry counts as backed up only if the archive has a snapshot and all entries from there up to it.** The member
//! never waits for the store. If it purges entries before they are archived, a new snapshot ends the gap. A restore
//! into a gap fails, instead of returning an older state.
//!
//! # Example
//!
//! ```text
//! snapshot at 100, entries 101-140, entries 141-170, (gap), snapshot at 300, entries 301-320
//! ```
//!
//! The state at entry 150 is the first snapshot plus the entries 101 to 150. The newest state is the second snapshot
//! plus 301 to 320. A restore to entry 200 fails, and names the nearest restore points: 170 and 300.
//!
//! # Objects
//!
//! | object | content |
//! |---|---|
//! | `E-I-R-T.snapshot` | the state after entry I, at revision R and leader time T, as `conclave snapshot` saves it |
//! | `E-F-L.entries` | entries F to L |
//! | `newest` | the names of the newest object of each kind; the only object that changes |
//! | `keys-K` | empty; K is the checksum of the keys for which the newest snapshot is encrypted |
//!
//! E is the ensemble's ID in 16 hexadecimal digits. I, R, T, F and L have 20 decimal digits. An `entries` object holds
//! `CENT`, the format (1 byte), the previous entry's index (8 bytes), and the entries as in a log record. It ends with
//! a CRC-32C of all these (4 bytes).
//!
//! Only `object_store` and `place` may access the file system, and only `worker` may read a clock.

mod ensembles;
mod entries;
mod expiry;
mod guard;
mod lag;
mod listing;
mod newest;
mod object_store;
mod outline;
mod place;
mod points;
mod read_ahead;
mod restore;
mod spans;
mod worker;
mod writer;

use std::io::{self, Read};

use bytes::Bytes;
use raft::Entry;

pub use self::lag::Progress;
pub use self::object_store::{FolderStore, ObjectStore};
pub use self::place::Place;
pub use self::points::{RestorePoint, Until};
pub use self::restore::{ArchiveSnapshot, RestoreError, Restored, restore, states};
pub use self::spans::{ArchiveSpan, ArchiveSpans, spans};
pub(crate) use self::worker::ArchiveWorker;
use member::codec::{Reader, Writer};
use node::Batch;

const MAGIC: &[u8; 4] = b"CENT";
const FORMAT: u8 = 1;
/// The longest `entries` object that is read, in bytes.
const ENTRIES_BYTES_MAX: u64 = 1 << 30;
/// The first bytes of a file that the tool `age` has encrypted.
pub const AGE_HEADER: &[u8] = b"age-encryption.org/";
const UNPOISONED: &str = "no thread of the backup panics";

/// A parsed object name. Snapshots sort before entries, and each kind sorts by ensemble and then by log index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Object {
    Snapshot { ensemble: u64, index: u64, revision: u64, time_milliseconds: u64 },
    Entries { ensemble: u64, first: u64, last: u64 },
}

impl Object {
    pub(crate) fn name(self) -> String {
        match self {
            Object::Snapshot { ensemble, index, revision, time_milliseconds } => {
                format!("{ensemble:016x}-{index:020}-{revision:020}-{time_milliseconds:020}.snapshot")
            }
            Object::Entries { ensemble, first, last } => format!("{ensemble:016x}-{first:020}-{last:020}.entries"),
        }
    }

    fn ensemble(self) -> u64 {
        let (Object::Snapshot { ensemble, .. } | Object::Entries { ensemble, .. }) = self;
        ensemble
    }

    /// The index of the last entry that the object covers.
    fn last(self) -> u64 {
        let (Object::Snapshot { index: last, .. } | Object::Entries { last, .. }) = self;
        last
    }

    /// Whether the object belongs to the ensemble `of`, and covers an index after `entry`.
    fn extends_past(self, of: u64, entry: u64) -> bool {
        self.ensemble() == of && self.last() > entry
    }

    /// Returns `None` unless the name is that of a snapshot or of entries.
    pub(crate) fn parse(name: &str) -> Option<Object> {
        let (numbers, kind) = name.split_once('.')?;
        let mut numbers = numbers.split('-');
        let ensemble = u64::from_str_radix(numbers.next()?, 16).ok()?;
        let mut number = || numbers.next()?.parse::<u64>().ok();
        let object = match kind {
            "snapshot" => {
                let index = number()?;
                let revision = number()?;
                let time_milliseconds = number()?;
                Object::Snapshot { ensemble, index, revision, time_milliseconds }
            }
            "entries" => Object::Entries { ensemble, first: number()?, last: number()? },
            _ => return None,
        };
        // Accept only the canonical spelling.
        (object.name() == name).then_some(object)
    }
}

/// Whether an ensemble at `revision` may have been restored from one at the revision `origin`. A restore raises the
/// revision by at least a billion. Half of that suffices here, because the origin may have advanced too.
fn may_descend(revision: u64, origin: u64) -> bool {
    // An origin that was itself restored is near the clock's revision, which no jump passes.
    if origin >= crate::REVISIONS_AHEAD {
        return revision > origin;
    }

    revision.saturating_sub(origin) >= 500_000_000
}

/// A failure that concerns one object.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {cause}")]
struct ObjectError {
    name: String,
    cause: String,
}

impl ObjectError {
    fn new(name: &str, cause: &impl std::fmt::Display) -> ObjectError {
        ObjectError { name: name.to_owned(), cause: cause.to_string() }
    }
}

/// An error whose text begins with the object's name.
fn named(name: &str, problem: &impl std::fmt::Display) -> io::Error {
    io::Error::other(ObjectError::new(name, problem))
}

/// Opens an object, and rejects one that is still encrypted. An error names the object and keeps its `ErrorKind`.
fn open<'s>(store: &'s mut dyn ObjectStore, name: &str) -> io::Result<impl Read + use<'s>> {
    let failed = |problem: io::Error| io::Error::new(problem.kind(), ObjectError::new(name, &problem));
    let mut source = store.open(name).map_err(failed)?;
    let mut head = Vec::new();
    source.by_ref().take(AGE_HEADER.len() as u64).read_to_end(&mut head).map_err(failed)?;
    if head == AGE_HEADER {
        return Err(named(name, &"it is encrypted. Give the secret key by --identity FILE"));
    }
    Ok(io::Cursor::new(head).chain(source))
}

fn encode_entries(previous: u64, entries: &[Entry<Batch>]) -> Bytes {
    let mut writer = Writer::default();
    MAGIC.iter().for_each(|&byte| writer.u8(byte));
    writer.u8(FORMAT);
    writer.u64(previous);
    writer.entries(entries);
    let mut parts = writer.finish();
    let checksum = parts.iter().fold(0, |checksum, part| crc32c::crc32c_append(checksum, part));
    parts.push(Bytes::copy_from_slice(&checksum.to_le_bytes()));
    parts.concat().into()
}

/// Decodes an `entries` object. Returns the index before its first entry, and the entries.
fn decode_entries(mut bytes: Bytes) -> io::Result<(u64, Vec<Entry<Batch>>)> {
    let damaged = |reason| io::Error::other(format!("corrupt list of entries: {reason}"));
    let content = bytes.len().checked_sub(4).ok_or_else(|| damaged("it is too short"))?;
    let checksum = bytes.split_off(content);
    if checksum[..] != crc32c::crc32c(&bytes).to_le_bytes() {
        return Err(damaged("checksum mismatch"));
    }
    let mut reader = Reader::new(bytes);
    let magic = reader.take(MAGIC.len()).filter(|magic| magic[..] == MAGIC[..]);
    magic.and_then(|_| reader.u8()).filter(|&format| format == FORMAT).ok_or_else(|| damaged("unknown format"))?;
    let read = reader.u64().and_then(|previous| Some((previous, reader.entries()?.to_vec())));
    read.and_then(|read| reader.end(read)).ok_or_else(|| damaged("unsupported content"))
}

#[cfg(test)]
mod tests;
