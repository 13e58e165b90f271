//! Records as the user of the log reads them, and their sequence numbers.
//!
//! The [crate's head](crate) defines the terms seal and purge.

use std::fmt;

use bytes::Bytes;

/// The number of a record: from 1, and strictly increasing in log order. Seals and purges take numbers too, so data
/// records may have gaps. The records of one append have no gap, unless they span several segment files. The number of
/// an acknowledged record is never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sequence(pub u64);

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A data record that was read from the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// A number that the caller chose when it appended the record. The log only stores it.
    pub group: u32,
    /// The record's sequence number.
    pub sequence: Sequence,
    /// Its content.
    pub bytes: Bytes,
}
