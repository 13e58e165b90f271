//! Tests of placement that take long, or need a download of Go modules.

mod libraries;
mod postgresql;

use std::process::Command;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::go_program;
use conclave_e2e::load::Load;
use conclave_e2e::process::send;
use conclave_e2e::workers::python_worker;
use rustix::process::Signal;
use serde_json::json;

use super::group::{Group, primaries};
use super::job;

/// Signals two of three members.
fn signal_quorum(ensemble: &Ensemble, signal: Signal) {
    for member in &ensemble.members()[..2] {
        send(member.pid, signal).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_without_a_library_share_a_job() {
    job::share_a_job(|| python_worker("crates/testing/e2e/scripts/placement/plain_worker.py")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_in_go_share_a_job() {
    job::share_a_job(|| Command::new(go_program("placement-worker"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_write_while_a_large_group_is_placed() {
    const WORKERS: usize = 50;
    const SHARDS: usize = 2_000;
    let ensemble = Ensemble::start(1).unwrap();
    let group = Group::connect(&ensemble.etcd(), None).await;
    for number in 0..WORKERS {
        group.register(&format!("w{number}")).await;
    }
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    group.put("spec", &json!({"shards": {"orders": SHARDS}, "stateful": true, "replicas": 3}).to_string()).await;
    load.advance(10).await.unwrap();
    // Nobody reports, so the group comes to rest with one primary for each shard.
    // A large group is planned with low priority, so each wait is only for a part of it.
    for placed in (100..=SHARDS).step_by(100) {
        group.wait("status", |status| status["counts"]["awaited_reports"].as_u64() >= Some(placed as u64)).await;
    }
    load.advance(10).await.unwrap();
    assert_eq!(primaries(&group.shards().await), [SHARDS / WORKERS; WORKERS]);
    let member = ensemble.member("m1");
    load.stop().await.unwrap().check(&member.name, &member.etcd, &member.zookeeper).await.unwrap();
}
