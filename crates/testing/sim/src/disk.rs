//! A member's disk: its real log and its real snapshots, by the member's own code, over folders in memory that forget
//! what was not synced; and the log writer in front of it, which takes simulated time. It may not know when anything
//! happens, only in which order. What goes wrong behind the member's back stands in [`corruption`].

pub mod corruption;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use log::Operation;
use log::memory::{MemoryFile, MemoryStorage};
use node::{Batch, LogWriter, Options, Protocol, Recovery, SnapshotFile, Snapshots, encode_records, recover_from};
use node::{DiskShortage, LogIndex, SnapshotRequest};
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
    /// It was stopped in an orderly way: what it handed to the log writer is written.
    Stopped,
    /// It was killed: what it wrote stays in the system's cache, and reaches the disk.
    Killed,
    /// The power failed: what was not synced is lost in any part.
    PowerLost,
}

/// One member's disk and the threads that write to it.
pub struct Disk {
    log_folder: MemoryStorage,
    snapshot_folder: MemoryStorage,
    writer: Option<LogWriter<MemoryStorage>>,
    snapshots: Option<Snapshots<MemoryStorage>>,
    /// Waits for the write that is under way.
    queue: VecDeque<Write<Batch>>,
    under_way: Vec<Write<Batch>>,
    /// What was under way when a process died or its log failed: a start may find any first part of it.
    doubtful: Vec<Write<Batch>>,
    saving: Option<SnapshotRequest>,
    record_bytes_max: usize,
    sabotage: Option<Sabotage>,
    /// Where records surely ended in each segment, by generation.
    written: BTreeMap<u64, u64>,
    /// Where the last acknowledged batch begins in the segment that is written, which is the last in `written`: it shows
    /// that everything before it had been acknowledged. 0 if nothing was acknowledged yet.
    shown: u64,
    /// What cannot be read is all of a file: it comes back as it was.
    has_unreadable_file: bool,
}

/// What came of a write.
pub enum Written {
    /// All up to this ticket is durable; the writes are handed on to whoever keeps count. Giving back space may have
    /// failed all the same.
    Durable(Ticket, Vec<Write<Batch>>, Option<String>),
    /// Nothing more is durable: there is no room, and what was begun waits for some.
    Waits,
    /// The log failed.
    Failed(String),
}

