//! Servers in unusual states: full, cut off from the leader, or at the address of another server.

use anyhow::ensure;
use conclave_e2e::redis::{Addresses, Client, Gate, ReplicaSet, Server, Trap, debian_server};
use test_kit::wait_until;

use super::{
    NAME, field, has_key, start, start_members, tell, wait_for_explanation, wait_for_failover, wait_for_field,
    wait_for_problem, write_everywhere,
};

#[test]
fn a_master_at_maxmemory_hands_over_to_the_lowest_priority_above_zero() {
    let (_ensemble, sentinel, set) = start(1);
    write_everywhere(&set, 0, "before");
    set.servers[0].client().unwrap().ok(&["CONFIG", "SET", "maxmemory", "1"]).unwrap();
    set.servers[1].client().unwrap().ok(&["CONFIG", "SET", "replica-priority", "0"]).unwrap();
    tell(&sentinel, "FAILOVER", &[]);
    assert_eq!(wait_for_failover(&set, &sentinel, 0), 2);
    assert!(has_key(&set.servers[2], "before"));
}

#[test]
fn an_idle_master_that_only_the_leader_cannot_reach_keeps_its_role() {
    let (ensemble, sentinel) = start_members(1, &[]);
    let addresses = [(); 3].map(|()| Addresses::same());
    let without_pings = |_: &Addresses| vec!["repl-ping-replica-period 3600\nrepl-timeout 7200".to_owned()];
    let mut set = ReplicaSet::start_at(&debian_server(), NAME, &addresses, without_pings).unwrap();
    // Only the member reaches the master through the gate.
    let detour = Addresses { announced: test_kit::free_address(), ..addresses[0].clone() };
    let gate = Gate::open(&detour, &Trap::default()).unwrap();
    tell(&sentinel, "MONITOR", &["127.0.0.1", detour.announced_port(), "2"]);
    set.wait_for_replicas(&sentinel).unwrap();
    wait_for_field(&sentinel, "conclave-mode", "active");
    let full_copies = set.servers[0].info("sync_full").unwrap();

    drop(gate);
    set.servers[0].client().unwrap().ok(&["CLIENT", "KILL", "TYPE", "normal"]).unwrap();
    tell(&sentinel, "SET", &["down-after-milliseconds", "5000"]);
    let is_tested_twice = || {
        assert_eq!([field(&sentinel, "config-epoch"), field(&sentinel, "flags")], ["0", "master"]);
        let links = set.servers[0].info("sync_partial_ok")?.parse::<u32>()?;
        ensure!(links > 2, "{links} new links");
        Ok(())
    };
    wait_until("two tests of the links", is_tested_twice);
    wait_for_problem(&ensemble, "server_errors", true);
    assert_eq!(set.servers[0].info("sync_full").unwrap(), full_copies);

    set.servers[0].kill();
    wait_for_field(&sentinel, "config-epoch", "1");
    set.wait_for_one_master(&sentinel).unwrap();
}

#[test]
fn the_master_of_another_set_at_the_address_of_a_replica_keeps_its_data() {
    let (ensemble, sentinel, mut set) = start(1);
    let address = set.servers[2].address().to_owned();
    set.servers[2].kill();
    let addresses = Addresses { direct: address.clone(), announced: address };
    // The set cannot log in until the other one has claimed the server, so no stall decides the test.
    let stranger = Server::start_at(&debian_server(), addresses, &["requirepass secret".to_owned()]).unwrap();
    let mut client = stranger.client().unwrap();
    client.ok(&["SET", "own", "1"]).unwrap();
    // The other set knows it by another name.
    let mut member = Client::connect(&sentinel).unwrap();
    member.ok(&["SENTINEL", "MONITOR", "other", "0x7f000001", &stranger.port().to_string(), "2"]).unwrap();
    member.ok(&["SENTINEL", "SET", "other", "auth-pass", "secret"]).unwrap();
    let is_claimed = || {
        ensure!(member.ok(&["SENTINEL", "MASTER", "other"])?.field("runid") != Some(""), "it has no run ID");
        Ok(())
    };
    wait_until("the claim of the other set", is_claimed);

    tell(&sentinel, "SET", &["auth-pass", "secret"]);
    wait_for_explanation(&ensemble, "a server of another set has its address");
    assert!(has_key(&stranger, "own") && stranger.info("role").unwrap() == "master");
}

#[test]
fn connections_to_servers_take_at_most_half_of_the_limit_on_connections() {
    let (ensemble, sentinel) = start_members(1, &["limits.client_connections=16"]);
    let servers = [(); 9].map(|()| Server::start(&debian_server(), &[]).unwrap());
    let mut member = Client::connect(&sentinel).unwrap();
    for port in servers.iter().map(|server| server.port().to_string()) {
        member.ok(&["SENTINEL", "MONITOR", &port, "127.0.0.1", &port, "2"]).unwrap();
    }
    wait_for_problem(&ensemble, "server_errors", true);
    let is_full = || {
        let mut connections = 0;
        for server in &servers {
            let clients = server.client()?.ok(&["CLIENT", "LIST"])?;
            connections += clients.text().unwrap().matches("name=conclave-sentinel").count();
        }
        ensure!(connections == 8, "the member has {connections} connections");
        Ok(())
    };
    wait_until("half of the limit", is_full);
}
