//! A batch of records made ready for the disk: headers, checksums, the order of the bytes. Pure.

use std::io::IoSlice;

use crate::format::{RecordHeader, RecordKind, SegmentHeader, body_checksum, padding, record_size, u32_at};

/// A record to append, given in parts so that nobody has to join them first.
#[derive(Clone, Copy, Debug)]
pub struct Append<'a> {
    /// Whose record it is. The log attaches no meaning to it.
    pub group: u32,
    /// The record's bytes: all parts, one behind the other.
    pub parts: &'a [&'a [u8]],
}

impl Append<'_> {
    pub(crate) fn length(&self) -> u64 {
        self.parts.iter().map(|part| part.len() as u64).sum()
    }
}

/// Where a batch goes: behind what.
pub(crate) struct BatchPosition<'a> {
    /// The segment's header.
    pub(crate) segment: &'a SegmentHeader,
    /// The sequence of the batch's first record. All before it are durable.
    pub(crate) next: u64,
    /// Checksum of the header before it.
    pub(crate) chain: u32,
}

/// A part of a record from this length on, in bytes, is written from where it lies. Shorter ones are copied behind each
/// other first: the system takes longer to begin with one more piece than to copy it.
const LENT: usize = 2 << 10;

/// How much memory is kept from one batch for the next, in bytes. What a larger one needs beyond that is its own.
const BUFFER_KEPT: usize = 1 << 20;

/// Records made ready for the disk.
pub(crate) struct Encoded<'a> {
    pub(crate) kind: RecordKind,
    /// All bytes in their order, but for the parts that are lent.
    copied: Vec<u8>,
    /// The long parts, each with its place in `copied`.
    lent: Vec<(usize, &'a [u8])>,
    /// Bytes in all.
    pub(crate) size: u64,
    /// Checksum of the last header.
    pub(crate) chain: u32,
    /// The sequence after the last record.
    pub(crate) next: u64,
}

impl<'a> Encoded<'a> {
    /// Encodes into `buffer`, which is empty. [`into_buffer`](Encoded::into_buffer) gives it back for the next batch, which
    /// then needs no fresh memory.
    pub(crate) fn new(
        kind: RecordKind,
        records: &[Append<'a>],
        place: &BatchPosition<'_>,
        buffer: Vec<u8>,
    ) -> Encoded<'a> {
        assert!(buffer.is_empty(), "a batch begins with its first record");
        let SegmentHeader { generation, salt, .. } = *place.segment;
        let chain = place.chain;
        let next = place.next;
        let mut encoded = Encoded { kind, copied: buffer, lent: Vec::new(), size: 0, chain, next };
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
        if part.len() < LENT {
            self.copied.extend_from_slice(part);
        } else {
            self.lent.push((self.copied.len(), part));
        }
    }

    /// The pieces in the order in which they lie on disk.
    pub(crate) fn slices(&self) -> Vec<IoSlice<'_>> {
        let mut slices = Vec::with_capacity(2 * self.lent.len() + 2);
        let mut begin = 0;
        for &(place, part) in &self.lent {
            slices.extend([IoSlice::new(&self.copied[begin..place]), IoSlice::new(part)]);
            begin = place;
        }
        slices.push(IoSlice::new(&self.copied[begin..]));
        slices
    }

    /// The buffer, empty again.
    pub(crate) fn into_buffer(mut self) -> Vec<u8> {
        self.copied.clear();
        self.copied.shrink_to(BUFFER_KEPT);
        self.copied
    }
}
