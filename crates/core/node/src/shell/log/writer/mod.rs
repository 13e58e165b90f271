//! The log's writer: turns writes of the consensus core into records, one sync for all that wait. It may not know
//! what the entries mean. While one sync runs the next batch forms, so batches grow with load by themselves.
//!
//! On a full disk it goes on in the log's reserve and tells the member how much of that is left. Once it is used up, the
//! writes that found no room wait here, in their order and unacknowledged, until there is room again: nothing is told
//! to be durable that is not. The last of the room is kept for the word that a snapshot covers the beginning of the
//! log, for that is what makes room again; it may be written ahead of writes that wait.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use log::{Append, AppendError, Log, Sequence, Storage};
use raft::{Entries, Fetch, Index, SnapshotMeta, Ticket, Write};
use tracing::warn;

use super::layout::{Layout, LogIndex};
use crate::handle::Shared;
use crate::{Batch, Options};
use member::wire::GROUP;
use member::{DiskShortage, DurableMark, Event};
use member::{encode_missing, encode_records};

#[cfg(test)]
mod tests;

/// How often the log looks whether there is room again, while there is too little.
pub(in crate::shell) const RETRY_FULL_DISK_EVERY: Duration = Duration::from_millis(250);
/// A commit that no record follows gets into the note behind the log after this time.
const NOTE_COMMIT_AFTER: Duration = Duration::from_millis(100);
/// The part of a segment that is kept for the word of a snapshot when there is no other.
const KEPT_FREE: u64 = 16;
/// The member hears of the reserve again when this part of it more or less is left.
const TELL_OF_RESERVE: u64 = 16;
/// Bytes of entries from which on a write goes on in another record. A reader holds a whole record in memory.
const RECORD_BYTES: usize = 256 << 10;
/// What the log adds to a record, at most.
const RECORD_OVERHEAD: u64 = 64;

/// How long the disk takes, from the writer to the member's next turn, in nanoseconds. Only for people to read.
#[derive(Debug, Default)]
pub(in crate::shell) struct SyncTimes {
    newest: AtomicU64,
    /// Since it was last taken; 0 if nothing was written.
    worst: AtomicU64,
}

impl SyncTimes {
    fn note(&self, took: u64) {
        self.newest.store(took, Ordering::Relaxed);
        self.worst.fetch_max(took.max(1), Ordering::Relaxed);
    }

    /// The newest time and the worst one since this was last asked, if there was one.
    pub(in crate::shell) fn take(&self) -> Option<(u64, u64)> {
        if self.worst.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let worst = self.worst.swap(0, Ordering::Relaxed);
        Some((self.newest.load(Ordering::Relaxed), worst))
    }
}

/// The log, and what its writer knows of it.
pub struct LogWriter<S: Storage> {
    log: Log<S>,
    layout: Layout,
    /// Bytes of a segment: records and batches stay well below it.
    segment_bytes: u64,
    times: Arc<SyncTimes>,
    /// Of records, since this member started.
    bytes_written: u64,
    /// What was taken and is not durable, in order. Bounded by what the core hands out without hearing that it is written:
    /// a leader's uncommitted entries, a follower's window.
    queue: VecDeque<Piece>,
    /// A log with its base here was written; what it does not need is to be given back.
    given_up: Option<Index>,
    /// What the member last heard of a full disk.
    told: Option<DiskShortage>,
    /// When the writer last looked for room on a full disk.
    looked: Instant,
    /// When it last wrote a note.
    noted: Instant,
}

/// A record that waits for the disk.
struct Piece {
    write: Write<Batch>,
    record: Vec<Bytes>,
    /// The last of its write.
    last: bool,
}

impl<S: Storage> LogWriter<S> {
    /// Writes on a log in which records lie as `layout` says.
    pub(in crate::shell) fn new(log: Log<S>, layout: Layout, segment_bytes: u64) -> LogWriter<S> {
        LogWriter {
            log,
            layout,
            segment_bytes,
            times: Arc::default(),
            bytes_written: 0,
            queue: VecDeque::new(),
            given_up: None,
            told: None,
            looked: Instant::now(),
            noted: Instant::now(),
        }
    }

    /// Gives the log back. Writes that wait are dropped.
    pub(in crate::shell) fn into_log(self) -> Log<S> {
        self.log
    }

    /// Reads entries, as the reader's thread does once the member runs.
    pub(in crate::shell) fn read(&mut self, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        self.layout.index.read(self.log.storage(), fetch)
    }

