//! Daily jobs on Nacos's services, and the actions of operators: each with the right and without it.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

use super::jobs::{Jobs, PASSWORD};
use crate::placement_commands;

const SERVICES: &str = "protocol=nacos&collection=services";
const ORDERS: &str = "public/DEFAULT_GROUP/orders";
const FIRST: &str = "10.0.0.1:8080@DEFAULT";
const GROUP: &str = "protocol=placement&collection=groups&name=jobs";

fn from_nacos(jobs: &Jobs, path: &str) -> Value {
    serde_json::from_str(&jobs.nacos("GET", path)).unwrap()
}

fn first_instance(jobs: &Jobs) -> [Value; 2] {
    let instance = from_nacos(jobs, "/v1/ns/instance?serviceName=orders&ip=10.0.0.1&port=8080");
    [instance["weight"].clone(), instance["metadata"].clone()]
}

pub(super) fn register(jobs: &Jobs, service: &str, host: u8, further: &str) {
    jobs.nacos(
        "POST",
        &format!("/v1/ns/instance?ephemeral=false&port=8080&serviceName={service}&ip=10.0.0.{host}&{further}"),
    );
}

fn edit_an_instance(jobs: &Jobs) {
    jobs.open(&format!("item?{SERVICES}&name={ORDERS}"));
    jobs.follow("[data-task=edit_instance][href*='10.0.0.1']");
    assert!(jobs.text("h1").contains(FIRST), "the form names the instance");
    for (weight, metadata, error) in
        [("heavy", "{\"version\":\"1\"}", "invalid weight"), ("2", "{}", "cannot remove the key")]
    {
        jobs.fill(&[("weight", weight), ("metadata", metadata)]);
        assert!(jobs.text("main").contains(error) && !jobs.has("#confirm"), "{}", jobs.text("main"));
    }
    jobs.fill(&[("weight", "2.5"), ("metadata", r#"{"version":"1","zone":"hidden-zone"}"#)]);
    assert!(jobs.text("#preview").contains("from 1 to 2.5"), "{}", jobs.text("main"));
    jobs.confirm();
    assert_eq!(first_instance(jobs), [json!(2.5), json!({"version": "1", "zone": "hidden-zone"})]);
    assert!(!jobs.audited("edit_instance", &[ORDERS, FIRST]).contains("hidden-zone"));

    register(jobs, "orders", 1, "metadata=version%3D2");
    assert_eq!(
        first_instance(jobs)[1],
        json!({"version": "2", "zone": "hidden-zone"}),
        "an untouched key follows the instance"
    );
}

fn edit_a_service(jobs: &Jobs) {
    let service = || from_nacos(jobs, "/v1/ns/service?serviceName=orders");
    jobs.open(&format!("item?{SERVICES}&name={ORDERS}"));
    jobs.follow("[data-task=edit_service]");
    jobs.fill(&[("protect_threshold", "1.5")]);
    assert!(jobs.text("main").contains("use 0 to 1"), "{}", jobs.text("main"));
    jobs.fill(&[("protect_threshold", "0.5"), ("metadata", r#"{"team":"shop"}"#)]);

    jobs.nacos("PUT", "/v1/ns/service?serviceName=orders&protectThreshold=0.25");
    jobs.follow("#confirm button");
    assert_eq!(service()["protectThreshold"], 0.25, "a change since the preview needs a new one");
    assert!(jobs.text("#preview").contains("from 0.25 to 0.5"), "{}", jobs.text("main"));
    jobs.confirm();
    assert_eq!([&service()["protectThreshold"], &service()["metadata"]], [&json!(0.5), &json!({"team": "shop"})]);
    jobs.audited("edit_service", &[ORDERS]);

    jobs.follow("[data-task=edit_service]");
    jobs.fill(&[("protect_threshold", "0.75"), ("metadata", "")]);
    assert!(jobs.has("#confirm") && !jobs.has("#stale") && !jobs.has("#anyway"));
    jobs.nacos("PUT", "/v1/ns/service?serviceName=orders&protectThreshold=0.5&metadata=team%3Dother");
    jobs.browser.click("#edit-again summary").unwrap();
    jobs.fill(&[]);
    assert!(jobs.has("#stale"), "the form would remove the new metadata");
}

fn list_the_unhealthy(jobs: &Jobs) {
    for (collection, unhealthy, healthy) in [("services", "orders", "payments"), ("instances", "10.0.0.2", "10.0.0.1")]
    {
        jobs.open(&format!("data?protocol=nacos&collection={collection}&folder=public/&filter=unhealthy"));
        let rows = jobs.text("#rows");
        assert!(rows.contains(unhealthy) && !rows.contains(healthy), "{rows}");
    }
}

/// A client of ZooKeeper with a session of an hour.
pub(super) fn connect(jobs: &Jobs) -> TcpStream {
    let mut socket = TcpStream::connect(&jobs.member().zookeeper).unwrap();
    let request =
        [&44_i32.to_be_bytes()[..], &[0; 12], &3_600_000_i32.to_be_bytes(), &[0; 8], &16_i32.to_be_bytes(), &[0; 16]];
    socket.write_all(&request.concat()).unwrap();
    let mut length = [0; 4];
    socket.read_exact(&mut length).unwrap();
    socket.read_exact(&mut vec![0; u32::from_be_bytes(length) as usize]).unwrap();
    socket
}

fn answers_a_ping(socket: &mut TcpStream) -> bool {
    socket.write_all(&[8, -2, 11].map(i32::to_be_bytes).concat()).is_ok() && socket.read_exact(&mut [0; 20]).is_ok()
}

/// The query of a connection's preview, from the page Clients.
pub(super) fn find(jobs: &Jobs, socket: &TcpStream) -> String {
    jobs.browser.open("clients?protocol=zookeeper").unwrap();
    let script =
        "return [...document.querySelectorAll('#connections tr')].find((row) => row.textContent.includes(arguments[0]))
        ?.querySelector('a[href^=connection]')?.search";
    let query = jobs.browser.wait_until(script, &[socket.local_addr().unwrap().to_string().into()]).unwrap();
    query.as_str().unwrap().to_owned()
}

/// Returns another connection, and its query.
fn end_a_connection(jobs: &Jobs) -> (TcpStream, String) {
    let mut ended = connect(jobs);
    let mut other = connect(jobs);
    let address = ended.local_addr().unwrap().to_string();
    let queries = [&ended, &other].map(|socket| find(jobs, socket));
    jobs.open(&format!("connection{}", queries[0]));
    let preview = jobs.text("main");
    assert!([&address, "Session", "Ephemeral nodes"].iter().all(|part| preview.contains(part)), "{preview}");
    assert!(answers_a_ping(&mut ended), "a preview ends nothing");
    jobs.confirm();
    assert!(!answers_a_ping(&mut ended) && answers_a_ping(&mut other));
    jobs.audited("end connection", &["zookeeper", &address]);
    jobs.open(&format!("connection{}", queries[1]));
    assert_eq!(jobs.post(&format!("connection-ended{}", queries[0]), &[]), 410);
    (other, queries[1].clone())
}

fn spec(jobs: &Jobs) -> Value {
    serde_json::from_str(&jobs.etcdctl(&["get", "/conclave/placement/jobs/spec", "--print-value-only"])).unwrap()
}

fn drain_a_worker(jobs: &Jobs) {
    jobs.etcdctl(&["auth", "disable"]);
    let workers = placement_commands::Jobs::start(&jobs.member().etcd, &["a1", "a2", "b1"]);
    workers.ok("apply jobs - --wait", r#"{"shards":{"orders":6},"stateful":true,"replicas":2,"zones":["a","b"]}"#);
    drop(workers);
    conclave_e2e::clients::etcdctl(&jobs.member().etcd, &["auth", "enable"], "").unwrap();
    jobs.add_login("etcd", "root", PASSWORD);
    let preview = |task: &str, worker: &str| {
        jobs.open(&format!("item?{GROUP}"));
        jobs.follow(&format!("[data-task={task}]"));
        jobs.fill(&[("worker", worker)]);
        jobs.text("#preview")
    };
    assert!(preview("drain", "b1").contains("does not become empty"), "its zone has no other worker");
    let moves = preview("drain", "a1");
    assert!(moves.contains("will be copied: 3.") && !moves.contains("does not become empty"), "{moves}");
    jobs.confirm();
    assert_eq!(spec(jobs)["drain"], json!(["a1"]));
    jobs.audited("drain", &["jobs", "a1"]);
    preview("undrain", "a1");
    jobs.confirm();
    assert_eq!(spec(jobs)["drain"], Value::Null);
    jobs.audited("undrain", &["jobs", "a1"]);
}

#[test]
fn services_are_edited_workers_drained_and_connections_ended_only_with_the_right() {
    let jobs = Jobs::start(&["nacos.health_checks=false", "zookeeper.session_timeout_max=1h"]);
    register(&jobs, "orders", 1, "metadata=version%3D1");
    register(&jobs, "orders", 2, "healthy=false");
    register(&jobs, "payments", 3, "healthy=true");
    let (mut connection, query) = end_a_connection(&jobs);
    drain_a_worker(&jobs);
    jobs.log_in("nacos", "nacos");
    edit_an_instance(&jobs);
    edit_a_service(&jobs);

    jobs.log_in("nacos", "viewer");
    list_the_unhealthy(&jobs);
    let service = format!("{SERVICES}&name={ORDERS}");
    jobs.open(&format!("item?{service}"));
    jobs.assert_refused(&service, "edit_service", &[("input-protect_threshold", "1"), ("input-metadata", "")]);
    jobs.assert_refused(
        &format!("{service}&argument={FIRST}"),
        "edit_instance",
        &[("input-weight", "9"), ("input-metadata", "")],
    );
    assert_eq!(first_instance(&jobs)[0], 2.5);

    jobs.browser.open("clients?protocol=zookeeper").unwrap();
    jobs.browser.wait_for("#connections", &connection.local_addr().unwrap().to_string()).unwrap();
    assert!(!jobs.has("a[href^=connection]"));
    assert_eq!(jobs.post(&format!("connection-ended{query}"), &[]), 403);
    assert!(answers_a_ping(&mut connection));

    jobs.log_in("etcd", "viewer");
    jobs.open(&format!("item?{GROUP}"));
    assert!(jobs.has("#grid"));
    jobs.assert_refused(GROUP, "drain", &[("input-worker", "a1")]);
    assert_eq!(spec(&jobs)["drain"], Value::Null);
}
