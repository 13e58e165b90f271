//! A member's disk: the real log and snapshot code, on in-memory folders that lose unsynced data at a power loss.
//!
//! The caller begins and finishes each write, and so decides how long it takes. [`corruption`] has the silent faults.

pub mod corruption;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use log::memory::{MemoryFile, MemoryStorage};
use log::{Operation, Storage as _};
use node::{Batch, LogWriter, Options, Protocol, Recovery, SnapshotFile, Snapshots, encode_records, recover_from};
use node::{DiskShortage, DiskUsage, LogIndex, SnapshotRequest};
use raft::{Entries, Evicted, Fetch, LogId, Reader, Recovered, SnapshotMeta, Ticket, Write};
use state::State;

use crate::rng::Rng;
use crate::sabotage::Sabotage;

/// The most operations on files that one append takes: two writes, a sync, a mark, and a roll to a new segment.
const OPERATIONS_OF_AN_APPEND: u64 = 16;
/// The most operations on files that a snapshot of a simulated state takes.
const OPERATIONS_OF_A_SNAPSHOT: u64 = 16;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// A graceful stop. All submitted writes complete.
    Stopped,
    /// A kill. Written data stays in the page cache and reaches the disk.
    Killed,
    /// A power loss. Any part of the unsynced data may be lost.
    PowerLost,
}

/// One member's disk and the threads that write to it.
pub struct Disk {
    log_folder: MemoryStorage,
    snapshot_folder: MemoryStorage,
    writer: Option<LogWriter<MemoryStorage>>,
    snapshots: Option<Snapshots<MemoryStorage>>,
    /// Writes that wait for the batch in progress.
    queue: VecDeque<Write<Batch>>,
    under_way: Vec<Write<Batch>>,
    /// The writes in progress when the process died or its log failed. Recovery may find any prefix of them.
    unacknowledged: Vec<Write<Batch>>,
    saving: Option<SnapshotRequest>,
    record_bytes_max: usize,
    sabotage: Option<Sabotage>,
    /// The offset up to which each segment is known to hold records, by the segment's generation.
    written: BTreeMap<u64, u64>,
    /// The offset of the last acknowledged batch in the active segment, or 0 if there is none. That batch proves to
    /// recovery that all earlier data was acknowledged.
    last_batch_offset: u64,
    /// A whole file is unreadable. Its content is unchanged when the fault ends.
    has_unreadable_file: bool,
}

/// The result of a batch of writes.
pub enum Written {
    /// The writes up to this ticket are durable. Also holds those writes, and the error of the following purge, if any.
    Durable(Ticket, Vec<Write<Batch>>, Option<String>),
    /// The disk is full, and the batch waits for space.
    Waits,
    /// The log failed.
    Failed(String),
}

/// The result of recovery.
pub struct Found {
    /// The log that Raft starts with. Evicted entries are on disk only.
    pub restored: Recovered<Batch>,
    /// The same log with the evicted entries read back.
    pub consensus: Recovered<Batch>,
    /// The state that the member starts with.
    pub state: State,
    /// A description of each damage that recovery found.
    pub findings: Vec<String>,
}

impl Disk {
    /// An empty disk.
    #[must_use]
    pub fn new(segment_bytes: u64, sabotage: Option<Sabotage>) -> Disk {
        Disk {
            log_folder: MemoryStorage::new(),
            snapshot_folder: MemoryStorage::new(),
            writer: None,
            snapshots: None,
            queue: VecDeque::new(),
            under_way: Vec::new(),
            unacknowledged: Vec::new(),
            saving: None,
            // The real log writer splits records at this size.
            record_bytes_max: usize::try_from(segment_bytes / 8).unwrap_or(usize::MAX),
            sabotage,
            written: BTreeMap::new(),
            last_batch_offset: 0,
            has_unreadable_file: false,
        }
    }

    /// Copies the folders, like a disk image.
    #[must_use]
    pub fn copy(&self) -> Disk {
        let [log_folder, snapshot_folder] = self.handles().map(|folder| folder.fork().kill());
        Disk { log_folder, snapshot_folder, record_bytes_max: self.record_bytes_max, ..Disk::new(0, self.sabotage) }
    }

