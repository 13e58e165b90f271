//! Salvage of a log that recovery refuses: reads its intact records, and continues it once the user has accepted the loss. Nothing
//! is changed before [`Salvage::cut`] is called. It knows no more of records than the log does.
//!
//! A damaged log is cut where the damage begins and continued with records of the user's, in one step: the segment
//! that holds the damage is written anew under another name, with the records, and then takes the old one's name. A
//! crash before that leaves the old log, one after it the new one, with later segments behind it that are in nobody's
//! chain: the next salvage finds those as damage once more and comes to the same end.

use std::io::IoSlice;
use std::ops::ControlFlow;

use bytes::Bytes;

use crate::batch::{Append, BatchPosition, Encoded};
use crate::disk::{Disk, Named};
use crate::error::{OpenError, StorageError};
use crate::format::{
    ALIGNMENT, FileKind, HEADER_BLOCK, HEADER_BLOCK_LENGTH, PURGE_RECORD, RECORD_HEADER, RECORD_HEADER_LENGTH,
    RecordHeader, RecordKind, SegmentHeader, body_checksum, record_size, segment_name, unfinished_name,
};
use crate::load::load_header_if_there;
use crate::log::{Record, Sequence};
use crate::options::LogOptions;
use crate::reading::{Place, read_records, record_of};
use crate::sites::crash_site;
use crate::storage::Storage;
use crate::tail::Outline;
use crate::walk::{Link, Stop, note_in, record_at};
use crate::window::{Content, PIECE, Window};

/// How many records a salvaged log can be continued with.
const NEW_RECORDS_MAX: u64 = 8;

/// What is left of a damaged log.
#[derive(Clone, Debug)]
pub struct Salvage {
    /// Whether anything that was acknowledged may have stood behind the last record that can be read.
    pub end: KnownEnd,
    /// Where the log begins, if that is before the damage.
    first: Option<Place>,
    /// Where the log will be cut, if anything of it can stay.
    place: Option<CutPoint>,
    /// The oldest generation that is part of the log.
    oldest: u64,
    highest_generation: u64,
    highest_sequence: u64,
    salt: u32,
    /// The newest segment, if nothing was written to it.
    unused: Option<SegmentHeader>,
}

/// What is known of the end of a damaged log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KnownEnd {
    /// The last record that was acknowledged is among those that can be read.
    Read,
    /// It is lost, but the note that was written behind it is not.
    Noted(Bytes),
    /// It may be lost, and nothing tells what it was.
    Unknown,
}

/// A place where a segment's chain can be cut.
#[derive(Clone, Copy, Debug)]
struct CutPoint {
    header: SegmentHeader,
    position: usize,
    next: u64,
    chain: u32,
}

/// A segment as far as it can be read at all.
struct Piece<'a, S: Storage> {
    header: SegmentHeader,
    /// Shorter than the header says if the file is.
    window: Window<'a, S>,
}

/// Shows every intact record, in order. Behind the first damage, others may be lost between any two of them.
///
/// The log is to be continued with records of `room` bytes at most, headers not counted:
/// records that leave no room for them in their segment count as lost. It is meant for a log that
/// [`Log::open`](crate::Log::open) refuses as damaged; of a sound one everything is read as well.
///
/// # Errors
/// The storage fails, or a segment is of another program or version.
pub fn salvage<S: Storage>(storage: &mut S, room: u64, mut show: impl FnMut(Record)) -> Result<Salvage, OpenError> {
    let mut disk = Disk { storage };
    let mut generations: Vec<u64> = disk.list()?.iter().filter_map(|name| generation_of(name)).collect();
    generations.sort_unstable();
    // All that stays is to stand on the disk. The system's cache may hide damage in a segment that an opening has not
    // read past it; behind the cut that segment is one of the newest, and the log would be refused once more.
    for &generation in &generations {
        let file = disk.open(segment_name(generation))?;
        disk.drop_cache(&file)?;
    }
    let oldest = oldest_live(&mut disk, &generations)?;
    let needed = room + PURGE_RECORD + NEW_RECORDS_MAX * (RECORD_HEADER + 8) + RECORD_HEADER;
    let mut reading = Reading { oldest, needed, ..Reading::default() };
    for generation in generations.into_iter().filter(|&generation| generation >= oldest) {
        let file = disk.open(segment_name(generation))?;
        reading.take(generation, read(&mut disk, &file, generation)?, &mut show)?;
    }
    Ok(reading.finish())
}

fn generation_of(name: &str) -> Option<u64> {
    match FileKind::of(name) {
        FileKind::Segment(generation) => Some(generation),
        _ => None,
    }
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
    /// Bytes that the cut must leave free in its segment.
    needed: u64,
    first: Option<Place>,
    /// The last place before the damage that leaves them.
    place: Option<CutPoint>,
    /// What the next segment must begin with, while there is no damage: generation, first sequence, chain.
    due: Option<(u64, u64, u32)>,
    damaged: bool,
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
    /// The highest sequence of a record of the user's.
    last_data: u64,
    /// Whether something was lost behind the last record of the user's.
    gap_at_end: bool,
    salt: Option<u32>,
    /// The newest segment, if nothing was written to it.
    unused: Option<SegmentHeader>,
}

