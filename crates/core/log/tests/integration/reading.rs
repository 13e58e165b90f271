//! Tests of segments that are much longer than the read buffer, which holds one *piece* of 128 KiB.

use std::ops::ControlFlow;

use conclave_log::memory::MemoryStorage;
use conclave_log::salvage::KnownEnd;
use conclave_log::{Append, Log, LogOptions, OpenError, Place, Record, read_records};

use crate::salvage::{salvage_records, set_aside};

const FIRST: &str = "00000000000000000001.segment";

fn options() -> LogOptions {
    LogOptions { segment_size: 1 << 20, salt: 9, ..LogOptions::default() }
}

/// Writes a log with one batch for each length: a record of that length, then an empty record.
fn written(lengths: &[usize]) -> (MemoryStorage, Log<MemoryStorage>, Vec<(Place, Record)>) {
    let storage = MemoryStorage::new();
    let (mut log, ..) = Log::open(storage.clone(), options()).unwrap();
    let mut all = Vec::new();
    for (fill, &length) in (1..=u8::MAX).zip(lengths) {
        let body = vec![fill; length];
        let batch = [Append { group: 1, parts: &[&body] }, Append { group: 1, parts: &[] }];
        log.append(&batch).unwrap();
        for (place, append) in log.places_of(&batch).zip(&batch) {
            all.push((place, Record { group: 1, sequence: place.sequence, bytes: append.parts.concat().into() }));
        }
    }
    (storage, log, all)
}

#[test]
fn records_are_read_from_any_place_until_their_segment_is_purged() {
    let (mut storage, mut log, all) = written(&[5, 130_000, 999, 400_001, 70_000, 600_000, 3, 500_000]);
    let last = log.status().last;
    let mut read = |from| {
        let mut found = Vec::new();
        let keep = |place, record| {
            found.push((place, record));
            ControlFlow::<()>::Continue(())
        };
        read_records(&mut storage, from, last, keep).map(|_| found)
    };
    for (position, (place, _)) in all.iter().enumerate() {
        assert!(read(*place).unwrap() == all[position..], "from {place:?}");
    }
    assert!(read(Place { sequence: all[1].0.sequence, ..all[0].0 }).is_err(), "the sequence does not match");
    log.purge(last).unwrap();
    assert!(read(all[0].0).is_err());
}

#[test]
fn a_mark_across_the_end_of_a_piece_still_proves_damage() {
    for length in ((128 << 10) - 160..(128 << 10) - 80).step_by(8) {
        let (storage, _, all) = written(&[length]);
        assert_eq!(Log::open(storage.fork(), options()).unwrap().1.len(), 2);
        storage.edit(FIRST, |bytes| bytes[4096] ^= 1);
        assert!(matches!(Log::open(storage.fork(), options()), Err(OpenError::Damaged { .. })), "{length}");
        assert_eq!(salvage_records(&mut storage.kill()).1, [all[1].1.clone()], "{length}");
    }
}

#[test]
fn a_log_is_salvaged_around_a_loss_of_whole_pieces() {
    let (mut storage, ..) = written(&[100_000; 9]);
    storage.make_unreadable(FIRST, 350_000..750_000);
    let (left, intact) = salvage_records(&mut storage);
    assert_eq!((intact.len(), left.end), (9, KnownEnd::Read));
    left.replace_log(&mut storage, &options(), &[Append { group: 1, parts: &[] }], b"").unwrap();
    assert!(set_aside(&mut storage) == intact);
}

#[test]
fn files_that_are_deleted_or_shortened_do_no_harm_once_they_are_purged() {
    let options = LogOptions { reserve: 1, ..options() };
    let body = vec![7; 600_000];
    let batch = [Append { group: 1, parts: &[&body] }];
    // The purge keeps the first segment for reuse, and removes the sixth. The third file is the reserve for a full
    // disk.
    for name in [FIRST, "00000000000000000006.segment", "18446744073709551615.spare"] {
        for is_deleted in [false, true] {
            let storage = MemoryStorage::new();
            let (mut log, ..) = Log::open(storage.clone(), options.clone()).unwrap();
            for number in 1..=13 {
                let last = log.append(&batch).unwrap();
                if number == 7 {
                    if is_deleted {
                        storage.lose(name);
                    } else {
                        storage.edit(name, |bytes| bytes.truncate(5000));
                    }
                    log.purge(last).unwrap();
                }
            }
            storage.set_capacity(Some(0));
            log.append(&batch).expect("the reserve is whole");
            storage.set_capacity(None);
            assert_eq!(Log::open(storage.kill(), options.clone()).unwrap().1.len(), 8, "{name}");
        }
    }
}
