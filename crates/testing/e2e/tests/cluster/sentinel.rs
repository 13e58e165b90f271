//! Failovers of real Redis servers. `cargo xtask clients` has the official clients, and `cargo xtask bench redis` the durations.
//!
//! All timeouts are longer than any stall, unless a test is about one.

mod access;
mod leader;
mod loads;
mod moving;
mod restarts;
mod servers;

use anyhow::ensure;
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::send;
use conclave_e2e::redis::{Client, ReplicaSet, Reply, Server, Writer, debian_server};
use rustix::process::Signal;
use test_kit::wait_until;

const NAME: &str = "orders";
/// No stall of the machine makes a server count as down. A killed master is still replaced.
const NEVER_DOWN: [&str; 2] = ["sentinel.down_after=600s", "sentinel.fast_failover=true"];

/// Members, and the Sentinel address of the first.
fn start_members(count: usize, settings: &[&str]) -> (Ensemble, String) {
    let ensemble = Ensemble::start_with(count, &[&NEVER_DOWN, settings].concat()).unwrap();
    let sentinel = ensemble.member("m1").sentinel.clone();
    (ensemble, sentinel)
}

/// Members that are in charge of a master and two replicas.
fn start(count: usize) -> (Ensemble, String, ReplicaSet) {
    let (ensemble, sentinel) = start_members(count, &[]);
    let set = ReplicaSet::start(&debian_server(), NAME, 2).unwrap();
    set.monitor(&sentinel).unwrap();
    wait_for_field(&sentinel, "conclave-mode", "active");
    (ensemble, sentinel, set)
}

/// Sends `SENTINEL VERB orders ARGUMENTS`.
fn tell(sentinel: &str, verb: &str, arguments: &[&str]) -> Reply {
    Client::connect(sentinel).unwrap().ok(&[&["SENTINEL", verb, NAME], arguments].concat()).unwrap()
}

fn field(sentinel: &str, name: &str) -> String {
    tell(sentinel, "MASTER", &[]).field(name).unwrap().to_owned()
}

fn wait_for_field(sentinel: &str, name: &str, expected: &str) {
    let check = || {
        let value = field(sentinel, name);
        ensure!(value == expected, "{name} is {value}");
        Ok(())
    };
    wait_until(expected, check);
}

/// Waits until `conclave status` has this problem, or no longer has it.
fn wait_for_problem(ensemble: &Ensemble, kind: &str, is_open: bool) {
    let check = || {
        let status = ensemble.command("status", &[])?;
        let problems = status["problems"].as_array().unwrap();
        ensure!(problems.iter().any(|problem| problem["kind"] == kind) == is_open, "{problems:?}");
        Ok(())
    };
    wait_until(kind, check);
}

/// Waits until `conclave why` has this text.
fn wait_for_explanation(ensemble: &Ensemble, text: &str) {
    let check = || {
        let explanation = ensemble.command("why", &[&format!("sentinel/{NAME}")])?.to_string();
        ensure!(explanation.contains(text), "{explanation}");
        Ok(())
    };
    wait_until(text, check);
}

/// Waits until the failover away from `old` has ended on all servers and in the row. Returns the new master.
fn wait_for_failover(set: &ReplicaSet, sentinel: &str, old: usize) -> usize {
    set.wait_for_other_master(sentinel, old).unwrap();
    set.wait_for_replicas(sentinel).unwrap();
    let master = set.wait_for_one_master(sentinel).unwrap();
    assert_ne!(master, old);
    master
}

/// Writes a key, and waits until all running replicas have it.
fn write_everywhere(set: &ReplicaSet, master: usize, key: &str) {
    set.servers[master].client().unwrap().ok(&["SET", key, "1"]).unwrap();
    for server in set.running() {
        let check = || {
            ensure!(has_key(server, key), "{} lacks {key}", server.address());
            Ok(())
        };
        wait_until("the key", check);
    }
}

fn has_key(server: &Server, key: &str) -> bool {
    server.client().and_then(|mut client| client.ok(&["EXISTS", key])).is_ok_and(|count| count == Reply::Integer(1))
}

fn start_writer(ensemble: &Ensemble) -> Writer {
    let sentinels = ensemble.members().iter().map(|member| member.sentinel.clone()).collect();
    Writer::start(sentinels, NAME, WAIT_TIMEOUT).unwrap()
}

