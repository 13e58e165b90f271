//! The scenario for the example workers of a sharded job, in any language.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::path::Path;
use std::process::Command;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{Process, run};
use rustix::process::Signal;
use serde_json::Value;
use test_kit::eventually;

use super::group::{Group, primaries};

/// Workers join and leave, and the leader is killed. All workers append to one file, which shows the order of their work.
pub(super) async fn share_a_job(program: impl Fn() -> Command) {
    let mut ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let mut members = ensemble.members().to_vec();
    members.sort_by_key(|member| member.name != leader);
    let endpoints: Vec<String> = members.iter().map(|member| member.etcd.clone()).collect();
    let group = Group::connect(&endpoints[1..], None).await;
    let log = ensemble.data().join("work");
    OpenOptions::new().create_new(true).append(true).open(&log).unwrap();
    let worker = |name: &str| {
        let program = program();
        let mut sh = Command::new("sh");
        sh.args(["-c", "exec \"$@\" >> \"$0\""]).arg(&log).arg(program.get_program()).args(program.get_args());
        sh.args([&endpoints.join(","), Group::NAME, name, "zone"]);
        sh
    };
    let start = |name: &str| Process::start(name, &mut worker(name)).unwrap();

    group.apply(r#"{"shards":{"orders":6},"stateful":false}"#).await;
    let mut first = start("w1");
    wait_for_work(&log, &group.settled_with(1).await).await;
    let twin = run(&mut worker("w1"), "").unwrap();
    assert!(!twin.success && twin.errors.contains("the name w1 is in use"), "{twin:?}");

    let _second = start("w2");
    let shards = group.settled_with(2).await;
    assert_eq!(primaries(&shards), [3, 3]);
    wait_for_work(&log, &shards).await;

    // The workers' first endpoint is the leader's.
    ensemble.kill(&leader).unwrap();
    for member in &members[1..] {
        ensemble.leader_other_than(&member.name, &leader).unwrap();
    }
    let _third = start("w3");
    let shards = group.settled_with(3).await;
    assert_eq!(primaries(&shards), [2, 2, 2]);
    wait_for_work(&log, &shards).await;

    first.signal(Signal::TERM).unwrap();
    assert!(first.ended().unwrap().0.success());
    assert_eq!(group.get("workers/w1").await, Value::Null, "a worker that stops in order revokes its lease");
    let shards = group.settled_with(2).await;
    assert_eq!(primaries(&shards), [3, 3]);
    wait_for_work(&log, &shards).await;
    check_one_primary_at_a_time(&std::fs::read_to_string(&log).unwrap());
}

/// Waits until the primary of each shard has worked on it in the present epoch.
async fn wait_for_work(log: &Path, shards: &BTreeMap<String, Value>) {
    for (name, shard) in shards {
        let line = format!("{} works on {name} in epoch {}\n", shard["primary"].as_str().unwrap(), shard["epoch"]);
        eventually(&line, async || std::fs::read_to_string(log).unwrap().contains(&line)).await;
    }
}

/// No work follows work of a later epoch, and each epoch has one worker.
fn check_one_primary_at_a_time(log: &str) {
    let mut last = BTreeMap::new();
    for line in log.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let worker = words[0];
        let shard = words[3];
        let epoch = words[6].parse::<u64>().unwrap();
        if let Some(before) = last.insert(shard, (epoch, worker)) {
            assert!(before.0 < epoch || before == (epoch, worker), "{line:?} follows {before:?}:\n{log}");
        }
    }
}
