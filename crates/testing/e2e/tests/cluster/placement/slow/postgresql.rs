//! The example with real PostgreSQL: hosts and servers fail while clients insert rows.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::free_addresses;
use conclave_e2e::process::{CommandOutput, Process, run, send, wait_gone};
use conclave_e2e::workers::{NOBODY, SYSTEM_PYTHON, copy_postgresql_example, postgresql_variables};
use rustix::process::{Signal, geteuid};
use serde_json::json;
use tempfile::TempDir;
use test_kit::{eventually, wait_until};

use super::libraries::on_any_disk;
use super::signal_quorum;
use crate::placement::group::{Group, primaries};

const SEGMENTS: usize = 3;
const PASSWORD: &str = "secret";

/// No lease ends because the machine is busy. The test ends that of a failed host itself.
const TTL_SECONDS: &str = "600";

/// The rows that one `psql` inserts, each in a transaction of its own.
const BATCH: usize = 25;

/// A copy of the example that any user can read, with the data of all hosts.
struct Example {
    folder: TempDir,
    endpoints: String,
    ttl_seconds: &'static str,
}

impl Example {
    fn copy(endpoints: &[String], ttl_seconds: &'static str) -> Example {
        let folder = tempfile::tempdir().unwrap();
        copy_postgresql_example(folder.path()).unwrap();
        if geteuid().is_root() {
            std::os::unix::fs::chown(folder.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        }
        Example { folder, endpoints: endpoints.join(","), ttl_seconds }
    }

    fn script(&self, name: &str) -> Command {
        let mut command = Command::new(SYSTEM_PYTHON);
        command.args([name, &self.endpoints, Group::NAME]).current_dir(self.folder.path()).env("PGPASSWORD", PASSWORD);
        command.envs(postgresql_variables(self.folder.path()));
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY).env("HOME", self.folder.path());
        }
        command
    }

    fn start_host(&self, name: &'static str, first_port: usize) -> Host<'_> {
        let mut command = self.script("host.py");
        command.args([name, "--data", name, "--ttl", self.ttl_seconds, "--first-port", &first_port.to_string()]);
        Host { example: self, name, process: Process::start(name, &mut command).unwrap() }
    }

    /// Runs SQL on the primary of a segment, up to the first error.
    fn sql(&self, segment: usize, sql: &str) -> CommandOutput {
        run(self.script("psql.py").args([&format!("segment-{segment}"), "-XAtq", "-v", "ON_ERROR_STOP=1"]), sql)
            .unwrap()
    }

    /// The same once the segment has a primary that takes connections. Returns the output.
    fn sql_when_ready(&self, segment: usize, sql: &str) -> String {
        wait_until(sql, || Some(self.sql(segment, sql)).filter(|result| result.success)).output
    }
}

/// A running `host.py`. Dropping it kills it, and waits for the end of its servers.
struct Host<'a> {
    example: &'a Example,
    name: &'static str,
    process: Process,
}

impl Host<'_> {
    /// The data folder and the postmaster of each server that runs.
    fn servers(&self) -> Vec<(PathBuf, u32)> {
        let children = |folder| std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let folders = children(self.example.folder.path().join(self.name)).flat_map(children);
        let server = |data: PathBuf| {
            let postmaster = std::fs::read_to_string(data.join("postmaster.pid")).ok()?.lines().next()?.parse().ok()?;
            Some((data, postmaster))
        };
        folders.filter_map(server).collect()
    }
}

impl Drop for Host<'_> {
    fn drop(&mut self) {
        let servers = self.servers();
        // It fails only for a host that has ended by itself.
        let _ = self.process.signal(Signal::KILL);
        for (_, server) in servers {
            assert!(wait_gone(server).is_ok() || std::thread::panicking(), "a server has outlived {}", self.name);
        }
    }
}

/// The first of as many free ports in a row as there are segments.
fn free_ports() -> usize {
    loop {
        let ports = free_addresses::<SEGMENTS>().map(|address| address.rsplit(':').next().unwrap().parse().unwrap());
        if ports.is_sorted_by(|port: &usize, next| port + 1 == *next) {
            return ports[0];
        }
    }
}

/// A client that inserts rows into one segment, and remembers those whose commit was acknowledged.
struct Writer {
    committed: Arc<AtomicUsize>,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<BTreeSet<usize>>>,
}

impl Writer {
    fn start(example: Arc<Example>, segment: usize) -> Writer {
        example.sql_when_ready(segment, "create table if not exists rows (id bigint primary key);");
        let committed = Arc::<AtomicUsize>::default();
        let is_stopped = Arc::<AtomicBool>::default();
        let count = Arc::clone(&committed);
        let stop = Arc::clone(&is_stopped);
        let thread = std::thread::spawn(move || {
            let mut rows = BTreeSet::new();
            for first in (0..).step_by(BATCH).take_while(|_| !stop.load(Ordering::Relaxed)) {
                // The pause keeps a session busy at any moment, without taking a whole core.
                let insert = |id| format!("insert into rows values ({id});\n\\echo {id}\nselect pg_sleep(0.02);\n");
                let result = example.sql(segment, &(first..first + BATCH).map(insert).collect::<String>());
                rows.extend(ids(&result.output));
                count.store(rows.len(), Ordering::Relaxed);
                if !result.success {
                    std::thread::sleep(Duration::from_millis(500));
                }
            }
            rows
        });
        Writer { committed, is_stopped, thread: Some(thread) }
    }