impl Reading {
    fn take<S: Storage>(
        &mut self,
        generation: u64,
        piece: Option<Piece<'_, S>>,
        show: &mut dyn FnMut(Record),
    ) -> Result<(), StorageError> {
        self.highest_generation = generation;
        self.unused = None;
        let Some(Piece { header, mut window }) = piece else {
            self.damage();
            self.ended = false;
            return Ok(());
        };
        self.salt.get_or_insert(header.salt);
        self.durable = self.durable.max(header.durable());
        let outline = Outline::read(&mut window, header, &mut |_| {})?;
        self.unused = (!outline.is_used()).then_some(header);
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
        if !self.damaged {
            self.place = None;
            self.first.get_or_insert(Place { generation, offset: HEADER_BLOCK, sequence: Sequence(header.first) });
        }
        // A failing disk may give less than just now: the outline of the records that were shown counts.
        let outline = Outline::read(&mut window, header, &mut |link| {
            self.cut_place(header, link.offset, link.header.sequence, link.header.previous);
            self.file(link, show);
        })?;
        if outline.stop != Stop::Sealed {
            self.cut_place(header, outline.position, outline.next, outline.chain);
        }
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
        self.damaged = true;
        self.gap_at_end = true;
    }

    fn cut_place(&mut self, header: SegmentHeader, position: usize, next: u64, chain: u32) {
        if !self.damaged && position as u64 + self.needed <= header.size {
            self.place = Some(CutPoint { header, position, next, chain });
        }
    }

    fn file(&mut self, link: &Link<'_>, show: &mut dyn FnMut(Record)) {
        self.highest_sequence = self.highest_sequence.max(link.header.sequence);
        if let Some(record) = record_of(link) {
            self.gap_at_end = false;
            self.last_data = link.header.sequence;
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
        // A segment that says that another follows, and none does: whatever stood there is gone.
        let shown = !self.gap_at_end && !self.sealed && self.durable <= self.highest_sequence;
        let end = match marked {
            _ if shown => KnownEnd::Read,
            Some((_, note)) if !note.is_empty() => KnownEnd::Noted(note.into()),
            _ => KnownEnd::Unknown,
        };
        Salvage {
            end,
            first: self.first,
            place: self.place,
            oldest: self.oldest,
            highest_generation: self.highest_generation,
            highest_sequence: self.highest_sequence.max(self.durable),
            salt: self.salt.unwrap_or(0),
            unused: self.unused,
        }
    }
}

/// The record with which the bytes begin if it is whole, the checksum of its header, and its size.
fn intact(bytes: &[u8], header: &SegmentHeader) -> Option<(RecordHeader, u32, usize)> {
    let (found, checksum) = RecordHeader::decode(bytes, 0, header.generation, header.salt)?;
    let size = usize::try_from(record_size(u64::from(found.length))).ok()?;
    let body = bytes.get(RECORD_HEADER_LENGTH..size)?;
    (found.body == body_checksum(header.salt, &[body])).then_some((found, checksum, size))
}

/// The next offset at which an intact header stands, or at which the bytes are too short to tell.
fn next_candidate(bytes: &[u8], header: &SegmentHeader) -> usize {
    let mut offset = ALIGNMENT;
    while offset + RECORD_HEADER_LENGTH <= bytes.len()
        && RecordHeader::decode(bytes, offset, header.generation, header.salt).is_none()
    {
        offset += ALIGNMENT;
    }
    offset
}

impl Salvage {
    /// Shows the records that can stay, in order and without a gap, as [`read_records`] does.
    pub fn replay<S: Storage, B>(
        &self,
        storage: &mut S,
        show: impl FnMut(Place, Record) -> ControlFlow<B>,
    ) -> Result<Option<B>, OpenError> {
        let Some((first, cut)) = self.first.zip(self.place) else { return Ok(None) };
        read_records(storage, first, Sequence(cut.next - 1), show)
    }

    /// Whether the records before the damage stay when the log is cut. If the damage begins in the oldest segment's
    /// header, nothing is left to stay.
    #[must_use]
    pub fn can_keep(&self) -> bool {
        self.place.is_some()
    }

