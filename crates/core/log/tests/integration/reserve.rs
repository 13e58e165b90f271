//! Tests of a full disk: the log uses its *reserve* of preallocated segments, reports the shortage of space, and
//! refills the reserve.

use std::io::ErrorKind;

use conclave_log::memory::MemoryStorage;
use conclave_log::{Append, AppendError, Log, LogOptions, Operation, Record, Sequence};

const RESERVE: usize = 2;

fn options() -> LogOptions {
    LogOptions { segment_size: LogOptions::SEGMENT_SIZE_MIN, salt: 7, reserve: RESERVE, ..LogOptions::default() }
}

fn open(storage: &MemoryStorage) -> (Log<MemoryStorage>, Vec<Record>) {
    let (log, records, _) = Log::open(storage.clone(), options()).unwrap();
    (log, records)
}

fn append(log: &mut Log<MemoryStorage>, bytes: &[u8]) -> Result<Sequence, AppendError> {
    log.append(&[Append { group: 0, parts: &[bytes] }])
}

fn used(storage: &MemoryStorage) -> u64 {
    storage.names().iter().map(|name| storage.content(name).unwrap().len() as u64).sum()
}

/// Limits the free space to this number of segments.
fn leave_room(storage: &MemoryStorage, segments: u64) {
    storage.set_capacity(Some(used(storage) + segments * options().segment_size));
}

/// Appends until there is a shortage with `left` spare segments.
fn append_until(log: &mut Log<MemoryStorage>, left: usize) -> Sequence {
    loop {
        let last = append(log, &[1; 700]).unwrap();
        if log.shortage().is_some_and(|shortage| shortage.left == left) {
            return last;
        }
    }
}

#[test]
fn appends_on_a_full_disk_succeed_until_the_reserve_is_used_up() {
    let storage = MemoryStorage::new();
    let (mut log, _) = open(&storage);
    assert_eq!((log.status().spares, storage.names().len()), (RESERVE, 1 + RESERVE), "preallocated");
    leave_room(&storage, 2);
    let last = append_until(&mut log, 1);
    let shortage = log.shortage().unwrap();
    assert!(shortage.failure.is_full() && shortage.reserve == RESERVE, "{shortage:?}");
    assert_eq!(log.status().segments, 4, "the free space was used first");
    assert!(append_until(&mut log, 0) > last);
    let full = std::iter::repeat_with(|| append(&mut log, &[1; 700])).find_map(Result::err).unwrap();
    assert!(matches!(full, AppendError::Full { appended: 0, .. }), "{full:?}");
    assert!(full.to_string().contains("reserve is used up"), "{full}");
    assert!(log.status().failure.is_none());
    // The log opens on the full disk, and reports the shortage.
    let last = log.status().last;
    let (again, records) = open(&storage.fork().crash(3));
    assert_eq!(records.last().unwrap().sequence, last);
    assert_eq!(again.shortage().unwrap().left, 0);
}

#[test]
fn the_log_stays_within_the_limit_of_its_files_on_a_large_disk() {
    let storage = MemoryStorage::new();
    let (mut log, _) = open(&storage);
    let limit = 5 * options().segment_size;
    log.limit_files(limit).unwrap();
    append_until(&mut log, 0);
    assert_eq!(used(&storage), limit);
    assert!(log.shortage().unwrap().failure.to_string().contains("kept for the next snapshot"));

    log.limit_files(2 * limit).unwrap();
    log.replenish().unwrap();
    assert!(log.shortage().is_none());
}

#[test]
fn a_restart_does_not_take_a_new_reserve_from_the_space_to_keep_free() {
    let storage = MemoryStorage::new();
    let (mut log, _) = open(&storage);
    leave_room(&storage, 0);
    append_until(&mut log, 0);
    drop(log);

    leave_room(&storage, 3);
    let (log, ..) = Log::open(storage, LogOptions { keep_free: 2 * options().segment_size, ..options() }).unwrap();
    assert_eq!(log.shortage().unwrap().left, 1);
}

#[test]
fn the_shortage_is_over_when_the_reserve_is_whole_again() {
    let storage = MemoryStorage::new();
    let (mut log, _) = open(&storage);
    leave_room(&storage, 0);
    append_until(&mut log, 0);
    log.replenish().unwrap();
    assert_eq!(log.shortage().unwrap().left, 0, "there is no more room than before");
    leave_room(&storage, 1);
    log.replenish().unwrap();
    assert_eq!(log.shortage().unwrap().left, 1, "half of the reserve is back");
    storage.set_capacity(None);
    log.replenish().unwrap();
    assert!(log.shortage().is_none());
    assert_eq!(log.status().spares, RESERVE);
    let (log, _) = open(&storage.crash(4));
    assert_eq!((log.status().spares, log.shortage().is_none()), (RESERVE, true));
}

#[test]
fn purged_segments_refill_the_reserve() {
    let storage = MemoryStorage::new();
    let (mut log, _) = open(&storage);
    leave_room(&storage, 3);
    let last = append_until(&mut log, 0);
    log.purge(last).unwrap();
    assert!(log.shortage().is_none() && log.status().spares >= RESERVE, "{:?}", log.status());
    let generation = log.status().generation;
    while log.status().generation < generation + 3 {
        append(&mut log, &[2; 700]).unwrap();
    }
    assert!(log.shortage().is_none(), "purged segments beyond the reserve are used before it is touched");
}

#[test]
fn the_reserve_is_not_used_while_there_is_room() {
    let storage = MemoryStorage::new();
    let (mut log, _) = open(&storage);
    for _ in 0..200 {
        append(&mut log, &[1; 700]).unwrap();
    }
    assert!(log.status().segments > 5);
    assert_eq!((log.status().spares, log.shortage().is_none()), (RESERVE, true));
}

#[test]
fn a_loss_of_power_at_any_step_of_making_the_reserve_leaves_a_sound_log() {
    for operations in 0..20 {
        for seed in 0..8 {
            let storage = MemoryStorage::new();
            let (mut log, _) = open(&storage);
            leave_room(&storage, 0);
            append_until(&mut log, 0);
            storage.set_capacity(None);
            let last = log.status().last;
            storage.halt_after(operations);
            let halted = log.replenish().is_err();
            let (log, records) = open(&storage.crash(seed));
            assert_eq!(records.last().unwrap().sequence, last, "after {operations} operations, seed {seed}");
            assert_eq!(log.status().spares, RESERVE, "after {operations} operations ({halted}), seed {seed}");
            let files = log.status().segments + RESERVE;
            assert_eq!(storage.names().len(), files, "nothing is left over: {:?}", storage.names());
        }
    }
}

#[test]
fn a_failure_other_than_a_full_disk_is_final() {
    let storage = MemoryStorage::new();
    let (mut log, _) = open(&storage);
    leave_room(&storage, 0);
    append_until(&mut log, 1);
    storage.set_capacity(None);
    storage.fail_next(Operation::Allocate, ErrorKind::Other);
    let failed = log.replenish().unwrap_err();
    assert!(matches!(&failed, AppendError::Failed(failure) if failure.operation == Operation::Allocate), "{failed}");
    assert!(append(&mut log, b"refused").is_err());
}
