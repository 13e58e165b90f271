//! The queue of applied entries for the continuous backup.
//!
//! It never blocks the member. It holds a few entries in memory, and only the index ranges of further ones. The
//! backup's thread reads those from the log.

use std::collections::VecDeque;
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use member::Batch;
use raft::{Entry, Fetch, Index, LogId, Reader};
use tracing::warn;

use super::reader::LogReader;

/// The limit in bytes for the entries in memory, and for one read from the log.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// Maximum queued ranges. Each term needs one. Entries beyond them are dropped.
const RANGES_MAX: usize = 1024;
/// An entry may be applied before this member's disk has it. The reader then looks again after this time.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// How long the reader waits for the disk after the member has stopped.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(1);
const UNPOISONED: &str = "no holder of the queue panics";

/// An entry that was committed and applied, by its index.
pub type AppliedEntry = (u64, Entry<Batch>);

/// The member's end of the queue: see [`crate::start_with`].
pub struct AppliedQueue(Arc<Queue>);

/// The backup's end of the queue.
pub struct AppliedEntries(Arc<Queue>);

#[derive(Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    changed: Condvar,
    log: OnceLock<LogReader>,
}

#[derive(Default)]
struct Waiting {
    entries: VecDeque<AppliedEntry>,
    bytes: usize,
    /// The entries after `entries`, which must be read from the log.
    ranges: VecDeque<Fetch>,
    stopped: Option<Instant>,
}

/// Creates the queue. An entry that is purged before the backup reads it is skipped, so the backup sees a gap.
#[must_use]
pub fn applied_queue() -> (AppliedQueue, AppliedEntries) {
    let queue = Arc::new(Queue::default());
    (AppliedQueue(queue.clone()), AppliedEntries(queue))
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().expect(UNPOISONED)
    }
}

impl Waiting {
    fn hold(&mut self, applied: AppliedEntry) {
        self.bytes += applied.1.weight();
        self.entries.push_back(applied);
    }

    fn add(&mut self, applied: AppliedEntry) {
        let id = LogId::new(applied.1.term, Index(applied.0));
        if self.ranges.is_empty() && self.bytes < WAITING_BYTES_MAX {
            self.hold(applied);
        } else if let Some(range) =
            self.ranges.back_mut().filter(|range| LogId::new(range.first.term, range.last.next()) == id)
        {
            range.last = id.index;
        } else if self.ranges.len() < RANGES_MAX {
            self.ranges.push_back(Fetch {
                reader: Reader::Driver,
                first: id,
                last: id.index,
                weight: WAITING_BYTES_MAX,
            });
        }
    }

    /// Takes the entries that were read for the oldest range. After a failed read there are none, and the range skips
    /// to its last entry, so that the backup sees the gap.
    fn fetched(&mut self, entries: &[Entry<Batch>]) {
        let mut range = self.ranges.pop_front().expect("only the reader takes a range");
        let first = range.first.index;
        (first.0..).zip(entries.iter().cloned()).for_each(|applied| self.hold(applied));
        range.first.index =
            if entries.is_empty() { range.last.max(first.next()) } else { Index(first.0 + entries.len() as u64) };
        if range.first.index <= range.last {
            self.ranges.push_front(range);
        }
    }
}

impl AppliedQueue {
    pub(crate) fn read_from(&self, log: LogReader) {
        self.0.log.get_or_init(|| log);
    }

    pub(crate) fn push(&self, applied: Vec<AppliedEntry>) {
        if !applied.is_empty() {
            let mut waiting = self.0.lock();
            applied.into_iter().for_each(|applied| waiting.add(applied));
            drop(waiting);
            self.0.changed.notify_one();
        }
    }
}

impl Drop for AppliedQueue {
    fn drop(&mut self) {
        self.0.lock().stopped = Some(Instant::now());
        self.0.changed.notify_one();
    }
}

impl AppliedEntries {
    #[cfg(test)]
    pub(crate) fn log_index(&self) -> crate::shell::LogIndex {
        self.0.log.get().expect("the member has started").index.clone()
    }

    /// Waits for the next entry, for at most `timeout` plus one read of the disk.
    ///
    /// # Errors
    /// The wait times out, or the member has stopped and the queue is empty.
    pub fn next(&mut self, timeout: Duration) -> Result<AppliedEntry, RecvTimeoutError> {
        let began = Instant::now();
        loop {
            let mut waiting = self.0.lock();
            if let Some(applied) = waiting.entries.pop_front() {
                waiting.bytes -= applied.1.weight();
                return Ok(applied);
            }

            let range = waiting.ranges.front().copied();
            let left = timeout.saturating_sub(began.elapsed());
            if let Some((range, log)) =
                range.zip(self.0.log.get()).filter(|(range, log)| range.first <= log.index.last())
            {
                drop(waiting);
                let entries = log
                    .read(&range)
                    .inspect_err(|reason| warn!("the backup cannot read log entry {}: {reason}", range.first.index));
                self.0.lock().fetched(&entries.unwrap_or_default());
            } else if waiting.stopped.is_some_and(|at| range.is_none() || at.elapsed() >= LAST_WRITE_TIMEOUT) {
                return Err(RecvTimeoutError::Disconnected);
            } else if left.is_zero() {
                return Err(RecvTimeoutError::Timeout);
            } else {
                drop(self.0.changed.wait_timeout(waiting, if range.is_some() { RETRY_INTERVAL } else { left }));
            }
        }
    }

    /// Skips the entries up to `index` that would have to be read from the disk.
    pub fn skip_to(&mut self, index: u64) {
        let ranges = &mut self.0.lock().ranges;
        while ranges.pop_front_if(|range| range.last.0 <= index).is_some() {}
        if let Some(range) = ranges.front_mut() {
            range.first.index = range.first.index.max(Index(index).next());
        }
    }

    /// Waits for the member's stop, for at most `timeout`, and returns whether it has stopped. No entry is taken.
    #[must_use]
    pub fn stops_within(&self, timeout: Duration) -> bool {
        let waited = self.0.changed.wait_timeout_while(self.0.lock(), timeout, |waiting| waiting.stopped.is_none());
        waited.expect(UNPOISONED).0.stopped.is_some()
    }
}
