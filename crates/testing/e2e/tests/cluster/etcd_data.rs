//! Data of a real etcd become an ensemble, and go back to a real etcd: every key, lease, user and role with its numbers.

use std::path::Path;
use std::process::Command;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::etcd::server::RealServer;
use conclave_e2e::process::{CommandOutput, run, send, wait_gone};
use rustix::process::Signal;
use serde_json::Value;

use crate::storage::{conclave, text, well};

/// Writes of all kinds, the last of which enable authentication.
pub(crate) fn fill(server: &str) {
    let etcdctl = |arguments: &[&str], input: &str| etcdctl(server, arguments, input).unwrap();
    for (id, seconds) in [("7001", "4000"), ("7002", "5000"), ("7003", "6000")] {
        let number = i64::from_str_radix(id, 16).unwrap().to_string();
        let grant = format!("{{\"ID\": {number}, \"TTL\": {seconds}}}");
        let url = format!("http://{server}/v3/lease/grant");
        let granted = run(Command::new("curl").args(["-sSf", "-d", &grant, &url]), "").unwrap();
        assert!(granted.success, "{}", granted.errors);
    }
    for number in 0..40 {
        etcdctl(&["put", &format!("key/{}", number % 25)], &format!("value {number}"));
    }
    etcdctl(&["put", "large"], &"0123456789".repeat(50_000));
    etcdctl(&["put", "leased/1", "one", "--lease", "7001"], "");
    etcdctl(&["put", "leased/2", "two", "--lease", "7002"], "");
    etcdctl(&["txn"], "\nput together/1 a\nput together/2 b\ndel key/3\n\n\n");
    etcdctl(&["del", "key/1", "key/3"], "");
    etcdctl(&["put", "key/12", "again"], "");
    etcdctl(&["compaction", "20"], "");
    etcdctl(&["role", "add", "reader"], "");
    etcdctl(&["role", "grant-permission", "reader", "read", "key/", "key0"], "");
    etcdctl(&["user", "add", "root:secret"], "");
    etcdctl(&["user", "add", "alice:hers"], "");
    etcdctl(&["user", "grant-role", "alice", "reader"], "");
    etcdctl(&["user", "grant-role", "root", "root"], "");
    etcdctl(&["auth", "enable"], "");
}

/// All that must survive a move, as clients see it.
pub(crate) fn seen(server: &str) -> Vec<String> {
    let root = |arguments: &[&str]| etcdctl(server, &[&["--user", "root:secret"], arguments].concat(), "").unwrap();
    let keys: Value =
        serde_json::from_str(&root(&["get", "", "--from-key", "-w", "json", "--command-timeout", "150s"])).unwrap();
    let mut seen: Vec<String> = keys["kvs"].as_array().unwrap().iter().map(Value::to_string).collect();
    let leases = root(&["lease", "list"]);
    seen.push(leases.clone());
    for id in leases.lines().skip(1) {
        let lease: Value = serde_json::from_str(&root(&["lease", "timetolive", id, "--keys", "-w", "json"])).unwrap();
        seen.push(format!("{id} {} {}", lease["granted-ttl"], lease["keys"]));
    }
    seen.push(root(&["user", "list"]));
    seen.push(root(&["role", "get", "reader"]));
    let alice = |arguments: &[&str]| etcdctl(server, &[&["--user", "alice:hers"], arguments].concat(), "");
    seen.push(alice(&["get", "key/12"]).unwrap());
    let refused = alice(&["put", "key/12", "hers"]).unwrap_err().to_string();
    assert!(refused.contains("permission denied"), "{refused}");
    seen
}

/// The newest revision, as a read by root tells it.
fn revision(server: &str) -> u64 {
    let read = etcdctl(server, &["--user", "root:secret", "get", "none", "-w", "json"], "").unwrap();
    let read: Value = serde_json::from_str(&read).unwrap();
    read["header"]["revision"].as_u64().unwrap()
}

fn import(source: &Path, backup: &Path) -> CommandOutput {
    conclave(&["import", "etcd", text(source), "--output", text(backup)])
}

