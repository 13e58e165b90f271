//! The placement service with real members: by workers that the tests play, and by the programs in `examples/placement`.

mod group;
mod job;
mod slow;

use std::process::Command;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::run;
use conclave_e2e::workers::python_job;
use etcd_client::{Client, ConnectOptions, DeleteOptions, GetOptions, Permission};
use serde_json::{Value, json};

use crate::backups::restore_alone;
use crate::loading;
use crate::manual::root;
use crate::storage::{text, well};
use group::Group;

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_spec_is_refused_by_field_and_the_last_good_one_stays_in_force() {
    let ensemble = Ensemble::start(1).unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let good = json!({"shards": {"orders": 2}, "stateful": true});
    assert_eq!(group.apply(&good.to_string()).await["error"], Value::Null);
    let accepted = group.get("accepted").await;
    for (spec, named) in [
        (r#"{"shards":{"orders":2},"stateful":true,"replicas":16}"#, "replicas"),
        (r#"{"shards":{"orders":2},"stateful":true,"replica":2}"#, "replica"),
        (r#"{"shards":{"orders":2},"stateful":true,"delay":"soon"}"#, "delay"),
        (r#"{"shards":{"orders":2},"stateful":false}"#, "stateful"),
        (r#"{"shards":{"orders":1},"stateful":true}"#, "accept_data_loss"),
        (r#"{"shards":{"orders":4000000000},"stateful":true}"#, "shards"),
        ("orders: 2", "JSON"),
    ] {
        let status = group.apply(spec).await;
        assert!(status["error"].as_str().is_some_and(|error| error.contains(named)), "{spec}: {status}");
        assert_eq!(group.get("accepted").await, accepted, "{spec}");
    }
    group.register("a").await;
    group.wait("shards/orders-1", |shard| shard["primary"] == "a").await;
    let revision = group.put("workers/leaseless", "{}").await;
    assert!(group.status_at(revision).await["ignored"]["leaseless"].is_string());
    assert_eq!(group.apply(&good.to_string()).await["error"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_epoch_rises_when_a_backup_brings_back_an_earlier_primary() {
    let ensemble = Ensemble::start(1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let backup = folder.path().join("backup");
    let snapshot = |words: &[&str]| {
        let mut command = Command::new(conclave_e2e::binary());
        let output = command.arg("snapshot").args(words).arg(&backup).args(["--admin", &ensemble.member("m1").admin]);
        let output = output.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let [(first, _), (second, _)] = pair_in_sync(&group).await;
    snapshot(&["save"]);
    group.put(&format!("workers/{first}"), "{}").await;
    group.report(first, "secondary", &[]).await;
    let lost = group.wait("shards/orders-0", |shard| shard["primary"] == second).await;

    snapshot(&["load", "--protocol", "etcd", "--replace", "--yes"]);
    // The member opens its etcd port a moment after the load.
    loading::keys(ensemble.member("m1"));
    let group = Group::connect(&ensemble.etcd(), None).await;
    let restored = group.wait("shards/orders-0", |shard| shard["epoch"].as_u64() > lost["epoch"].as_u64()).await;
    assert_eq!(restored["primary"], first);
}

/// The revision of a restored cluster is close to that of the clock, which no jump passes.
#[tokio::test(flavor = "multi_thread")]
async fn the_epoch_rises_after_the_short_jumps_of_a_restored_cluster() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.member("m1").clone();
    let config = text(&member.config);
    let [first, later] = ["first", "later"].map(|name| ensemble.data().join(name));
    well(&["snapshot", "save", "--config", config, text(&first)]);
    restore_alone(&mut ensemble, &first);

    let group = Group::connect(&ensemble.etcd(), None).await;
    pair_in_sync(&group).await;
    well(&["snapshot", "save", "--config", config, text(&later)]);
    let saved = group.get("shards/orders-0").await;

    well(&["snapshot", "load", "--config", config, "--protocol", "etcd", "--replace", "--yes", text(&later)]);
    loading::keys(&member);
    let group = Group::connect(&ensemble.etcd(), None).await;
    let loaded = group.wait("shards/orders-0", |shard| shard["epoch"].as_u64() > saved["epoch"].as_u64()).await;

    restore_alone(&mut ensemble, &later);
    let group = Group::connect(&ensemble.etcd(), None).await;
    let restored = group.wait("shards/orders-0", |shard| shard["epoch"].as_u64() > loaded["epoch"].as_u64()).await;
    for shard in [loaded, restored] {
        assert!(shard["cause"].as_str().is_some_and(|cause| cause.contains("from a backup")), "{shard}");
    }
}

/// A stateful shard `orders-0` whose primary and secondary are in sync. Returns their names and leases.
async fn pair_in_sync(group: &Group) -> [(&'static str, i64); 2] {
    let mut workers = [("a", group.register("a").await), ("b", group.register("b").await)];
    group.apply(r#"{"shards":{"orders":1},"stateful":true,"replicas":2}"#).await;
    if group.wait("shards/orders-0", |shard| shard["primary"].is_string()).await["primary"] == "b" {
        workers.reverse();
    }
    let [(primary, _), (secondary, _)] = workers;
    group.report(primary, "primary", &[primary]).await;
    group.report(secondary, "secondary", &[]).await;
    group.report(primary, "primary", &["a", "b"]).await;
    group.wait("status", |status| status["health"] == "green").await;
    workers
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hand_over_waits_for_the_old_primary_also_under_a_new_leader() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let follower = ensemble.members().iter().find(|member| member.name != leader).unwrap().clone();
    let group = Group::connect(std::slice::from_ref(&follower.etcd), None).await;
    let [(old, _), (new, _)] = pair_in_sync(&group).await;
    let before = group.get("shards/orders-0").await;

    let spec = json!({"shards": {"orders": 1}, "stateful": true, "replicas": 2, "pin": {"orders-0": [new, old]}});
    group.apply(&spec.to_string()).await;
    let releasing = group.wait("shards/orders-0", |shard| shard["releasing"] == old).await;
    assert_eq!(releasing["primary"], Value::Null);
    ensemble.kill(&leader).unwrap();
    ensemble.leader_other_than(&follower.name, &leader).unwrap();
    let revision = group.report(new, "secondary", &[]).await;
    assert_eq!(group.status_at(revision).await["settled"], false);
    assert_eq!(group.get("shards/orders-0").await["primary"], Value::Null, "{old} has not released the shard");

    group.report(old, "secondary", &[]).await;
    let after = group.wait("shards/orders-0", |shard| shard["primary"] == new).await;
    assert!([before, releasing, after].map(|shard| shard["epoch"].as_u64().unwrap()).is_sorted_by(|a, b| a < b));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_promotes_only_a_replica_in_sync() {
    let ensemble = Ensemble::start(1).unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    let [(first, first_lease), (second, second_lease)] = pair_in_sync(&group).await;
    group.revoke(first_lease).await;
    group.report(second, "primary", &[second]).await;

    // The first worker returns, and reports. The primary has not listed it again, so it lacks writes.
    group.register(first).await;
    group.report(first, "secondary", &[]).await;
    let revision = group.revoke(second_lease).await;
    assert_eq!(group.status_at(revision).await["health"], "red");
    // The status can show a loss before the shard's key does.
    let shard = group.wait("shards/orders-0", |shard| shard["primary"] != second).await;
    assert_eq!(shard["primary"], Value::Null);
    let mut why = Command::new(conclave_e2e::binary());
    let why = run(why.args(["why", "placement/test/orders-0", "--admin", &ensemble.member("m1").admin]), "").unwrap();
    assert!(why.success && why.output.contains(second), "{why:?}");

    group.register(second).await;
    group.wait("shards/orders-0", |shard| shard["primary"] == second).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_needs_only_its_own_keys_when_authentication_is_on() {
    let ensemble = Ensemble::start(1).unwrap();
    let mut client = Client::connect(ensemble.etcd(), None).await.unwrap();
    for name in ["root", "a"] {
        client.user_add(name, "password", None).await.unwrap();
        client.role_add(name).await.unwrap();
        client.user_grant_role(name, name).await.unwrap();
    }
    for permission in [
        Permission::read_write(Group::key("workers/a")),
        Permission::read(Group::key("assignments/a/")).with_prefix(),
        Permission::write(Group::key("reports/a/")).with_prefix(),
    ] {
        client.role_grant_permission("a", permission).await.unwrap();
    }
    client.auth_enable().await.unwrap();
    let login = |user| Some(ConnectOptions::new().with_user(user, "password"));
    let operator = Group::connect(&ensemble.etcd(), login("root")).await;
    let worker = Group::connect(&ensemble.etcd(), login("a")).await;

    operator.apply(r#"{"shards":{"orders":1},"stateful":true}"#).await;
    worker.register("a").await;
    worker.report("a", "primary", &["a"]).await;
    operator.wait("status", |status| status["health"] == "green").await;
    assert!(worker.client().put(Group::key("spec"), "{}", None).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_the_prefix_ends_a_group_and_epochs_rise_in_the_next_one() {
    let ensemble = Ensemble::start(1).unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    pair_in_sync(&group).await;
    let before = group.get("shards/orders-0").await["epoch"].as_u64().unwrap();
    group.client().delete(Group::key(""), Some(DeleteOptions::new().with_prefix())).await.unwrap();

    // Only a new group may change `stateful`.
    assert_eq!(group.apply(r#"{"shards":{"orders":1},"stateful":false}"#).await["error"], Value::Null);
    group.register("c").await;
    let shard = group.wait("shards/orders-0", |shard| shard["primary"] == "c").await;
    assert!(shard["epoch"].as_u64().unwrap() > before, "{shard}");
    let assignments = group.client().get(Group::key("assignments/"), Some(GetOptions::new().with_prefix())).await;
    assert_eq!(assignments.unwrap().count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_in_python_share_a_job() {
    job::share_a_job(python_job).await;
}

#[test]
fn the_workers_of_the_job_are_short() {
    for (file, most_lines) in [("python/worker.py", 20), ("go/main.go", 35)] {
        let source = std::fs::read_to_string(root().join("examples/placement").join(file)).unwrap();
        assert!(source.lines().count() <= most_lines, "{file}");
    }
}
