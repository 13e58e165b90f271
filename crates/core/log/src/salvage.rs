//! Salvage: reads the intact records of a log that recovery refuses, and starts a new log.
//!
//! The [crate's head](crate) defines the terms sequence, generation, live, chain, roll, seal, mark and spare.
//!
//! # The problem
//!
//! A member can fetch lost entries from its peers, but it must know how much it had acknowledged. Its damaged log may
//! also hold the last copy of some records. So the member can neither truncate nor delete that log.
//!
//! # The rule
//!
//! **A salvage erases nothing.** [`salvage`] only reads. It skips the damage, returns every intact record, and reports
//! whether the end of the log is known ([`KnownEnd`]).
//!
//! [`Salvage::replace_log`] then writes a segment with the next generation, whose header excludes all older segments
//! from the log. One rename makes that segment live. The old ones are then [set aside](crate::aside), after a crash by
//! the next open.
//!
//! # Example
//!
//! Records 1 to 4 are acknowledged. The mark after them holds the user's note, a short summary of the records.
//!
//! | damage | records returned | end |
//! |---|---|---|
//! | record 2 is corrupt | 1, 3, 4 | [`KnownEnd::Read`] |
//! | record 4 is corrupt | 1, 2, 3 | [`KnownEnd::Noted`] |
//! | the file is cut off after record 3 | 1, 2, 3 | [`KnownEnd::Unknown`] |

use std::io::IoSlice;

use bytes::Bytes;

use crate::aside::move_aside;
use crate::batch::{Append, BatchPosition, Encoded};
use crate::clean_stop;
use crate::disk::{Disk, Named};
use crate::error::{OpenError, StorageError};
use crate::format::{
    FileKind, HEADER_BLOCK, RECORD_HEADER_LENGTH, RecordHeader, RecordKind, SegmentHeader, body_checksum,
    generation_of, record_size, segment_name, unfinished_name,
};
use crate::load::{load_header_if_readable, salt_of_first_record};
use crate::options::LogOptions;
use crate::reading::record_of;
use crate::record::Record;
use crate::sites::crash_site;
use crate::storage::Storage;
use crate::tail::Outline;
use crate::walk::{Link, Stop, intact, next_candidate, note_in, record_at};
use crate::window::{Content, Window};

/// The result of reading a damaged log.
#[derive(Clone, Debug)]
pub struct Salvage {
    /// Whether acknowledged records may be lost after the last intact one.
    pub end: KnownEnd,
    /// The note in the mark after the last acknowledged record. Empty if that mark is lost.
    pub note: Bytes,
    highest_generation: u64,
    highest_sequence: u64,
    salt: u32,
}

/// How well the end of a damaged log is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownEnd {
    /// The last acknowledged record is intact.
    Read,
    /// The last acknowledged record is lost, but the note after it is intact.
    Noted,
    /// The last acknowledged record may be lost, and no note describes it.
    Unknown,
}

/// A segment with a usable header.
struct OpenSegment<'a, S: Storage> {
    header: SegmentHeader,
    /// The content. It is shorter than `header.size` if the file was truncated.
    window: Window<'a, S>,
}

/// Calls `visit` with every intact data record, in order. Records may be missing between any two of them.
///
/// Use it on a log that [`Log::open`](crate::Log::open) refuses as damaged. It also reads an undamaged log.
///
/// # Errors
/// The storage fails.
pub fn salvage<S: Storage>(storage: &mut S, mut visit: impl FnMut(Record)) -> Result<Salvage, OpenError> {
    let mut disk = Disk { storage };
    let names = disk.list()?;
    let mut generations: Vec<u64> = names.iter().filter_map(|name| generation_of(name)).collect();
    generations.sort_unstable();
    // Recovery drops the page cache only for the last two segments. The cache may hide damage in the others.
    for &generation in &generations {
        let file = disk.open(segment_name(generation))?;
        disk.drop_cache(&file)?;
    }
    let oldest = oldest_live(&mut disk, &generations)?;
    let durable = clean_stop::durable(&mut disk.storage, &names);
    let mut scan = Scan { oldest, durable, ..Scan::default() };
    for generation in generations.into_iter().filter(|&generation| generation >= oldest) {
        let file = disk.open(segment_name(generation))?;
        scan.highest_generation = generation;
        match read(&mut disk, &file, generation)? {
            Some(segment) => scan.take(segment, &mut visit)?,
            None => scan.take_without_header(&mut disk, &file, &mut visit)?,
        }
    }
    Ok(scan.finish())
}