fn assert_nothing_lost(writer: Writer, master: &Server) {
    writer.wait_for_progress().unwrap();
    assert_eq!(writer.stop().lost_at(&mut master.client().unwrap()).unwrap(), [0_u64; 0]);
}

#[test]
fn a_killed_master_is_replaced_on_every_member_and_returns_as_a_replica() {
    let (ensemble, sentinel, mut set) = start(3);
    let mut subscribers = Vec::new();
    for member in ensemble.members() {
        let mut subscriber = Client::connect(&member.sentinel).unwrap();
        subscriber.ok(&["SUBSCRIBE", "+switch-master"]).unwrap();
        subscribers.push(subscriber);
    }
    write_everywhere(&set, 0, "before");
    let writer = start_writer(&ensemble);

    set.servers[0].kill();
    let master = wait_for_failover(&set, &sentinel, 0);
    writer.wait_for_progress().unwrap();
    let event = format!("{NAME} 127.0.0.1 {} 127.0.0.1 {}", set.servers[0].port(), set.servers[master].port());
    for subscriber in &mut subscribers {
        // The reserved set has an event on this channel for each new leader.
        let mut texts = std::iter::repeat_with(|| subscriber.receive().unwrap().list()[2].text().unwrap().to_owned());
        assert_eq!(texts.find(|text| !text.starts_with("conclave ")).unwrap(), event);
    }

    set.servers[0].restart_empty().unwrap();
    assert_eq!(wait_for_failover(&set, &sentinel, 0), master);
    assert!(set.servers.iter().all(|server| has_key(server, "before")));
    assert_eq!(field(&sentinel, "config-epoch"), "1");
    let file = std::fs::read_to_string(set.servers[master].configuration()).unwrap();
    assert!(!file.contains("replicaof"), "{file}");
}

#[test]
fn a_read_takes_the_members_own_state_after_the_read_timeout_if_the_leader_is_paused() {
    let (ensemble, sentinel) = start_members(3, &["sentinel.read_timeout=100ms"]);
    tell(&sentinel, "MONITOR", &["127.0.0.1", "0", "2"]);

    // A member that has given up its leader answers anyway. So a pause counts only if the answers come before that.
    let read_in_pause = || {
        let leader = ensemble.leader_known_by("m1")?;
        let follower = if leader == "m1" { "m2" } else { "m1" };
        let mut client = Client::connect(&ensemble.member(follower).sentinel)?;
        client.ok(&["SENTINEL", "CKQUORUM", NAME])?;

        send(ensemble.member(&leader).pid, Signal::STOP)?;
        let quorum = client.call(&["SENTINEL", "CKQUORUM", NAME]).unwrap();
        let master = client.ok(&["SENTINEL", "MASTER", NAME]).unwrap();
        let known = ensemble.leader_known_by(follower).unwrap();
        send(ensemble.member(&leader).pid, Signal::CONT)?;

        ensure!(known == leader, "{follower} has given up {leader}");
        ensure!(matches!(&quorum, Reply::Error(error) if error.starts_with("NOQUORUM")), "{quorum:?}");
        Ok(master)
    };
    assert_eq!(wait_until("an answer without the leader", read_in_pause).field("ip").unwrap(), "127.0.0.1");
}

#[test]
fn a_planned_failover_loses_no_write_and_needs_no_full_copy() {
    let (ensemble, sentinel, set) = start(1);
    let full_copies = || set.servers.iter().map(|server| server.info("sync_full").unwrap()).collect::<Vec<_>>();
    let writer = start_writer(&ensemble);
    let before = full_copies();
    let mut master = 0;
    for _ in 0..3 {
        tell(&sentinel, "FAILOVER", &[]);
        master = wait_for_failover(&set, &sentinel, master);
        writer.wait_for_progress().unwrap();
    }
    assert_nothing_lost(writer, &set.servers[master]);
    assert_eq!(full_copies(), before);
}

