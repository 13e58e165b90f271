//! Names of the folders within a member's data folder.

use std::io;
use std::path::{Path, PathBuf};

/// The folder of the log within the data folder.
pub const LOG_FOLDER: &str = "log";
/// The folder of the snapshots within the data folder.
pub const SNAPSHOT_FOLDER: &str = "snapshots";
/// The folder with the IDs of the peers' data folders.
pub const PEERS_FOLDER: &str = "peers";

/// The name prefix of a folder with the data from before a `recover-majority`. The Unix time in seconds follows.
pub const FORMER_FOLDER: &str = "before-";
/// The file in [`SNAPSHOT_FOLDER`] that keeps this member's former state, if that differed from the majority's.
pub(super) const DIVERGED_FILE: &str = "diverged.aside";

/// The staging folder of `conclave member recover-majority`.
#[must_use]
pub fn unfinished_recovery(data: &Path) -> PathBuf {
    data.join("recovered.unfinished")
}

/// The folders with the data from before each recovery, the newest last.
///
/// # Errors
/// The data folder cannot be read.
pub fn former_folders(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(data)? {
        let entry = entry?;
        let seconds = entry.file_name().to_str().and_then(|name| name.strip_prefix(FORMER_FOLDER)?.parse::<u64>().ok());
        found.extend(seconds.map(|seconds| (seconds, entry.path())));
    }
    found.sort();
    Ok(found.into_iter().map(|(_, folder)| folder).collect())
}
