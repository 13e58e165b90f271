//! The on-disk format of a segment: headers, checksums and file names. Does no I/O. The [crate's head](crate) defines
//! the terms.
//!
//! All integers are little-endian. A segment:
//!
//! ```text
//! offset  bytes
//!      0  64     segment header
//!   2048  64     the segment header once more, read if the first is damaged; the rest of the block is zero
//!   4096  …      records, each at a multiple of 8
//!
//! segment header                        record header
//!      0  8  magic "CONCLAVE"               0  4  checksum of bytes 4..48
//!      8  4  format version                 4  4  length of the body
//!     12  4  checksum of all but itself     8  8  sequence
//!     16  8  generation                    16  8  highest sequence known durable when this was written
//!     24  8  size of the file              24  8  generation of the segment
//!     32  8  sequence of the first record  32  4  group
//!     40  8  oldest live generation        36  4  kind
//!     48  4  checksum of the last seal     40  4  checksum of the header before this one
//!     52  4  salt                          44  4  checksum of the body and its padding
//!     56  8  zero                          48  …  body, then zeros up to a multiple of 8
//! ```
//!
//! Every checksum is a CRC-32C. Record checksums are seeded with the salt. A header's checksum covers the checksums of
//! its body and of the previous header. So the records form a *chain*, whose last checksum covers the whole segment.

use std::fmt;

/// Bytes before the first record.
pub(crate) const HEADER_BLOCK: u64 = 4096;
/// [`HEADER_BLOCK`] as a `usize`.
pub(crate) const HEADER_BLOCK_LENGTH: usize = 4096;
/// Byte offset of the second copy of the segment header. It is in another 512-byte sector than the first.
pub(crate) const HEADER_COPY: usize = 2048;
/// The maximum length of the note in a mark, in bytes.
pub const NOTE_MAX: usize = 64;
/// Bytes of a segment header.
pub(crate) const SEGMENT_HEADER: usize = 64;
/// Bytes of a record header.
pub(crate) const RECORD_HEADER: u64 = 48;
/// [`RECORD_HEADER`] as a `usize`.
pub(crate) const RECORD_HEADER_LENGTH: usize = 48;
/// Records begin at multiples of this.
pub(crate) const ALIGNMENT: usize = 8;
/// Bytes of a purge record.
pub(crate) const PURGE_RECORD: u64 = RECORD_HEADER + 8;
/// Bytes at the end of a segment that data records leave free. They fit one purge record, so that a purge works on a
/// full disk, and a seal or a mark without a note.
pub(crate) const RESERVED: u64 = PURGE_RECORD + RECORD_HEADER;
/// The format written here, and the only one known.
pub(crate) const VERSION: u32 = 1;

const MAGIC: [u8; 8] = *b"CONCLAVE";
const GENERATION_OFFSET: usize = 24;
const DIGITS: usize = 20;

/// The type of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// A record of a user of the log.
    Data,
    /// The last record of a segment. The log continues in the next generation.
    Seal,
    /// Segments older than the generation in the body (8 bytes) are no longer part of the log.
    Purge,
    /// Proves that all records up to its sequence were durable. Its body, if any, is the user's latest note. A mark is
    /// not part of the chain, and the next batch overwrites it.
    Mark,
}

impl RecordKind {
    fn code(self) -> u32 {
        match self {
            RecordKind::Data => 1,
            RecordKind::Seal => 2,
            RecordKind::Purge => 3,
            RecordKind::Mark => 4,
        }
    }

    fn from_code(code: u32) -> Option<RecordKind> {
        [RecordKind::Data, RecordKind::Seal, RecordKind::Purge, RecordKind::Mark]
            .into_iter()
            .find(|kind| kind.code() == code)
    }
}

/// The kind of damage at an offset of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// There is no intact record header of this segment's generation.
    NoRecord,
    /// The header is intact, its body is not.
    Body,
    /// An intact record has an unexpected sequence.
    OutOfOrder {
        /// The record's sequence.
        found: u64,
    },
    /// An intact record does not carry the checksum of the previous header.
    Unchained,
    /// An intact header has impossible fields, such as a body beyond the segment's end or a purge of a future segment.
    Impossible,
    /// The segment's own header does not match its checksum.
    SegmentHeader,
    /// The segment's header is intact, but names another generation than the file does.
    Misplaced {
        /// The generation in the header.
        found: u64,
    },
    /// The file does not have the length its header names.
    Length {
        /// The file's actual length, in bytes.
        found: u64,
    },
    /// The segment does not continue the one before it.
    Unlinked,
    /// The disk cannot read a block.
    Lost {
        /// The offset of the first unreadable byte.
        from: u64,
    },
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::NoRecord => f.write_str("no valid record header"),
            Fault::Body => f.write_str("checksum mismatch of the record"),
            Fault::OutOfOrder { found } => write!(f, "found record {found} instead"),
            Fault::Unchained => f.write_str("the record does not continue the previous one"),
            Fault::Impossible => f.write_str("the record is inconsistent"),
            Fault::SegmentHeader => f.write_str("checksum mismatch of the file header"),
            Fault::Misplaced { found } => write!(f, "the file header has generation {found}, the file name another"),
            Fault::Length { found } => write!(f, "the file size is {found} bytes, its header has another size"),
            Fault::Unlinked => f.write_str("the log file does not continue the previous one"),
            Fault::Lost { from } => write!(f, "the disk cannot read from byte {from} on"),
        }
    }
}