/// The oldest live generation, according to the readable segment headers and purge records.
fn oldest_live<S: Storage>(disk: &mut Disk<S>, generations: &[u64]) -> Result<u64, OpenError> {
    let mut oldest = 1;
    for &generation in generations {
        let file = disk.open(segment_name(generation))?;
        if let Some(OpenSegment { header, mut window }) = read(disk, &file, generation)? {
            oldest = oldest.max(Outline::read(&mut window, header, &mut |_| {})?.oldest());
        }
    }
    Ok(oldest)
}

/// The segment, or `None` if not even its header can be read.
fn read<'a, S: Storage>(
    disk: &'a mut Disk<S>,
    file: &'a Named<S::File>,
    generation: u64,
) -> Result<Option<OpenSegment<'a, S>>, OpenError> {
    let length = disk.length(file)?;
    let Ok(head) = load_header_if_readable(disk, file, generation, length)? else { return Ok(None) };
    let header = head.header;
    if !header.is_possible() || header.size > LogOptions::SEGMENT_SIZE_MAX || header.size < LogOptions::SEGMENT_SIZE_MIN
    {
        return Ok(None);
    }
    Ok(Some(OpenSegment { header, window: Window::new(disk, file, header.size.min(length)) }))
}

/// The fields of a segment's header that join it to the segment before.
#[derive(Clone, Copy, PartialEq, Eq)]
struct SegmentStart {
    generation: u64,
    first: u64,
    previous: u32,
}

/// The state of a salvage after the segments that it has read so far.
#[derive(Default)]
struct Scan {
    oldest: u64,
    /// The values that the next segment's header must have.
    due: Option<SegmentStart>,
    /// The latest segment ends with a mark.
    ended: bool,
    /// The latest segment ends with a seal, so another must follow.
    sealed: bool,
    /// The sequence and the note of the latest mark.
    mark: Option<(u64, Vec<u8>)>,
    /// The highest sequence that is proven durable.
    durable: u64,
    highest_generation: u64,
    highest_sequence: u64,
    /// Whether there is damage after the last intact data record.
    gap_at_end: bool,
    salt: Option<u32>,
}

impl Scan {
    /// Reads a segment that has lost its header. Only a mark or a seal then proves where its records end.
    fn take_without_header<S: Storage>(
        &mut self,
        disk: &mut Disk<S>,
        file: &Named<S::File>,
        visit: &mut dyn FnMut(Record),
    ) -> Result<(), StorageError> {
        let generation = self.highest_generation;
        self.record_gap();
        self.ended = false;
        self.mark = None;
        self.salt = self.salt.or(salt_of_first_record(disk, file, generation)?);
        let Some(salt) = self.salt else { return Ok(()) };
        let size = disk.length(file)?.min(LogOptions::SEGMENT_SIZE_MAX);
        let header = SegmentHeader::for_search(generation, size, salt);
        let first = HEADER_BLOCK.min(size);
        self.search(&mut Window::new(disk, file, size), &header, usize::try_from(first).expect("one block"), visit)?;
        if !self.ended && !self.sealed {
            self.record_gap();
        }
        Ok(())
    }

