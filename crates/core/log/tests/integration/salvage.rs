//! Tests of salvage: it finds all intact records, and never claims an end that it did not read. A salvaged log opens
//! again and its records stay, wherever a crash interrupts the salvage.
//!
//! The head of [`conclave_log`] defines the terms salvage, roll, mark and note.

use std::ops::ControlFlow;

use conclave_log::aside::segment_files;
use conclave_log::inspect::{Finding, inspect};
use conclave_log::memory::{MemoryStorage, MisdirectedWrite};
use conclave_log::salvage::KnownEnd;
use conclave_log::{Append, Log, LogOptions, OpenError, Record, RecordKind, Salvage, Sequence};

const GROUP: u32 = 4;

fn options() -> LogOptions {
    LogOptions { segment_size: LogOptions::SEGMENT_SIZE_MIN, salt: 0xc0de, ..LogOptions::default() }
}

fn note(number: u64) -> Vec<u8> {
    [b"note ".as_slice(), &number.to_le_bytes()].concat()
}

/// Returns a closed log, its records and its last note. Each batch has two records, and a note with its number. The
/// oldest segment is purged after batch 60.
fn sample(batches: u64) -> (MemoryStorage, Vec<Record>, Vec<u8>) {
    let storage = MemoryStorage::new();
    let (mut log, ..) = Log::open(storage.clone(), options()).unwrap();
    for number in 0..batches {
        let bodies = [vec![1; usize::try_from(number).unwrap() * 5], vec![2; 500]];
        let parts: Vec<[&[u8]; 1]> = bodies.iter().map(|body| [body.as_slice()]).collect();
        let batch: Vec<Append<'_>> = parts.iter().map(|parts| Append { group: GROUP, parts }).collect();
        log.append_noted(&batch, &note(number)).unwrap();
        if number == 60 {
            log.purge(Sequence(40)).unwrap();
        }
    }
    log.close().unwrap();
    let records = Log::open(storage.fork(), options()).unwrap().1;
    (storage, records, note(batches - 1))
}

fn salvage(storage: &mut MemoryStorage) -> Result<Salvage, OpenError> {
    conclave_log::salvage(storage, drop)
}

/// Salvages the log, and returns the result with the intact records.
pub(crate) fn salvage_records(storage: &mut MemoryStorage) -> (Salvage, Vec<Record>) {
    let mut all = Vec::new();
    (conclave_log::salvage(storage, |record| all.push(record)).unwrap(), all)
}

/// The intact records in the files that are set aside.
pub(crate) fn set_aside(storage: &mut MemoryStorage) -> Vec<Record> {
    let mut all = Vec::new();
    for file in segment_files(storage).unwrap().iter().filter(|file| file.is_aside) {
        let mut keep = |_, record| {
            all.push(record);
            ControlFlow::Continue(())
        };
        file.scan(storage, 0, &mut keep).unwrap();
    }
    all
}

/// Whether all of `some` are among `all`, in the same order.
fn is_part(some: &[Record], all: &[Record]) -> bool {
    let mut rest = all.iter();
    some.iter().all(|found| rest.any(|written| written == found))
}

fn segments(storage: &MemoryStorage) -> Vec<String> {
    storage.names().into_iter().filter(|name| name.ends_with(".segment")).collect()
}

/// The file, the start offset and the end offset of the last data record.
fn last_record(storage: &MemoryStorage) -> (String, usize, usize) {
    let mut last = None;
    inspect(&mut storage.kill(), |finding| {
        if let Finding::Record { file, offset, header, body, .. } = finding
            && header.kind == RecordKind::Data
        {
            let begin = usize::try_from(offset).unwrap();
            last = Some((file.to_owned(), begin, begin + 48 + body.len().next_multiple_of(8)));
        }
    })
    .unwrap();
    last.unwrap()
}

