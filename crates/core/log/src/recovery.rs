//! Opening a log: read every segment, have the verdict on them, and bring the folder in order. Nothing in the folder
//! is changed before the verdict.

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
use crate::record::{Record, Sequence};
use crate::options::LogOptions;
use crate::segment::{Active, Sealed, make_segment, write_header};
use crate::sites::crash_site;
use crate::storage::Storage;
use crate::tail::{Extent, Outline, SegmentScan, verdict};
use crate::unreadable::Lost;
use crate::walk::{Stop, note_in, record_at};
use crate::window::{Content, PIECE, Window};

/// What opening found and did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// There was no log; an empty one was created.
    pub created: bool,
    /// Live segments.
    pub segments: usize,
    /// The newest sequence in the log, the log's own records included. 0 if there is none.
    pub last: Sequence,
    /// The end of the log bore a mark: nothing that was acknowledged can have been behind it.
    pub marked: bool,
    /// A torn tail that was cut.
    pub cut: Option<Cut>,
    /// Segments whose damaged header was written anew from its copy.
    pub mended: Vec<String>,
    /// The file that says whose folder it is was damaged, and is written anew.
    pub identity_mended: bool,
    /// Files of the folder that are not the log's; they were left alone.
    pub ignored: Vec<String>,
}

/// A tail that was cut: what a crash left of a batch whose sync had not returned. It has been erased.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The segment's file name.
    pub file: String,
    /// Where in it the cut was made, in bytes.
    pub offset: u64,
    /// The first sequence that was cut.
    pub first: Sequence,
    /// How many records with an intact header were found behind the cut.
    pub records: usize,
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cut { file, offset, first, records } = self;
        write!(f, "{file} truncated at offset {offset}, before record {first}: ")?;
        write!(f, "{records} unacknowledged records of the last run")
    }
}

/// A log that was opened: itself, and what was found and done. [`Log::replay`] shows its records.
pub type Opened<S> = (Log<S>, RecoveryReport);

/// A log that was not opened.
#[derive(Debug)]
pub struct NotOpened<S> {
    /// Why.
    pub error: OpenError,
    /// The storage, if nothing in it was changed.
    pub storage: Option<S>,
}

/// The files of the folder, by what they are to the log.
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
    survey: SegmentScan,
    /// The note in the mark at its end.
    note: Vec<u8>,
    /// The header is damaged and was read from its copy.
    from_copy: bool,
    /// What the disk does not give back of it.
    lost: Lost,
}

impl<S: Storage> Log<S> {
    /// Opens the log in a folder, creates it if there is none, and returns all that it holds in memory.
    ///
    /// All returned records are durable. Records below the last purged sequence may be among them.
    pub fn open(storage: S, options: LogOptions) -> Result<(Log<S>, Vec<Record>, RecoveryReport), OpenError> {
        let (mut log, report) = Log::open_or_return(storage, options).map_err(|refused| refused.error)?;
        let records = log.records()?;
        Ok((log, records, report))
    }

    /// As [`open`](Log::open), but the records stay on the disk. A log that was refused for what it holds gives the storage
    /// back, untouched, for [`salvage`](mod@crate::salvage).
    ///
    /// # Errors
    /// As [`open`](Log::open).
    pub fn open_or_return(storage: S, options: LogOptions) -> Result<Opened<S>, NotOpened<S>> {
        let mut disk = Disk { storage };
        match survey(&mut disk, &options) {
            Err(error) => Err(NotOpened { error, storage: Some(disk.storage) }),
            Ok(surveyed) => surveyed.open(disk, options).map_err(|error| NotOpened { error, storage: None }),
        }
    }
}

/// Checks a log as [`Log::open`] does, in little memory. It changes nothing.
///
/// # Errors
/// The error of that opening.
pub fn verify<S: Storage>(storage: &mut S) -> Result<(), OpenError> {
    survey(&mut Disk { storage }, &LogOptions::default())?.extent.map(drop).ok_or(OpenError::Lost)
}

/// What was found in the folder, judged.
struct FolderScan<F> {
    listing: Listing,
    segments: Vec<Segment<F>>,
    /// `None` if there is no segment.
    extent: Option<Extent>,
}

