//! Fault tests of an archive: the disk fails, fills up and loses power, and the process is killed. Every entry that was
//! reported as backed up must stay restorable until it expires. A restore must never substitute another state for a
//! missing one.

use std::time::Duration;

use log::Operation;
use log::memory::MemoryStorage;

use super::super::writer::{ArchiveWriter, FullCopy, Position};
use super::*;
use crate::BackupOptions;
use member::{Archived, Random};
use node::View;

/// The number of steps in one *walk*: a seeded random sequence of commits, flushes and faults.
const STEPS: u64 = 400;
const WALKS: u64 = 150;
/// The retention, in the walks that expire objects.
const KEEP_MILLISECONDS: u64 = 60_000;
const SNAPSHOT_EVERY: Duration = Duration::from_secs(25);

struct Simulation {
    rng: Random,
    folder: MemoryStorage,
    /// Reopened after every failure, as in the worker.
    store: Option<FolderStore<MemoryStorage>>,
    writer: ArchiveWriter,
    /// A full copy (a snapshot) whose upload is pending.
    copy: Option<FullCopy>,
    keep: Duration,
    state: State,
    /// All committed entries. The writer has received the first `given` of them.
    log: Vec<Entry<Batch>>,
    given: usize,
    /// The revision, the time and the hash of the state after each entry.
    state_after: BTreeMap<u64, (u64, u64, u128)>,
    /// The indexes that the writer has reported as backed up.
    reported: Vec<u64>,
    /// How often each kind of event occurred, to prove that the walks cover it.
    coverage: BTreeMap<&'static str, u64>,
}

impl Simulation {
    fn new(seed: u64) -> Simulation {
        let folder = MemoryStorage::new();
        let keep = Duration::from_millis(if seed.is_multiple_of(2) { KEEP_MILLISECONDS } else { 0 });
        let state = State::new(&SPECS);
        Simulation {
            rng: Random(seed),
            writer: writer(keep),
            folder,
            store: None,
            copy: None,
            keep,
            state_after: BTreeMap::from([(0, (state.revision(), 0, state.hash()))]),
            state,
            log: Vec::new(),
            given: 0,
            reported: Vec::new(),
            coverage: BTreeMap::new(),
        }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next() % bound
    }

    fn cover(&mut self, event: &'static str) {
        *self.coverage.entry(event).or_default() += 1;
    }

    fn step(&mut self) {
        match self.below(20) {
            0..12 => self.commit(),
            12..16 => self.flush(),
            16 => self.fail_next(),
            17 => {
                let left = self.below(4000);
                let used: u64 = self
                    .folder
                    .names()
                    .iter()
                    .map(|name| self.folder.content(name).map_or(0, |all| all.len() as u64))
                    .sum();
                self.folder.set_capacity(Some(used + left));
            }
            18 => self.folder.set_capacity(None),
            _ => self.die(),
        }
    }

    /// Commits an entry of one to three changes. The writer receives it now or later.
    fn commit(&mut self) {
        let mut deltas = Vec::new();
        for _ in 0..=self.below(3) {
            let key = self.below(40);
            let value = self.rng.next();
            let time = 1000 * (self.state.revision() + 1);
            let mut transaction = self.state.begin(time);
            transaction.put(TABLE, &key.to_be_bytes(), &value.to_be_bytes(), LeaseId::NONE);
            deltas.push(transaction.finish().expect("a row was put"));
        }
        self.log.push(Entry { term: Term(1), body: Body::Command(Batch::seal(&deltas)) });
        let now = (self.state.revision(), self.state.time_milliseconds(), self.state.hash());
        self.state_after.insert(self.log.len() as u64, now);
        if self.below(3) > 0 {
            self.give();
        }
    }

    /// Passes the pending entries to the writer, and drops one in twenty.
    fn give(&mut self) {
        while self.given < self.log.len() {
            let entry = self.log[self.given].clone();
            self.given += 1;
            if self.below(20) == 0 {
                self.cover("entries left out");
            } else {
                self.writer.take((self.given as u64, entry));
            }
        }
    }

