//! An archive over a disk that fails, fills up and loses power, kept by processes that are killed: whatever was told to be
//! there can be restored ever after, as it was, for as long as it is to be kept; and no other moment is given back for one that
//! is missing.

use std::time::Duration;

use log::Operation;
use log::memory::MemoryStorage;

use super::super::writer::{ArchiveWriter, FullCopy};
use super::*;
use crate::BackupOptions;
use member::{Archived, Random};
use node::View;

/// Steps of one walk.
const STEPS: u64 = 400;
const WALKS: u64 = 150;
/// How far back everything can be restored, where something is removed at all; and how often the whole state is put there.
const KEEP_MILLISECONDS: u64 = 60_000;
const SNAPSHOT_EVERY: Duration = Duration::from_secs(25);

struct World {
    chance: Random,
    folder: MemoryStorage,
    /// Opened anew after every failure, as the keeper does.
    store: Option<FolderStore<MemoryStorage>>,
    writer: ArchiveWriter,
    /// A full copy that is under way.
    copy: Option<FullCopy>,
    keep: Duration,
    state: State,
    /// All entries, and how many of them the archivist was given.
    log: Vec<Entry<Batch>>,
    given: usize,
    /// The state behind each entry: its revision, its time and its hash.
    behind: BTreeMap<u64, (u64, u64, u128)>,
    /// What was told to be there, by the index of the entry.
    told: Vec<u64>,
    /// What happened, to see that it did.
    met: BTreeMap<&'static str, u64>,
}

impl World {
    fn new(seed: u64) -> World {
        let folder = MemoryStorage::new();
        let keep = Duration::from_millis(if seed.is_multiple_of(2) { KEEP_MILLISECONDS } else { 0 });
        let state = State::new(&SPECS);
        World {
            chance: Random(seed),
            writer: writer(keep),
            folder,
            store: None,
            copy: None,
            keep,
            behind: BTreeMap::from([(0, (state.revision(), 0, state.hash()))]),
            state,
            log: Vec::new(),
            given: 0,
            told: Vec::new(),
            met: BTreeMap::new(),
        }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.chance.next() % bound
    }

    fn meet(&mut self, what: &'static str) {
        *self.met.entry(what).or_default() += 1;
    }

