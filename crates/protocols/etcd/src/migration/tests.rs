//! Round trips of export and import. Incomplete or foreign data are refused.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use etcd_bolt::{BoltRecord, BoltWriter};
use frontend::{Import, Scratch};
use prost::Message as _;
use state::snapshot::Restore;
use state::{LeaseId, State};

use super::export::{ExportArguments, export};
use super::import::{ImportArguments, import};
use super::schema::{
    ALARM, CONSISTENT_INDEX, KEY, LEASE, LeaseRecord, META, RecordRevision, SCHEDULED_COMPACTION, STORAGE_VERSION,
};
use super::wal::{CHECKSUM, ENTRY, WalEntry, WalRecord};
use crate::command::EnableAuth;
use crate::prepare::tests::Ensemble;
use crate::tables::{KEYS, TABLES, signed};
use crate::wire::authpb::{Permission, UserAddOptions};
use crate::wire::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest, AuthUserGrantRoleRequest,
    DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest,
};
use crate::wire::mvccpb::KeyValue;

/// The result of an import.
struct Imported {
    state: State,
    report: String,
}

fn imported(source: &Path) -> Result<Imported, String> {
    imported_with(&ImportArguments { source: source.to_owned(), wal_dir: None })
}

fn imported_with(arguments: &ImportArguments) -> Result<Imported, String> {
    // Few records are in memory at a time.
    let scratch = Scratch::with_buffer(&std::env::temp_dir(), 5000);
    let (rows, report) =
        import(arguments, Import::new(TABLES, &scratch).unwrap()).map_err(|error| error.to_string())?;
    let mut restore = Restore::new(TABLES);
    rows.write(|block| restore.push(block).map_err(std::io::Error::other)).unwrap();
    Ok(Imported { state: restore.finish().unwrap(), report })
}

fn refusal(source: &Path) -> String {
    imported(source).map(|imported| imported.report).unwrap_err()
}

fn put(key: &'static str, lease: i64) -> PutRequest {
    PutRequest { key: key.into(), value: Bytes::from(vec![b'v'; 3000]), lease, ..PutRequest::default() }
}

/// An ensemble with keys, leases, users and roles, some of them deleted or changed.
fn filled() -> Ensemble {
    let mut ensemble = Ensemble::new();
    for id in [-5, 6, 7] {
        ensemble.decide(&LeaseGrantRequest { ttl: 60 + id, id }).unwrap();
    }
    for (key, lease) in [("b", 0), ("a", 7), ("c", 0), ("a", -5), ("d", 0), ("c", 6)] {
        ensemble.decide(&put(key, lease)).unwrap();
    }
    ensemble.decide(&DeleteRangeRequest { key: "d".into(), ..DeleteRangeRequest::default() }).unwrap();
    for name in ["root", "alice"] {
        let name = name.to_owned();
        ensemble.decide(&AuthRoleAddRequest { name: name.clone() }).unwrap();
        let options = Some(UserAddOptions { no_password: name == "alice" });
        let user = AuthUserAddRequest {
            name: name.clone(),
            hashed_password: "aGFzaA==".to_owned(),
            options,
            ..Default::default()
        };
        ensemble.decide(&user).unwrap();
        ensemble.decide(&AuthUserGrantRoleRequest { user: name.clone(), role: name }).unwrap();
    }
    let perm = Some(Permission { perm_type: 2, key: "a".into(), range_end: "c".into() });
    ensemble.decide(&AuthRoleGrantPermissionRequest { name: "alice".to_owned(), perm }).unwrap();
    ensemble.decide(&EnableAuth { secret: vec![1; 32] }).unwrap();
    ensemble
}

/// Every key with its numbers, lease and value.
fn keys(state: &State) -> Vec<KeyValue> {
    let mut rows = state.prefix(KEYS, b"");
    let mut keys = Vec::new();
    while let Some((key, row)) = rows.next() {
        keys.push(crate::tables::key_value(key.to_vec(), row));
    }
    keys
}

