//! Read-only inspection of a log, for tools that dump or verify it. Reports every segment, record and problem with its
//! offset, and whether the log would open.
//!
//! The member may be running. A write in progress then looks like a torn tail. Segments that are created or purged
//! during the inspection do not count as damage. One record is in memory at a time.
//!
//! The [crate's head](crate) defines the terms generation, chain, seal, mark and spare.

use crate::disk::Disk;
use crate::error::{OpenError, StorageError};
use crate::format::{Fault, FileKind, RecordHeader, RecordKind, SegmentHeader, VERSION, generation_of, segment_name};
use crate::load::{Unreadable, load_head};
use crate::record::Sequence;
use crate::storage::Storage;
use crate::tail::{Outline, SegmentScan, verdict};
use crate::walk::{Cursor, Evidence, Stop, purged_before};
use crate::window::{Content, Window};

/// An item that the inspection found. Segments and their records are reported in log order.
#[derive(Clone, Copy, Debug)]
pub enum Finding<'a> {
    /// A segment begins.
    Segment {
        /// Its file.
        file: &'a str,
        /// Its header.
        header: &'a SegmentHeader,
    },
    /// A record of the chain, including seals and purges.
    Record {
        /// The segment's file.
        file: &'a str,
        /// Where its header begins, in bytes.
        offset: u64,
        /// Its header.
        header: &'a RecordHeader,
        /// Its content.
        body: &'a [u8],
        /// For a purge, the oldest generation that stays. After a crash, the files of older ones may still be there.
        purged_before: Option<u64>,
    },
    /// The chain of a segment ends.
    End {
        /// The segment's file.
        file: &'a str,
        /// The offset and the cause of the chain's end.
        end: &'a End,
    },
    /// A file with the name of a segment that cannot be read as one.
    Unreadable {
        /// The file.
        file: &'a str,
        /// The reason.
        problem: Problem,
    },
    /// A file of the log that is no live segment: a spare, or one that was being made.
    Spare {
        /// The file.
        file: &'a str,
    },
    /// A segment that is [set aside](crate::aside).
    Aside {
        /// The file.
        file: &'a str,
    },
    /// A file that is not the log's.
    Other {
        /// The file.
        file: &'a str,
    },
}

/// How the chain of a segment ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The byte offset after the last record.
    pub offset: u64,
    /// The sequence expected at that offset.
    pub next: Sequence,
    /// The reason why the chain ends.
    pub kind: EndKind,
    /// The number of intact record headers after the end. The space after a seal is not searched.
    pub records_after: usize,
    /// The highest sequence that a header after the end proves durable.
    pub durable_after: Sequence,
}

/// The reason why a chain ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndKind {
    /// A seal: the log continues in the next segment.
    Sealed,
    /// A mark. No acknowledged record is missing here, unless a later header proves the mark stale.
    Marked,
    /// No seal or mark. This is usual in the last segment after a power loss, and means damage in any other.
    Broken(Fault),
}

/// The reason why a whole file cannot be read as a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// It was not written by this program.
    NotOurs,
    /// Its format is not known here.
    UnknownVersion {
        /// The format version in the segment's header.
        version: u32,
        /// The version known here.
        known: u32,
    },
    /// Its header is corrupt.
    Header(Fault),
}

/// The totals of an inspection.
#[derive(Clone, Debug)]
pub struct Summary {
    /// Segments that could be read.
    pub segments: usize,
    /// Data records in those segments.
    pub records: usize,
    /// Total bytes of their bodies.
    pub bytes: u64,
    /// The error that opening the log would return. `None` if it would open, possibly after truncating a torn tail.
    pub refusal: Option<OpenError>,
}

