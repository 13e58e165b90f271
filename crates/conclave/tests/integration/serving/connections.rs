//! Connections that are too many, silent or half-sent, on each kind of port.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;

use test_kit::{WAIT_TIMEOUT, wait_until};

use super::{ADMIN, ETCD, PEER, SingleMember, ZOOKEEPER};
use crate::etcd_client::Client;

fn idle(address: &str, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(address).expect("the port is open")).collect()
}

/// Sends `bytes` on a new connection, and returns what comes until the member closes it.
fn until_closed(address: &str, bytes: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the port is open");
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("it can be set");
    let mut answer = String::new();
    if let Err(error) = stream.write_all(bytes.as_bytes()).and_then(|()| stream.read_to_string(&mut answer)) {
        assert!(matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe), "{address}: {error}");
    }
    answer
}

#[test]
fn idle_connections_leave_files_for_the_log_the_other_protocols_and_the_probes() {
    let mut solo = SingleMember::new();
    let pages = test_kit::free_address();
    solo.sections = format!(
        "[etcd]\nmetrics_listen = {pages:?}\n[limits]\nsegment_bytes = \"1MiB\"\n\
         entry_bytes = \"64KiB\"\nchange_bytes = \"64KiB\"\n"
    );
    solo.start("ulimit -n 512");
    let runtime = tokio::runtime::Runtime::new().expect("threads");
    let client = runtime.block_on(async { Client::new(&[&solo.addresses[ETCD]]) });
    runtime.block_on(client.put("first", "v")).expect("it is written");
    let segments = || std::fs::read_dir(solo.folder.path().join("data/log")).expect("the log").count();
    let before = segments();

    let floods =
        [(&solo.addresses[ETCD], 560), (&pages, 40), (&solo.addresses[ADMIN], 100), (&solo.addresses[PEER], 300)];
    let floods = floods.map(|(address, count)| idle(address, count));
    // 320 files are for clients, and 60 of them are reserved for other protocols.
    wait_until("the refusals", || solo.metric("client_connections_refused_total", "etcd") == 1 + 560 + 40 - 260);
    assert_eq!(solo.metric("client_connections", "etcd"), 260);
    assert!(solo.metric("client_connections", "admin") <= 32);
    wait_until("evicted admin clients", || solo.metric("client_connections_refused_total", "admin") >= 100 - 32);
    wait_until("evicted handshakes", || solo.metric("client_connections_refused_total", "peer") > 0);

    for number in 0..120 {
        runtime.block_on(client.put(format!("k{number}"), vec![7; 50_000])).expect("it is written");
    }
    assert!(segments() > before, "the log made new files");
    assert!(until_closed(&solo.addresses[ZOOKEEPER], "srvr").contains("Mode: "));
    let status = solo.get("/status").expect("it answers");
    assert!(status.contains(r#""etcd":{"connections":260,"connections_refused":341,"#), "{status}");

    drop((floods, client, runtime));
    wait_until("free connections", || solo.metric("client_connections", "etcd") == 0);
    assert!(until_closed(&pages, "GET /metrics HTTP/1.0\r\n\r\n").contains(" 200 OK"));
    assert!(solo.stop().success());
    let lines =
        solo.log().matches("too many connections: etcd has 260, and the limit for all protocols is 320").count();
    assert!((1..100).contains(&lines), "{}", solo.log());
}

#[test]
fn the_configured_limit_on_connections_applies_where_files_are_plenty() {
    let mut solo = SingleMember::new();
    solo.sections = "[limits]\nclient_connections = 32\n".to_owned();
    solo.start("true");
    let _idle = idle(&solo.addresses[ETCD], 40);
    wait_until("the refusals", || solo.metric("client_connections_refused_total", "etcd") == 14);
    wait_until("the log line", || solo.log().contains("Raise limits.client_connections"));
    assert!(solo.stop().success());
}

#[test]
fn silent_connections_and_half_sent_admin_requests_are_closed() {
    let mut solo = SingleMember::new();
    let pages = test_kit::free_address();
    solo.sections = format!("[etcd]\nmetrics_listen = {pages:?}\n[limits]\nfirst_byte_timeout = \"100ms\"\n");
    solo.start("true");
    let admin = &solo.addresses[ADMIN];
    for address in [&solo.addresses[ETCD], &solo.addresses[ZOOKEEPER], &pages, admin] {
        assert_eq!(until_closed(address, ""), "", "{address}");
    }
    until_closed(admin, "GET /health HTTP/1.1\r\nHo");
    // A test that stalls before it sends the head is closed without an answer.
    let half = "POST /members HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n{";
    wait_until("the refusal of half a body", || until_closed(admin, half).starts_with("HTTP/1.1 408"));
    assert!(solo.stop().success());
}

#[test]
fn bodies_on_the_admin_address_are_charged_to_the_budget() {
    let mut solo = SingleMember::new();
    solo.sections = "[limits]\nclient_memory_bytes = \"32MiB\"\n".to_owned();
    solo.start("true");
    let mut senders = idle(&solo.addresses[ADMIN], 5);
    for sender in &mut senders {
        write!(sender, "POST /import HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n")
            .expect("it is sent");
    }
    // The admin address has an eighth of the budget, and a body counts twice.
    wait_until("three that wait", || solo.metric("client_memory_waits_total", "admin") == 3);
    wait_until("two that are charged", || solo.metric("client_memory_bytes", "admin") == 4_000_000);
    drop(senders);
    wait_until("their release", || solo.metric("client_memory_bytes", "admin") == 0);
    assert!(solo.stop().success());
}

#[test]
fn a_large_body_without_the_required_certificate_is_refused_before_its_end() {
    let mut solo = SingleMember::new();
    solo.certify();
    solo.start("true");
    let head = "POST /import HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 1000000\r\n\r\n";
    // One byte more than the member takes uncharged. It reads them all, so no reset destroys the answer.
    let answer = until_closed(&solo.addresses[ADMIN], &format!("{head}{}", " ".repeat(64 * 1024 + 1)));
    assert!(answer.starts_with("HTTP/1.1 403") && answer.contains("client certificate required"), "{answer}");
    assert!(solo.stop().success());
}
