//! Moving from a real ZooKeeper server and back: every node stays as its clients know it.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::free_addresses;
use conclave_e2e::zookeeper::connection::Session;
use conclave_e2e::zookeeper::nodes::{NodeClient, Nodes, create, require_same, snapshots};
use conclave_e2e::zookeeper::request::Request;
use conclave_e2e::zookeeper::server::{RealServer, SUPER_DIGEST};

use crate::storage::{conclave, text, well};

fn open(address: &str, session: Session) -> NodeClient {
    NodeClient::open(address, session).unwrap()
}

/// A server with nodes of every kind, killed in the middle of a snapshot. Returns a session that holds locks.
fn fill_and_kill(folder: &Path) -> Session {
    let server = RealServer::start(folder).unwrap();
    let mut client = open(&server.address, Session::default());
    client.fill("/first", false).unwrap();
    let session = client.session;
    // Dropping kills it.
    drop(server);
    let server = RealServer::start_with(folder, "snapCount=400\nsnapshot.compression.method=gz\n").unwrap();
    let mut client = open(&server.address, session);
    assert_eq!(client.session.id, session.id);
    client.fill("/second", false).unwrap();
    client.limit("/first").unwrap();
    client.change_during_snapshots(folder).unwrap();
    drop(server);
    // The snapshot may have been finished just before.
    let newest = fs::File::options().write(true).open(snapshots(folder).unwrap().last().unwrap()).unwrap();
    newest.set_len(newest.metadata().unwrap().len() / 2).unwrap();
    session
}

/// What the real server makes of a folder.
fn nodes_of(folder: &Path) -> Nodes {
    let server = RealServer::start(folder).unwrap();
    open(&server.address, Session::default()).nodes().unwrap()
}

/// An ensemble of one member that begins with this backup.
fn restored(backup: &Path) -> (Ensemble, Member) {
    let digest = format!("zookeeper.super_digest={SUPER_DIGEST}");
    let mut ensemble = Ensemble::start_with(1, &[&digest, "zookeeper.extended_types=true"]).unwrap();
    let member = ensemble.members()[0].clone();
    ensemble.kill(&member.name).unwrap();
    fs::remove_dir_all(&member.data).unwrap();
    well(&["snapshot", "restore", text(backup), "--config", text(&member.config)]);
    ensemble.restart(&member.name).unwrap();
    ensemble.leader_known_by(&member.name).unwrap();
    (ensemble, member)
}

fn copy_data(from: &Path, to: &Path) {
    fs::create_dir_all(to.join("version-2")).unwrap();
    for entry in fs::read_dir(from.join("version-2")).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, to.join("version-2").join(path.file_name().unwrap())).unwrap();
    }
}

#[test]
fn a_killed_zookeeper_server_moves_in_and_out_with_every_node() {
    let folder = tempfile::tempdir().unwrap();
    let [source, copy, backup, saved, target] =
        ["source", "copy", "backup", "saved", "target"].map(|name| folder.path().join(name));
    fs::create_dir(&source).unwrap();
    let session = fill_and_kill(&source);
    copy_data(&source, &copy);
    let expected = nodes_of(&copy);
    assert!(expected.len() > 100, "{}", expected.len());

    let told = well(&["import", "zookeeper", text(&source), "--output", text(&backup)]);
    assert!(told.contains("the digest of the server matches") && told.contains("skipped: "), "{told}");
    let (_ensemble, member) = restored(&backup);
    // The client comes back to its session, with its locks.
    let mut client = open(&member.zookeeper, session);
    assert_eq!(client.session.id, session.id);
    require_same(&client.nodes().unwrap(), &expected).unwrap();
    let created = client.ask(&create(1, "/first/number-", None, 2, 0)).unwrap().body;
    assert!(created.ends_with(b"/first/number-0000000011"), "{}", created.escape_ascii());

    // And out again. Sessions stay behind, so this one ends before.
    client.ask(&Request::Close).unwrap();
    let mut expected = open(&member.zookeeper, Session::default()).nodes().unwrap();
    well(&["snapshot", "save", "--admin", &member.admin, text(&saved)]);
    well(&["export", "zookeeper", text(&saved), "--output", text(&target)]);
    let found = nodes_of(&target);
    // A server without a list of servers has no node for it, so the parent has a child less.
    expected.insert("/zookeeper".to_owned(), found["/zookeeper"].clone());
    require_same(&found, &expected).unwrap();
}

#[test]
fn a_running_leader_is_copied_while_clients_write() {
    let folder = tempfile::tempdir().unwrap();
    let backup = folder.path().join("backup");
    let [quorum, election] = free_addresses();
    let election = election.rsplit(':').next().unwrap();
    fs::write(folder.path().join("myid"), "1").unwrap();
    let server_line = format!("standaloneEnabled=false\ninitLimit=10\nsyncLimit=5\nserver.1={quorum}:{election}\n");
    let server = RealServer::start_with(folder.path(), &server_line).unwrap();
    let mut client = open(&server.address, Session::default());
    client.fill("/first", false).unwrap();
    client.ask(&create(1, "/load", None, 0, 0)).unwrap();

    let is_copied = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut writer = open(&server.address, Session::default());
            for number in 0_u64.. {
                writer.ask(&create(1, &format!("/load/{number}"), Some(&[7; 1000]), 0, 0)).unwrap();
                if is_copied.load(Ordering::Relaxed) {
                    return;
                }
            }
        });
        // An address where no leader listens comes first.
        let [nobody] = free_addresses();
        let addresses = format!("{nobody},{quorum}");
        let copied = conclave(&["import", "zookeeper", "--quorum", &addresses, "--output", text(&backup)]);
        is_copied.store(true, Ordering::Relaxed);
        assert!(copied.success, "{copied:?}");
    });
    let nodes = |mut client: NodeClient| {
        let mut nodes = client.nodes().unwrap();
        nodes.retain(|path, _| !path.starts_with("/load"));
        nodes
    };
    let expected = nodes(client);
    let (_ensemble, member) = restored(&backup);
    require_same(&nodes(open(&member.zookeeper, Session::default())), &expected).unwrap();
}
