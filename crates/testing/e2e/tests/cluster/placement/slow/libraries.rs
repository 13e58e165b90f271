//! The libraries for Python and Go go through the same scenarios: failing callbacks, an outage, TLS and logins.

use std::fs;
use std::process::Command;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::go_program;
use conclave_e2e::process::{Process, run, send};
use conclave_e2e::workers::{python_job, python_worker};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::signal_quorum;
use crate::etcd_clients::certified_member;
use crate::placement::group::Group;

fn go_job() -> Command {
    Command::new(go_program("placement-worker"))
}

/// The workers report the real disk, and its use must not decide a test.
pub(super) fn on_any_disk(mut spec: Value) -> Value {
    spec["disk_low"] = json!(100);
    spec["disk_high"] = json!(100);
    spec
}

/// Its errors are heard as its output. The last argument is the zone of a job, or the data folder of a scripted worker.
fn worker(program: &Command, endpoints: &str, name: &str, last: &str) -> Command {
    let mut sh = Command::new("sh");
    sh.args(["-c", "exec \"$0\" \"$@\" 2>&1"]).arg(program.get_program()).args(program.get_args());
    sh.args([endpoints, Group::NAME, name, last]);
    sh
}

/// An error and a missed deadline move the role. A primary that cannot be stopped ends its process, and its data are dropped later.
async fn callbacks_fail(program: Command) {
    let ensemble = Ensemble::start(1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let start = |name: &str| {
        let mut command = worker(&program, &ensemble.etcd()[0], name, name);
        Process::start(name, command.current_dir(folder.path())).unwrap()
    };
    let spec = json!({"shards": {"orders": 1}, "stateful": true, "replicas": 2, "rebalance": "none", "delay": "0s"});
    let spec = on_any_disk(spec);
    let primary = async || {
        group.apply(&spec.to_string()).await;
        group.settled_with(2).await["orders-0"]["primary"].as_str().unwrap().to_owned()
    };
    let mut workers = ["a", "b"].map(start);
    for (file, reason) in [("fail", "the test asks for an error"), ("hang", "missed its deadline")] {
        let name = primary().await;
        let file = folder.path().join(&name).join(file);
        fs::write(&file, "").unwrap();
        let report = group.failure(&format!("reports/{name}/orders-0"), reason).await;
        assert_eq!(report["in_sync"].as_array().unwrap().len(), 2, "{report}");
        workers[usize::from(name == "b")].wait_for_line("the stop", |line| line == "stop orders-0").unwrap();
        group.wait("shards/orders-0", |shard| shard["primary"].as_str().is_some_and(|next| next != name)).await;
        fs::remove_file(file).unwrap();
    }

    let name = primary().await;
    let data_id = group.get(&format!("workers/{name}")).await["data_id"].clone();
    fs::write(folder.path().join(&name).join("block"), "").unwrap();
    let (status, lines) = workers[usize::from(name == "b")].ended().unwrap();
    assert!(!status.success() && lines.iter().any(|line| line.contains("has not returned")), "{lines:?}");
    group.end_lease_of(&name).await;
    let _third = start("c");
    group.wait("shards/orders-0", |shard| shard["in_sync"].as_array().unwrap().contains(&json!("c"))).await;
    primary().await;
    let mut returned = start(&name);
    returned.wait_for_line("the drop of data without an assignment", |line| line == "drop orders-0").unwrap();
    assert!(data_id.is_string() && group.get(&format!("workers/{name}")).await["data_id"] == data_id);
}

/// A failed first start keeps the shard new, and a primary can say that it does not serve yet. Its set shrinks only once that is stored.
async fn reports_stay_true(program: Command) {
    let ensemble = Ensemble::start(1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let start = |name: &str| {
        let mut command = worker(&program, &ensemble.etcd()[0], name, name);
        Process::start(name, command.current_dir(folder.path())).unwrap()
    };
    let file = |name: &str| folder.path().join("a").join(name);
    fs::create_dir(folder.path().join("a")).unwrap();
    for name in ["cannot_start", "starting"] {
        fs::write(file(name), "").unwrap();
    }
    let mut primary = start("a");
    let spec = json!({"shards": {"orders": 1}, "stateful": true, "replicas": 2, "rebalance": "none"});
    group.apply(&on_any_disk(spec).to_string()).await;
    assert_eq!(group.failure("reports/a/orders-0", "forbids the start").await["in_sync"], json!([]));
    fs::remove_file(file("cannot_start")).unwrap();
    group.wait("reports/a/orders-0", |report| report["starting"] == true).await;
    fs::remove_file(file("starting")).unwrap();
    let _secondary = start("b");
    group.settled_with(2).await;
    assert!(group.get("workers/b").await["disk"]["total"].as_u64() > Some(0));

    // The member is silent for longer than a request may take.
    send(ensemble.member("m1").pid, Signal::STOP).unwrap();
    fs::write(file("shrink"), "").unwrap();
    let sets: Vec<_> = (0..25).map(|_| primary.wait_for_line("the set", |line| line.starts_with("in sync"))).collect();
    send(ensemble.member("m1").pid, Signal::CONT).unwrap();
    assert!(sets.iter().all(|line| line.as_ref().is_ok_and(|line| line == "in sync: 1")), "{sets:?}");
    primary.wait_for_line("the smaller set", |line| line == "in sync: 0").unwrap();
}

/// Each disk has 100 GiB, and each of four shards 10. Files tell the workers their figures.
async fn watermarks_hold(program: Command) {
    let ensemble = Ensemble::start(1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let tell = |name: &str, file: &str, text: &str| {
        fs::create_dir_all(folder.path().join(name)).unwrap();
        fs::write(folder.path().join("new"), text).unwrap();
        fs::rename(folder.path().join("new"), folder.path().join(name).join(file)).unwrap();
    };
    let start = |name: &str, free: &str| {
        tell(name, "free", free);
        tell(name, "size", "10");
        let mut command = worker(&program, &ensemble.etcd()[0], name, name);
        Process::start(name, command.current_dir(folder.path())).unwrap()
    };
    let mut first = start("a", "60");
    group.apply(r#"{"shards":{"orders":4},"stateful":true,"replicas":2,"rebalance":"none"}"#).await;
    for number in 0..4 {
        let report = group.wait(&format!("reports/a/orders-{number}"), |report| report["role"] == "primary").await;
        assert_eq!(report["bytes"], 10_u64 << 30);
    }
    let _second = start("b", "20");
    let status = group.wait("status", |status| status["counts"]["workers"] == 2 && status["settled"] == true).await;
    let shards = group.shards().await;
    assert!(shards.values().all(|shard| shard["replicas"] == json!(["a"])), "{shards:?}, {status}");
    tell("b", "free", "90");
    group.settled_with(2).await;
    // The disk is idle now, and the finished copies must not count for ever.
    group.wait("status", |status| status["uncounted_bytes"]["b"].is_null()).await;

    for (file, error) in [("size", "cannot measure orders-"), ("free", "cannot measure the disk")] {
        tell("a", file, "no number");
        first.wait_for_line("the error", |line| line.contains(error)).unwrap();
    }
    let report = group.get("reports/a/orders-0").await;
    assert!(report["bytes"] == 10_u64 << 30 && report["failed"].is_null(), "{report}");
    tell("a", "size", "11");
    group.wait("reports/a/orders-0", |report| report["bytes"] == 11_u64 << 30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_library_reports_disks_and_sizes() {
    watermarks_hold(python_worker("crates/testing/e2e/scripts/placement/scripted_worker.py")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_go_library_reports_disks_and_sizes() {
    watermarks_hold(Command::new(go_program("placement-scripted"))).await;
}

/// The epoch of the next piece of work.
fn next_epoch(worker: &mut Process) -> u64 {
    let line = worker.wait_for_line("work", |line| line.contains(" works on ")).unwrap();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

async fn the_quorum_is_paused(program: Command) {
    let ensemble = Ensemble::start(3).unwrap();
    Group::connect(&ensemble.etcd(), None).await.apply(r#"{"shards":{"orders":1},"stateful":false}"#).await;
    let mut worker = Process::start("w1", &mut worker(&program, &ensemble.etcd().join(","), "w1", "zone")).unwrap();
    let before = next_epoch(&mut worker);
    signal_quorum(&ensemble, Signal::STOP);
    let stopped = worker.wait_for_line("the end of the session", |line| line.contains("w1 cannot register"));
    signal_quorum(&ensemble, Signal::CONT);
    stopped.unwrap();
    assert!(next_epoch(&mut worker) > before);
}

/// The worker has a client certificate, and only the permissions of the manual.
fn the_port_is_secured(program: &Command) {
    let folder = tempfile::tempdir().unwrap();
    let ensemble = certified_member(folder.path());
    let endpoint = &ensemble.etcd()[0];
    let file = |name: &str| folder.path().join(name).display().to_string();
    let as_root = |words: &str, input: &str| {
        let authority = file("ca.crt");
        let certificate = file("root.crt");
        let key = file("root.key");
        let mut arguments = vec!["--cacert", &authority, "--cert", &certificate, "--key", &key];
        arguments.extend(words.split(' '));
        etcdctl(&format!("https://{endpoint}"), &arguments, input).unwrap();
    };
    for name in ["root", "alice"] {
        as_root(&format!("user add {name}:secret"), "");
        as_root(&format!("role add {name}"), "");
        as_root(&format!("user grant-role {name} {name}"), "");
    }
    for (right, key) in
        [("readwrite", "workers/w1"), ("--prefix read", "assignments/w1/"), ("--prefix write", "reports/w1/")]
    {
        as_root(&format!("role grant-permission alice {right} {}", Group::key(key)), "");
    }
    as_root("auth enable", "");
    let login = |user: &str| {
        let mut command = worker(program, endpoint, "w1", "zone");
        command.env("ETCDCTL_CACERT", file("ca.crt")).env("ETCDCTL_USER", user);
        command.env("ETCDCTL_CERT", file("alice.crt")).env("ETCDCTL_KEY", file("alice.key"));
        command
    };
    let refused = run(&mut login("alice:wrong"), "").unwrap();
    assert!(!refused.success && refused.output.contains("authentication failed"), "{refused:?}");

    let apply = |shards: usize| {
        as_root(
            &format!("put {} {}", Group::key("spec"), json!({"shards": {"orders": shards}, "stateful": false})),
            "",
        );
    };
    let mut worker = Process::start("w1", &mut login("alice:secret")).unwrap();
    apply(1);
    next_epoch(&mut worker);
    // A new password ends the token, as its expiry does. The reports then need several transactions.
    as_root("user passwd --interactive=false alice", "secret\n");
    apply(150);
    let mut shards = std::collections::BTreeSet::new();
    let has_all = |line: &str| {
        shards.extend(line.split(' ').filter(|word| word.starts_with("orders-")).map(str::to_owned));
        shards.len() == 150
    };
    worker.wait_for_line("work on all shards", has_all).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_library_reports_failures_and_drops_surplus_data() {
    callbacks_fail(python_worker("crates/testing/e2e/scripts/placement/scripted_worker.py")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_go_library_reports_failures_and_drops_surplus_data() {
    callbacks_fail(Command::new(go_program("placement-scripted"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_library_registers_again_after_an_outage() {
    the_quorum_is_paused(python_job()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_go_library_registers_again_after_an_outage() {
    the_quorum_is_paused(go_job()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reports_of_both_libraries_stay_true() {
    reports_stay_true(python_worker("crates/testing/e2e/scripts/placement/scripted_worker.py")).await;
    reports_stay_true(Command::new(go_program("placement-scripted"))).await;
}

#[test]
fn both_libraries_use_tls_and_log_in_again() {
    the_port_is_secured(&python_job());
    the_port_is_secured(&go_job());
}
