//! Errors of recovery, and the check that a snapshot and the log have the same history.

use std::io;
use std::path::{Path, PathBuf};

use log::Sequence;
use log::identity::IdentityError;
use raft::{LogId, SnapshotMeta};

use crate::shell::data_folder::SNAPSHOT_FOLDER;

/// Why a data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The folder cannot be opened.
    #[error(transparent)]
    Folder(#[from] log::FolderError),
    /// `recover-majority` has moved the old log away, but has not installed the new one.
    #[error(
        "data folder {}: `conclave member recover-majority` was interrupted. Run it again",
        folder.display()
    )]
    HalfFounded {
        /// The folder.
        folder: PathBuf,
    },
    /// The folder belongs to another member, or its log cannot be read.
    #[error("data folder {}: {source}", folder.display())]
    Log {
        /// The folder.
        folder: PathBuf,
        /// The cause.
        source: Box<IdentityError>,
    },
    /// Acknowledged data cannot be read, and cannot be fetched from peers either.
    #[error("data folder {}: {damage}. Nothing was changed. {advice}", folder.display())]
    Damaged {
        /// The folder.
        folder: PathBuf,
        /// A description of the damage, with file and offset.
        damage: String,
        /// The reason why the member cannot repair the damage, and the operator's next step.
        advice: &'static str,
    },
    /// The snapshots cannot be read.
    #[error("snapshot folder {}: {source}", folder.display())]
    Snapshots {
        /// The folder.
        folder: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A snapshot that the log needs cannot be read, but may be intact.
    #[error(
        "snapshot folder {}: cannot read snapshot {file}: {problem}. Nothing was changed, because the file may be intact. \
         {advice}",
        folder.display()
    )]
    Unread {
        /// The folder.
        folder: PathBuf,
        /// The snapshot.
        file: String,
        /// The error of the read.
        problem: String,
        /// The operator's next step.
        advice: &'static str,
    },
    /// The IDs of the peers' data folders cannot be read.
    #[error("peers folder {}: {source}", folder.display())]
    Peers {
        /// The folder.
        folder: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A record has a valid checksum, but this version does not support its content.
    #[error("data folder {}: unsupported log record {sequence}: {reason}", folder.display())]
    Record {
        /// The folder.
        folder: PathBuf,
        /// The record's sequence number.
        sequence: u64,
        /// The cause.
        reason: String,
    },
}

/// Refuses a snapshot that was copied from elsewhere, and whose term contradicts the committed log. Loading it would
/// discard committed entries.
pub(super) fn check_history(
    data: &Path,
    snapshot: Option<&SnapshotMeta>,
    committed: LogId,
) -> Result<(), RecoveryError> {
    let contradicts = |last: &LogId| last.index >= committed.index && last.term < committed.term;
    let Some(last) = snapshot.map(|meta| meta.last).filter(contradicts) else { return Ok(()) };
    Err(RecoveryError::Damaged {
        folder: data.join(SNAPSHOT_FOLDER),
        damage: format!(
            "the snapshot of entry {last} is of another history than the log, which has committed {committed}"
        ),
        advice: "Move that snapshot out of the folder",
    })
}

pub(super) fn not_understood(folder: &Path, sequence: Sequence, reason: String) -> RecoveryError {
    RecoveryError::Record { folder: folder.to_owned(), sequence: sequence.0, reason }
}