    /// The generation of the segment that is being written, and where in it the next record goes.
    pub fn place(&self) -> (u64, u64) {
        let status = self.log.status();
        (status.generation, status.position)
    }

    /// The index for readers of this log.
    pub fn index(&self) -> LogIndex {
        self.layout.index.clone()
    }

    /// How long the disk takes.
    pub(in crate::shell) fn times(&self) -> Arc<SyncTimes> {
        self.times.clone()
    }

    /// The random number that this data folder has from its beginning, by which peers tell it from any other that comes
    /// under the same id. Made of the log's salt, which is in every segment and survives every repair.
    pub(in crate::shell) fn folder_number(&self, options: &Options) -> u64 {
        let salt = self.log.salt().to_le_bytes();
        let named = crc32c::crc32c_append(crc32c::crc32c(options.ensemble.as_bytes()), &options.id.0.to_le_bytes());
        u64::from(crc32c::crc32c_append(named, &salt)) << 32 | u64::from(crc32c::crc32c_append(!named, &salt))
    }

    /// Whether there is [work](LogWriter::work) without a new write.
    pub(in crate::shell) fn is_due(&self) -> bool {
        self.is_shortage_due() || (self.noted.elapsed() >= NOTE_COMMIT_AFTER && self.lacks_commit())
    }

    /// Whether a full disk is to be reported, or tried again.
    fn is_shortage_due(&self) -> bool {
        self.log.shortage().is_some() && (self.told.is_none() || self.looked.elapsed() >= RETRY_FULL_DISK_EVERY)
    }

    fn lacks_commit(&self) -> bool {
        self.layout.index.lock().committed > self.layout.promise.committed
    }

    /// Puts the newest commit into the note behind the log, without a sync.
    ///
    /// # Errors
    /// The log's own; after one of them nothing more is written.
    pub fn note_commit(&mut self) -> Result<(), AppendError> {
        if self.lacks_commit() {
            let note = self.note_after(0);
            self.log.replace_note(&note.encode())?;
            self.layout.promise.committed = note.committed;
            self.noted = Instant::now();
        }
        Ok(())
    }

    /// The note behind the log, once it has the first `count` records that wait.
    fn note_after(&self, count: usize) -> DurableMark {
        let mut note = self.layout.promise;
        self.queue.range(..count).for_each(|piece| note.add(&piece.write));
        note.last = note.last.max(self.layout.missing().unwrap_or_default());
        note.committed = note.committed.max(self.layout.index.lock().committed);
        note
    }

    /// Writes what was taken, on a thread of the event loop, and tells the member how far that came. The caller then owes a turn.
    pub(in crate::shell) fn work(&mut self, shared: &Shared) -> Result<(), AppendError> {
        if self.is_shortage_due() {
            self.replenish()?;
            self.looked = Instant::now();
        }
        let began = Instant::now();
        if let Some(ticket) = self.flush()? {
            shared.timings.log_writes.note(began.elapsed());
            shared.timings.log_bytes.store(self.bytes_written, Ordering::Relaxed);
            shared.inbox.post_from_loop(Event::Written(ticket));
        } else {
            self.note_commit()?;
        }
        if self.given_up.is_some() {
            shared.inbox.hand_over();
            self.purge_unneeded()?;
        }
        let shortage = self.shortage();
        if is_news(self.told.as_ref(), shortage.as_ref()) {
            shared.inbox.post_from_loop(Event::DiskShort(shortage.clone()));
            self.told = shortage;
        }
        Ok(())
    }

    /// Lets the next start tell the end of the log from a torn one.
    pub(in crate::shell) fn close(mut self) {
        if let Err(failure) = self.note_commit().and_then(|()| self.log.stop()) {
            warn!("the log was not closed cleanly: {failure}");
        }
    }

    /// Takes writes in, behind those that wait. [`flush`](LogWriter::flush) makes them durable.
    pub fn take(&mut self, writes: impl IntoIterator<Item = Write<Batch>>) {
        let bytes_max = (self.half_a_segment() / 4).min(RECORD_BYTES);
        let newest = self.queue.back().and_then(|piece| piece.write.ballot);
        let mut ballot = newest.unwrap_or(self.layout.promise.ballot);
        for mut write in writes {
            ballot = write.ballot.unwrap_or(ballot);
            // In every record, so that no damage to one of them makes this member forget what it promised.
            write.ballot = Some(ballot);
            let pieces = encode_records(write, bytes_max);
            let count = pieces.len();
            let pieces = pieces.into_iter().enumerate();
            self.queue.extend(pieces.map(|(at, (write, record))| Piece { write, record, last: at + 1 == count }));
        }
    }

