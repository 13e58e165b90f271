//! A sliding read buffer over a segment file. It holds [`PIECE`] bytes or one record in memory, however large the file
//! is.

use crate::disk::{Disk, Named};
use crate::error::StorageError;
use crate::storage::Storage;
use crate::unreadable::{BLOCK, Lost, read_around_bad_blocks};
use crate::zeros;

/// Bytes that are read at a time, unless a record is longer.
pub(crate) const PIECE: usize = 128 << 10;

/// The bytes of a segment. Unreadable blocks read as zeros.
pub(crate) trait Content {
    /// The bytes from `offset` on: `least` or more, unless the file ends before.
    fn at(&mut self, offset: usize, least: usize) -> Result<&[u8], StorageError>;

    /// The segment's length in bytes.
    fn length(&self) -> usize;

    /// The unreadable blocks that were found so far.
    fn lost(&self) -> &Lost;
}

/// A segment that was read whole.
#[cfg(test)]
impl Content for (&[u8], &Lost) {
    fn at(&mut self, offset: usize, _: usize) -> Result<&[u8], StorageError> {
        Ok(self.0.get(offset..).unwrap_or_default())
    }

    fn length(&self) -> usize {
        self.0.len()
    }

    fn lost(&self) -> &Lost {
        self.1
    }
}

/// A segment that is read on demand.
pub(crate) struct Window<'a, S: Storage> {
    disk: &'a mut Disk<S>,
    file: &'a Named<S::File>,
    length: usize,
    /// The block-aligned range of the file that is at the start of `bytes`.
    held: std::ops::Range<usize>,
    bytes: Vec<u8>,
    lost: Lost,
}

impl<'a, S: Storage> Window<'a, S> {
    /// A window on the first `length` bytes of the file. `length` is at most the maximum segment size.
    pub(crate) fn new(disk: &'a mut Disk<S>, file: &'a Named<S::File>, length: u64) -> Self {
        let length = usize::try_from(length).expect("at most SEGMENT_SIZE_MAX");
        Window { disk, file, length, held: 0..0, bytes: Vec::new(), lost: Lost::default() }
    }
}

impl<S: Storage> Content for Window<'_, S> {
    fn at(&mut self, offset: usize, least: usize) -> Result<&[u8], StorageError> {
        if offset >= self.length {
            return Ok(&[]);
        }
        let needed = offset.saturating_add(least).min(self.length);
        if offset < self.held.start || needed > self.held.end {
            let start = offset - offset % BLOCK;
            let before = std::mem::take(&mut self.held);
            let end = needed.max(start + PIECE).next_multiple_of(BLOCK).min(self.length);
            let kept = if before.contains(&start) { before.end - start } else { 0 };
            self.bytes.copy_within(before.len() - kept..before.len(), 0);
            if self.bytes.len() < end - start {
                zeros::resize(&mut self.bytes, end - start);
            }
            let fresh = &mut self.bytes[kept..end - start];
            self.lost.add(read_around_bad_blocks(self.disk, self.file, start + kept, fresh)?);
            self.held = start..end;
        }
        Ok(&self.bytes[offset - self.held.start..self.held.len()])
    }

    fn length(&self) -> usize {
        self.length
    }

    fn lost(&self) -> &Lost {
        &self.lost
    }
}
