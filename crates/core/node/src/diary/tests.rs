//! Tests of the diary's files.

use std::sync::mpsc::channel;

use log::Operation;
use log::memory::MemoryStorage;

use super::*;
use member::{DiaryKind, Facts};

fn entry(number: u64) -> DiaryEntry {
    DiaryEntry {
        unix_milliseconds: number,
        member: "m1".into(),
        term: 5,
        kind: DiaryKind::PreVoteFailed,
        text: format!("entry {number} with a quote \" and a line\nbreak"),
        facts: Facts { yes: vec!["m1".into()], ..Facts::default() },
    }
}

fn write(files: &mut Files<MemoryStorage>, number: u64) {
    files.write(&encode(&entry(number)).expect("the entry fits a line")).expect("writes");
}

fn numbers(storage: &mut MemoryStorage) -> (Vec<u64>, u64) {
    let diary = read(storage).expect("reads");
    (diary.entries.iter().map(|entry| entry.unix_milliseconds).collect(), diary.damaged)
}

#[test]
fn entries_survive_a_restart() {
    let storage = MemoryStorage::new();
    let mut files = Files::new(storage.kill());
    write(&mut files, 1);
    let mut files = Files::new(storage.kill());
    write(&mut files, 2);
    let diary = read(&mut files.storage).expect("reads");
    assert_eq!(diary, Diary { entries: vec![entry(1), entry(2)], damaged: 0 });
}

#[test]
fn each_kind_round_trips_and_an_unknown_kind_decodes_as_other() {
    for kind in DiaryKind::ALL {
        let line = encode(&DiaryEntry { kind, ..entry(1) }).expect("the entry fits a line");
        assert_eq!(decode(line.trim_ascii_end()).expect("the line is intact").kind, kind);
    }
    let encoded = String::from_utf8(encode(&entry(1)).expect("the entry fits a line")).expect("is text");
    let content = encoded.split(CHECK).next().expect("is there").replace("pre-vote-failed", "brand-new");
    let line = format!("{content}{CHECK}{:08x}\"}}", crc32c::crc32c(content.as_bytes()));
    assert_eq!(decode(line.as_bytes()).expect("the line is intact").kind, DiaryKind::Other);
}

#[test]
fn a_flipped_bit_damages_only_its_own_line() {
    let mut storage = MemoryStorage::new();
    let mut files = Files::new(storage.kill());
    (1..=3).for_each(|number| write(&mut files, number));
    let length = encode(&entry(1)).expect("the entry fits a line").len();
    for at in length..2 * length - 1 {
        let mut damaged = files.storage.fork();
        damaged.edit(NEWER, |content| content[at] ^= 0x08);
        let (numbers, lines) = numbers(&mut damaged);
        assert_eq!((numbers.first(), numbers.last()), (Some(&1), Some(&3)), "byte {at}");
        assert!(!numbers.contains(&2) && lines > 0, "byte {at}");
    }
    storage = files.storage;
    assert_eq!(numbers(&mut storage), (vec![1, 2, 3], 0));
}

#[test]
fn a_line_torn_by_a_crash_is_counted_and_the_next_begins_anew() {
    let storage = MemoryStorage::new();
    let mut files = Files::new(storage.kill());
    (1..=2).for_each(|number| write(&mut files, number));
    storage.edit(NEWER, |content| content.truncate(content.len() - 7));
    let mut files = Files::new(storage.kill());
    write(&mut files, 3);
    assert_eq!(numbers(&mut files.storage), (vec![1, 3], 1));
}

