//! Tests of archives with several members and clusters, with objects that are gone, and with keys that change.

use std::time::Duration;

use super::super::newest::{NEWEST, Newest};
use super::super::writer::{ArchiveWriter, Position};
use super::faults::{entries, put_snapshot, take, writer};
use super::*;
use crate::BackupOptions;

type Log = [(Entry<Batch>, State)];

fn view_at(log: &Log, index: u64) -> View {
    view(&log[usize::try_from(index - 1).unwrap()].1, index)
}

/// Puts each of these entries as an object of its own, and a full copy (a snapshot) when one is due.
fn write(writer: &mut ArchiveWriter, store: &mut Memory, log: &Log, numbers: std::ops::RangeInclusive<u64>) {
    for number in numbers {
        take(writer, log, number..=number);
        let view = view_at(log, number);
        writer.put_entries(store, Position::of(&view)).unwrap();
        if writer.is_copy_due(Position::of(&view)) {
            put_snapshot(writer, store, &view).unwrap();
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
fn a_restore_uses_the_longest_archive_and_never_falls_back_to_a_shorter_one() {
    let log = entries(20);
    let short = member(&log, 1..=12);
    let late = member(&log, 10..=20);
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
    let newest = Newest { time_milliseconds: 9000, snapshot: Some(gone), entries: None };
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
fn a_replacement_member_continues_the_archive_of_its_predecessor() {
    let log = entries(20);
    // The new member's log starts at entry 1, before the end of the archive, or after that end.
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
    let mut store = member(&log, 1..=10);
    let mut writer = writer(Duration::ZERO);
    let idle = view_at(&log, 15);
    writer.expect_no_entries();
    writer.put_entries(&mut store, Position::of(&idle)).unwrap();
    assert!(writer.is_copy_due(Position::of(&idle)));
    put_snapshot(&mut writer, &mut store, &idle).unwrap();
    assert_eq!(writer.saved(), 15);
    write(&mut writer, &mut store, &log, 16..=20);
    assert_eq!(states(&mut store).unwrap().len(), 2, "the next entries follow that copy");
    assert_eq!(restored(&store, Until::Newest).unwrap().last.1, 20);
}

#[test]
fn a_change_of_encryption_keys_causes_one_full_copy() {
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

const RESTORED: u64 = 7;

/// Adds a cluster that was restored from this state. It commits one change at each of `times`, in milliseconds.
fn add_restored(store: &mut Memory, mut state: State, times: &[u64]) {
    let revision = state.revision() + crate::REVISIONS_AHEAD;
    let time_milliseconds = state.time_milliseconds();
    let name = Object::Snapshot { ensemble: RESTORED, index: 1, revision, time_milliseconds }.name();
    store.put(&name, &mut crate::backup_pieces(&view(&state, 1), NodeId(1)).map(Ok)).unwrap();
    for (index, time) in (2..).zip(times) {
        let mut transaction = state.begin(*time);
        transaction.put(TABLE, b"after", b"the restore", LeaseId::NONE);
        let entry = Entry { term: Term(2), body: Body::Command(Batch::seal(&[transaction.finish().unwrap()])) };
        let name = Object::Entries { ensemble: RESTORED, first: index, last: index }.name();
        store.0.insert(name, encode_entries(index - 1, &[entry]).to_vec());
    }
}

#[test]
fn a_time_before_a_restore_comes_from_the_cluster_that_ran_then() {
    let (mut store, states) = history();
    add_restored(&mut store, states[10].clone(), &[100_000, 110_000]);
    let at = |time| restored(&store, Until::UnixMilliseconds(time));
    for second in [5, 10, 30, 60] {
        assert_eq!(at(second as u64 * 1000).unwrap().state.hash(), states[second].hash(), "{second}");
    }
    assert!(matches!(at(70_000), Err(RestoreError::Ended { .. })));
    let later = at(105_000).unwrap();
    assert_eq!((later.ensemble_id, later.others), (RESTORED, vec![(ENSEMBLE, 60_000)]));
}

#[test]
fn a_trial_restore_that_shares_the_archive_is_not_mistaken_for_the_original_cluster() {
    let (mut store, states) = history();
    add_restored(&mut store, states[10].clone(), &[20_000]);
    assert_eq!(restored(&store, Until::Newest).unwrap().ensemble_id, ENSEMBLE);
    add_restored(&mut store, states[10].clone(), &[20_000, 61_000]);
    assert!(refusal(&store).contains("ran at the same time"), "{}", refusal(&store));
}

#[test]
fn a_member_notices_deleted_objects_and_writes_a_full_copy() {
    let log = entries(20);
    for deleted in [".snapshot", "5.entries", "10.entries"] {
        let mut store = Memory::default();
        let mut writer = writer(Duration::ZERO);
        let idle = view_at(&log, 10);
        write(&mut writer, &mut store, &log, 1..=10);
        writer.verify(&mut store).unwrap();
        assert!(!writer.is_copy_due(Position::of(&idle)));
        store.0.retain(|name, _| !name.ends_with(deleted));
        writer.verify(&mut store).unwrap();
        assert!(writer.is_copy_due(Position::of(&idle)) && writer.saved() < 10, "{deleted}");
        put_snapshot(&mut writer, &mut store, &idle).unwrap();
        write(&mut writer, &mut store, &log, 11..=20);
        assert_eq!(restored(&store, Until::Newest).unwrap().state.hash(), log[19].1.hash(), "{deleted}");
    }
}

/// The object of a full copy. Cluster 2 gets the high revisions of a restored cluster.
fn copy(ensemble: u64, index: u64, time_milliseconds: u64) -> Object {
    let revision = if ensemble == 2 { crate::REVISIONS_AHEAD + index } else { index };
    Object::Snapshot { ensemble, index, revision, time_milliseconds }
}

#[test]
fn an_earlier_cluster_expires_once_its_successor_has_run_for_the_retention_period() {
    let old = copy(1, 9, 10);
    let tail = Object::Entries { ensemble: 1, first: 10, last: 11 };
    // Cluster 2 was restored at time 900, from a backup that ends at time 20. Cluster 3 has changed recently.
    let all = [old, tail, copy(2, 1, 20), copy(2, 5, 950), copy(3, 1, 5), copy(3, 2, 1040)].map(Object::name);
    let expired = |now, keep| expiry::expired(&all, 2, now, Duration::from_millis(keep));
    assert_eq!([expired(950, 100), expired(1049, 100), expired(5000, 0)], [[]; 3]);
    assert_eq!(expired(1050, 100), [old, copy(2, 1, 20), tail]);
}

#[test]
fn a_cluster_that_began_empty_deletes_no_other_one() {
    let all = [copy(1, 9, 10), copy(2, 9, 10), copy(3, 1, 0), copy(3, 5000, 950)].map(Object::name);
    assert_eq!(expiry::expired(&all, 3, 9000, Duration::from_millis(100)), [copy(3, 1, 0)]);
}

#[test]
fn a_clock_that_jumps_ahead_does_not_expire_the_history_at_once() {
    const DAY: u64 = 86_400_000;
    let trusted = |days: [u64; 2]| {
        let copies = days.map(|day| copy(1, day, day * DAY));
        expiry::trusted_time(&copies, 1, days[1] * DAY, Duration::from_millis(DAY), Duration::ZERO) / DAY
    };
    assert_eq!([trusted([9, 10]), trusted([9, 400]), trusted([400, 401])], [10, 11, 401]);
}

#[test]
fn failing_copies_expire_the_history_only_as_time_really_passes() {
    const DAY: u64 = 86_400_000;
    let days = |count: u64| Duration::from_millis(count * DAY);
    let copies = [3, 5, 7, 10].map(|day| copy(1, day, day * DAY));
    let expired = |today: u64, failing_days: u64| {
        let now = expiry::trusted_time(&copies, 1, today * DAY, days(1), days(failing_days));
        expiry::expired(&copies.map(Object::name), 1, now, days(7))
    };
    assert_eq!(expired(400, 0), copies[..1], "a clock jump counts as two intervals");
    assert_eq!(expired(16, 5), copies[..2], "retention never runs ahead of the clock");
    assert_eq!(expired(17, 6), copies[..3], "a full store keeps freeing space");
}

#[test]
fn a_full_copy_by_a_clock_that_was_set_back_expires_no_recent_one() {
    let all = [copy(1, 1, 10), copy(1, 2, 800), copy(1, 3, 950), copy(1, 4, 5), copy(1, 5, 1000)].map(Object::name);
    assert_eq!(expiry::expired(&all, 1, 1000, Duration::from_millis(100)), [copy(1, 1, 10)]);
}

#[test]
fn a_full_copy_with_a_future_time_does_not_block_later_copies() {
    let log = entries(3);
    let mut store = Memory::default();
    let mut writer = writer(Duration::ZERO);
    take(&mut writer, &log, 1..=2);
    let mut ahead = log[1].1.clone();
    let mut transaction = ahead.begin(1 << 40);
    transaction.put(TABLE, b"in", b"the future", LeaseId::NONE);
    transaction.finish().unwrap();
    put_snapshot(&mut writer, &mut store, &view(&ahead, 2)).unwrap();
    write(&mut writer, &mut store, &log, 3..=3);
    assert_eq!(states(&mut store).unwrap().len(), 2);
    assert!(!writer.is_copy_due(Position::of(&view_at(&log, 3))));
}

#[test]
fn a_trial_restore_soon_after_another_restore_counts_as_its_descendant() {
    let restored = 30 * crate::REVISIONS_AHEAD;
    let a_minute_later = restored + 6_000_000;
    assert!(may_descend(a_minute_later, restored) && !may_descend(restored, a_minute_later));
    assert!(!may_descend(6_000_000, 7), "a busier cluster that was never restored is unrelated");
}
