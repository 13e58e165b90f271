//! Continuous backup: the state of some moment, and every entry that was committed since, in files that are written once and
//! never changed. From them the state of any later moment is made again.
//!
//! | object | what it holds |
//! |---|---|
//! | `E-I-R-T.snapshot` | the state behind entry I: revision R, the leader's time T; a backup as `conclave snapshot` knows it |
//! | `E-F-L.entries` | entries F to L |
//! | `newest` | the names of the newest of both kinds; the only object that changes |
//! | `keys-K` | nothing: the newest snapshot is encrypted for the keys with the checksum K |
//!
//! E is the ensemble's number (16 hexadecimal digits), the others have 20 decimal digits. An `entries` object: `CENT`, format
//! (1), index of the entry before (8), the entries as a record of the log has them, CRC-32C of all so far (4).
//!
//! It may not know where objects lie: that is an [`ObjectStore`].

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
pub use self::restore::{ArchiveState, RestoreError, Restored, restore, states};
pub use self::spans::{ArchiveSpan, ArchiveSpans, spans};
pub(crate) use self::worker::ArchiveWorker;
use member::codec::{Reader, Writer};
use node::Batch;

const MAGIC: &[u8; 4] = b"CENT";
const FORMAT: u8 = 1;
/// The longest `entries` object that is read.
const ENTRIES_BYTES_MAX: u64 = 1 << 30;
/// The first bytes of a file that age has encrypted.
pub const AGE_HEADER: &[u8] = b"age-encryption.org/";
const UNPOISONED: &str = "no thread of the backup panics";

/// The name of an object, understood. Sorts by ensemble, then by place in the log.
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

    /// The last entry that it holds.
    fn last(self) -> u64 {
        let (Object::Snapshot { index: last, .. } | Object::Entries { last, .. }) = self;
        last
    }

    /// Whether it is of this ensemble, and of a later moment than this entry.
    fn goes_on_behind(self, of: u64, entry: u64) -> bool {
        self.ensemble() == of && self.last() > entry
    }

    /// `None` for what is no object of an archive.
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
        // There is one way to write a name.
        (object.name() == name).then_some(object)
    }
}

/// Whether an ensemble at `revision` may be a restore of one at `origin`. A restore jumps by twice this or more.
fn may_descend(revision: u64, origin: u64) -> bool {
    revision.saturating_sub(origin) >= 500_000_000
}

fn named(name: &str, problem: &impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("{name}: {problem}"))
}

/// Opens an object. An error has its name, and keeps its kind.
fn open<'s>(store: &'s mut dyn ObjectStore, name: &str) -> io::Result<impl Read + use<'s>> {
    let failed = |problem: io::Error| io::Error::new(problem.kind(), format!("{name}: {problem}"));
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

/// The index of the entry before, and the entries.
fn decode_entries(mut bytes: Bytes) -> io::Result<(u64, Vec<Entry<Batch>>)> {
    let damaged = |what| io::Error::other(format!("corrupt list of entries: {what}"));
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
