//! The example on members in one process, with clients on sockets.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use conclave_example_protocol::FRONT_END;
use frontend::MetricsPage;
use frontend::view::browser::{BrowseErrorKind, Caller, Change, Query};
use frontend::view::{Page, Value};
use test_kit::{Cluster, Member, eventually, within};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// The places of the ports in the front end's description.
const CLIENT_PORT: usize = 0;
const WATCH_PORT: usize = 1;

fn cluster(count: usize, keys: &[(&str, &str)]) -> Cluster {
    Cluster::of(count).serving(&FRONT_END, keys)
}

struct Client<S = TcpStream>(BufReader<S>);

impl Client {
    async fn of(member: &Member) -> Client {
        Client::at(&member.address(CLIENT_PORT)).await
    }

    async fn at(address: &str) -> Client {
        Client(BufReader::new(TcpStream::connect(address).await.unwrap()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    async fn hear(&mut self) -> String {
        let mut line = String::new();
        within(self.0.read_line(&mut line)).await.unwrap();
        line.trim_end().to_owned()
    }

    async fn ask(&mut self, line: &str) -> String {
        self.0.write_all(format!("{line}\n").as_bytes()).await.unwrap();
        self.0.flush().await.unwrap();
        self.hear().await
    }

    /// Asks again for as long as the request is certainly not applied, as clients do.
    async fn insist(&mut self, line: &str) -> String {
        eventually(line, async || {
            let answer = self.ask(line).await;
            if answer.starts_with("error: not applied") { Err(answer) } else { Ok(answer) }
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_different_members_count_together_and_hear_of_changes() {
    let [one, two, three] = cluster(3, &[]).start_array().await;
    let mut adder = Client::of(&one).await;
    let mut watcher = Client::of(&two).await;
    assert_eq!(watcher.ask("watch apples").await, "watching apples");
    let held = || two.handle().memory().uses()[&FRONT_END.default_protocol().id()].bytes;
    let before = held();
    assert_eq!(watcher.ask("watch plums").await, "watching plums");
    assert!(before > 1024 && held() > before, "lines and watches are charged");
    assert_eq!(adder.insist("add apples 3").await, "3");
    assert_eq!(adder.insist("add pears 1").await, "1");
    assert_eq!(adder.insist("add apples -1").await, "2");
    assert_eq!(watcher.ask("get apples").await, "changed apples 3");
    assert_eq!([watcher.hear().await, watcher.hear().await], ["changed apples 2", "2"]);
    assert!(adder.ask("add apples many").await.starts_with("error: invalid number many"));
    assert!(adder.ask(&"x".repeat(2000)).await.ends_with("counter.max_request_bytes = 1024"));
    for member in [one, two, three] {
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_refused_until_the_upgrade_is_finished() {
    let mut cluster = cluster(3, &[]);
    let upgraded = cluster.plans[2].clone();
    cluster.plans[2].protocols.clear();
    let [one, two, old] = cluster.start_array().await;
    let mut client = Client::of(&one).await;
    let refused = client.ask("add apples 3").await;
    assert!(refused.starts_with("error: not applied") && refused.contains("conclave upgrade finish"), "{refused}");

    old.stop().await;
    let new = upgraded.start().await;
    test_kit::eventually("the upgrade ends", async || matches!(one.handle().finish_upgrade().await, Ok(Ok(_)))).await;
    assert_eq!(client.insist("add apples 3").await, "3");
    assert_eq!(Client::of(&new).await.insist("get apples").await, "3");
    assert_eq!(one.handle().view().hash(), new.handle().view().hash());
    for member in [one, two, new] {
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_counter_expires_with_its_lease_and_why_tells_the_cause() {
    let member = cluster(1, &[]).start_one().await;
    let mut client = Client::of(&member).await;
    let mut watcher = Client::at(&member.address(WATCH_PORT)).await;
    assert_eq!(watcher.ask("watch apples").await, "watching apples");
    assert_eq!(client.insist("add apples 3").await, "3");
    assert!(client.ask("renew apples").await.starts_with("error: counter apples has no TTL"));
    for line in ["expire apples 600000", "renew apples", "expire apples 1000"] {
        assert_eq!(client.ask(line).await, "ok");
    }
    for total in [3, 3, 3, 0] {
        assert_eq!(watcher.hear().await, format!("changed apples {total}"));
    }
    let view = member.handle().barrier().await.unwrap();
    let why = (FRONT_END.explain)(&view, "apples").unwrap().answer.join(" ");
    assert!(why.contains("no renew within the TTL") && why.contains("TTL 1000 ms, total 3"), "{why}");
    assert!((FRONT_END.explain)(&view, "pears").is_err());
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_view_shows_counters_and_the_clients_of_both_ports() {
    let member = cluster(1, &[("counter.connections", "2")]).start_one().await;
    let mut client = Client::of(&member).await;
    let mut watcher = Client::at(&member.address(WATCH_PORT)).await;
    assert_eq!(client.insist("add apples 3").await, "3");
    assert!(watcher.ask("add apples 1").await.starts_with("error: this port is read-only"));
    assert!(watcher.ask("info").await.ends_with("on port watch"));

    let summary = member.view().summary();
    let mut metrics = MetricsPage::default();
    assert_eq!((summary.value("counters"), summary.count("connection_limit")), (Some(&Value::Unsigned(1)), 1));
    member.view().metrics(&mut metrics);
    assert!(metrics.into_text().contains("\ncounter_counters 1\n"));
    let mut counters = Page::new(Vec::new(), 10);
    let mut clients = Page::new(Vec::new(), 10);
    member.view().resources("counters", &mut counters);
    member.view().clients(&mut clients);
    assert_eq!((counters.items().len(), clients.items().len()), (1, 2));

    drop(watcher);
    eventually("the connection closes", async || member.view().summary().count("connection_limit") == 0).await;
    member.stop().await;
}

fn caller(is_operator: bool) -> Caller {
    Caller { address: ([127, 0, 0, 1], 0).into(), is_operator, sees_all: false, login: None }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_browser_lists_counters_and_its_action_reaches_watchers() {
    let member = cluster(1, &[]).start_one().await;
    let mut client = Client::of(&member).await;
    let browser = member.view().browser().unwrap();
    let caller = caller(false);
    assert_eq!(client.insist("add apples 3").await, "3");
    assert_eq!(client.ask(&format!("add pears {}", i64::MAX)).await, i64::MAX.to_string());
    assert_eq!(client.ask("watch apples").await, "watching apples");
    let add = |name: &str| {
        let change =
            Change::Act { name: name.into(), action: "add_one".to_owned(), argument: Vec::new(), inputs: Vec::new() };
        browser.change(&caller, "counters", change)
    };
    add("apples").await.unwrap();
    assert_eq!(client.hear().await, "changed apples 4");
    assert_eq!(add("pears").await.unwrap_err().kind, BrowseErrorKind::Invalid);
    assert_eq!(add("two words").await.unwrap_err().kind, BrowseErrorKind::NotFound);
    let rows = browser.list(&caller, "counters", &Query { limit: 10, ..Query::default() }).unwrap().rows;
    assert_eq!((rows.len(), rows[0].fields.get("total")), (2, Some(&Value::Signed(4))));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_operators_browse_if_the_port_demands_certificates() {
    let keys = [
        ("counter.tls_certificate", "server.pem"),
        ("counter.tls_key", "server.key"),
        ("counter.tls_client_authorities", "server.pem"),
    ];
    let cluster = cluster(1, &keys);
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    std::fs::write(cluster.plans[0].folder().join("server.pem"), certificate.pem()).unwrap();
    std::fs::write(cluster.plans[0].folder().join("server.key"), key.serialize_pem()).unwrap();
    let member = cluster.start_one().await;
    let list = |caller: Caller| member.view().browser().unwrap().list(&caller, "counters", &Query::default());
    assert_eq!(list(caller(false)).unwrap_err().kind, BrowseErrorKind::LoginNeeded);
    assert_eq!(list(caller(true)).unwrap().rows, []);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_keys_turn_tls_on() {
    let keys = [("counter.tls_certificate", "server.pem"), ("counter.tls_key", "server.key")];
    let cluster = cluster(1, &keys);
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    std::fs::write(cluster.plans[0].folder().join("server.pem"), certificate.pem()).unwrap();
    std::fs::write(cluster.plans[0].folder().join("server.key"), key.serialize_pem()).unwrap();
    let member = cluster.start_one().await;

    let mut roots = RootCertStore::empty();
    roots.add(certificate.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let connector = TlsConnector::from(Arc::new(config.with_no_client_auth()));
    let socket = TcpStream::connect(member.address(CLIENT_PORT)).await.unwrap();
    let socket = connector.connect("localhost".try_into().unwrap(), socket).await.unwrap();
    assert_eq!(Client(BufReader::new(socket)).insist("add apples 3").await, "3");
    member.stop().await;
}
