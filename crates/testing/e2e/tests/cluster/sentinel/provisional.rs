//! Masters that return during a provisional failover. `cargo xtask replay sentinel` has many more such stories, beside real Sentinels.

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::send;
use conclave_e2e::redis::{Addresses, ReplicaSet, Reply, Server, debian_server};
use rustix::process::Signal;
use test_kit::wait_until;

use super::{
    NAME, has_key, start_members, tell, wait_for_explanation, wait_for_failover, wait_for_field, wait_for_problem,
    write_everywhere,
};

const DURABLE: &str = "appendonly yes\nappendfsync always";

/// One member, and a master with an append-only file. Both servers have the key `before`.
fn start(replica: &str) -> (Ensemble, String, ReplicaSet) {
    let (ensemble, sentinel) = start_members(1, &[]);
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

fn write(server: &Server, key: &str) -> Reply {
    server.client().unwrap().call(&["SET", key, "1"]).unwrap()
}

#[test]
fn the_former_master_wins_if_the_new_one_returns_with_an_older_or_empty_disk() {
    for is_empty in [false, true] {
        let (ensemble, sentinel, mut set) = start("");
        set.servers[0].kill();
        set.wait_for_other_master(&sentinel, 0).unwrap();
        // The replica's file is from its first copy.
        if is_empty { set.servers[1].restart_empty() } else { set.servers[1].restart() }.unwrap();
        wait_for_explanation(&ensemble, "kept the restarted master");
        set.servers[0].restart().unwrap();
        assert_eq!(wait_for_failover(&set, &sentinel, 1), 0);
        assert!(set.servers.iter().all(|server| has_key(server, "before")));
    }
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
fn a_former_master_with_a_write_of_its_own_is_held_until_one_command_decides() {
    for (kept, kept_key, lost_key) in [(0, "unseen", "later"), (1, "later", "unseen")] {
        let (ensemble, sentinel, mut set) = start(DURABLE);
        // No poll sees the cut or the write.
        let member = ensemble.member("m1").pid;
        send(member, Signal::STOP).unwrap();
        set_cut(&set.servers[1], true);
        write(&set.servers[0], "unseen");
        set.servers[0].kill();
        set_cut(&set.servers[1], false);
        send(member, Signal::CONT).unwrap();
        set.wait_for_other_master(&sentinel, 0).unwrap();
        write(&set.servers[1], "later");

        set.servers[0].restart().unwrap();
        wait_for_problem(&ensemble, "sets_with_held_servers", true);
        wait_for_explanation(&ensemble, &format!("SENTINEL KEEP {NAME} 127.0.0.1 {}", set.servers[0].port()));
        let file = set.servers[0].configuration();
        wait_until("the saved role", || std::fs::read_to_string(&file).unwrap().contains("replicaof 127.0.0.1 0"));
        set.servers[0].restart().unwrap();
        assert!(matches!(write(&set.servers[0], "refused"), Reply::Error(error) if error.starts_with("READONLY")));
        assert!(has_key(&set.servers[0], "unseen"));
        let run_id = set.servers[0].info("run_id").unwrap();
        let listed = |name: &str| tell(&sentinel, "REPLICAS", &[]).list()[0].field(name).unwrap().to_owned();
        wait_until("the new process", || listed("runid") == run_id);
        assert_eq!(listed("flags"), "s_down,slave");

        tell(&sentinel, "KEEP", &["127.0.0.1", &set.servers[kept].port().to_string()]);
        assert_eq!(set.wait_for_one_master(&sentinel).unwrap(), kept);
        assert!(set.servers.iter().all(|server| has_key(server, kept_key) && !has_key(server, lost_key)));
        wait_for_problem(&ensemble, "sets_with_held_servers", false);
    }
}

#[test]
fn a_former_master_with_a_replica_outside_the_set_becomes_a_replica() {
    let (ensemble, sentinel, mut set) = start(DURABLE);
    set.servers[0].kill();
    set.wait_for_other_master(&sentinel, 0).unwrap();
    write(&set.servers[1], "later");
    // It announces a port at which nothing listens.
    let follows = format!("replicaof 127.0.0.1 {}", set.servers[0].port());
    let _outside = Server::start_at(&debian_server(), Addresses::different(), &[follows]).unwrap();
    set.servers[0].restart().unwrap();
    // Its file has never been rewritten, and has nothing that the new master lacks.
    wait_until("its copy of the new master", || has_key(&set.servers[0], "later"));
    wait_for_explanation(&ensemble, "(promotable)");
}
