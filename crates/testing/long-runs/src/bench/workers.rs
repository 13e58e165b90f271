//! `cargo xtask bench workers`: the time in which the shards of the example job spread from one worker to four.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::go_program;
use conclave_e2e::process::Process;
use conclave_e2e::workers::python_job;
use serde_json::{Value, json};
use test_kit::Wait;

use crate::command_line::{numbers, say};

const PREFIX: &str = "/conclave/placement/jobs/";

pub(crate) fn main() -> anyhow::Result<()> {
    let [shards, target_seconds] = numbers([("--shards", 1000), ("--target-seconds", 10)])?;
    say("| library | shards | from one worker to four |\n|---|---|---|")?;
    let mut longest = Duration::ZERO;
    for (library, program) in [("Python", python_job()), ("Go", Command::new(go_program("placement-worker")))] {
        let time = spread(&program, shards)?;
        say(&format!("| {library} | {shards} | {:.1} s |", time.as_secs_f64()))?;
        longest = longest.max(time);
    }
    ensure!(
        longest.as_secs() < target_seconds,
        "the shards spread in {longest:.1?}, and the target is {target_seconds} s"
    );
    Ok(())
}

/// The time from the start of three further workers until the group is settled with even shares.
fn spread(program: &Command, shards: u64) -> anyhow::Result<Duration> {
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let endpoints = ensemble.etcd().join(",");
    let start = |name: &str| {
        let mut sh = Command::new("sh");
        sh.args(["-c", "exec \"$0\" \"$@\" > /dev/null"]).arg(program.get_program()).args(program.get_args());
        Process::start(name, sh.args([&endpoints, "jobs", name, "zone"]).stderr(Stdio::inherit()))
    };
    let values =
        |key: &str| etcdctl(&endpoints, &["get", "--prefix", "--print-value-only", &format!("{PREFIX}{key}")], "");
    let settled_with = |workers: u64| {
        Wait::new("even shares").interval(Duration::from_millis(200)).until(|| {
            let status: Value = serde_json::from_str(&values("status")?)?;
            let is_settled = status["health"] == "green" && status["settled"] == true;
            ensure!(is_settled && status["counts"]["workers"] == workers, "the status is {status}");
            let stored = values("shards/")?;
            let primaries = |number| stored.matches(&format!("\"primary\":\"w{number}\"")).count() as u64;
            ensure!((1..=workers).all(|number| primaries(number) >= shards / workers), "a worker lacks its share");
            Ok(())
        })
    };
    let spec = json!({"shards": {"orders": shards}, "stateful": false}).to_string();
    etcdctl(&endpoints, &["put", &format!("{PREFIX}spec"), &spec], "")?;
    let _first = start("w1")?;
    settled_with(1)?;
    let began = Instant::now();
    let _others = [start("w2")?, start("w3")?, start("w4")?];
    settled_with(4)?;
    Ok(began.elapsed())
}
