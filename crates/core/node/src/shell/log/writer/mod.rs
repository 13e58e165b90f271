//! The log writer: encodes Raft's writes as records, makes them durable, and purges old segments.
//!
//! The *ballot* is Raft's term and vote. The *base* is the entry after which the log begins. The *end note* follows the
//! last record, and holds the ballot, the last entry and the commit. A *ticket* is the serial number of a write.
//!
//! # Problem
//!
//! Raft may acknowledge a write only after a sync, and one sync for each write would be slow. The disk can also fill
//! up. A purge frees space, but first needs space itself, for the record with the new base.
//!
//! # Rule
//!
//! All waiting writes share one sync (group commit). The next batch gathers during that sync, so batches grow with the
//! load. The writer reports the ticket of the newest durable write, which covers all earlier writes.
//!
//! On a full disk, the writer uses the log's reserve segments, and reports the remaining bytes to the member. When the
//! reserve is used up, writes wait in order, unacknowledged. The last bytes are kept for a record with a new base. Only
//! that record may overtake waiting writes.
//!
//! # Example
//!
//! Entries 1 to 100 are durable, the reserve is used up, and entry 101 waits. The member saves a snapshot, and queues a
//! write with the base 90. The writer appends that base ahead of entry 101, and purges the segments before entry 90.
//! Then it writes entry 101 into the freed space, and reports its ticket.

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

/// The interval at which the writer checks a full disk for free space.
pub(in crate::shell) const RETRY_FULL_DISK_EVERY: Duration = Duration::from_millis(250);
/// Minimum time since the last end note, before a new commit is written without a record.
const NOTE_COMMIT_AFTER: Duration = Duration::from_millis(100);
/// On a full disk, 1/`KEPT_FREE` of a segment is kept for a record with a new base.
const KEPT_FREE: u64 = 16;
/// The remaining reserve is reported to the member in this many steps.
const RESERVE_REPORT_STEPS: u64 = 16;
/// A write is split into records of about this size, because a reader holds a whole record in memory.
const RECORD_BYTES: usize = 256 << 10;
/// Maximum bytes of framing that the log adds to a record.
const RECORD_OVERHEAD: u64 = 64;

/// Durations of the log's syncs in nanoseconds. The writer records them, and the next turn passes them to the member.
#[derive(Debug, Default)]
pub(in crate::shell) struct SyncTimes {
    newest: AtomicU64,
    /// The maximum since the last `take`, or 0 if there was no sync.
    worst: AtomicU64,
}

impl SyncTimes {
    fn note(&self, took: u64) {
        self.newest.store(took, Ordering::Relaxed);
        self.worst.fetch_max(took.max(1), Ordering::Relaxed);
    }

    /// The newest and the longest duration since the last call. `None` if there was no sync.
    pub(in crate::shell) fn take(&self) -> Option<(u64, u64)> {
        if self.worst.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let worst = self.worst.swap(0, Ordering::Relaxed);
        Some((self.newest.load(Ordering::Relaxed), worst))
    }
}

/// The open log, with its layout and the writes that wait for it.
pub struct LogWriter<S: Storage> {
    log: Log<S>,
    layout: Layout,
    /// Bytes of a segment: records and batches stay well below it.
    segment_bytes: u64,
    times: Arc<SyncTimes>,
    /// Bytes of records since this member started.
    bytes_written: u64,
    /// Records that are not durable yet, in order. The leader's limits on uncommitted and on unacknowledged entries
    /// bound them.
    queue: VecDeque<Piece>,
    /// A durable base whose older segments are not purged yet.
    pending_purge: Option<Index>,
    /// The disk shortage that was last reported to the member.
    reported: Option<DiskShortage>,
    /// The time of the last check of a full disk.
    space_checked_at: Instant,
    /// The time of the last end note.
    noted_at: Instant,
}

/// A record that waits for the disk.
struct Piece {
    write: Write<Batch>,
    record: Vec<Bytes>,
    /// Whether this is the last record of its write. Only that record completes the ticket.
    last: bool,
}

impl<S: Storage> LogWriter<S> {
    /// `layout` must describe the records that `log` holds.
    pub(in crate::shell) fn new(log: Log<S>, layout: Layout, segment_bytes: u64) -> LogWriter<S> {
        layout.index.lock().live = log.generations();
        LogWriter {
            log,
            layout,
            segment_bytes,
            times: Arc::default(),
            bytes_written: 0,
            queue: VecDeque::new(),
            pending_purge: None,
            reported: None,
            space_checked_at: Instant::now(),
            noted_at: Instant::now(),
        }
    }

