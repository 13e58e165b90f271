//! Clients of etcd: watches that insist on a leader while leaders are killed, etcdctl with authentication on, and an old gRPC of Node.js.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use conclave_e2e::clients::etcdctl_at;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{CommandOutput, Process, run};

use super::{go_client, told};

/// Clients, each with one watch: so many that some of them reconnect before the others have elected.
const CLIENTS: &str = "30";

/// How often the leader is killed.
const KILLS: usize = 5;

/// No watch ends, and each hears of every write, though the leader is killed before it.
pub(crate) fn watches_over_killed_leaders(program: &str) -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start_as_shipped(3, &[])?;
    let mut watchers = Process::start(program, Command::new(go_client(program)?).arg(CLIENTS).args(ensemble.etcd()))?;
    watchers.wait_for_line("all watches", |line| line == "watching")?;
    for kill in 1..=KILLS {
        let leader = ensemble.leader_known_by("m1")?;
        ensemble.kill(&leader)?;
        watchers.write_line(&format!("after kill {kill}"))?;
        watchers.wait_for_line("the write on all watches", |line| line == format!("all heard after kill {kill}"))?;
        ensemble.restart(&leader)?;
        ensemble.leader_known_by(&leader)?;
    }
    drop(watchers);
    ensemble.stop()
}

/// What an administrator calls every day, as root, against one member and against all.
pub(crate) fn administration_by_a_user(program: &Path) -> anyhow::Result<()> {
    let ensemble = Ensemble::start(3)?;
    let first = &ensemble.members()[0].etcd;
    let call = |arguments: &[&str]| etcdctl_at(program, first, arguments, "");
    let by_root = |arguments: &[&str]| call(&[&["--user", "root:secret"], arguments].concat());
    for arguments in [
        &["user", "add", "root:secret"][..],
        &["role", "add", "root"],
        &["user", "grant-role", "root", "root"],
        &["auth", "enable"],
    ] {
        call(arguments)?;
    }
    ensure!(call(&["put", "key", "value"]).is_err(), "a write without a user is accepted");
    by_root(&["put", "key", "value"])?;
    ensure!(by_root(&["get", "key"])? == "key\nvalue\n", "root does not read what it wrote");
    for arguments in [["endpoint", "health", "--cluster"], ["endpoint", "status", "--cluster"]] {
        by_root(&arguments)?;
    }
    ensure!(by_root(&["member", "list"])?.lines().count() == 3, "three members are listed");
    by_root(&["alarm", "list"])?;
    by_root(&["defrag"])?;
    by_root(&["auth", "disable"])?;
    ensemble.stop()
}

/// Node's `etcd3` on a gRPC that ends a request only while it has a window: many puts at once, then gets, a watch and a lease.
pub(crate) fn many_calls_from_node() -> anyhow::Result<()> {
    let ensemble = Ensemble::start(3)?;
    let folder = told("CONCLAVE_NODE_ETCD")?;
    let mut node = Command::new("node");
    node.arg("many_calls.mjs").arg(&ensemble.members()[0].etcd).current_dir(folder);
    let CommandOutput { success, output, errors, .. } = run(&mut node, "")?;
    ensure!(success && output == "puts\ngets\nwatch\nlease\n", "many_calls.mjs:\n{output}{errors}");
    ensemble.stop()
}
