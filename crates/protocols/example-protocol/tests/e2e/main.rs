//! The example on members in one process, with clients on sockets.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use conclave_example_protocol::FRONT_END;
use frontend::view::browser::{BrowseErrorKind, Caller, Change, Query};
use frontend::view::{Page, Value};
use frontend::{FrontEnd as _, Listen, MetricsPage, OpenContext, ProtocolView, Serving, bind};
use node::{Limits, MemberAddress, NodeId, Options, Protocol, Running, Status, Timing, start};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// How long anything may take before the test fails.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// No stall of a busy machine makes another member the leader, so no outcome is unknown.
const STEADY: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(2),
    election_max: Duration::from_secs(3),
};

struct Member {
    running: Running,
    address: String,
    watch_address: String,
    view: Arc<dyn ProtocolView>,
    shutdown: watch::Sender<bool>,
    served: JoinHandle<()>,
}

impl Member {
    async fn start(data: &Path, members: &[MemberAddress], id: u64, has_protocol: bool) -> Member {
        Member::start_with(data, members, id, has_protocol, &[]).await
    }

    /// The only member of an ensemble, with these keys and their values.
    async fn alone(data: &Path, keys: &[(&str, &str)]) -> Member {
        Member::start_with(data, &addresses()[..1], 1, true, keys).await
    }

    async fn start_with(
        data: &Path,
        members: &[MemberAddress],
        id: u64,
        has_protocol: bool,
        keys: &[(&str, &str)],
    ) -> Member {
        let options = Options {
            ensemble: "test".into(),
            id: NodeId(id),
            members: members.to_vec(),
            join: false,
            listen_peer: None,
            encryption: None,
            data: data.join(format!("m{id}")),
            timing: STEADY,
            limits: Limits::default(),
        };
        let mut settings = FRONT_END.settings();
        for (key, value) in keys {
            settings.read(key, value).unwrap();
        }
        let protocols: Vec<Arc<dyn Protocol>> =
            has_protocol.then(|| FRONT_END.protocol(&settings)).into_iter().collect();
        let port = bind(&Listen::at("127.0.0.1:0")).await.unwrap();
        let watch = bind(&Listen::at("127.0.0.1:0")).await.unwrap().named("watch");
        let [address, watch_address] = [&port, &watch].map(|port| port.local_addr().unwrap().to_string());
        let opening =
            OpenContext { settings: &settings, base: data, data, ports: vec![port, watch], encrypted_peers: false };
        let opened = FRONT_END.open(opening).await.unwrap();
        let running = start(options, protocols).await.unwrap();
        let shutdown = watch::Sender::new(false);
        let Serving { work, view, .. } = opened.serve(running.handle(), shutdown.subscribe()).unwrap();
        Member { running, address, watch_address, view, shutdown, served: tokio::spawn(work) }
    }

    /// Waits until this member is connected with both others and there is a leader.
    async fn is_ready(&self) {
        let others =
            |status: &Status| status.members.iter().filter(|other| other.connected && other.id != status.id).count();
        let mut changes = self.running.handle().status_changes();
        let seen = timeout(TEST_TIMEOUT, changes.wait_for(|status| status.can_commit && others(status) == 2)).await;
        assert!(seen.is_ok(), "{:?}", self.running.handle().status());
    }

    async fn stop(self) {
        self.shutdown.send_replace(true);
        timeout(TEST_TIMEOUT, self.served).await.unwrap().unwrap();
        self.running.stop().await;
    }
}

struct Client<S = TcpStream>(BufReader<S>);

impl Client {
    async fn of(member: &Member) -> Client {
        Client::at(&member.address).await
    }

