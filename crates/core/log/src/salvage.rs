//! Salvage of a log that recovery refuses: reads its intact records, finds out whether its end is among them, and begins a new log.
//! Nothing is changed before [`Salvage::replace_log`] is called. It knows no more of records than the log does.
//!
//! Invariant: **a salvage erases nothing.** The new log begins in a segment behind all others, which gets its name in one step and
//! retires them. They are then [set aside](crate::aside). After a crash in between, the next opening does that.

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
use crate::load::{load_header_if_there, salt_of_first_record};
use crate::record::Record;
use crate::options::LogOptions;
use crate::reading::record_of;
use crate::sites::crash_site;
use crate::storage::Storage;
use crate::tail::Outline;
use crate::walk::{Link, Stop, intact, next_candidate, note_in, record_at};
use crate::window::{Content, Window};

/// What is left of a damaged log.
#[derive(Clone, Debug)]
pub struct Salvage {
    /// Whether anything that was acknowledged may have stood behind the last record that can be read.
    pub end: KnownEnd,
    /// The note behind the last acknowledged record. It is empty if it is lost.
    pub note: Bytes,
    highest_generation: u64,
    highest_sequence: u64,
    salt: u32,
}

/// What is known of the end of a damaged log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownEnd {
    /// The last record that was acknowledged is among those that can be read.
    Read,
    /// It is lost, but the note that was written behind it is not.
    Noted,
    /// It may be lost, and nothing tells what it was.
    Unknown,
}

/// A segment as far as it can be read at all.
struct Piece<'a, S: Storage> {
    header: SegmentHeader,
    /// Shorter than the header says if the file is.
    window: Window<'a, S>,
}

/// Shows every intact record, in order. Behind the first damage, others may be lost between any two of them.
///
/// It is meant for a log that [`Log::open`](crate::Log::open) refuses as damaged; of a sound one everything is read as well.
///
/// # Errors
/// The storage fails, or a segment is of another program or version.
pub fn salvage<S: Storage>(storage: &mut S, mut show: impl FnMut(Record)) -> Result<Salvage, OpenError> {
    let mut disk = Disk { storage };
    let names = disk.list()?;
    let mut generations: Vec<u64> = names.iter().filter_map(|name| generation_of(name)).collect();
    generations.sort_unstable();
    // The system's cache may hide damage in a segment that an opening has not read past it.
    for &generation in &generations {
        let file = disk.open(segment_name(generation))?;
        disk.drop_cache(&file)?;
    }
    let oldest = oldest_live(&mut disk, &generations)?;
    let durable = clean_stop::durable(&mut disk.storage, &names);
    let mut reading = Reading { oldest, durable, ..Reading::default() };
    for generation in generations.into_iter().filter(|&generation| generation >= oldest) {
        let file = disk.open(segment_name(generation))?;
        reading.highest_generation = generation;
        match read(&mut disk, &file, generation)? {
            Some(piece) => reading.take(piece, &mut show)?,
            None => reading.take_without_header(&mut disk, &file, &mut show)?,
        }
    }
    Ok(reading.finish())
}

