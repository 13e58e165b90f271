//! Protocols that panic or block their threads, and a member that panics itself.

use std::io::{Read as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;

use rustix::process::Signal;
use test_kit::{http_request, wait_until};

use super::{ADMIN, ETCD, SingleMember, ZOOKEEPER};
use crate::etcd_client::Client;

fn started() -> SingleMember {
    let mut solo = SingleMember::new();
    solo.start("ulimit -c 0");
    solo
}

/// What comes back on a new connection. Empty if the connection fails.
fn exchange(solo: &SingleMember, port: usize, request: &str) -> String {
    let mut answer = String::new();
    let exchanged = solo.connect(port).and_then(|mut stream| {
        stream.write_all(request.as_bytes())?;
        stream.read_to_string(&mut answer)
    });
    exchanged.map(|_| answer).unwrap_or_default()
}

fn order(solo: &SingleMember, site: &str) -> String {
    http_request(&solo.addresses[ADMIN], "POST /debug/panic", site).unwrap_or_default()
}

fn arm(solo: &SingleMember, site: &str) {
    assert!(order(solo, site).starts_with("HTTP/1.0 204"), "{site}");
}

fn zookeeper_answers(solo: &SingleMember) -> bool {
    exchange(solo, ZOOKEEPER, "srvr").contains("Mode: ")
}

fn page_status(solo: &SingleMember) -> String {
    solo.get("/metrics/zookeeper").expect("it answers")["HTTP/1.0 ".len()..][..3].to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_a_connection_a_page_or_a_server_ends_only_that() {
    let mut solo = started();
    let neighbour = Client::new(&[&solo.addresses[ETCD]]);
    let mut events = neighbour.watch("k").await.unwrap();
    let panics =
        |solo: &SingleMember| ["zookeeper", "etcd"].map(|protocol| solo.metric("protocol_panics_total", protocol));

    arm(&solo, "zookeeper:connection");
    assert!(!zookeeper_answers(&solo));
    // The connection can close before its panic is counted.
    wait_until("the count of the panic", || panics(&solo) == [1, 0]);
    assert!(zookeeper_answers(&solo));

    arm(&solo, "zookeeper:page");
    assert_eq!([page_status(&solo), page_status(&solo)], ["500", "200"]);
    assert_eq!(panics(&solo), [2, 0]);

    arm(&solo, "zookeeper:serving");
    wait_until("the restart", || solo.log().contains("the server for zookeeper failed"));
    wait_until("the port", || zookeeper_answers(&solo));
    assert_eq!((page_status(&solo).as_str(), panics(&solo)), ("200", [3, 0]));

    arm(&solo, "zookeeper:poison");
    assert!(!zookeeper_answers(&solo));
    wait_until("the second restart", || solo.log().matches("the server for zookeeper failed").count() == 2);
    wait_until("the port", || zookeeper_answers(&solo));

    neighbour.put("k", "v").await.unwrap();
    while events.message().await.unwrap().expect("the watch has stayed open").events.is_empty() {}
    drop((neighbour, events));
    assert!(solo.stop().success());
    assert!(solo.log().contains("panic in zookeeper, the member continues: a test asked"), "{}", solo.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_a_decision_fails_its_request_and_writes_nothing() {
    let mut solo = started();
    let client = Client::new(&[&solo.addresses[ETCD]]);
    client.put("k", "before").await.unwrap();
    arm(&solo, "etcd:decision");
    client.put("k", "lost").await.unwrap_err();
    assert_eq!(solo.metric("protocol_panics_total", "etcd"), 1);
    assert_eq!(client.get("k").await.unwrap().as_deref(), Some("before"));
    client.put("k", "after").await.unwrap();
    wait_until("the counted work", || solo.metric("protocol_work_total", "etcd") > 0);
    drop(client);
    assert!(solo.stop().success());
}

#[test]
fn a_panic_in_a_task_of_the_member_aborts_the_process() {
    let mut solo = started();
    assert_eq!(order(&solo, "member:task"), "");
    assert_eq!(solo.process.as_mut().unwrap().wait_for_exit("the abort").signal(), Some(Signal::ABORT.as_raw()));
    assert!(solo.log().contains("a test asked for this panic"), "{}", solo.log());
}

#[test]
fn a_panic_in_the_members_code_aborts_the_process_on_a_protocols_thread_too() {
    let mut solo = started();
    order(&solo, "zookeeper:member");
    assert_eq!(solo.process.as_mut().unwrap().wait_for_exit("the abort").signal(), Some(Signal::ABORT.as_raw()));
    assert!(solo.log().contains("thread 'zookeeper'") && solo.log().contains("crates/core/node/"), "{}", solo.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_protocol_that_blocks_its_threads_stops_no_other_protocol_no_probe_and_no_shutdown() {
    let mut solo = started();
    arm(&solo, "zookeeper:threads");
    let client = Client::new(&[&solo.addresses[ETCD]]);
    client.put("k", "v").await.unwrap();
    wait_until("its health", || solo.get("/health").expect("it answers").starts_with("HTTP/1.0 200"));
    assert!(solo.stop().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_starts_again_after_a_panic_and_has_a_row_only_while_it_is_in_use() {
    let mut solo = started();
    let is_listed = |solo: &SingleMember| solo.get("/view").expect("it answers").contains(r#""name":"placement""#);
    assert!(!is_listed(&solo));
    arm(&solo, "placement:serving");
    wait_until("the restart", || solo.log().contains("the server for placement failed"));
    assert_eq!(["placement", "etcd"].map(|name| solo.metric("protocol_panics_total", name)), [1, 0]);

    let client = Client::new(&[&solo.addresses[ETCD]]);
    client.put("/conclave/placement/g/spec", r#"{"shards":{"job":2},"stateful":false}"#).await.unwrap();
    let gauge = "conclave_placement_shards_without_primary{group=\"g\"} 2";
    wait_until("the status", || solo.get("/metrics/placement").expect("it answers").contains(gauge));
    wait_until("the row", || is_listed(&solo));
    drop(client);
    assert!(solo.stop().success());
}