#[test]
fn the_files_are_bounded_and_the_newest_entries_are_kept() {
    let storage = MemoryStorage::new();
    let mut files = Files::new(storage.kill());
    let length = encode(&entry(10_000)).expect("the entry fits a line").len() as u64;
    let count = 3 * FILE_BYTES_MAX / length;
    for number in 10_000..10_000 + count {
        write(&mut files, number);
        if number % 5_000 == 0 {
            // Simulate a restart.
            files = Files::new(storage.kill());
        }
    }
    assert_eq!(storage.names(), [OLDER, NEWER]);
    let (kept, damaged) = numbers(&mut files.storage);
    assert_eq!(damaged, 0);
    assert!(kept.len() as u64 * length > FILE_BYTES_MAX, "more than one file's worth is kept");
    assert!(kept.is_sorted() && kept.last() == Some(&(10_000 + count - 1)));
    for name in storage.names() {
        assert!(storage.content(&name).expect("is there").len() as u64 <= FILE_BYTES_MAX);
    }
}

#[test]
fn on_a_full_disk_entries_stay_readable_and_are_written_later() {
    let storage = MemoryStorage::new();
    let files = Mutex::new(Files::new(storage.kill()));
    let write_all = |numbers: std::ops::RangeInclusive<u64>| {
        let (commands, receiver) = sync_channel(WAITING_MAX);
        let diary_sender = DiarySender { commands };
        numbers.for_each(|number| diary_sender.write(entry(number)));
        drop(diary_sender);
        run_writer(&files, &Commands(receiver), SYNC_AFTER);
    };
    let read_all = || lock(&files).read().expect("reads").entries.iter().map(|entry| entry.unix_milliseconds).collect();
    write_all(1..=2);
    let full = storage.content(NEWER).expect("is there").len() as u64 + 10;
    lock(&files).storage.set_capacity(Some(full));
    write_all(3..=4);
    let all: Vec<u64> = read_all();
    assert_eq!((all, numbers(&mut lock(&files).storage).0), (vec![1, 2, 3, 4], vec![1, 2]));
    lock(&files).storage.set_capacity(None);
    write_all(5..=6);
    lock(&files).storage.fail_next(Operation::Write, io::ErrorKind::Other);
    write_all(7..=8);
    assert_eq!(numbers(&mut lock(&files).storage), ((1..=8).collect(), 0));
}

#[test]
fn the_buffer_of_unwritten_lines_keeps_the_newest() {
    let mut files = Files::new(MemoryStorage::new().kill());
    files.storage.set_capacity(Some(0));
    let length = encode(&entry(10_000)).expect("the entry fits a line").len();
    let count = 2 * UNWRITTEN_BYTES_MAX / length;
    let mut lost = 0;
    for number in 10_000..10_000 + count as u64 {
        let (more, written) = files.add(encode(&entry(number)).expect("the entry fits a line"));
        assert!(written.is_err(), "there is no room");
        lost += more;
    }
    let kept = files.unwritten.len();
    assert_eq!((kept, lost), (UNWRITTEN_BYTES_MAX / length, (count - kept) as u64));
    files.storage.set_capacity(None);
    files.catch_up().expect("writes");
    let (written, _) = numbers(&mut files.storage);
    assert_eq!((written.len(), written.last()), (kept, Some(&(9_999 + count as u64))));
}

#[test]
fn queued_entries_are_written_before_the_flush_returns() {
    let storage = MemoryStorage::new();
    let files = Mutex::new(Files::new(storage.kill()));
    let (commands, receiver) = sync_channel(WAITING_MAX);
    let (done, wait) = channel();
    std::thread::scope(|scope| {
        let files = &files;
        scope.spawn(move || run_writer(files, &Commands(receiver), SYNC_AFTER));
        let diary_sender = DiarySender { commands };
        diary_sender.write(entry(1));
        // A flush without its timeout.
        let (flushed, all_written) = sync_channel(1);
        diary_sender.commands.send(Command::Flush(flushed)).expect("the writer runs");
        all_written.recv().expect("the writer confirms the flush");
        done.send(numbers(&mut lock(files).storage).0).expect("is received");
    });
    assert_eq!(wait.recv().expect("was sent"), [1]);
}

#[test]
fn a_member_that_never_wrote_has_an_empty_diary() {
    let folder = tempfile::tempdir().expect("makes a folder");
    assert_eq!(read_diary(folder.path()).expect("reads"), Diary::default());
}
