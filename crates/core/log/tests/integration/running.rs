//! Tests of normal operation: append, roll, purge and restart, and failures of the storage.
//!
//! The head of [`conclave_log`] defines the terms roll, purge, spare, mark and note.

use std::io::ErrorKind;

use conclave_log::memory::MemoryStorage;
use conclave_log::{Append, AppendError, Log, LogOptions, OpenError, Operation, Record, RecoveryReport, Sequence};

fn options() -> LogOptions {
    LogOptions { segment_size: LogOptions::SEGMENT_SIZE_MIN, salt: 7, ..LogOptions::default() }
}

fn open(storage: &MemoryStorage) -> (Log<MemoryStorage>, Vec<Record>, RecoveryReport) {
    Log::open(storage.clone(), options()).unwrap()
}

fn append(log: &mut Log<MemoryStorage>, bytes: &[u8]) -> Result<Sequence, AppendError> {
    log.append(&[Append { group: 3, parts: &[bytes] }])
}

#[test]
fn appended_records_survive_a_restart() {
    let storage = MemoryStorage::new();
    let (mut log, records, report) = open(&storage);
    assert!(records.is_empty() && report.created);
    let batch = [Append { group: 1, parts: &[b"one", b" ", b"record"] }, Append { group: 2, parts: &[] }];
    assert_eq!(log.append(&batch).unwrap(), Sequence(2));
    assert_eq!(append(&mut log, b"another").unwrap(), Sequence(3));
    assert_eq!(log.append(&[]).unwrap(), Sequence(3), "an empty batch is done at once");

    let (_, records, report) = open(&storage.crash(1));
    let found: Vec<_> = records.iter().map(|r| (r.group, r.sequence.0, r.bytes.to_vec())).collect();
    assert_eq!(found, [(1, 1, b"one record".to_vec()), (2, 2, vec![]), (3, 3, b"another".to_vec())]);
    assert!(!report.created && report.cut.is_none());
    assert_eq!(report.last, Sequence(3));
}

#[test]
fn full_segments_are_followed_by_others_and_purged_ones_are_used_again() {
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    let mut last = Sequence(0);
    for _ in 0..100 {
        last = append(&mut log, &[7; 1000]).unwrap();
    }
    let before = log.status();
    assert!(before.segments > 5 && before.spares == 0, "{before:?}");
    log.purge(last).unwrap();
    let after = log.status();
    assert_eq!((after.segments, after.spares), (1, 4), "{after:?}");
    for _ in 0..30 {
        append(&mut log, &[8; 1000]).unwrap();
    }
    assert!(log.status().spares < 4);
    assert!(storage.names().len() <= 6, "{:?}", storage.names());

    let (log, records, _) = open(&storage.crash(2));
    assert!(records.iter().filter(|record| record.bytes[0] == 8).count() == 30);
    assert_eq!(log.status().first, after.first);
}

/// A partial write of a page makes the kernel read the page first, which would delay the batch or its mark.
#[test]
fn nothing_of_a_purged_segment_is_left_in_a_page_that_is_written_to() {
    const PAGE: u64 = 4096;
    /// The longest mark: a header and a note.
    const MARK: u64 = 48 + 64;
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    let old = [7; 1000];
    let holds_old = |bytes: &[u8]| bytes.windows(50).any(|window| window == &old[..50]);
    let last = (0..100).map(|_| append(&mut log, &old).unwrap()).last().unwrap();
    log.purge(last).unwrap();
    let full = log.status().generation;
    let mut used_before = false;
    while log.status().generation <= full + 1 {
        append(&mut log, &[8; 120]).unwrap();
        let status = log.status();
        if status.generation > full {
            let segment = storage.content(&format!("{:020}.segment", status.generation)).unwrap();
            let touched = (status.position + MARK).next_multiple_of(PAGE).min(status.segment_size);
            let (written, remainder) = segment.split_at(usize::try_from(touched).unwrap());
            assert!(!holds_old(written), "at {}", status.position);
            used_before |= holds_old(remainder);
        }
    }
    assert!(used_before, "the test must reach a recycled segment");
}

