//! A server's tree as rows, and rows as a server's tree.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::sync::Arc;

use frontend::{Import, Scratch};
use state::snapshot::Restore;
use state::{LeaseId, State};
use zookeeper_data::{
    AccessEntry, DataTree, Lifetime, Origin, ServerData, SnapshotWriter, Verification, Znode, ZnodeNumbers, read_folder,
};

use super::export::{ExportArguments, export};
use super::import::rows_of;
use super::password;
use crate::tables::{EXPIRING, Kind, SPECS, Tree};

const SESSION: i64 = 0x0100_0000_0000_0007;

fn entry(permissions: i32, scheme: &str, id: &str) -> AccessEntry {
    AccessEntry { permissions, scheme: scheme.to_owned(), id: id.to_owned() }
}

fn node(zxid: u64, version: i32, children_created: i32, lifetime: Lifetime) -> Znode {
    let numbers = ZnodeNumbers {
        created_zxid: zxid,
        modified_zxid: zxid + u64::from(version.unsigned_abs()),
        children_zxid: zxid + u64::from(children_created.unsigned_abs()),
        created_time: 1_700_000_000_000,
        modified_time: 1_700_000_000_000 + i64::from(version),
        version,
        children_created,
        access_version: 0,
        owner: lifetime.owner(),
    };
    Znode { data: Some(b"data".to_vec()), access: Arc::new([entry(31, "world", "anyone")]), numbers }
}

/// A tree with nodes of every kind.
fn server_data() -> ServerData {
    let mut tree = DataTree::default();
    let built_in =
        || Znode { data: Some(Vec::new()), numbers: ZnodeNumbers::default(), ..node(0, 0, 0, Lifetime::Persistent) };
    let mut root = built_in();
    root.numbers.children_created = 3;
    root.numbers.children_zxid = 90;
    let restricted =
        Znode { access: Arc::new([entry(1, "digest", "user:hash")]), ..node(10, 5, 0, Lifetime::Persistent) };
    let limits = Znode { data: Some(b"count=9,bytes=-1".to_vec()), ..node(20, 0, 0, Lifetime::Persistent) };
    tree.nodes.extend([
        (String::new(), root),
        ("/zookeeper".to_owned(), built_in()),
        ("/zookeeper/quota".to_owned(), Znode { data: None, ..node(0, 3, 1, Lifetime::Persistent) }),
        ("/zookeeper/quota/a".to_owned(), node(20, 0, 1, Lifetime::Persistent)),
        ("/zookeeper/quota/a/zookeeper_limits".to_owned(), limits),
        ("/a".to_owned(), node(30, 2, 7, Lifetime::Persistent)),
        ("/a/container".to_owned(), node(31, 0, 0, Lifetime::Container)),
        ("/a/lock".to_owned(), node(32, 0, 0, Lifetime::Session(SESSION))),
        ("/a/restricted".to_owned(), restricted),
        ("/a/ttl".to_owned(), node(33, -7, 0, Lifetime::Ttl(9000))),
    ]);
    let quota = tree.nodes.get_mut("/zookeeper/quota").unwrap();
    quota.numbers.created_time = 0;
    quota.numbers.created_zxid = 0;
    tree.sessions.insert(SESSION, 4000);
    let time = 1_700_000_000_123;
    let verification = Verification::Missing;
    ServerData { tree, zxid: 100, time, origin: Origin::Logs, skipped: Vec::new(), replayed: 0, ended: 0, verification }
}

/// Files with few rows in memory at a time.
fn scratch() -> Scratch {
    Scratch::with_buffer(&std::env::temp_dir(), 300)
}

fn import(data: ServerData) -> Result<State, String> {
    let (rows, _) = rows_of(&data.into_nodes(&scratch()).unwrap(), Import::new(&SPECS, &scratch()).unwrap())?;
    let mut restore = Restore::new(&SPECS);
    rows.write(|block| restore.push(block).map_err(std::io::Error::other)).unwrap();
    Ok(restore.finish().unwrap())
}

pub(super) fn imported(data: ServerData) -> State {
    import(data).unwrap()
}

