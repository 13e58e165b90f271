//! Timings of this member's threads, for metrics.

use std::sync::atomic::AtomicU64;

use member::SharedHistogram;

#[derive(Debug, Default)]
pub(crate) struct Timings {
    /// Writes of the log, each with its sync.
    pub(crate) log_writes: SharedHistogram,
    /// Bytes of the written records.
    pub(crate) log_bytes: AtomicU64,
    /// Turns of the event loop: deciding, applying, publishing.
    pub(crate) turns: SharedHistogram,
    /// Saved snapshots, including pauses and verification.
    pub(crate) snapshots: SharedHistogram,
}
