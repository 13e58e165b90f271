//! Reads and validates the header of a segment file, for all readers of the log.
//!
//! The [crate's head](crate) defines the terms generation and salt.

use crate::disk::{Disk, Named};
use crate::error::StorageError;
use crate::format::{Fault, HEADER_BLOCK, HEADER_COPY, HeaderError, SEGMENT_HEADER, SegmentHeader, salt_of};
use crate::options::LogOptions;
use crate::storage::Storage;
use crate::unreadable::read_around_bad_blocks;
use crate::walk::{intact, record_at};
use crate::window::Window;

/// The reason why a segment file has no usable header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unreadable {
    NotOurs,
    Version(u32),
    Fault(Fault),
}

/// A segment's header, and whether it came from the copy because the first is damaged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Head {
    pub(crate) header: SegmentHeader,
    pub(crate) from_copy: bool,
}

/// Reads the header of a segment file, or its copy.
pub(crate) fn load_header<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    generation: u64,
    length: u64,
) -> Result<Result<Head, Unreadable>, StorageError> {
    let mut first_problem = None;
    for place in [0, HEADER_COPY as u64] {
        if length < place + SEGMENT_HEADER as u64 {
            break;
        }
        let mut head = [0; SEGMENT_HEADER];
        disk.read_at(file, place, &mut head)?;

        let problem = match SegmentHeader::decode(&head) {
            Ok(header) if header.generation == generation => {
                return Ok(Ok(Head { header, from_copy: place > 0 }));
            }
            Ok(header) => Unreadable::Fault(Fault::Misplaced { found: header.generation }),
            Err(HeaderError::NotOurs) => Unreadable::NotOurs,
            Err(HeaderError::Version(version)) => Unreadable::Version(version),
            Err(HeaderError::Checksum) => Unreadable::Fault(Fault::SegmentHeader),
        };
        first_problem.get_or_insert(problem);
    }

    Ok(Err(first_problem.unwrap_or(Unreadable::Fault(Fault::Length { found: length }))))
}

/// Like [`load_header`], but reports an unreadable header block as [`Fault::Lost`] instead of a storage error.
pub(crate) fn load_header_if_readable<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    generation: u64,
    length: u64,
) -> Result<Result<Head, Unreadable>, StorageError> {
    load_header(disk, file, generation, length).or_else(|_| {
        let mut block = vec![0; usize::try_from(length.min(HEADER_BLOCK)).expect("at most a block")];
        match read_around_bad_blocks(disk, file, 0, &mut block)?.from(0) {
            Some(0) => Ok(Err(Unreadable::Fault(Fault::Lost { from: 0 }))),
            _ => load_header(disk, file, generation, length),
        }
    })
}

/// Recovers the salt of a segment that has lost its header, from the header checksum of its first record. Returns
/// `None` unless the checksum of that record's body confirms the salt.
pub(crate) fn salt_of_first_record<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    generation: u64,
) -> Result<Option<u32>, StorageError> {
    let size = disk.length(file)?.min(LogOptions::SEGMENT_SIZE_MAX);
    if size <= HEADER_BLOCK {
        return Ok(None);
    }
    let mut window = Window::new(disk, file, size);
    let first = usize::try_from(HEADER_BLOCK).expect("one block");
    let unsalted = SegmentHeader::for_search(generation, size, 0);
    let Some(salt) = record_at(&mut window, &unsalted, first)?.first_chunk().map(salt_of) else { return Ok(None) };
    let header = SegmentHeader { salt, ..unsalted };
    let is_confirmed = intact(record_at(&mut window, &header, first)?, &header).is_some();
    Ok(is_confirmed.then_some(salt))
}

/// Reads the header, and checks it against the file's length.
pub(crate) fn load_head<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    generation: u64,
) -> Result<Result<Head, Unreadable>, StorageError> {
    let length = disk.length(file)?;
    let head = match load_header_if_readable(disk, file, generation, length)? {
        Ok(head) => head,
        Err(problem) => return Ok(Err(problem)),
    };
    let header = head.header;
    let sizes = LogOptions::SEGMENT_SIZE_MIN..=LogOptions::SEGMENT_SIZE_MAX;
    if header.size != length || !sizes.contains(&length) || !length.is_multiple_of(HEADER_BLOCK) {
        return Ok(Err(Unreadable::Fault(Fault::Length { found: length })));
    }
    if !header.is_possible() {
        return Ok(Err(Unreadable::Fault(Fault::Impossible)));
    }
    Ok(Ok(head))
}
