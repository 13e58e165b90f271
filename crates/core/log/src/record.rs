//! Records as the user of the log reads them, and their sequence numbers.

use std::fmt;

use bytes::Bytes;

/// Number of a record: from 1, strictly increasing in the order of the log. The log uses some numbers for records of
/// its own (seals, purges), so the numbers of a user's records may have gaps; those of one batch have none unless it
/// is longer than a segment. The number of an acknowledged record is never used again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sequence(pub u64);

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A record that was found when the log was opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Whose record it is.
    pub group: u32,
    /// Its number.
    pub sequence: Sequence,
    /// Its content.
    pub bytes: Bytes,
}
