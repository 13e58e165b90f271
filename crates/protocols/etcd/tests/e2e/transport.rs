//! The transport below the services: plain HTTP on the port, pages on a port of their own, compression.

use conclave_etcd::wire::health::health_client::HealthClient;
use settings::Section;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::codec::CompressionEncoding;

use frontend::{Listen, Port, bind};

use super::*;

/// Asks by HTTP/1.1, as a probe does. The code, and all that follows the first line.
pub(super) async fn ask(address: &str, method: &str, path: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let length = body.len();
    let request =
        format!("{method} {path} HTTP/1.1\r\nHost: any\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    within(stream.read_to_string(&mut answer)).await.unwrap();
    let (first, rest) = answer.split_once("\r\n").unwrap();
    (first.split(' ').nth(1).unwrap().parse().unwrap(), rest.to_owned())
}

/// The section of the configuration with these values.
fn described(stated: &[(&str, &str)]) -> Section {
    let mut section = (FRONT_END.settings)();
    for (key, value) in stated {
        section.read(key, value).unwrap();
    }
    section
}

fn opening<'a>(settings: &'a Section, base: &'a Path, ports: Vec<Port>) -> OpenContext<'a> {
    OpenContext {
        settings,
        base,
        data: base,
        ports,
        encrypted_peers: false,
        surroundings: frontend::security::access::Surroundings::default(),
        console: &[],
    }
}

/// Serves the member a second time, as the program does it.
async fn serve_as_described(
    live: &TestServer,
    settings: &Section,
    ports: Vec<Port>,
) -> (watch::Sender<bool>, tokio::task::JoinHandle<()>) {
    let opened = (FRONT_END.open)(opening(settings, Path::new(""), ports)).await.unwrap();
    let (stop, stopped) = watch::channel(false);
    (stop, tokio::spawn(opened.serve(live.member.handle(), stopped).unwrap().work))
}

#[tokio::test]
async fn plain_requests_are_answered_as_load_balancers_expect() {
    let live = TestServer::start().await;
    let address = live.url.strip_prefix("http://").unwrap();
    for path in ["/", "/health", "/v3/kv/range", "/nowhere"] {
        assert_eq!(ask(address, "OPTIONS", path, "").await.0, 200, "{path}");
    }
    for method in ["GET", "HEAD"] {
        assert_eq!(ask(address, method, "/", "").await.0, 404);
    }
    for (id, prefix) in ["v3", "v3beta", "v3alpha"].into_iter().enumerate() {
        let lease = format!(r#"{{"TTL":100,"ID":{}}}"#, id + 1);
        let (code, answer) = ask(address, "POST", &format!("/{prefix}/lease/grant"), &lease).await;
        assert!(code == 200 && answer.contains(r#""TTL":"100""#), "{prefix}: {code} {answer}");
    }
    live.stop().await;
}

#[tokio::test]
async fn the_gateway_names_the_key_behind_a_request_that_is_too_large() {
    let options = EtcdOptions { listener: ListenerSettings::new(1024), ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    let address = live.url.strip_prefix("http://").unwrap();
    // Only its last byte is too much, so the server reads all of it before it closes.
    let endless = format!(r#"{{"key":"{}"#, "A".repeat(1_050_624 - 7));
    let named = "etcdserver: request is too large: etcd.max_request_bytes = 1024 allows 1050624 bytes of JSON";
    for path in ["/v3/kv/put", "/v3/watch", "/v3/lease/keepalive"] {
        let (code, answer) = ask(address, "POST", path, &endless).await;
        assert!(code == 400 && answer.contains(named), "{path}: {code} {answer}");
    }
    // Smaller ones get the texts of etcd, and the key in a header.
    for (length, text) in [(4000, r#""etcdserver: request is too large""#), (800_000, "message larger than max")] {
        let (_, answer) = ask(address, "POST", "/v3/kv/put", &format!(r#"{{"key":"{}"}}"#, "A".repeat(length))).await;
        let header = "grpc-metadata-conclave-limit: etcd.max_request_bytes = 1024\r\n";
        assert!(answer.contains(text) && answer.contains(header), "{answer}");
    }
    live.stop().await;
}

#[tokio::test]
async fn pages_for_probes_are_served_on_a_port_of_their_own_and_nothing_else() {
    let live = TestServer::start().await;
    let address = test_kit::free_address();
    let settings = described(&[("etcd.metrics_listen", &address)]);
    let ports = Vec::new();
    let (stop, service) = serve_as_described(&live, &settings, ports).await;
    for (path, expected) in [
        ("/metrics", "etcd_server_has_leader 1"),
        ("/health?serializable=true", r#""health":"true""#),
        ("/livez", "ok"),
        ("/readyz?verbose", "[+]linearizable_read ok"),
        ("/version", "etcdserver"),
    ] {
        let (code, answer) = ask(&address, "GET", path, "").await;
        assert!(code == 200 && answer.contains(expected), "{path}: {code} {answer}");
    }
    assert_eq!(ask(&address, "POST", "/v3/kv/range", r#"{"key":"YQ=="}"#).await.0, 404);
    stop.send(true).unwrap();
    within(service).await.unwrap();
    live.stop().await;
}

#[tokio::test]
async fn clients_come_to_any_of_the_ports() {
    let live = TestServer::start().await;
    let mut ports = Vec::new();
    let mut addresses = Vec::new();
    for _ in 0..2 {
        ports.push(bind(&Listen::at("127.0.0.1:0")).await.unwrap());
        addresses.push(ports.last().unwrap().local_addr().unwrap().to_string());
    }
    let (stop, service) = serve_as_described(&live, &described(&[]), ports).await;
    for address in &addresses {
        assert_eq!(ask(address, "GET", "/version", "").await.0, 200, "{address}");
    }
    stop.send(true).unwrap();
    within(service).await.unwrap();
    live.stop().await;
}

#[tokio::test]
async fn a_connection_beyond_the_limit_is_closed_and_the_others_are_served() {
    let live = TestServer::start().await;
    for key in ["etcd.connections", "etcd.connections_per_address"] {
        let port = bind(&Listen::at("127.0.0.1:0")).await.unwrap();
        let address = port.local_addr().unwrap();
        let (stop, service) = serve_as_described(&live, &described(&[(key, "1")]), vec![port]).await;
        let mut first = KvClient::connect(format!("http://{address}")).await.unwrap();
        let range = RangeRequest { key: "a".into(), ..RangeRequest::default() };
        within(first.range(range.clone())).await.unwrap();
        let mut second = TcpStream::connect(address).await.unwrap();
        assert_eq!(within(second.read(&mut [0])).await.unwrap(), 0, "{key}");
        within(first.range(range)).await.unwrap();
        drop(first);
        stop.send(true).unwrap();
        within(service).await.unwrap();
    }
    live.stop().await;
}

#[tokio::test]
async fn files_for_encryption_are_relative_to_the_configuration() {
    let folder = tempfile::tempdir().unwrap();
    let settings = described(&[("etcd.tls_certificate", "a.pem"), ("etcd.tls_key", "a.key")]);
    let opening = opening(&settings, folder.path(), Vec::new());
    let refused = (FRONT_END.open)(opening).await.err().unwrap().to_string();
    assert!(refused.contains(folder.path().join("a.pem").to_str().unwrap()), "{refused}");
}

#[tokio::test]
async fn compressed_calls_are_answered_compressed_and_bounded() {
    let live = TestServer::start().await;
    let mut client = live.kv().send_compressed(CompressionEncoding::Gzip).accept_compressed(CompressionEncoding::Gzip);
    let value = vec![b'v'; 1_000_000];
    let put = PutRequest { key: "a".into(), value: value.clone().into(), ..PutRequest::default() };
    within(client.put(put)).await.unwrap();
    let range = RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let answer = within(client.range(range.clone())).await.unwrap();
    assert_eq!(answer.metadata().get("grpc-encoding").unwrap(), "gzip");
    assert_eq!(answer.into_inner().kvs[0].value, value);
    // A client that could read compressed answers, and does not compress, is spared them.
    let mut plain = live.kv().accept_compressed(CompressionEncoding::Gzip);
    let answer = within(plain.range(range)).await.unwrap();
    assert!(answer.metadata().get("grpc-encoding").is_none());
    assert_eq!(answer.into_inner().kvs[0].value, value);
    // A few kilobytes that would become a hundred megabytes.
    let bomb = PutRequest { key: "a".into(), value: vec![0; 100_000_000].into(), ..PutRequest::default() };
    let refused = within(client.put(bomb)).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
    live.stop().await;
}

#[tokio::test]
async fn a_member_without_a_quorum_is_healthy_for_grpc() {
    let plan = cluster(3, &patient_options()).plans.remove(0);
    // The others take connections, and never say a word.
    let _silent = [1, 2].map(|place| std::net::TcpListener::bind(&plan.options.members[place].peer).unwrap());
    let mut member = plan.start().await;
    let (address, _) = serve_on(&mut member, patient_options()).await;
    let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
    let mut health = HealthClient::new(channel);
    let whole = HealthCheckRequest { service: String::new() };
    assert_eq!(within(health.check(whole.clone())).await.unwrap().into_inner().status(), ServingStatus::Serving);
    let mut told = within(health.watch(whole)).await.unwrap().into_inner();
    assert_eq!(within(told.message()).await.unwrap().unwrap().status(), ServingStatus::Serving);
    member.stop().await;
}
