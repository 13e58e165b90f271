//! Options of a continuous backup: its folder and its intervals. It may not know how the settings are spelt in a file.

use std::path::PathBuf;
use std::time::Duration;

/// A continuous backup: see [`restore_archive`](crate::restore_archive).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupOptions {
    /// The folder.
    pub folder: PathBuf,
    /// How often what was committed meanwhile is put there.
    pub flush_interval: Duration,
    /// How often the whole state is put there.
    pub snapshot_interval: Duration,
    /// How far back every moment can be restored; what is older goes. Zero: for ever.
    pub keep: Duration,
}

impl Default for BackupOptions {
    fn default() -> Self {
        BackupOptions {
            folder: PathBuf::new(),
            flush_interval: Duration::from_secs(5),
            snapshot_interval: Duration::from_secs(86_400),
            keep: Duration::from_secs(7 * 86_400),
        }
    }
}
