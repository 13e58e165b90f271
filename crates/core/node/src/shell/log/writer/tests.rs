//! Tests of the log's content after a purge, and with a full disk.
//!
//! The *base* is the entry after which the log begins. A *purge* removes the segments before it.

use std::ops::ControlFlow;
use std::sync::mpsc::RecvTimeoutError;

use log::memory::MemoryStorage;
use raft::{Body, Entry, Fetch, LogId, Membership, NodeId, Reader, Recovered, SnapshotMeta, Term, Ticket};

use super::*;
use crate::LogReplay;
use crate::shell::log::reader::LogReader;
use crate::shell::recovery::fold_record;
use member::decode_record;

const SEGMENT: u64 = 64 * 1024;

fn open(storage: MemoryStorage) -> (LogWriter<MemoryStorage>, Recovered<Batch>) {
    open_with(storage, 0)
}

/// Opens a log with `reserve` segments for a full disk.
fn open_with(storage: MemoryStorage, reserve: usize) -> (LogWriter<MemoryStorage>, Recovered<Batch>) {
    let options = log::LogOptions { segment_size: SEGMENT, reserve, ..log::LogOptions::default() };
    let (mut log, ..) = Log::open(storage, options).expect("the log opens");
    let mut layout = Layout::default();
    let mut fold = LogReplay::new(Membership::default());
    let add = |place, record| {
        fold_record(&mut fold, &mut layout, place, record).expect("the record fits");
        ControlFlow::<()>::Continue(())
    };
    log.replay(add).expect("the log is readable");
    let folded = fold.finish().expect("the log has a base");
    (LogWriter::new(log, layout, SEGMENT), folded)
}

fn entry(term: u64, fill: u8, length: usize) -> Entry<Batch> {
    Entry { term: Term(term), body: Body::Command(Batch::seal(&[vec![fill; length].into()])) }
}

fn write(previous: (u64, u64), cut: Option<u64>, append: Vec<Entry<Batch>>) -> Write<Batch> {
    let previous = LogId::new(Term(previous.0), Index(previous.1));
    Write { ticket: Ticket(1), ballot: None, cut: cut.map(Index), base: None, previous, append: append.into() }
}

fn base(previous: (u64, u64), term: u64, at: u64) -> Write<Batch> {
    let last = LogId::new(Term(term), Index(at));
    let meta = SnapshotMeta { last, membership: Membership::of_voters([NodeId(1)]) };
    Write { base: Some(meta), ..write(previous, None, Vec::new()) }
}

/// Flushes writes, and asserts that all of them fit.
fn write_all(writer: &mut LogWriter<MemoryStorage>, writes: Vec<Write<Batch>>) {
    writer.take(writes);
    writer.flush().expect("writes");
    assert!(writer.queue.is_empty(), "all writes fit the disk");
}

/// A log writer, and the expected result of replaying all its writes.
struct Pair {
    writer: LogWriter<MemoryStorage>,
    whole: Recovered<Batch>,
}

impl Pair {
    fn new() -> Pair {
        Pair { writer: open(MemoryStorage::default()).0, whole: Recovered::default() }
    }

    fn write(&mut self, write: Write<Batch>) {
        self.whole.absorb(write.clone()).expect("the write continues the log");
        write_all(&mut self.writer, vec![write]);
    }

    /// Purges, reopens the log, and compares its replay with the expected result.
    fn purge_and_reopen(self, at: u64) -> Pair {
        let Pair { mut writer, whole } = self;
        let segments = writer.log.status().segments;
        writer.purge(Index(at)).expect("purges");
        assert!(writer.log.status().segments < segments, "a segment was purged");
        let (writer, folded) = open(writer.log.close().expect("closes"));
        assert_eq!(folded, whole);
        Pair { writer, whole }
    }
}

#[test]
fn a_purged_log_replays_like_the_full_log() {
    let mut pair = Pair::new();
    let voted = raft::Ballot { term: Term(1), vote: Some(NodeId(3)) };
    pair.write(Write { ballot: Some(voted), ..write((0, 0), None, vec![entry(1, 0, 10)]) });
    for index in 1..40 {
        pair.write(write((1, index), None, vec![entry(1, 1, 9000)]));
    }
    // A leader of term 2 replaces the end, reaching back over several records.
    pair.write(write((1, 30), Some(31), vec![entry(2, 2, 9000); 4]));
    pair.write(base((2, 34), 1, 29));
    let mut pair = pair.purge_and_reopen(29);
    pair.write(write((2, 34), None, vec![entry(2, 5, 10)]));
}

#[test]
fn a_log_can_be_purged_repeatedly() {
    let mut pair = Pair::new();
    for round in 0..5_u64 {
        for index in round * 40..(round + 1) * 40 {
            pair.write(write((u64::from(index > 0), index), None, vec![entry(1, 1, 9000)]));
        }
        // As in a member, the new base lags behind the newest entry.
        if let Some(at) = (round * 40).checked_sub(15) {
            pair.write(base((1, (round + 1) * 40), 1, at));
            pair = pair.purge_and_reopen(at);
        }
    }
}

