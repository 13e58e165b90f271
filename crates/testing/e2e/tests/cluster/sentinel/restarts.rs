//! Masters that stop and return, with the default of `sentinel.fast_failover`.
//! `cargo xtask replay sentinel` has many more such stories, beside real Sentinels.

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Addresses, ReplicaSet, Server, debian_server};
use test_kit::wait_until;

use super::{
    NAME, has_key, tell, wait_for_explanation, wait_for_failover, wait_for_field, wait_for_problem, write_everywhere,
};

const DURABLE: &str = "appendonly yes\nappendfsync always";

/// One member, and a master with an append-only file. Both servers have the key `before`.
fn start(replica: &str) -> (Ensemble, String, ReplicaSet) {
    let ensemble = Ensemble::start_with(1, &["sentinel.down_after=600s"]).unwrap();
    let sentinel = ensemble.member("m1").sentinel.clone();
    let addresses = [Addresses::same(), Addresses::same()];
    let lines = |own: &Addresses| vec![if own.direct == addresses[0].direct { DURABLE } else { replica }.to_owned()];
    let set = ReplicaSet::start_at(&debian_server(), NAME, &addresses, lines).unwrap();
    write_everywhere(&set, 0, "before");
    set.monitor(&sentinel).unwrap();
    wait_for_field(&sentinel, "conclave-mode", "active");
    (ensemble, sentinel, set)
}

/// Ends the link of a replica with a wrong password, or allows it again.
fn set_cut(replica: &Server, is_cut: bool) {
    let mut client = replica.client().unwrap();
    client.ok(&["CONFIG", "SET", "masterauth", if is_cut { "wrong" } else { "" }]).unwrap();
    client.ok(&["CLIENT", "KILL", "TYPE", "master"]).unwrap();
}

/// Ends the wait for a master that has stopped.
fn replace_master(set: &ReplicaSet, sentinel: &str, old: usize) {
    wait_for_field(sentinel, "flags", "s_down,o_down,master,disconnected");
    tell(sentinel, "FAILOVER", &[]);
    set.wait_for_other_master(sentinel, old).unwrap();
}

fn write(server: &Server, key: &str) {
    server.client().unwrap().ok(&["SET", key, "1"]).unwrap();
}

#[test]
fn a_master_that_returns_in_time_keeps_its_role_and_the_writes_that_no_replica_has() {
    let (ensemble, sentinel, mut set) = start(DURABLE);
    set_cut(&set.servers[1], true);
    write(&set.servers[0], "unseen");
    set.servers[0].kill();
    set_cut(&set.servers[1], false);
    wait_for_explanation(&ensemble, "the master has down-after-milliseconds to return");

    set.servers[0].restart().unwrap();
    wait_for_explanation(&ensemble, "kept the restarted master");
    assert_eq!(set.wait_for_one_master(&sentinel).unwrap(), 0);
    assert!(set.servers.iter().all(|server| has_key(server, "unseen")));
}

#[test]
fn a_master_that_has_lost_its_append_only_file_is_replaced_at_once() {
    let (_ensemble, sentinel, mut set) = start(DURABLE);
    set.servers[0].kill();
    // The long delay of a full copy keeps a stall from deciding the test.
    let file = set.servers[0].configuration();
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + "repl-diskless-sync-delay 600\n").unwrap();
    std::fs::remove_dir_all(file.with_file_name("appendonlydir")).unwrap();

    set.servers[0].restart().unwrap();
    assert_eq!(wait_for_failover(&set, &sentinel, 0), 1);
    assert!(set.servers.iter().all(|server| has_key(server, "before")));
}

#[test]
fn a_new_leader_keeps_a_restarted_master_that_has_fewer_keys_than_its_replica() {
    let (mut ensemble, sentinel, mut set) = start(DURABLE);
    write_everywhere(&set, 0, "deleted");
    ensemble.kill("m1").unwrap();
    set_cut(&set.servers[1], true);
    set.servers[0].client().unwrap().ok(&["DEL", "deleted"]).unwrap();
    set.servers[0].restart().unwrap();
    ensemble.restart("m1").unwrap();
    wait_for_explanation(&ensemble, "kept the restarted master");
    set_cut(&set.servers[1], false);
    assert_eq!(set.wait_for_one_master(&sentinel).unwrap(), 0);
    assert!(set.servers.iter().all(|server| !has_key(server, "deleted")));
}

#[test]
fn an_outdated_former_master_waits_for_the_last_master() {
    let (ensemble, sentinel, mut set) = start(DURABLE);
    set.servers[0].kill();
    replace_master(&set, &sentinel, 0);
    write(&set.servers[1], "later");
    set.servers[1].kill();

    set.servers[0].restart().unwrap();
    wait_for_explanation(&ensemble, "has missed a failover, so the master has failover-timeout to return");
    wait_for_problem(&ensemble, "sets_without_master", true);

    set.servers[1].restart().unwrap();
    assert_eq!(wait_for_failover(&set, &sentinel, 0), 1);
    assert!(set.servers.iter().all(|server| has_key(server, "later")));
    wait_for_explanation(&ensemble, &format!("replaced the data of {}", set.servers[0].address()));
}

#[test]
fn a_former_master_with_a_replica_outside_the_set_becomes_a_replica() {
    let (ensemble, sentinel, mut set) = start(DURABLE);
    set.servers[0].kill();
    replace_master(&set, &sentinel, 0);
    write(&set.servers[1], "later");
    // It announces a port at which nothing listens.
    let follows = format!("replicaof 127.0.0.1 {}", set.servers[0].port());
    let _outside = Server::start_at(&debian_server(), Addresses::different(), &[follows]).unwrap();
    set.servers[0].restart().unwrap();
    wait_until("its copy of the new master", || has_key(&set.servers[0], "later"));
    wait_for_explanation(&ensemble, "(promotable)");
}
