//! Errors of the log, in words that an operator can act on. Knows the log's terms, decides nothing.

use std::fmt;
use std::io;
use std::sync::Arc;

use crate::format::Fault;
use crate::record::Sequence;

/// What was asked of the storage when it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Listing the folder.
    List,
    /// Creating a file.
    Create,
    /// Opening a file.
    Open,
    /// Asking for the length of a file.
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

/// The storage refused an operation. Cheap to clone: the log keeps its first one and returns it for ever.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{operation} {file}{} failed: {source}",
    .offset.map_or_else(String::new, |offset| format!(" at offset {offset}"))
)]
pub struct StorageError {
    /// What was asked.
    pub operation: Operation,
    /// The file it was asked of; "the folder" for operations on the folder itself.
    pub file: String,
    /// Where in the file, in bytes, for what has a place.
    pub offset: Option<u64>,
    /// What the storage answered.
    pub source: Arc<io::Error>,
}

impl StorageError {
    /// Whether the storage had no space left (or a quota was reached): what passes when somebody makes room. A limit on the
    /// size of files is another thing: no room helps against that.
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

/// Why [`Log::open`](crate::Log::open) refused. It has changed nothing in the folder, except after `Failed`.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OpenError {
    /// A record that had been acknowledged cannot be read, or a segment is not what it was. The log must not be used
    /// as if it were shorter.
    #[error(
        "corrupt log file {file} at offset {offset}: {fault}{}{}",
        .sequence.map_or_else(String::new, |due| format!("; acknowledged record {due} is missing")),
        .intact.map_or_else(String::new, |next| format!("; next intact record: {next}"))
    )]
    Damaged {
        /// The segment's file name.
        file: String,
        /// Where in the file the first unreadable thing begins, in bytes.
        offset: u64,
        /// The first record that is lost, if it is known.
        sequence: Option<Sequence>,
        /// What is wrong there.
        fault: Fault,
        /// The next record whose header is intact, if any: how much is lost.
        intact: Option<Sequence>,
    },
    /// A segment between others (or known to have existed) is not in the folder.
    #[error("log file {file} is missing, between other log files or after them")]
    MissingSegment {
        /// The name the file should have.
        file: String,
    },
    /// The log was expected to exist ([`LogOptions::must_exist`](crate::LogOptions::must_exist)), and no segment is there.
    #[error("log missing: the data folder has no log files")]
    Lost,
    /// The segment was written in a format this program does not know.
    #[error("unsupported format {version} of {file} (supported: {known}): start the version that wrote it")]
    UnknownVersion {
        /// The segment's file name.
        file: String,
        /// The version it names.
        version: u32,
        /// The version this program writes and reads.
        known: u32,
    },
    /// The file has the name of a segment and is none.
    #[error("{file} is not a log file of this program: its header is invalid")]
    NotOurs {
        /// The file's name.
        file: String,
    },
    /// An option is out of its range.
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

/// Why [`Log::append`](crate::Log::append) or [`Log::purge`](crate::Log::purge) did not do it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    /// A record is longer than a segment can hold. Nothing was written; the log is as before.
    #[error(
        "record {position} of the batch is too large: {length} bytes, the limit is {limit} (segment_size = {segment_size})"
    )]
    TooLarge {
        /// Its place in the batch, from 0.
        position: usize,
        /// Its length in bytes.
        length: u64,
        /// The most a record may have, in bytes: [`LogOptions::record_max`](crate::LogOptions::record_max).
        limit: u64,
        /// The option that sets the limit.
        segment_size: u64,
    },
    /// There is no space for another segment, and no segment of the reserve is left. The log is sound and stays usable:
    /// purge something, or make room, and try again.
    #[error("disk full, and the reserve is used up ({failure}); {appended} records of the batch were appended")]
    Full {
        /// What the storage answered.
        failure: StorageError,
        /// How many records of the batch are durable nevertheless: 0 unless the batch is longer than a segment.
        appended: usize,
    },
    /// The storage failed. What the disk holds of the last batch is unknown; the log refuses all further calls with
    /// this same error.
    #[error(transparent)]
    Failed(#[from] StorageError),
}

/// There is no room on the disk for another segment: the log goes on in those of its reserve.
#[derive(Clone, Debug)]
pub struct Shortage {
    /// What the storage answered when a segment was to be made.
    pub failure: StorageError,
    /// Segments that are left to go on in.
    pub left: usize,
    /// [`LogOptions::reserve`](crate::LogOptions::reserve): how many there should be.
    pub reserve: usize,
    /// Bytes that can still be appended: in those segments, and in what is left of the one that is being written.
    pub bytes_left: u64,
}