#[test]
fn clients_see_the_numbers_that_they_know() {
    let state = imported(server_data());
    assert_eq!((state.revision(), state.hash()), (100, state.recompute_hash()));
    let tree = Tree(&state);
    let stat = |path: &str| tree.stat(path, &tree.node(path).unwrap());
    let a = stat("/a");
    assert_eq!((a.created_zxid, a.modified_zxid, a.children_zxid), (30, 32, 37));
    // Seven creations and three deletions.
    assert_eq!((a.version, a.children_version, a.children), (2, 10, 4));
    assert_eq!(tree.children("/a").sequence(), 7);
    let root = stat("/");
    assert_eq!((root.created_zxid, root.modified_zxid, root.children_zxid, root.version), (0, 0, 90, 0));
    assert_eq!(stat("/a/ttl").version, -7);
    assert_eq!(stat("/zookeeper/config").access_version, -1);
    assert_eq!(tree.usage("/a").unwrap().text(), "count=5,bytes=20");
    assert_eq!(tree.node("/a/ttl").unwrap().value.kind, Kind::Ttl(9000));
    assert!(state.get(EXPIRING, b"/a/container").is_some());

    let (session, _) = tree.session(LeaseId(SESSION)).unwrap();
    assert_eq!((session.timeout_milliseconds, session.password), (4000, password::of_session(SESSION)));
    assert_eq!(state.lease(LeaseId(SESSION)).unwrap().ttl_milliseconds, 4000);
    assert_eq!(tree.node("/a/lock").unwrap().owner(), LeaseId(SESSION));
}

#[test]
fn what_was_imported_is_exported_as_it_was() {
    let folder = tempfile::tempdir().unwrap();
    let told = export(&ExportArguments {}, &imported(server_data()), folder.path()).unwrap();
    assert!(
        told.contains("9 nodes") && told.contains("1 ephemeral") && told.contains("extendedTypesEnabled"),
        "{told}"
    );
    let found = read_folder(folder.path(), Some(folder.path()), &scratch()).unwrap();
    let mut nodes = BTreeMap::new();
    let read = found.each_node(&mut |node| {
        nodes.insert(node.path, node.node);
        Ok(())
    });
    assert_eq!(read.unwrap().nodes, 10);
    // The list of servers is each side's own.
    nodes.remove("/zookeeper/config");
    let mut expected = server_data().tree.nodes;
    expected.remove("/a/lock");
    assert_eq!((found.zxid, nodes), (100, expected));
}

/// Its clients have seen the zxid 0x300000000 in replies to reads.
#[test]
fn the_epoch_of_a_leader_without_transactions_counts() {
    let folder = tempfile::tempdir().unwrap();
    export(&ExportArguments {}, &imported(server_data()), folder.path()).unwrap();
    let revision = |epoch: &str| {
        std::fs::write(folder.path().join("version-2/currentEpoch"), epoch).unwrap();
        let nodes = read_folder(folder.path(), Some(folder.path()), &scratch()).map_err(|error| error.to_string())?;
        rows_of(&nodes, Import::new(&SPECS, &scratch()).unwrap()).map(|(rows, _)| rows.revision())
    };
    assert_eq!((revision("0"), revision("3\n")), (Ok(100), Ok(3 << 32)));
    let refused = revision("three").unwrap_err();
    assert!(refused.contains("currentEpoch is damaged at byte 0: the epoch is not a number"), "{refused}");
}

#[test]
fn nodes_that_cannot_be_rows_are_named() {
    let mut data = server_data();
    let mut late = node(40, 0, 0, Lifetime::Persistent);
    late.numbers.created_time = -1;
    data.tree.nodes.extend([("/b\u{1}".to_owned(), node(40, 0, 0, Lifetime::Persistent)), ("/late".to_owned(), late)]);
    let refused = import(data).err().unwrap();
    assert!(refused.starts_with("cannot import 2 nodes:\n"), "{refused}");
    assert!(refused.contains("/b\u{1}: a path holds no control"), "{refused}");
    assert!(refused.contains("/late: its time, -1 ms since 1970, is out of range"), "{refused}");
}

#[test]
fn memory_does_not_grow_with_the_nodes() {
    let folder = tempfile::tempdir().unwrap();
    let access = vec![entry(31, "world", "anyone")];
    let file = File::create(folder.path().join("snapshot.64")).unwrap();
    let mut writer = SnapshotWriter::begin(BufWriter::new(file), [access.clone()].into()).unwrap();
    let numbers = ZnodeNumbers::default();
    writer.node("", None, &access, &numbers).unwrap();
    for number in 0..3000 {
        writer.node(&format!("/{number}"), Some(&[7; 20_000]), &access, &numbers).unwrap();
    }
    writer.finish().unwrap().flush().unwrap();
    let scratch = Scratch::with_buffer(folder.path(), 1 << 20);
    let mut bytes = 0;
    let taken = allocation_counter::measure(|| {
        let nodes = read_folder(folder.path(), Some(folder.path()), &scratch).unwrap();
        let (rows, _) = rows_of(&nodes, Import::new(&SPECS, &scratch).unwrap()).unwrap();
        rows.write(|block| {
            bytes += block.len();
            Ok(())
        })
        .unwrap();
    });
    assert!(bytes > 3000 * 20_000, "{bytes}");
    assert!(taken.bytes_max < 40 << 20, "{} bytes for {bytes}", taken.bytes_max);
}