#[test]
fn a_master_that_restarts_empty_wipes_no_replica() {
    let (ensemble, sentinel, mut set) = start(1);
    write_everywhere(&set, 0, "before");
    // The member sees only the new run ID, never a closed port. The long delay of a full copy keeps a stall from deciding the test.
    let member = ensemble.member("m1").pid;
    send(member, Signal::STOP).unwrap();
    let file = set.servers[0].configuration();
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + "repl-diskless-sync-delay 600\n").unwrap();
    set.servers[0].restart_empty().unwrap();
    assert!(!has_key(&set.servers[0], "before"));
    send(member, Signal::CONT).unwrap();

    wait_for_failover(&set, &sentinel, 0);
    assert!(set.servers.iter().all(|server| has_key(server, "before")));
}

#[test]
fn a_hung_master_is_replaced_and_loses_its_clients_when_it_wakes() {
    let (_ensemble, sentinel, set) = start(1);
    let mut client = set.servers[0].client().unwrap();
    client.ok(&["PING"]).unwrap();
    set.servers[0].pause();
    tell(&sentinel, "SET", &["down-after-milliseconds", "1000"]);
    set.wait_for_other_master(&sentinel, 0).unwrap();
    tell(&sentinel, "SET", &["down-after-milliseconds", "600000"]);

    set.servers[0].resume();
    wait_for_failover(&set, &sentinel, 0);
    assert!(client.call(&["PING"]).is_err(), "the old master kept a client");
}

#[test]
fn broken_connections_and_a_slow_command_change_no_master() {
    let (_ensemble, sentinel, set) = start(1);
    let mut client = set.servers[0].client().unwrap();
    let wait_for_poll = |client: &mut Client| {
        let check = || {
            let clients = client.ok(&["CLIENT", "LIST"])?;
            // The connection may lack its name: a busy server refuses `CLIENT SETNAME`.
            ensure!(clients.text().unwrap().contains("cmd=info"), "{clients:?}");
            Ok(())
        };
        wait_until("a new connection of the member", check);
    };
    for _ in 0..5 {
        // The replicas lose their links too, as after a fault of the network.
        for kind in ["replica", "normal"] {
            client.ok(&["CLIENT", "KILL", "TYPE", kind]).unwrap();
        }
        wait_for_poll(&mut client);
    }
    let spin = "local from = redis.call('TIME')[1] + 0 while redis.call('TIME')[1] - from < 3 do end";
    client.ok(&["CLIENT", "KILL", "TYPE", "normal"]).unwrap();
    client.ok(&["EVAL", spin, "0"]).unwrap();
    wait_for_poll(&mut client);

    assert_eq!(set.wait_for_one_master(&sentinel).unwrap(), 0);
    assert_eq!([field(&sentinel, "config-epoch"), field(&sentinel, "flags")], ["0", "master"]);
}

#[test]
fn the_fence_stops_a_master_that_is_cut_off_but_not_the_last_server() {
    let (ensemble, sentinel, mut set) = start(1);
    let member = ensemble.member("m1").pid;
    let write = |server: &Server| server.client()?.call(&["SET", "key", "1"]);
    tell(&sentinel, "SET", &["fence", "yes"]);
    // A stall of a replica lifts the fence for a moment, so the member stops at a time when it holds.
    let stop_while_fenced = || {
        send(member, Signal::CONT)?;
        set.servers[0].info("min_slaves_good_slaves")?;
        send(member, Signal::STOP)?;
        set.servers[0].info("min_slaves_good_slaves")
    };
    wait_until("the fence", stop_while_fenced);
    set.servers[1..].iter().for_each(Server::pause);
    let is_refused = || match write(&set.servers[0])? {
        Reply::Error(error) if error.starts_with("NOREPLICAS") => Ok(()),
        reply => anyhow::bail!("the master answers {reply:?}"),
    };
    wait_until("a refused write", is_refused);

    set.servers[0].kill();
    set.servers[1..].iter().for_each(Server::resume);
    send(member, Signal::CONT).unwrap();
    let master = wait_for_failover(&set, &sentinel, 0);
    wait_until("the fence of the new master", || set.servers[master].info("min_slaves_good_slaves"));

    set.servers[3 - master].kill();
    let is_lifted = || {
        ensure!(set.servers[master].info("min_slaves_good_slaves").is_err(), "the fence holds");
        set.servers[master].client()?.ok(&["SET", "key", "2"])
    };
    wait_until("a write without a replica", is_lifted);
}
