//! Members that start again: without a quorum, with emptied disks, or only with new connections.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::process::{run, send};
use conclave_e2e::{WAIT_TIMEOUT, admin, free_addresses};
use rustix::process::Signal;
use serde_json::Value;
use test_kit::Relay;

use crate::storage::{conclave, text, wait_for_same_state, wait_for_words, well};

fn health(member: &Member) -> String {
    admin::get(&member.admin, "/health").unwrap().1
}

/// Requests of this member time out soon from its next start on.
fn make_impatient(member: &Member) {
    let lines = "\n[limits]\nrequest_timeout = \"300ms\"\n";
    std::fs::write(&member.config, std::fs::read_to_string(&member.config).unwrap() + lines).unwrap();
}

/// What a port says to these bytes before it closes the connection.
fn answer(address: &str, request: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    stream.write_all(request).unwrap();
    let mut answer = Vec::new();
    if let Err(error) = stream.read_to_end(&mut answer) {
        // A connection that is closed with unread bytes is reset.
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{address}");
    }
    answer
}

#[test]
fn a_member_that_restarts_without_a_quorum_hands_out_no_old_state() {
    let mut ensemble = Ensemble::start_with_deadlines(3, &[]).unwrap();
    let member = ensemble.member("m1").clone();
    etcdctl(&member.etcd, &["put", "key", "value"], "").unwrap();
    ["m2", "m3"].iter().for_each(|name| ensemble.kill(name).unwrap());
    let read = || etcdctl(&member.etcd, &["get", "key", "--consistency=s", "--print-value-only"], "");
    assert_eq!(read().unwrap().trim(), "value", "a member that has served goes on with what it has");
    let stale = answer(&member.admin, b"GET /snapshot?stale=true HTTP/1.0\r\n\r\n");
    assert!(stale.starts_with(b"HTTP/1.0 200"), "{}", String::from_utf8_lossy(&stale));

    ensemble.kill("m1").unwrap();
    make_impatient(&member);
    ensemble.restart("m1").unwrap();
    let names_the_way_out = |told: &str| assert!(told.contains("`conclave member recover-majority`"), "{told}");
    for path in ["/snapshot", "/snapshot?stale=true", "/import"] {
        let (code, told) = admin::get(&member.admin, path).unwrap();
        assert_eq!(code, 503);
        names_the_way_out(&told);
    }
    let range = r#"{"key":"a2V5","serializable":true}"#;
    names_the_way_out(&admin::post(&member.etcd, "/v3/kv/range", range).unwrap().1);
    let file = ensemble.data().join("etcd.db");
    let mut save = Command::new(conclave_e2e::tool("bin/etcdctl"));
    let saved = run(save.args(["--endpoints", &member.etcd, "snapshot", "save", text(&file)]), "").unwrap();
    assert!(!saved.success && !file.exists(), "{saved:?}");
    names_the_way_out(&saved.errors);
    let (code, told) = admin::post(&member.etcd, "/v3/cluster/member/list", "{}").unwrap();
    assert!(code == 503 && told.contains("no leader"), "{told}");
    // A question for a route, and one for the versions of Kafka's requests.
    let header = br#"{"code":105,"opaque":1,"extFields":{"topic":"orders"}}"#;
    let length = u32::try_from(header.len()).unwrap();
    let route = [&(length + 4).to_be_bytes()[..], &length.to_be_bytes(), header].concat();
    assert_eq!(answer(&member.rocketmq, &route), b"");
    assert_eq!(answer(&member.kafka, &[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0]), b"");

    ensemble.restart("m2").unwrap();
    wait_for_words("the key", || admin::post(&member.etcd, "/v3/kv/range", range).unwrap().1, &["dmFsdWU="]);
}

#[test]
fn members_with_emptied_disks_start_no_second_cluster_beside_one_with_data() {
    let mut ensemble = Ensemble::start_as_shipped(3, &[]).unwrap();
    let [m1, m2, m3] = ["m1", "m2", "m3"].map(|name| ensemble.member(name).clone());
    wait_for_same_state(&m1, &m2);
    wait_for_same_state(&m1, &m3);
    assert_eq!(
        ensemble.command("upgrade", &["status"]).unwrap()["finished"],
        true,
        "a new cluster has no upgrade to finish"
    );
    for emptied in [&m2, &m3] {
        ensemble.kill(&emptied.name).unwrap();
        std::fs::remove_dir_all(&emptied.data).unwrap();
    }
    ensemble.restart_together(&["m2", "m3"]).unwrap();
    for emptied in [&m2, &m3] {
        wait_for_words("its log", || emptied.log(), &["does not bootstrap a new cluster: m1 has the data of one"]);
        wait_for_words(
            "its health",
            || health(emptied),
            &["m1 refuses this member", "remove the member and add it again"],
        );
        assert_eq!(admin::status(&emptied.admin).unwrap()["term"], 0);
    }
}