/// Salvages the log, checks the result, and returns how well the end is known. `None` if the log opens.
fn check(damaged: &MemoryStorage, records: &[Record]) -> Option<KnownEnd> {
    let refusal = match Log::open(damaged.kill(), options()) {
        Ok((_, found, _)) => {
            assert!(found == records, "a log that opens holds everything");
            return None;
        }
        Err(OpenError::Failed(failure)) => panic!("{failure}"),
        Err(refusal) => refusal,
    };
    let mut storage = damaged.kill();
    let (left, intact) = salvage_records(&mut storage);
    assert!(is_part(&intact, records), "{refusal}: a record was never written, or is out of order");
    assert!(left.end != KnownEnd::Read || intact.last() == records.last(), "{refusal}: the last record was not read");
    assert!(left.end != KnownEnd::Noted || left.note == note(84), "{refusal}: the note is not the last one");
    let end = left.end;

    let continued: [&[u8]; 1] = [b"continued"];
    let append = [Append { group: GROUP, parts: &continued }];
    left.replace_log(&mut storage, &options(), &append, b"after").unwrap();
    let kept = set_aside(&mut storage);
    assert!(is_part(&intact, &kept) && is_part(&kept, records), "{refusal}: other records are set aside");
    let (mut log, found, _) = Log::open(storage, options()).unwrap();
    assert!(found.len() == 1 && found[0].bytes == b"continued"[..], "{refusal}");
    log.append(&append).unwrap();
    Some(end)
}

#[test]
fn one_changed_byte_loses_only_its_record() {
    let (storage, records, _) = sample(85);
    let (last_file, begin, end) = last_record(&storage);
    let mut read = 0;
    let mut noted = 0;
    for file in segments(&storage) {
        let length = storage.content(&file).unwrap().len();
        for place in (0..length).step_by(5).chain(begin..end) {
            let damaged = storage.fork();
            damaged.edit(&file, |bytes| bytes[place] ^= 1 << (place % 8));
            match check(&damaged, &records) {
                None => {}
                Some(KnownEnd::Read) => read += 1,
                Some(KnownEnd::Noted) => {
                    assert!(file == last_file && (begin..end).contains(&place), "byte {place} of {file}");
                    noted += 1;
                }
                Some(KnownEnd::Unknown) => panic!("byte {place} of {file}: one changed byte must not hide the end"),
            }
        }
    }
    assert!(read > 5000 && noted >= end - begin, "{read} {noted}");
}

#[test]
fn the_end_is_known_unless_it_is_in_the_unreadable_block() {
    let (storage, records, _) = sample(85);
    let (last_file, begin, end) = last_record(&storage);
    let mut read = 0;
    for file in segments(&storage) {
        let length = storage.content(&file).unwrap().len();
        for block in (0..length).step_by(4096) {
            let damaged = storage.fork();
            damaged.make_unreadable(&file, block..block + 1);
            let near_the_end = file == last_file && (begin / 4096..=(end + 64) / 4096).contains(&(block / 4096));
            match check(&damaged, &records) {
                None => {}
                Some(KnownEnd::Read) => read += 1,
                Some(KnownEnd::Noted) => assert!(near_the_end, "byte {block} of {file}"),
                Some(KnownEnd::Unknown) => assert!(near_the_end || block == 0, "byte {block} of {file}"),
            }
        }
    }
    assert!(read > 5, "{read}");
}

#[test]
fn of_a_shortened_log_the_end_is_unknown_unless_the_mark_is_there() {
    let (storage, records, _) = sample(85);
    let files = segments(&storage);
    let (last_file, _, end) = last_record(&storage);
    for file in &files {
        let length = storage.content(file).unwrap().len();
        for place in (0..length).step_by(7) {
            let damaged = storage.fork();
            damaged.edit(file, |bytes| bytes.truncate(place));
            let known = check(&damaged, &records).expect("a shortened file is refused");
            let mark_end = end + 48;
            match known {
                KnownEnd::Read => assert!(*file != last_file || place >= mark_end, "byte {place} of {file}"),
                KnownEnd::Unknown => assert!(*file == last_file && place < mark_end, "byte {place} of {file}"),
                KnownEnd::Noted => panic!("truncation cannot lose a record but keep the note after it"),
            }
        }
        let lost = storage.fork();
        lost.lose(file);
        let known = check(&lost, &records).expect("a lost file is detected");
        assert_eq!(known == KnownEnd::Unknown, *file == last_file);
    }
}

