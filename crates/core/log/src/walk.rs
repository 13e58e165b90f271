//! Parses the records of one segment. Follows their *chain*, in which each header has the checksum of the previous one,
//! and searches for intact headers after a break.
//!
//! The [crate's head](crate) defines the terms sequence, generation, live, purge, seal, mark and note.

use crate::error::StorageError;
use crate::format::{
    ALIGNMENT, Fault, HEADER_BLOCK_LENGTH, NOTE_MAX, RECORD_HEADER_LENGTH, RecordHeader, RecordKind, SegmentHeader,
    body_checksum, record_size, u32_at, u64_at,
};
use crate::window::Content;
use crate::zeros;

/// How the chain of a segment ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// With a seal: the log continues in the next segment.
    Sealed,
    /// With a mark: everything before it was acknowledged.
    Marked,
    /// With bytes that are not the next record: a torn write, damage, or unused space.
    Broken(Fault),
}

/// A record of the chain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Link<'a> {
    pub(crate) offset: usize,
    pub(crate) header: RecordHeader,
    pub(crate) body: &'a [u8],
}

/// Follows the chain of one segment.
///
/// Invariants:
/// - `position` is a multiple of 8, also as an offset in the segment. All records before it are intact and chained.
/// - The header at `position` must have the sequence `next` and the previous checksum `chain`.
pub(crate) struct Walk<'a> {
    bytes: &'a [u8],
    header: SegmentHeader,
    pub(crate) position: usize,
    pub(crate) next: u64,
    pub(crate) chain: u32,
    pub(crate) stop: Option<Stop>,
}

impl<'a> Walk<'a> {
    /// Begins at the first record of a segment given whole, header block included.
    #[cfg(test)]
    pub(crate) fn new(bytes: &'a [u8], header: SegmentHeader) -> Walk<'a> {
        Walk { bytes, header, position: HEADER_BLOCK_LENGTH, next: header.first, chain: header.chain(), stop: None }
    }

    /// Continues an earlier walk. `bytes` start at the offset where that walk ended.
    pub(crate) fn resume(bytes: &'a [u8], header: SegmentHeader, next: u64, chain: u32) -> Walk<'a> {
        Walk { bytes, header, position: 0, next, chain, stop: None }
    }

    /// Parses the record at `position`. Returns it with its header's checksum and its end offset.
    fn read(&self) -> Result<(Link<'a>, u32, usize), Stop> {
        let SegmentHeader { generation, salt, .. } = self.header;
        let (header, checksum) =
            RecordHeader::decode(self.bytes, self.position, generation, salt).ok_or(Stop::Broken(Fault::NoRecord))?;

        if header.kind == RecordKind::Mark && header.previous == self.chain && header.sequence == self.next - 1 {
            return Err(Stop::Marked);
        }
        if header.sequence != self.next {
            return Err(Stop::Broken(Fault::OutOfOrder { found: header.sequence }));
        }
        if header.previous != self.chain || header.kind == RecordKind::Mark {
            return Err(Stop::Broken(Fault::Unchained));
        }

        let size = usize::try_from(record_size(u64::from(header.length))).unwrap_or(usize::MAX);
        let end = self.position.saturating_add(size);
        let length = header.length as usize;
        let begin = self.position + RECORD_HEADER_LENGTH;
        if header.durable >= header.sequence {
            return Err(Stop::Broken(Fault::Impossible));
        }
        let Some(padded) = self.bytes.get(begin..end) else {
            return Err(Stop::Broken(Fault::Impossible));
        };
        // The checksum covers the padding too, so the padding needs no separate check.
        if header.body != body_checksum(salt, &[padded]) {
            return Err(Stop::Broken(Fault::Body));
        }

        let link = Link { offset: self.position, header, body: &padded[..length] };
        let possible = header.kind != RecordKind::Purge
            || length == 8 && purged_before(&link).is_some_and(|oldest| (1..=generation).contains(&oldest));
        if possible { Ok((link, checksum, end)) } else { Err(Stop::Broken(Fault::Impossible)) }
    }
}

impl<'a> Iterator for Walk<'a> {
    type Item = Link<'a>;

    /// The next record of the chain, the seal included. After the last one, `stop` says how it ended.
    fn next(&mut self) -> Option<Link<'a>> {
        if self.stop.is_some() {
            return None;
        }
        match self.read() {
            Err(stop) => {
                self.stop = Some(stop);
                None
            }
            Ok((link, checksum, end)) => {
                self.position = end;
                self.next += 1;
                self.chain = checksum;
                if link.header.kind == RecordKind::Seal {
                    self.stop = Some(Stop::Sealed);
                }
                Some(link)
            }
        }
    }
}

/// A position in the chain of a segment that is read on demand. See [`Walk`] for the fields.
pub(crate) struct Cursor {
    pub(crate) position: usize,
    pub(crate) next: u64,
    pub(crate) chain: u32,
}

impl Cursor {
    /// A cursor at the segment's first record.
    pub(crate) fn new(header: &SegmentHeader) -> Cursor {
        Cursor { position: HEADER_BLOCK_LENGTH, next: header.first, chain: header.chain() }
    }