    fn step(&mut self) {
        match self.below(20) {
            0..12 => self.commit(),
            12..16 => self.put_there(),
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

    /// An entry of one to three changes. It comes to the archivist now or later.
    fn commit(&mut self) {
        let mut deltas = Vec::new();
        for _ in 0..=self.below(3) {
            let key = self.below(40);
            let value = self.chance.next();
            let time = 1000 * (self.state.revision() + 1);
            let mut transaction = self.state.begin(time);
            transaction.put(TABLE, &key.to_be_bytes(), &value.to_be_bytes(), LeaseId::NONE);
            deltas.push(transaction.finish().expect("a row was put"));
        }
        self.log.push(Entry { term: Term(1), body: Body::Command(Batch::seal(&deltas)) });
        let now = (self.state.revision(), self.state.time_milliseconds(), self.state.hash());
        self.behind.insert(self.log.len() as u64, now);
        if self.below(3) > 0 {
            self.give();
        }
    }

    /// The archivist gets the entries that are on their way. One in twenty found no room in the queue.
    fn give(&mut self) {
        while self.given < self.log.len() {
            let entry = self.log[self.given].clone();
            self.given += 1;
            if self.below(20) == 0 {
                self.meet("entries left out");
            } else {
                self.writer.take((self.given as u64, entry));
            }
        }
    }

    /// As the keeper does it.
    fn put_there(&mut self) {
        let result = self.try_to_put_there();
        self.hear();
        if result.is_err() {
            self.meet("failures");
            self.store = None;
        }
    }

    fn try_to_put_there(&mut self) -> io::Result<()> {
        let view = self.view();
        let store = match &mut self.store {
            Some(store) => store,
            closed => closed.insert(FolderStore::over(self.folder.clone())?),
        };
        self.writer.put_entries(store, &view)?;
        if self.writer.lacks_state(&view) {
            self.copy = Some(self.writer.begin_copy(&view));
        }
        // One in three is slow, and further entries pass it.
        let Some(copy) = self.copy.take_if(|_| !self.chance.next().is_multiple_of(3)) else { return Ok(()) };
        let now = copy.time_milliseconds;
        let result = finish(&mut self.writer, store, copy);
        let expired = expiry::expired(&store.list()?, ENSEMBLE, now, self.keep);
        result.and(expiry::remove(store, expired.into_iter().map(Object::name)))
    }

    fn view(&self) -> View {
        view(&self.state, self.log.len() as u64)
    }

    /// Takes in what the archivist tells.
    fn hear(&mut self) {
        for news in self.writer.news() {
            match news {
                Archived::State { index, reached, .. } => {
                    self.meet("states put there");
                    if reached < index {
                        self.meet("states ahead of the entries");
                    }
                    self.told.push(index);
                }
                Archived::Entries { last, .. } => {
                    self.meet("entries put there");
                    self.told.push(last);
                }
                other => unreachable!("that is the keeper's to tell: {other:?}"),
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

    /// The process dies, perhaps in the middle of what it does, and perhaps with the power; and the next begins.
    fn die(&mut self) {
        let left = self.below(12);
        self.folder.halt_after(left);
        self.put_there();
        self.folder.set_capacity(None);
        self.folder = if self.below(2) == 0 {
            self.meet("kills");
            self.folder.kill()
        } else {
            self.meet("losses of power");
            self.folder.crash(self.chance.next())
        };
        self.store = None;
        self.copy = None;
        self.writer = writer(self.keep);
        // What the member's log holds behind its own snapshot is applied again.
        self.given = self.given.saturating_sub(usize::try_from(self.below(30)).expect("a small number"));
        self.look();
    }

    /// Whatever was told to be there is there.
    fn look(&mut self) {
        let folder = self.folder.fork();
        folder.fail_nothing();
        let names = FolderStore::over(folder.clone()).and_then(|mut store| store.list()).expect("nothing fails here");
        let content = |name: String| (name.clone(), folder.content(&name).expect("it is listed"));
        let store = Memory(names.into_iter().map(content).collect());
        let newest = self.told.iter().copied().max();
        match restored(&store, Until::Newest) {
            Ok(found) => {
                assert!(
                    Some(found.last.1) >= newest,
                    "it ends at {:?}, and {newest:?} was told to be there",
                    found.last
                );
                assert_eq!(found.state.hash(), self.behind[&found.last.1].2, "entry {}", found.last.1);
            }
            // Entries that wait for their full copy show that later changes are lost.
            Err(RestoreError::Hole { before, behind: None, .. }) => {
                assert!(Some(before.index) >= newest, "it ends at {before:?}, and {newest:?} was told to be there");
                self.meet("entries without their state");
            }
            Err(why) => assert_eq!(newest, None, "{why}"),
        }
        let kept_from = self.state.time_milliseconds().saturating_sub(KEEP_MILLISECONDS);
        for _ in 0..4 {
            if self.told.is_empty() {
                return;
            }
            let at = self.below(self.told.len() as u64);
            let index = self.told[usize::try_from(at).expect("it is in memory")];
            let (revision, time, hash) = self.behind[&index];
            if self.keep > Duration::ZERO && time < kept_from {
                continue;
            }
            self.meet("moments restored");
            let found =
                restored(&store, Until::Revision(revision)).unwrap_or_else(|why| panic!("entry {index}: {why}"));
            assert_eq!((found.state.revision(), found.state.hash()), (revision, hash), "entry {index}");
        }
        self.look_at_any_time(&store, newest.expect("something was told"));
    }

    /// A moment between comes back as it was, or is refused.
    fn look_at_any_time(&mut self, store: &Memory, newest: u64) {
        let index = self.below(newest + 1);
        let (_, time, hash) = self.behind[&index];
        match restored(store, Until::UnixMilliseconds(time)) {
            Ok(found) => assert_eq!(found.state.hash(), hash, "entry {index}"),
            Err(RestoreError::Hole { before, behind, .. }) => {
                let end = behind.map_or(newest + 1, |behind| behind.index);
                assert!((before.index..end).contains(&index), "entry {index}: {before:?} {behind:?}");
                assert!(behind.is_some() || index == newest, "a state follows every hole before entry {newest}");
                self.meet("holes named");
            }
            Err(RestoreError::Ended { end }) => panic!("entry {index} was told to be there: {end:?}"),
            Err(RestoreError::Failed(why)) => assert!(why.to_string().contains("begins later"), "entry {index}: {why}"),
        }
    }
}

fn finish(writer: &mut ArchiveWriter, store: &mut dyn ObjectStore, copy: FullCopy) -> io::Result<()> {
    let object = copy.object;
    let result = copy.put(store);
    writer.finish_copy(object, &result);
    result.map(drop)
}

pub(super) fn put_state(writer: &mut ArchiveWriter, store: &mut dyn ObjectStore, view: &View) -> io::Result<()> {
    let copy = writer.begin_copy(view);
    finish(writer, store, copy)
}

pub(super) fn writer(keep: Duration) -> ArchiveWriter {
    let options = BackupOptions { snapshot_interval: SNAPSHOT_EVERY, keep, ..BackupOptions::default() };
    ArchiveWriter::new(NodeId(1), options)
}

/// Entries of one change each, one to a second, and the state behind each.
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

/// Gives the archivist entries with these numbers, of which the first is 1.
pub(super) fn take(
    writer: &mut ArchiveWriter,
    entries: &[(Entry<Batch>, State)],
    numbers: std::ops::RangeInclusive<u64>,
) {
    for number in numbers {
        let at = usize::try_from(number - 1).expect("it is in memory");
        writer.take((number, entries[at].0.clone()));
    }
}

#[test]
fn a_state_that_is_ahead_of_the_entries_leaves_no_moment_out() {
    let mut store = Memory::default();
    let mut writer = writer(Duration::ZERO);
    let entries = entries(40);
    take(&mut writer, &entries, 1..=1);
    let first = view(&entries[0].1, 1);
    writer.put_entries(&mut store, &first).expect("memory takes it");
    put_state(&mut writer, &mut store, &first).expect("memory takes it");
    // Under load the entries up to the present state are still on their way when the next one is due.
    take(&mut writer, &entries, 2..=10);
    let ahead = view(&entries[29].1, 30);
    writer.put_entries(&mut store, &ahead).expect("memory takes it");
    assert!(writer.lacks_state(&ahead), "the interval has passed");
    put_state(&mut writer, &mut store, &ahead).expect("memory takes it");
    take(&mut writer, &entries, 11..=40);
    writer.put_entries(&mut store, &view(&entries[39].1, 40)).expect("memory takes it");
    for (_, state) in &entries {
        let revision = state.revision();
        let time = state.time_milliseconds();
        for until in [Until::Revision(revision), Until::UnixMilliseconds(time)] {
            let found = restored(&store, until).unwrap_or_else(|why| panic!("{until:?}: {why}"));
            assert_eq!(found.state.hash(), state.hash(), "{until:?}");
        }
    }
}

#[test]
fn entries_wait_while_nothing_can_be_put_there() {
    let folder = MemoryStorage::new();
    let mut store = FolderStore::over(folder.clone()).expect("nothing fails yet");
    let mut writer = writer(Duration::ZERO);
    let entries = entries(20);
    take(&mut writer, &entries, 1..=1);
    let first = view(&entries[0].1, 1);
    writer.put_entries(&mut store, &first).expect("there is room");
    put_state(&mut writer, &mut store, &first).expect("there is room");
    folder.set_capacity(Some(0));
    for number in 2..=20 {
        take(&mut writer, &entries, number..=number);
        let now = view(&entries[usize::try_from(number - 1).expect("it is small")].1, number);
        writer.put_entries(&mut store, &now).expect_err("there is no room");
        assert!(!writer.lacks_state(&now), "nothing is missing");
        assert_eq!(folder.names().len(), 1, "nothing is left of the attempt");
    }
    folder.set_capacity(None);
    writer.put_entries(&mut store, &view(&entries[19].1, 20)).expect("there is room again");
    let content = |name: String| (name.clone(), folder.content(&name).expect("it is listed"));
    let store = Memory(folder.names().into_iter().map(content).collect());
    for (_, state) in &entries {
        let found = restored(&store, Until::Revision(state.revision())).expect("it is there");
        assert_eq!(found.state.hash(), state.hash());
    }
}

#[test]
fn what_was_told_to_be_in_the_archive_can_be_restored_whatever_happens_to_its_disk() {
    let mut met = BTreeMap::new();
    for seed in 0..WALKS {
        let mut world = World::new(seed);
        for _ in 0..STEPS {
            world.step();
        }
        world.look();
        for (what, count) in world.met {
            *met.entry(what).or_insert(0) += count;
        }
    }
    for what in [
        "entries left out",
        "states put there",
        "states ahead of the entries",
        "entries put there",
        "failures",
        "kills",
        "losses of power",
        "moments restored",
        "holes named",
        "entries without their state",
    ] {
        assert!(met.get(what).is_some_and(|count| *count > 100), "{what}: {met:?}");
    }
}
