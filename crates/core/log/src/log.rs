//! The log while it runs: append, roll, purge. How it is opened stands in `recovery.rs`.
//!
//! Order of steps is all that protects it; each sequence below is safe to interrupt between any two steps.

use std::collections::VecDeque;
use std::io::{ErrorKind, IoSlice};
use std::mem;

use crate::batch::{Append, BatchPosition, Encoded};
use crate::disk::Disk;
use crate::error::{AppendError, Shortage, StorageError};
use crate::format::{
    HEADER_BLOCK, NOTE_MAX, PURGE_RECORD, RECORD_HEADER, RESERVED, RecordHeader, RecordKind, SegmentHeader,
    body_checksum, padding, record_size, reserve_generation, segment_name, spare_name,
};
use crate::options::LogOptions;
use crate::record::Sequence;
use crate::segment::{Active, Sealed, make_segment, make_spare, unmade_for_space};
use crate::sites::crash_site;
use crate::storage::Storage;

/// How far ahead of the records a new segment is filled with zeros, in bytes: short enough to pass unnoticed in a
/// sync, long enough to be rare.
const WRITE_AHEAD: u64 = 1 << 20;
/// What a system keeps of a file, it keeps in pages of this many bytes.
const PAGE: usize = 4 << 10;
static ZEROS: [u8; 2 * PAGE] = [0; 2 * PAGE];

/// What the log holds, for people and metrics.
#[derive(Clone, Debug)]
pub struct LogStatus {
    /// Sequence of the oldest record that is still held (or will be, if the log is empty).
    pub first: Sequence,
    /// The newest sequence; it and all before it are durable. 0 if there is none.
    pub last: Sequence,
    /// Generation of the segment that is being written.
    pub generation: u64,
    /// Where in that segment the next record goes, in bytes.
    pub position: u64,
    /// Bytes of that segment.
    pub segment_size: u64,
    /// How many segments are live.
    pub segments: usize,
    /// Bytes from the beginning of the oldest live segment to the end of the log: what a restart reads, and what grows
    /// until something is purged.
    pub bytes: u64,
    /// How many purged segments wait to be used again.
    pub spares: usize,
    /// There was no room for another segment; set until the reserve is whole again and there is room for more.
    pub shortage: Option<Shortage>,
    /// The failure that ended the log, if any.
    pub failure: Option<StorageError>,
}

/// The log of one node. One owner writes; it does its own I/O on the calling thread.
///
/// Invariants:
/// - generations of `sealed`, then that of `active`, are contiguous and ascending;
/// - everything before `next` is durable whenever no call is running;
/// - `spares` holds at least the reserve, unless there is a shortage;
/// - once `failure` is set nothing is written any more.
pub struct Log<S: Storage> {
    pub(crate) disk: Disk<S>,
    pub(crate) options: LogOptions,
    pub(crate) sealed: VecDeque<Sealed>,
    pub(crate) active: Active<S::File>,
    /// Names of segments that hold nothing and have the size in `options`. The last one is used first.
    pub(crate) spares: Vec<String>,
    /// What stood against the newest segment that was to be made, until the reserve is whole and there is room for more.
    pub(crate) short: Option<StorageError>,
    /// The next sequence to give out.
    pub(crate) next: u64,
    /// What the user said of the newest batch, for the marks.
    pub(crate) note: Vec<u8>,
    /// Empty memory for the next batch to be encoded in.
    pub(crate) buffer: Vec<u8>,
    pub(crate) failure: Option<StorageError>,
}

