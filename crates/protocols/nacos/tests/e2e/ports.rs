//! TLS on both ports, and the log lines for a client that uses a port wrongly.

use serde_json::json;
use test_kit::{Authority, line_with};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::client::{Payload, Transport};
use crate::{HttpAnswer, Member, within};

const LIVENESS: &str = "/nacos/v1/console/health/liveness";

/// A connection, and the field of the log lines about it.
async fn connect(address: &str) -> (TcpStream, String) {
    let socket = TcpStream::connect(address).await.unwrap();
    let field = format!("client={}", socket.local_addr().unwrap());
    (socket, field)
}

/// The certificate of a member, in files.
#[derive(Default)]
struct Certificate(Authority);

impl Certificate {
    async fn member(&self, mode: &str) -> Member {
        let [certificate, key] = self.0.sign("server", "localhost", None);
        Member::alone(&[("nacos.tls_certificate", &certificate), ("nacos.tls_key", &key), ("nacos.tls_mode", mode)])
            .await
    }

    /// An address that takes one plain connection, and passes it on to `address` by TLS.
    async fn tunnel(&self, address: &str, protocol: &str) -> String {
        let mut encrypted = self.0.connect(address, None, Some(protocol)).await;
        assert_eq!(encrypted.get_ref().1.alpn_protocol(), Some(protocol.as_bytes()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let entry = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move { copy_bidirectional(&mut listener.accept().await?.0, &mut encrypted).await });
        entry
    }
}

/// Publishes by gRPC at the first address, and reads by HTTP at the second.
async fn publishes_and_reads(grpc: &str, http: &str, content: &str) {
    let transport = Transport::to(grpc).await;
    let (stream, _pushes) = transport.stream().await.unwrap();
    stream.send(Payload::new("ConnectionSetupRequest", &"{}")).unwrap();
    let publication = json!({"dataId": "a", "group": "G", "content": content});
    let published = transport.call(Payload::new("ConfigPublishRequest", &publication)).await.unwrap();
    assert_eq!(published.body["success"], true, "{published:?}");
    let read = HttpAnswer::of(http, "GET", "/nacos/v1/cs/configs?dataId=a&group=G", &[], Vec::new()).await;
    assert_eq!(read.text(), content);
}

#[tokio::test(flavor = "multi_thread")]
async fn both_ports_serve_grpc_and_http_by_tls_and_log_a_client_without_it() {
    let certificate = Certificate::default();
    let member = certificate.member("auto").await;
    for address in [&member.address, &member.grpc_address] {
        let grpc = certificate.tunnel(address, "h2").await;
        let http = certificate.tunnel(address, "http/1.1").await;
        publishes_and_reads(&grpc, &http, address).await;

        let (mut plain, client) = connect(address).await;
        let mut answer = Vec::new();
        plain.write_all(format!("GET {LIVENESS} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
        // The member may reset the connection.
        let _ = within(plain.read_to_end(&mut answer)).await;
        assert!(!answer.starts_with(b"HTTP"), "{answer:?}");
        line_with(&["this port requires TLS, but the client does not use it", &client]).await;
    }
    member.stop().await;
}

/// Java's client encrypts only gRPC, unless its server address has `https://`.
#[tokio::test(flavor = "multi_thread")]
async fn with_optional_tls_a_client_chooses_for_each_port() {
    let certificate = Certificate::default();
    let member = certificate.member("optional").await;
    publishes_and_reads(&certificate.tunnel(&member.grpc_address, "h2").await, &member.address, "one").await;
    publishes_and_reads(&member.grpc_address, &certificate.tunnel(&member.address, "http/1.1").await, "two").await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_with_tls_on_a_plain_port_has_a_log_line() {
    let member = Member::alone(&[]).await;
    let (socket, client) = connect(&member.grpc_address).await;
    Authority::default().handshake(socket, None, Some("h2")).await.unwrap_err();
    line_with(&["the client uses TLS, but this port does not: set nacos.tls_certificate", &client]).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_port_and_a_login_without_grpc_have_log_lines() {
    let member = Member::alone(&[]).await;
    let [main, grpc] = [&member.address, &member.grpc_address].map(|address| address.rsplit_once(':').unwrap().1);
    HttpAnswer::of(&member.grpc_address, "GET", LIVENESS, &[], Vec::new()).await;
    let remedy = format!("Set the client's server address to port {main}");
    line_with(&[&format!("wrong port: an HTTP request came to the gRPC port {grpc}"), &remedy]).await;

    member.http("POST", "/nacos/v1/auth/login", &[]).await;
    line_with(&["login on a member without gRPC clients", &format!("open the gRPC port {grpc}")]).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_that_splits_or_shares_connections_has_log_lines() {
    let member = Member::alone(&[]).await;
    let transport = Transport::to(&member.grpc_address).await;
    let checked = transport.call(Payload::new("ServerCheckRequest", &"{}")).await.unwrap();
    let port = checked.body["connectionId"].as_str().unwrap().rsplit_once('_').unwrap().1;
    let client = format!("client=127.0.0.1:{port}");
    let remedy = "A proxy must forward the gRPC port as TCP";
    transport.call(Payload::new("ConfigQueryRequest", &"{}")).await.unwrap();
    line_with(&["connection is unregistered", remedy, &client]).await;

    let _first = transport.stream().await.unwrap();
    transport.stream().await.unwrap_err();
    line_with(&["this connection has had a stream already", remedy, &client]).await;
    member.stop().await;
}
