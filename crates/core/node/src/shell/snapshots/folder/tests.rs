//! Tests of saving, loading, receiving and retaining snapshots, on storage in memory.
//!
//! The *spare* is an obsolete snapshot that the next one overwrites. `alone` means that disk space is short, so only
//! the new snapshot is kept.

use log::Operation;
use log::memory::{MemoryFile, MemoryStorage, MisdirectedWrite};
use raft::{LogId, Membership, NodeId, Term};
use state::{History, LeaseId, TableId};

use super::*;
use crate::shell::data_folder::DIVERGED_FILE;

const TABLE: TableId = TableId(0x10);

fn specs() -> Vec<TableSpec> {
    vec![TableSpec { id: TABLE, name: "test", history: History::Kept }]
}

fn meta(index: u64) -> SnapshotMeta {
    let membership = Membership::of_voters([NodeId(1), NodeId(2), NodeId(3)]);
    SnapshotMeta { last: LogId::new(Term(2), Index(index)), membership }
}

fn state(rows: u32) -> State {
    let mut state = State::new(&specs());
    for row in 0..rows {
        let mut transaction = state.begin(1);
        transaction.put(TABLE, &row.to_be_bytes(), b"value", LeaseId::NONE);
        transaction.finish();
    }
    state
}

fn request(index: u64, rows: u32) -> SnapshotRequest {
    SnapshotRequest { meta: meta(index), state: state(rows), alone: false }
}

#[test]
fn the_newest_snapshot_is_loaded_and_only_two_are_kept() {
    let mut snapshots = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    for index in [10, 20, 30] {
        snapshots.save(&request(index, 100)).expect("saves");
    }
    let (found, problems) = snapshots.newest().expect("reads");
    let (found_meta, found_state) = found.expect("a snapshot exists");
    assert_eq!((found_meta, problems.len()), (meta(30), 0));
    assert_eq!(found_state.hash(), state(100).hash());
    assert_eq!(snapshots.names().expect("lists").len(), KEEP);
}

#[test]
fn a_snapshot_is_written_over_the_one_that_is_not_needed_any_more() {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    // Each snapshot is shorter than the spare that it overwrites, so the file must be truncated.
    for (index, rows) in [(10, 400), (20, 300), (30, 200), (40, 100)] {
        snapshots.save(&request(index, rows)).expect("saves");
    }
    let kept = [name_of(Index(30)), name_of(Index(40))];
    assert_eq!(storage.names(), [&kept[..], &[SPARE.into()]].concat());
    let (found, problems) = snapshots.newest().expect("reads");
    assert_eq!(found.map(|(meta, state)| (meta, state.hash())), Some((meta(40), state(100).hash())), "{problems:?}");
    snapshots.save(&SnapshotRequest { alone: true, ..request(50, 10) }).expect("saves");
    assert_eq!(storage.names(), [name_of(Index(50))], "nothing else takes room on a full disk");
}

#[test]
fn a_lost_write_does_not_revive_the_overwritten_snapshot() {
    for seed in 0..50 {
        let storage = MemoryStorage::default();
        let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
        for (index, rows) in [(10, 10), (20, 20), (30, 30)] {
            snapshots.save(&request(index, rows)).expect("saves");
        }
        storage.misdirect_next(MisdirectedWrite { suffix: ".unfinished", from: 0, lands: None, late: false, seed });
        let refused = snapshots.save(&request(40, 40)).expect_err("a write was lost");
        assert_eq!(found(&storage), (Some(Index(30)), 0), "seed {seed}: {refused}");
    }
}

#[test]
fn a_slow_sync_makes_the_next_one_larger() {
    let mut state = State::new(&specs());
    for row in 0..2000_u32 {
        let mut transaction = state.begin(1);
        transaction.put(TABLE, &row.to_be_bytes(), &[7; 2000], LeaseId::NONE);
        transaction.finish();
    }
    let mut snapshots = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    let request = SnapshotRequest { meta: meta(10), state, alone: false };
    let mut saving = snapshots.begin_saving(&request).expect("begins");
    let mut next_sync = |milliseconds| {
        saving.took(Duration::from_millis(milliseconds));
        let before = synced_bytes(&saving);
        while synced_bytes(&saving) == before {
            assert!(snapshots.save_step(&mut saving).expect("saves"), "the save is unfinished");
        }
        synced_bytes(&saving) - before
    };
    let piece = 70 << 10;
    for (took, least) in
        [(0, SYNC_EVERY), (0, SYNC_EVERY), (4, 4 * SYNC_EVERY), (1000, SYNC_EVERY_MAX), (1, SYNC_EVERY)]
    {
        assert!((least..least + piece).contains(&next_sync(took)), "after {took} ms");
    }
}

