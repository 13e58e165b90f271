//! Corruption tests: change every byte, truncate at every offset, and delete every file of a small log. Opening must
//! return the right records or name the damage. It must never panic or silently drop acknowledged records.
//!
//! The head of [`conclave_log`] defines the terms chain, mark, salt and spare. A record header and a mark have 48 bytes
//! each. `fork` copies a storage. `kill` simulates a process restart, and returns a new handle to the same files.

use conclave_log::inspect::{EndKind, Finding, inspect};
use conclave_log::memory::MemoryStorage;
use conclave_log::{Append, Fault, Log, LogOptions, OpenError, Operation, Record, RecordKind, Sequence};
use proptest::prelude::*;

fn options() -> LogOptions {
    LogOptions { segment_size: LogOptions::SEGMENT_SIZE_MIN, salt: 0xc0de, must_exist: true, ..LogOptions::default() }
}

fn open(storage: &MemoryStorage) -> Result<Vec<Record>, OpenError> {
    Log::open(storage.kill(), options()).map(|(_, records, _)| records)
}

/// Returns a closed log and its records. The log has two full segments, a partly filled recycled one, and a spare.
/// Each batch has three records.
fn small_log() -> (MemoryStorage, Vec<Record>) {
    log_of(1)
}

fn log_of(first_byte: u8) -> (MemoryStorage, Vec<Record>) {
    let storage = MemoryStorage::new();
    let options = LogOptions { must_exist: false, ..options() };
    let (mut log, ..) = Log::open(storage.clone(), options).unwrap();
    for number in 0..42_usize {
        let bodies = [vec![first_byte; number * 7], vec![2; 300 + number], vec![3; 700]];
        let parts: Vec<[&[u8]; 1]> = bodies.iter().map(|body| [body.as_slice()]).collect();
        let batch: Vec<Append<'_>> = parts.iter().map(|parts| Append { group: 4, parts }).collect();
        log.append(&batch).unwrap();
        if number == 33 {
            log.purge(Sequence(62)).unwrap();
        }
    }
    log.close().unwrap();
    let records = open(&storage.fork()).unwrap();
    assert_eq!(storage.names().len(), 4, "{:?}", storage.names());
    (storage, records)
}

fn segments(storage: &MemoryStorage) -> Vec<String> {
    storage.names().into_iter().filter(|name| name.ends_with(".segment")).collect()
}

/// Where a record of the chain begins and ends.
struct Extent {
    file: String,
    begin: usize,
    end: usize,
    sequence: u64,
}

fn extents(storage: &MemoryStorage) -> Vec<Extent> {
    let mut extents = Vec::new();
    let summary = inspect(&mut storage.kill(), |finding| {
        if let Finding::Record { file, offset, header, body, .. } = finding {
            let begin = usize::try_from(offset).unwrap();
            let end = begin + 48 + body.len().next_multiple_of(8);
            extents.push(Extent { file: file.to_owned(), begin, end, sequence: header.sequence });
        }
    });
    assert!(summary.unwrap().refusal.is_none());
    extents
}

/// Opens a damaged log; a refusal must leave the folder as it is, and the inspector must come to the same verdict.
fn check(damaged: &MemoryStorage) -> Result<Vec<Record>, OpenError> {
    let before: Vec<_> = damaged.names().into_iter().map(|name| damaged.content(&name)).collect();
    let inspected = inspect(&mut damaged.kill(), |_| {}).unwrap().refusal.map(|refusal| refusal.to_string());
    let result = open(damaged);
    let refusal = result.as_ref().err().map(ToString::to_string);
    assert_eq!(inspected, refusal, "the inspector and the log disagree");
    if refusal.is_some() {
        let after: Vec<_> = damaged.names().into_iter().map(|name| damaged.content(&name)).collect();
        assert!(before == after, "a refused folder was changed");
    }
    result
}

#[test]
fn every_changed_byte_is_harmless_or_found() {
    let (storage, records) = small_log();
    let extents = extents(&storage);
    let mut refusals = 0;
    for file in segments(&storage) {
        let length = storage.content(&file).unwrap().len();
        for byte_offset in 0..length {
            let damaged = storage.fork();
            damaged.edit(&file, |bytes| bytes[byte_offset] ^= 1 << (byte_offset % 8));
            let hit = extents.iter().find(|e| e.file == file && (e.begin..e.end).contains(&byte_offset));
            match (check(&damaged), hit) {
                (Ok(found), None) => assert!(found == records, "byte {byte_offset} of {file} changed the records"),
                (Ok(_), Some(hit)) => panic!("byte {byte_offset} of {file} is in record {}, not found", hit.sequence),
                (Err(OpenError::Damaged { file: at, offset, sequence, .. }), Some(hit)) => {
                    assert_eq!((at, offset, sequence), (file.clone(), hit.begin as u64, Some(Sequence(hit.sequence))));
                    refusals += 1;
                }
                (Err(error), None) => {
                    panic!("byte {byte_offset} of {file} is outside all records, but opening failed: {error}")
                }
                (Err(error), Some(_)) => panic!("byte {byte_offset} of {file}: {error}"),
            }
        }
    }
    assert!(refusals > 30_000, "{refusals}");
}

