//! Servers that need long to load or to copy their data. Such a load or copy lasts until the test ends it.

use std::time::Duration;

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::send;
use conclave_e2e::redis::{Addresses, ReplicaSet, Server, debian_server};
use rustix::process::Signal;
use test_kit::{Wait, wait_until};

use super::{NAME, field, has_key, tell, wait_for_explanation, wait_for_failover, wait_for_field, write_everywhere};

/// With a delay of 100 ms for each key, a load or a copy would take five minutes.
const KEYS: &str = "3000";
const SLOW_LOAD: &str = "key-load-delay 100000";
const SLOW_COPY: &str = "rdb-key-save-delay 100000";
/// A server that loads answers after each key. No timeout ends a link.
const SETTINGS: &str = "loading-process-events-interval-bytes 1024\nrdbcompression no\nrepl-timeout 7200";

/// One member, a master and a replica. Both have the key `later`, which the master's RDB file lacks.
fn start() -> (Ensemble, String, ReplicaSet) {
    let ensemble = Ensemble::start_with(1, &["sentinel.down_after=600s"]).unwrap();
    let sentinel = ensemble.member("m1").sentinel.clone();
    let addresses = [Addresses::same(), Addresses::same()];
    let set = ReplicaSet::start_at(&debian_server(), NAME, &addresses, |_| vec![SETTINGS.to_owned()]).unwrap();

    let mut master = set.servers[0].client().unwrap();
    let fill = "for key = 1, ARGV[1] do redis.call('SETRANGE', key, 1024, 'x') end";
    master.ok(&["EVAL", fill, "0", KEYS]).unwrap();
    master.ok(&["SAVE"]).unwrap();
    // It is larger than the writes that a test gives the restarted master.
    master.ok(&["SET", "large", &"x".repeat(10_000)]).unwrap();
    write_everywhere(&set, 0, "later");

    set.monitor(&sentinel).unwrap();
    wait_for_field(&sentinel, "conclave-mode", "active");
    (ensemble, sentinel, set)
}

/// Adds lines to the file of a server, for its next start.
fn configure(server: &Server, lines: &str) {
    let file = server.configuration();
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + lines + "\n").unwrap();
}

fn wait_for_info(server: &Server, name: &str, expected: &str) {
    let check = || {
        let value = server.info(name)?;
        ensure!(value == expected, "{name} is {value}");
        Ok(())
    };
    wait_until(name, check);
}

fn begin_load(server: &mut Server) {
    configure(server, SLOW_LOAD);
    server.restart_without_waiting().unwrap();
    wait_for_info(server, "loading", "1");
}

fn end_load(server: &Server) {
    server.client().unwrap().ok(&["CONFIG", "SET", "key-load-delay", "0"]).unwrap();
    wait_for_info(server, "loading", "0");
}

/// Lets the master load for more than nine times `down-after-milliseconds`.
fn load_for_long(set: &mut ReplicaSet, sentinel: &str) {
    // The long delay of a full copy keeps a stall from deciding the test.
    configure(&set.servers[0], "repl-diskless-sync-delay 600");
    begin_load(&mut set.servers[0]);
    let is_long = || {
        let seconds: u64 = set.servers[0].info("uptime_in_seconds")?.parse()?;
        ensure!(seconds > 29, "the master has loaded for {seconds} seconds");
        Ok(())
    };
    Wait::new("a long load").interval(Duration::from_secs(1)).until(is_long).unwrap();
    tell(sentinel, "SET", &["down-after-milliseconds", "3000"]);
}

/// Waits until the row no longer names the process `old`, and checks that the replica has taken over with all keys.
fn assert_replaced(set: &ReplicaSet, sentinel: &str, old: &str) {
    wait_until("a decision", || field(sentinel, "runid") != old);
    assert_eq!(set.master_at(sentinel).unwrap(), 1, "the leader has kept the master");
    wait_for_failover(set, sentinel, 0);
    assert!(set.servers.iter().all(|server| has_key(server, "later")));
}