/// Imports the data of a killed server. Its log may have changes that its database lacks. The command says so then, and that the
/// server must run once more, for a snapshot.
fn import_killed(folder: &Path, backup: &Path) -> CommandOutput {
    let imported = import(&folder.join("data"), backup);
    if imported.success {
        return imported;
    }
    assert!(imported.errors.contains("Start etcd once more"), "{}", imported.errors);
    assert!(!backup.exists(), "a refused import leaves nothing");
    let again = RealServer::start(folder).unwrap();
    let snapshot = folder.join("snapshot.db");
    etcdctl(&again.address, &["--user", "root:secret", "snapshot", "save", text(&snapshot)], "").unwrap();
    import(&snapshot, backup)
}

fn stop(server: &RealServer, signal: Signal) {
    send(server.number(), signal).unwrap();
    wait_gone(server.number()).unwrap();
}

/// Has etcd's own tool look at a snapshot and make a data folder from it, and etcd serve that.
fn started_from(snapshot: &Path, folder: &Path) -> RealServer {
    let offline = |arguments: &[&str]| {
        let printed =
            run(Command::new(conclave_e2e::tool("bin/etcdctl")).env("ETCDCTL_API", "3").args(arguments), "").unwrap();
        assert!(printed.success, "{}", printed.errors);
    };
    offline(&["snapshot", "status", text(snapshot)]);
    std::fs::create_dir_all(folder).unwrap();
    offline(&["snapshot", "restore", text(snapshot), "--data-dir", text(&folder.join("data"))]);
    RealServer::start(folder).unwrap()
}

#[test]
fn data_of_a_real_etcd_become_an_ensemble_and_go_back() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    std::fs::create_dir_all(path("old")).unwrap();
    let old = RealServer::start(&path("old")).unwrap();
    fill(&old.address);
    let expected = seen(&old.address);
    assert!(expected.len() > 15, "{expected:#?}");
    etcdctl(&old.address, &["--user", "root:secret", "snapshot", "save", text(&path("etcd.db"))], "").unwrap();
    let running = import(&path("old/data"), &path("running"));
    assert!(!running.success && running.errors.contains("in use: stop the server"), "{}", running.errors);
    let imported = import(&path("etcd.db"), &path("backup"));
    assert!(imported.success, "{}", imported.errors);

    // The folder of the killed server has the same.
    stop(&old, Signal::KILL);
    let killed = import_killed(&path("old"), &path("killed"));
    assert!(killed.success, "{}", killed.errors);
    assert_eq!(killed.output.lines().next(), imported.output.lines().next());

    let mut new = Ensemble::start(1).unwrap();
    let member = new.members()[0].clone();
    new.kill(&member.name).unwrap();
    std::fs::remove_dir_all(&member.data).unwrap();
    well(&["snapshot", "restore", text(&path("killed")), "--config", text(&member.config)]);
    new.restart(&member.name).unwrap();
    new.leader_known_by(&member.name).unwrap();
    assert_eq!(seen(&member.etcd), expected);

    let reached = revision(&member.etcd);
    well(&["snapshot", "save", "--admin", &member.admin, text(&path("saved"))]);
    well(&["export", "etcd", text(&path("saved")), "--output", text(&path("exported.db"))]);
    etcdctl(&member.etcd, &["--user", "root:secret", "snapshot", "save", text(&path("snapshot.db"))], "").unwrap();
    for name in ["exported", "snapshot"] {
        let back = started_from(&path(&format!("{name}.db")), &path(name));
        assert_eq!(seen(&back.address), expected, "{name}");
        assert_eq!(revision(&back.address), reached, "{name}");
        // The folder of a server that was stopped is complete.
        etcdctl(&back.address, &["--user", "root:secret", "put", "last", "one"], "").unwrap();
        stop(&back, Signal::TERM);
        let stopped = import(&path(name).join("data"), &path(&format!("{name}.backup")));
        let next = format!("revision {}: ", reached + 1);
        assert!(stopped.output.starts_with(&next), "{}{}", stopped.output, stopped.errors);
    }
    new.stop().unwrap();
}