/// Reads and judges everything; changes nothing.
fn survey<S: Storage>(disk: &mut Disk<S>, options: &LogOptions) -> Result<FolderScan<S::File>, OpenError> {
    options.check()?;
    let listing = sort(disk.list()?);
    let segments = read_all(disk, &listing.segments)?;
    let durable = clean_stop::durable(&mut disk.storage, &listing.ignored);
    let judged = || verdict(&segments.iter().map(|segment| &segment.survey).collect::<Vec<_>>(), 0, durable);
    let extent = if segments.is_empty() { None } else { Some(judged()?) };
    Ok(FolderScan { listing, segments, extent })
}

impl<F> FolderScan<F> {
    fn open<S: Storage<File = F>>(self, disk: Disk<S>, options: LogOptions) -> Result<Opened<S>, OpenError> {
        match self.extent {
            None => create(disk, options, self.listing),
            Some(extent) => mend(disk, options, self.listing, self.segments, extent),
        }
    }
}

fn sort(names: Vec<String>) -> Listing {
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
    // A spare was a segment once, and the last segment is never purged.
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
        short: None,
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
        // What is read must be durable before anybody acts on it: the last life may have ended before its sync.
        disk.sync(&file)?;
        // Only the last two can have been written to when a sync failed: its pages then look clean and may be lies.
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
    let survey = SegmentScan { file: file.name.clone(), generation, outline };
    Ok(Segment { file, survey, note, from_copy, lost })
}

/// Brings the folder in order and starts the log. A crash anywhere in here leaves work for the next open, no harm.
fn mend<S: Storage>(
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
    let mended = mend_headers(&mut disk, &segments[extent.begin..])?;
    let spares = keep_spares(&mut disk, &options, listing.spares)?;
    let last = segments.pop().expect("the log ends in one of its segments");
    let outline = last.survey.outline.expect("the verdict reads all segments of the log");
    let cut = erase_tail(&mut disk, &last.file, &outline)?;
    write_over(&mut disk, &last, &outline)?;

    let mut retired: Vec<Sealed> = segments.drain(..extent.begin).map(|segment| sealed(&segment.survey)).collect();
    let oldest = segments.first().and_then(|segment| segment.survey.outline.ok()).unwrap_or(outline);
    if oldest.header.replaces_damaged_log() {
        // A salvage was interrupted. Nothing has purged these segments.
        move_aside(&mut disk, retired.drain(..).map(|segment| segment.generation))?;
    }
    let sealed = segments.iter().map(|segment| sealed(&segment.survey)).collect();
    let report = RecoveryReport {
        created: false,
        segments: segments.len() + 1,
        last: Sequence(outline.next - 1),
        marked: outline.stop == Stop::Marked,
        cut,
        mended,
        identity_mended: false,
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
    let short = None;
    let buffer = Vec::new();
    let failure = None;
    let mut log = Log { disk, options, sealed, active, spares, short, next, note, buffer, failure };
    log.recycle(&retired)?;
    crash_site("recovery.before-mark");
    log.mark()?;
    log.make_reserve()?;
    crash_site("recovery.mended");
    Ok((log, report))
}

/// Writes headers anew that were read from their copies.
fn mend_headers<S: Storage>(disk: &mut Disk<S>, segments: &[Segment<S::File>]) -> Result<Vec<String>, StorageError> {
    let mut mended = Vec::new();
    for segment in segments.iter().filter(|segment| segment.from_copy) {
        let outline = segment.survey.outline.as_ref().expect("a segment with a header has an outline");
        write_header(disk, &segment.file, outline.header)?;
        mended.push(segment.file.name.clone());
    }
    Ok(mended)
}

/// A segment that is no longer written. Of one that cannot be read (and was purged) the size is not known: 0, so
/// that it will not be used again.
fn sealed(survey: &SegmentScan) -> Sealed {
    let header = survey.outline.as_ref().ok().map(|outline| outline.header);
    let (first, size) = header.map_or((0, 0), |header| (header.first, header.size));
    Sealed { generation: survey.generation, first, size }
}

/// Erases records behind the end of the log, so that no later recovery can find them chained to a record that is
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

/// Writes zeros over what is lost behind the end of the log. Nothing stood there, and a disk puts another block in the place of one
/// that it cannot read once all of it is written; the next batches would write parts of it alone, which takes reading.
fn write_over<S: Storage>(
    disk: &mut Disk<S>,
    segment: &Segment<S::File>,
    outline: &Outline,
) -> Result<(), StorageError> {
    for block in segment.lost.behind(outline.position) {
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
    // Those that were made ahead come last by their names, and are to be used last.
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