#[test]
fn a_purge_keeps_all_records_from_its_bound_on() {
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    let sequences: Vec<Sequence> = (0..60).map(|_| append(&mut log, &[1; 1000]).unwrap()).collect();
    for (position, &bound) in sequences.iter().enumerate() {
        log.purge(bound).unwrap();
        let (_, records, _) = open(&storage.fork());
        let kept: Vec<Sequence> = records.iter().map(|record| record.sequence).collect();
        assert!(kept.ends_with(&sequences[position..]), "purged before {bound}, kept {kept:?}");
    }
    assert_eq!(log.status().segments, 1);
}

#[test]
fn a_purge_is_durable_when_it_returns() {
    for seed in 0..50 {
        let storage = MemoryStorage::new();
        let (mut log, ..) = open(&storage);
        for _ in 0..40 {
            append(&mut log, &[1; 1000]).unwrap();
        }
        log.purge(Sequence(30)).unwrap();
        let names = storage.names();
        assert!(names.iter().any(|name| name.ends_with(".spare")));
        assert_eq!(storage.crash(seed).names(), names);
    }
}

#[test]
fn purges_find_space_in_a_full_segment_again_and_again() {
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    while log.status().segments < 5 {
        append(&mut log, &[1; 600]).unwrap();
    }
    let status = log.status();
    // Fill the segment up to its 104 reserved bytes. The record's header takes 48 bytes.
    let rest = usize::try_from(status.segment_size - status.position).unwrap() - 104 - 48;
    append(&mut log, &vec![2; rest]).unwrap();
    assert_eq!(log.status().generation, status.generation);
    for bound in [20, 40, 60] {
        let before = log.status().segments;
        log.purge(Sequence(bound)).unwrap();
        assert!(log.status().segments <= before, "purged nothing before {bound}");
        open(&storage.fork());
    }
    assert_eq!(log.status().generation, status.generation + 1);
}

#[test]
fn a_batch_longer_than_a_segment_is_written_in_pieces() {
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    let bodies: Vec<Vec<u8>> = (0..50_u8).map(|byte| vec![byte; 900]).collect();
    let parts: Vec<[&[u8]; 1]> = bodies.iter().map(|body| [body.as_slice()]).collect();
    let batch: Vec<Append<'_>> = parts.iter().map(|parts| Append { group: 1, parts }).collect();
    let last = log.append(&batch).unwrap();
    let (_, records, report) = open(&storage.crash(3));
    assert_eq!(records.iter().map(|record| record.bytes.to_vec()).collect::<Vec<_>>(), bodies);
    assert_eq!(report.last, last);
    assert!(report.segments >= 4);
}

#[test]
fn the_longest_record_fits_and_the_error_for_a_longer_one_names_the_limit() {
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    let limit = usize::try_from(options().record_max()).unwrap();
    append(&mut log, b"small").unwrap();
    append(&mut log, &vec![5; limit]).unwrap();
    let body = vec![6; limit + 1];
    let batch = [Append { group: 0, parts: &[b"fine"] }, Append { group: 0, parts: &[&body] }];
    let error = log.append(&batch).unwrap_err();
    assert_eq!(
        error.to_string(),
        "record 1 of the batch is too large: 12137 bytes, the limit is 12136 (segment_size = 16384)"
    );
    append(&mut log, b"still alive").unwrap();
    let (_, records, _) = open(&storage.crash(4));
    assert_eq!(records.iter().map(|record| record.bytes.len()).collect::<Vec<_>>(), [5, limit, 11]);
}

#[test]
fn the_segment_size_has_a_range_and_may_change_at_a_restart() {
    for bad in [0, 4096, 16 << 10 | 1, 2 << 30] {
        let options = LogOptions { segment_size: bad, ..options() };
        let refused = Log::open(MemoryStorage::new(), options).err().unwrap();
        assert!(matches!(refused, OpenError::SegmentSize { value, .. } if value == bad));
    }
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    append(&mut log, b"in a small segment").unwrap();
    let larger = LogOptions { segment_size: 64 << 10, ..options() };
    let (mut log, ..) = Log::open(storage.kill(), larger).unwrap();
    append(&mut log, &[1; 40_000]).unwrap();
    assert_eq!(log.status().segment_size, 64 << 10);
    let (mut log, records, _) = open(&storage.kill());
    assert_eq!(records.len(), 2);
    append(&mut log, b"back in a small one").unwrap();
    log.purge(Sequence(u64::MAX)).unwrap();
}

