//! Data folders: what is in them, and what is missing or damaged.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::Path;

use flate2::write::GzEncoder;

use super::{Collected, creation, list, read_whole, transaction};
use crate::{DataError, Lifetime, ServerFolder, SnapshotWriter, Verification, ZnodeNumbers};

/// A snapshot of three nodes.
fn snapshot() -> Vec<u8> {
    let lists: BTreeSet<_> = [list("one"), list("two")].into();
    let mut writer = SnapshotWriter::begin(Vec::new(), lists).unwrap();
    let numbers = ZnodeNumbers { children_created: 1, ..ZnodeNumbers::default() };
    writer.node("", Some(b""), &list("one"), &numbers).unwrap();
    let numbers = ZnodeNumbers { created_zxid: 2, modified_zxid: 4, children_zxid: 2, version: 2, ..numbers };
    writer.node("/a", None, &list("two"), &numbers).unwrap();
    let numbers = ZnodeNumbers { owner: Lifetime::Ttl(5).owner(), ..numbers };
    writer.node("/a/b", Some(b"data"), &list("two"), &numbers).unwrap();
    writer.finish().unwrap()
}

/// A log of these records, with zeros behind them.
fn log(records: &[Vec<u8>]) -> Vec<u8> {
    let mut log = [&b"ZKLG\0\0\0\x02"[..], &[0; 8]].concat();
    for record in records {
        log.extend_from_slice(&u64::from(adler2::adler32_slice(record)).to_be_bytes());
        log.extend_from_slice(&super::counted(record));
        log.push(b'B');
    }
    log.extend_from_slice(&[0; 1000]);
    log
}

/// The creation of a child of the root at each of these zxids, by a session that goes on.
fn creations(zxids: std::ops::RangeInclusive<u64>) -> Vec<Vec<u8>> {
    let record = |zxid| match zxid {
        1 => transaction(7, 1, -10, &3000_i32.to_be_bytes()),
        _ => transaction(7, zxid, 1, &creation(&format!("/{zxid}"), true, i32::try_from(zxid).unwrap())),
    };
    zxids.map(record).collect()
}

fn folder(files: &[(&str, &[u8])]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("version-2")).unwrap();
    for (name, bytes) in files {
        fs::write(folder.path().join("version-2").join(name), bytes).unwrap();
    }
    folder
}

fn read(files: &[(&str, &[u8])]) -> Result<Collected, DataError> {
    let folder = folder(files);
    read_whole(folder.path(), Some(folder.path()))
}

fn refusal(files: &[(&str, &[u8])]) -> String {
    read(files).unwrap_err().to_string()
}

#[test]
fn a_snapshot_reads_as_it_was_written_in_every_packing() {
    let plain = snapshot();
    let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&plain).unwrap();
    let mut snappy = [&b"\x82SNAPPY\0"[..], &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
    for block in plain.chunks(100) {
        snappy.extend_from_slice(&super::counted(&snap::raw::Encoder::new().compress_vec(block).unwrap()));
    }
    let packings = [("snapshot.4", plain), ("snapshot.4.gz", packed.finish().unwrap()), ("snapshot.4.snappy", snappy)];
    for (name, bytes) in packings {
        let data = read(&[(name, &bytes)]).unwrap();
        // With the three that every server has.
        assert_eq!((data.data.zxid, data.data.replayed), (4, 0));
        assert_eq!((data.read.verification, data.read.nodes), (Verification::Missing, 6));
        let a = &data.nodes["/a"];
        let b = &data.nodes["/a/b"];
        assert_eq!((a.data.as_deref(), &a.access[..], a.numbers.version), (None, &list("two")[..], 2));
        assert_eq!((b.data.as_deref(), data.lifetimes["/a/b"]), (Some(&b"data"[..]), Lifetime::Ttl(5)));
        assert!(matches!(read(&[(name, &bytes[..bytes.len() - 1])]), Err(DataError::Damaged { .. })), "{name}");
    }
}

#[test]
fn no_flipped_or_missing_byte_of_a_snapshot_goes_unseen() {
    let whole = snapshot();
    let folder = folder(&[]);
    let file = folder.path().join("version-2/snapshot.4");
    let check = |bytes: &[u8], place: usize| {
        fs::write(&file, bytes).unwrap();
        let refused = read_whole(folder.path(), None).expect_err("it is damaged").to_string();
        assert!(refused.contains("snapshot.4 is damaged at byte "), "at {place}: {refused}");
    };
    for place in 0..whole.len() {
        check(&whole[..place], place);
        let mut flipped = whole.clone();
        flipped[place] ^= 1 << (place % 8);
        check(&flipped, place);
    }
}