#[test]
fn a_replica_in_a_full_copy_replaces_a_hung_master() {
    let (_ensemble, sentinel, set) = start();
    let mut master = set.servers[0].client().unwrap();
    master.ok(&["CONFIG", "SET", "repl-backlog-size", "16kb", "rdb-key-save-delay", "100000"]).unwrap();
    // The replica misses more than the backlog holds.
    master.ok(&["MULTI"]).unwrap();
    master.ok(&["CLIENT", "KILL", "TYPE", "replica"]).unwrap();
    for _ in 0..10 {
        master.ok(&["SET", "large", &"x".repeat(30_000)]).unwrap();
    }
    master.ok(&["EXEC"]).unwrap();
    wait_for_info(&set.servers[1], "master_sync_in_progress", "1");

    // Once the leader misses the master, no stall of the test makes the replica stale.
    set.servers[0].pause();
    wait_until("the master's silence", || field(&sentinel, "last-ping-sent").parse::<u64>().unwrap() > 500);
    tell(&sentinel, "SET", &["down-after-milliseconds", "1000"]);
    set.wait_for_other_master(&sentinel, 0).unwrap();
    tell(&sentinel, "SET", &["down-after-milliseconds", "600000"]);

    set.servers[0].resume();
    wait_for_failover(&set, &sentinel, 0);
    assert!(set.servers.iter().all(|server| has_key(server, "later")));
}

#[test]
fn a_replica_that_has_begun_to_copy_a_master_with_less_replaces_it() {
    let (ensemble, sentinel, mut set) = start();
    let old = field(&sentinel, "runid");
    let member = ensemble.member("m1").pid;
    send(member, Signal::STOP).unwrap();
    configure(&set.servers[0], &format!("repl-diskless-sync no\n{SLOW_COPY}"));
    set.servers[0].restart().unwrap();
    wait_for_info(&set.servers[1], "master_sync_in_progress", "1");
    send(member, Signal::CONT).unwrap();
    assert_replaced(&set, &sentinel, &old);
}

#[test]
fn a_master_that_loads_an_older_file_for_long_is_replaced() {
    let (_ensemble, sentinel, mut set) = start();
    let old = field(&sentinel, "runid");
    load_for_long(&mut set, &sentinel);
    end_load(&set.servers[0]);
    assert_replaced(&set, &sentinel, &old);
}

#[test]
fn a_new_leader_replaces_a_master_that_has_loaded_an_older_file_for_long() {
    let (mut ensemble, sentinel, mut set) = start();
    let old = field(&sentinel, "runid");
    load_for_long(&mut set, &sentinel);
    ensemble.kill("m1").unwrap();
    end_load(&set.servers[0]);
    set.servers[0].client().unwrap().call(&["SET", "meanwhile", "1"]).unwrap();
    ensemble.restart("m1").unwrap();
    wait_until("the Sentinel port", || set.master_at(&sentinel));
    assert_replaced(&set, &sentinel, &old);
}

#[test]
fn a_master_with_less_is_replaced_by_a_replica_that_loads_for_longer() {
    let (ensemble, sentinel, mut set) = start();
    let old = field(&sentinel, "runid");
    set.servers[1].client().unwrap().ok(&["SAVE"]).unwrap();
    begin_load(&mut set.servers[1]);
    configure(&set.servers[0], "repl-diskless-sync-delay 600");
    set.servers[0].restart().unwrap();
    wait_for_explanation(&ensemble, "may have more data than the restarted master");
    end_load(&set.servers[1]);
    assert_replaced(&set, &sentinel, &old);
}

#[test]
fn a_master_that_loads_for_longer_than_its_reboot_period_is_replaced() {
    let (ensemble, sentinel, mut set) = start();
    tell(&sentinel, "SET", &["master-reboot-down-after-period", "0"]);
    begin_load(&mut set.servers[0]);
    wait_for_explanation(&ensemble, "the master loads its data");

    tell(&sentinel, "SET", &["master-reboot-down-after-period", "1000"]);
    set.wait_for_other_master(&sentinel, 0).unwrap();
    assert_eq!(set.servers[0].info("loading").unwrap(), "1");
    assert!(has_key(&set.servers[1], "later"));

    end_load(&set.servers[0]);
    wait_for_failover(&set, &sentinel, 0);
    assert!(has_key(&set.servers[0], "later"));
}