/// The smallest unit that disks and the page cache read, in bytes.
const BLOCK: usize = 4096;

#[test]
fn an_unreadable_block_is_reported_with_its_offset_unless_it_is_unused() {
    let (storage, records) = small_log();
    let extents = extents(&storage);
    let files = segments(&storage);
    let mut refusals = 0;
    for file in &files {
        let length = storage.content(file).unwrap().len();
        for block in (0..length).step_by(BLOCK) {
            let damaged = storage.fork();
            damaged.make_unreadable(file, block..block + 1);
            let hit = extents.iter().find(|e| e.file == *file && e.end > block && e.begin < block + BLOCK);
            // Only a readable mark proves that no record follows the last one.
            let end = extents.iter().rfind(|e| e.file == *file).map_or(BLOCK, |last| last.end);
            let holds_mark = Some(file) == files.last() && (block..block + BLOCK).contains(&end);
            match check(&damaged) {
                Ok(found) => {
                    assert!(
                        hit.is_none() && block > 0 && !holds_mark,
                        "byte {block} of {file} is lost, but the log opened"
                    );
                    assert!(found == records);
                    let written_over = damaged.unreadable().is_empty();
                    assert_eq!(
                        written_over,
                        Some(file) == files.last(),
                        "recovery overwrites bad blocks only in the active segment"
                    );
                }
                Err(OpenError::Damaged { file: at, offset, fault: Fault::Lost { from }, .. }) => {
                    let begin = if block == 0 { 0 } else { hit.map_or(end, |hit| hit.begin) };
                    assert_eq!((&at, offset, from), (file, begin as u64, block.max(begin) as u64));
                    refusals += 1;
                }
                Err(error) => panic!("byte {block} of {file}: {error}"),
            }
        }
    }
    assert!(refusals > 6, "{refusals}");
}

#[test]
fn total_and_transient_read_failures_are_not_corruption() {
    let (storage, records) = small_log();
    for file in segments(&storage) {
        let damaged = storage.fork();
        let length = damaged.content(&file).unwrap().len();
        damaged.make_unreadable(&file, 0..length);
        assert!(matches!(open(&damaged), Err(OpenError::Failed(_))), "{file}");
        damaged.make_readable(false);
        assert!(open(&damaged).unwrap() == records);
    }
    let started = storage.kill();
    started.fail_next(Operation::Read, std::io::ErrorKind::Other);
    assert!(Log::open(started, options()).unwrap().1 == records);
}

/// The mark after the last batch is not synced. Without it, damage to that batch looks like a torn write; damage to
/// any other is found all the same.
#[test]
fn without_the_mark_only_the_last_batch_can_be_taken_for_torn() {
    let (storage, records) = small_log();
    let last_file = segments(&storage).pop().unwrap();
    let end = extents(&storage).last().unwrap().end;
    storage.edit(&last_file, |bytes| bytes[end..end + 48].fill(0));
    let (acknowledged_before, _) = records.split_at(records.len() - 3);
    let last_batch = extents(&storage).into_iter().rev().nth(2).unwrap().begin;
    let mut cut = 0;
    for byte_offset in 4096..end {
        let damaged = storage.fork();
        damaged.edit(&last_file, |bytes| bytes[byte_offset] ^= 0x40);
        match check(&damaged) {
            Err(_) => assert!(byte_offset < last_batch),
            Ok(found) => {
                assert!(byte_offset >= last_batch && found.len() < records.len());
                assert!(found.starts_with(acknowledged_before));
                assert!(records.starts_with(&found));
                cut += 1;
            }
        }
    }
    assert_eq!(cut, end - last_batch);
}

#[test]
fn every_shortened_and_every_lost_file_is_found() {
    let (storage, _) = small_log();
    for file in segments(&storage) {
        let length = storage.content(&file).unwrap().len();
        for byte_offset in 0..length {
            let damaged = storage.fork();
            damaged.edit(&file, |bytes| bytes.truncate(byte_offset));
            let refusal = check(&damaged).unwrap_err();
            assert!(refusal.to_string().contains(&file), "{refusal}");
        }
        let damaged = storage.fork();
        damaged.lose(&file);
        let refusal = check(&damaged).unwrap_err();
        assert!(matches!(&refusal, OpenError::MissingSegment { file: missing } if *missing == file), "{refusal}");
    }
    for file in segments(&storage) {
        storage.lose(&file);
    }
    assert!(matches!(check(&storage), Err(OpenError::Lost)));
}