fn synced_bytes(saving: &Saving<MemoryFile>) -> u64 {
    match saving.stage {
        Stage::Writing { synced, .. } => synced,
        Stage::Checking(_) => panic!("the writing stage has ended"),
    }
}

#[test]
fn nothing_is_written_over_a_snapshot_that_is_being_sent() {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    snapshots.save(&request(10, 100)).expect("saves");
    let sent = snapshots.newest_file().expect("reads").expect("a snapshot exists");
    let whole = snapshots.read(&sent, 0, usize::MAX).expect("reads");
    for index in [20, 30, 40, 50] {
        snapshots.save(&request(index, 200)).expect("saves");
        assert!(snapshots.read(&sent, 0, usize::MAX).expect("reads") == whole, "changed by the snapshot of {index}");
    }
    drop(sent);
    snapshots.save(&request(60, 200)).expect("saves");
    assert!(storage.names().contains(&SPARE.into()));
}

#[test]
fn a_damaged_snapshot_is_skipped_and_reported_by_name() {
    let mut snapshots = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    snapshots.save(&request(10, 10)).expect("saves");
    snapshots.save(&request(20, 20)).expect("saves");
    let name = name_of(Index(20));
    let file = snapshots.storage.open(&name).expect("opens");
    let length = snapshots.storage.length(&file).expect("has a length");
    for at in 0..length {
        let mut byte = [0];
        snapshots.storage.read_at(&file, at, &mut byte).expect("reads");
        snapshots.storage.write_at(&file, at, &[IoSlice::new(&[byte[0] ^ 0x10])]).expect("writes");
        let (found, problems) = snapshots.newest().expect("reads");
        assert_eq!(found.map(|(meta, _)| meta.last.index), Some(Index(10)), "byte {at}");
        assert!(problems[0].starts_with(&name), "byte {at}: {problems:?}");
        snapshots.storage.write_at(&file, at, &[IoSlice::new(&byte)]).expect("writes");
        snapshots.storage.rename(&format!("{name}{DAMAGED}"), &name).expect("the file was set aside");
    }
}

/// A folder with snapshots of entries 10 and 20, closed.
fn two() -> MemoryStorage {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    for index in [10, 20] {
        snapshots.save(&request(index, 10)).expect("saves");
    }
    storage
}

/// The index of the snapshot that a start loads, and the number of files that it skips.
fn found(storage: &MemoryStorage) -> (Option<Index>, usize) {
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    let (found, problems) = snapshots.newest().expect("reads");
    (found.map(|(meta, _)| meta.last.index), problems.len())
}

#[test]
fn a_failed_snapshot_read_is_retried() {
    let storage = two();
    let names = storage.names();
    storage.fail_next(Operation::Read, io::ErrorKind::Other);
    assert_eq!((found(&storage), storage.names()), ((Some(Index(20)), 0), names));
}

#[test]
fn a_snapshot_is_skipped_only_while_it_is_unreadable() {
    let storage = two();
    let names = storage.names();
    storage.make_unreadable(&names[1], 100..200);
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    let (newest, problems) = snapshots.newest().expect("reads");
    assert_eq!(newest.map(|(meta, _)| meta.last.index), Some(Index(10)));
    assert!(problems[0].starts_with(&names[1]), "{problems:?}");
    let sent = snapshots.newest_file().expect("reads").expect("a snapshot exists");
    assert_eq!(sent.meta.last.index, Index(10), "an unreadable snapshot is not sent");
    storage.make_unreadable(&names[0], 100..200);
    assert_eq!((found(&storage), storage.names()), ((None, 2), names.clone()));
    storage.make_readable(false);
    assert_eq!((found(&storage), storage.names()), ((Some(Index(20)), 0), names));
}

#[test]
fn an_unreadable_snapshot_is_removed_once_a_newer_one_is_saved() {
    let storage = two();
    storage.make_unreadable(&name_of(Index(20)), 100..200);
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    snapshots.newest().expect("reads");
    snapshots.save(&request(30, 10)).expect("saves");
    assert_eq!(storage.names(), [10, 30].map(|index| name_of(Index(index))));
}

#[test]
fn a_snapshot_of_another_version_is_not_taken_for_a_damaged_one() {
    let storage = two();
    let name = name_of(Index(20));
    storage.edit(&name, |bytes| {
        bytes[4] = 2;
        let end = 9 + u32::from_le_bytes(*bytes[5..].first_chunk().expect("a length")) as usize;
        let checksum = crc32c::crc32c(&bytes[..end]);
        bytes[end..end + 4].copy_from_slice(&checksum.to_le_bytes());
    });
    assert_eq!((found(&storage), storage.names().contains(&name)), ((Some(Index(10)), 1), true));
}