    /// Cuts the log where the damage begins (or, with `keep` false, leaves nothing of it) and continues it with these
    /// records, at most eight. Then it can be opened again.
    ///
    /// # Errors
    /// The storage fails. Whatever was done, the log is as damaged as before, or sound.
    ///
    /// # Panics
    /// `keep` is asked for what [`can_keep`](Salvage::can_keep) denies, or the records do not fit.
    pub fn cut<S: Storage>(
        &self,
        storage: &mut S,
        options: &LogOptions,
        keep: bool,
        records: &[Append<'_>],
        note: &[u8],
    ) -> Result<(), OpenError> {
        let mut disk = Disk { storage };
        assert!(!keep || self.can_keep(), "there is nothing to keep");
        let place = if keep { self.place } else { None }.unwrap_or_else(|| self.beginning(options));
        // What was purged stays so, though the record that says it may be cut off.
        let oldest = if place.header.oldest == place.header.generation { place.header.oldest } else { self.oldest };
        let body = oldest.to_le_bytes();
        let purge = [Append { group: 0, parts: &[&body] }];
        let segment = &place.header;
        let at = BatchPosition { segment, next: place.next, chain: place.chain };
        let first = Encoded::new(RecordKind::Purge, &purge, &at, Vec::new());
        let at = BatchPosition { segment, next: first.next, chain: first.chain };
        let second = Encoded::new(RecordKind::Data, records, &at, Vec::new());
        let mark = mark(segment, second.next - 1, second.next - 1, second.chain, note);
        let parts: Vec<IoSlice<'_>> = first.slices().into_iter().chain(second.slices()).collect();
        let end = place.position as u64 + first.size + second.size + mark.len() as u64;
        assert!(end <= segment.size, "what continues a salvaged log fits its segment");
        if let Some(unused) = self.unused.filter(|unused| unused.generation > segment.generation) {
            leave_word(&mut disk, &unused, note)?;
        }
        write_anew(&mut disk, &place, &parts, &mark)?;
        drop_others(&mut disk, oldest, segment.generation)?;
        Ok(())
    }

    /// A new log behind the old one, which retires all of it.
    fn beginning(&self, options: &LogOptions) -> CutPoint {
        let generation = self.highest_generation + 1;
        let header = SegmentHeader {
            generation,
            size: options.segment_size,
            first: self.highest_sequence + 2,
            oldest: generation,
            previous: 0,
            salt: self.salt,
        };
        CutPoint { header, position: HEADER_BLOCK_LENGTH, next: header.first, chain: header.chain() }
    }
}

/// Writes the segment anew up to the place and with what follows, and then gives it its name.
fn write_anew<S: Storage>(
    disk: &mut Disk<S>,
    place: &CutPoint,
    records: &[IoSlice<'_>],
    mark: &[u8],
) -> Result<(), StorageError> {
    let header = place.header;
    let unfinished = unfinished_name(header.generation);
    if disk.list()?.contains(&unfinished) {
        disk.remove(&unfinished)?;
    }
    let file: Named<S::File> = disk.create(unfinished)?;
    disk.allocate(&file, header.size)?;
    crash_site("salvage.before-write");
    disk.write_at(&file, 0, &[IoSlice::new(&header.block())])?;
    if place.position > HEADER_BLOCK_LENGTH {
        let (old, mut buffer) = (disk.open(segment_name(header.generation))?, vec![0; PIECE]);
        for start in (HEADER_BLOCK_LENGTH..place.position).step_by(PIECE) {
            let piece = &mut buffer[..PIECE.min(place.position - start)];
            disk.read_at(&old, start as u64, piece)?;
            disk.write_at(&file, start as u64, &[IoSlice::new(piece)])?;
        }
    }
    disk.write_at(&file, place.position as u64, &[records, &[IoSlice::new(mark)]].concat())?;
    crash_site("salvage.before-sync");
    disk.sync(&file)?;
    crash_site("salvage.before-rename");
    disk.rename(&file.name, &segment_name(header.generation))?;
    crash_site("salvage.after-rename");
    disk.sync_folder()?;
    crash_site("salvage.after-folder-sync");
    Ok(())
}

/// Leaves the note in the newest segment, if nothing else is there: it stays longest when the others go, and is then all
/// that tells of the damaged log's end.
fn leave_word<S: Storage>(disk: &mut Disk<S>, unused: &SegmentHeader, note: &[u8]) -> Result<(), StorageError> {
    let file = disk.open(segment_name(unused.generation))?;
    let mark = mark(unused, unused.first - 1, unused.durable(), unused.chain(), note);
    disk.write_at(&file, HEADER_BLOCK_LENGTH as u64, &[IoSlice::new(&mark)])?;
    crash_site("salvage.word.before-sync");
    disk.sync(&file)?;
    crash_site("salvage.word.after-sync");
    Ok(())
}

fn mark(header: &SegmentHeader, last: u64, durable: u64, chain: u32, note: &[u8]) -> Vec<u8> {
    let mark = RecordHeader {
        kind: RecordKind::Mark,
        group: 0,
        sequence: last,
        durable,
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

/// Removes the segments that are not part of the log any more, one by one and the oldest first, so that as long as any
/// is left the newest is, and with it what is known of the damaged log's end.
fn drop_others<S: Storage>(disk: &mut Disk<S>, oldest: u64, newest: u64) -> Result<(), StorageError> {
    let mut others: Vec<u64> = disk.list()?.iter().filter_map(|name| generation_of(name)).collect();
    others.retain(|generation| !(oldest..=newest).contains(generation));
    others.sort_unstable();
    for &generation in &others {
        disk.remove(&segment_name(generation))?;
        crash_site("salvage.after-remove");
        disk.sync_folder()?;
    }
    Ok(())
}
