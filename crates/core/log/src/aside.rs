//! Segments that a salvage has set aside, and a scan that reads the intact records of a damaged segment.
//!
//! A damaged log may hold the last copy of a record. So a [salvage](mod@crate::salvage) renames its segments to
//! `*.aside`. The log never reads, reuses or removes such a file. The log's user removes it after recovering the
//! records.
//!
//! The [crate's head](crate) defines the terms generation, salt and seal.

use std::io::ErrorKind;
use std::ops::ControlFlow;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::format::{
    FileKind, HEADER_BLOCK, RECORD_HEADER_LENGTH, RecordKind, SegmentHeader, aside_name, segment_name,
};
use crate::load::{load_header_if_readable, salt_of_first_record};
use crate::options::LogOptions;
use crate::reading::{Place, record_of};
use crate::record::Record;
use crate::sites::crash_site;
use crate::storage::Storage;
use crate::walk::{Link, intact, next_candidate, record_at};
use crate::window::{Content, Window};

/// A segment, live or set aside, which may be damaged anywhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentFile {
    /// Its name in the folder.
    pub name: String,
    /// Whether a salvage has set the segment aside.
    pub is_aside: bool,
    generation: u64,
    salt: u32,
}

/// All segments of a folder, the oldest first. A segment without a header takes the salt of its first record, or of
/// another segment. The result is empty if no segment has a known salt.
///
/// # Errors
/// The storage fails.
pub fn segment_files<S: Storage>(storage: &mut S) -> Result<Vec<SegmentFile>, StorageError> {
    let mut disk = Disk { storage };
    let mut found = Vec::new();
    for name in disk.list()? {
        let kind = FileKind::of(&name);
        let (FileKind::Segment(generation) | FileKind::Aside(generation)) = kind else { continue };
        let file = disk.open(name)?;
        let length = disk.length(&file)?;
        let salt = match load_header_if_readable(&mut disk, &file, generation, length)? {
            Ok(head) => Some(head.header.salt),
            Err(_) => salt_of_first_record(&mut disk, &file, generation)?,
        };
        found.push((file.name, kind == FileKind::Aside(generation), generation, salt));
    }
    let Some(any_salt) = found.iter().rev().find_map(|(.., salt)| *salt) else { return Ok(Vec::new()) };
    let file = |(name, is_aside, generation, salt): (_, _, _, Option<u32>)| SegmentFile {
        name,
        is_aside,
        generation,
        salt: salt.unwrap_or(any_salt),
    };
    Ok(found.into_iter().map(file).collect())
}

impl SegmentFile {
    /// Calls `visit` with each intact data record from `offset` on, until `visit` breaks. Holds one record in memory.
    ///
    /// Returns true if the segment is sealed, and has no damage between the last visited record and the seal.
    ///
    /// # Errors
    /// The storage fails.
    pub fn scan<S: Storage>(
        &self,
        storage: &mut S,
        offset: u64,
        visit: &mut dyn FnMut(Place, Record) -> ControlFlow<()>,
    ) -> Result<bool, StorageError> {
        let mut disk = Disk { storage };
        let file = disk.open(self.name.clone())?;
        let size = disk.length(&file)?.min(LogOptions::SEGMENT_SIZE_MAX);
        let generation = self.generation;
        let header = SegmentHeader::for_search(generation, size, self.salt);
        let mut window = Window::new(&mut disk, &file, size);

        let mut position = usize::try_from(offset.max(HEADER_BLOCK).min(size)).expect("at most SEGMENT_SIZE_MAX");
        let mut has_gap = false;
        while position + RECORD_HEADER_LENGTH <= window.length() {
            let bytes = record_at(&mut window, &header, position)?;
            let Some((found, _, size)) = intact(bytes, &header) else {
                has_gap = true;
                position += next_candidate(bytes, &header);
                continue;
            };
            if found.kind == RecordKind::Seal {
                return Ok(!has_gap);
            }

            let body = &bytes[RECORD_HEADER_LENGTH..][..found.length as usize];
            if let Some(record) = record_of(&Link { offset: position, header: found, body }) {
                has_gap = false;
                if visit(Place { generation, offset: position as u64, sequence: record.sequence }, record).is_break() {
                    break;
                }
            }
            position += size;
        }
        Ok(false)
    }

    /// Removes a segment that was set aside. A crash may bring it back.
    ///
    /// # Errors
    /// The storage fails. A missing file is not an error.
    ///
    /// # Panics
    /// The segment is live.
    pub fn remove<S: Storage>(&self, storage: &mut S) -> Result<(), StorageError> {
        assert!(self.is_aside, "only the log removes its live segments");
        let removed = Disk { storage }.remove(&self.name);
        crash_site("aside.after-remove");
        removed.or_else(|failure| if failure.source.kind() == ErrorKind::NotFound { Ok(()) } else { Err(failure) })
    }
}

/// Renames these segments to `*.aside`, after a salvage has started a new log.
pub(crate) fn move_aside<S: Storage>(
    disk: &mut Disk<S>,
    generations: impl Iterator<Item = u64>,
) -> Result<(), StorageError> {
    for generation in generations {
        disk.rename(&segment_name(generation), &aside_name(generation))?;
        crash_site("aside.after-rename");
    }
    disk.sync_folder()
}