    /// Makes durable what was taken, as far as there is room: with one sync, unless it is more than fits half a segment.
    /// Gives the ticket of the newest write that became durable; what found no room waits, with all behind it.
    ///
    /// # Errors
    /// The log's own; after one of them nothing more is written.
    pub fn flush(&mut self) -> Result<Option<Ticket>, AppendError> {
        let mut written = None;
        while !self.queue.is_empty() {
            let count = self.together();
            match self.append(count) {
                Ok(()) => {}
                Err(AppendError::Full { .. }) if self.make_way()? => continue,
                Err(AppendError::Full { .. }) => break,
                Err(failed) => return Err(failed),
            }
            for piece in self.queue.drain(..count) {
                if let Some(base) = piece.write.base {
                    self.given_up = Some(base.last.index);
                }
                written = Some(piece.write.ticket).filter(|_| piece.last).or(written);
            }
            self.remove_set_aside();
        }
        Ok(written)
    }

    /// Removes the segments that a repair has set aside, as far as the log holds their entries again.
    pub(in crate::shell) fn remove_set_aside(&mut self) {
        let unneeded = self.layout.index.lock().set_aside.take_unneeded(self.layout.missing.is_none());
        for file in unneeded {
            // The next start tries again.
            if let Err(failure) = file.remove(self.log.storage()) {
                warn!("cannot remove a log file that is not needed any more: {failure}");
            }
        }
    }

    /// What is to be known of a full disk, while it is.
    #[must_use]
    pub fn shortage(&self) -> Option<DiskShortage> {
        let short = self.log.shortage()?;
        Some(DiskShortage {
            bytes_left: short.bytes_left.saturating_sub(self.kept_free()),
            reserve_bytes: short.reserve as u64 * self.segment_bytes,
            waits: !self.queue.is_empty(),
            why: format!("cannot create a log file: {}", short.failure.source),
        })
    }

    /// Takes from a disk that was full what the log's reserve lacks, as far as there is room by now.
    ///
    /// # Errors
    /// The log's own; after one of them nothing more is written.
    pub fn replenish(&mut self) -> Result<(), AppendError> {
        self.log.replenish()
    }

    fn half_a_segment(&self) -> usize {
        usize::try_from(self.segment_bytes / 2).unwrap_or(usize::MAX)
    }

    /// Bytes that only the word of a snapshot may use.
    fn kept_free(&self) -> u64 {
        self.segment_bytes / KEPT_FREE
    }

    /// How many records go to the disk together.
    fn together(&self) -> usize {
        // The active segment may be from before a change of the size.
        let half = self.segment_bytes.min(self.log.status().segment_size) / 2;
        let mut bytes = 0;
        let fits = |piece: &&Piece| {
            bytes += piece.bytes() as u64 + RECORD_OVERHEAD;
            bytes <= half
        };
        self.queue.iter().take_while(fits).count().max(1)
    }