#[test]
fn what_is_exported_is_imported_as_it_was() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("snapshot");
    let ensemble = filled();
    let state = ensemble.state();
    let told = export(&ExportArguments {}, state, &path).unwrap();
    assert_eq!(told, "revision 8: keys 3, leases 3, users 2, roles 2\n");
    let back = imported(&path).unwrap();
    assert_eq!(back.report, told);
    assert_eq!(keys(&back.state), keys(state));
    assert!(back.state.leases().eq(state.leases()));
    assert_eq!((back.state.revision(), back.state.compacted()), (8, 8));

    use crate::auth::accounts::{role, settings, user};
    let new = settings(&back.state);
    let old = settings(state);
    assert_eq!((new.enabled, new.revision, new.secret.len()), (true, old.revision, 32));
    assert_ne!(new.secret, old.secret, "old tokens would be valid");
    for name in ["root", "alice"] {
        assert_eq!(role(&back.state, name), role(state, name));
        let new = user(&back.state, name).unwrap();
        let old = user(state, name).unwrap();
        assert_eq!((new.password_hash, new.roles, new.no_password), (old.password_hash, old.roles, old.no_password));
    }
}

#[test]
fn every_changed_byte_of_a_snapshot_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("snapshot");
    export(&ExportArguments {}, filled().state(), &path).unwrap();
    let whole = fs::read(&path).unwrap();
    for at in (0..whole.len()).step_by(97) {
        let mut damaged = whole.clone();
        damaged[at] ^= 4;
        fs::write(&path, damaged).unwrap();
        assert!(refusal(&path).starts_with(&path.display().to_string()), "byte {at}");
    }
    fs::write(&path, &whole[..whole.len() - 1]).unwrap();
    assert!(refusal(&path).contains("incomplete: it has"), "{}", refusal(&path));
}

/// Writes a database with these buckets.
fn database(path: &Path, buckets: &[(&'static str, Vec<BoltRecord>)]) {
    let mut writer = BoltWriter::new();
    for (name, records) in buckets {
        writer.add_bucket(name, || records.iter().cloned());
    }
    writer.write(&mut fs::File::create(path).unwrap()).unwrap();
}

fn version(main: u64, deleted: bool, record: &KeyValue) -> BoltRecord {
    (RecordRevision { main, sub: 0, deleted }.encode(), record.encode_to_vec())
}

fn key_value(key: &'static str, created: u64, modified: u64, version: i64, lease: i64) -> KeyValue {
    let create_revision = signed(created);
    let mod_revision = signed(modified);
    KeyValue { key: key.into(), create_revision, mod_revision, version, lease, ..KeyValue::default() }
}

fn index(index: u64) -> BoltRecord {
    (CONSISTENT_INDEX.into(), index.to_be_bytes().to_vec())
}

#[test]
fn the_newest_version_of_each_key_counts() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    let only_key = |key: &'static str| KeyValue { key: key.into(), ..KeyValue::default() };
    let records = vec![
        version(2, false, &key_value("a", 2, 2, 1, 0)),
        version(3, false, &key_value("b", 3, 3, 1, 0)),
        version(4, true, &only_key("a")),
        version(5, false, &key_value("a", 5, 5, 1, 9)),
        version(6, true, &only_key("b")),
        version(7, false, &key_value("c", 1, 7, 4, 0)),
        (RecordRevision { main: 1_000_000, sub: 0, deleted: false }.encode(), Vec::new()),
    ];
    let scheduled = (SCHEDULED_COMPACTION.into(), RecordRevision { main: 4, sub: 0, deleted: false }.encode());
    database(&path, &[(KEY, records), (META, vec![index(9), scheduled]), (ALARM, vec![(vec![8, 1], Vec::new())])]);
    let Imported { state, report } = imported(&path).unwrap();
    assert_eq!(keys(&state), [key_value("a", 5, 5, 1, 0), key_value("c", 1, 7, 4, 0)]);
    assert_eq!(state.revision(), 1_000_000);
    let lines: Vec<&str> = report.lines().collect();
    assert_eq!(lines[0], "revision 1000000: keys 2, leases 0, users 0, roles 0");
    assert_eq!(lines[1], "note: keys whose lease does not exist stay without one: 1");
    assert_eq!(lines[2], "note: alarms are not imported: 1. See `etcdctl alarm list`");
    assert!(lines[3].starts_with("note: no write-ahead log found beside "), "{report}");
}

#[test]
fn databases_of_others_and_impossible_records_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    let check = |key: Vec<BoltRecord>, meta: Vec<BoltRecord>, expected: &str| {
        database(&path, &[(KEY, key), (META, meta)]);
        let refused = refusal(&path);
        assert!(refused.starts_with(&format!("{}: ", path.display())) && refused.contains(expected), "{refused}");
    };
    check(Vec::new(), Vec::new(), "not a database of etcd: it has no bucket \"meta\"");
    let newer = vec![index(1), (STORAGE_VERSION.into(), b"3.9.0".to_vec())];
    check(Vec::new(), newer, "unsupported version 3.9.0 of etcd's data (supported: up to 3.8). Use a newer version");
    check(vec![(b"x".to_vec(), b"y".to_vec())], vec![index(1)], "invalid revision x");
    let modified = "key a: modified at revision 3, but stored as 2";
    check(vec![version(2, false, &key_value("a", 3, 3, 1, 0))], vec![index(1)], modified);
    let contradiction = "key a: created at revision 5, modified at 2, version 1";
    check(vec![version(2, false, &key_value("a", 5, 2, 1, 0))], vec![index(1)], contradiction);
    // A copy of a file that changes may have old pages beside new ones.
    let torn = vec![version(2, false, &key_value("a", 2, 2, 1, 0)), version(4, false, &key_value("b", 4, 4, 1, 0))];
    check(torn, vec![index(1)], "the changes between revision 2 and 4 are missing: etcd ran while the file was copied");
    let large = KeyValue { value: vec![0; state::MAX_ROW_BYTES].into(), ..key_value("a", 2, 2, 1, 0) };
    check(vec![version(2, false, &large)], vec![index(1)], "key a: key and value have 66060289 bytes, the limit is");
}