#[test]
fn a_restored_member_begins_a_cluster_only_with_others_that_have_its_backup() {
    let mut ensemble = Ensemble::start_as_shipped(3, &[]).unwrap();
    let [m1, m2, m3] = ["m1", "m2", "m3"].map(|name| ensemble.member(name).clone());
    let backup = ensemble.data().join("backup");
    let put = || admin::post(&m1.etcd, "/v3/kv/put", r#"{"key":"a2V5","value":"dmFsdWU="}"#).unwrap().1;
    wait_for_words("a put", put, &["revision"]);
    wait_for_words("a backup", || conclave(&["snapshot", "save", "--admin", &m1.admin, text(&backup)]).output, &["OK"]);
    let restore = |member: &Member| well(&["snapshot", "restore", "--config", text(&member.config), text(&backup)]);
    for member in [&m1, &m2, &m3] {
        ensemble.kill(&member.name).unwrap();
        std::fs::remove_dir_all(&member.data).unwrap();
    }
    restore(&m1);
    ensemble.restart_together(&["m1", "m2", "m3"]).unwrap();
    for empty in [&m2, &m3] {
        wait_for_words("its log", || empty.log(), &["does not bootstrap a new cluster: m1 has the data of one"]);
        wait_for_words("its health", || health(empty), &["need the same restored backup"]);
    }

    ["m2", "m3"].iter().for_each(|name| ensemble.kill(name).unwrap());
    std::fs::remove_dir_all(&m2.data).unwrap();
    restore(&m2);
    ensemble.restart("m2").unwrap();
    let read = || admin::post(&m2.etcd, "/v3/kv/range", r#"{"key":"a2V5"}"#).unwrap().1;
    wait_for_words("a restored majority, which waits for no third member", read, &["dmFsdWU="]);
}

#[test]
fn a_member_that_joins_learns_its_id_from_the_cluster() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let m1 = ensemble.member("m1").clone();
    let replaced = ensemble.member("m3").clone();
    ensemble.make_leader("m1").unwrap();
    let listed = ensemble.member_command(&["list"]).unwrap();
    let peer = listed["members"][2]["peer"].as_str().unwrap().to_owned();
    ensemble.member_command(&["remove", "m3"]).unwrap();
    ensemble.forget("m3").unwrap();
    etcdctl(&m1.etcd, &["member", "add", "m3", &format!("--peer-urls=http://{peer}")], "").unwrap();
    // A translation numbers the members by their names: no ID of this file is right.
    let file = std::fs::read_to_string(&replaced.config).unwrap();
    let file = file
        .replace("id = 1", "id = x")
        .replace("id = 3", "id = 1")
        .replace("id = 2", "id = 4")
        .replace("id = x", "id = 2");
    std::fs::write(&replaced.config, format!("join = true\n{file}")).unwrap();
    std::fs::remove_dir_all(&replaced.data).unwrap();
    for _ in 0..2 {
        ensemble.restart("m3").unwrap();
        let votes = |report: &Value| {
            let own = &report["members"][2];
            report["can_commit"] == true && own["name"] == "m3" && own["voter"] == true
        };
        assert_eq!(admin::ask_until(&replaced.admin, "its name and its vote", votes).unwrap()["id"], 4);
        ensemble.kill("m3").unwrap();
    }
}

#[test]
fn a_request_is_answered_that_arrives_before_the_leader_has_its_way_back() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let [listens] = free_addresses();
    let relay = Relay::start(listens.clone()).unwrap();
    // A learner does not campaign when its connections break.
    ensemble.start_new_behind("m2", &["--learner"], &relay.address, &listens).unwrap();
    ensemble.wait_for_role("m2", "learner").unwrap();
    let [leader, follower] = ["m1", "m2"].map(|name| ensemble.member(name).clone());
    let forwarded = || {
        let metrics = admin::get(&follower.admin, "/metrics").unwrap().1;
        metrics.lines().find(|line| !line.starts_with('#') && line.contains("forwarded")).unwrap().to_owned()
    };
    let all_connected =
        |report: &Value| report["members"].as_array().unwrap().iter().all(|member| member["connected"] == true);
    etcdctl(&follower.etcd, &["put", "key", "before"], "").unwrap();

    relay.cut_and_hold_answers();
    admin::ask_until(&leader.admin, "a broken connection", |report| !all_connected(report)).unwrap();
    admin::ask_until(&follower.admin, "a new connection", all_connected).unwrap();
    let before = forwarded();
    let told = std::thread::scope(|threads| {
        let put = threads.spawn(|| admin::post(&follower.etcd, "/v3/kv/put", r#"{"key":"a2V5"}"#).unwrap());
        admin::ask_until(&follower.admin, "a forwarded request", |_| put.is_finished() || forwarded() != before)
            .unwrap();
        relay.release_answers();
        put.join().unwrap()
    });
    // On a slow machine the leader gives up its greeting, and with it the connection. The request fails with that, at once.
    assert!(told.0 == 200 || told.1.contains("previous leader failure"), "{told:?}");
}

#[test]
fn the_signals_of_reload_hooks_stop_no_member() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.member("m1");
    for signal in [Signal::HUP, Signal::USR1, Signal::USR2] {
        send(member.pid, signal).unwrap();
    }
    etcdctl(&member.etcd, &["put", "key", "value"], "").unwrap();
    assert!(conclave_e2e::process::is_there(member.pid).unwrap());
}
