//! The open log: appends records, rolls to a new segment, and purges old ones. `recovery.rs` opens it, `space.rs`
//! provides its files, and the [crate's head](crate) defines the terms.
//!
//! Crash safety rests on the order of the steps: a crash between any two of them leaves a log that opens.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::mem;
use std::ops::Range;

use crate::batch::{Append, BatchPosition, Encoded};
use crate::disk::Disk;
use crate::error::{AppendError, Shortage, StorageError};
use crate::format::{
    HEADER_BLOCK, NOTE_MAX, PURGE_RECORD, RECORD_HEADER, RESERVED, RecordHeader, RecordKind, SegmentHeader,
    body_checksum, padding, record_size,
};
use crate::options::LogOptions;
use crate::record::Sequence;
use crate::segment::{Active, Sealed};
use crate::sites::crash_site;
use crate::storage::Storage;

/// How far ahead of the records a new segment is filled with zeros, in bytes. A larger value would slow down the sync
/// that includes the zeros, and a smaller one would slow down more syncs.
const WRITE_AHEAD: u64 = 1 << 20;
/// The most bytes of one write of those zeros. Linux caches a write in folios (groups of pages) of up to its size. On
/// ext4, each later write and sync visits all blocks of its folio, so a large folio slows small batches down.
const WRITE_AHEAD_PIECE: usize = 64 << 10;
/// The size of a page of the page cache, in bytes.
const PAGE: usize = 4 << 10;
static ZEROS: [u8; 2 * PAGE] = [0; 2 * PAGE];

/// The size and the health of the log, for status reports and metrics.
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
    /// Bytes from the start of the oldest live segment to the end of the log. A restart reads all of them.
    pub bytes: u64,
    /// The number of purged or preallocated segments that wait for use, including the reserve.
    pub spares: usize,
    /// Set when the disk has no space for a segment. Cleared when the reserve is complete and one more segment fits.
    pub shortage: Option<Shortage>,
    /// The failure that ended the log, if any.
    pub failure: Option<StorageError>,
}

/// The write-ahead log of one member. It has a single writer, and does blocking I/O on the calling thread.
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
    /// The names of unused segment files that have the size in `options`. The last one is used first.
    pub(crate) spares: Vec<String>,
    /// The user's limit for all segments and spares together, in bytes.
    pub(crate) files_bytes_max: u64,
    /// The latest disk-full error from creating a segment, while the shortage lasts.
    pub(crate) disk_full: Option<StorageError>,
    /// The next sequence to give out.
    pub(crate) next: u64,
    /// The user's latest note, which goes into each mark.
    pub(crate) note: Vec<u8>,
    /// An empty buffer that is reused to encode each batch.
    pub(crate) buffer: Vec<u8>,
    pub(crate) failure: Option<StorageError>,
}