/// The oldest generation that is part of the log, as far as anything that can be read says.
fn oldest_live<S: Storage>(disk: &mut Disk<S>, generations: &[u64]) -> Result<u64, OpenError> {
    let mut oldest = 1;
    for &generation in generations {
        let file = disk.open(segment_name(generation))?;
        if let Some(Piece { header, mut window }) = read(disk, &file, generation)? {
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
) -> Result<Option<Piece<'a, S>>, OpenError> {
    let length = disk.length(file)?;
    let Ok(head) = load_header_if_there(disk, file, generation, length)? else { return Ok(None) };
    let header = head.header;
    if !header.is_possible() || header.size > LogOptions::SEGMENT_SIZE_MAX || header.size < LogOptions::SEGMENT_SIZE_MIN
    {
        return Ok(None);
    }
    Ok(Some(Piece { header, window: Window::new(disk, file, header.size.min(length)) }))
}

/// How far the log was read.
#[derive(Default)]
struct Reading {
    oldest: u64,
    /// What the next segment must begin with, while there is no damage: generation, first sequence, chain.
    due: Option<(u64, u64, u32)>,
    /// The last segment ended as the last one of a sound log does.
    ended: bool,
    /// The last segment says that another follows.
    sealed: bool,
    /// The last mark that was found, if it stands behind all records: its sequence and its note.
    mark: Option<(u64, Vec<u8>)>,
    /// The highest sequence that anything says was durable.
    durable: u64,
    highest_generation: u64,
    highest_sequence: u64,
    /// Whether something was lost behind the last record of the user's.
    gap_at_end: bool,
    salt: Option<u32>,
}

impl Reading {
    /// The newest segment so far has lost its header. Only a mark or a seal then tells where its records end.
    fn take_without_header<S: Storage>(
        &mut self,
        disk: &mut Disk<S>,
        file: &Named<S::File>,
        show: &mut dyn FnMut(Record),
    ) -> Result<(), StorageError> {
        let generation = self.highest_generation;
        self.damage();
        self.ended = false;
        self.mark = None;
        self.salt = self.salt.or(salt_of_first_record(disk, file, generation)?);
        let Some(salt) = self.salt else { return Ok(()) };
        let size = disk.length(file)?.min(LogOptions::SEGMENT_SIZE_MAX);
        let header = SegmentHeader::for_search(generation, size, salt);
        let first = HEADER_BLOCK.min(size);
        self.search(&mut Window::new(disk, file, size), &header, usize::try_from(first).expect("one block"), show)?;
        if !self.ended && !self.sealed {
            self.damage();
        }
        Ok(())
    }

    fn take<S: Storage>(&mut self, piece: Piece<'_, S>, show: &mut dyn FnMut(Record)) -> Result<(), StorageError> {
        let Piece { header, mut window } = piece;
        let generation = header.generation;
        self.salt.get_or_insert(header.salt);
        self.durable = self.durable.max(header.durable());
        let outline = Outline::read(&mut window, header, &mut |_| {})?;
        if self.is_premature(&outline) {
            return Ok(());
        }
        let expected = match self.due {
            Some(due) => due == (generation, header.first, header.previous),
            None if self.oldest == 1 => (generation, header.first, header.previous) == (1, 1, 0),
            None => generation == self.oldest,
        };
        if !expected || self.ended {
            self.damage();
        }
        self.durable = self.durable.max(outline.durable());
        // A failing disk may give less than just now: the outline of the records that were shown counts.
        let outline = Outline::read(&mut window, header, &mut |link| self.file(link, show))?;
        self.due = Some((generation + 1, outline.next, outline.chain));
        self.ended = false;
        self.sealed = outline.stop == Stop::Sealed;
        self.mark = None;
        match outline.stop {
            Stop::Sealed => {}
            Stop::Marked if outline.evidence.durable < outline.next => {
                self.end(record_at(&mut window, &header, outline.position)?, &header);
            }
            // The mark of an earlier end: what should have taken its place never reached the disk.
            Stop::Marked | Stop::Broken(_) => self.search(&mut window, &header, outline.position, show)?,
        }
        // A shorter file than there should be has lost its end, unless the mark was before that.
        if (window.length() as u64) < header.size && !self.ended {
            self.damage();
        }
        Ok(())
    }

    /// What a roll leaves that died before its seal: nothing was ever written there, and the log ends in the segment
    /// before.
    fn is_premature(&self, outline: &Outline) -> bool {
        let SegmentHeader { generation, first, .. } = outline.header;
        let behind_a_seal = self.due.map(|(due, next, _)| (due, next + 1));
        !self.sealed && !outline.is_used() && behind_a_seal == Some((generation, first))
    }

    fn damage(&mut self) {
        self.gap_at_end = true;
    }

    fn file(&mut self, link: &Link<'_>, show: &mut dyn FnMut(Record)) {
        self.highest_sequence = self.highest_sequence.max(link.header.sequence);
        if let Some(record) = record_of(link) {
            self.gap_at_end = false;
            show(record);
        }
    }

    /// The bytes begin with a mark.
    fn end(&mut self, bytes: &[u8], header: &SegmentHeader) {
        self.ended = true;
        let mark = RecordHeader::decode(bytes, 0, header.generation, header.salt);
        self.mark = mark.and_then(|(mark, _)| Some((mark.sequence, note_in(bytes, header)?)));
    }

    /// Looks behind a break of the chain for records that are whole.
    fn search(
        &mut self,
        content: &mut dyn Content,
        header: &SegmentHeader,
        from: usize,
        show: &mut dyn FnMut(Record),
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
                self.end(bytes, header);
            } else if found.sequence > self.highest_sequence {
                if !found_any {
                    self.damage();
                    found_any = true;
                }
                self.ended = false;
                // What is damaged lies before this: the next segment may follow it without a gap, and must if it is a seal.
                self.due = Some((header.generation + 1, found.sequence + 1, checksum));
                self.sealed = found.kind == RecordKind::Seal;
                let body = &bytes[RECORD_HEADER_LENGTH..][..found.length as usize];
                self.file(&Link { offset: position, header: found, body }, show);
            }
            position += size;
            read_to = position;
        }
        // What is lost behind all that could be read may have been the end, unless a mark says that there is nothing.
        let end_lost = !self.ended && !self.sealed && content.lost().from(read_to).is_some();
        if self.durable > self.highest_sequence || end_lost {
            self.damage();
        }
        Ok(())
    }

    fn finish(mut self) -> Salvage {
        let marked = self.mark.take().filter(|(sequence, _)| *sequence >= self.durable);
        let note = marked.map_or_else(Bytes::new, |(_, note)| note.into());
        // A segment that says that another follows, and none does: whatever stood there is gone.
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
    /// Begins a new log with these records, and sets all segments of the damaged one aside. Then the log can be opened again.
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

/// A file for the first segment of a new log. A spare comes first, so that a full disk does not stop a repair.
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
