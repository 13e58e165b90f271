//! Recovery: opens a log after a stop or a crash.
//!
//! The [crate's head](crate) defines the terms roll, purge, salvage, chain, mark, note and spare.
//!
//! # The problem
//!
//! A crash can interrupt an append, a roll, a purge or a salvage at any step. Recovery must clean up after them. But a
//! cleanup of a corrupt log could destroy the last copy of an acknowledged record.
//!
//! # The rule
//!
//! **No file changes until the whole log has passed the check.** Recovery has three steps:
//!
//! 1. Sync and scan every segment.
//! 2. Let `tail.rs` find the end of the log. If it finds damage, return the storage unchanged for a salvage.
//! 3. Repair: remove unfinished segments, rewrite damaged headers from their copies, and erase a torn tail. Then finish
//!    an interrupted purge or salvage, and write a mark.
//!
//! After a crash during the repair, the next recovery does the remaining steps.
//!
//! # Example
//!
//! The power fails while the batch 8, 9 is written. Record 8 is torn, and record 9 is intact. The log ends at record 7,
//! and recovery overwrites both records with zeros. Otherwise the user could append the same record 8 again, and the
//! old record 9 would rejoin the chain.

use std::collections::VecDeque;
use std::fmt;
use std::io::IoSlice;

use crate::aside::move_aside;
use crate::clean_stop;
use crate::disk::{Disk, Named};
use crate::error::{OpenError, StorageError};
use crate::format::{FileKind, HEADER_BLOCK, SegmentHeader, VERSION, segment_name};
use crate::load::{Unreadable, load_head};
use crate::log::Log;
use crate::options::LogOptions;
use crate::record::{Record, Sequence};
use crate::segment::{Active, Sealed, make_segment, write_header};
use crate::sites::crash_site;
use crate::storage::Storage;
use crate::tail::{Extent, Outline, SegmentScan, verdict};
use crate::unreadable::Lost;
use crate::walk::{Stop, note_in, record_at};
use crate::window::{Content, PIECE, Window};

/// The findings and the repairs of a recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// There was no log; an empty one was created.
    pub created: bool,
    /// The number of segments in the log.
    pub segments: usize,
    /// The newest sequence in the log, including seals and purge records. 0 if there is none.
    pub last: Sequence,
    /// The log ended with a mark, so no acknowledged record can have followed.
    pub marked: bool,
    /// A torn tail that was cut.
    pub cut: Option<Cut>,
    /// Segments whose damaged header was written anew from its copy.
    pub repaired_headers: Vec<String>,
    /// The identity file, which names the folder's ensemble and member, was damaged. `identity.rs` has rewritten it.
    pub identity_repaired: bool,
    /// Files of the folder that are not the log's; they were left alone.
    pub ignored: Vec<String>,
}

/// A torn tail that recovery has erased: the remains of a batch whose sync had not returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The segment's file name.
    pub file: String,
    /// The byte offset at which the erased tail began.
    pub offset: u64,
    /// The first sequence that was cut.
    pub first: Sequence,
    /// How many records with an intact header were found after that offset.
    pub records: usize,
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cut { file, offset, first, records } = self;
        write!(f, "{file} truncated at offset {offset}, before record {first}: ")?;
        write!(f, "{records} unacknowledged records of the last run")
    }
}

/// An open log and its recovery report. [`Log::replay`] reads the records.
pub type Opened<S> = (Log<S>, RecoveryReport);

/// A log that was not opened.
#[derive(Debug)]
pub struct NotOpened<S> {
    /// The reason.
    pub error: OpenError,
    /// The storage, if nothing in it was changed.
    pub storage: Option<S>,
}

/// The files of the folder, grouped by their role.
#[derive(Default)]
struct Listing {
    segments: Vec<u64>,
    /// Files of a damaged log were set aside.
    has_aside: bool,
    spares: Vec<String>,
    unfinished: Vec<String>,
    ignored: Vec<String>,
}

/// A segment as it was read.
struct Segment<F> {
    file: Named<F>,
    scan: SegmentScan,
    /// The note in the mark at its end.
    note: Vec<u8>,
    /// The header is damaged and was read from its copy.
    from_copy: bool,
    /// The unreadable blocks of the file.
    lost: Lost,
}