#[test]
fn damaged_snapshots_stay_until_a_new_one_is_saved() {
    let storage = two();
    for name in storage.names() {
        storage.edit(&name, |bytes| bytes[100] ^= 1);
    }
    assert_eq!(found(&storage), (None, 2));
    let aside = [10, 20].map(|index| format!("{}{DAMAGED}", name_of(Index(index))));
    assert_eq!(storage.names(), aside);
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    snapshots.save(&request(30, 10)).expect("saves");
    assert_eq!(storage.names(), [aside[1].clone(), name_of(Index(30))]);
}

#[test]
fn a_state_with_memory_corruption_is_not_saved() {
    let storage = two();
    let names = storage.names();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    let mut request = request(30, 10);
    assert!(request.state.damage(TABLE, &3_u32.to_be_bytes(), 7, state::Damage::Decay), "there is such a row");
    let refused = snapshots.save(&request).expect_err("the rows do not match the hash");
    assert!(crate::shell::snapshots::file::is_memory_corruption(&refused), "{refused}");
    assert_eq!(storage.names(), names, "the earlier snapshots stay");
}

/// The snapshot that a start loads may be only in the page cache. It must become durable, because the log is purged up
/// to it.
#[test]
fn the_snapshot_loaded_after_any_crash_survives_a_power_loss() {
    // In the second case, the snapshot is written over an old one.
    for before in [&[10][..], &[10, 20, 30]] {
        crash_at_each_step_of_a_save(before);
    }
}

fn crash_at_each_step_of_a_save(before: &[u64]) {
    for operations in 0.. {
        let folder = MemoryStorage::default();
        let mut snapshots = Snapshots::open(folder.clone(), specs()).expect("opens");
        for &index in before {
            snapshots.save(&request(index, 10)).expect("saves");
        }
        folder.halt_after(operations);
        let saved = snapshots.save(&request(40, 20));
        for seed in 0..20 {
            let mut after = Snapshots::open(folder.fork().crash(seed), specs()).expect("opens");
            for name in after.names().expect("lists") {
                let held = after.read_whole(&name).map(|(meta, _)| name_of(meta.last.index));
                assert_eq!(held.ok(), Some(name), "power lost after {operations} operations, seed {seed}");
            }
        }

        let mut started = Snapshots::open(folder.kill(), specs()).expect("opens");
        let newest =
            |snapshots: &mut Snapshots<_>| snapshots.newest().expect("reads").0.map(|(meta, _)| meta.last.index);
        let found = newest(&mut started);
        assert!(found >= before.last().copied().map(Index), "dead after {operations} operations: {found:?}");
        for seed in 0..20 {
            let mut again = Snapshots::open(folder.fork().crash(seed), specs()).expect("opens");
            assert_eq!(newest(&mut again), found, "dead after {operations} operations, seed {seed}");
        }
        if saved.is_ok() {
            return;
        }
    }
}

#[test]
fn a_received_snapshot_is_saved_only_if_complete() {
    let mut sender = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    sender.save(&request(10, 1000)).expect("saves");
    let file = sender.newest_file().expect("reads").expect("a snapshot exists");
    for cut in [0, 1] {
        let mut receiver = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
        let mut target = receiver.begin_receiving().expect("creates");
        let mut at = 0;
        while at + cut < file.length {
            let most = usize::try_from((file.length - cut - at).min(1000)).expect("small");
            let piece = sender.read(&file, at, most).expect("reads");
            receiver.receive(&mut target, &piece).expect("writes");
            at += piece.len() as u64;
        }
        let finished = receiver.finish_receiving(target, at);
        assert_eq!(finished.is_ok(), cut == 0);
        let kept = receiver.newest().expect("reads").0.map(|(meta, state)| (meta, state.hash()));
        assert_eq!(kept, (cut == 0).then(|| (meta(10), state(1000).hash())));
    }
}

/// Transfers the newest snapshot until it is complete or refused, and calls `before` for each piece. Returns the
/// incoming snapshot, the file's length, and the number of pieces.
fn transfer(
    sender: &mut Snapshots<MemoryStorage>,
    receiver: &mut Snapshots<MemoryStorage>,
    mut before: impl FnMut(usize, &mut IncomingSnapshot<MemoryFile>, &mut Vec<u8>),
) -> (IncomingSnapshot<MemoryFile>, u64, usize) {
    let file = sender.newest_file().expect("reads").expect("a snapshot exists");
    let mut target = receiver.begin_receiving().expect("creates");
    let mut at = 0;
    let mut pieces = 0;
    while at < file.length && !target.is_refused() {
        let mut piece = sender.read(&file, at, 1000).expect("reads");
        at += piece.len() as u64;
        before(pieces, &mut target, &mut piece);
        receiver.receive(&mut target, &piece).expect("writes");
        pieces += 1;
    }
    (target, file.length, pieces)
}

