//! Looking at a log without touching it: every segment, every record, every problem, with places, and what opening
//! it would answer. For tools that dump or verify a log, that of a running, stopped or broken member alike. It
//! repairs nothing.
//!
//! The log of a running member may be caught in the middle of a write; its tail then looks torn. What it begins or gives
//! back meanwhile is no damage. One record is in memory at a time.

use crate::disk::Disk;
use crate::error::{OpenError, StorageError};
use crate::format::{Fault, FileKind, RecordHeader, RecordKind, SegmentHeader, VERSION, generation_of, segment_name};
use crate::load::{Unreadable, load_head};
use crate::record::Sequence;
use crate::storage::Storage;
use crate::tail::{Outline, SegmentScan, verdict};
use crate::walk::{Cursor, Evidence, Stop, purged_before};
use crate::window::{Content, Window};

/// Something that was found, in the order of the files and of the places in them.
#[derive(Clone, Copy, Debug)]
pub enum Finding<'a> {
    /// A segment begins.
    Segment {
        /// Its file.
        file: &'a str,
        /// Its header.
        header: &'a SegmentHeader,
    },
    /// A record of the chain; the log's own ones too.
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
        /// How, where, and what stands behind.
        end: &'a End,
    },
    /// A file with the name of a segment that cannot be read as one.
    Unreadable {
        /// The file.
        file: &'a str,
        /// Why.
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
    /// Where, in bytes.
    pub offset: u64,
    /// The sequence that would be due there.
    pub next: Sequence,
    /// What is there.
    pub what: EndKind,
    /// Records with intact headers of this segment behind the end; none is looked for behind a seal.
    pub records_behind: usize,
    /// The highest sequence that anything behind the end says was durable.
    pub durable_behind: Sequence,
}

/// What stands at the end of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndKind {
    /// A seal: the next segment goes on.
    Sealed,
    /// A mark: nothing that was acknowledged is missing here.
    Marked,
    /// Neither. In the last segment that is usual after a loss of power; elsewhere it is damage.
    Broken(Fault),
}

/// What is wrong with a file as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// It was not written by this program.
    NotOurs,
    /// Its format is not known here.
    UnknownVersion {
        /// The version it names.
        version: u32,
        /// The version known here.
        known: u32,
    },
    /// Its header is not what was written.
    Header(Fault),
}

/// The whole.
#[derive(Clone, Debug)]
pub struct Summary {
    /// Segments that could be read.
    pub segments: usize,
    /// Records in their chains, the log's own not counted.
    pub records: usize,
    /// Bytes of the contents of these.
    pub bytes: u64,
    /// What opening the log would answer: nothing (it would open, its tail possibly cut), or the refusal.
    pub refusal: Option<OpenError>,
}

/// Goes through all files of the folder and tells what it finds. Fails only if the storage does.
pub fn inspect<S: Storage>(storage: &mut S, mut tell: impl FnMut(Finding<'_>)) -> Result<Summary, StorageError> {
    let mut disk = Disk { storage };
    let mut names = disk.list()?;
    for name in &names {
        match FileKind::of(name) {
            FileKind::Segment(_) => {}
            FileKind::Spare | FileKind::Unfinished => tell(Finding::Spare { file: name }),
            FileKind::Aside(_) => tell(Finding::Aside { file: name }),
            FileKind::Other => tell(Finding::Other { file: name }),
        }
    }
    let durable = crate::clean_stop::durable(&mut disk.storage, &names);
    let mut summary = Summary { segments: 0, records: 0, bytes: 0, refusal: None };
    // Everything before the generation `purged` was given back while it was looked at.
    let mut surveys = Vec::new();
    let mut purged = 0;
    while surveys.is_empty() && names.iter().any(|name| generation_of(name).is_some_and(|live| live >= purged)) {
        for generation in names.iter().filter_map(|name| generation_of(name)) {
            match survey(&mut disk, generation, &mut summary, &mut tell)? {
                Some(survey) => surveys.push(survey),
                None => (surveys, purged) = (Vec::new(), generation + 1),
            }
        }
        names = disk.list()?;
    }
    leave_out_growth(&mut disk, &names, &mut surveys)?;
    if summary.refusal.is_none() {
        let empty = surveys.is_empty().then_some(OpenError::Lost);
        summary.refusal = empty.or(verdict(&surveys.iter().collect::<Vec<_>>(), purged, durable).err());
    }
    Ok(summary)
}

/// Reads one segment. `None` if it was given back meanwhile: it loses its name before it is used again.
fn survey<S: Storage>(
    disk: &mut Disk<S>,
    generation: u64,
    summary: &mut Summary,
    tell: &mut impl FnMut(Finding<'_>),
) -> Result<Option<SegmentScan>, StorageError> {
    let name = segment_name(generation);
    let read = disk.open(name.clone()).and_then(|file| match load_head(disk, &file, generation)? {
        Ok(head) => {
            let mut window = Window::new(disk, &file, head.header.size);
            tell_segment(&name, &mut window, head.header, summary, tell).map(Ok)
        }
        Err(reason) => Ok(Err(reason)),
    });
    if !disk.list()?.contains(&name) {
        return Ok(None);
    }
    let outline = read?.map_err(|reason| {
        let (problem, fault) = explain(&name, reason, summary);
        tell(Finding::Unreadable { file: &name, problem });
        fault
    });
    Ok(Some(SegmentScan { file: name, generation, outline }))
}

/// Lets the log end where it ended when it was read, if it has gone on from there since. `names` were listed after the reading.
fn leave_out_growth<S: Storage>(
    disk: &mut Disk<S>,
    names: &[String],
    surveys: &mut Vec<SegmentScan>,
) -> Result<(), StorageError> {
    let is_open = |survey: &SegmentScan| survey.outline.is_ok_and(|outline| outline.stop != Stop::Sealed);
    let Some(end) = surveys.iter().position(is_open).or(surveys.len().checked_sub(1)) else { return Ok(()) };
    let SegmentScan { file: name, generation, outline: Ok(outline) } = &mut surveys[end] else { return Ok(()) };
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
        surveys.truncate(end + 1);
    }
    Ok(())
}

fn tell_segment(
    file: &str,
    content: &mut dyn Content,
    header: SegmentHeader,
    summary: &mut Summary,
    tell: &mut impl FnMut(Finding<'_>),
) -> Result<Outline, StorageError> {
    tell(Finding::Segment { file, header: &header });
    summary.segments += 1;
    let outline = Outline::read(content, header, &mut |link| {
        if link.header.kind == RecordKind::Data {
            summary.records += 1;
            summary.bytes += link.body.len() as u64;
        }
        let offset = link.offset as u64;
        let purged_before = purged_before(link);
        tell(Finding::Record { file, offset, header: &link.header, body: link.body, purged_before });
    })?;
    let end = End {
        offset: outline.position as u64,
        next: Sequence(outline.next),
        what: match outline.stop {
            Stop::Sealed => EndKind::Sealed,
            Stop::Marked => EndKind::Marked,
            Stop::Broken(fault) => EndKind::Broken(fault),
        },
        records_behind: outline.evidence.records,
        durable_behind: Sequence(outline.evidence.durable),
    };
    tell(Finding::End { file, end: &end });
    Ok(outline)
}

/// The problem for people, the fault for the verdict, and the refusal if opening would come no further than here.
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