    /// Reports a commit to the log writer, which stores it after its next write.
    pub fn set_committed(&self, committed: LogId) {
        self.writer.iter().for_each(|writer| writer.index().note_commit(committed));
    }

    /// Stores the newest commit, as an idle log writer does.
    ///
    /// # Errors
    /// The log failed.
    pub fn note_commit(&mut self) -> Result<(), String> {
        self.writer.as_mut().map_or(Ok(()), LogWriter::note_commit).map_err(|error| error.to_string())
    }

    /// The index of the running process's log.
    #[must_use]
    pub fn log_index(&self) -> LogIndex {
        self.writer.as_ref().map(LogWriter::index).unwrap_or_default()
    }

    /// Hands a write to the log writer.
    pub fn submit(&mut self, write: Write<Batch>) {
        self.queue.push_back(write);
    }

    /// Begins a batch with all queued writes, if the log writer is idle. Returns whether a batch began, and the ticket
    /// that `Sabotage::AcknowledgeBeforeSync` acknowledges at once.
    pub fn begin(&mut self) -> (bool, Option<Ticket>) {
        if !self.under_way.is_empty() || self.queue.is_empty() || self.writer.is_none() {
            return (false, None);
        }
        self.hand_over();
        let acknowledges_early = self.sabotage == Some(Sabotage::AcknowledgeBeforeSync);
        (true, self.under_way.last().filter(|_| acknowledges_early).map(|write| write.ticket))
    }

    /// Passes all queued writes to the log writer.
    fn hand_over(&mut self) {
        let writes: Vec<Write<Batch>> = self.queue.drain(..).collect();
        self.under_way.extend(writes.iter().cloned());
        let writer = self.writer.as_mut().expect("only an open log is written to");
        match self.sabotage {
            Some(Sabotage::NeverWrite) => {}
            Some(Sabotage::ForgetVotes) => writer.take(writes.into_iter().map(|write| Write { ballot: None, ..write })),
            _ => writer.take(writes),
        }
    }

    /// Writes and syncs as much of the current batch as the disk has space for.
    pub fn finish(&mut self) -> Written {
        let writer = self.writer.as_mut().expect("only an open log is written to");
        let before = writer.place();
        let flushed = match self.sabotage {
            Some(Sabotage::NeverWrite) => Ok(self.under_way.last().map(|write| write.ticket)),
            _ => writer.flush(),
        };
        let ticket = match flushed {
            Ok(Some(ticket)) => ticket,
            Ok(None) => return Written::Waits,
            Err(error) => {
                self.unacknowledged = pieces(std::mem::take(&mut self.under_way), self.record_bytes_max);
                return Written::Failed(error.to_string());
            }
        };
        let after = writer.place();
        let purge_error = writer.purge_unneeded().err().map(|error| error.to_string());
        if after != before {
            self.appended(before, after);
        }
        let count = self.under_way.iter().take_while(|write| write.ticket <= ticket).count();
        Written::Durable(ticket, self.under_way.drain(..count).collect(), purge_error)
    }

    /// Reads entries from the log.
    ///
    /// # Errors
    /// No process runs, or the first entry cannot be read.
    pub fn fetch(&self, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        self.writer.as_ref().ok_or("no process runs")?.index().read(&mut self.log_folder.clone(), fetch)
    }

    /// The lack of disk space that the log writer reports.
    #[must_use]
    pub fn shortage(&self) -> Option<DiskShortage> {
        self.writer.as_ref().and_then(LogWriter::shortage)
    }