#[test]
fn a_long_block_is_not_read_before_all_of_it_is_there() {
    let mut long = request(10, 0);
    let mut transaction = long.state.begin(1);
    transaction.put(TABLE, b"key", &vec![1; 100_000], LeaseId::NONE);
    transaction.finish();
    let mut sender = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    sender.save(&long).expect("saves");
    let storage = MemoryStorage::default();
    let mut receiver = Snapshots::open(storage.clone(), specs()).expect("opens");
    // Any read between these two pieces would end the transfer.
    let (target, length, _) = transfer(&mut sender, &mut receiver, |piece, _, _| match piece {
        10 => storage.fail_next(Operation::Read, io::ErrorKind::Other),
        90 => storage.fail_nothing(),
        _ => {}
    });
    assert_eq!(
        receiver.finish_receiving(target, length).expect("the snapshot is intact").1.unwrap().hash(),
        long.state.hash()
    );
}

#[test]
fn a_snapshot_whose_connection_breaks_again_and_again_is_kept_as_it_was_sent() {
    let mut sender = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    sender.save(&request(10, 10_000)).expect("saves");
    for every in [1, 3, 10] {
        let mut receiver = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
        let (target, length, _) = transfer(&mut sender, &mut receiver, |number, target, _| {
            if number % every == 0 {
                target.pause();
            }
        });
        let (found, kept) = receiver.finish_receiving(target, length).expect("the snapshot is intact");
        assert_eq!((found, kept.unwrap().hash()), (meta(10), state(10_000).hash()));
    }
}

#[test]
fn a_corrupt_snapshot_is_refused_before_its_transfer_ends() {
    let mut sender = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    sender.save(&request(10, 10_000)).expect("saves");
    let whole = sender.newest_file().expect("reads").expect("a snapshot exists").length.div_ceil(1000);
    let mut receiver = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    let (target, length, pieces) = transfer(&mut sender, &mut receiver, |number, _, piece| {
        if number == 2 {
            piece[500] ^= 1;
        }
    });
    assert!((pieces as u64) < whole, "{pieces} of {whole}");
    let refused = receiver.finish_receiving(target, length).map(|(meta, _)| meta).expect_err("a bit was changed");
    assert!(refused.to_string().contains("at byte "), "{refused}");
    assert!(receiver.newest().expect("reads").0.is_none());
}

#[test]
fn a_received_snapshot_is_refused_after_a_lost_write() {
    let mut sender = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    sender.save(&request(10, 10_000)).expect("saves");
    let storage = MemoryStorage::default();
    let mut receiver = Snapshots::open(storage.clone(), specs()).expect("opens");
    storage.misdirect_next(MisdirectedWrite { suffix: UNFINISHED, from: 5000, lands: None, late: false, seed: 2 });
    let (target, length, _) = transfer(&mut sender, &mut receiver, |_, _, _| {});
    let kept = receiver.finish_receiving(target, length).map(|(meta, _)| meta);
    assert!(!storage.corrupted_files().is_empty(), "the disk has lost a write");
    assert!(kept.is_err(), "the disk does not hold what was received");
    assert!(receiver.newest().expect("reads").0.is_none());
}

#[test]
fn a_received_snapshot_is_refused_after_a_failed_sync() {
    let mut sender = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    sender.save(&request(10, 10_000)).expect("saves");
    let mut receiver = Snapshots::open(MemoryStorage::default(), specs()).expect("opens");
    let (mut target, length, pieces) = transfer(&mut sender, &mut receiver, |number, target, _| {
        if number == 5 {
            target.refuse(io::ErrorKind::Other.into());
        }
    });
    assert_eq!(pieces, 6, "the transfer ends early");
    target.pause();
    assert!(receiver.finish_receiving(target, length).is_err());
    assert!(receiver.newest().expect("reads").0.is_none());
}

/// Bytes of all files.
fn used(storage: &MemoryStorage) -> u64 {
    storage.names().iter().map(|name| storage.content(name).expect("the file exists").len() as u64).sum()
}