#[test]
fn no_damaged_byte_of_a_log_loses_what_follows() {
    let whole = log(&creations(1..=4));
    let length = whole.len() - 1000;
    for place in 0..length {
        let mut damaged = whole.clone();
        damaged[place] ^= 0x40;
        // A damaged end of the last record cannot be told from a write that was broken off.
        match read(&[("log.1", &damaged)]) {
            Ok(Collected { data, .. }) => {
                assert!(data.zxid == 4 || (data.zxid == 3 && place > length * 3 / 4), "at {place}");
            }
            Err(refused) => assert!(refused.to_string().contains("log.1 is damaged at byte "), "{refused}"),
        }
    }
}

#[test]
fn a_server_that_was_killed_leaves_half_a_record_and_half_a_snapshot() {
    let half = |bytes: Vec<u8>, missing: usize| bytes[..bytes.len() - missing].to_vec();
    // The second log writes the transaction anew that the first one has half of.
    let first = half(log(&creations(1..=4)), 1020);
    let second = log(&creations(4..=5));
    let data = read(&[("log.1", &first), ("log.4", &second), ("log.6", &[]), ("log.7", &[0; 100])]).unwrap();
    assert_eq!(data.lifetimes["/4"], Lifetime::Session(7));
    let data = data.data;
    assert_eq!((data.zxid, data.replayed, data.time, data.sessions[&7]), (5, 5, 5, 3000));

    let broken = half(snapshot(), 20);
    let data = read(&[("log.1", &first), ("log.4", &second), ("snapshot.5", &broken)]).unwrap();
    assert_eq!((data.data.zxid, data.data.skipped.len()), (5, 1));
    let without_log = refusal(&[("log.4", &second), ("snapshot.5", &broken)]);
    assert!(without_log.contains("snapshot.5 is damaged"), "{without_log}");
}

#[test]
fn missing_files_are_named() {
    let [first, last] = [1..=3, 5..=6].map(|zxids| log(&creations(zxids)));
    let gap = refusal(&[("log.1", &first), ("log.5", &last)]);
    assert!(gap.contains("transactions are missing between zxid 0x3 and 0x5") && gap.contains("log.5"), "{gap}");
    // The snapshot has a node of transaction 4.
    let early = refusal(&[("snapshot.2", &snapshot())]);
    assert!(early.contains("end at zxid 0x2") && early.contains("up to 0x4") && early.contains("--log-dir"), "{early}");
    // The name of a damaged snapshot tells how far the server was.
    let logs = log(&creations(1..=5));
    let broken = &snapshot()[..100];
    let lost = refusal(&[("log.1", &logs), ("snapshot.4", &snapshot()), ("snapshot.6", broken)]);
    assert!(lost.contains("end at zxid 0x5") && lost.contains("up to 0x6"), "{lost}");
    // Logs may be in a folder of their own.
    let elsewhere = read_whole(folder(&[("snapshot.4", &snapshot())]).path(), None).unwrap_err().to_string();
    assert!(elsewhere.contains("no transaction log in ") && elsewhere.contains("--log-dir"), "{elsewhere}");
    assert!(refusal(&[]).contains("no snapshot and no transaction log"));
    let missing = read_whole(Path::new("does-not-exist"), None).unwrap_err().to_string();
    assert!(missing.contains("cannot read does-not-exist"), "{missing}");
}

#[test]
fn files_of_newer_servers_are_told_from_damaged_ones() {
    let mut newer_log = log(&creations(1..=2));
    let mut newer_snapshot = snapshot();
    newer_log[7] = 3;
    newer_snapshot[7] = 3;
    let unknown = log(&[transaction(7, 1, 99, b"")]);
    for (name, bytes, problem) in [
        ("log.1", newer_log, "from byte 0 on: the log has version 3"),
        ("log.1", unknown, "from byte 16 on: the transaction has type 99"),
        ("snapshot.4", newer_snapshot, "from byte 8 on: the snapshot has version 3"),
    ] {
        let refused = refusal(&[(name, &bytes)]);
        assert!(refused.contains(name) && refused.contains(problem) && refused.contains("newer version"), "{refused}");
    }
}