    /// Flushes the writer, as the worker does.
    fn flush(&mut self) {
        let result = self.try_flush();
        self.collect_reports();
        if result.is_err() {
            self.cover("failures");
            self.store = None;
        }
    }

    fn try_flush(&mut self) -> io::Result<()> {
        let view = self.view();
        let store = match &mut self.store {
            Some(store) => store,
            closed => closed.insert(FolderStore::over(self.folder.clone())?),
        };
        self.writer.put_entries(store, Position::of(&view))?;
        if self.writer.is_copy_due(Position::of(&view)) {
            self.copy = Some(self.writer.begin_copy(&view));
        }
        // One full copy in three stays pending, so that later entries overtake it.
        let Some(copy) = self.copy.take_if(|_| !self.rng.next().is_multiple_of(3)) else { return Ok(()) };
        let now = copy.time_milliseconds;
        let result = finish(&mut self.writer, store, copy);
        let expired = expiry::expired(&store.list()?, ENSEMBLE, now, self.keep);
        result.and(expiry::remove(store, expired.into_iter().map(Object::name)))
    }

    fn view(&self) -> View {
        view(&self.state, self.log.len() as u64)
    }

    /// Records the writer's reports.
    fn collect_reports(&mut self) {
        for report in self.writer.take_reports() {
            match report {
                Archived::State { index, reached, .. } => {
                    self.cover("snapshots uploaded");
                    if reached < index {
                        self.cover("snapshots ahead of the entries");
                    }
                    self.reported.push(index);
                }
                Archived::Entries { last, .. } => {
                    self.cover("entries uploaded");
                    self.reported.push(last);
                }
                other => unreachable!("only the worker reports this: {other:?}"),
            }
        }
    }

    fn fail_next(&mut self) {
        let operations = [
            (Operation::Create, io::ErrorKind::StorageFull),
            (Operation::Write, io::ErrorKind::StorageFull),
            (Operation::Write, io::ErrorKind::Other),
            (Operation::Sync, io::ErrorKind::Other),
            (Operation::Rename, io::ErrorKind::Other),
            (Operation::Remove, io::ErrorKind::Other),
            (Operation::SyncFolder, io::ErrorKind::Other),
            (Operation::List, io::ErrorKind::Other),
        ];
        let (operation, kind) =
            operations[usize::try_from(self.below(operations.len() as u64)).expect("a small number")];
        self.folder.fail_next(operation, kind);
    }

    /// Kills the process or cuts the power, possibly during a flush, and restarts.
    fn die(&mut self) {
        let left = self.below(12);
        self.folder.halt_after(left);
        self.flush();
        self.folder.set_capacity(None);
        self.folder = if self.below(2) == 0 {
            self.cover("kills");
            self.folder.kill()
        } else {
            self.cover("losses of power");
            self.folder.crash(self.rng.next())
        };
        self.store = None;
        self.copy = None;
        self.writer = writer(self.keep);
        // A restarted member applies the entries after its snapshot again.
        self.given = self.given.saturating_sub(usize::try_from(self.below(30)).expect("a small number"));
        self.check_restores();
    }