    /// Returns the log, and drops the queued writes.
    pub(in crate::shell) fn into_log(self) -> Log<S> {
        self.log
    }

    /// Reads entries during recovery, before the reader's thread exists.
    pub(in crate::shell) fn read(&mut self, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        self.layout.index.read(self.log.storage(), fetch)
    }

    /// The generation of the active segment, and the offset of the next record in it.
    pub fn place(&self) -> (u64, u64) {
        let status = self.log.status();
        (status.generation, status.position)
    }

    /// The index for readers of this log.
    pub fn index(&self) -> LogIndex {
        self.layout.index.clone()
    }

    pub(in crate::shell) fn times(&self) -> Arc<SyncTimes> {
        self.times.clone()
    }

    /// The random ID of this data folder, by which peers detect a replaced disk. It derives from the log's salt, which
    /// is in every segment and survives every repair.
    pub(in crate::shell) fn folder_number(&self, options: &Options) -> u64 {
        let salt = self.log.salt().to_le_bytes();
        let named = crc32c::crc32c_append(crc32c::crc32c(options.ensemble.as_bytes()), &options.id.0.to_le_bytes());
        u64::from(crc32c::crc32c_append(named, &salt)) << 32 | u64::from(crc32c::crc32c_append(!named, &salt))
    }

    /// Whether there is [work](LogWriter::work) without a new write.
    pub(in crate::shell) fn is_due(&self) -> bool {
        self.is_shortage_due() || (self.noted_at.elapsed() >= NOTE_COMMIT_AFTER && self.lacks_commit())
    }

    /// Whether a full disk is to be reported, or tried again.
    fn is_shortage_due(&self) -> bool {
        self.log.shortage().is_some()
            && (self.reported.is_none() || self.space_checked_at.elapsed() >= RETRY_FULL_DISK_EVERY)
    }

    /// Whether the member knows a newer commit than the end note holds.
    fn lacks_commit(&self) -> bool {
        self.layout.index.lock().committed > self.layout.mark.committed
    }

    /// Writes the newest commit into the end note, without a sync.
    ///
    /// # Errors
    /// The log fails. It accepts no more writes afterwards.
    pub fn note_commit(&mut self) -> Result<(), AppendError> {
        if self.lacks_commit() {
            let note = self.note_after(0);
            self.log.replace_note(&note.encode())?;
            self.layout.mark.committed = note.committed;
            self.noted_at = Instant::now();
        }
        Ok(())
    }

    /// The end note that is valid after the first `count` queued records.
    fn note_after(&self, count: usize) -> DurableMark {
        let mut note = self.layout.mark;
        self.queue.range(..count).for_each(|piece| note.add(&piece.write));
        note.last = note.last.max(self.layout.missing().unwrap_or_default());
        note.committed = note.committed.max(self.layout.index.lock().committed);
        note
    }

    /// Flushes the queue, purges, and posts the results to the inbox. The caller must then run a turn of the event
    /// loop.
    pub(in crate::shell) fn work(&mut self, shared: &Shared) -> Result<(), AppendError> {
        if self.is_shortage_due() {
            self.replenish()?;
            self.space_checked_at = Instant::now();
        }
        let began = Instant::now();
        if let Some(ticket) = self.flush()? {
            shared.timings.log_writes.note(began.elapsed());
            shared.timings.log_bytes.store(self.bytes_written, Ordering::Relaxed);
            shared.inbox.post_from_loop(Event::Written(ticket));
        } else {
            self.note_commit()?;
        }
        if self.pending_purge.is_some() {
            shared.inbox.hand_over();
            self.purge_unneeded()?;
        }
        let shortage = self.shortage();
        if needs_report(self.reported.as_ref(), shortage.as_ref()) {
            shared.inbox.post_from_loop(Event::DiskShort(shortage.clone()));
            self.reported = shortage;
        }
        Ok(())
    }

    /// Marks a clean shutdown, so that the next start can distinguish damage at the end from a torn write.
    pub(in crate::shell) fn close(mut self) {
        if let Err(failure) = self.note_commit().and_then(|()| self.log.stop()) {
            warn!("the log was not closed cleanly: {failure}");
        }
    }