    /// Reads a segment that has a usable header: follows its chain, and searches for intact records after a break.
    fn take<S: Storage>(
        &mut self,
        segment: OpenSegment<'_, S>,
        visit: &mut dyn FnMut(Record),
    ) -> Result<(), StorageError> {
        let OpenSegment { header, mut window } = segment;
        let generation = header.generation;
        self.salt.get_or_insert(header.salt);
        self.durable = self.durable.max(header.durable());

        let outline = Outline::read(&mut window, header, &mut |_| {})?;
        if self.is_premature(&outline) {
            return Ok(());
        }

        let start = SegmentStart { generation, first: header.first, previous: header.previous };
        let expected = match self.due {
            Some(due) => start == due,
            None if self.oldest == 1 => start == SegmentStart { generation: 1, first: 1, previous: 0 },
            None => generation == self.oldest,
        };
        if !expected || self.ended {
            self.record_gap();
        }

        self.durable = self.durable.max(outline.durable());
        // A failing disk may return less on this second pass. So continue with this pass's result, which matches the
        // visited records.
        let outline = Outline::read(&mut window, header, &mut |link| self.visit_record(link, visit))?;
        self.due = Some(SegmentStart { generation: generation + 1, first: outline.next, previous: outline.chain });
        self.ended = false;
        self.sealed = outline.stop == Stop::Sealed;
        self.mark = None;

        match outline.stop {
            Stop::Sealed => {}
            Stop::Marked if outline.evidence.durable < outline.next => {
                self.end_at_mark(record_at(&mut window, &header, outline.position)?, &header);
            }
            // A mark here is stale: the batch that should have overwritten it never reached the disk.
            Stop::Marked | Stop::Broken(_) => self.search(&mut window, &header, outline.position, visit)?,
        }

        // A truncated file may have lost records, unless its mark is in the remaining part.
        if (window.length() as u64) < header.size && !self.ended {
            self.record_gap();
        }
        Ok(())
    }

    /// Whether this is the empty segment of a roll that crashed before its seal. The log then ends in the previous one.
    fn is_premature(&self, outline: &Outline) -> bool {
        let SegmentHeader { generation, first, .. } = outline.header;
        let after_seal = self.due.map(|due| (due.generation, due.first + 1));
        !self.sealed && !outline.is_used() && after_seal == Some((generation, first))
    }

    fn record_gap(&mut self) {
        self.gap_at_end = true;
    }

    fn visit_record(&mut self, link: &Link<'_>, visit: &mut dyn FnMut(Record)) {
        self.highest_sequence = self.highest_sequence.max(link.header.sequence);
        if let Some(record) = record_of(link) {
            self.gap_at_end = false;
            visit(record);
        }
    }

    /// Records the mark at the start of `bytes` as the end of the log.
    fn end_at_mark(&mut self, bytes: &[u8], header: &SegmentHeader) {
        self.ended = true;
        let mark = RecordHeader::decode(bytes, 0, header.generation, header.salt);
        self.mark = mark.and_then(|(mark, _)| Some((mark.sequence, note_in(bytes, header)?)));
    }

    /// Searches for intact records after a break in the chain.
    fn search(
        &mut self,
        content: &mut dyn Content,
        header: &SegmentHeader,
        from: usize,
        visit: &mut dyn FnMut(Record),
    ) -> Result<(), StorageError> {
        let mut position = from;
        let mut read_to = from;
        let mut found_any = false;
        while position + RECORD_HEADER_LENGTH <= content.length() {
            let bytes = record_at(content, header, position)?;
            let Some((found, checksum, size)) = intact(bytes, header) else {
                position += next_candidate(bytes, header);
                continue;
            };

            self.durable = self.durable.max(found.durable);
            if found.kind == RecordKind::Mark {
                self.end_at_mark(bytes, header);
            } else if found.sequence > self.highest_sequence {
                if !found_any {
                    self.record_gap();
                    found_any = true;
                }
                self.ended = false;
                // The damage precedes this record, so the next segment can continue from here without a gap.
                self.due = Some(SegmentStart {
                    generation: header.generation + 1,
                    first: found.sequence + 1,
                    previous: checksum,
                });
                self.sealed = found.kind == RecordKind::Seal;
                let body = &bytes[RECORD_HEADER_LENGTH..][..found.length as usize];
                self.visit_record(&Link { offset: position, header: found, body }, visit);
            }

            position += size;
            read_to = position;
        }

        // An unreadable block after the last intact record may hold more records, unless a mark or a seal was found.
        let end_lost = !self.ended && !self.sealed && content.lost().from(read_to).is_some();
        if self.durable > self.highest_sequence || end_lost {
            self.record_gap();
        }
        Ok(())
    }

