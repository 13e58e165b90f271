//! Diagnosis of clients that use a wrong port, or a proxy that splits their connection: log lines, and the page `/nacos`. Refuses nothing.

use std::sync::atomic::Ordering;
use std::time::Instant;

use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, HOST};
use axum::response::{Html, IntoResponse as _, Response};
use frontend::view::browser::secure_console_url;
use frontend::{CLIENT_PORT, Port};
use node::LogThrottle;
use settings::translation::Address;
use tonic::Status;
use tracing::{info, warn};

use super::GRPC_PORT;
use super::transport::Transport;
use crate::error::Error;

const SPLIT: &str = "a gRPC call came on a connection without a set-up. That is normal just after a restart or a broken connection. \
    If it goes on, a gRPC or HTTP/2 proxy spreads the calls of one client over several connections. \
    A proxy must forward the gRPC port as TCP (nginx: `stream`)";

const SHARED: &str = "this connection has had a stream already. \
    A proxy must forward the gRPC port as TCP (nginx: `stream`), with one connection for each client";

/// The numbers of the ports, and a throttle for each log line.
pub(crate) struct PortAdvice {
    pub(super) main: u16,
    grpc: u16,
    /// The listen addresses of the web console that have TLS.
    console: Vec<String>,
    wrong_port_lines: LogThrottle,
    missing_port_lines: LogThrottle,
    split_lines: LogThrottle,
    shared_lines: LogThrottle,
}

impl PortAdvice {
    pub(crate) fn new(ports: &[Port], console: &[String]) -> PortAdvice {
        let number = |name: &str| {
            let port = ports.iter().find(|port| port.name() == name);
            port.and_then(|port| port.local_addr().ok()).map_or(0, |address| address.port())
        };
        PortAdvice {
            main: number(CLIENT_PORT),
            grpc: number(GRPC_PORT),
            console: console.to_vec(),
            wrong_port_lines: LogThrottle::default(),
            missing_port_lines: LogThrottle::default(),
            split_lines: LogThrottle::default(),
            shared_lines: LogThrottle::default(),
        }
    }

    fn wrong_port(&self) -> String {
        let PortAdvice { main, grpc, .. } = self;
        format!(
            "an HTTP request came to the gRPC port {grpc}. Set the client's server address to port {main}: it adds 1000 for gRPC"
        )
    }

    fn missing_port(&self) -> String {
        let grpc = self.grpc;
        format!(
            "If a client reports \"Client not connected\", open the gRPC port {grpc} in firewalls, containers and load balancers"
        )
    }
}

/// Looks for signs of a wrong port in a request of HTTP/1.
pub(super) fn note_http_request(transport: &Transport, path: &str) {
    let shared = &transport.shared;
    let client = transport.peer;
    let advice = &shared.advice;
    if transport.port == GRPC_PORT {
        shared.counters.wrong_ports.fetch_add(1, Ordering::Relaxed);
        if advice.wrong_port_lines.allows(Instant::now()) {
            warn!(%client, "wrong port: {}", advice.wrong_port());
        }
    } else if path.ends_with("/login") && shared.sessions.len() == 0 && advice.missing_port_lines.allows(Instant::now())
    {
        // The login is all that a member sees of a client that cannot reach the gRPC port.
        info!(%client, "login on a member without gRPC clients. {}", advice.missing_port());
    }
}

/// Logs a second stream on one connection. Returns its refusal.
pub(super) fn note_shared_connection(transport: &Transport) -> Status {
    if transport.shared.advice.shared_lines.allows(Instant::now()) {
        warn!(client = %transport.peer, "gRPC set-up refused: {SHARED}");
    }
    Status::already_exists(SHARED)
}

/// Counts and logs a call on a connection that never had a stream. Returns its refusal.
pub(super) fn note_split_connection(transport: &Transport) -> Error {
    let shared = &transport.shared;
    shared.counters.split_connections.fetch_add(1, Ordering::Relaxed);
    if shared.advice.split_lines.allows(Instant::now()) {
        warn!(client = %transport.peer, "connection is unregistered: {SPLIT}");
    }
    Error::Unregistered(format!("Connection is unregistered. Cause: {SPLIT}."))
}

/// The URL of the web console of the member with this admin address. `asked` is the header `Host`. A `secure` address comes first.
fn console_url(secure: &[String], admin: &str, asked: &str) -> Option<String> {
    let mut address = Address::read(admin)?;
    // A single member may know itself only by loopback.
    if let Some(asked) = Address::read(asked)
        && address.is_loopback()
    {
        address.host = asked.host;
    }
    if let Some(url) = secure_console_url(secure, &address.to_string()) {
        return Some(url);
    }
    let is_plain = address.host.chars().all(|sign| sign.is_ascii_alphanumeric() || "-_.:[]".contains(sign));
    is_plain.then(|| format!("http://{address}/console/"))
}

/// The page at `/nacos`, where Nacos has its console. A browser gets HTML. It needs no login, so it names no client.
pub(super) fn page(transport: &Transport, headers: &HeaderMap) -> Response {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let status = transport.shared.member.status();
    let admin = status.members.iter().find(|member| member.id == status.id).and_then(|own| own.client.get("admin"));
    let url = admin.and_then(|admin| console_url(&transport.shared.advice.console, admin, header(HOST)));
    let text = advice_text(transport);
    match url {
        Some(url) if header(ACCEPT).contains("text/html") => {
            let start = if crate::auth::is_enabled(&transport.shared) { "login?protocol=nacos" } else { "" };
            let paragraphs = text.replace('\n', "<p>");
            Html(format!("<!doctype html><title>Conclave</title><p>The web console is at <a href=\"{url}{start}\">{url}</a><p>{paragraphs}")).into_response()
        }
        Some(url) => format!("The web console is at {url}\n{text}").into_response(),
        None => text.into_response(),
    }
}

/// It has no markup, and no text of a client.
fn advice_text(transport: &Transport) -> String {
    let advice = &transport.shared.advice;
    let counters = &transport.shared.counters;
    let mut lines = vec![
        format!("Conclave serves Nacos clients on port {}, and their gRPC calls on port {}.", advice.main, advice.grpc),
        format!("{}.", advice.missing_port()),
    ];
    if counters.wrong_ports.load(Ordering::Relaxed) > 0 {
        lines.push(format!("Since the start, {}.", advice.wrong_port()));
    }
    if counters.split_connections.load(Ordering::Relaxed) > 0 {
        lines.push(format!("Since the start, {SPLIT}."));
    }
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_leads_to_the_console_with_tls_if_the_browser_reaches_it() {
        let url = |listen: &str| console_url(&[listen.to_owned()], "10.0.0.1:7281", "balancer:8848").unwrap();
        assert_eq!(url("0.0.0.0:7282"), "https://10.0.0.1:7282/console/");
        assert_eq!(url("10.1.0.1:7282"), "https://10.1.0.1:7282/console/");
        assert_eq!(url("127.0.0.1:7282"), "http://10.0.0.1:7281/console/");
    }

    #[test]
    fn the_link_to_the_console_names_a_host_that_the_browser_reaches_and_has_no_markup() {
        assert_eq!(console_url(&[], "10.0.0.1:7281", "balancer:8848").unwrap(), "http://10.0.0.1:7281/console/");
        assert_eq!(
            console_url(&[], "127.0.0.1:7281", "nacos.example:8848").unwrap(),
            "http://nacos.example:7281/console/"
        );
        assert!(console_url(&[], "127.0.0.1:7281", "\"><b>:8848").is_none_or(|url| !url.contains('<')));
    }
}