#[test]
fn a_purge_keeps_the_record_with_the_base() {
    let mut pair = Pair::new();
    for index in 0..30 {
        pair.write(write((u64::from(index > 0), index), None, vec![entry(1, 1, 9000)]));
    }
    // A snapshot covers all entries. The following entries go into later segments.
    pair.write(base((1, 30), 1, 30));
    for index in 30..60 {
        pair.write(write((1, index), None, vec![entry(1, 1, 9000)]));
    }
    let mut pair = pair.purge_and_reopen(30);
    pair.write(write((1, 60), None, vec![entry(1, 5, 10)]));
}

#[test]
fn a_follower_that_installed_a_snapshot_far_ahead_starts_again() {
    let mut pair = Pair::new();
    for index in 0..40 {
        pair.write(write((u64::from(index > 0), index), None, vec![entry(1, 1, 9000)]));
    }
    let installed = Write { cut: Some(Index(1)), previous: LogId::new(Term(2), Index(100)), ..base((2, 100), 2, 100) };
    pair.write(installed);
    let mut pair = pair.purge_and_reopen(100);
    pair.write(write((2, 100), None, vec![entry(2, 5, 10)]));
}

#[test]
fn a_purged_log_without_a_base_is_refused() {
    let mut fold = LogReplay::new(Membership::default());
    fold.add(write((1, 5), None, vec![entry(1, 1, 10)])).expect("a later record may have the base");
    let refused = fold.finish().expect_err("no record has a base");
    assert!(refused.to_string().contains("starts after entry 5@1"), "{refused}");
}

#[test]
fn a_batch_larger_than_a_segment_is_split_and_indexed() {
    let (mut writer, _) = open(MemoryStorage::default());
    let writes = (0..60).map(|index| write((u64::from(index > 0), index), None, vec![entry(1, 3, 4000)]));
    let writes: Vec<Write<Batch>> = writes.collect();
    let mut whole = Recovered::<Batch>::default();
    for write in &writes {
        whole.absorb(write.clone()).expect("fits");
    }
    write_all(&mut writer, writes);
    let places = writer.layout.index.lock().clone();
    let (reopened, folded) = open(writer.log.close().expect("closes"));
    assert_eq!(folded, whole);
    assert_eq!(*reopened.layout.index.lock(), places);
}

#[test]
fn a_read_finds_entries_by_index_and_term_and_gives_no_damaged_one() {
    let storage = MemoryStorage::default();
    let mut pair = Pair { writer: open(storage.clone()).0, whole: Recovered::default() };
    let index = pair.writer.index();
    let read = |term, first, weight| {
        let first = LogId::new(Term(term), Index(first));
        index.read(&mut storage.clone(), &Fetch { reader: Reader::Apply, first, last: Index(34), weight })
    };
    for fill in 0..40 {
        pair.write(write((u64::from(fill > 0), u64::from(fill)), None, vec![entry(1, fill, 9000)]));
    }
    pair.write(write((1, 32), Some(33), vec![entry(2, 99, 10); 4]));
    for (first, entry) in (1..=32).zip(&pair.whole.entries) {
        assert!(read(1, first, 0).unwrap()[..] == [entry.clone()], "entry {first}");
    }
    assert!(read(1, 2, 100_000).unwrap()[..] == pair.whole.entries[1..13]);
    assert!(read(2, 33, usize::MAX).unwrap()[..] == pair.whole.entries[32..34]);
    assert!(read(2, 32, 1).is_err() && read(3, 33, 1).is_err());

    storage.edit("00000000000000000001.segment", |bytes| bytes[25_000] ^= 1);
    assert_eq!(read(1, 1, usize::MAX).unwrap().len(), 2);
    assert!(read(1, 3, 1).unwrap_err().contains("checksum mismatch"));
    pair.write(base((2, 36), 1, 20));
    pair.writer.purge_unneeded().unwrap();
    assert!(read(1, 10, 1).is_err() && read(1, 21, 1).is_ok());
}

#[test]
fn a_backup_that_lags_gets_its_entries_from_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let options = log::LogOptions { segment_size: 4 << 20, ..log::LogOptions::default() };
    let (log, ..) = Log::open(log::Folder::open(folder.path()).unwrap(), options).unwrap();
    let mut writer = LogWriter::new(log, Layout::default(), 4 << 20);
    let (queue, mut backup) = crate::applied_queue();
    queue.read_from(LogReader { folder: folder.path().into(), index: writer.index() });
    let entries: Vec<_> = (0..30).map(|fill| entry(1 + u64::from(fill / 25), fill, 100_000)).collect();
    let applied: Vec<_> = (1..).zip(entries.clone()).collect();
    queue.push(applied.clone());
    let take = |backup: &mut crate::AppliedEntries| {
        std::iter::from_fn(|| backup.next(Duration::ZERO).ok()).collect::<Vec<_>>()
    };
    assert!(take(&mut backup) == applied[..11], "the others are not in memory, and not on the disk yet");
    writer.take([write((0, 0), None, entries)]);
    writer.flush().unwrap();
    drop(queue);
    backup.skip_to(13);
    assert!(take(&mut backup) == applied[13..]);
    assert_eq!(backup.next(Duration::ZERO), Err(RecvTimeoutError::Disconnected));
}

