//! The PostgreSQL example of placement in the lab: one segment with a primary and a mirror. It has no original.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::process;
use conclave_e2e::workers::{NOBODY, SYSTEM_PYTHON, copy_postgresql_example, postgresql_variables};
use serde_json::Value;
use test_kit::Wait;

use crate::faults::lab::Lab;
use crate::faults::meter::{Service, locked};
use crate::faults::network::{Host, MEMBERS, run};
use crate::faults::scenario::Scenario;
use crate::faults::system::{Engines, Losses, Side, System, Workload};

const PORT: u16 = 2379;
const PREFIX: &str = "/conclave/placement/lab/";
const SPEC: &str = r#"{"shards":{"segment":1},"stateful":true,"replicas":2,"delay":"1h","rebalance":"none"}"#;
const PASSWORD: &str = "secret";
/// A mount of the lab's own. The user `nobody` may be unable to reach the lab's folder.
const EXAMPLE: &str = "/mnt";
const FAILOVER_SECONDS: u32 = 30;
/// The rows that one `psql` inserts, each in a transaction of its own.
const BATCH: u64 = 5;

pub(super) const SYSTEM: System = System {
    name: "postgresql",
    port: PORT,
    settings: "",
    original: None,
    workload: start,
    engines: Engines::Synchronous,
    hold: Duration::from_secs(FAILOVER_SECONDS as u64),
    scenarios: &[
        Scenario::new("primary-killed", |lab, at| lab.kill(&at.engines[..1])).serves_within(FAILOVER_SECONDS),
        Scenario::new("primary-paused", |lab, at| lab.pause(at.engines[0])).serves_within(FAILOVER_SECONDS),
        Scenario::new("primary-disk-full", |lab, at| lab.fill_disk(at.engines[0])).serves_within(FAILOVER_SECONDS),
    ],
};

/// Runs etcdctl at the first member that answers.
fn etcdctl(arguments: &[&str]) -> anyhow::Result<String> {
    let ask = |host: Host| {
        let mut command = Command::new("etcdctl");
        command.args(["--dial-timeout=1s", "--command-timeout=1s", "--endpoints", &host.address(PORT)]);
        run(command.args(arguments).env("ETCDCTL_API", "3"), "")
    };
    ask(MEMBERS[0]).or_else(|_| ask(MEMBERS[1])).or_else(|_| ask(MEMBERS[2]))
}

fn value(key: &str) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(&etcdctl(&["get", "--print-value-only", &format!("{PREFIX}{key}")])?)?)
}

fn primary(hosts: &[Host]) -> anyhow::Result<Host> {
    let shard = value("shards/segment-0")?;
    hosts
        .iter()
        .copied()
        .find(|host| shard["primary"] == host.to_string())
        .with_context(|| format!("no primary: {shard}"))
}

/// SIGKILL ends a late client, because a cancelled commit would look acknowledged.
fn psql(host: Host) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--foreground", "-s", "KILL", "3", "psql", "-XAtq", "-v", "ON_ERROR_STOP=1"]);
    command.args(["-U", "postgres", "-p", "6000", "-h", &host.ip()]).env("PGPASSWORD", PASSWORD);
    command
}

fn start_host(lab: &mut Lab) -> anyhow::Result<Host> {
    let host = lab.add_host()?;
    let data = Path::new(EXAMPLE).join(host.to_string());
    std::fs::create_dir(&data)?;
    std::os::unix::fs::chown(lab.disk(host), Some(NOBODY), Some(NOBODY))?;
    run(Command::new("mount").arg("--bind").arg(lab.disk(host)).arg(&data), "")?;
    let mut command = Command::new("setpriv");
    command.args([format!("--reuid={NOBODY}"), format!("--regid={NOBODY}")]);
    command.args(["--clear-groups", "env", "-C", EXAMPLE, SYSTEM_PYTHON, "host.py"]);
    command.args([&MEMBERS.map(|member| member.address(PORT)).join(","), "lab", &host.to_string()]);
    command.args(["--address", &host.ip(), "--data"]).arg(data).env("PGPASSWORD", PASSWORD).env("HOME", EXAMPLE);
    lab.install(host, command.envs(postgresql_variables(Path::new(EXAMPLE))))?;
    Ok(host)
}

fn start(lab: &mut Lab, _: Side) -> anyhow::Result<Box<dyn Workload>> {
    let copy = tempfile::tempdir()?;
    copy_postgresql_example(copy.path())?;
    // A killed server leaves its shared memory behind.
    for folder in [EXAMPLE, "/dev/shm"] {
        run(Command::new("mount").args(["-t", "tmpfs", "lab", folder]), "")?;
    }
    run(Command::new("cp").arg("-aT").arg(copy.path()).arg(EXAMPLE), "")?;
    let hosts = vec![start_host(lab)?, start_host(lab)?];
    Wait::new("the spec").until(|| etcdctl(&["put", &format!("{PREFIX}spec"), SPEC]))?;
    // Compressed rows would need no large packets.
    let table = "create table if not exists rows (id bigint primary key, filler text);
        alter table rows alter filler set storage plain;";
    Wait::new("the table").interval(Duration::from_secs(1)).until(|| run(&mut psql(primary(&hosts)?), table))?;
    let segment = Segment { hosts, committed: Arc::default() };
    let client = segment.clone();
    let service = lab.meter.service("postgresql commits");
    std::thread::spawn(move || client.write(&service));
    Ok(Box::new(segment))
}

#[derive(Clone)]
struct Segment {
    hosts: Vec<Host>,
    /// The rows that were acknowledged since the last audit.
    committed: Arc<Mutex<Vec<String>>>,
}

impl Segment {
    /// The client stays with its server until a commit fails. So it also writes to a deposed primary.
    fn write(&self, service: &Service) {
        let mut server = self.hosts[0];
        for batch in 0_u64.. {
            let insert = |id| format!("insert into rows values ({id}, '{}');\n\\echo {id}\n", "x".repeat(2000));
            let sql = (batch * BATCH..(batch + 1) * BATCH).map(insert).collect::<Vec<_>>().concat();
            let output = process::run(&mut psql(server), &sql).map(|ended| ended.output).unwrap_or_default();
            locked(&self.committed).extend(output.lines().map(str::to_owned));
            if output.is_empty() {
                server = primary(&self.hosts).unwrap_or(server);
            } else {
                service.served();
            }
            std::thread::sleep(Duration::from_millis(300));
        }
    }
}

impl Workload for Segment {
    fn settled(&mut self) -> anyhow::Result<Vec<Host>> {
        let status = value("status")?;
        let primary = primary(&self.hosts)?;
        ensure!(status["health"] == "green" && status["settled"] == true, "the status is {status}");
        let mirrors = run(&mut psql(primary), "select count(*) from pg_stat_replication where sync_state = 'sync';")?;
        ensure!(mirrors.trim() == "1", "{primary} has no synchronous mirror");
        self.hosts.sort_by_key(|host| *host != primary);
        Ok(self.hosts.clone())
    }

    fn audit(&mut self) -> anyhow::Result<Losses> {
        let committed = locked(&self.committed).clone();
        let found = run(&mut psql(primary(&self.hosts)?), "select id from rows;")?;
        let found: BTreeSet<&str> = found.lines().collect();
        locked(&self.committed).drain(..committed.len());
        let lost_writes = committed.iter().filter(|id| !found.contains(id.as_str())).count() as u64;
        Ok(Losses { checked: committed.len() as u64, lost_writes, ..Losses::default() })
    }
}
