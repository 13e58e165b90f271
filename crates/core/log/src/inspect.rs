//! Looking at a log without touching it: every segment, every record, every problem, with places, and what opening
//! it would answer. For tools that dump or verify a log, that of a running, stopped or broken member alike. It
//! repairs nothing.
//!
//! The log of a running member may be caught in the middle of a write; its tail then looks torn. What it begins or gives
//! back meanwhile is no damage.

use crate::disk::Disk;
use crate::error::{OpenError, StorageError};
use crate::format::{Fault, FileKind, RecordHeader, RecordKind, SegmentHeader, VERSION, segment_name};
use crate::load::{Head, Unreadable, load};
use crate::log::Sequence;
use crate::storage::Storage;
use crate::tail::{Outline, SegmentScan, verdict};
use crate::unreadable::Lost;
use crate::walk::{Stop, purged_before};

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

/// A segment's header and what the disk does not give back of the rest, or why it cannot be looked at.
type Segment = Result<(Head, Lost), Unreadable>;

/// A segment as it was read.
struct Content {
    generation: u64,
    segment: Segment,
    bytes: Vec<u8>,
}

/// Goes through all files of the folder and tells what it finds. Fails only if the storage does.
pub fn inspect<S: Storage>(storage: &mut S, mut tell: impl FnMut(Finding<'_>)) -> Result<Summary, StorageError> {
    let mut disk = Disk { storage };
    let (names, newest) = read_end(&mut disk)?;
    let mut generations = Vec::new();
    for name in &names {
        match FileKind::of(name) {
            FileKind::Segment(generation) => generations.push(generation),
            FileKind::Spare | FileKind::Unfinished => tell(Finding::Spare { file: name }),
            FileKind::Other => tell(Finding::Other { file: name }),
        }
    }
    generations.sort_unstable();
    let mut summary = Summary { segments: 0, records: 0, bytes: 0, refusal: None };
    let mut surveys = Vec::new();
    // Everything before this generation was given back while it was looked at.
    let mut purged = 0;
    let mut buffer = Vec::new();
    for &generation in &generations {
        let read_before = newest.iter().find(|content| content.generation == generation);
        let just_read;
        let (segment, bytes) = match read_before {
            Some(content) => (&content.segment, &content.bytes),
            None => match read(&mut disk, generation, &mut buffer)? {
                Some(segment) => {
                    just_read = segment;
                    (&just_read, &buffer)
                }
                None => {
                    purged = generation + 1;
                    continue;
                }
            },
        };
        let file = segment_name(generation);
        let outline = match segment {
            Ok((head, lost)) => Ok(tell_segment(&file, (bytes, lost), head.header, &mut summary, &mut tell)),
            Err(reason) => {
                let (problem, fault) = explain(&file, *reason, &mut summary);
                tell(Finding::Unreadable { file: &file, problem });
                Err(fault)
            }
        };
        surveys.push(SegmentScan { file, generation, outline });
    }
    if summary.refusal.is_none() {
        let empty = surveys.is_empty().then_some(OpenError::Lost);
        summary.refusal = empty.or(verdict(&surveys.iter().collect::<Vec<_>>(), purged).err());
    }
    Ok(summary)
}

/// The names of all files, and the two newest segments, of which the newer is read first: a log that goes on seals one
/// before it writes to the next, so what was seen in the next is never ahead of what is seen in the one before. All others
/// were sealed before the names were listed.
fn read_end<S: Storage>(disk: &mut Disk<S>) -> Result<(Vec<String>, Vec<Content>), StorageError> {
    let mut last: Option<Content> = None;
    loop {
        let names = disk.list()?;
        let segments = names.iter().filter_map(|name| match FileKind::of(name) {
            FileKind::Segment(generation) => Some(generation),
            _ => None,
        });
        let Some(newest) = segments.max() else { return Ok((names, Vec::new())) };
        if last.as_ref().is_none_or(|content| content.generation < newest) {
            last = read_apart(disk, newest)?;
            if last.as_ref().is_none_or(Content::is_sealed) {
                // The next one is there by now, unless it is lost.
                continue;
            }
        }
        let before = newest.checked_sub(1).filter(|&before| names.contains(&segment_name(before)));
        let before = before.map_or(Ok(None), |before| read_apart(disk, before))?;
        return Ok((names, before.into_iter().chain(last).collect()));
    }
}

fn read_apart<S: Storage>(disk: &mut Disk<S>, generation: u64) -> Result<Option<Content>, StorageError> {
    let mut bytes = Vec::new();
    let segment = read(disk, generation, &mut bytes)?;
    Ok(segment.map(|segment| Content { generation, segment, bytes }))
}

/// Reads a segment whole. `None` if it was given back meanwhile: it loses its name before it is used again.
fn read<S: Storage>(
    disk: &mut Disk<S>,
    generation: u64,
    buffer: &mut Vec<u8>,
) -> Result<Option<Segment>, StorageError> {
    let name = segment_name(generation);
    let segment = disk.open(name.clone()).and_then(|file| load(disk, &file, generation, buffer));
    if disk.list()?.contains(&name) { segment.map(Some) } else { Ok(None) }
}

impl Content {
    fn is_sealed(&self) -> bool {
        let outline = |(head, lost): &(Head, Lost)| Outline::of(&self.bytes, lost, head.header, |_| {});
        self.segment.as_ref().is_ok_and(|segment| outline(segment).stop == Stop::Sealed)
    }
}

fn tell_segment(
    file: &str,
    (bytes, lost): (&[u8], &Lost),
    header: SegmentHeader,
    summary: &mut Summary,
    tell: &mut impl FnMut(Finding<'_>),
) -> Outline {
    tell(Finding::Segment { file, header: &header });
    summary.segments += 1;
    let outline = Outline::of(bytes, lost, header, |link| {
        if link.header.kind == RecordKind::Data {
            summary.records += 1;
            summary.bytes += link.body.len() as u64;
        }
        let (offset, purged_before) = (link.offset as u64, purged_before(link));
        tell(Finding::Record { file, offset, header: &link.header, body: link.body, purged_before });
    });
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
    outline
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