#[test]
fn exchanged_and_copied_segments_are_found() {
    let (storage, _) = small_log();
    let files = segments(&storage);
    for one in &files {
        for other in files.iter().filter(|other| *other != one) {
            let damaged = storage.fork();
            let content = damaged.content(other).unwrap();
            damaged.edit(one, |bytes| *bytes = content);
            assert!(matches!(check(&damaged), Err(OpenError::Damaged { offset: 0, .. })));
        }
    }
    // Replace a segment with the intact segment of the same name from another log.
    let (other, _) = log_of(9);
    for file in &files[1..] {
        let damaged = storage.fork();
        damaged.edit(file, |bytes| *bytes = other.content(file).unwrap());
        let refusal = check(&damaged).unwrap_err();
        assert!(matches!(refusal, OpenError::Damaged { fault: Fault::Unlinked, .. }), "{refusal}");
    }
}

#[test]
fn bytes_that_a_client_stored_never_pass_for_records() {
    // A client stores the bytes of a similar log as a value, with a right or a wrong guess of the salt. The write of
    // that value is then torn.
    let (known, _) = small_log();
    let file = segments(&known).pop().unwrap();
    let value = known.content(&file).unwrap()[4096..12_000].to_vec();
    for salt in [0xc0de, 0xbeef] {
        let storage = MemoryStorage::new();
        let fresh = LogOptions { salt, must_exist: false, ..options() };
        let (mut log, ..) = Log::open(storage.clone(), fresh).unwrap();
        while log.status().generation < 5 {
            log.append(&[Append { group: 1, parts: &[&[0; 4000]] }]).unwrap();
        }
        let before = usize::try_from(log.status().position).unwrap();
        log.append(&[Append { group: 1, parts: &[&value[..6000]] }]).unwrap();
        let last = segments(&storage).pop().unwrap();
        assert_eq!(last, file, "the same generation, as a forger would choose it");
        // A power loss keeps only the record's body. Its header and the mark are lost.
        storage.edit(&last, |bytes| {
            bytes[before..before + 48].fill(0xee);
            bytes[before + 48 + 6000..].fill(0);
        });
        let forged = open(&storage);
        assert_eq!(forged.is_err(), salt == 0xc0de, "a value passes for records only with the right salt");
    }
}

#[test]
fn the_inspector_shows_everything_there_is() {
    let (storage, records) = small_log();
    storage.edit("notes.txt", |bytes| bytes.push(1));
    let mut data = 0;
    let mut own = Vec::new();
    let mut ends = Vec::new();
    let mut spares = 0;
    let mut others = 0;
    let summary = inspect(&mut storage.kill(), |finding| match finding {
        Finding::Record { header, .. } if header.kind == RecordKind::Data => data += 1,
        Finding::Record { header, .. } => own.push(header.kind),
        Finding::End { end, .. } => ends.push(end.kind),
        Finding::Spare { .. } => spares += 1,
        Finding::Other { file } => {
            assert_eq!(file, "notes.txt");
            others += 1;
        }
        Finding::Segment { header, .. } => assert_eq!(header.salt, 0xc0de),
        Finding::Unreadable { file, .. } | Finding::Aside { file } => panic!("{file} is not damaged"),
    })
    .unwrap();
    assert_eq!((data, summary.records), (records.len(), records.len()));
    assert_eq!(summary.bytes, records.iter().map(|record| record.bytes.len() as u64).sum::<u64>());
    assert_eq!(ends, [EndKind::Sealed, EndKind::Sealed, EndKind::Marked]);
    assert!(own.iter().all(|kind| matches!(kind, RecordKind::Seal | RecordKind::Purge)), "{own:?}");
    assert_eq!((spares, others), (1, 1));
}

fn garbage() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 1..40)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, failure_persistence: None, ..ProptestConfig::default() })]

    /// With any file content, opening does not panic, and returns only records that were appended.
    #[test]
    fn opening_arbitrarily_damaged_files_never_panics(
        edits in proptest::collection::vec((0_usize..4, 0_usize..16_384, garbage()), 1..6),
        copies in proptest::collection::vec((0_usize..4, 0_usize..32, 0_usize..32), 0..3),
    ) {
        let (storage, records) = small_log();
        let names = storage.names();
        for (file, byte_offset, garbage) in edits {
            storage.edit(&names[file], |bytes| {
                for (byte, new) in bytes[byte_offset..].iter_mut().zip(garbage) {
                    *byte = new;
                }
            });
        }
        // A misdirected write: a sector that belongs elsewhere.
        for (file, from, to) in copies {
            storage.edit(&names[file], |bytes| bytes.copy_within(from * 512..(from + 1) * 512, to * 512));
        }
        if let Ok(found) = check(&storage) {
            prop_assert!(records.starts_with(&found), "found a record that was never written");
            prop_assert!(found.len() + 3 >= records.len(), "more than the last batch was cut");
        }
    }
}
