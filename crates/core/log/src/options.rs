//! Options of a log, their ranges and the values derived from them.

use crate::error::OpenError;
use crate::format::{HEADER_BLOCK, RECORD_HEADER, RESERVED};

/// The settings of a log. Segments of another size than `segment_size` stay readable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Bytes of a segment file, its header included: a multiple of 4096, from 16 KiB to 1 GiB. Default 64 MiB.
    pub segment_size: u64,
    /// How many purged segments are kept for reuse; the others are removed. At least one is kept in any case, so
    /// that a purge on a full disk always helps. A log keeps more while it has more sealed segments. Default 4.
    pub spares_max: usize,
    /// The number of preallocated segments that the log uses only when the disk is full. They are kept in addition to
    /// `spares_max`. Default 0.
    pub reserve: usize,
    /// The bytes of the disk that an existing log leaves free when it opens with an incomplete reserve. This holds until
    /// [`Log::limit_files`](crate::Log::limit_files). Default 0.
    pub keep_free: u64,
    /// Seeds the record checksums of a new log; an existing log keeps its salt. Use a random number, so that a client
    /// cannot store bytes that pass for a record. Default 0.
    pub salt: u32,
    /// Refuse to create a log if there is none ([`OpenError::Lost`]): set when the member is known to have had one.
    pub must_exist: bool,
}

impl LogOptions {
    /// The least segment size, in bytes.
    pub const SEGMENT_SIZE_MIN: u64 = 16 << 10;
    /// The greatest segment size, in bytes.
    pub const SEGMENT_SIZE_MAX: u64 = 1 << 30;

    /// The longest record body that fits in an empty segment, in bytes: 67,104,616 with the default size.
    #[must_use]
    pub fn record_max(&self) -> u64 {
        self.segment_size - HEADER_BLOCK - RESERVED - RECORD_HEADER
    }

    /// The maximum number of unused segment files that a short log keeps, including the reserve.
    pub(crate) fn spares(&self) -> usize {
        self.spares_max.max(1) + self.reserve
    }

    pub(crate) fn check(&self) -> Result<(), OpenError> {
        let least = Self::SEGMENT_SIZE_MIN;
        let most = Self::SEGMENT_SIZE_MAX;
        let sound = (least..=most).contains(&self.segment_size) && self.segment_size.is_multiple_of(HEADER_BLOCK);
        if sound { Ok(()) } else { Err(OpenError::SegmentSize { value: self.segment_size, least, most }) }
    }
}

impl Default for LogOptions {
    fn default() -> Self {
        LogOptions { segment_size: 64 << 20, spares_max: 4, reserve: 0, keep_free: 0, salt: 0, must_exist: false }
    }
}