    fn stop(mut self) -> BTreeSet<usize> {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.thread.take().unwrap().join().unwrap()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }
}

/// Waits until each writer has more further commits than one batch has, so some of them begin after this call.
fn advance(writers: &[Writer]) {
    let goals: Vec<usize> = writers.iter().map(|writer| writer.committed.load(Ordering::Relaxed) + BATCH).collect();
    for (writer, goal) in writers.iter().zip(goals) {
        wait_until("further commits", || writer.committed.load(Ordering::Relaxed) > goal);
    }
}

fn ids(output: &str) -> impl Iterator<Item = usize> {
    output.lines().filter(|line| !line.is_empty()).map(|line| line.parse().unwrap())
}

/// Stops a host's process while its servers run on. Its primary of this segment must acknowledge nothing after the failover.
async fn hang(host: &mut Host<'_>, group: &Group, segment: usize, port: usize) {
    let psql = |sql: &str| {
        let mut command = Command::new(conclave_e2e::tool("bin/psql"));
        command.args(["-XAtq", "-h", "127.0.0.1", "-p", &port.to_string(), "-U", "postgres", "-c", sql]);
        command.env("PGPASSWORD", PASSWORD);
        command
    };
    host.process.signal(Signal::STOP).unwrap();
    group.end_lease_of(host.name).await;
    let is_replaced = |shard: &serde_json::Value| shard["primary"].as_str().is_some_and(|primary| primary != host.name);
    group.wait(&format!("shards/segment-{segment}"), is_replaced).await;
    host.example.sql_when_ready(segment, "select 1;");

    let mut late = Process::start("psql", &mut psql("insert into rows values (-1)")).unwrap();
    let waits = "select 1 from pg_stat_activity where wait_event = 'SyncRep' and query like '%(-1)'";
    wait_until("a commit that waits for the mirror", || run(&mut psql(waits), "").unwrap().output == "1\n");
    host.process.signal(Signal::CONT).unwrap();
    assert!(!late.ended().unwrap().0.success(), "a deposed primary has acknowledged a commit");
}

