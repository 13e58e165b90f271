//! Tests of archives with several members and clusters, with objects that are gone, and with keys that change.

use std::time::Duration;

use super::super::newest::{NEWEST, Newest};
use super::super::writer::ArchiveWriter;
use super::faults::{entries, put_state, take, writer};
use super::*;
use crate::BackupOptions;

type Log = [(Entry<Batch>, State)];

fn view_at(log: &Log, index: u64) -> View {
    view(&log[usize::try_from(index - 1).unwrap()].1, index)
}

/// Puts each of these entries as an object of its own, and a full copy where the writer wants one.
fn write(writer: &mut ArchiveWriter, store: &mut Memory, log: &Log, numbers: std::ops::RangeInclusive<u64>) {
    for number in numbers {
        take(writer, log, number..=number);
        let view = view_at(log, number);
        writer.put_entries(store, &view).unwrap();
        if writer.lacks_state(&view) {
            put_state(writer, store, &view).unwrap();
        }
    }
}

fn member(log: &Log, numbers: std::ops::RangeInclusive<u64>) -> Memory {
    let mut store = Memory::default();
    write(&mut writer(Duration::ZERO), &mut store, log, numbers);
    store
}

fn bucket(members: &[(&str, &Memory)]) -> Memory {
    let objects = members.iter().flat_map(|(member, store)| store.0.iter().map(move |object| (member, object)));
    Memory(objects.map(|(member, (name, bytes))| (format!("{member}/{name}"), bytes.clone())).collect())
}

fn refusal(store: &Memory) -> String {
    restored(store, Until::Newest).err().expect("it is refused").to_string()
}

#[test]
fn each_missing_or_damaged_object_fails_the_restore_with_its_name() {
    let log = entries(24);
    let whole = bucket(&[("m1", &member(&log, 1..=24))]);
    assert!(whole.0.len() > 2 * read_ahead::READERS, "the objects are read ahead");
    assert_eq!(restored(&whole, Until::Newest).unwrap().state.hash(), log[23].1.hash());
    for name in whole.0.keys() {
        let mut store = whole.clone();
        store.0.get_mut(name).unwrap().pop();
        assert!(refusal(&store).contains(name), "{name}: {}", refusal(&store));
        store.0.remove(name);
        assert!(name.ends_with(NEWEST) || refusal(&store).contains(name), "{name}: {}", refusal(&store));
    }
}

#[test]
fn the_member_that_reaches_furthest_is_used_and_none_that_ends_earlier_stands_in_for_it() {
    let log = entries(20);
    let (short, late) = (member(&log, 1..=12), member(&log, 10..=20));
    let mut store = bucket(&[("m1", &short), ("m2", &late)]);
    let from = |until| restored(&store, until).map(|found| (found.from.to_string(), found.last.1)).unwrap();
    assert_eq!(from(Until::Newest), ("memory/m2".into(), 20));
    assert_eq!(from(Until::Revision(log[4].1.revision())), ("memory/m1".into(), 5));
    let lost = format!("m2/{}", Object::Entries { ensemble: ENSEMBLE, first: 11, last: 11 }.name());
    store.0.remove(&lost).unwrap();
    store.0.retain(|name, _| !name.starts_with("m2/") || name.ends_with(NEWEST));
    let refused = refusal(&store);
    assert!(refused.contains("from entry 12 ") && refused.contains("m2/0000"), "{refused}");
    let whole = bucket(&[("m1", &short), ("m3", &member(&log, 1..=20))]);
    store.0.extend(whole.0);
    assert_eq!(restored(&store, Until::Newest).unwrap().state.hash(), log[19].1.hash());
}

#[test]
fn an_earlier_cluster_does_not_stand_in_for_one_whose_objects_are_gone() {
    let mut store = member(&entries(3), 1..=3);
    let gone = Object::Snapshot { ensemble: 7, index: 1, revision: 1, time_milliseconds: 0 };
    let newest = Newest { time_milliseconds: 9000, state: Some(gone), entries: None };
    store.0.insert(NEWEST.into(), newest.encode().to_vec());
    assert!(refusal(&store).contains(&gone.name()), "{}", refusal(&store));
}

