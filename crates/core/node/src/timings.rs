//! Timings of this member's threads. Only for people to read.

use std::sync::atomic::AtomicU64;

use member::SharedHistogram;

/// What this member's threads take their time for.
#[derive(Debug, Default)]
pub(crate) struct Timings {
    /// Writes of the log, each with its sync.
    pub(crate) log_writes: SharedHistogram,
    /// Bytes of the records in them.
    pub(crate) log_bytes: AtomicU64,
    /// Turns of the core thread: deciding, applying, publishing.
    pub(crate) turns: SharedHistogram,
    /// Snapshots that were written, each with its rests and its second reading.
    pub(crate) snapshots: SharedHistogram,
}