    /// Checks that the reported entries can be restored.
    fn check_restores(&mut self) {
        let folder = self.folder.fork();
        folder.fail_nothing();
        let names = FolderStore::over(folder.clone()).and_then(|mut store| store.list()).expect("nothing fails here");
        let content = |name: String| (name.clone(), folder.content(&name).expect("it is listed"));
        let store = Memory(names.into_iter().map(content).collect());
        let newest = self.reported.iter().copied().max();
        match restored(&store, Until::Newest) {
            Ok(found) => {
                assert!(
                    Some(found.last.1) >= newest,
                    "it ends at {:?}, and {newest:?} was reported as backed up",
                    found.last
                );
                assert_eq!(found.state.hash(), self.state_after[&found.last.1].2, "entry {}", found.last.1);
            }
            // The archive has entries after a gap, but their full copy was never stored. The restore reports the gap.
            Err(RestoreError::Gap { before, after: None, .. }) => {
                assert!(
                    Some(before.index) >= newest,
                    "it ends at {before:?}, and {newest:?} was reported as backed up"
                );
                self.cover("entries without their snapshot");
            }
            Err(error) => assert_eq!(newest, None, "{error}"),
        }
        let kept_from = self.state.time_milliseconds().saturating_sub(KEEP_MILLISECONDS);
        for _ in 0..4 {
            if self.reported.is_empty() {
                return;
            }
            let at = self.below(self.reported.len() as u64);
            let index = self.reported[usize::try_from(at).expect("the index fits a usize")];
            let (revision, time, hash) = self.state_after[&index];
            if self.keep > Duration::ZERO && time < kept_from {
                continue;
            }
            self.cover("moments restored");
            let found =
                restored(&store, Until::Revision(revision)).unwrap_or_else(|error| panic!("entry {index}: {error}"));
            assert_eq!((found.state.revision(), found.state.hash()), (revision, hash), "entry {index}");
        }
        self.check_random_time(&store, newest.expect("an entry was reported"));
    }

    /// Checks that a restore to a random time returns the exact state or fails.
    fn check_random_time(&mut self, store: &Memory, newest: u64) {
        let index = self.below(newest + 1);
        let (_, time, hash) = self.state_after[&index];
        match restored(store, Until::UnixMilliseconds(time)) {
            Ok(found) => assert_eq!(found.state.hash(), hash, "entry {index}"),
            Err(RestoreError::Gap { before, after, .. }) => {
                let end = after.map_or(newest + 1, |after| after.index);
                assert!((before.index..end).contains(&index), "entry {index}: {before:?} {after:?}");
                assert!(after.is_some() || index == newest, "a snapshot follows every gap before entry {newest}");
                self.cover("holes named");
            }
            Err(RestoreError::Ended { end }) => panic!("entry {index} was reported as backed up: {end:?}"),
            Err(RestoreError::Failed(error)) => {
                assert!(error.to_string().contains("begins later"), "entry {index}: {error}");
            }
        }
    }
}

fn finish(writer: &mut ArchiveWriter, store: &mut dyn ObjectStore, copy: FullCopy) -> io::Result<()> {
    let object = copy.object;
    let result = copy.put(store);
    writer.finish_copy(object, &result);
    result.map(drop)
}

pub(super) fn put_snapshot(writer: &mut ArchiveWriter, store: &mut dyn ObjectStore, view: &View) -> io::Result<()> {
    let copy = writer.begin_copy(view);
    finish(writer, store, copy)
}

pub(super) fn writer(keep: Duration) -> ArchiveWriter {
    let options = BackupOptions { snapshot_interval: SNAPSHOT_EVERY, keep, ..BackupOptions::default() };
    ArchiveWriter::new(NodeId(1), options)
}

/// Entries of one change each, one per second, each with the state after it.
pub(super) fn entries(count: u64) -> Vec<(Entry<Batch>, State)> {
    let mut state = State::new(&SPECS);
    let mut entry = |number: u64| {
        let mut transaction = state.begin(1000 * (number + 1));
        transaction.put(TABLE, b"key", &number.to_be_bytes(), LeaseId::NONE);
        let delta = transaction.finish().expect("a row was put");
        (Entry { term: Term(1), body: Body::Command(Batch::seal(&[delta])) }, state.clone())
    };
    (0..count).map(&mut entry).collect()
}

/// Passes the entries with these indexes to the writer. Indexes start at 1.
pub(super) fn take(
    writer: &mut ArchiveWriter,
    entries: &[(Entry<Batch>, State)],
    numbers: std::ops::RangeInclusive<u64>,
) {
    for number in numbers {
        let at = usize::try_from(number - 1).expect("the index fits a usize");
        writer.take((number, entries[at].0.clone()));
    }
}

