//! Errors of the log, with messages that an operator can act on.

use std::fmt;
use std::io;
use std::sync::Arc;

use crate::format::Fault;
use crate::record::Sequence;

/// An operation of the storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Listing the folder.
    List,
    /// Creating a file.
    Create,
    /// Opening a file.
    Open,
    /// Getting the length of a file.
    Measure,
    /// Reserving space for a file.
    Allocate,
    /// Reading from a file.
    Read,
    /// Writing to a file.
    Write,
    /// Making the content of a file durable.
    Sync,
    /// Renaming a file.
    Rename,
    /// Removing a file.
    Remove,
    /// Making the names in the folder durable.
    SyncFolder,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Operation::List => "listing",
            Operation::Create => "creating",
            Operation::Open => "opening",
            Operation::Measure => "measuring",
            Operation::Allocate => "reserving space for",
            Operation::Read => "reading",
            Operation::Write => "writing",
            Operation::Sync => "syncing",
            Operation::Rename => "renaming",
            Operation::Remove => "removing",
            Operation::SyncFolder => "syncing the names in",
        })
    }
}

/// A storage operation failed. Cloning is cheap, because the log returns its first failure from every later call.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{operation} {file}{} failed: {source}",
    .offset.map_or_else(String::new, |offset| format!(" at offset {offset}"))
)]
pub struct StorageError {
    /// The operation that failed.
    pub operation: Operation,
    /// The file name, or "the folder" for an operation on the folder itself.
    pub file: String,
    /// The byte offset of a read or a write.
    pub offset: Option<u64>,
    /// The underlying I/O error.
    pub source: Arc<io::Error>,
}

impl StorageError {
    /// Whether the disk is full or a quota is reached. A file size limit does not count: freeing space does not lift
    /// it.
    #[must_use]
    pub fn is_full(&self) -> bool {
        is_full(&self.source)
    }
}

/// Whether an error says that there is no space left (or that a quota was reached).
#[must_use]
pub fn is_full(error: &io::Error) -> bool {
    [io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded].contains(&error.kind())
}

/// An error of [`Log::open`](crate::Log::open). The folder is unchanged, except after `Failed`.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OpenError {
    /// An acknowledged record or a segment is corrupt. Truncating the log there would lose acknowledged records.
    #[error(
        "corrupt log file {file} at offset {offset}: {fault}{}{}",
        .sequence.map_or_else(String::new, |due| format!("; acknowledged record {due} is missing")),
        .intact.map_or_else(String::new, |next| format!("; next intact record: {next}"))
    )]
    Damaged {
        /// The segment's file name.
        file: String,
        /// The byte offset at which the damage begins.
        offset: u64,
        /// The first record that is lost, if it is known.
        sequence: Option<Sequence>,
        /// The kind of damage.
        fault: Fault,
        /// The next record with an intact header, if any. It shows the extent of the loss.
        intact: Option<Sequence>,
    },
    /// A segment between others (or known to have existed) is not in the folder.
    #[error("log file {file} is missing, between other log files or after them")]
    MissingSegment {
        /// The name the file should have.
        file: String,
    },
    /// The log was expected to exist ([`LogOptions::must_exist`](crate::LogOptions::must_exist)), and no segment is
    /// there.
    #[error("log missing: the data folder has no log files")]
    Lost,
    /// The segment was written in a format this program does not know.
    #[error("unsupported format {version} of {file} (supported: {known}): start the version that wrote it")]
    UnknownVersion {
        /// The segment's file name.
        file: String,
        /// The format version in the segment's header.
        version: u32,
        /// The version this program writes and reads.
        known: u32,
    },
    /// The file has the name of a segment, but lacks the magic bytes.
    #[error("{file} is not a log file of this program: its header is invalid")]
    NotOurs {
        /// The file's name.
        file: String,
    },
    /// [`LogOptions::segment_size`](crate::LogOptions::segment_size) is out of range, or not a multiple of 4096.
    #[error("invalid segment_size {value}: must be a multiple of 4096 between {least} and {most}")]
    SegmentSize {
        /// The value given, in bytes.
        value: u64,
        /// The least allowed, in bytes.
        least: u64,
        /// The greatest allowed, in bytes.
        most: u64,
    },
    /// The storage failed.
    #[error(transparent)]
    Failed(#[from] StorageError),
}

/// An error of [`Log::append`](crate::Log::append) or [`Log::purge`](crate::Log::purge).
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    /// A record is longer than a segment can hold. Nothing was written; the log is as before.
    #[error(
        "record {position} of the batch is too large: {length} bytes, the limit is {limit} (segment_size = {segment_size})"
    )]
    TooLarge {
        /// The record's index in the batch, from 0.
        position: usize,
        /// Its length in bytes.
        length: u64,
        /// The maximum length of a record, in bytes: [`LogOptions::record_max`](crate::LogOptions::record_max).
        limit: u64,
        /// The option that sets the limit.
        segment_size: u64,
    },
    /// The disk has no space for another segment, and the preallocated reserve segments are used up. The log stays
    /// usable: purge it or free disk space, then retry.
    #[error("disk full, and the reserve is used up ({failure}); {appended} records of the batch were appended")]
    Full {
        /// The error from creating the segment.
        failure: StorageError,
        /// How many records of the batch are durable nevertheless: 0 unless the batch is longer than a segment.
        appended: usize,
    },
    /// The storage failed, and any part of the last batch may be on disk. Every later call returns the same error.
    #[error(transparent)]
    Failed(#[from] StorageError),
}

/// The disk has no space for another segment, so the log uses the preallocated segments of its reserve.
#[derive(Clone, Debug)]
pub struct Shortage {
    /// The error from creating the segment.
    pub failure: StorageError,
    /// The number of spare segments that are left.
    pub left: usize,
    /// The configured number: [`LogOptions::reserve`](crate::LogOptions::reserve).
    pub reserve: usize,
    /// Bytes that still fit in the spare segments and the active segment.
    pub bytes_left: u64,
}