/// A file of the write-ahead log with these entries.
fn log_file(entries: &[(u64, Vec<u8>)]) -> Vec<u8> {
    let mut checksum = 77;
    let mut file = Vec::new();
    let mut add = |record: WalRecord| {
        let record = record.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let mark = if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
        file.extend_from_slice(&(record.len() as u64 | mark).to_le_bytes());
        file.extend_from_slice(&record);
        file.resize(file.len() + padding, 0);
    };
    add(WalRecord { kind: CHECKSUM, checksum, data: Vec::new() });
    for (index, request) in entries {
        let data = WalEntry { kind: 0, index: *index, data: request.clone() }.encode_to_vec();
        checksum = crc32c::crc32c_append(checksum, &data);
        add(WalRecord { kind: ENTRY, checksum, data });
    }
    file.resize(file.len() + 4096, 0);
    file
}

/// A request as etcd logs it: a message in the field of its kind.
fn request(field: u8, message: &[u8]) -> Vec<u8> {
    [&[8, 1, field << 3 | 2, u8::try_from(message.len()).unwrap()][..], message].concat()
}

#[test]
fn a_log_in_another_folder_is_checked_and_one_member_of_several_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("db");
    let log = folder.path().join("log");
    let members = [b"a", b"b", b"c"].map(|id| (id.to_vec(), b"{}".to_vec()));
    database(&source, &[(super::schema::MEMBERS, members.to_vec()), (META, vec![index(20)])]);
    let report = imported(&source).unwrap().report;
    assert!(report.contains("--wal-dir names the folder") && report.contains("one of 3 members"), "{report}");
    fs::create_dir(&log).unwrap();
    fs::write(log.join("0000000000000000-0000000000000000.wal"), log_file(&[(21, request(4, b""))])).unwrap();
    let refused = imported_with(&ImportArguments { source, wal_dir: Some(log) }).err().unwrap();
    assert!(refused.contains("has changes from entry 21 on"), "{refused}");
}