#[test]
fn salvaging_may_be_interrupted_anywhere() {
    let (storage, records, _) = sample(85);
    let file = &segments(&storage)[1];
    storage.edit(file, |bytes| bytes[6000] ^= 1);
    let (_, intact) = salvage_records(&mut storage.fork());
    assert_eq!(intact.len(), records.len() - 1);
    let continued: [&[u8]; 1] = [b"continued"];
    let append = [Append { group: GROUP, parts: &continued }];
    let mut finished = false;
    for operations in 0..40 {
        for seed in 0..10 {
            let mut interrupted = storage.fork();
            interrupted.halt_after(operations);
            let left = salvage(&mut interrupted).unwrap();
            finished = left.replace_log(&mut interrupted, &options(), &append, b"after").is_ok();
            let mut after = interrupted.crash(seed);
            if let Err(refusal) = Log::open(after.kill(), options()) {
                assert!(matches!(refusal, OpenError::Damaged { .. } | OpenError::MissingSegment { .. }), "{refusal}");
                after = after.kill();
                let left = salvage(&mut after).unwrap();
                assert_eq!(left.end, KnownEnd::Read, "an interrupted salvage keeps the records after the damage");
                left.replace_log(&mut after, &options(), &append, b"after").unwrap();
            }
            let (_, found, _) = Log::open(after.kill(), options()).unwrap();
            assert!(found.len() == 1 && found[0].bytes == b"continued"[..], "after {operations}");
            assert!(set_aside(&mut after.kill()) == intact, "after {operations}");
        }
    }
    assert!(finished, "the last attempts were not interrupted");
}

#[test]
fn the_end_of_a_damaged_log_is_known_wherever_the_process_died() {
    let (sound, ..) = sample(85);
    let mut rolled = 0;
    for operations in 0..90 {
        let storage = sound.fork().kill();
        let (mut log, mut records, _) = Log::open(storage.clone(), options()).unwrap();
        let generation = log.status().generation;
        storage.halt_after(operations);
        for number in 85_u64.. {
            let body = vec![3; 700];
            let Ok(sequence) = log.append_noted(&[Append { group: GROUP, parts: &[&body] }], &note(number)) else {
                break;
            };
            records.push(Record { group: GROUP, sequence, bytes: body.into() });
        }
        rolled += u64::from(log.status().generation > generation);
        let damaged = storage.kill();
        let oldest = &segments(&damaged)[0];
        damaged.edit(oldest, |bytes| bytes[6000] ^= 1);
        let (left, intact) = salvage_records(&mut damaged.kill());
        assert_eq!(left.end, KnownEnd::Read, "after {operations} operations: {:?}", segments(&damaged));
        let last = intact.last().unwrap().sequence;
        assert!(last >= records.last().unwrap().sequence, "after {operations} operations");
    }
    assert!(rolled > 0, "the test must cover a roll");
}

#[test]
fn a_lost_segment_after_a_damaged_one_makes_the_end_unknown() {
    let (storage, ..) = sample(85);
    let files = segments(&storage);
    let [.., damaged, lost] = &files[..] else { panic!("a log of several segments: {files:?}") };
    storage.edit(damaged, |bytes| bytes[6000] ^= 1);
    assert_eq!(salvage(&mut storage.kill()).unwrap().end, KnownEnd::Read);
    storage.lose(lost);
    assert_eq!(salvage(&mut storage.kill()).unwrap().end, KnownEnd::Unknown);
}