impl<S: Storage> Log<S> {
    /// Opens the log in a folder, or creates it. Loads all records into memory, and returns them.
    ///
    /// All returned records are durable. A purge drops only whole segments, so records below its bound may be among
    /// them.
    pub fn open(storage: S, options: LogOptions) -> Result<(Log<S>, Vec<Record>, RecoveryReport), OpenError> {
        let (mut log, report) = Log::open_or_return(storage, options).map_err(|refused| refused.error)?;
        let records = log.records()?;
        Ok((log, records, report))
    }

    /// Like [`open`](Log::open), but does not load the records. If the log is damaged, the error returns the unchanged
    /// storage for a [`salvage`](mod@crate::salvage).
    ///
    /// # Errors
    /// As [`open`](Log::open).
    pub fn open_or_return(storage: S, options: LogOptions) -> Result<Opened<S>, NotOpened<S>> {
        let mut disk = Disk { storage };
        match scan_folder(&mut disk, &options) {
            Err(error) => Err(NotOpened { error, storage: Some(disk.storage) }),
            Ok(scanned) => scanned.open(disk, options).map_err(|error| NotOpened { error, storage: None }),
        }
    }
}

/// Checks a log as [`Log::open`] does, in little memory. It changes nothing.
///
/// # Errors
/// The error that opening would return, or [`OpenError::Lost`] if there is no log.
pub fn verify<S: Storage>(storage: &mut S) -> Result<(), OpenError> {
    scan_folder(&mut Disk { storage }, &LogOptions::default())?.extent.map(drop).ok_or(OpenError::Lost)
}

/// A folder that has passed the check.
struct FolderScan<F> {
    listing: Listing,
    segments: Vec<Segment<F>>,
    /// `None` if there is no segment.
    extent: Option<Extent>,
}

/// Reads and checks all segments, without changing them.
fn scan_folder<S: Storage>(disk: &mut Disk<S>, options: &LogOptions) -> Result<FolderScan<S::File>, OpenError> {
    options.check()?;
    let listing = classify(disk.list()?);
    let segments = read_all(disk, &listing.segments)?;
    let durable = clean_stop::durable(&mut disk.storage, &listing.ignored);
    let judged = || verdict(&segments.iter().map(|segment| &segment.scan).collect::<Vec<_>>(), 0, durable);
    let extent = if segments.is_empty() { None } else { Some(judged()?) };
    Ok(FolderScan { listing, segments, extent })
}

impl<F> FolderScan<F> {
    fn open<S: Storage<File = F>>(self, disk: Disk<S>, options: LogOptions) -> Result<Opened<S>, OpenError> {
        match self.extent {
            None => create(disk, options, self.listing),
            Some(extent) => repair(disk, options, self.listing, self.segments, extent),
        }
    }
}

fn classify(names: Vec<String>) -> Listing {
    let mut listing = Listing::default();
    for name in names {
        match FileKind::of(&name) {
            FileKind::Segment(generation) => listing.segments.push(generation),
            FileKind::Aside(_) => listing.has_aside = true,
            FileKind::Spare => listing.spares.push(name),
            FileKind::Unfinished => listing.unfinished.push(name),
            FileKind::Other => listing.ignored.push(name),
        }
    }
    listing.segments.sort_unstable();
    listing
}

fn create<S: Storage>(mut disk: Disk<S>, options: LogOptions, listing: Listing) -> Result<Opened<S>, OpenError> {
    // A spare proves that a log existed, and a purge never drops the last segment.
    if options.must_exist || listing.has_aside || !listing.spares.is_empty() {
        return Err(OpenError::Lost);
    }

    for name in &listing.unfinished {
        disk.remove(name)?;
    }

    let header = SegmentHeader {
        generation: 1,
        size: options.segment_size,
        first: 1,
        oldest: 1,
        previous: 0,
        salt: options.salt,
    };
    let active = make_segment(&mut disk, header, None)?;

    let mut log = Log {
        disk,
        options,
        sealed: VecDeque::new(),
        active,
        spares: Vec::new(),
        files_bytes_max: u64::MAX,
        disk_full: None,
        next: 1,
        note: Vec::new(),
        buffer: Vec::new(),
        failure: None,
    };
    log.make_reserve()?;

    let report = RecoveryReport { created: true, segments: 1, ignored: listing.ignored, ..RecoveryReport::default() };
    Ok((log, report))
}