/// A log on a full disk, with one segment in its reserve, in which the last writes wait.
struct Full {
    storage: MemoryStorage,
    writer: LogWriter<MemoryStorage>,
    /// The replay of all writes. `durable` is the replay of the acknowledged ones.
    whole: Recovered<Batch>,
    durable: Recovered<Batch>,
    ticket: u64,
}

impl Full {
    fn new() -> Full {
        let storage = MemoryStorage::default();
        let (writer, durable) = open_with(storage.clone(), 1);
        let used =
            storage.names().iter().map(|name| storage.content(name).expect("the file exists").len() as u64).sum();
        storage.set_capacity(Some(used));
        let mut full = Full { storage, writer, whole: durable.clone(), durable, ticket: 0 };
        while !full.waits() {
            let index = full.ticket;
            full.put(write((u64::from(index > 0), index), None, vec![entry(1, 1, 5000)]));
        }
        full
    }

    fn waits(&self) -> bool {
        self.writer.shortage().is_some_and(|shortage| shortage.waits)
    }

    /// Queues and flushes a write, and updates `durable` if it is acknowledged.
    fn put(&mut self, write: Write<Batch>) {
        self.ticket += 1;
        let write = Write { ticket: Ticket(self.ticket), ..write };
        self.whole.absorb(write.clone()).expect("the write continues the log");
        self.writer.take([write]);
        let written = self.writer.flush().expect("a full disk is no failure");
        if written == Some(Ticket(self.ticket)) {
            self.durable = self.whole.clone();
        }
        self.writer.purge_unneeded().expect("a full disk is no failure");
    }

    /// The log that a start after a crash would find now.
    fn found(&self) -> Recovered<Batch> {
        open_with(self.storage.fork().crash(7), 1).1
    }
}

#[test]
fn on_a_full_disk_writes_wait_in_order_until_space_is_free() {
    let mut full = Full::new();
    assert!(full.ticket > 10, "the reserve was used first");
    assert_eq!(full.found(), full.durable, "nothing else was acknowledged");
    for _ in 0..3 {
        full.put(write((1, full.ticket), None, vec![entry(1, 2, 5000)]));
        full.writer.replenish().expect("a full disk is no failure");
    }
    assert!(full.waits() && full.whole.entries.len() == full.durable.entries.len() + 4);
    assert_eq!(full.found(), full.durable);
    full.storage.set_capacity(None);
    full.writer.replenish().expect("there is room");
    assert_eq!(full.writer.flush().expect("there is room"), Some(Ticket(full.ticket)));
    assert!(full.writer.shortage().is_none());
    assert_eq!(full.found(), full.whole);
}

#[test]
fn a_new_base_overtakes_waiting_writes_and_frees_space() {
    let mut full = Full::new();
    let end = full.ticket;
    // The member has saved a snapshot of all durable entries.
    full.put(base((1, end), 1, end - 1));
    assert!(!full.waits(), "{:?}", full.writer.shortage());
    assert_eq!(full.found(), full.whole);
    full.put(write((1, end), None, vec![entry(1, 2, 5000)]));
    assert_eq!(full.found(), full.whole);
}

#[test]
fn an_older_queued_base_does_not_undo_a_base_that_overtook_it() {
    let mut full = Full::new();
    let end = full.ticket;
    // This base frees no segment, so it waits with the other writes.
    full.put(base((1, end), 1, 2));
    assert!(full.waits());
    full.put(base((1, end), 1, end - 2));
    assert!(!full.waits(), "{:?}", full.writer.shortage());
    assert_eq!(full.found(), full.whole);
    let (_, records, _) = Log::open(full.storage.fork().crash(7), log::LogOptions::default()).expect("the log opens");
    let bases = records.into_iter().filter_map(|record| decode_record(record.bytes)?.base);
    let bases: Vec<u64> = bases.map(|base| base.last.index.0).collect();
    assert!(!bases.is_empty() && bases.iter().all(|&at| at == end - 2), "{bases:?}");
}

#[test]
fn a_base_does_not_overtake_a_truncation_of_its_entry() {
    let mut full = Full::new();
    let end = full.ticket;
    // The end is replaced by the entries of another leader, and the base is one of those.
    full.put(write((1, end - 4), Some(end - 3), vec![entry(2, 2, 100); 4]));
    full.put(base((2, end), 2, end - 2));
    assert!(full.waits());
    assert_eq!(full.found(), full.durable);
    full.storage.set_capacity(None);
    full.writer.replenish().expect("there is room");
    full.writer.flush().expect("there is room");
    assert_eq!(full.found(), full.whole);
}