#[test]
fn every_call_after_a_failure_returns_that_failure() {
    let changing = [Operation::Write, Operation::Sync];
    for operation in changing {
        let storage = MemoryStorage::new();
        let (mut log, ..) = open(&storage);
        append(&mut log, b"acknowledged").unwrap();
        storage.fail_next(operation, ErrorKind::Other);
        let first = append(&mut log, b"never acknowledged").unwrap_err();
        assert!(matches!(&first, AppendError::Failed(failure) if failure.operation == operation));
        for _ in 0..3 {
            assert_eq!(append(&mut log, b"more").unwrap_err().to_string(), first.to_string());
            assert_eq!(log.purge(Sequence(1)).unwrap_err().to_string(), first.to_string());
        }
        assert!(log.status().failure.is_some());
        // The record whose sync failed is in the page cache, but not on the device. Recovery must not treat it as
        // durable.
        let (_, records, _) = open(&storage.kill());
        assert_eq!(records.len(), 1, "after a failed {operation:?}");
    }
}

#[test]
fn a_full_disk_is_no_failure_and_a_purge_helps() {
    let storage = MemoryStorage::new();
    let (mut log, ..) = open(&storage);
    storage.set_capacity(Some(3 * options().segment_size));
    let mut appended = 0;
    let full = loop {
        match append(&mut log, &[1; 700]) {
            Ok(_) => appended += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(full, AppendError::Full { appended: 0, .. }), "{full:?}");
    assert!(appended > 40 && log.status().failure.is_none());
    assert_eq!(storage.names().len(), 3, "the unfinished segment was removed: {:?}", storage.names());
    let (_, records, _) = open(&storage.fork());
    assert_eq!(records.len(), appended);

    log.purge(Sequence(20)).unwrap();
    append(&mut log, b"there is space again").unwrap();
    let (_, records, _) = open(&storage.crash(5));
    assert_eq!(records.last().unwrap().bytes, b"there is space again".as_slice());
}

#[test]
fn a_log_that_must_exist_is_not_made_anew() {
    let must_exist = LogOptions { must_exist: true, ..options() };
    let lost = Log::open(MemoryStorage::new(), must_exist.clone()).err().unwrap();
    assert!(matches!(lost, OpenError::Lost));
    let storage = MemoryStorage::new();
    open(&storage);
    assert!(Log::open(storage.kill(), must_exist).is_ok());
}

#[test]
fn files_that_are_not_the_logs_are_left_alone_or_refused() {
    let storage = MemoryStorage::new();
    storage.edit("identity", |bytes| bytes.extend(b"not the log's business"));
    let (_, _, report) = open(&storage);
    assert_eq!(report.ignored, ["identity"]);

    storage.edit("00000000000000000002.segment", |bytes| bytes.resize(20_000, b'x'));
    let refused = Log::open(storage.kill(), options()).err().unwrap();
    assert!(matches!(refused, OpenError::NotOurs { file } if file == "00000000000000000002.segment"));
    storage.lose("00000000000000000002.segment");
    storage.edit("00000000000000000001.segment", |bytes| {
        for copy in [0, 2048] {
            bytes[copy + 8] = 9;
        }
    });
    let refused = Log::open(storage.kill(), options()).err().unwrap();
    assert_eq!(
        refused.to_string(),
        "unsupported format 9 of 00000000000000000001.segment (supported: 1): start the version that wrote it"
    );
}

/// The number of writes of zeros after the first record of a new log, if that record has this many bytes.
fn writes_of_zeros(bytes: usize) -> u64 {
    let is_enough = |writes: &u64| {
        let storage = MemoryStorage::new();
        let (mut log, ..) = Log::open(storage.clone(), LogOptions { segment_size: 2 << 20, ..options() }).unwrap();
        // The batch, its sync and its mark take one operation each.
        storage.halt_after(3 + writes);
        append(&mut log, &vec![7; bytes]).is_ok()
    };
    (0..100).find(is_enough).unwrap()
}

#[test]
fn the_zeros_after_a_small_batch_are_written_in_pieces() {
    assert_eq!(writes_of_zeros(10_000), 17, "an unaligned MiB touches 17 pieces of 64 KiB");
}

#[test]
fn no_zeros_are_written_ahead_of_a_large_batch() {
    assert_eq!(writes_of_zeros(200_000), 0);
}