#[test]
fn a_snapshot_that_does_not_fit_leaves_the_folder_unchanged() {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    snapshots.save(&request(10, 1000)).expect("saves");
    snapshots.save(&request(20, 1000)).expect("saves");
    let before = (storage.names(), used(&storage));
    storage.set_capacity(Some(before.1 + 100));
    let refused = snapshots.save(&request(30, 1000)).expect_err("there is no room");
    assert!(log::is_full(&refused), "{refused}");
    assert_eq!((storage.names(), used(&storage)), before);
}

#[test]
fn on_a_full_disk_the_older_snapshot_is_removed_only_if_the_newer_is_intact() {
    for damaged in [false, true] {
        let storage = MemoryStorage::default();
        let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
        snapshots.save(&request(10, 1000)).expect("saves");
        snapshots.save(&request(20, 1000)).expect("saves");
        storage.set_capacity(Some(used(&storage) + 100));
        if damaged {
            storage.edit(&name_of(Index(20)), |bytes| bytes[500] ^= 1);
        }
        let saved = snapshots.save(&SnapshotRequest { alone: true, ..request(30, 1000) });
        assert_eq!(saved.is_ok(), !damaged, "{saved:?}");
        let left: Vec<u64> = if damaged { vec![10, 20] } else { vec![30] };
        assert_eq!(storage.names(), left.into_iter().map(|index| name_of(Index(index))).collect::<Vec<_>>());
    }
}

#[test]
fn on_a_full_disk_one_snapshot_stays_and_on_one_with_room_two() {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    snapshots.save(&request(10, 10)).expect("saves");
    snapshots.save(&request(20, 10)).expect("saves");
    snapshots.save(&SnapshotRequest { alone: true, ..request(30, 10) }).expect("saves");
    assert_eq!(storage.names(), [name_of(Index(30))]);
    snapshots.save(&request(40, 10)).expect("saves");
    assert_eq!(storage.names(), [30, 40].map(|index| name_of(Index(index))));
}

#[test]
fn a_snapshot_that_is_received_on_a_full_disk_frees_the_room_of_all_others() {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    for index in [10, 20, 30] {
        snapshots.save(&request(index, 100)).expect("saves");
    }
    let file = snapshot_pieces(&meta(40), &state(1)).collect::<Vec<_>>().concat();
    let mut receiving = snapshots.begin_receiving().expect("begins");
    snapshots.receive(&mut receiving, &file).expect("writes");
    receiving.alone = true;
    snapshots.finish_receiving(receiving, file.len() as u64).expect("the snapshot is intact");
    assert_eq!(storage.names(), [name_of(Index(40))]);
}

#[test]
fn the_first_diverged_state_outlives_later_snapshots_and_a_restart() {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    snapshots.keep_diverged(&request(15, 7)).expect("saves");
    snapshots.keep_diverged(&request(16, 8)).expect_err("the file holds an earlier state");
    snapshots.save(&SnapshotRequest { alone: true, ..request(10, 3) }).expect("saves");
    let mut snapshots = Snapshots::open(storage.crash(1), specs()).expect("opens");
    assert_eq!(snapshots.newest().expect("reads").0.map(|(meta, _)| meta), Some(meta(10)));
    assert_eq!(snapshots.read_whole(DIVERGED_FILE).expect("the file is intact").1.hash(), state(7).hash());
}

#[test]
fn a_diverged_state_that_does_not_fit_leaves_an_empty_file_for_the_next_one() {
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    snapshots.keep_diverged(&SnapshotRequest { alone: true, ..request(15, 7) }).expect_err("has no room");
    assert_eq!(storage.crash(1).content(DIVERGED_FILE), Some(Vec::new()));
    let storage = MemoryStorage::default();
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    storage.fail_next(Operation::Write, io::ErrorKind::StorageFull);
    snapshots.keep_diverged(&request(15, 7)).expect_err("is full");
    assert_eq!(storage.names(), [DIVERGED_FILE]);
    snapshots.keep_diverged(&request(16, 8)).expect("saves");
    assert_eq!(snapshots.read_whole(DIVERGED_FILE).expect("the file is intact").1.hash(), state(8).hash());
}

#[test]
fn the_starts_of_terms_outlive_a_crash_and_a_damaged_file_gives_none() {
    let storage = MemoryStorage::default();
    let starts = [LogId::new(Term(1), Index(1)), LogId::new(Term(4), Index(90))];
    Snapshots::open(storage.clone(), specs()).expect("opens").save_term_starts(&starts).expect("saves");
    let storage = storage.crash(1);
    let mut snapshots = Snapshots::open(storage.clone(), specs()).expect("opens");
    assert_eq!(snapshots.term_starts(), starts);
    storage.edit("term-starts", |bytes| bytes[8] ^= 1);
    assert_eq!(snapshots.term_starts(), []);
}
