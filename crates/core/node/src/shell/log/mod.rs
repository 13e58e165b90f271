//! Raft's log on disk. The crate `log` stores opaque *records* in *segment* files, and these modules map entries to
//! them.
//!
//! - The *ballot* is Raft's term and vote.
//! - The *base* is the entry after which the log begins. A snapshot covers it, so older segments can be *purged*.
//! - The *end note* follows the last record. It holds the ballot, the last entry and the newest commit.
//! - A segment's *generation* is its number, and a `Place` is the position of a record.
//! - A repair *sets aside* the segments of a damaged log. Acknowledged entries are *missing* until the new log has
//!   them.
//!
//! These modules must not know the meaning of entries, or the peers.

pub(super) mod applied;
mod collector;
pub(super) mod intact_entries;
pub(super) mod layout;
pub(super) mod reader;
pub(super) mod writer;
