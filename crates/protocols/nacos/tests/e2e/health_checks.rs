//! Health checks of persistent instances, against servers that the tests start on loopback.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpSocket};

use crate::http_naming::ok;
use crate::naming::{hosts, registration};
use crate::{Client, Member, eventually};

const FAST_CHECKS: &[(&str, &str)] = &[("nacos.health_check_interval", "20ms")];

/// A service with an operator's settings has a protection threshold, which hides the health from clients. So this asks as an operator.
async fn wait_for_health(member: &Member, port: u16, is_healthy: bool) {
    let request = format!("GET /v1/ns/instance?serviceName=database&ip=127.0.0.1&port={port}");
    eventually("the result of the health check", async || ok(member, &request, &[]).await["healthy"] == is_healthy)
        .await;
}

/// Answers `GET /ready` with the header `X-Check: 1` with `status`, and other requests with 400.
async fn serve_http(listener: TcpListener, status: Arc<AtomicU16>) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let mut lines = BufReader::new(&mut stream).lines();
        let mut head = Vec::new();
        while let Some(line) = lines.next_line().await.ok().flatten().filter(|line| !line.is_empty()) {
            head.push(line.to_lowercase());
        }
        let is_check = ["get /ready http/1.1", "x-check: 1"].iter().all(|line| head.iter().any(|got| got == line));
        let status = if is_check { status.load(Ordering::Relaxed) } else { 400 };
        // A TCP check has closed its connection by now.
        let _ = stream.write_all(format!("HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n").as_bytes()).await;
    }
}

#[tokio::test]
async fn a_tcp_check_on_one_of_three_members_follows_the_port_of_an_instance() {
    let members = Member::three(FAST_CHECKS).await;
    // A bound socket keeps its port, and refuses connections until it listens.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = socket.local_addr().unwrap().port();
    let client = Client::connect(&members[0], "naming").await;
    client.ok("PersistentInstanceRequest", registration("database", port)).await;
    eventually("the instance is unhealthy", async || hosts(&client, "database").await[0]["healthy"] == false).await;
    tokio::spawn(serve_http(socket.listen(128).unwrap(), Arc::default()));
    wait_for_health(&members[0], port, true).await;
}

#[tokio::test]
async fn an_http_check_sends_its_path_and_headers_and_follows_the_status() {
    let member = Member::alone(FAST_CHECKS).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let status = Arc::new(AtomicU16::new(200));
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(serve_http(listener, Arc::clone(&status)));
    let client = Client::connect(&member, "naming").await;
    client.ok("PersistentInstanceRequest", registration("database", port)).await;
    let checker = r#"{"type":"HTTP","path":"/ready","headers":"X-Check:1","expectedResponseCode":204}"#;
    let request = "PUT /v1/ns/cluster?serviceName=database&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true";
    ok(&member, request, &[("healthChecker", checker)]).await;
    wait_for_health(&member, port, false).await;
    status.store(204, Ordering::Relaxed);
    wait_for_health(&member, port, true).await;
}

/// Registers unhealthy instances that accept an HTTP check, and never answer it.
async fn register_silent(member: &Member, count: usize) -> Vec<TcpListener> {
    ok(member, "POST /v1/ns/service?serviceName=retired&ephemeral=false", &[]).await;
    let request = "PUT /v1/ns/cluster?serviceName=retired&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true";
    ok(member, request, &[("healthChecker", r#"{"type":"HTTP","path":"/"}"#)]).await;
    let mut listeners = Vec::new();
    for _ in 0..count {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let request =
            format!("POST /v1/ns/instance?serviceName=retired&ip=127.0.0.1&port={port}&ephemeral=false&healthy=false");
        ok(member, &request, &[]).await;
        listeners.push(listener);
    }
    listeners
}

#[tokio::test]
async fn unhealthy_instances_that_hang_do_not_delay_the_checks_of_healthy_ones() {
    let slow = [("nacos.health_check_timeout", "1m"), ("nacos.concurrent_health_checks", "1")];
    let member = Member::alone(&[FAST_CHECKS, &slow].concat()).await;
    let silent = register_silent(&member, 1).await;
    let (hanging_check, _) = silent[0].accept().await.unwrap();

    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = socket.local_addr().unwrap().port();
    let client = Client::connect(&member, "naming").await;
    client.ok("PersistentInstanceRequest", registration("database", port)).await;
    wait_for_health(&member, port, false).await;
    let end = std::io::Read::read_to_end(&mut hanging_check.into_std().unwrap(), &mut Vec::new());
    assert_eq!(end.map_err(|error| error.kind()), Err(std::io::ErrorKind::WouldBlock), "the first check still hangs");
}

#[tokio::test]
async fn the_status_warns_while_rounds_of_checks_are_late() {
    let short = [("nacos.health_check_timeout", "20ms"), ("nacos.concurrent_health_checks", "1")];
    let member = Member::alone(&[FAST_CHECKS, &short].concat()).await;
    let silent = register_silent(&member, 6).await;
    let is_late = || member.view.summary().problems.iter().any(|one| one.kind == "health_checks_late" && one.count > 0);
    eventually("the warning", async || is_late()).await;
    for listener in silent {
        let port = listener.local_addr().unwrap().port();
        ok(
            &member,
            &format!("DELETE /v1/ns/instance?serviceName=retired&ip=127.0.0.1&port={port}&ephemeral=false"),
            &[],
        )
        .await;
    }
    eventually("the end of the warning", async || !is_late()).await;
}
