//! Reading a file of which the disk does not give everything back. A disk that does not answer for a moment has lost nothing,
//! and one that gives nothing back at all is another's concern: what counts as lost is only what cannot be read while what stands
//! around it can. It may not know what a file holds.

use std::ops::Range;

use crate::disk::{Disk, Named};
use crate::error::StorageError;
use crate::options::LogOptions;
use crate::storage::Storage;

/// Disks and the system's cache read no less at a time, in bytes.
pub(crate) const BLOCK: usize = 4096;
/// How often a block must have failed while others of the file were read, before it counts as lost.
const ASKED: usize = 2;

/// Parts of a file that the disk does not give back, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lost(Vec<Range<usize>>);

impl Lost {
    /// Adds what another read of the file has found.
    pub(crate) fn add(&mut self, more: Lost) {
        self.0.extend(more.0);
        self.0.sort_by_key(|block| block.start);
        self.0.dedup();
    }

    /// The first lost byte from this place on.
    pub(crate) fn from(&self, place: usize) -> Option<usize> {
        self.0.iter().find(|block| block.end > place).map(|block| block.start.max(place))
    }

    /// The lost blocks behind this place.
    pub(crate) fn behind(&self, place: usize) -> impl Iterator<Item = &Range<usize>> {
        self.0.iter().filter(move |block| block.start >= place)
    }
}

/// Fills the buffer from `start`, where a block begins; zeros stand for what is lost.
///
/// # Errors
/// The storage's own, if that is not about some blocks alone.
pub(crate) fn read_what_is_there<S: Storage>(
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
    let mut there = None;
    let mut other = [0; BLOCK];
    for _ in 0..=ASKED {
        disk.drop_cache(file)?;
        blocks.retain(|block| disk.read_at(file, block.start as u64, &mut buffer[within(block)]).is_err());
        if blocks.is_empty() {
            return Ok(Lost::default());
        }
        // Whether the disk still answers: one that went away meanwhile has lost nothing either.
        there = there.or_else(|| (0..length).step_by(BLOCK).find(|&at| disk.read_at(file, at, &mut other).is_ok()));
        let Some(there) = there else { return Err(failure) };
        disk.drop_cache(file)?;
        disk.read_at(file, there, &mut other)?;
    }
    blocks.iter().for_each(|block| buffer[within(block)].fill(0));
    Ok(Lost(blocks))
}
