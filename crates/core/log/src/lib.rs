//! The write-ahead log of one member: a durable sequence of opaque records.
//!
//! # The problem
//!
//! Raft is safe only if a member keeps every vote and entry that it has acknowledged. But a crash tears and reorders
//! unsynced writes, a disk corrupts synced ones, and a reused file still holds old records. After a restart, the log
//! must distinguish these cases from the bytes alone.
//!
//! # The rules
//!
//! - **An acknowledged record is durable.** [`Log::append`] returns after one vectored write and one data sync.
//!   [`Log::open`] finds all acknowledged records in order, or fails with the file and the offset of the damage.
//! - **No record is invented.** Stale and torn bytes are never read as a record. Recovery erases a truncated tail
//!   before the log opens, so those records cannot reappear.
//! - **The first failure is final.** After a failed write or sync, the disk's content is unknown. Every later call
//!   returns that first error.
//! - **A full disk is not such a failure.** Segments are preallocated, so only creating one can find the disk full. The
//!   log then uses its [reserve](LogOptions::reserve) and reports a [shortage](Log::shortage). Once the reserve is used
//!   up, appends return [`AppendError::Full`] until there is space.
//!
//! # Terms
//!
//! | term | meaning |
//! |---|---|
//! | segment | A file of fixed size: a header block of 4 KiB, then records. `format.rs` has the layout. |
//! | live | Part of the log: neither purged nor set aside by a salvage. |
//! | generation | The number of a segment, from 1. The live segments have contiguous generations. |
//! | sequence | The number of a record, from 1. It is not a Raft index. |
//! | chain | The records of a segment, each with the checksum of the previous header. |
//! | roll, seal | A roll starts the next segment, and ends the old one with a seal record. |
//! | purge, spare | A purge drops the oldest segments. Their files are kept for reuse, as spares. |
//! | reserve | Preallocated spares that the log uses only during a *shortage*, when the disk is full. |
//! | mark | A header after the last record, written after each sync. It proves that the sync returned. |
//! | note | A few bytes that the caller stores in the mark. They can survive the loss of the last records. |
//! | salvage | Reading the intact records of a damaged log, and starting a new log. |
//! | salt | A secret random seed of the record checksums. |
//!
//! Each record header carries four safeguards:
//!
//! 1. Salted checksums of header and body, so that a client's value cannot pass for a record.
//! 2. The generation, so that the old records in a reused file are ignored.
//! 3. The sequence and the previous checksum, so that a lost or misdirected write breaks the chain.
//! 4. The highest sequence that was durable at the time, so that later records prove earlier ones acknowledged.
//!
//! # Example
//!
//! The user appends the batch 1, 2 and then the batch 3, 4. The second batch overwrites the mark of the first.
//!
//! ```text
//! after the first sync:   [1 durable=0] [2 durable=0] [mark durable=2]
//! after the second sync:  [1 durable=0] [2 durable=0] [3 durable=2] [4 durable=2] [mark durable=4]
//! ```
//!
//! Suppose that record 3 fails its checksum at the next start. If the mark is there, record 3 was acknowledged, and
//! opening fails with [`OpenError::Damaged`]. Without the mark, the batch counts as torn, and the log is truncated
//! after record 2. `tail.rs` has the full rule and its limits.
//!
//! # Caveats
//!
//! - A batch is not atomic: a crash may keep a prefix of an unacknowledged batch.
//! - Streaming readers hold one whole record in memory at a time.
//! - On a copy-on-write file system, a write can find the disk full despite preallocation. That failure is final.
//! - This crate detects damaged records, but repairing them needs peers. A [`salvage`](mod@salvage) reads the intact
//!   records and starts a new log. The old files are set [`aside`].
//! - A damaged segment header is rewritten from its copy, and reported in [`RecoveryReport::repaired_headers`].
//!
//! This crate must not depend on Raft, the meaning of a record, threads or time.

pub mod aside;
mod batch;
mod clean_stop;
mod disk;
mod error;
mod folder;
mod format;
pub mod identity;
pub mod inspect;

mod load;
mod log;
pub mod memory;
mod options;
mod reading;
mod record;
mod recovery;
pub mod replace;
pub mod salvage;
pub mod scrub;
mod segment;
pub mod sites;
mod space;
mod unreadable;

mod storage;
mod tail;
#[cfg(test)]
mod tests;
mod walk;
mod window;
mod zeros;

pub use batch::Append;
pub use error::{AppendError, OpenError, Operation, Shortage, StorageError, is_full};
pub use folder::{Folder, FolderError};
pub use format::{Fault, NOTE_MAX, RecordHeader, RecordKind, SegmentHeader, generation_of};
pub use identity::open_identity;
pub use log::{Log, LogStatus};
pub use options::LogOptions;
pub use reading::{Place, read_records};
pub use record::{Record, Sequence};
pub use recovery::{Cut, NotOpened, Opened, RecoveryReport, verify};
pub use salvage::{Salvage, salvage};
pub use sites::crash_site;
pub use storage::Storage;