/// Recovery bypasses the page cache only for the two newest segments.
#[test]
fn a_salvage_finds_damage_that_the_page_cache_hid_from_recovery() {
    let (storage, records, _) = sample(170);
    let files = segments(&storage);
    let [.., oldest, older, _newest] = &files[..] else { panic!("a log of three segments: {files:?}") };
    for file in [oldest, older] {
        assert!(storage.rot(file, 6000, 1));
    }
    let refusal = Log::open(storage.fork(), options()).err();
    assert!(matches!(&refusal, Some(OpenError::Damaged { file, .. }) if file == older), "{refusal:?}");
    assert_eq!(check(&storage, &records), Some(KnownEnd::Read));
}

#[test]
fn a_stale_mark_from_a_lost_write_hides_no_later_record() {
    let (storage, ..) = sample(5);
    let stray = MisdirectedWrite { suffix: ".segment", from: 4096, lands: None, late: true, seed: 2 };
    let (mut log, ..) = Log::open(storage.kill(), options()).unwrap();
    storage.misdirect_next(stray);
    for number in 5..8 {
        let body: &[u8] = &[3; 100];
        log.append_noted(&[Append { group: GROUP, parts: &[body] }], &note(number)).unwrap();
    }
    assert_eq!(storage.corrupted_files().len(), 1, "one of the batches was never written");
    let mut damaged = storage.kill();
    let refusal = Log::open(damaged.clone(), options()).err();
    assert!(matches!(refusal, Some(OpenError::Damaged { .. })), "{refusal:?}");
    let (left, intact) = salvage_records(&mut damaged);
    assert_eq!((intact.len(), left.end), (12, KnownEnd::Read));
}

#[test]
fn salvaging_may_be_interrupted_anywhere_though_the_newest_segment_is_unused() {
    let (sound, ..) = sample(85);
    let continued: [&[u8]; 1] = [b"continued"];
    let append = [Append { group: GROUP, parts: &continued }];
    let mut again = 0;
    for died_after in 0..12 {
        let storage = sound.fork().kill();
        let (mut log, ..) = Log::open(storage.clone(), options()).unwrap();
        storage.halt_after(died_after);
        while log.append_noted(&[Append { group: GROUP, parts: &[&[3; 700]] }], b"before").is_ok() {}
        let damaged = storage.kill();
        let file = &segments(&damaged)[1];
        damaged.edit(file, |bytes| bytes[6000] ^= 1);
        for operations in 0..30 {
            let mut interrupted = damaged.fork();
            interrupted.halt_after(operations);
            let left = salvage(&mut interrupted).unwrap();
            let done = left.replace_log(&mut interrupted, &options(), &append, b"after").is_ok();
            let mut after = interrupted.crash(operations);
            if Log::open(after.kill(), options()).is_err() {
                assert!(!done);
                after = after.kill();
                let left = salvage(&mut after).unwrap();
                assert_eq!(left.end, KnownEnd::Read, "{died_after}, {operations}: {:?}", segments(&after));
                left.replace_log(&mut after, &options(), &append, b"after").unwrap();
                again += 1;
            }
            Log::open(after.kill(), options()).unwrap();
        }
    }
    assert!(again > 50, "{again} were interrupted in the middle");
}

#[test]
fn a_lost_header_costs_no_record_even_of_the_only_segment() {
    for batches in [3, 70] {
        let (storage, records, note) = sample(batches);
        for file in segments(&storage) {
            let mut damaged = storage.fork();
            damaged.edit(&file, |bytes| bytes[..4096].fill(0));
            let (left, found) = salvage_records(&mut damaged);
            assert!(records.iter().all(|record| found.contains(record)), "{file}");
            assert_eq!((left.end, &left.note[..]), (KnownEnd::Read, &note[..]), "{file}");
        }
    }
}
