//! Encodes a batch of records for one vectored write, with headers and checksums. Does no I/O.
//!
//! The [crate's head](crate) defines the terms sequence, chain and salt.

use std::io::IoSlice;

use crate::format::{RecordHeader, RecordKind, SegmentHeader, body_checksum, padding, record_size, u32_at};

/// A record to append. Its body comes in parts, so the caller need not concatenate them.
#[derive(Clone, Copy, Debug)]
pub struct Append<'a> {
    /// A tag that the caller chooses. The log only stores it.
    pub group: u32,
    /// The body is the concatenation of these parts.
    pub parts: &'a [&'a [u8]],
}

impl Append<'_> {
    pub(crate) fn length(&self) -> u64 {
        self.parts.iter().map(|part| part.len() as u64).sum()
    }
}

/// The end of the log, where a batch is appended.
pub(crate) struct BatchPosition<'a> {
    /// The segment's header.
    pub(crate) segment: &'a SegmentHeader,
    /// The sequence of the batch's first record. All before it are durable.
    pub(crate) next: u64,
    /// Checksum of the header that precedes the batch.
    pub(crate) chain: u32,
}

/// Parts of at least this many bytes are written without a copy. Shorter parts are copied into one buffer, because one
/// more slice in a vectored write costs more than the copy.
const BORROW_BYTES_MIN: usize = 2 << 10;

/// The most buffer capacity that is kept for the next batch, in bytes.
const BUFFER_KEPT: usize = 1 << 20;

/// An encoded batch.
pub(crate) struct Encoded<'a> {
    pub(crate) kind: RecordKind,
    /// The bytes of the batch, without the borrowed parts.
    copied: Vec<u8>,
    /// The long parts, each with the offset in `copied` at which it belongs.
    borrowed: Vec<(usize, &'a [u8])>,
    /// Total size in bytes.
    pub(crate) size: u64,
    /// Checksum of the last header.
    pub(crate) chain: u32,
    /// The sequence after the last record.
    pub(crate) next: u64,
}

impl<'a> Encoded<'a> {
    /// Encodes into the empty `buffer`. [`into_buffer`](Encoded::into_buffer) returns the buffer for reuse.
    pub(crate) fn new(
        kind: RecordKind,
        records: &[Append<'a>],
        place: &BatchPosition<'_>,
        buffer: Vec<u8>,
    ) -> Encoded<'a> {
        assert!(buffer.is_empty(), "the reused buffer is empty");
        let SegmentHeader { generation, salt, .. } = *place.segment;
        let chain = place.chain;
        let next = place.next;
        let mut encoded = Encoded { kind, copied: buffer, borrowed: Vec::new(), size: 0, chain, next };

        for record in records {
            let length = record.length();
            let header = RecordHeader {
                kind,
                group: record.group,
                sequence: encoded.next,
                durable: place.next - 1,
                generation,
                length: u32::try_from(length).expect("a record is shorter than a segment: 1 GiB at most"),
                previous: encoded.chain,
                body: body_checksum(salt, record.parts),
            };
            let bytes = header.encode(salt);
            encoded.chain = u32_at(&bytes, 0);

            encoded.copied.extend_from_slice(&bytes);
            record.parts.iter().for_each(|part| encoded.add(part));
            encoded.copied.extend_from_slice(padding(header.length as usize));
            encoded.size += record_size(length);
            encoded.next += 1;
        }
        encoded
    }

    fn add(&mut self, part: &'a [u8]) {
        if part.len() < BORROW_BYTES_MIN {
            self.copied.extend_from_slice(part);
        } else {
            self.borrowed.push((self.copied.len(), part));
        }
    }

    /// The slices to write, in order.
    pub(crate) fn slices(&self) -> Vec<IoSlice<'_>> {
        let mut slices = Vec::with_capacity(2 * self.borrowed.len() + 2);
        let mut begin = 0;
        for &(place, part) in &self.borrowed {
            slices.extend([IoSlice::new(&self.copied[begin..place]), IoSlice::new(part)]);
            begin = place;
        }
        slices.push(IoSlice::new(&self.copied[begin..]));
        slices
    }

    /// Clears the buffer, and returns it for the next batch.
    pub(crate) fn into_buffer(mut self) -> Vec<u8> {
        self.copied.clear();
        self.copied.shrink_to(BUFFER_KEPT);
        self.copied
    }
}