impl<S: Storage> Log<S> {
    /// Appends a batch, and returns the sequence of its last record once it is durable. An empty batch returns the
    /// log's last sequence.
    ///
    /// Costs one vectored write, one sync, and an unsynced write of the mark. A roll adds two small writes and three
    /// syncs. A batch that does not fit in the active segment goes to the next one. Only a batch longer than a segment
    /// is split.
    pub fn append(&mut self, batch: &[Append<'_>]) -> Result<Sequence, AppendError> {
        let note = self.note.clone();
        self.append_noted(batch, &note)
    }

    /// Like [`append`](Log::append), and puts a note of at most [`NOTE_MAX`](crate::NOTE_MAX) bytes into the mark after
    /// the batch. If the batch is damaged later, a [salvage](mod@crate::salvage) may still find the note. So the note
    /// should summarise the facts that the user must not forget.
    ///
    /// # Panics
    /// The note is too long.
    pub fn append_noted(&mut self, batch: &[Append<'_>], note: &[u8]) -> Result<Sequence, AppendError> {
        assert!(note.len() <= NOTE_MAX, "a note of {} bytes, the limit is {NOTE_MAX}", note.len());
        self.check_not_failed()?;
        self.check_lengths(batch)?;
        let mut rest = batch;
        while let Some(first) = rest.first() {
            let total: u64 = rest.iter().map(|record| record_size(record.length())).sum();
            let empty = self.active.position == HEADER_BLOCK;
            if record_size(first.length()) > self.room() || (total > self.room() && !empty) {
                self.roll().map_err(|error| with_appended(error, batch.len() - rest.len()))?;
            }
            let (piece, others) = rest.split_at(self.fitting(rest));
            if others.is_empty() {
                // The note describes the whole batch, so only the mark after the last piece may carry it.
                self.note = note.to_vec();
            }
            self.put(RecordKind::Data, piece)?;
            rest = others;
        }
        Ok(self.last())
    }

    /// Durably drops the sealed segments whose records are all below `before`. The oldest remaining segment may still
    /// hold such records, and the next open returns them.
    ///
    /// The steps are: sync a purge record, rename or remove the files, and sync the folder. After a crash, recovery
    /// finishes them.
    pub fn purge(&mut self, before: Sequence) -> Result<(), AppendError> {
        self.check_not_failed()?;
        let count = self.purgeable(before);
        if count == 0 {
            return Ok(());
        }
        let oldest = self.sealed.get(count).map_or(self.active.header.generation, |segment| segment.generation);
        // Data records leave space for one purge record in each segment. Roll if an earlier purge has used that space.
        if self.active.position + PURGE_RECORD + RECORD_HEADER > self.active.header.size {
            self.roll()?;
        }
        crash_site("log.release.before-record");
        self.put(RecordKind::Purge, &[Append { group: 0, parts: &[&oldest.to_le_bytes()] }])?;
        crash_site("log.release.after-record");
        let purged: Vec<Sealed> = self.sealed.drain(..count).collect();
        let result = self.recycle(&purged);
        self.record_failure(result).map_err(AppendError::Failed)
    }

    /// The number of segments that a [`purge`](Log::purge) would drop.
    pub fn purgeable(&self, before: Sequence) -> usize {
        let next_first = |position: usize| self.sealed.get(position + 1).map_or(self.active.header.first, |s| s.first);
        (0..self.sealed.len()).take_while(|&position| next_first(position) <= before.0).count()
    }

    /// Syncs the last mark, so that recovery can recognise the end of the log. Returns the storage.
    pub fn close(mut self) -> Result<S, AppendError> {
        self.check_not_failed()?;
        crash_site("log.close.before-sync");
        self.disk.sync(&self.active.file)?;
        crash_site("log.close.after-sync");
        Ok(self.disk.storage)
    }

    /// The note of the newest mark. It is empty if the mark was lost in a crash.
    pub fn last_note(&self) -> &[u8] {
        &self.note
    }

    /// Replaces the note of the newest mark, without a sync.
    ///
    /// # Panics
    /// The note is longer than [`NOTE_MAX`](crate::NOTE_MAX).
    pub fn replace_note(&mut self, note: &[u8]) -> Result<(), AppendError> {
        assert!(note.len() <= NOTE_MAX, "a note of {} bytes, the limit is {NOTE_MAX}", note.len());
        self.check_not_failed()?;
        self.note = note.to_vec();
        let marked = self.mark();
        Ok(self.record_failure(marked)?)
    }

    /// Rolls to a new segment, so that a purge can drop the current one.
    pub fn seal(&mut self) -> Result<(), AppendError> {
        self.check_not_failed()?;
        self.roll()
    }

    /// The folder, for the files that are [set aside](crate::aside).
    pub fn storage(&mut self) -> &mut S {
        &mut self.disk.storage
    }

    /// The seed of the record checksums, fixed when the log was created.
    pub fn salt(&self) -> u32 {
        self.active.header.salt
    }

    /// The generations of the live segments.
    pub fn generations(&self) -> Range<u64> {
        let active = self.active.header.generation;
        self.sealed.front().map_or(active, |segment| segment.generation)..active + 1
    }

    /// The size and the health of the log.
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

    pub(crate) fn check_not_failed(&self) -> Result<(), StorageError> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Records the first failure, which every later call returns.
    pub(crate) fn record_failure<T>(&mut self, result: Result<T, StorageError>) -> Result<T, StorageError> {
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
    pub(crate) fn room(&self) -> u64 {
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

    /// Appends and syncs records that fit in the active segment.
    fn put(&mut self, kind: RecordKind, records: &[Append<'_>]) -> Result<(), StorageError> {
        let buffer = mem::take(&mut self.buffer);
        let encoded = Encoded::new(kind, records, &self.end(), buffer);
        let result = self.write(&encoded);
        self.buffer = encoded.into_buffer();
        self.record_failure(result)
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

    /// Zeros from the end of a batch to the end of the page in which its mark ends. A partial write would make the
    /// kernel read the old page of a recycled segment first, and the batch would wait for that read.
    fn rest_of_page(&self, end: u64) -> &'static [u8] {
        let mark_end = end + record_size(NOTE_MAX as u64);
        let until = mark_end.next_multiple_of(PAGE as u64).min(self.active.header.size);
        &ZEROS[..usize::try_from(until - end).expect("less than two pages")]
    }

    /// Writes zeros after a batch that ends at `end`, if that space was never written. Later syncs then change no file
    /// system metadata, which would double their cost. The zeros become durable with this batch. After a large batch
    /// they are skipped, because writing its space twice costs more than the metadata.
    fn write_ahead(&mut self, end: u64, size: u64) -> Result<(), StorageError> {
        if end <= self.active.written {
            return Ok(());
        }
        self.active.written = end;
        if size <= WRITE_AHEAD / 8 {
            let until = self.active.header.size.min(end + WRITE_AHEAD);
            let zeros = vec![0; WRITE_AHEAD_PIECE];
            while self.active.written < until {
                let from = self.active.written;
                let to = (from + 1).next_multiple_of(WRITE_AHEAD_PIECE as u64).min(until);
                let piece = &zeros[..usize::try_from(to - from).expect("at most WRITE_AHEAD_PIECE")];
                self.disk.write_at(&self.active.file, from, &[IoSlice::new(piece)])?;
                self.active.written = to;
            }
        }
        Ok(())
    }

    /// Writes a mark after the last record, as proof that the record is durable. The mark is not synced, and the next
    /// batch overwrites it. Its only job is to help recovery distinguish damage from a torn tail.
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

    /// Starts a new segment, and seals the old one.
    ///
    /// The new segment becomes durable first, then the seal, and only then are records appended. So a sealed segment
    /// without a successor proves a lost file. An unsealed segment with an empty successor is an interrupted roll.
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
        self.record_failure(result)?;
        crash_site("log.roll.after-seal");
        self.sealed.push_back(Sealed { generation: old.generation, first: old.first, size: old.size });
        self.active = next;
        Ok(())
    }
}

fn with_appended(error: AppendError, appended: usize) -> AppendError {
    match error {
        AppendError::Full { failure, .. } => AppendError::Full { failure, appended },
        other => other,
    }
}