/// Reads all files of the folder, and passes each finding to `report`. Fails only if the storage fails.
pub fn inspect<S: Storage>(storage: &mut S, mut report: impl FnMut(Finding<'_>)) -> Result<Summary, StorageError> {
    let mut disk = Disk { storage };
    let mut names = disk.list()?;
    for name in &names {
        match FileKind::of(name) {
            FileKind::Segment(_) => {}
            FileKind::Spare | FileKind::Unfinished => report(Finding::Spare { file: name }),
            FileKind::Aside(_) => report(Finding::Aside { file: name }),
            FileKind::Other => report(Finding::Other { file: name }),
        }
    }

    let durable = crate::clean_stop::durable(&mut disk.storage, &names);
    let mut summary = Summary { segments: 0, records: 0, bytes: 0, refusal: None };
    // The running member has purged all generations before `purged` during this inspection.
    let mut scans = Vec::new();
    let mut purged = 0;
    while scans.is_empty() && names.iter().any(|name| generation_of(name).is_some_and(|live| live >= purged)) {
        for generation in names.iter().filter_map(|name| generation_of(name)) {
            match scan_segment(&mut disk, generation, &mut summary, &mut report)? {
                Some(scan) => scans.push(scan),
                None => {
                    scans = Vec::new();
                    purged = generation + 1;
                }
            }
        }
        names = disk.list()?;
    }

    ignore_growth(&mut disk, &names, &mut scans)?;
    if summary.refusal.is_none() {
        let empty = scans.is_empty().then_some(OpenError::Lost);
        summary.refusal = empty.or(verdict(&scans.iter().collect::<Vec<_>>(), purged, durable).err());
    }
    Ok(summary)
}

/// Reads one segment. Returns `None` if it was purged meanwhile. A segment is renamed before its reuse, so a listing
/// after the read detects the purge.
fn scan_segment<S: Storage>(
    disk: &mut Disk<S>,
    generation: u64,
    summary: &mut Summary,
    report: &mut impl FnMut(Finding<'_>),
) -> Result<Option<SegmentScan>, StorageError> {
    let name = segment_name(generation);
    let read = disk.open(name.clone()).and_then(|file| match load_head(disk, &file, generation)? {
        Ok(head) => {
            let mut window = Window::new(disk, &file, head.header.size);
            report_segment(&name, &mut window, head.header, summary, report).map(Ok)
        }
        Err(reason) => Ok(Err(reason)),
    });
    if !disk.list()?.contains(&name) {
        return Ok(None);
    }
    let outline = read?.map_err(|reason| {
        let (problem, fault) = explain(&name, reason, summary);
        report(Finding::Unreadable { file: &name, problem });
        fault
    });
    Ok(Some(SegmentScan { file: name, generation, outline }))
}

/// Ignores records that were appended during the inspection, which would look like proof of damage. `names` is a
/// listing from after the scans.
fn ignore_growth<S: Storage>(
    disk: &mut Disk<S>,
    names: &[String],
    scans: &mut Vec<SegmentScan>,
) -> Result<(), StorageError> {
    let is_open = |scan: &SegmentScan| scan.outline.is_ok_and(|outline| outline.stop != Stop::Sealed);
    let Some(end) = scans.iter().position(is_open).or(scans.len().checked_sub(1)) else { return Ok(()) };
    let SegmentScan { file: name, generation, outline: Ok(outline) } = &mut scans[end] else { return Ok(()) };
    let has_grown = if outline.stop == Stop::Sealed {
        names.contains(&segment_name(*generation + 1)) || !names.contains(name)
    } else {
        let mut cursor = Cursor { position: outline.position, next: outline.next, chain: outline.chain };
        let read = disk.open(name.clone()).and_then(|file| {
            cursor.follow(&mut Window::new(disk, &file, outline.header.size), &outline.header, &mut |_| false)
        });
        !disk.list()?.contains(name) || read.map(|_| cursor.next > outline.next)?
    };
    if has_grown {
        outline.stop = Stop::Marked;
        outline.evidence = Evidence::default();
        scans.truncate(end + 1);
    }
    Ok(())
}

fn report_segment(
    file: &str,
    content: &mut dyn Content,
    header: SegmentHeader,
    summary: &mut Summary,
    report: &mut impl FnMut(Finding<'_>),
) -> Result<Outline, StorageError> {
    report(Finding::Segment { file, header: &header });
    summary.segments += 1;

    let outline = Outline::read(content, header, &mut |link| {
        if link.header.kind == RecordKind::Data {
            summary.records += 1;
            summary.bytes += link.body.len() as u64;
        }
        let offset = link.offset as u64;
        let purged_before = purged_before(link);
        report(Finding::Record { file, offset, header: &link.header, body: link.body, purged_before });
    })?;

    let end = End {
        offset: outline.position as u64,
        next: Sequence(outline.next),
        kind: match outline.stop {
            Stop::Sealed => EndKind::Sealed,
            Stop::Marked => EndKind::Marked,
            Stop::Broken(fault) => EndKind::Broken(fault),
        },
        records_after: outline.evidence.records,
        durable_after: Sequence(outline.evidence.durable),
    };
    report(Finding::End { file, end: &end });
    Ok(outline)
}

/// Converts `reason` into the problem to report and the fault to pass to [`verdict`]. A foreign file or an unknown
/// version also sets the summary's refusal.
fn explain(file: &str, reason: Unreadable, summary: &mut Summary) -> (Problem, Fault) {
    let (problem, refusal) = match reason {
        Unreadable::Fault(fault) => return (Problem::Header(fault), fault),
        Unreadable::NotOurs => (Problem::NotOurs, OpenError::NotOurs { file: file.to_owned() }),
        Unreadable::Version(version) => (
            Problem::UnknownVersion { version, known: VERSION },
            OpenError::UnknownVersion { file: file.to_owned(), version, known: VERSION },
        ),
    };
    summary.refusal.get_or_insert(refusal);
    (problem, Fault::SegmentHeader)
}