    async fn at(address: &str) -> Client {
        Client(BufReader::new(TcpStream::connect(address).await.unwrap()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    async fn hear(&mut self) -> String {
        let mut line = String::new();
        timeout(TEST_TIMEOUT, self.0.read_line(&mut line)).await.unwrap().unwrap();
        line.trim_end().to_owned()
    }

    async fn ask(&mut self, line: &str) -> String {
        self.0.write_all(format!("{line}\n").as_bytes()).await.unwrap();
        self.0.flush().await.unwrap();
        self.hear().await
    }

    /// Asks again for as long as the request is certainly not applied, as clients do.
    async fn insist(&mut self, line: &str) -> String {
        let answered = async {
            loop {
                let answer = self.ask(line).await;
                if !answer.starts_with("error: not applied") {
                    return answer;
                }
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(TEST_TIMEOUT, answered).await.unwrap()
    }
}

fn addresses() -> Vec<MemberAddress> {
    let address = |id| MemberAddress {
        id: NodeId(id),
        name: format!("m{id}"),
        peer: test_kit::free_address(),
        client: BTreeMap::new(),
        priority: 0,
    };
    (1..=3).map(address).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_different_members_count_together_and_hear_of_changes() {
    let (folder, addresses) = (tempfile::tempdir().unwrap(), addresses());
    let one = Member::start(folder.path(), &addresses, 1, true).await;
    let two = Member::start(folder.path(), &addresses, 2, true).await;
    let three = Member::start(folder.path(), &addresses, 3, true).await;
    let (mut adder, mut watcher) = (Client::of(&one).await, Client::of(&two).await);
    assert_eq!(watcher.ask("watch apples").await, "watching apples");
    let held = || two.running.handle().memory().uses()[&FRONT_END.protocol(&FRONT_END.settings()).id()].bytes;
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
async fn requests_are_refused_until_all_members_have_the_protocol() {
    let (folder, addresses) = (tempfile::tempdir().unwrap(), addresses());
    let one = Member::start(folder.path(), &addresses, 1, true).await;
    let two = Member::start(folder.path(), &addresses, 2, true).await;
    let old = Member::start(folder.path(), &addresses, 3, false).await;
    for member in [&one, &two, &old] {
        member.is_ready().await;
    }
    let mut client = Client::of(&one).await;
    let refused = client.ask("add apples 3").await;
    assert!(
        refused.starts_with("error: not applied") && refused.contains("all members, with one version"),
        "{refused}"
    );

    old.stop().await;
    let new = Member::start(folder.path(), &addresses, 3, true).await;
    assert_eq!(client.insist("add apples 3").await, "3");
    assert_eq!(Client::of(&new).await.insist("get apples").await, "3");
    assert_eq!(one.running.handle().view().hash(), new.running.handle().view().hash());
    for member in [one, two, new] {
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_counter_expires_with_its_lease_and_why_tells_the_cause() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::alone(folder.path(), &[]).await;
    let (mut client, mut watcher) = (Client::of(&member).await, Client::at(&member.watch_address).await);
    assert_eq!(watcher.ask("watch apples").await, "watching apples");
    assert_eq!(client.insist("add apples 3").await, "3");
    assert!(client.ask("renew apples").await.starts_with("error: counter apples has no TTL"));
    for line in ["expire apples 600000", "renew apples", "expire apples 1000"] {
        assert_eq!(client.ask(line).await, "ok");
    }
    for total in [3, 3, 3, 0] {
        assert_eq!(watcher.hear().await, format!("changed apples {total}"));
    }
    let view = member.running.handle().barrier().await.unwrap();
    let why = FRONT_END.explain(&view, "apples").unwrap().answer.join(" ");
    assert!(why.contains("no renew within the TTL") && why.contains("TTL 1000 ms, total 3"), "{why}");
    assert!(FRONT_END.explain(&view, "pears").is_err());
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_view_shows_counters_and_the_clients_of_both_ports() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::alone(folder.path(), &[("counter.connections", "2")]).await;
    let (mut client, mut watcher) = (Client::of(&member).await, Client::at(&member.watch_address).await);
    assert_eq!(client.insist("add apples 3").await, "3");
    assert!(watcher.ask("add apples 1").await.starts_with("error: this port is read-only"));
    assert!(watcher.ask("info").await.ends_with("on port watch"));

    let (summary, mut metrics) = (member.view.summary(), MetricsPage::default());
    assert_eq!((summary.value("counters"), summary.count("connection_limit")), (Some(&Value::Unsigned(1)), 1));
    member.view.metrics(&mut metrics);
    assert!(metrics.into_text().contains("\ncounter_counters 1\n"));
    let (mut counters, mut clients) = (Page::new(Vec::new(), 10), Page::new(Vec::new(), 10));
    member.view.resources("counters", &mut counters);
    member.view.clients(&mut clients);
    assert_eq!((counters.items().len(), clients.items().len()), (1, 2));

    drop(watcher);
    let closed = async {
        while member.view.summary().count("connection_limit") > 0 {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TEST_TIMEOUT, closed).await.unwrap();
    member.stop().await;
}

fn caller(is_operator: bool) -> Caller {
    Caller { address: ([127, 0, 0, 1], 0).into(), is_operator, login: None }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_browser_lists_counters_and_its_action_reaches_watchers() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::alone(folder.path(), &[]).await;
    let (mut client, browser, caller) = (Client::of(&member).await, member.view.browser().unwrap(), caller(false));
    assert_eq!(client.insist("add apples 3").await, "3");
    assert_eq!(client.ask(&format!("add pears {}", i64::MAX)).await, i64::MAX.to_string());
    assert_eq!(client.ask("watch apples").await, "watching apples");
    let add = |name: &str| {
        let change = Change::Act { name: name.into(), action: "add_one".to_owned(), argument: Vec::new() };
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
    let (folder, key) = (tempfile::tempdir().unwrap(), rcgen::KeyPair::generate().unwrap());
    let certificate = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    std::fs::write(folder.path().join("server.pem"), certificate.pem()).unwrap();
    std::fs::write(folder.path().join("server.key"), key.serialize_pem()).unwrap();
    let keys = [
        ("counter.tls_certificate", "server.pem"),
        ("counter.tls_key", "server.key"),
        ("counter.tls_client_authorities", "server.pem"),
    ];
    let member = Member::alone(folder.path(), &keys).await;
    timeout(TEST_TIMEOUT, member.running.handle().until_caught_up()).await.unwrap();
    let list = |caller: Caller| member.view.browser().unwrap().list(&caller, "counters", &Query::default());
    assert_eq!(list(caller(false)).unwrap_err().kind, BrowseErrorKind::LoginNeeded);
    assert_eq!(list(caller(true)).unwrap().rows, []);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_keys_turn_tls_on() {
    let (folder, key) = (tempfile::tempdir().unwrap(), rcgen::KeyPair::generate().unwrap());
    let certificate = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    std::fs::write(folder.path().join("server.pem"), certificate.pem()).unwrap();
    std::fs::write(folder.path().join("server.key"), key.serialize_pem()).unwrap();
    let keys = [("counter.tls_certificate", "server.pem"), ("counter.tls_key", "server.key")];
    let member = Member::alone(folder.path(), &keys).await;

    let mut roots = RootCertStore::empty();
    roots.add(certificate.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let connector = TlsConnector::from(Arc::new(config.with_no_client_auth()));
    let socket = TcpStream::connect(&member.address).await.unwrap();
    let socket = connector.connect("localhost".try_into().unwrap(), socket).await.unwrap();
    assert_eq!(Client(BufReader::new(socket)).insist("add apples 3").await, "3");
    member.stop().await;
}