    /// One write and one sync. The numbers of a batch that fits a segment follow each other.
    fn append(&mut self, count: usize) -> Result<(), AppendError> {
        let bytes: u64 = self.queue.range(..count).map(|piece| piece.bytes() as u64 + RECORD_OVERHEAD).sum();
        if let Some(short) = self.log.shortage()
            && short.bytes_left < bytes + self.kept_free()
        {
            return Err(AppendError::Full { failure: short.failure, appended: 0 });
        }
        let is_damaged = self.layout.index.lock().damaged_generation >= self.log.status().generation;
        if is_damaged && self.log.shortage().is_none() {
            self.log.seal()?;
        }
        let note = self.note_after(count);
        // Each batch repeats what is missing, so that no damage to one record makes this member forget it.
        let missing = self.layout.missing().map(encode_missing);
        let mut parts: Vec<Vec<&[u8]>> =
            self.queue.range(..count).map(|piece| piece.record.iter().map(|part| &part[..]).collect()).collect();
        parts.extend(missing.iter().map(|record| vec![&record[..]]));
        let appends: Vec<Append<'_>> = parts.iter().map(|parts| Append { group: GROUP, parts }).collect();
        let began = Instant::now();
        self.log.append_noted(&appends, &note.encode())?;
        self.layout.promise.committed = note.committed;
        self.noted = began;
        self.times.note(u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX));
        self.bytes_written += bytes;
        for (place, piece) in self.log.places_of(&appends).zip(&self.queue) {
            self.layout.add(place, &piece.write);
        }
        Ok(())
    }

    /// There is no room for what waits. If one of the writes that wait says that a snapshot covers the beginning of the
    /// log, that much is said at once, ahead of the others, so that segments are given back. True if some were.
    fn make_way(&mut self) -> Result<bool, AppendError> {
        let Some(base) = self.base_that_waits() else { return Ok(false) };
        let covered = base.last.index;
        if self.given_up.is_some_and(|said| said >= covered) {
            // That was said, and there was no room for giving them back.
            return Ok(false);
        }
        let said = Sequence(self.log.status().last.0 + 1);
        let helps = self.layout.keep_from(covered, said).is_some_and(|before| self.log.purgeable(before) > 0);
        if !helps {
            return Ok(false);
        }
        let promise = self.layout.promise;
        let ballot = Some(promise.ballot);
        let previous = promise.last;
        let said =
            Write { ticket: Ticket::NONE, ballot, cut: None, base: Some(base), previous, append: Entries::none() };
        let (said, record) = encode_records(said, usize::MAX).pop().expect("a write is one record or several");
        let parts: Vec<&[u8]> = record.iter().map(|part| &part[..]).collect();
        let appends = [Append { group: GROUP, parts: &parts }];
        match self.log.append(&appends) {
            Ok(_) => self.log.places_of(&appends).for_each(|place| self.layout.add(place, &said)),
            Err(AppendError::Full { .. }) => return Ok(false),
            Err(failed) => return Err(failed),
        }
        self.leave_out_bases_before(covered);
        let before = self.log.status().segments;
        match self.purge(covered) {
            Ok(()) => Ok(self.log.status().segments < before),
            Err(AppendError::Full { .. }) => {
                self.given_up = Some(covered);
                Ok(false)
            }
            Err(failed) => Err(failed),
        }
    }

    /// The log says that it begins at this entry. Writes that wait and name an earlier one are to be silent about it: behind
    /// that word they would take the beginning of the log back.
    fn leave_out_bases_before(&mut self, covered: Index) {
        for piece in &mut self.queue {
            if piece.write.base.take_if(|base| base.last.index < covered).is_some() {
                piece.record = encode_records(piece.write.clone(), usize::MAX).pop().expect("it is one record").1;
            }
        }
    }

    /// The newest base among the writes that wait whose entry is on the disk already, as it is in the log of the core: no
    /// write that waits cuts the log so far down.
    fn base_that_waits(&self) -> Option<SnapshotMeta> {
        let on_disk = self.layout.promise.last.index;
        let mut cut = Index(u64::MAX);
        let mut found = None;
        for Piece { write, .. } in &self.queue {
            cut = write.cut.map_or(cut, |at| at.min(cut));
            let sound = |base: &&SnapshotMeta| base.last.index < cut && base.last.index <= on_disk;
            found = write.base.as_ref().filter(sound).or(found);
        }
        found.cloned()
    }

    /// Gives back the segments that are not needed any more, as what was written says.
    ///
    /// # Errors
    /// The log's own; after one of them nothing more is written.
    pub fn purge_unneeded(&mut self) -> Result<(), AppendError> {
        let Some(base) = self.given_up.take() else { return Ok(()) };
        match self.purge(base) {
            Err(AppendError::Full { .. }) => {
                self.given_up = Some(base);
                Ok(())
            }
            result => result,
        }
    }

    /// Gives back the segments that a log with its base at this entry does not need.
    fn purge(&mut self, base: Index) -> Result<(), AppendError> {
        let Some((said, _)) = self.layout.base else { return Ok(()) };
        let Some(keep_from) = self.layout.keep_from(base, said) else { return Ok(()) };
        if self.log.purgeable(keep_from) == 0 {
            return Ok(());
        }
        if let Some((_, lost)) = self.layout.missing.filter(|&(at, _)| at < keep_from) {
            let record = encode_missing(lost);
            let at = self.log.append(&[Append { group: GROUP, parts: &[&record] }])?;
            self.layout.add_missing(at, lost);
        }
        self.log.purge(keep_from)?;
        self.layout.forget_before(keep_from);
        Ok(())
    }
}

impl Piece {
    fn bytes(&self) -> usize {
        self.record.iter().map(Bytes::len).sum()
    }
}

/// Whether the member is to hear of it: not of every byte that goes from the reserve.
fn is_news(told: Option<&DiskShortage>, now: Option<&DiskShortage>) -> bool {
    match (told, now) {
        (Some(told), Some(now)) => {
            let step = (now.reserve_bytes / TELL_OF_RESERVE).max(1);
            told.waits != now.waits || told.bytes_left / step != now.bytes_left / step
        }
        (told, now) => told.is_some() != now.is_some(),
    }
}