    fn finish(mut self) -> Salvage {
        let marked = self.mark.take().filter(|(sequence, _)| *sequence >= self.durable);
        let note = marked.map_or_else(Bytes::new, |(_, note)| note.into());
        // If the last segment is sealed, its successor is lost with all its records.
        let end = if !self.gap_at_end && !self.sealed && self.durable <= self.highest_sequence {
            KnownEnd::Read
        } else if note.is_empty() {
            KnownEnd::Unknown
        } else {
            KnownEnd::Noted
        };
        Salvage {
            end,
            note,
            highest_generation: self.highest_generation,
            highest_sequence: self.highest_sequence.max(self.durable),
            salt: self.salt.unwrap_or(0),
        }
    }
}

impl Salvage {
    /// Begins a new log with these records, and sets all segments of the damaged one aside. Then the log can be opened
    /// again.
    ///
    /// # Errors
    /// The storage fails. The log is then as damaged as before, or replaced.
    ///
    /// # Panics
    /// The records do not fit a segment.
    pub fn replace_log<S: Storage>(
        &self,
        storage: &mut S,
        options: &LogOptions,
        records: &[Append<'_>],
        note: &[u8],
    ) -> Result<(), OpenError> {
        let mut disk = Disk { storage };
        let generation = self.highest_generation + 1;
        let header = SegmentHeader {
            generation,
            size: options.segment_size,
            first: self.highest_sequence + 2,
            oldest: generation,
            previous: 0,
            salt: self.salt,
        };
        let at = BatchPosition { segment: &header, next: header.first, chain: header.chain() };
        let batch = Encoded::new(RecordKind::Data, records, &at, Vec::new());
        let block = header.block();
        let mark = mark(&header, batch.next - 1, batch.chain, note);
        let content = [&[IoSlice::new(&block)], &batch.slices()[..], &[IoSlice::new(&mark)]].concat();
        let bytes: usize = content.iter().map(|part| part.len()).sum();
        assert!(bytes as u64 <= header.size, "the first records of a new log fit its segment");

        let names = disk.list()?;
        let file = unused_file(&mut disk, &names, &header)?;
        crash_site("salvage.before-write");
        disk.write_at(&file, 0, &content)?;
        crash_site("salvage.before-sync");
        disk.sync(&file)?;
        crash_site("salvage.before-rename");
        disk.rename(&file.name, &segment_name(generation))?;
        crash_site("salvage.after-rename");
        disk.sync_folder()?;
        crash_site("salvage.after-folder-sync");
        Ok(move_aside(&mut disk, names.iter().filter_map(|name| generation_of(name)))?)
    }
}

/// Returns a file for the first segment of a new log. Prefers a spare, so that a full disk does not stop a repair.
fn unused_file<S: Storage>(
    disk: &mut Disk<S>,
    names: &[String],
    header: &SegmentHeader,
) -> Result<Named<S::File>, StorageError> {
    for name in names.iter().filter(|name| FileKind::of(name) == FileKind::Spare) {
        let file = disk.open(name.clone())?;
        if disk.length(&file)? == header.size {
            return Ok(file);
        }
    }
    let unfinished = unfinished_name(header.generation);
    if names.contains(&unfinished) {
        disk.remove(&unfinished)?;
    }
    let file = disk.create(unfinished)?;
    disk.allocate(&file, header.size)?;
    Ok(file)
}

fn mark(header: &SegmentHeader, last: u64, chain: u32, note: &[u8]) -> Vec<u8> {
    let mark = RecordHeader {
        kind: RecordKind::Mark,
        group: 0,
        sequence: last,
        durable: last,
        generation: header.generation,
        length: u32::try_from(note.len()).expect("at most NOTE_MAX"),
        previous: chain,
        body: body_checksum(header.salt, &[note]),
    };
    let mut bytes = mark.encode(header.salt).to_vec();
    bytes.extend_from_slice(note);
    bytes.resize(usize::try_from(record_size(note.len() as u64)).expect("small"), 0);
    bytes
}
