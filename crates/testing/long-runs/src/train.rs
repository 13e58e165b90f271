//! The training of profile-guided optimisation: short loads of all protocols on members of an instrumented build.
//! `cargo xtask package` runs it, and compiles the program again with the counts that the members write.
//!
//! The compiler optimises code for size if it never runs here. So each path that a benchmark measures needs a load, and each load
//! gets the same time. A member writes its counts when it exits, so no member is killed.

use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use conclave_e2e::binary;
use conclave_e2e::certificates::certificates;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{self, output_of};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use test_kit::PATIENT;

use crate::bench::{eureka, nacos, neighbours, redis, rocketmq};
use crate::command_line::{numbers, say};
use crate::compare::{self, lines::Protocol};

/// Sends each of its loads to the members for the given time.
type Loads = fn(&Ensemble, Duration) -> anyhow::Result<()>;

const LOADS: [(&str, Loads); 6] = [
    ("etcd", |ensemble, round| compare::train(ensemble, Protocol::Etcd, round)),
    ("ZooKeeper", |ensemble, round| compare::train(ensemble, Protocol::ZooKeeper, round)),
    ("RocketMQ", rocketmq::train),
    ("Nacos", nacos::train),
    ("Eureka", eureka::train),
    ("Redis and Sentinel", redis::train),
];

/// The members write snapshots during the loads.
const EARLY_SNAPSHOTS: &str = "limits.snapshot_log_bytes=32MiB";

pub(crate) fn main() -> anyhow::Result<()> {
    let [milliseconds] = numbers([("--milliseconds", 2000)])?;
    let round = Duration::from_millis(milliseconds);
    // Some loads have 1,000 connections. The members inherit the limit.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    say("training: etcd on a secure cluster")?;
    compare::train_secure(&[EARLY_SNAPSHOTS], round)?;
    for (name, loads) in LOADS {
        say(&format!("training: {name}"))?;
        let mut ensemble = Ensemble::start_with(3, &[EARLY_SNAPSHOTS])?;
        loads(&ensemble, round).context(name)?;
        back_up_and_restart(&mut ensemble).context(name)?;
        ensemble.stop()?;
    }
    say("training: lone writes of all protocols with TLS between the members, and large requests")?;
    let folder = tempfile::tempdir()?;
    certificates(folder.path(), &[])?;
    let files = [("certificate", "server.crt"), ("key", "server.key"), ("authorities", "ca.crt")];
    let tls = files.map(|(key, file)| format!("peers.tls_{key}={}", folder.path().join(file).display()));
    neighbours::training::lone_requests(&[PATIENT, &tls.each_ref().map(String::as_str)].concat(), round)?;
    neighbours::training::large_requests(PATIENT)
}

/// Saves a backup, and lets a member read its snapshot and its log again.
fn back_up_and_restart(ensemble: &mut Ensemble) -> anyhow::Result<()> {
    let member = ensemble.member("m1").clone();
    let mut save = Command::new(binary());
    output_of(save.args(["snapshot", "save", "--admin", &member.admin]).arg(ensemble.data().join("backup")), "")?;
    process::send(member.pid, Signal::TERM)?;
    ensemble.forget(&member.name)?;
    ensemble.restart(&member.name)?;
    ensemble.leader_known_by(&member.name).map(drop)
}