impl<S: Storage> Log<S> {
    /// Appends a batch and returns when it is durable: the sequence of its last record (of the last record of all, if
    /// the batch is empty). The others have the numbers before it.
    ///
    /// One vectored write and one sync; two small writes more where a segment is full. A batch that does not fit in
    /// what is left of the segment goes to the next; only one that is longer than a segment is written in pieces.
    pub fn append(&mut self, batch: &[Append<'_>]) -> Result<Sequence, AppendError> {
        let note = self.note.clone();
        self.append_noted(batch, &note)
    }

    /// As [`append`](Log::append), with a note of at most [`NOTE_MAX`](crate::NOTE_MAX) bytes that goes into the mark
    /// behind the batch. If the batch is damaged later, [`salvage`](crate::salvage) may find the note: what the user
    /// must know of records that it will never read again.
    ///
    /// # Panics
    /// The note is too long.
    pub fn append_noted(&mut self, batch: &[Append<'_>], note: &[u8]) -> Result<Sequence, AppendError> {
        assert!(note.len() <= NOTE_MAX, "a note of {} bytes, the limit is {NOTE_MAX}", note.len());
        self.alive()?;
        self.check_lengths(batch)?;
        let mut rest = batch;
        while let Some(first) = rest.first() {
            let total: u64 = rest.iter().map(|record| record_size(record.length())).sum();
            let empty = self.active.position == HEADER_BLOCK;
            if record_size(first.length()) > self.room() || (total > self.room() && !empty) {
                self.roll().map_err(|error| after(error, batch.len() - rest.len()))?;
            }
            let (piece, others) = rest.split_at(self.fitting(rest));
            if others.is_empty() {
                // Not before: a mark in the middle of the batch must not speak of all of it.
                self.note = note.to_vec();
            }
            self.put(RecordKind::Data, piece)?;
            rest = others;
        }
        Ok(self.last())
    }

    /// Gives back the segments all of whose records are below `before`, for reuse. Records below `before` in the
    /// oldest segment that stays are found again by the next open. Durable when it returns.
    ///
    /// Order: a purge record is made durable; then the files are renamed (or removed), then the folder is synced.
    /// Open finishes what a crash interrupts.
    pub fn purge(&mut self, before: Sequence) -> Result<(), AppendError> {
        self.alive()?;
        let count = self.purgeable(before);
        if count == 0 {
            return Ok(());
        }
        let oldest = self.sealed.get(count).map_or(self.active.header.generation, |segment| segment.generation);
        // A purge may use the space that other records leave free, but only once in a segment.
        if self.active.position + PURGE_RECORD + RECORD_HEADER > self.active.header.size {
            self.roll()?;
        }
        crash_site("log.release.before-record");
        self.put(RecordKind::Purge, &[Append { group: 0, parts: &[&oldest.to_le_bytes()] }])?;
        crash_site("log.release.after-record");
        let purged: Vec<Sealed> = self.sealed.drain(..count).collect();
        let result = self.recycle(&purged);
        self.note(result).map_err(AppendError::Failed)
    }

    /// How many segments a [`purge`](Log::purge) would give back.
    pub fn purgeable(&self, before: Sequence) -> usize {
        let next_first = |position: usize| self.sealed.get(position + 1).map_or(self.active.header.first, |s| s.first);
        (0..self.sealed.len()).take_while(|&position| next_first(position) <= before.0).count()
    }

    /// Makes the end of the log recognisable as such (see the crate's rule of the tail) and returns the storage.
    pub fn close(mut self) -> Result<S, AppendError> {
        self.alive()?;
        crash_site("log.close.before-sync");
        self.disk.sync(&self.active.file)?;
        crash_site("log.close.after-sync");
        Ok(self.disk.storage)
    }

    /// The note of the newest mark. It is empty if a crash has taken the mark.
    pub fn last_note(&self) -> &[u8] {
        &self.note
    }

    /// Replaces that note, without a sync.
    ///
    /// # Panics
    /// The note is longer than [`NOTE_MAX`](crate::NOTE_MAX).
    pub fn replace_note(&mut self, note: &[u8]) -> Result<(), AppendError> {
        assert!(note.len() <= NOTE_MAX, "a note of {} bytes, the limit is {NOTE_MAX}", note.len());
        self.alive()?;
        self.note = note.to_vec();
        let marked = self.mark();
        Ok(self.note(marked)?)
    }

    /// Goes on in a new segment, so that a purge can remove the present one.
    pub fn seal(&mut self) -> Result<(), AppendError> {
        self.alive()?;
        self.roll()
    }

    /// The folder, for the files that are [set aside](crate::aside).
    pub fn storage(&mut self) -> &mut S {
        &mut self.disk.storage
    }

    /// The salt that the log has from its beginning.
    pub fn salt(&self) -> u32 {
        self.active.header.salt
    }

    /// What the log holds.
    pub fn status(&self) -> LogStatus {
        LogStatus {
            first: Sequence(self.sealed.front().map_or(self.active.header.first, |segment| segment.first)),
            last: self.last(),
            generation: self.active.header.generation,
            position: self.active.position,
            segment_size: self.active.header.size,
            segments: self.sealed.len() + 1,
            bytes: self.sealed.iter().map(|segment| segment.size).sum::<u64>() + self.active.position,
            spares: self.spares.len(),
            shortage: self.shortage(),
            failure: self.failure.clone(),
        }
    }

    fn last(&self) -> Sequence {
        Sequence(self.next - 1)
    }

    /// Where the next batch goes.
    fn end(&self) -> BatchPosition<'_> {
        BatchPosition { segment: &self.active.header, next: self.next, chain: self.active.chain }
    }

    fn alive(&self) -> Result<(), StorageError> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Remembers the first failure, for good.
    fn note<T>(&mut self, result: Result<T, StorageError>) -> Result<T, StorageError> {
        if let Err(failure) = &result {
            self.failure.get_or_insert_with(|| failure.clone());
        }
        result
    }

    fn check_lengths(&self, batch: &[Append<'_>]) -> Result<(), AppendError> {
        let limit = self.options.record_max();
        match batch.iter().position(|record| record.length() > limit) {
            None => Ok(()),
            Some(position) => Err(AppendError::TooLarge {
                position,
                length: batch[position].length(),
                limit,
                segment_size: self.options.segment_size,
            }),
        }
    }

    /// Bytes left in the active segment for ordinary records.
    fn room(&self) -> u64 {
        (self.active.header.size - RESERVED).saturating_sub(self.active.position)
    }

    /// How many of the records fit in the active segment.
    fn fitting(&self, records: &[Append<'_>]) -> usize {
        let mut room = self.room();
        let fits = |record: &&Append<'_>| {
            let left = room.checked_sub(record_size(record.length()));
            room = left.unwrap_or(0);
            left.is_some()
        };
        records.iter().take_while(fits).count()
    }

    /// Writes the records behind the last, durably.
    fn put(&mut self, kind: RecordKind, records: &[Append<'_>]) -> Result<(), StorageError> {
        let buffer = mem::take(&mut self.buffer);
        let encoded = Encoded::new(kind, records, &self.end(), buffer);
        let result = self.write(&encoded);
        self.buffer = encoded.into_buffer();
        self.note(result)
    }

    fn write(&mut self, encoded: &Encoded<'_>) -> Result<(), StorageError> {
        let end = self.active.position + encoded.size;
        let kept_free = if encoded.kind == RecordKind::Seal { 0 } else { RECORD_HEADER };
        assert!(end + kept_free <= self.active.header.size, "records were written beyond their segment");
        let mut slices = encoded.slices();
        slices.push(IoSlice::new(self.rest_of_page(end)));
        crash_site("log.append.before-write");
        self.disk.write_at(&self.active.file, self.active.position, &slices)?;
        self.write_ahead(end, encoded.size)?;
        crash_site("log.append.before-sync");
        self.disk.sync(&self.active.file)?;
        crash_site("log.append.after-sync");
        self.active.position = end;
        self.active.chain = encoded.chain;
        self.next = encoded.next;
        if encoded.kind == RecordKind::Seal { Ok(()) } else { self.mark() }
    }

    /// Zeros from the end of a batch to that of the page in which its mark will end. Without them the system would have to read
    /// what a recycled segment held there, and every batch would wait for that.
    fn rest_of_page(&self, end: u64) -> &'static [u8] {
        let mark_end = end + record_size(NOTE_MAX as u64);
        let until = mark_end.next_multiple_of(PAGE as u64).min(self.active.header.size);
        &ZEROS[..usize::try_from(until - end).expect("less than two pages")]
    }

    /// Writes zeros behind a batch that ends at `end`, if nothing was ever written there, so that the syncs of the
    /// next ones need not touch the file system's metadata (which costs as much again as the sync itself). They become
    /// durable with this batch. A long batch pays for its own metadata: writing its space twice would not pay.
    fn write_ahead(&mut self, end: u64, size: u64) -> Result<(), StorageError> {
        if end <= self.active.written {
            return Ok(());
        }
        self.active.written = end;
        if size <= WRITE_AHEAD / 4 {
            let until = self.active.header.size.min(end + WRITE_AHEAD);
            let zeros = vec![0; usize::try_from(until - end).expect("at most WRITE_AHEAD")];
            self.disk.write_at(&self.active.file, end, &[IoSlice::new(&zeros)])?;
            self.active.written = until;
        }
        Ok(())
    }

    /// Leaves word behind the last record that it was durable. Not synced: a crash may lose it, the next batch
    /// overwrites it, and nothing depends on it but how much damage can be told from a torn tail.
    pub(crate) fn mark(&mut self) -> Result<(), StorageError> {
        let SegmentHeader { generation, salt, .. } = self.active.header;
        let last = self.next - 1;
        let room = self.active.header.size - self.active.position;
        let fits = record_size(self.note.len() as u64) <= room;
        let note: &[u8] = if fits { &self.note } else { &[] };
        let mark = RecordHeader {
            kind: RecordKind::Mark,
            group: 0,
            sequence: last,
            durable: last,
            generation,
            length: u32::try_from(note.len()).expect("at most NOTE_MAX"),
            previous: self.active.chain,
            body: body_checksum(salt, &[note]),
        };
        let header = mark.encode(salt);
        let parts = [&header[..], note, padding(note.len())].map(IoSlice::new);
        self.disk.write_at(&self.active.file, self.active.position, &parts)?;
        crash_site("log.mark.after-write");
        Ok(())
    }

    /// Goes on in a new segment.
    ///
    /// Order: the new segment is durable under its name before the seal of the old one is, and the seal before
    /// anything is appended to the new one. So a sealed segment without a successor has lost it, and an unsealed one
    /// with an empty successor was interrupted here.
    fn roll(&mut self) -> Result<(), AppendError> {
        let seal = Encoded::new(RecordKind::Seal, &[Append { group: 0, parts: &[] }], &self.end(), Vec::new());
        let old = self.active.header;
        let header = SegmentHeader {
            generation: old.generation + 1,
            size: self.options.segment_size,
            first: seal.next,
            oldest: self.sealed.front().map_or(old.generation, |segment| segment.generation),
            previous: seal.chain,
            salt: old.salt,
        };
        crash_site("log.roll.before-segment");
        let next = self.make_next(header)?;
        crash_site("log.roll.before-seal");
        let result = self.write(&seal);
        self.note(result)?;
        crash_site("log.roll.after-seal");
        self.sealed.push_back(Sealed { generation: old.generation, first: old.first, size: old.size });
        self.active = next;
        Ok(())
    }

    /// The segment to go on in: a purged one, or a new one, or, where there is no space for that, one of the reserve.
    fn make_next(&mut self, header: SegmentHeader) -> Result<Active<S::File>, AppendError> {
        let checked = self.replace_broken_spares();
        self.note(checked)?;
        if self.spares.len() <= self.options.reserve {
            match make_segment(&mut self.disk, header, None) {
                Err(failure) if unmade_for_space(&failure) => {
                    self.short = Some(failure.clone());
                    if self.spares.is_empty() {
                        return Err(AppendError::Full { failure, appended: 0 });
                    }
                }
                made => {
                    let next = self.note(made)?;
                    self.look_at_reserve();
                    return Ok(next);
                }
            }
        }
        let spare = self.spares.pop();
        let made = make_segment(&mut self.disk, header, spare.as_deref());
        Ok(self.note(made)?)
    }

    /// Another program may have deleted or shortened a file. The next start would take a segment of another size for damage.
    fn replace_broken_spares(&mut self) -> Result<(), StorageError> {
        let before = self.spares.len();
        for name in mem::take(&mut self.spares) {
            let Some(file) = unless_missing(self.disk.open(name))? else { continue };
            if self.disk.length(&file)? == self.options.segment_size {
                self.spares.push(file.name);
            } else {
                self.disk.remove(&file.name)?;
            }
        }
        if self.spares.len() < before { self.make_reserve() } else { Ok(()) }
    }

    /// Makes the segments that the reserve lacks, as far as there is space for them. To be called now and then while
    /// there is a [`shortage`](Log::shortage): it ends when the reserve is whole again and there is room for more.
    ///
    /// # Errors
    /// The storage failed, for another reason than want of space; that is final.
    pub fn replenish(&mut self) -> Result<(), AppendError> {
        self.alive()?;
        let made = self.make_reserve();
        Ok(self.note(made)?)
    }

    pub(crate) fn make_reserve(&mut self) -> Result<(), StorageError> {
        for number in 0.. {
            if self.spares.len() >= self.options.reserve {
                break;
            }
            if self.spares.contains(&spare_name(reserve_generation(number))) {
                continue;
            }
            match make_spare(&mut self.disk, number, self.options.segment_size) {
                // The last one that is used: nothing was ever written to it, and that makes its first writes slower.
                Ok(name) => self.spares.insert(0, name),
                Err(failure) if unmade_for_space(&failure) => {
                    self.short = Some(failure);
                    return Ok(());
                }
                Err(failure) => return Err(failure),
            }
        }
        self.look_at_reserve();
        Ok(())
    }

    /// The shortage is over when there are as many spares as the reserve should have, and one segment more could be made
    /// or is there: else it would be back with the next one.
    fn look_at_reserve(&mut self) {
        let spares = self.spares.len();
        let &LogOptions { reserve, segment_size, .. } = &self.options;
        if self.short.is_none() || spares < reserve {
            return;
        }
        // Where nobody can tell how much room there is, the next segment tells.
        if spares > reserve || self.disk.storage.room().map_or(true, |room| room >= segment_size) {
            self.short = None;
        }
    }

    /// Whether the disk has no room for another segment, and what is left of the reserve.
    pub fn shortage(&self) -> Option<Shortage> {
        let failure = self.short.clone()?;
        let left = self.spares.len();
        let bytes_left = self.room() + left as u64 * self.options.segment_size;
        Some(Shortage { failure, left, reserve: self.options.reserve, bytes_left })
    }

    /// Takes files that are no longer part of the log out of it.
    pub(crate) fn recycle(&mut self, purged: &[Sealed]) -> Result<(), StorageError> {
        for segment in purged {
            let name = segment_name(segment.generation);
            let wanted = self.spares.len() < self.options.spares();
            if wanted && segment.size == self.options.segment_size {
                let spare = spare_name(segment.generation);
                crash_site("log.recycle.before-rename");
                let renamed = unless_missing(self.disk.rename(&name, &spare))?;
                crash_site("log.recycle.after-rename");
                self.spares.extend(renamed.map(|()| spare));
            } else {
                crash_site("log.recycle.before-remove");
                unless_missing(self.disk.remove(&name))?;
                crash_site("log.recycle.after-remove");
            }
        }
        if !purged.is_empty() {
            self.look_at_reserve();
        }
        crash_site("log.recycle.before-folder-sync");
        self.disk.sync_folder()?;
        crash_site("log.recycle.after-folder-sync");
        Ok(())
    }
}

/// The loss of a file without needed records is no failure.
fn unless_missing<T>(result: Result<T, StorageError>) -> Result<Option<T>, StorageError> {
    match result {
        Err(failure) if failure.source.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn after(error: AppendError, appended: usize) -> AppendError {
    match error {
        AppendError::Full { failure, .. } => AppendError::Full { failure, appended },
        other => other,
    }
}