    /// Visits records while `visit` returns true. Returns how the chain ends, if its end was reached.
    pub(crate) fn follow(
        &mut self,
        content: &mut dyn Content,
        header: &SegmentHeader,
        visit: &mut dyn FnMut(&Link<'_>) -> bool,
    ) -> Result<Option<Stop>, StorageError> {
        loop {
            let mut walk = Walk::resume(record_at(content, header, self.position)?, *header, self.next, self.chain);
            let continues = walk.next().is_some_and(|link| visit(&Link { offset: self.position, ..link }));
            *self = Cursor { position: self.position + walk.position, next: walk.next, chain: walk.chain };
            if !continues || walk.stop.is_some() {
                return Ok(walk.stop);
            }
        }
    }
}

/// The bytes from `position` on. If they start with an intact header, they include the whole record.
pub(crate) fn record_at<'a>(
    content: &'a mut dyn Content,
    header: &SegmentHeader,
    position: usize,
) -> Result<&'a [u8], StorageError> {
    let bytes = content.at(position, RECORD_HEADER_LENGTH)?;
    let claimed = if bytes.len() < RECORD_HEADER_LENGTH { 0 } else { record_size(u64::from(u32_at(bytes, 4))) };
    // Verify the header first, so that a corrupt length cannot cause a large allocation.
    let lacks =
        claimed > bytes.len() as u64 && RecordHeader::decode(bytes, 0, header.generation, header.salt).is_some();
    content.at(position, if lacks { usize::try_from(claimed).unwrap_or(usize::MAX) } else { RECORD_HEADER_LENGTH })
}

/// If `bytes` start with an intact record, returns its header, that header's checksum, and the record's size.
pub(crate) fn intact(bytes: &[u8], header: &SegmentHeader) -> Option<(RecordHeader, u32, usize)> {
    let (found, checksum) = RecordHeader::decode(bytes, 0, header.generation, header.salt)?;
    let size = usize::try_from(record_size(u64::from(found.length))).ok()?;
    let body = bytes.get(RECORD_HEADER_LENGTH..size)?;
    (found.body == body_checksum(header.salt, &[body])).then_some((found, checksum, size))
}

/// The first aligned offset after 0 that has an intact header, or too few bytes left for one.
pub(crate) fn next_candidate(bytes: &[u8], header: &SegmentHeader) -> usize {
    let mut offset = ALIGNMENT;
    while offset + RECORD_HEADER_LENGTH <= bytes.len()
        && RecordHeader::decode(bytes, offset, header.generation, header.salt).is_none()
    {
        offset += ALIGNMENT;
    }
    offset
}

/// The note in the mark, if the bytes begin with an intact mark.
pub(crate) fn note_in(bytes: &[u8], header: &SegmentHeader) -> Option<Vec<u8>> {
    let (mark, _) = RecordHeader::decode(bytes, 0, header.generation, header.salt)?;
    let begin = RECORD_HEADER_LENGTH;
    let length = mark.length as usize;
    let padded = bytes.get(begin..begin.checked_add(length.checked_next_multiple_of(ALIGNMENT)?)?)?;
    let intact =
        mark.kind == RecordKind::Mark && length <= NOTE_MAX && mark.body == body_checksum(header.salt, &[padded]);
    intact.then(|| padded[..length].to_vec())
}

/// For a purge record, the oldest generation that stays live.
pub(crate) fn purged_before(link: &Link<'_>) -> Option<u64> {
    (link.header.kind == RecordKind::Purge).then(|| u64_at(link.body, 0))
}

/// A summary of the intact headers that follow a break in a segment's chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// The highest sequence that one of the headers proves durable.
    pub(crate) durable: u64,
    /// The lowest sequence among the records (not marks).
    pub(crate) intact: Option<u64>,
    /// How many records (not marks) there are.
    pub(crate) records: usize,
    /// The end offset of the last record or mark, at most the segment's length. Without any, the start of the search.
    pub(crate) end: usize,
}

impl Evidence {
    /// Searches every aligned offset from `from` on. Also returns the offset from which the file holds only zeros.
    pub(crate) fn at_or_after(
        content: &mut dyn Content,
        header: &SegmentHeader,
        from: usize,
    ) -> Result<(Evidence, usize), StorageError> {
        let mut evidence = Evidence { end: from, ..Evidence::default() };
        let length = content.length();
        let mut start = from;
        let mut written = from;
        while start + RECORD_HEADER_LENGTH <= length {
            let bytes = content.at(start, RECORD_HEADER_LENGTH)?;
            let used = zeros::used(bytes);
            let places = bytes.len() - RECORD_HEADER_LENGTH + 1;
            for offset in (0..places.min(used)).step_by(ALIGNMENT) {
                if let Some((found, _)) = RecordHeader::decode(bytes, offset, header.generation, header.salt) {
                    evidence.add(&found, start + offset, length);
                }
            }
            written = if used > 0 { start + used } else { written };
            start += places.next_multiple_of(ALIGNMENT);
        }
        Ok((evidence, written))
    }

    fn add(&mut self, found: &RecordHeader, offset: usize, segment_length: usize) {
        self.durable = self.durable.max(found.durable);
        let size = usize::try_from(record_size(u64::from(found.length))).unwrap_or(usize::MAX);
        self.end = self.end.max(offset.saturating_add(size).min(segment_length));
        if found.kind != RecordKind::Mark {
            self.records += 1;
            self.intact = Some(self.intact.map_or(found.sequence, |least| least.min(found.sequence)));
        }
    }
}
