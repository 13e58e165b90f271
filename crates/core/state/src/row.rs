//! One version of one record: a single shared allocation holding a small header and the value.
//!
//! The header is decoded in place, by arithmetic on two bytes:
//!
//! ```text
//! byte 0    low half: width of `created`          high half: width of `modified - created`
//! byte 1    low half: width of `version - 1`      high half: width of `lease`
//! then      the four numbers, little-endian, in exactly these widths (0 to 8 bytes; zero takes none)
//! then      the value, to the end
//! ```
//!
//! So a new row without a lease, at a revision below 2^24, has a header of at most five bytes, plus the header of
//! [`Shared`]. Every row has exactly one encoding, which the running hash relies on.
//!
//! A row is immutable, and does not contain its key or table.

use std::fmt;
use std::iter;

use bytes::Bytes;

use crate::lease::LeaseId;
use crate::tree::{Shared, Value};

/// Values up to this length are copied into a reply: one allocation either way, and the copy frees the row earlier.
const COPIED_VALUE_BYTES: usize = 256;

/// The two bytes that say how wide the four numbers are.
const SHAPE_BYTES: usize = 2;

/// The cache lines to prefetch when a row is found. They cover a row with a value of 100 bytes.
const FETCHED_LINES: usize = 3;

/// One version of one record. A clone only increments a reference count.
#[derive(Clone, PartialEq, Eq)]
pub struct Row(Shared);

/// The numbers of a row's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    /// The revision that created the key; at least 1.
    pub(crate) created: u64,
    /// Revision of this version; never below `created`.
    pub(crate) modified: u64,
    /// The number of puts since the key was created; at least 1.
    pub(crate) version: u64,
    /// The lease this row is attached to, or [`LeaseId::NONE`].
    pub(crate) lease: LeaseId,
}

impl Value for Row {
    fn touch(&self) -> usize {
        self.0.touch()
    }

    #[inline]
    fn fetch(&self) {
        self.0.fetch_lines(FETCHED_LINES);
    }

    #[inline]
    fn bytes_read(&self) -> usize {
        self.encoded().len()
    }
}

impl Row {
    /// Encodes a row. The value is the concatenation of `parts`.
    pub(crate) fn build(header: Header, parts: &[&[u8]]) -> Row {
        assert!(header.version >= 1, "a row's first version is 1");
        assert!(header.created <= header.modified, "a row cannot be older than its key");
        let numbers =
            [header.created, header.modified - header.created, header.version - 1, header.lease.0.cast_unsigned()];
        let widths = numbers.map(width);
        let mut head = [0; SHAPE_BYTES + 4 * size_of::<u64>()];
        head[0] = shape(widths[0], widths[1]);
        head[1] = shape(widths[2], widths[3]);
        let mut end = SHAPE_BYTES;
        for (number, width) in numbers.into_iter().zip(widths) {
            // Copying all eight bytes avoids a call of `memcpy`. The next number overwrites the excess.
            head[end..end + size_of::<u64>()].copy_from_slice(&number.to_le_bytes());
            end += width;
        }
        Row(Shared::concat(iter::once(&head[..end]).chain(parts.iter().copied())))
    }

    /// Decodes the bytes of [`Row::encoded`]. Returns `None` if they are not canonical, or the next put could overflow
    /// the version.
    pub fn from_encoded(bytes: &[u8]) -> Option<Row> {
        let &[first, second, ..] = bytes else {
            return None;
        };
        let widths = [first & 15, first >> 4, second & 15, second >> 4].map(usize::from);
        if widths.iter().any(|&width| width > 8) || bytes.len() < SHAPE_BYTES + widths.iter().sum::<usize>() {
            return None;
        }
        let row = Row(Shared::from(bytes));
        let [created, age, earlier, _] = row.numbers();
        let shortest = row.numbers().map(width) == widths;
        let in_range = created >= 1 && created.checked_add(age).is_some() && earlier < u64::MAX - 1;
        (shortest && in_range).then_some(row)
    }

    /// The revision that created the key. A put after a deletion creates the key again.
    #[inline]
    pub fn created(&self) -> u64 {
        self.number(0)
    }

    /// Revision of this version.
    #[inline]
    pub fn modified(&self) -> u64 {
        self.number(0) + self.number(1)
    }

    /// The number of puts since the key was created: 1 at creation.
    #[inline]
    pub fn version(&self) -> u64 {
        self.number(2) + 1
    }

    /// The lease this row is attached to, or [`LeaseId::NONE`].
    #[inline]
    pub fn lease(&self) -> LeaseId {
        LeaseId(self.number(3).cast_signed())
    }

    /// The value.
    #[inline]
    pub fn value(&self) -> &[u8] {
        &self.0[self.value_start()..]
    }

    /// The value as an owned buffer. Long values share this row's memory, and short ones are copied. Both cost one
    /// small allocation, but a copy does not keep the row alive.
    pub fn value_bytes(&self) -> Bytes {
        let start = self.value_start();
        if self.0.len() - start <= COPIED_VALUE_BYTES {
            return Bytes::copy_from_slice(&self.0[start..]);
        }
        Bytes::from_owner(self.clone()).slice(start..)
    }

    /// The header and the value, as snapshots store them and the running hash covers them.
    #[inline]
    pub fn encoded(&self) -> &[u8] {
        &self.0
    }

    /// A row with the same numbers and an empty value.
    #[must_use]
    pub fn without_value(&self) -> Row {
        Row(Shared::from(&self.0[..self.value_start()]))
    }

    /// Whether both handles share one allocation.
    pub fn is_same(&self, other: &Row) -> bool {
        self.0.is(&other.0)
    }

    /// Prefetches the header and the reference count.
    pub(crate) fn fetch_header(&self) {
        self.0.fetch_lines(1);
    }

    #[inline]
    fn widths(&self) -> [usize; 4] {
        let first = usize::from(self.0[0]);
        let second = usize::from(self.0[1]);
        [first & 15, first >> 4, second & 15, second >> 4]
    }

    fn numbers(&self) -> [u64; 4] {
        [self.number(0), self.number(1), self.number(2), self.number(3)]
    }

    #[inline(always)]
    fn number(&self, position: usize) -> u64 {
        let widths = self.widths();
        let at = SHAPE_BYTES + widths[..position].iter().sum::<usize>();
        let bytes = &self.0[at..];
        let width = widths[position];
        match bytes.first_chunk() {
            Some(word) if width < size_of::<u64>() => u64::from_le_bytes(*word) & ((1 << (8 * width)) - 1),
            _ => bytes[..width].iter().rev().fold(0, |number, &byte| number << 8 | u64::from(byte)),
        }
    }

    #[inline]
    fn value_start(&self) -> usize {
        SHAPE_BYTES + self.widths().iter().sum::<usize>()
    }
}

/// The bytes of the whole row, so that a [`Bytes`] can own it.
impl AsRef<[u8]> for Row {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut row = formatter.debug_struct("Row");
        row.field("created", &self.created()).field("modified", &self.modified()).field("version", &self.version());
        if self.lease() != LeaseId::NONE {
            row.field("lease", &self.lease());
        }
        row.field("value", &format_args!("\"{}\"", self.value().escape_ascii())).finish()
    }
}

/// How many bytes `number` needs; zero needs none.
fn width(number: u64) -> usize {
    let bits = u64::BITS - number.leading_zeros();
    bits.div_ceil(8) as usize
}

fn shape(low: usize, high: usize) -> u8 {
    u8::try_from(low | high << 4).expect("widths are at most 8")
}