    /// Lets the log writer try to reserve space again, and adds the queued writes to a blocked batch.
    ///
    /// # Errors
    /// The log failed.
    pub fn retry_full_disk(&mut self) -> Result<(), String> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        writer.replenish().map_err(|error| error.to_string())?;
        if self.is_busy() {
            self.hand_over();
        }
        Ok(())
    }

    /// Begins to write a snapshot.
    pub fn begin_snapshot(&mut self, request: SnapshotRequest) {
        assert!(self.saving.is_none(), "a member requests one snapshot at a time");
        self.saving = Some(request);
    }

    /// Completes the snapshot in progress.
    ///
    /// # Errors
    /// The snapshot cannot be written.
    pub fn finish_snapshot(&mut self) -> Result<SnapshotMeta, String> {
        let request = self.saving.take().expect("a snapshot is in progress");
        let snapshots = self.snapshots.as_mut().expect("only a running process writes snapshots");
        snapshots.save(&request).map_err(|error| error.to_string())?;
        Ok(request.meta)
    }

    /// Discards the snapshot in progress.
    ///
    /// # Errors
    /// Always, so that the caller can treat this like a failed write.
    pub fn abandon_snapshot(&mut self) -> Result<SnapshotMeta, String> {
        self.saving = None;
        Err("given up".into())
    }

    /// Opens the newest snapshot for a transfer, if there is one.
    ///
    /// # Errors
    /// The snapshot cannot be read.
    pub fn newest_snapshot(&mut self) -> io::Result<Option<SnapshotFile<MemoryFile>>> {
        self.snapshots.as_mut().map_or(Ok(None), Snapshots::newest_file)
    }

    /// The snapshot store of the running process.
    ///
    /// # Errors
    /// No process runs.
    pub fn snapshots(&mut self) -> io::Result<&mut Snapshots<MemoryStorage>> {
        self.snapshots.as_mut().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Makes the next operation of this kind on the log fail.
    pub fn fail_next(&mut self, operation: Operation, error: io::ErrorKind) {
        self.log_folder.fail_next(operation, error);
    }

    /// Makes the next operation of this kind on a snapshot fail.
    pub fn fail_next_of_snapshot(&mut self, operation: Operation, error: io::ErrorKind) {
        self.snapshot_folder.fail_next(operation, error);
    }

    /// Cancels all injected errors and misdirected writes that have not occurred yet.
    pub fn fail_nothing(&mut self) {
        for folder in [&self.log_folder, &self.snapshot_folder] {
            folder.fail_nothing();
            folder.misdirect_nothing();
        }
    }

    /// Limits the free space of each folder to `bytes`. `None` lifts the limit.
    pub fn set_room(&mut self, bytes: Option<u64>) {
        for folder in [&self.log_folder, &self.snapshot_folder] {
            let length = |name: &String| folder.content(name).map_or(0, |content| content.len() as u64);
            let used: u64 = folder.names().iter().map(length).sum();
            folder.set_capacity(bytes.map(|bytes| used + bytes));
        }
    }

    /// Puts both folders on one file system of this size, and measures it. Call it again before each write.
    ///
    /// # Errors
    /// The storage fails.
    pub fn share(&mut self, bytes: u64) -> io::Result<DiskUsage> {
        let mut usage = DiskUsage::default();
        for (name, length) in lengths(&mut self.log_folder)? {
            let is_spare = std::path::Path::new(&name).extension().is_some_and(|end| end == "spare");
            *(if is_spare { &mut usage.reserve_bytes } else { &mut usage.log_bytes }) += length;
        }
        for (_, length) in lengths(&mut self.snapshot_folder)? {
            usage.snapshot_bytes += length;
            usage.largest_snapshot_bytes = usage.largest_snapshot_bytes.max(length);
        }

        let log_bytes = usage.log_bytes + usage.reserve_bytes;
        usage.free_bytes = bytes - log_bytes - usage.snapshot_bytes;
        self.log_folder.set_capacity(Some(log_bytes + usage.free_bytes));
        self.snapshot_folder.set_capacity(Some(usage.snapshot_bytes + usage.free_bytes));
        Ok(usage)
    }

    /// Whether a write is under way.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// Ends the process, possibly in the middle of a write.
    pub fn die(&mut self, death: Death, rng: &mut Rng) {
        if death == Death::Stopped && self.writer.is_some() {
            self.hand_over();
        }
        if let Some(mut writer) = self.writer.take()
            && !self.under_way.is_empty()
        {
            self.unacknowledged = pieces(std::mem::take(&mut self.under_way), self.record_bytes_max);
            if death != Death::Stopped {
                self.log_folder.halt_after(rng.below(OPERATIONS_OF_AN_APPEND));
            }
            // The process is dead, so the result has no receiver.
            let _ = writer.flush().and_then(|_| writer.purge_unneeded());
        }
        if let (Some(mut snapshots), Some(request)) = (self.snapshots.take(), self.saving.take()) {
            self.snapshot_folder.halt_after(rng.below(OPERATIONS_OF_A_SNAPSHOT));
            let _ = snapshots.save(&request);
        }
        self.queue.clear();
        self.under_way.clear();
        for folder in [&mut self.log_folder, &mut self.snapshot_folder] {
            *folder = match death {
                Death::Stopped | Death::Killed => folder.kill(),
                Death::PowerLost => folder.crash(rng.next()),
            };
        }
    }

    /// Makes the next recovery halt after this number of operations on the log folder.
    pub fn interrupt_start_after(&mut self, operations: u64) {
        self.log_folder.halt_after(operations);
    }

    /// Recovers the log and the snapshots, as a starting member does.
    ///
    /// # Errors
    /// The error with which the member would exit.
    pub fn recover(&mut self, options: &Options, protocols: &[Arc<dyn Protocol>], salt: u32) -> Result<Found, String> {
        let Recovery { writer, snapshots, consensus, state, findings } =
            recover(&self.log_folder, &self.snapshot_folder, options, protocols, salt)?;
        let whole = read_back(&consensus, &writer.index(), &self.log_folder)?;
        self.started(writer.place(), !findings.is_empty());
        self.writer = Some(writer);
        self.snapshots = Some(snapshots);
        Ok(Found { restored: consensus, consensus: whole, state, findings })
    }

    /// Takes the writes that were in progress at the last crash, in order. Recovery may have found any prefix of them,
    /// which counts as acknowledged from then on.
    pub fn take_unacknowledged(&mut self) -> Vec<Write<Batch>> {
        std::mem::take(&mut self.unacknowledged)
    }
}