fn read_all<S: Storage>(disk: &mut Disk<S>, generations: &[u64]) -> Result<Vec<Segment<S::File>>, OpenError> {
    let mut segments = Vec::with_capacity(generations.len());
    for (position, &generation) in generations.iter().enumerate() {
        let file = disk.open(segment_name(generation))?;
        // The previous process may have died before its sync. Records must be durable before the user acts on them.
        disk.sync(&file)?;
        // After a failed sync, cached pages look clean but may differ from the device. Only the last two segments can
        // have such pages.
        if position + 2 >= generations.len() {
            disk.drop_cache(&file)?;
        }
        segments.push(read_segment(disk, file, generation)?);
    }
    Ok(segments)
}

fn read_segment<S: Storage>(
    disk: &mut Disk<S>,
    file: Named<S::File>,
    generation: u64,
) -> Result<Segment<S::File>, OpenError> {
    let mut from_copy = false;
    let mut note = Vec::new();
    let mut lost = Lost::default();
    let outline = match load_head(disk, &file, generation)? {
        Err(Unreadable::Fault(fault)) => Err(fault),
        Err(Unreadable::NotOurs) => return Err(OpenError::NotOurs { file: file.name }),
        Err(Unreadable::Version(version)) => {
            return Err(OpenError::UnknownVersion { file: file.name, version, known: VERSION });
        }
        Ok(head) => {
            let header = head.header;
            let mut window = Window::new(disk, &file, header.size);
            let outline = Outline::read(&mut window, header, &mut |_| {})?;
            note = note_in(record_at(&mut window, &header, outline.position)?, &header).unwrap_or_default();
            from_copy = head.from_copy;
            lost = window.lost().clone();
            Ok(outline)
        }
    };

    let scan = SegmentScan { file: file.name.clone(), generation, outline };
    Ok(Segment { file, scan, note, from_copy, lost })
}

/// Repairs the folder and opens the log. After a crash at any step, the next open does the remaining steps.
fn repair<S: Storage>(
    mut disk: Disk<S>,
    options: LogOptions,
    listing: Listing,
    mut segments: Vec<Segment<S::File>>,
    extent: Extent,
) -> Result<Opened<S>, OpenError> {
    crash_site("recovery.before-mending");
    for premature in segments.drain(extent.end + 1..) {
        disk.remove(&premature.file.name)?;
        crash_site("recovery.premature.after-remove");
    }
    for name in &listing.unfinished {
        disk.remove(name)?;
        crash_site("recovery.unfinished.after-remove");
    }
    let repaired_headers = repair_headers(&mut disk, &segments[extent.begin..])?;
    let spares = keep_spares(&mut disk, &options, listing.spares)?;
    let last = segments.pop().expect("the log ends in one of its segments");
    let outline = last.scan.outline.expect("the verdict reads all segments of the log");
    let cut = erase_tail(&mut disk, &last.file, &outline)?;
    overwrite_bad_blocks(&mut disk, &last, &outline)?;

    let mut retired: Vec<Sealed> = segments.drain(..extent.begin).map(|segment| sealed(&segment.scan)).collect();
    let oldest = segments.first().and_then(|segment| segment.scan.outline.ok()).unwrap_or(outline);
    if oldest.header.replaces_damaged_log() {
        // A salvage was interrupted. The older segments may hold the last copy of a record, so keep them.
        move_aside(&mut disk, retired.drain(..).map(|segment| segment.generation))?;
    }
    let sealed = segments.iter().map(|segment| sealed(&segment.scan)).collect();
    let report = RecoveryReport {
        created: false,
        segments: segments.len() + 1,
        last: Sequence(outline.next - 1),
        marked: outline.stop == Stop::Marked,
        cut,
        repaired_headers,
        identity_repaired: false,
        ignored: listing.ignored,
    };
    let active = Active {
        file: last.file,
        header: outline.header,
        position: outline.position as u64,
        written: (outline.written as u64).next_multiple_of(HEADER_BLOCK),
        chain: outline.chain,
    };
    let next = outline.next;
    let note = last.note;
    let disk_full = None;
    let buffer = Vec::new();
    let failure = None;
    let mut log = Log {
        disk,
        options,
        sealed,
        active,
        spares,
        files_bytes_max: u64::MAX,
        disk_full,
        next,
        note,
        buffer,
        failure,
    };
    log.recycle(&retired)?;
    crash_site("recovery.before-mark");
    log.mark()?;
    log.keep_free();
    log.make_reserve()?;
    crash_site("recovery.mended");
    Ok((log, report))
}

