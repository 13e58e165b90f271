//! Options of a continuous backup: its location, intervals and retention.

use std::path::Path;
use std::time::Duration;

use crate::{Place, Progress};

/// A continuous backup: see [`restore_archive`](crate::restore_archive).
#[derive(Clone, Debug)]
pub struct BackupOptions {
    /// The folder or URL to which this member writes its backup.
    pub place: Place,
    /// If set, a member without data bootstraps an ensemble only if this location and its subfolders hold no backup.
    pub checked_before_bootstrap: Option<Place>,
    /// How often newly committed entries are uploaded.
    pub flush_interval: Duration,
    /// Pending entries of this total size are uploaded before the flush interval ends.
    pub object_bytes: usize,
    /// A flush that takes longer is reported as a failure, until it ends.
    pub stall_timeout: Duration,
    /// How often a snapshot of the whole state is uploaded.
    pub snapshot_interval: Duration,
    /// How far back a restore can go. Objects that only older restores need are deleted. Zero keeps all objects.
    pub keep: Duration,
    /// The backup's progress, which the running member updates. Clones of the options share it.
    pub progress: Progress,
}

impl Default for BackupOptions {
    fn default() -> Self {
        BackupOptions {
            place: Place::folder(Path::new("")),
            checked_before_bootstrap: None,
            flush_interval: Duration::from_secs(5),
            object_bytes: 4 << 20,
            stall_timeout: Duration::from_secs(60),
            snapshot_interval: Duration::from_secs(86_400),
            keep: Duration::from_secs(7 * 86_400),
            progress: Progress::default(),
        }
    }
}