#[test]
fn another_cluster_below_the_folder_of_a_member_is_not_taken_for_its_own() {
    let mut store = member(&entries(3), 1..=3);
    let other = Object::Snapshot { ensemble: 7, index: 1, revision: 1, time_milliseconds: 9000 };
    store.0.insert(format!("other/{}", other.name()), Vec::new());
    assert!(refusal(&store).ends_with("Select one by --ensemble"), "{}", refusal(&store));
}

#[test]
fn a_replaced_member_goes_on_in_the_folder_of_its_name() {
    let log = entries(20);
    // It gets the log from its start, from a snapshot before the end of the archive, or from one behind it.
    for (first, snapshots) in [(1, 1), (8, 1), (15, 2)] {
        let mut store = member(&log, 1..=10);
        write(&mut writer(Duration::ZERO), &mut store, &log, first..=20);
        assert_eq!(restored(&store, Until::Newest).unwrap().state.hash(), log[19].1.hash());
        assert_eq!(restored(&store, Until::Revision(log[8].1.revision())).unwrap().last.1, 9);
        assert_eq!(states(&mut store).unwrap().len(), snapshots);
    }
}

#[test]
fn a_member_that_caught_up_by_a_snapshot_backs_it_up_although_no_entry_follows() {
    let log = entries(20);
    let (mut store, mut writer, idle) = (member(&log, 1..=10), writer(Duration::ZERO), view_at(&log, 15));
    writer.expect_no_entries();
    writer.put_entries(&mut store, &idle).unwrap();
    assert!(writer.lacks_state(&idle));
    put_state(&mut writer, &mut store, &idle).unwrap();
    assert_eq!(writer.saved(), 15);
    write(&mut writer, &mut store, &log, 16..=20);
    assert_eq!(states(&mut store).unwrap().len(), 2, "the next entries follow that copy");
    assert_eq!(restored(&store, Until::Newest).unwrap().last.1, 20);
}

#[test]
fn other_keys_cause_one_full_copy() {
    let log = entries(20);
    let mut store = member(&log, 1..=4);
    for (first, keys, copies) in [(5, "a", 2), (7, "a", 2), (9, "b", 3), (11, "", 4), (13, "", 4)] {
        let place = if keys.is_empty() { store.place() } else { store.place().encrypted_for(&[keys.to_owned()]) };
        let options = BackupOptions { place, ..BackupOptions::default() };
        write(&mut ArchiveWriter::new(NodeId(1), options.clone()), &mut store, &log, first..=first + 1);
        let names = store.list().unwrap();
        expiry::note_keys(&mut store, &names, &options).unwrap();
        assert_eq!(states(&mut store).unwrap().len(), copies, "{first}");
    }
}

#[test]
fn the_spans_of_an_encrypted_archive_open_no_object() {
    let (mut store, _) = history();
    store.0.values_mut().for_each(|bytes| *bytes = AGE_HEADER.to_vec());
    assert!(refusal(&store).contains(".snapshot: it is encrypted"));
    let options = BackupOptions { place: store.place().encrypted_for(&["key".into()]), ..BackupOptions::default() };
    let end = || spans(&options, 9).unwrap().spans.pop().map(|span| (span.end.index, span.problem));
    assert_eq!(end(), Some((16, None)));
    options.progress.observe(ENSEMBLE, RestorePoint { index: 19, revision: 58, unix_milliseconds: 57_000 }, 19, 0);
    assert_eq!(end(), Some((19, None)));
}

#[test]
fn an_earlier_cluster_expires_once_this_one_has_run_for_the_whole_time() {
    let state =
        |ensemble, index, time_milliseconds| Object::Snapshot { ensemble, index, revision: 1, time_milliseconds };
    let (old, tail) = (state(1, 9, 10), Object::Entries { ensemble: 1, first: 10, last: 11 });
    // The cluster 2 was restored at 900, from a backup that ends at 20. The cluster 3 has changed of late.
    let all = [old, tail, state(2, 1, 20), state(2, 5, 950), state(3, 1, 5), state(3, 2, 1040)].map(Object::name);
    let expired = |now, keep| expiry::expired(&all, 2, now, Duration::from_millis(keep));
    assert_eq!([expired(950, 100), expired(1049, 100), expired(5000, 0)], [[]; 3]);
    assert_eq!(expired(1050, 100), [old, state(2, 1, 20), tail]);
}