#[test]
fn a_snapshot_ahead_of_the_uploaded_entries_causes_no_gap() {
    let mut store = Memory::default();
    let mut writer = writer(Duration::ZERO);
    let entries = entries(40);
    take(&mut writer, &entries, 1..=1);
    let first = view(&entries[0].1, 1);
    writer.put_entries(&mut store, Position::of(&first)).expect("the in-memory store never fails");
    put_snapshot(&mut writer, &mut store, &first).expect("the in-memory store never fails");
    // Under load, a snapshot becomes due before the writer has received all entries that it covers.
    take(&mut writer, &entries, 2..=10);
    let ahead = view(&entries[29].1, 30);
    writer.put_entries(&mut store, Position::of(&ahead)).expect("the in-memory store never fails");
    assert!(writer.is_copy_due(Position::of(&ahead)), "the interval has passed");
    put_snapshot(&mut writer, &mut store, &ahead).expect("the in-memory store never fails");
    take(&mut writer, &entries, 11..=40);
    writer.put_entries(&mut store, Position::of(&view(&entries[39].1, 40))).expect("the in-memory store never fails");
    for (_, state) in &entries {
        let revision = state.revision();
        let time = state.time_milliseconds();
        for until in [Until::Revision(revision), Until::UnixMilliseconds(time)] {
            let found = restored(&store, until).unwrap_or_else(|error| panic!("{until:?}: {error}"));
            assert_eq!(found.state.hash(), state.hash(), "{until:?}");
        }
    }
}

#[test]
fn entries_stay_pending_while_the_store_is_full() {
    let folder = MemoryStorage::new();
    let mut store = FolderStore::over(folder.clone()).expect("nothing fails yet");
    let mut writer = writer(Duration::ZERO);
    let entries = entries(20);
    take(&mut writer, &entries, 1..=1);
    let first = view(&entries[0].1, 1);
    writer.put_entries(&mut store, Position::of(&first)).expect("there is room");
    put_snapshot(&mut writer, &mut store, &first).expect("there is room");
    folder.set_capacity(Some(0));
    for number in 2..=20 {
        take(&mut writer, &entries, number..=number);
        let now = view(&entries[usize::try_from(number - 1).expect("it is small")].1, number);
        writer.put_entries(&mut store, Position::of(&now)).expect_err("there is no room");
        assert!(!writer.is_copy_due(Position::of(&now)), "nothing is missing");
        assert_eq!(folder.names().len(), 1, "nothing is left of the attempt");
    }
    folder.set_capacity(None);
    writer.put_entries(&mut store, Position::of(&view(&entries[19].1, 20))).expect("there is room again");
    let content = |name: String| (name.clone(), folder.content(&name).expect("it is listed"));
    let store = Memory(folder.names().into_iter().map(content).collect());
    for (_, state) in &entries {
        let found = restored(&store, Until::Revision(state.revision())).expect("it is there");
        assert_eq!(found.state.hash(), state.hash());
    }
}

#[test]
fn reported_entries_can_be_restored_after_disk_faults() {
    let mut coverage = BTreeMap::new();
    for seed in 0..WALKS {
        let mut simulation = Simulation::new(seed);
        for _ in 0..STEPS {
            simulation.step();
        }
        simulation.check_restores();
        for (event, count) in simulation.coverage {
            *coverage.entry(event).or_insert(0) += count;
        }
    }
    for event in [
        "entries left out",
        "snapshots uploaded",
        "snapshots ahead of the entries",
        "entries uploaded",
        "failures",
        "kills",
        "losses of power",
        "moments restored",
        "holes named",
        "entries without their snapshot",
    ] {
        assert!(coverage.get(event).is_some_and(|count| *count > 100), "{event}: {coverage:?}");
    }
}
