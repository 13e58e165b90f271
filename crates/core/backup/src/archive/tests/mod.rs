//! Tests of point-in-time restores, to every revision and time of a short history.

mod faults;
mod members;

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use raft::{Body, Index, Membership, NodeId, SnapshotMeta, Term};
use state::{History, LeaseId, State, TableId, TableSpec, Transaction};

use super::*;
use node::snapshot_pieces;
use node::{Context, Members, Protocol, ProtocolId, View};

const TABLE: TableId = TableId(0x70);
const SPECS: [TableSpec; 1] = [TableSpec { id: TABLE, name: "notes", history: History::Kept }];
const ENSEMBLE: u64 = 0xabc;

struct Notes;

impl Protocol for Notes {
    fn id(&self) -> ProtocolId {
        ProtocolId(9)
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

/// Objects in memory.
#[derive(Clone, Default)]
struct Memory(BTreeMap<String, Vec<u8>>);

impl Memory {
    /// A read-only archive location with a copy of the current objects.
    fn place(&self) -> Place {
        let objects = Arc::new(self.0.clone());
        Place::new("memory", move |folder| {
            Box::new(Reading(
                Arc::clone(&objects),
                if folder.is_empty() { String::new() } else { format!("{folder}/") },
            ))
        })
    }
}

/// A read-only store of the objects whose names have one prefix.
struct Reading(Arc<BTreeMap<String, Vec<u8>>>, String);

impl ObjectStore for Reading {
    fn list(&mut self) -> io::Result<Vec<String>> {
        let names = self.0.keys().filter_map(|name| name.strip_prefix(&self.1));
        Ok(names.filter(|name| !name.contains('/')).map(str::to_owned).collect())
    }

    fn folders(&mut self) -> io::Result<Vec<String>> {
        let mut folders: Vec<String> = self.0.keys().filter_map(|name| Some(name.split_once('/')?.0.into())).collect();
        folders.dedup();
        Ok(folders)
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(&self.0.get(&format!("{}{name}", self.1)).ok_or(io::ErrorKind::NotFound)?[..]))
    }

    fn put(&mut self, _: &str, _: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
        unreachable!("a reader puts nothing")
    }

    fn remove(&mut self, _: &str) -> io::Result<()> {
        unreachable!("a reader removes nothing")
    }
}

impl ObjectStore for Memory {
    fn list(&mut self) -> io::Result<Vec<String>> {
        Ok(self.0.keys().cloned().collect())
    }

    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
        let bytes = pieces.collect::<io::Result<Vec<Bytes>>>()?.concat();
        let length = bytes.len() as u64;
        self.0.insert(name.to_owned(), bytes);
        Ok(length)
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        let bytes = self.0.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Box::new(&bytes[..]))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.0.remove(name).map(|_| ()).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// A history of 60 revisions, three per entry and one per second, with snapshots after the entries 0, 8 and 16.
fn history() -> (Memory, Vec<State>) {
    let mut store = Memory::default();
    let mut state = State::new(&SPECS);
    let mut states = vec![state.clone()];
    let mut entries: Vec<Entry<Batch>> = Vec::new();
    for index in 0..20u64 {
        if index % 8 == 0 {
            put_snapshot(&mut store, index, &state);
        }
        let mut deltas = Vec::new();
        for number in index * 3..index * 3 + 3 {
            let mut transaction = state.begin(1_000 * (number + 1));
            transaction.put(TABLE, &(number % 7).to_be_bytes(), &number.to_be_bytes(), LeaseId::NONE);
            deltas.push(transaction.finish().expect("a row was put"));
            states.push(state.clone());
        }
        entries.push(Entry { term: Term(1), body: Body::Command(Batch::seal(&deltas)) });
    }
    for (object, first) in entries.chunks(3).zip((1..).step_by(3)) {
        let last = first + object.len() as u64 - 1;
        let bytes = encode_entries(first - 1, object);
        let name = Object::Entries { ensemble: ENSEMBLE, first, last }.name();
        store.put(&name, &mut std::iter::once(Ok(bytes))).expect("the in-memory store never fails");
    }
    (store, states)
}

fn put_snapshot(store: &mut Memory, index: u64, state: &State) {
    let revision = state.revision();
    let time_milliseconds = state.time_milliseconds();
    let name = Object::Snapshot { ensemble: ENSEMBLE, index, revision, time_milliseconds }.name();
    let membership = Membership::of_voters([NodeId(1)]);
    let meta = SnapshotMeta { last: raft::LogId::new(Term(1), Index(index)), membership };
    store.put(&name, &mut snapshot_pieces(&meta, state).map(Ok)).expect("the in-memory store never fails");
}

fn restored(store: &Memory, until: Until) -> Result<Restored, RestoreError> {
    restore(&store.place(), &[Arc::new(Notes) as Arc<dyn Protocol>], None, until)
}

/// The view that a member publishes after this entry.
fn view(state: &State, index: u64) -> View {
    let members = Members { ensemble_id: ENSEMBLE, version: 1, changing: false, list: Vec::new() };
    View { state: state.clone(), index, term: 1, members: Arc::new(members) }
}

#[test]
fn every_revision_and_time_can_be_restored() {
    let (store, states) = history();
    for (at, state) in states.iter().enumerate() {
        let revision = state.revision();
        let by_revision = restored(&store, Until::Revision(revision)).expect("the archive covers the target");
        assert_eq!(by_revision.state.hash(), state.hash(), "revision {revision}");
        for milliseconds in [0, if at < 60 { 999 } else { 0 }] {
            let moment = Until::UnixMilliseconds(1_000 * at as u64 + milliseconds);
            let by_time = restored(&store, moment).expect("the archive covers the target");
            assert_eq!(by_time.state.hash(), state.hash(), "{moment:?}");
        }
    }
    let newest = restored(&store, Until::Newest).expect("it is there");
    assert_eq!((newest.state.hash(), newest.last), (states[60].hash(), (1, 20)));
    assert_eq!(newest.ensemble_id, ENSEMBLE);
}

#[test]
fn a_target_outside_the_archive_is_refused() {
    let (store, states) = history();
    let beyond = states[60].revision() + 1;
    let refused = restored(&store, Until::Revision(beyond)).err().expect("the archive ends earlier").to_string();
    assert!(refused.contains("ends at revision 61 (entry 20)"), "{refused}");
    let refused = restored(&store, Until::Revision(0)).err().expect("the archive begins later").to_string();
    assert!(refused.contains("begins later"), "{refused}");
    assert!(restored(&Memory::default(), Until::Newest).is_err());
}

#[test]
fn a_time_after_the_last_change_is_refused() {
    let (store, _) = history();
    let refused = restored(&store, Until::UnixMilliseconds(60_001)).err().expect("the backup may have stopped");
    assert!(matches!(refused, RestoreError::Ended { end } if (end.index, end.revision) == (20, 61)), "{refused}");
}

#[test]
fn a_truncated_compressed_or_replaced_last_object_is_refused() {
    let name = |first, last| Object::Entries { ensemble: ENSEMBLE, first, last }.name();
    let (mut store, _) = history();
    let tail = store.0.remove(&name(19, 20)).expect("the object exists");
    for (file, bytes, words) in [
        (name(19, 20), tail[..tail.len() - 9].to_vec(), "checksum mismatch"),
        (format!("{}.gz", name(19, 20)), tail, "it holds later changes. Unpack it"),
        (name(19, 20), store.0[&name(16, 18)].clone(), "it holds the entries 16 to 18"),
    ] {
        store.0.insert(file.clone(), bytes);
        let refused = restored(&store, Until::Newest).err().expect(words).to_string();
        assert!(refused.starts_with(&file) && refused.contains(words), "{refused}");
        store.0.remove(&file);
    }
}

#[test]
fn a_restore_of_the_newest_state_picks_the_cluster_that_changed_last() {
    const RESTORED: u64 = 7;
    let (mut store, states) = history();
    // The restored cluster starts with a state that is older than the newest snapshots of the original cluster.
    let mut state = states[10].clone();
    let revision = state.revision();
    let time_milliseconds = state.time_milliseconds();
    let name = Object::Snapshot { ensemble: RESTORED, index: 1, revision, time_milliseconds }.name();
    store
        .put(&name, &mut crate::backup_pieces(&view(&state, 1), NodeId(1)).map(Ok))
        .expect("the in-memory store never fails");
    let mut transaction = state.begin(100_000);
    transaction.put(TABLE, b"after", b"the restore", LeaseId::NONE);
    let body = Body::Command(Batch::seal(&[transaction.finish().expect("a row was put")]));
    let entries = encode_entries(1, &[Entry { term: Term(2), body }, Entry { term: Term(3), body: Body::Noop }]);
    store.0.insert(Object::Entries { ensemble: RESTORED, first: 2, last: 3 }.name(), entries.to_vec());
    let newest = restored(&store, Until::Newest).expect("it is there");
    assert_eq!((newest.ensemble_id, newest.state.hash()), (RESTORED, state.hash()));
}

#[test]
fn a_target_in_a_gap_is_refused_with_the_nearest_restore_points() {
    let (mut store, states) = history();
    let lost = Object::Entries { ensemble: ENSEMBLE, first: 10, last: 12 }.name();
    store.remove(&lost).expect("the object exists");
    for until in
        [Until::Revision(29), Until::Revision(48), Until::UnixMilliseconds(27_000), Until::UnixMilliseconds(47_999)]
    {
        match restored(&store, until) {
            Err(RestoreError::Gap { before, after: Some(after), missing }) => {
                assert_eq!(missing, lost);
                assert_eq!((before.index, before.revision, before.unix_milliseconds), (9, 28, 27_000), "{until:?}");
                assert_eq!((after.index, after.revision, after.unix_milliseconds), (16, 49, 48_000), "{until:?}");
            }
            other => panic!("{until:?}: {:?}", other.map(|found| found.last)),
        }
    }
    for (until, at) in [
        (Until::Revision(28), 27),
        (Until::UnixMilliseconds(26_999), 26),
        (Until::Revision(49), 48),
        (Until::UnixMilliseconds(48_000), 48),
        (Until::Newest, 60),
    ] {
        let found = restored(&store, until).unwrap_or_else(|reason| panic!("{until:?}: {reason}"));
        assert_eq!(found.state.hash(), states[at].hash(), "{until:?}");
    }
    let lost = Object::Entries { ensemble: ENSEMBLE, first: 16, last: 18 }.name();
    store.remove(&lost).expect("the object exists");
    let refused = restored(&store, Until::Newest).err().expect("a gap precedes the newest entries");
    assert!(matches!(refused, RestoreError::Gap { before, after: None, .. } if before.index == 16), "{refused}");
}

#[test]
fn damage_is_named_and_never_restored() {
    let (mut store, states) = history();
    let names: Vec<String> = store.0.keys().cloned().collect();
    for name in names {
        let length = store.0[&name].len();
        for at in (0..length).step_by(7).chain([length - 1]) {
            store.0.get_mut(&name).expect("it is there")[at] ^= 0x40;
            match restored(&store, Until::Newest) {
                Ok(whole) => assert_eq!(whole.state.hash(), states[60].hash(), "{name} byte {at}"),
                Err(refused) => assert!(refused.to_string().contains(&name), "{name} byte {at}: {refused}"),
            }
            store.0.get_mut(&name).expect("it is there")[at] ^= 0x40;
        }
    }
}

#[test]
fn only_names_of_objects_are_understood() {
    let objects = [
        Object::Snapshot { ensemble: u64::MAX, index: 7, revision: 9, time_milliseconds: u64::MAX },
        Object::Entries { ensemble: 0, first: 1, last: u64::MAX },
    ];
    for object in objects {
        assert_eq!(Object::parse(&object.name()), Some(object));
    }
    for name in ["", "lock", "a-b-c.entries", "1-2-3.entries", "0000000000000001-1-2.entries.unfinished"] {
        assert_eq!(Object::parse(name), None, "{name}");
    }
}

fn spans_of(store: &Memory, limit: usize) -> ArchiveSpans {
    spans(&crate::BackupOptions { place: store.place(), ..Default::default() }, limit)
        .expect("the in-memory store never fails")
}

/// The revision and the time of the start and of the end of each span.
fn ends(store: &Memory, limit: usize) -> Vec<[(u64, u64); 2]> {
    let found = spans_of(store, limit).spans;
    found.iter().map(|span| [span.start, span.end].map(|point| (point.revision, point.unix_milliseconds))).collect()
}

#[test]
fn the_spans_hold_exactly_the_restorable_revisions() {
    let (mut store, _) = history();
    assert_eq!(ends(&store, 9), [[(1, 1_000), (61, 60_000)]]);
    store.remove(&Object::Entries { ensemble: ENSEMBLE, first: 10, last: 12 }.name()).expect("the object exists");
    let found = ends(&store, 9);
    assert_eq!(found, [[(1, 1_000), (28, 27_000)], [(49, 48_000), (61, 60_000)]]);
    for revision in 0..=62 {
        let is_listed = found.iter().any(|[start, end]| (start.0..=end.0).contains(&revision));
        assert_eq!(restored(&store, Until::Revision(revision)).is_ok(), is_listed, "{revision}");
    }
    assert_eq!((ends(&store, 1), spans_of(&store, 1).left_out), (vec![found[1]], 1));
    assert!(ends(&Memory::default(), 9).is_empty());
}

#[test]
fn a_span_ends_before_a_damaged_last_object_and_names_it() {
    let (mut store, _) = history();
    let name = Object::Entries { ensemble: ENSEMBLE, first: 19, last: 20 }.name();
    store.0.get_mut(&name).expect("it is there").pop();
    let span = spans_of(&store, 9).spans.remove(0);
    assert_eq!(span.end.revision, 55);
    assert!(span.problem.is_some_and(|problem| problem.starts_with(&name)));
}