#[test]
fn nodes_of_sessions_that_are_gone_are_left_out() {
    let create = transaction(9, 2, 1, &creation("/lock", true, 1));
    let data = read(&[("log.1", &log(&[creations(1..=1)[0].clone(), create]))]).unwrap();
    assert_eq!((data.read.ended, data.nodes.contains_key("/lock")), (1, false));
}

/// As servers before 3.6 log it: no end of a session names its nodes.
#[test]
fn a_session_that_ends_twice_takes_no_node_of_another_one() {
    let open = |session, zxid| transaction(session, zxid, -10, &3000_i32.to_be_bytes());
    let close = |zxid| transaction(7, zxid, -11, b"");
    let lock = |session, zxid| transaction(session, zxid, 1, &creation("/lock", true, 1));
    let data = read(&[("log.1", &log(&[open(7, 1), open(8, 2), lock(7, 3), close(4), lock(8, 5), close(6)]))]).unwrap();
    assert_eq!(data.nodes["/lock"].numbers.owner, 8);
}

#[test]
fn a_digest_that_differs_is_refused_and_one_that_matches_is_proof() {
    let with_digest = |sum: u64| {
        let mut record = transaction(7, 1, -10, &3000_i32.to_be_bytes());
        record.extend_from_slice(&[&2_i32.to_be_bytes()[..], &sum.to_be_bytes()].concat());
        read(&[("log.1", &log(&[record]))])
    };
    let right = crate::tree::DataTree::new().digest();
    assert_eq!(with_digest(right).unwrap().read.verification, Verification::Digest(1));
    let refused = with_digest(right + 1).unwrap_err().to_string();
    assert!(refused.contains("at zxid 0x1:"), "{refused}");
}

#[test]
fn files_as_people_have_them_are_refused_with_the_remedy() {
    let whole = folder(&[("log.1", &log(&creations(1..=3)))]);
    let inner = whole.path().join("version-2");
    assert_eq!(read_whole(&inner, None).unwrap().data.zxid, 3);
    let file = read_whole(&inner.join("log.1"), None).unwrap_err().to_string();
    assert!(file.ends_with("log.1 is a file: use the folder that dataDir names in zoo.cfg"), "{file}");

    // A log that somebody compressed is unpacked by hand, unless it is not needed.
    let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&log(&creations(1..=3))).unwrap();
    let packed = packed.finish().unwrap();
    let last = log(&creations(4..=5));
    let refused = refusal(&[("log.1.gz", &packed), ("log.4", &last)]);
    assert!(refused.ends_with("log.1.gz is compressed: unpack it with `gunzip`"), "{refused}");
    let both = read(&[("log.1", &log(&creations(1..=3))), ("log.1.gz", &packed), ("log.4", &last)]).unwrap();
    assert_eq!(both.data.zxid, 5);
    let behind = read(&[("log.1.gz", &packed), ("snapshot.4", &snapshot()), ("log.4", &last)]).unwrap();
    assert_eq!(behind.data.zxid, 5);
}

#[test]
fn the_last_transactions_count_only_if_the_logs_go_on_from_the_known_one() {
    let behind = |files: &[(&str, &[u8])], known: u64| {
        let folder = folder(files);
        let found = ServerFolder::open(folder.path(), None).unwrap().transactions_behind(known).unwrap();
        found.map(|transactions| transactions.iter().map(|transaction| transaction.zxid).collect::<Vec<_>>())
    };
    let [first, next, late] = [1..=3, 4..=5, 5..=6].map(|zxids| log(&creations(zxids)));
    let whole = [("log.1", &first[..]), ("log.4", &next)];
    assert_eq!(behind(&whole, 2), Some(vec![3, 4, 5]));
    assert_eq!(behind(&whole, 3), Some(vec![4, 5]));
    assert_eq!(behind(&whole, 5), Some(vec![]));
    assert_eq!(behind(&whole, 6), None, "the server stopped earlier");
    assert_eq!(behind(&[("log.1", &first), ("log.5", &late)], 2), None, "a log is missing");
    assert_eq!(behind(&[("log.1", &first), ("snapshot.4", &snapshot())], 3), None, "a snapshot has later changes");
    assert_eq!(behind(&[("log.5", &late), ("snapshot.4", &snapshot())], 4), Some(vec![5, 6]));

    // A leader without transactions has a zxid that no log has.
    let of_epoch = |epoch: &'static [u8]| behind(&[("log.1", &first), ("currentEpoch", epoch)], 2 << 32);
    assert_eq!((of_epoch(b"2"), of_epoch(b"1")), (Some(vec![]), None));
}