    /// Encodes and queues writes. [`flush`](LogWriter::flush) makes them durable.
    pub fn take(&mut self, writes: impl IntoIterator<Item = Write<Batch>>) {
        let bytes_max = (self.half_a_segment() / 4).min(RECORD_BYTES);
        let newest = self.queue.back().and_then(|piece| piece.write.ballot);
        let mut ballot = newest.unwrap_or(self.layout.mark.ballot);
        for mut write in writes {
            ballot = write.ballot.unwrap_or(ballot);
            // Every record holds the ballot, so that damage to one record loses no vote.
            write.ballot = Some(ballot);
            let pieces = encode_records(write, bytes_max);
            let count = pieces.len();
            let pieces = pieces.into_iter().enumerate();
            self.queue.extend(pieces.map(|(at, (write, record))| Piece { write, record, last: at + 1 == count }));
        }
    }

    /// Makes the queued writes durable, with one sync for each half segment. Returns the ticket of the newest write
    /// that became durable. On a full disk, the remaining writes stay queued.
    ///
    /// # Errors
    /// The log fails. It accepts no more writes afterwards.
    pub fn flush(&mut self) -> Result<Option<Ticket>, AppendError> {
        self.follow_limit()?;
        let mut written = None;
        while !self.queue.is_empty() {
            let count = self.batch_length();
            let appended = self.append(count);
            self.layout.index.lock().live = self.log.generations();
            match appended {
                Ok(()) => {}
                Err(AppendError::Full { .. }) if self.purge_ahead()? => continue,
                Err(AppendError::Full { .. }) => break,
                Err(failed) => return Err(failed),
            }
            for piece in self.queue.drain(..count) {
                if let Some(base) = piece.write.base {
                    self.pending_purge = Some(base.last.index);
                }
                if piece.last {
                    written = Some(piece.write.ticket);
                }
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

    /// The state of the reserve while the disk is full, and otherwise `None`.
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

    /// Refills the log's reserve, as far as the disk has space again.
    ///
    /// # Errors
    /// The log fails. It accepts no more writes afterwards.
    pub fn replenish(&mut self) -> Result<(), AppendError> {
        self.follow_limit()?;
        self.log.replenish()
    }

    /// Passes the member's limit for the files on to the log.
    fn follow_limit(&mut self) -> Result<(), AppendError> {
        let limit = self.layout.index.lock().files_bytes;
        limit.map_or(Ok(()), |bytes| self.log.limit_files(bytes))
    }

    fn half_a_segment(&self) -> usize {
        usize::try_from(self.segment_bytes / 2).unwrap_or(usize::MAX)
    }

    /// Bytes that only a record with a new base may use.
    fn kept_free(&self) -> u64 {
        self.segment_bytes / KEPT_FREE
    }

    /// The number of queued records for the next sync: up to half a segment, and at least one.
    fn batch_length(&self) -> usize {
        // The active segment may predate a change of `limits.segment_bytes`.
        let half = self.segment_bytes.min(self.log.status().segment_size) / 2;
        let mut bytes = 0;
        let fits = |piece: &&Piece| {
            bytes += piece.bytes() as u64 + RECORD_OVERHEAD;
            bytes <= half
        };
        self.queue.iter().take_while(fits).count().max(1)
    }

    /// Appends the first `count` queued records with one write and one sync. Their sequence numbers are consecutive,
    /// because they fit one segment.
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
        // Each batch repeats the mark of missing entries, so that damage to one record does not lose it.
        let missing = self.layout.missing().map(encode_missing);
        let mut parts: Vec<Vec<&[u8]>> =
            self.queue.range(..count).map(|piece| piece.record.iter().map(|part| &part[..]).collect()).collect();
        parts.extend(missing.iter().map(|record| vec![&record[..]]));
        let appends: Vec<Append<'_>> = parts.iter().map(|parts| Append { group: GROUP, parts }).collect();

        let began = Instant::now();
        self.log.append_noted(&appends, &note.encode())?;

        self.layout.mark.committed = note.committed;
        self.noted_at = began;
        self.times.note(u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX));
        self.bytes_written += bytes;
        for (place, piece) in self.log.places_of(&appends).zip(&self.queue) {
            self.layout.add(place, &piece.write);
        }
        Ok(())
    }

    /// Frees space on a full disk: writes a queued base ahead of the other writes, and purges. Returns whether a
    /// segment was freed.
    fn purge_ahead(&mut self) -> Result<bool, AppendError> {
        let Some(base) = self.queued_base() else { return Ok(false) };
        let covered = base.last.index;
        if self.pending_purge.is_some_and(|pending| pending >= covered) {
            // This base is durable already, and its purge has found no space.
            return Ok(false);
        }

        let base_record = Sequence(self.log.status().last.0 + 1);
        let helps = self.layout.keep_from(covered, base_record).is_some_and(|before| self.log.purgeable(before) > 0);
        if !helps {
            return Ok(false);
        }

        let mark = self.layout.mark;
        let ballot = Some(mark.ballot);
        let previous = mark.last;
        let base_record =
            Write { ticket: Ticket::NONE, ballot, cut: None, base: Some(base), previous, append: Entries::none() };
        let (base_record, record) =
            encode_records(base_record, usize::MAX).pop().expect("a write is one record or several");

        let parts: Vec<&[u8]> = record.iter().map(|part| &part[..]).collect();
        let appends = [Append { group: GROUP, parts: &parts }];
        match self.log.append(&appends) {
            Ok(_) => self.log.places_of(&appends).for_each(|place| self.layout.add(place, &base_record)),
            Err(AppendError::Full { .. }) => return Ok(false),
            Err(failed) => return Err(failed),
        }

        self.leave_out_bases_before(covered);
        let before = self.log.status().segments;
        match self.purge(covered) {
            Ok(()) => Ok(self.log.status().segments < before),
            Err(AppendError::Full { .. }) => {
                self.pending_purge = Some(covered);
                Ok(false)
            }
            Err(failed) => Err(failed),
        }
    }

    /// Removes bases older than `covered` from the queued writes. They would move the log's beginning backwards.
    fn leave_out_bases_before(&mut self, covered: Index) {
        for piece in &mut self.queue {
            if piece.write.base.take_if(|base| base.last.index < covered).is_some() {
                piece.record = encode_records(piece.write.clone(), usize::MAX).pop().expect("it is one record").1;
            }
        }
    }

    /// The newest queued base that may overtake: its entry is durable, and no queued write up to it truncates that
    /// entry.
    fn queued_base(&self) -> Option<SnapshotMeta> {
        let on_disk = self.layout.mark.last.index;
        let mut cut = Index(u64::MAX);
        let mut found = None;
        for Piece { write, .. } in &self.queue {
            cut = write.cut.map_or(cut, |at| at.min(cut));
            let sound = |base: &&SnapshotMeta| base.last.index < cut && base.last.index <= on_disk;
            found = write.base.as_ref().filter(sound).or(found);
        }
        found.cloned()
    }

    /// Purges the segments before the newest durable base. On a full disk, the next call tries again.
    ///
    /// # Errors
    /// The log fails. It accepts no more writes afterwards.
    pub fn purge_unneeded(&mut self) -> Result<(), AppendError> {
        let Some(base) = self.pending_purge.take() else { return Ok(()) };
        match self.purge(base) {
            Err(AppendError::Full { .. }) => {
                self.pending_purge = Some(base);
                Ok(())
            }
            result => result,
        }
    }

    /// Purges the segments that a log with this base does not need. The mark of missing entries is preserved.
    fn purge(&mut self, base: Index) -> Result<(), AppendError> {
        let Some((base_record, _)) = self.layout.base else { return Ok(()) };
        let Some(keep_from) = self.layout.keep_from(base, base_record) else { return Ok(()) };
        let purgeable = self.log.purgeable(keep_from);
        if purgeable == 0 {
            return Ok(());
        }
        if let Some((_, lost)) = self.layout.missing.filter(|&(at, _)| at < keep_from) {
            let record = encode_missing(lost);
            let at = self.log.append(&[Append { group: GROUP, parts: &[&record] }])?;
            self.layout.add_missing(at, lost);
        }
        self.layout.index.lock().live.start += purgeable as u64;
        let purged = self.log.purge(keep_from);
        self.layout.index.lock().live = self.log.generations();
        purged?;
        self.layout.forget_before(keep_from);
        Ok(())
    }
}

impl Piece {
    fn bytes(&self) -> usize {
        self.record.iter().map(Bytes::len).sum()
    }
}

/// Whether the shortage has changed enough for a new report to the member.
fn needs_report(reported: Option<&DiskShortage>, now: Option<&DiskShortage>) -> bool {
    match (reported, now) {
        (Some(reported), Some(now)) => {
            let step = (now.reserve_bytes / RESERVE_REPORT_STEPS).max(1);
            reported.waits != now.waits || reported.bytes_left / step != now.bytes_left / step
        }
        (reported, now) => reported.is_some() != now.is_some(),
    }
}