/// What a start found.
pub struct Found {
    /// What consensus begins with.
    pub restored: Recovered<Batch>,
    /// The same with all entries, as they are read back.
    pub consensus: Recovered<Batch>,
    /// The state that goes with it.
    pub state: State,
    /// What was wrong, in words.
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
            doubtful: Vec::new(),
            saving: None,
            // As the member's log writer cuts records.
            record_bytes_max: usize::try_from(segment_bytes / 8).unwrap_or(usize::MAX),
            sabotage,
            written: BTreeMap::new(),
            shown: 0,
            has_unreadable_file: false,
        }
    }

    /// A copy of the folders, as an image of the machine has them.
    #[must_use]
    pub fn copy(&self) -> Disk {
        let [log_folder, snapshot_folder] = self.handles().map(|folder| folder.fork().kill());
        Disk { log_folder, snapshot_folder, record_bytes_max: self.record_bytes_max, ..Disk::new(0, self.sabotage) }
    }

    /// Tells the log writer of a commit, for the note behind its next write.
    pub fn set_committed(&self, committed: LogId) {
        self.writer.iter().for_each(|writer| writer.index().note_commit(committed));
    }

    /// The log writer has been idle for a while, and notes the newest commit.
    ///
    /// # Errors
    /// The log failed.
    pub fn note_commit(&mut self) -> Result<(), String> {
        self.writer.as_mut().map_or(Ok(()), LogWriter::note_commit).map_err(|why| why.to_string())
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

    /// Lets the log writer begin with everything that waits, if it is idle. The first value is true if it began; the
    /// second is what it (wrongly) acknowledges at once.
    pub fn begin(&mut self) -> (bool, Option<Ticket>) {
        if !self.under_way.is_empty() || self.queue.is_empty() || self.writer.is_none() {
            return (false, None);
        }
        self.hand_over();
        let lie = self.sabotage == Some(Sabotage::AcknowledgeBeforeSync);
        (true, self.under_way.last().filter(|_| lie).map(|write| write.ticket))
    }

    /// Everything that waits is the log writer's.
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

    /// The log writer is done with what it began, or as much of it as there was room for.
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
            Err(why) => {
                self.doubtful = pieces(std::mem::take(&mut self.under_way), self.record_bytes_max);
                return Written::Failed(why.to_string());
            }
        };
        let after = writer.place();
        let purge_error = writer.purge_unneeded().err().map(|why| why.to_string());
        if after != before {
            self.appended(before, after);
        }
        let count = self.under_way.iter().take_while(|write| write.ticket <= ticket).count();
        Written::Durable(ticket, self.under_way.drain(..count).collect(), purge_error)
    }

    /// Reads entries, as the member's thread for that does.
    ///
    /// # Errors
    /// Why the first one cannot be read.
    pub fn fetch(&self, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        self.writer.as_ref().ok_or("no process runs")?.index().read(&mut self.log_folder.clone(), fetch)
    }

    /// What the log writer tells of a full disk.
    #[must_use]
    pub fn shortage(&self) -> Option<DiskShortage> {
        self.writer.as_ref().and_then(LogWriter::shortage)
    }

    /// The log writer looks whether there is room again, with everything in hand that waits.
    ///
    /// # Errors
    /// The log failed.
    pub fn retry_full_disk(&mut self) -> Result<(), String> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        writer.replenish().map_err(|why| why.to_string())?;
        if self.is_busy() {
            self.hand_over();
        }
        Ok(())
    }

    /// Begins to write down a snapshot.
    pub fn begin_snapshot(&mut self, order: SnapshotRequest) {
        assert!(self.saving.is_none(), "a member orders one snapshot at a time");
        self.saving = Some(order);
    }

    /// The snapshot is written down, or could not be.
    ///
    /// # Errors
    /// Why it could not be.
    pub fn finish_snapshot(&mut self) -> Result<SnapshotMeta, String> {
        let order = self.saving.take().expect("only an ordered snapshot is finished");
        let snapshots = self.snapshots.as_mut().expect("only a running process writes snapshots");
        snapshots.save(&order).map_err(|why| why.to_string())?;
        Ok(order.meta)
    }

    /// The snapshot is not written down.
    ///
    /// # Errors
    /// Always.
    pub fn abandon_snapshot(&mut self) -> Result<SnapshotMeta, String> {
        self.saving = None;
        Err("given up".into())
    }

    /// The newest snapshot, to be sent: `None` if there is none.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn newest_snapshot(&mut self) -> io::Result<Option<SnapshotFile<MemoryFile>>> {
        self.snapshots.as_mut().map_or(Ok(None), Snapshots::newest_file)
    }

    /// The running process's snapshots, for whoever sends or receives one.
    ///
    /// # Errors
    /// No process runs.
    pub fn snapshots(&mut self) -> io::Result<&mut Snapshots<MemoryStorage>> {
        self.snapshots.as_mut().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// The next operation of this kind on the log fails.
    pub fn fail_next(&mut self, operation: Operation, error: io::ErrorKind) {
        self.log_folder.fail_next(operation, error);
    }

    /// The next operation of this kind on a snapshot fails.
    pub fn fail_next_of_snapshot(&mut self, operation: Operation, error: io::ErrorKind) {
        self.snapshot_folder.fail_next(operation, error);
    }

    /// No operation fails that was to fail next.
    pub fn fail_nothing(&mut self) {
        for folder in [&self.log_folder, &self.snapshot_folder] {
            folder.fail_nothing();
            folder.misdirect_nothing();
        }
    }

    /// Leaves room for so many more bytes in each folder, or lifts the limit.
    pub fn set_room(&mut self, bytes: Option<u64>) {
        for folder in [&self.log_folder, &self.snapshot_folder] {
            let length = |name: &String| folder.content(name).map_or(0, |content| content.len() as u64);
            let used: u64 = folder.names().iter().map(length).sum();
            folder.set_capacity(bytes.map(|bytes| used + bytes));
        }
    }

    /// Whether a write is under way.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// The process ends, perhaps in the middle of a write.
    pub fn die(&mut self, death: Death, chance: &mut Rng) {
        if death == Death::Stopped && self.writer.is_some() {
            self.hand_over();
        }
        if let Some(mut writer) = self.writer.take()
            && !self.under_way.is_empty()
        {
            self.doubtful = pieces(std::mem::take(&mut self.under_way), self.record_bytes_max);
            if death != Death::Stopped {
                self.log_folder.halt_after(chance.below(OPERATIONS_OF_AN_APPEND));
            }
            // Whether it got as far as that or not: nobody is left to be told.
            let _ = writer.flush().and_then(|_| writer.purge_unneeded());
        }
        if let (Some(mut snapshots), Some(order)) = (self.snapshots.take(), self.saving.take()) {
            self.snapshot_folder.halt_after(chance.below(OPERATIONS_OF_A_SNAPSHOT));
            let _ = snapshots.save(&order);
        }
        self.queue.clear();
        self.under_way.clear();
        for folder in [&mut self.log_folder, &mut self.snapshot_folder] {
            *folder = match death {
                Death::Stopped | Death::Killed => folder.kill(),
                Death::PowerLost => folder.crash(chance.next()),
            };
        }
    }

    /// The start itself is to be interrupted after so many operations on the log.
    pub fn interrupt_start_after(&mut self, operations: u64) {
        self.log_folder.halt_after(operations);
    }

    /// Does what a member's start does with its folders.
    ///
    /// # Errors
    /// What the member would say and end with.
    pub fn recover(&mut self, options: &Options, protocols: &[Arc<dyn Protocol>], salt: u32) -> Result<Found, String> {
        let Recovery { writer, snapshots, consensus, state, findings } =
            recover(&self.log_folder, &self.snapshot_folder, options, protocols, salt)?;
        let whole = read_back(&consensus, &writer.index(), &self.log_folder)?;
        self.started(writer.place(), !findings.is_empty());
        self.writer = Some(writer);
        self.snapshots = Some(snapshots);
        Ok(Found { restored: consensus, consensus: whole, state, findings })
    }

    /// What a start may find beyond what was acknowledged, in order: any first part of it. From now on there is
    /// nothing of the kind, for what a start has found is acknowledged.
    pub fn take_unacknowledged(&mut self) -> Vec<Write<Batch>> {
        std::mem::take(&mut self.doubtful)
    }
}

fn recover(
    log: &MemoryStorage,
    snapshots: &MemoryStorage,
    options: &Options,
    protocols: &[Arc<dyn Protocol>],
    salt: u32,
) -> Result<Recovery<MemoryStorage>, String> {
    let name = format!("m{}", node::id_of(options.id));
    recover_from(log.clone(), snapshots.clone(), options, &name, protocols, salt).map_err(|why| why.to_string())
}

/// A log with its evicted entries.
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

/// The writes as records cut them.
fn pieces(writes: Vec<Write<Batch>>, record_bytes_max: usize) -> Vec<Write<Batch>> {
    let records = writes.into_iter().flat_map(|write| encode_records(write, record_bytes_max));
    records.map(|(piece, _)| piece).collect()
}
