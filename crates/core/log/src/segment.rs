//! The segment files of an open log: the active one, the sealed ones, and the crash-safe creation of new ones.
//!
//! A segment's number is its *generation*, and a *seal* is its final record. A segment is *live* while it is part of
//! the log. A *spare* is an unused file that can become a segment. The *reserve* is the spares kept for a full disk.

use std::io::IoSlice;

use crate::disk::{Disk, Named};
use crate::error::{Operation, StorageError};
use crate::format::{HEADER_BLOCK, SegmentHeader, reserve_generation, segment_name, spare_name, unfinished_name};
use crate::sites::crash_site;
use crate::storage::Storage;

/// The segment that is being written.
pub(crate) struct Active<F> {
    pub(crate) file: Named<F>,
    pub(crate) header: SegmentHeader,
    /// The byte offset of the next record: a multiple of 8, and at most `header.size - RECORD_HEADER`.
    pub(crate) position: u64,
    /// All bytes before this offset were written at least once, so overwriting them changes no file system metadata.
    pub(crate) written: u64,
    /// The checksum of the last header. The next record includes it, which chains the records.
    pub(crate) chain: u32,
}

/// A live segment that ends with a seal, and takes no more records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sealed {
    pub(crate) generation: u64,
    /// The sequence number of the segment's first record.
    pub(crate) first: u64,
    /// The file's length in bytes.
    pub(crate) size: u64,
}

/// Makes a segment from a spare or a new file. The file is renamed to `*.segment` only after its header is durable.
pub(crate) fn make_segment<S: Storage>(
    disk: &mut Disk<S>,
    header: SegmentHeader,
    spare: Option<&str>,
) -> Result<Active<S::File>, StorageError> {
    let (mut file, written) = match spare {
        Some(spare) => (disk.open(spare.to_owned())?, header.size),
        None => (new_file(disk, header)?, HEADER_BLOCK),
    };
    if spare.is_some() {
        crash_site("log.spare.before-header");
        write_header(disk, &file, header)?;
    }
    let name = segment_name(header.generation);
    crash_site("log.segment.before-rename");
    disk.rename(&file.name, &name)?;
    crash_site("log.segment.after-rename");
    disk.sync_folder()?;
    crash_site("log.segment.after-folder-sync");
    file.name = name;
    Ok(Active { file, header, position: HEADER_BLOCK, written, chain: header.chain() })
}

/// Preallocates a spare for the reserve. Returns its file name, which is derived from `number`.
pub(crate) fn make_spare<S: Storage>(disk: &mut Disk<S>, number: u64, size: u64) -> Result<String, StorageError> {
    let generation = reserve_generation(number);
    let file = disk.create(unfinished_name(generation))?;
    crash_site("log.reserve.after-create");
    // The allocation is durable before the file becomes a spare, so later writes to it cannot find the disk full.
    let made = disk.allocate(&file, size).and_then(|()| disk.sync(&file));
    if let Err(failure) = made {
        discard(disk, file);
        return Err(failure);
    }
    crash_site("log.reserve.before-rename");
    let name = spare_name(generation);
    disk.rename(&file.name, &name)?;
    crash_site("log.reserve.after-rename");
    disk.sync_folder()?;
    crash_site("log.reserve.after-folder-sync");
    Ok(name)
}

/// Creates a preallocated file with a durable header. It is named `*.unfinished`, so it is not part of the log yet.
fn new_file<S: Storage>(disk: &mut Disk<S>, header: SegmentHeader) -> Result<Named<S::File>, StorageError> {
    let file = disk.create(unfinished_name(header.generation))?;
    crash_site("log.segment.after-create");
    let made = disk.allocate(&file, header.size).and_then(|()| write_header(disk, &file, header));
    match made {
        Ok(()) => Ok(file),
        Err(failure) => {
            discard(disk, file);
            Err(failure)
        }
    }
}

/// Removes an unfinished file to free its space. If the removal fails, the next open removes the file.
fn discard<S: Storage>(disk: &mut Disk<S>, file: Named<S::File>) {
    let Named { name, file } = file;
    drop(file);
    let _ = disk.remove(&name);
}

pub(crate) fn write_header<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    header: SegmentHeader,
) -> Result<(), StorageError> {
    disk.write_at(file, 0, &[IoSlice::new(&header.block())])?;
    crash_site("log.header.before-sync");
    disk.sync(file)?;
    crash_site("log.header.after-sync");
    Ok(())
}

/// Whether creating a segment failed on a full disk before its rename, so that the log is unaffected.
pub(crate) fn failed_for_lack_of_space(failure: &StorageError) -> bool {
    let before_its_name =
        matches!(failure.operation, Operation::Create | Operation::Allocate | Operation::Write | Operation::Sync);
    before_its_name && failure.is_full()
}