/// The name and the length of each file.
fn lengths(folder: &mut MemoryStorage) -> io::Result<Vec<(String, u64)>> {
    let mut lengths = Vec::new();
    for name in folder.list()? {
        let file = folder.open(&name)?;
        lengths.push((name, folder.length(&file)?));
    }
    Ok(lengths)
}

fn recover(
    log: &MemoryStorage,
    snapshots: &MemoryStorage,
    options: &Options,
    protocols: &[Arc<dyn Protocol>],
    salt: u32,
) -> Result<Recovery<MemoryStorage>, String> {
    let name = format!("m{}", node::id_of(options.id));
    recover_from(log.clone(), snapshots.clone(), options, &name, protocols, salt).map_err(|error| error.to_string())
}

/// Returns `log` with its evicted entries read back from the disk.
fn read_back(log: &Recovered<Batch>, index: &LogIndex, folder: &MemoryStorage) -> Result<Recovered<Batch>, String> {
    let mut entries = Vec::new();
    let mut next = log.base.last.index.next();
    while let Some(end) = log.evicted.end_of_term(next) {
        let fetch =
            Fetch { reader: Reader::Driver, first: LogId::new(end.term, next), last: end.index, weight: usize::MAX };
        let read = index.read(&mut folder.clone(), &fetch)?;
        next.0 += read.len() as u64;
        entries.extend_from_slice(&read);
    }
    entries.extend_from_slice(&log.entries);
    Ok(Recovered { evicted: Evicted::default(), evicted_memberships: Vec::new(), entries, ..log.clone() })
}

/// Splits writes at the boundaries of their log records.
fn pieces(writes: Vec<Write<Batch>>, record_bytes_max: usize) -> Vec<Write<Batch>> {
    let records = writes.into_iter().flat_map(|write| encode_records(write, record_bytes_max));
    records.map(|(piece, _)| piece).collect()
}
