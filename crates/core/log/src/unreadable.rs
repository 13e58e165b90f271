//! Reads a file around its bad blocks.
//!
//! A block counts as *lost* only if it fails repeatedly while another block of the file is readable. A transient error
//! loses nothing, and a disk that fails every read is a storage error.

use std::ops::Range;

use crate::disk::{Disk, Named};
use crate::error::StorageError;
use crate::options::LogOptions;
use crate::storage::Storage;

/// The smallest unit that disks and the page cache read, in bytes.
pub(crate) const BLOCK: usize = 4096;
/// A block counts as lost after this number of retries, between successful reads of another block.
const RETRIES: usize = 2;

/// The byte ranges of a file's unreadable blocks, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lost(Vec<Range<usize>>);

impl Lost {
    /// Adds the blocks that another read has found unreadable.
    pub(crate) fn add(&mut self, more: Lost) {
        self.0.extend(more.0);
        self.0.sort_by_key(|block| block.start);
        self.0.dedup();
    }

    /// The first lost byte at or after this offset.
    pub(crate) fn from(&self, offset: usize) -> Option<usize> {
        self.0.iter().find(|block| block.end > offset).map(|block| block.start.max(offset))
    }

    /// The lost blocks that start at or after this offset.
    pub(crate) fn at_or_after(&self, offset: usize) -> impl Iterator<Item = &Range<usize>> {
        self.0.iter().filter(move |block| block.start >= offset)
    }
}

/// Fills the buffer from the block-aligned offset `start`. Lost blocks are filled with zeros, and returned.
///
/// # Errors
/// The storage fails as a whole, not only for some blocks.
pub(crate) fn read_around_bad_blocks<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    start: usize,
    buffer: &mut [u8],
) -> Result<Lost, StorageError> {
    let Err(failure) = disk.read_at(file, start as u64, buffer) else { return Ok(Lost::default()) };

    let end = start + buffer.len();
    let mut blocks: Vec<Range<usize>> =
        (start..end).step_by(BLOCK).map(|begin| begin..end.min(begin + BLOCK)).collect();
    let within = |block: &Range<usize>| block.start - start..block.end - start;

    let length = disk.length(file)?.min(LogOptions::SEGMENT_SIZE_MAX);
    let mut readable = None;
    let mut other = [0; BLOCK];
    for _ in 0..=RETRIES {
        disk.drop_cache(file)?;
        blocks.retain(|block| disk.read_at(file, block.start as u64, &mut buffer[within(block)]).is_err());
        if blocks.is_empty() {
            return Ok(Lost::default());
        }

        // Check that another block is readable. If the whole disk has failed meanwhile, these blocks are not lost.
        readable =
            readable.or_else(|| (0..length).step_by(BLOCK).find(|&at| disk.read_at(file, at, &mut other).is_ok()));
        let Some(readable) = readable else { return Err(failure) };
        disk.drop_cache(file)?;
        disk.read_at(file, readable, &mut other)?;
    }

    blocks.iter().for_each(|block| buffer[within(block)].fill(0));
    Ok(Lost(blocks))
}
