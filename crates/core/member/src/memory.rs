//! The marks of a member's memory. The process is measured, and more gives way at each mark that it passes.
//!
//! | mark | part of the memory | beyond it |
//! |---|---|---|
//! | short | 27/32, less the buffers | history above its floors is compacted, and old states stop growing |
//! | watches | 28/32 | watches, subscriptions and open streams get only their protocol's floor |
//! | clients | 29/32 | so do connections and large messages |
//! | full | 30/32 | writes that add data are refused |
//!
//! An *old state* is a clone that a read, a snapshot or a backup still uses. It keeps the rows that writes replace.

use crate::Limits;

/// The code that runs, and the kernel's memory for the process. The measurement includes neither.
const UNMEASURED_BYTES: u64 = 32 << 20;

/// The buffers that no budget counts: those of a backup, a snapshot's transfer and the log. Old states fill the memory up
/// to the first mark, and the allocator cannot use the gaps between rows for large buffers. So that mark leaves room.
const BUFFER_BYTES: u64 = 16 << 20;

/// The marks are counted in this many parts of the memory.
const PARTS: u64 = 32;
const SHORT_PARTS: u64 = 27;
const WATCH_PARTS: u64 = 28;
const CLIENT_PARTS: u64 = 29;
const FULL_PARTS: u64 = 30;

/// A machine with less memory has no room for buffers that no budget counts.
const AMPLE_BYTES: u64 = 4 << 30;

impl Limits {
    /// The size of the process beyond which its memory is short.
    #[must_use]
    pub fn short_memory_bytes(&self) -> u64 {
        self.memory_parts(SHORT_PARTS).saturating_sub(BUFFER_BYTES.min(self.memory_parts(2)))
    }

    /// The size of the process up to which watches get more than their floors. They stop before the connections do, so
    /// that a flood of them locks no client out.
    #[must_use]
    pub fn watches_memory_bytes(&self) -> u64 {
        self.memory_parts(WATCH_PARTS)
    }

    /// The same for connections and large messages.
    #[must_use]
    pub fn clients_memory_bytes(&self) -> u64 {
        self.memory_parts(CLIENT_PARTS)
    }

    /// The size of the process beyond which the data must not grow.
    #[must_use]
    pub fn full_memory_bytes(&self) -> u64 {
        self.memory_parts(FULL_PARTS)
    }

    /// The memory that old states, and the history of one deletion, may take although memory is short.
    #[must_use]
    pub fn memory_margin_bytes(&self) -> u64 {
        self.memory_bytes.map_or(u64::MAX, |bytes| bytes / PARTS)
    }

    /// Whether connections get small buffers, and the process no huge pages.
    #[must_use]
    pub fn is_memory_tight(&self) -> bool {
        self.memory_bytes.is_some_and(|bytes| !self.is_memory_found || bytes < AMPLE_BYTES)
    }

    fn memory_parts(&self, parts: u64) -> u64 {
        self.memory_bytes.map_or(u64::MAX, |bytes| bytes.saturating_sub(UNMEASURED_BYTES) / PARTS * parts)
    }
}