/// Why the first bytes of a file are no segment header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderError {
    /// Another program's file.
    NotOurs,
    /// The magic bytes match, but the format version is unknown.
    Version(u32),
    /// Magic bytes and version match, but the checksum does not.
    Checksum,
}

/// The header of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// Number of the segment, from 1; the file is named by it.
    pub generation: u64,
    /// Length of the file in bytes.
    pub size: u64,
    /// Sequence of the first record. Its predecessor is the previous segment's seal. All records before that seal were
    /// durable when this header was written.
    pub first: u64,
    /// The oldest generation that was part of the log when this segment was started.
    pub oldest: u64,
    /// Checksum of the previous segment's seal; 0 in the first segment.
    pub previous: u32,
    /// The seed of the record checksums.
    pub salt: u32,
}

impl SegmentHeader {
    /// A substitute for a lost header. Generation and salt are enough to recognise a record.
    pub(crate) fn for_search(generation: u64, size: u64, salt: u32) -> SegmentHeader {
        SegmentHeader { generation, size, first: 0, oldest: 0, previous: 0, salt }
    }

    /// The highest sequence that this header proves to have been durable.
    pub(crate) fn durable(&self) -> u64 {
        self.first.saturating_sub(2)
    }

    /// Whether a salvage began a new log with this segment. After a normal roll, `oldest` is below `generation`,
    /// because the previous segment is still live.
    pub(crate) fn replaces_damaged_log(&self) -> bool {
        self.generation > 1 && self.oldest == self.generation
    }

    /// Whether the fields are in range. The upper bound keeps later increments from overflowing.
    pub(crate) fn is_possible(&self) -> bool {
        let number = 1..=u64::MAX / 2;
        let oldest = 1..=self.generation;
        number.contains(&self.generation) && number.contains(&self.first) && oldest.contains(&self.oldest)
    }

    pub(crate) fn encode(&self) -> [u8; SEGMENT_HEADER] {
        let mut bytes = [0; SEGMENT_HEADER];
        bytes[0..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.generation.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.size.to_le_bytes());
        bytes[32..40].copy_from_slice(&self.first.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.oldest.to_le_bytes());
        bytes[48..52].copy_from_slice(&self.previous.to_le_bytes());
        bytes[52..56].copy_from_slice(&self.salt.to_le_bytes());
        let checksum = segment_checksum(&bytes);
        bytes[12..16].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8; SEGMENT_HEADER]) -> Result<SegmentHeader, HeaderError> {
        if bytes[0..8] != MAGIC {
            return Err(HeaderError::NotOurs);
        }
        let version = u32_at(bytes, 8);
        if version != VERSION {
            return Err(HeaderError::Version(version));
        }
        if u32_at(bytes, 12) != segment_checksum(bytes) {
            return Err(HeaderError::Checksum);
        }
        Ok(SegmentHeader {
            generation: u64_at(bytes, 16),
            size: u64_at(bytes, 24),
            first: u64_at(bytes, 32),
            oldest: u64_at(bytes, 40),
            previous: u32_at(bytes, 48),
            salt: u32_at(bytes, 52),
        })
    }

    /// The whole block before the records, with both copies of the header.
    pub(crate) fn block(&self) -> [u8; HEADER_BLOCK_LENGTH] {
        let mut block = [0; HEADER_BLOCK_LENGTH];
        for place in [0, HEADER_COPY] {
            block[place..place + SEGMENT_HEADER].copy_from_slice(&self.encode());
        }
        block
    }

    /// The checksum of this header. The segment's first record includes it, which starts the chain.
    pub(crate) fn chain(&self) -> u32 {
        u32_at(&self.encode(), 12)
    }
}

/// The header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// The record's type.
    pub kind: RecordKind,
    /// The user's tag; 0 unless `kind` is `Data`.
    pub group: u32,
    /// The record's sequence number.
    pub sequence: u64,
    /// The highest sequence known durable when it was written.
    pub durable: u64,
    /// The generation of its segment.
    pub generation: u64,
    /// Bytes of its body, without the padding.
    pub length: u32,
    /// Checksum of the header before it.
    pub previous: u32,
    /// Checksum of its body and padding.
    pub body: u32,
}

