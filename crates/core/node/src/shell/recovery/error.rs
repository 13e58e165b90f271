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
    /// The log was set aside for one that has not taken its place.
    #[error(
        "data folder {}: `conclave member recover-majority` was interrupted. Run it again",
        folder.display()
    )]
    HalfFounded {
        /// The folder.
        folder: PathBuf,
    },
    /// The folder is somebody else's, or its log cannot be read.
    #[error("data folder {}: {source}", folder.display())]
    Log {
        /// The folder.
        folder: PathBuf,
        /// What is wrong.
        source: Box<IdentityError>,
    },
    /// Something that was acknowledged cannot be read, and cannot be fetched from peers either.
    #[error("data folder {}: {damage}. Nothing was changed. {advice}", folder.display())]
    Damaged {
        /// The folder.
        folder: PathBuf,
        /// What is wrong, with file and offset.
        damage: String,
        /// Why this member does not heal it, and what to do.
        advice: &'static str,
    },
    /// The snapshots cannot be read.
    #[error("snapshot folder {}: {source}", folder.display())]
    Snapshots {
        /// The folder.
        folder: PathBuf,
        /// What is wrong.
        source: io::Error,
    },
    /// A snapshot without which the log is of no use may be whole, but cannot be read.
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
        /// Why it cannot be read.
        problem: String,
        /// What to do.
        advice: &'static str,
    },
    /// What is known of the peers cannot be read.
    #[error("peers folder {}: {source}", folder.display())]
    Peers {
        /// The folder.
        folder: PathBuf,
        /// What is wrong.
        source: io::Error,
    },
    /// A record is whole, but says what no version up to this one writes.
    #[error("data folder {}: unsupported log record {sequence}: {why}", folder.display())]
    Record {
        /// The folder.
        folder: PathBuf,
        /// Which record.
        sequence: u64,
        /// What is wrong with it.
        why: String,
    },
}

/// Refuses a snapshot that was copied from another history. The log would be purged in its favour.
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

pub(super) fn not_understood(folder: &Path, sequence: Sequence, why: String) -> RecoveryError {
    RecoveryError::Record { folder: folder.to_owned(), sequence: sequence.0, why }
}
