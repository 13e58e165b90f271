//! Options of a continuous backup: its place and its intervals. It may not know how the settings are spelt in a file.

use std::path::Path;
use std::time::Duration;

use crate::{Place, Progress};

/// A continuous backup: see [`restore_archive`](crate::restore_archive).
#[derive(Clone, Debug)]
pub struct BackupOptions {
    /// Where this member writes.
    pub place: Place,
    /// An empty member bootstraps no ensemble until it knows that this place and its folders hold no backup.
    pub checked_before_bootstrap: Option<Place>,
    /// How often what was committed meanwhile is put there.
    pub flush_interval: Duration,
    /// How often the whole state is put there.
    pub snapshot_interval: Duration,
    /// How far back every moment can be restored; what is older goes. Zero: for ever.
    pub keep: Duration,
    /// The running member sets it. Clones of the options share it.
    pub progress: Progress,
}

impl Default for BackupOptions {
    fn default() -> Self {
        BackupOptions {
            place: Place::folder(Path::new("")),
            checked_before_bootstrap: None,
            flush_interval: Duration::from_secs(5),
            snapshot_interval: Duration::from_secs(86_400),
            keep: Duration::from_secs(7 * 86_400),
            progress: Progress::default(),
        }
    }
}