#[test]
fn a_stopped_member_with_newer_changes_in_its_log_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let member = folder.path().join("member");
    let snap = member.join("snap");
    let wal = member.join("wal");
    fs::create_dir_all(&snap).unwrap();
    fs::create_dir(&wal).unwrap();
    let lease =
        (5_i64.to_be_bytes().to_vec(), LeaseRecord { id: 5, ttl_seconds: 9, remaining_seconds: 0 }.encode_to_vec());
    database(&snap.join("db"), &[(LEASE, vec![lease]), (META, vec![index(20)])]);
    // Damaged, and not read: all of its entries are in the database.
    fs::write(wal.join("0000000000000000-0000000000000000.wal"), [1; 100]).unwrap();
    let newest = wal.join("0000000000000001-000000000000000a.wal");
    let check = |entries: &[(u64, Vec<u8>)], expected: Result<(), u64>| {
        fs::write(&newest, log_file(entries)).unwrap();
        let found = imported(folder.path()).map(|imported| imported.report);
        match expected {
            Ok(()) => assert_eq!(found.unwrap(), "revision 1: keys 0, leases 1, users 0, roles 0\n"),
            Err(entry) => {
                let found = found.unwrap_err();
                assert!(found.contains(&format!("changes from entry {entry} on. Start etcd once more")), "{found}");
            }
        }
    };
    let put = || request(4, b"");
    let granted = |id: i64| request(8, &LeaseGrantRequest { id, ttl: 9 }.encode_to_vec());
    let revoked = |id: i64| request(9, &LeaseRevokeRequest { id }.encode_to_vec());
    check(&[(19, put()), (20, put())], Ok(()));
    check(&[(20, put()), (21, Vec::new()), (22, put()), (23, put())], Err(22));
    // A new leader replaced the entry, which was never committed.
    check(&[(20, put()), (21, put()), (21, Vec::new())], Ok(()));
    check(&[(21, granted(5)), (22, revoked(6))], Ok(()));
    check(&[(21, granted(6))], Err(21));
    check(&[(21, revoked(5))], Err(21));
    // What a member says of itself, up to etcd 3.5.
    check(&[(21, [&b"\x08\x01\x12\x03PUT\x1a\x02/0"[..], &[0x22, 1, b'v']].concat())], Ok(()));
    check(&[(21, vec![0xff])], Err(21));

    let mut damaged = log_file(&[(19, put()), (20, put())]);
    damaged[40] ^= 1;
    fs::write(&newest, damaged).unwrap();
    let found = refusal(folder.path());
    assert!(found.contains("Start etcd once more") && found.contains("000a.wal: byte "), "{found}");

    fs::write(&newest, log_file(&[(20, put())])).unwrap();
    fs::write(snap.join("0000000000000015.snap.db"), "").unwrap();
    assert!(refusal(folder.path()).contains("0015.snap.db: a newer snapshot"), "{}", refusal(folder.path()));
    fs::remove_file(snap.join("0000000000000015.snap.db")).unwrap();

    // The log was copied first, and etcd went on.
    let torn = vec![version(2, false, &key_value("a", 2, 2, 1, 0)), version(4, false, &key_value("b", 4, 4, 1, 0))];
    database(&snap.join("db"), &[(KEY, torn), (META, vec![index(25)])]);
    assert!(refusal(folder.path()).contains("etcd ran while the file was copied"), "{}", refusal(folder.path()));
}

#[test]
fn keys_of_an_ended_lease_are_not_exported() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("snapshot");
    let mut state = filled().state().clone();
    let mut transaction = state.begin(1);
    transaction.grant(LeaseId(6), 0, crate::tables::PROTOCOL.0);
    transaction.finish();
    export(&ExportArguments {}, &state, &path).unwrap();
    let found: Vec<Bytes> = keys(&imported(&path).unwrap().state).into_iter().map(|found| found.key).collect();
    assert_eq!(found, ["a", "b"]);
}

#[test]
fn memory_does_not_grow_with_the_keys() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    let value = vec![7; 20_000];
    let key = |revision: u64| format!("key {}", revision % 1500);
    let record = |revision: u64| {
        let record = KeyValue { value: value.clone().into(), ..key_value("", revision, revision, 1, 0) };
        version(revision, false, &KeyValue { key: key(revision).into(), ..record })
    };
    database(&path, &[(KEY, (2..3000).map(record).collect()), (META, vec![index(1)])]);
    let scratch = Scratch::with_buffer(folder.path(), 1 << 20);
    let mut bytes = 0;
    let taken = allocation_counter::measure(|| {
        let import = Import::new(TABLES, &scratch).unwrap();
        let (rows, _) =
            super::import::import(&ImportArguments { source: path.clone(), wal_dir: None }, import).unwrap();
        rows.write(|block| {
            bytes += block.len();
            Ok(())
        })
        .unwrap();
    });
    assert!(bytes > 1500 * value.len(), "{bytes}");
    assert!(
        taken.bytes_max < 20 << 20,
        "{} bytes for a file of {}",
        taken.bytes_max,
        fs::metadata(&path).unwrap().len()
    );
}

#[test]
fn files_as_people_have_them_are_found_or_refused_with_the_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let snap = folder.path().join("member/snap");
    fs::create_dir_all(&snap).unwrap();
    let missing = refusal(folder.path());
    assert!(missing.contains("member/snap/db is missing. Use the folder that --data-dir names"), "{missing}");
    let db = snap.join("db");
    database(&db, &[(KEY, vec![version(2, false, &key_value("a", 2, 2, 1, 0))]), (META, vec![index(1)])]);
    for path in [folder.path(), &folder.path().join("member"), &snap, &db] {
        assert_eq!(keys(&imported(path).unwrap().state).len(), 1, "{}", path.display());
    }
    fs::write(&db, b"\x1f\x8b and so on").unwrap();
    assert!(refusal(&db).ends_with("db: compressed file or archive. Unpack it with `gunzip`, and import the result"));
}