/// Writes headers anew that were read from their copies.
fn repair_headers<S: Storage>(disk: &mut Disk<S>, segments: &[Segment<S::File>]) -> Result<Vec<String>, StorageError> {
    let mut repaired_headers = Vec::new();
    for segment in segments.iter().filter(|segment| segment.from_copy) {
        let outline = segment.scan.outline.as_ref().expect("a segment with a header has an outline");
        write_header(disk, &segment.file, outline.header)?;
        repaired_headers.push(segment.file.name.clone());
    }
    Ok(repaired_headers)
}

/// Describes a sealed segment. A purged segment with an unreadable header gets the size 0, so that it is not reused.
fn sealed(scan: &SegmentScan) -> Sealed {
    let header = scan.outline.as_ref().ok().map(|outline| outline.header);
    let (first, size) = header.map_or((0, 0), |header| (header.first, header.size));
    Sealed { generation: scan.generation, first, size }
}

/// Erases records after the end of the log, so that no later recovery can find them chained to a record that is
/// written in their place.
fn erase_tail<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    outline: &Outline,
) -> Result<Option<Cut>, StorageError> {
    let Outline { position, next, evidence, .. } = outline;
    if evidence.records == 0 {
        return Ok(None);
    }
    let zeros = vec![0; PIECE];
    let piece = |start: usize| IoSlice::new(&zeros[..PIECE.min(evidence.end - start)]);
    let pieces: Vec<IoSlice<'_>> = (*position..evidence.end).step_by(PIECE).map(piece).collect();
    crash_site("recovery.tail.before-write");
    disk.write_at(file, *position as u64, &pieces)?;
    crash_site("recovery.tail.before-sync");
    disk.sync(file)?;
    crash_site("recovery.tail.after-sync");
    Ok(Some(Cut {
        file: file.name.clone(),
        offset: *position as u64,
        first: Sequence(*next),
        records: evidence.records,
    }))
}

/// Overwrites unreadable blocks after the end of the log with zeros. They hold no records. A disk remaps a bad block
/// when all of it is written, whereas the partial write of a batch would have to read it first.
fn overwrite_bad_blocks<S: Storage>(
    disk: &mut Disk<S>,
    segment: &Segment<S::File>,
    outline: &Outline,
) -> Result<(), StorageError> {
    for block in segment.lost.at_or_after(outline.position) {
        disk.write_at(&segment.file, block.start as u64, &[IoSlice::new(&vec![0; block.len()])])?;
        disk.sync(&segment.file)?;
    }
    Ok(())
}

/// Keeps as many spares of the right size as the options allow, and removes the others.
fn keep_spares<S: Storage>(
    disk: &mut Disk<S>,
    options: &LogOptions,
    names: Vec<String>,
) -> Result<Vec<String>, StorageError> {
    let mut kept = Vec::new();
    // Preallocated spares sort last by name. They go to the front, because the log takes spares from the back.
    for name in names.into_iter().rev() {
        let file = disk.open(name)?;
        let fits = disk.length(&file)? == options.segment_size;
        if fits && kept.len() < options.spares() {
            kept.push(file.name);
        } else {
            disk.remove(&file.name)?;
        }
    }
    Ok(kept)
}