impl RecordHeader {
    /// The encoded header, which begins with its own checksum.
    pub(crate) fn encode(&self, salt: u32) -> [u8; RECORD_HEADER_LENGTH] {
        let mut bytes = [0; RECORD_HEADER_LENGTH];
        bytes[4..8].copy_from_slice(&self.length.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.sequence.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.durable.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.generation.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.group.to_le_bytes());
        bytes[36..40].copy_from_slice(&self.kind.code().to_le_bytes());
        bytes[40..44].copy_from_slice(&self.previous.to_le_bytes());
        bytes[44..48].copy_from_slice(&self.body.to_le_bytes());
        let checksum = crc32c::crc32c_append(salt, &bytes[4..]);
        bytes[0..4].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Returns the header at `offset` and its checksum, if the header is intact and of this generation. Does not check
    /// that the body is intact or within the segment.
    pub(crate) fn decode(segment: &[u8], offset: usize, generation: u64, salt: u32) -> Option<(RecordHeader, u32)> {
        let bytes = segment.get(offset..offset.checked_add(RECORD_HEADER_LENGTH)?)?;
        // This cheap test comes first, because the scan after a torn tail tries every eighth byte.
        if u64_at(bytes, GENERATION_OFFSET) != generation {
            return None;
        }
        let checksum = u32_at(bytes, 0);
        if checksum != crc32c::crc32c_append(salt, &bytes[4..]) {
            return None;
        }
        let header = RecordHeader {
            kind: RecordKind::from_code(u32_at(bytes, 36))?,
            group: u32_at(bytes, 32),
            sequence: u64_at(bytes, 8),
            durable: u64_at(bytes, 16),
            generation,
            length: u32_at(bytes, 4),
            previous: u32_at(bytes, 40),
            body: u32_at(bytes, 44),
        };
        Some((header, checksum))
    }
}

/// The salt with which the checksum of this record header would be right. It runs CRC-32C backwards, bit by bit.
pub(crate) fn salt_of(header: &[u8; RECORD_HEADER_LENGTH]) -> u32 {
    const POLYNOMIAL: u32 = 0x82f6_3b78;
    let undo_bit = |state: u32, _| if state >> 31 == 1 { ((state ^ POLYNOMIAL) << 1) | 1 } else { state << 1 };
    !header[4..].iter().rev().fold(!u32_at(header, 0), |state, byte| (0..8).fold(state, undo_bit) ^ u32::from(*byte))
}

/// The bytes that a record takes in a segment, if its body has `length` bytes.
pub(crate) fn record_size(length: u64) -> u64 {
    RECORD_HEADER + length.next_multiple_of(ALIGNMENT as u64)
}

/// The zeros that follow a body of that length.
pub(crate) fn padding(length: usize) -> &'static [u8] {
    &[0; ALIGNMENT][..length.next_multiple_of(ALIGNMENT) - length]
}

/// The checksum of a body given in parts, its padding included.
pub(crate) fn body_checksum(salt: u32, parts: &[&[u8]]) -> u32 {
    let length = parts.iter().map(|part| part.len()).sum();
    let body = parts.iter().fold(salt, |checksum, part| crc32c::crc32c_append(checksum, part));
    crc32c::crc32c_append(body, padding(length))
}

fn segment_checksum(bytes: &[u8; SEGMENT_HEADER]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &bytes[16..])
}

pub(crate) fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(bytes[offset..offset + 4].try_into().expect("four bytes were taken"))
}

pub(crate) fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(bytes[offset..offset + 8].try_into().expect("eight bytes were taken"))
}

/// The role of a file in the log's folder, derived from its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    /// A live segment.
    Segment(u64),
    /// A segment of a damaged log. It is no part of the live log, and may hold the last copy of a record.
    Aside(u64),
    /// A purged or preallocated segment that waits for use. Its content is meaningless.
    Spare,
    /// A segment whose creation has not finished.
    Unfinished,
    /// A file that does not belong to the log.
    Other,
}

impl FileKind {
    pub(crate) fn of(name: &str) -> FileKind {
        let Some((stem, suffix)) = name.split_once('.') else {
            return FileKind::Other;
        };
        if stem.len() != DIGITS || !stem.bytes().all(|byte| byte.is_ascii_digit()) {
            return FileKind::Other;
        }
        match (suffix, stem.parse()) {
            ("segment", Ok(generation)) => FileKind::Segment(generation),
            ("aside", Ok(generation)) => FileKind::Aside(generation),
            ("spare", _) => FileKind::Spare,
            ("unfinished", _) => FileKind::Unfinished,
            _ => FileKind::Other,
        }
    }
}

/// The generation of the live segment with this file name.
#[must_use]
pub fn generation_of(name: &str) -> Option<u64> {
    match FileKind::of(name) {
        FileKind::Segment(generation) => Some(generation),
        _ => None,
    }
}

pub(crate) fn segment_name(generation: u64) -> String {
    format!("{generation:0DIGITS$}.segment")
}

pub(crate) fn aside_name(generation: u64) -> String {
    format!("{generation:0DIGITS$}.aside")
}

pub(crate) fn spare_name(generation: u64) -> String {
    format!("{generation:0DIGITS$}.spare")
}

/// The generation in the name of a preallocated spare. It counts down from `u64::MAX`, which no log reaches.
pub(crate) fn reserve_generation(number: u64) -> u64 {
    u64::MAX - number
}

pub(crate) fn unfinished_name(generation: u64) -> String {
    format!("{generation:0DIGITS$}.unfinished")
}