/// Waits until each host has one primary, and all mirrors are in sync. Returns the shards.
async fn balanced(group: &Group) -> BTreeMap<String, serde_json::Value> {
    let is_served = |shard: &serde_json::Value| shard["primary"].is_string();
    eventually("one primary on each host", async || {
        Some(group.settled_with(3).await)
            .filter(|shards| primaries(shards) == [1; SEGMENTS] && shards.values().all(is_served))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn postgresql_loses_no_committed_row_when_hosts_fail() {
    let ensemble = Ensemble::start(1).unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let example = Arc::new(Example::copy(&ensemble.etcd(), TTL_SECONDS));
    let ports = [(); 3].map(|()| free_ports());
    let [first, mut second, _third] =
        [("h1", 0), ("h2", 1), ("h3", 2)].map(|(name, at)| example.start_host(name, ports[at]));
    for host in ["h1", "h2", "h3"] {
        group.wait(&format!("workers/{host}"), |_| true).await;
    }
    let spec = std::fs::read_to_string(example.folder.path().join("spec.json")).unwrap();
    let mut spec = on_any_disk(serde_json::from_str(&spec).unwrap());
    // A host that returns gets a primary after half of this time.
    spec["timeout"] = json!("10s");
    assert_eq!(group.apply(&spec.to_string()).await["error"], json!(null));
    let host = balanced(&group).await["segment-0"]["primary"].as_str().unwrap().to_owned();
    group.wait(&format!("reports/{host}/segment-0"), |report| report["bytes"].as_u64() > Some(1 << 20)).await;
    assert!(group.get(&format!("workers/{host}")).await["disk"]["total"].as_u64() > Some(0));
    let writers: Vec<Writer> = (0..SEGMENTS).map(|segment| Writer::start(Arc::clone(&example), segment)).collect();
    advance(&writers);

    drop(first);
    group.end_lease_of("h1").await;
    group.wait("status", |status| status["health"] == "yellow" && status["absent"]["h1"].is_number()).await;
    advance(&writers);

    // The old primary returns as a mirror. Then a hand-over gives the host a primary again.
    let _first = example.start_host("h1", ports[0]);
    let shards = balanced(&group).await;
    advance(&writers);

    let segment = shards.values().position(|shard| shard["primary"] == "h2").unwrap();
    hang(&mut second, &group, segment, ports[1] + segment).await;
    // The host registers again. It has a commit that its successor lacks, so it needs a full copy.
    balanced(&group).await;
    advance(&writers);

    check_rows(&example, writers);
}

/// Waits for further commits, and for a mirror in sync. Returns the primary's host, then the mirror's.
async fn recovered<'a>(group: &Group, writers: &[Writer], mut hosts: [Host<'a>; 2]) -> [Host<'a>; 2] {
    advance(writers);
    group.apply(&one_segment().to_string()).await;
    let shards = group.settled_with(2).await;
    hosts.sort_by_key(|host| shards["segment-0"]["primary"] != host.name);
    hosts
}

fn one_segment() -> serde_json::Value {
    on_any_disk(json!({"shards": {"segment": 1}, "stateful": true, "replicas": 2, "delay": "1h", "rebalance": "none"}))
}

/// Stops a postmaster and its children.
fn freeze(postmaster: u32) {
    send(postmaster, Signal::STOP).unwrap();
    for child in run(Command::new("pgrep").args(["-P", &postmaster.to_string()]), "").unwrap().output.lines() {
        // It fails only for a session that has just ended.
        let _ = send(child.parse().unwrap(), Signal::STOP);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn postgresql_survives_a_hung_server_a_failed_hand_over_an_outage_and_a_wiped_host() {
    let ensemble = Ensemble::start(3).unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let example = Arc::new(Example::copy(&ensemble.etcd(), "10"));
    let hosts = ["h1", "h2"].map(|name| example.start_host(name, free_ports()));
    group.apply(&one_segment().to_string()).await;
    let writers = vec![Writer::start(Arc::clone(&example), 0)];
    let hosts = recovered(&group, &writers, hosts).await;

    let (_, postmaster) = hosts[0].servers()[0];
    freeze(postmaster);
    group.failure(&format!("reports/{}/segment-0", hosts[0].name), "was silent").await;
    wait_gone(postmaster).unwrap();
    let hosts = recovered(&group, &writers, hosts).await;

    // The mirror runs, and cannot start again.
    let settings = hosts[1].servers()[0].0.join("postgresql.conf");
    writeln!(std::fs::File::options().append(true).open(settings).unwrap(), "work_mem = lots").unwrap();
    let mut pinned = one_segment();
    pinned["pin"] = json!({"segment-0": [hosts[1].name, hosts[0].name]});
    group.apply(&pinned.to_string()).await;
    let report = group.failure(&format!("reports/{}/segment-0", hosts[1].name), "has ended").await;
    assert!(report["in_sync"].as_array().unwrap().contains(&json!(hosts[0].name)), "{report}");
    group.apply(&one_segment().to_string()).await;
    let hosts = recovered(&group, &writers, hosts).await;

    let (_, postmaster) = hosts[0].servers()[0];
    signal_quorum(&ensemble, Signal::STOP);
    let stopped = wait_gone(postmaster);
    signal_quorum(&ensemble, Signal::CONT);
    stopped.unwrap();
    ensemble.leader_known_by("m1").unwrap();
    let hosts = recovered(&group, &writers, hosts).await;

    // Both hosts end, and the mirror's returns first, under its name and without its data.
    let [primary, mirror] = hosts.each_ref().map(|host| host.name);
    drop(hosts);
    group.end_lease_of(mirror).await;
    group.end_lease_of(primary).await;
    std::fs::remove_dir_all(example.folder.path().join(mirror)).unwrap();
    let wiped = example.start_host(mirror, free_ports());
    let status = group.wait("status", |status| status["counts"]["workers"] == 1 && status["settled"] == true).await;
    assert!(status["health"] == "red" && group.get("shards/segment-0").await["primary"].is_null(), "{status}");
    let _hosts = recovered(&group, &writers, [wiped, example.start_host(primary, free_ports())]).await;
    check_rows(&example, writers);
}

#[test]
fn postgresql_knows_diverged_data_and_starts_beside_a_stale_lock_file() {
    let example = Example::copy(&[], "10");
    let script = include_str!("../../../../scripts/placement/postgresql_restarts.py");
    std::fs::write(example.folder.path().join("restarts.py"), script).unwrap();
    let output = run(example.script("restarts.py").arg(free_ports().to_string()), "").unwrap();
    assert!(output.success, "{output:?}");
}

fn check_rows(example: &Example, writers: Vec<Writer>) {
    for (segment, writer) in writers.into_iter().enumerate() {
        let committed = writer.stop();
        let found = example.sql_when_ready(segment, "select id from rows;");
        assert!(!found.contains('-'), "segment-{segment} has the row of the deposed primary");
        let found: BTreeSet<usize> = ids(&found).collect();
        let lost: Vec<&usize> = committed.difference(&found).collect();
        assert!(lost.is_empty(), "segment-{segment} has lost {lost:?} of {} committed rows", committed.len());
    }
}
