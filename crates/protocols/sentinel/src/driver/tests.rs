//! Tests of links and subscriptions against scripted servers on loopback. Real servers are in the tests of `conclave-e2e`.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use frontend::{ConnectionBudget, Scope};
use node::Resolver;
use resp::{ReplyReader, Value, Version};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};

use super::connection::Access;
use super::hello::{Listener, Sources};
use super::link::{Job, ServerLink};
use super::liveness::Liveness;
use super::{Dialer, DriverSettings};
use crate::controller::{Address, Command, Input, Reply, Server, Topology};
use crate::tables::SetOptions;

const INFO: &str = "run_id:aa\r\nrole:master\r\nmaster_repl_offset:7\r\n";
/// No test reaches this timeout.
const LONG: Duration = Duration::from_secs(3600);

/// The server's end of a connection.
struct Peer(TcpStream, ReplyReader);

impl Peer {
    async fn accept(listener: &TcpListener) -> Peer {
        Peer(listener.accept().await.unwrap().0, ReplyReader::new(1 << 20))
    }

    /// Accepts a connection without a password.
    async fn greet(listener: &TcpListener) -> Peer {
        let mut peer = Peer::accept(listener).await;
        peer.answer("CLIENT SETNAME conclave-sentinel", Value::ok()).await;
        peer
    }

    async fn request(&mut self) -> String {
        let request = self.1.read(&mut self.0).await.unwrap();
        request.as_array().unwrap().iter().map(|word| word.as_str().unwrap()).collect::<Vec<_>>().join(" ")
    }

    async fn write(&mut self, value: Value) {
        let mut bytes = Vec::new();
        value.write(Version::Resp2, &mut bytes);
        self.0.write_all(&bytes).await.unwrap();
    }

    async fn answer(&mut self, expected: &str, reply: Value) {
        assert_eq!(self.request().await, expected);
        self.write(reply).await;
    }
}

async fn listener() -> (TcpListener, Address) {
    let listener = TcpListener::bind(test_kit::free_address()).await.unwrap();
    let address = Address::new("127.0.0.1", listener.local_addr().unwrap().port());
    (listener, address)
}

fn dialer(settings: &DriverSettings) -> Dialer {
    Dialer::open(settings, Path::new("")).unwrap()
}

/// The controller's end of a link.
struct TestLink {
    jobs: mpsc::Sender<Job>,
    inputs: mpsc::Receiver<Input>,
    options: SetOptions,
}

impl TestLink {
    fn start(address: &Address) -> TestLink {
        TestLink::start_with(address, &dialer(&DriverSettings::default()))
    }

    fn start_with(address: &Address, dialer: &Dialer) -> TestLink {
        let (jobs, queue) = mpsc::channel(1);
        let (sender, inputs) = mpsc::channel(8);
        let liveness = Liveness::new();
        let link = ServerLink::new(
            dialer.clone(),
            address.clone(),
            liveness.watch(address.clone(), dialer.clone(), sender.clone()),
        );
        tokio::spawn(link.run(queue, sender));
        tokio::spawn(async move { liveness.run().await });
        TestLink { jobs, inputs, options: SetOptions::default() }
    }

    fn ask(&self, command: Option<(Command, u64)>, timeout: Duration) {
        assert!(self.jobs.try_send(Job { command, timeout, access: Arc::new(Access::of(&self.options)) }).is_ok());
    }

    async fn reply(&mut self) -> Reply {
        match self.inputs.recv().await.unwrap() {
            Input::Reply(_, reply) => reply,
            other => panic!("{other:?} is no reply"),
        }
    }

    /// Polls on a new connection. Returns its server's end and its number.
    async fn connect(&mut self, listener: &TcpListener) -> (Peer, u64) {
        self.ask(None, LONG);
        let mut peer = Peer::greet(listener).await;
        peer.answer("INFO", Value::bulk(INFO)).await;
        let Reply::Answered { connection, .. } = self.reply().await else { panic!("the poll failed") };
        (peer, connection)
    }

    /// The reply to a poll whose `INFO` gets this answer.
    async fn poll(&mut self, listener: &TcpListener, answer: Value) -> Reply {
        self.ask(None, LONG);
        let mut peer = Peer::greet(listener).await;
        peer.answer("INFO", answer).await;
        self.reply().await
    }
}

#[tokio::test]
async fn polls_ask_for_few_sections_if_the_server_takes_a_list() {
    let (listener, address) = listener().await;
    let short = "INFO server persistence replication keyspace";
    for (version, later) in [("6.2.14", "INFO"), ("7.0.15", short), ("10.0.0", short), ("other", "INFO")] {
        let mut link = TestLink::start(&address);
        link.ask(None, LONG);
        let mut peer = Peer::greet(&listener).await;
        let info = || Value::bulk(format!("redis_version:{version}\r\n{INFO}"));
        peer.answer("INFO", info()).await;
        assert!(matches!(link.reply().await, Reply::Answered { .. }));
        link.ask(None, LONG);
        peer.answer(later, info()).await;
        assert!(matches!(link.reply().await, Reply::Answered { .. }));
    }
}

#[tokio::test]
async fn a_command_never_moves_to_a_newer_connection() {
    let (listener, address) = listener().await;
    let mut link = TestLink::start(&address);
    let (_old_peer, old) = link.connect(&listener).await;
    // Changed options make the next poll connect again.
    link.options.renamed_commands.insert("CONFIG".to_owned(), "OTHER".to_owned());
    let (mut peer, new) = link.connect(&listener).await;
    assert_ne!(old, new);
    link.ask(Some((Command::Demote, old)), LONG);
    assert_eq!(link.reply().await, Reply::Failed("the connection closed before the command".to_owned()));
    assert!(peer.1.read(&mut peer.0).await.is_err(), "the server got a request");
}

#[tokio::test]
async fn only_errors_of_the_transaction_count() {
    let (listener, address) = listener().await;
    let mut link = TestLink::start(&address);
    link.options.renamed_commands.insert("CONFIG".to_owned(), "HIDDEN".to_owned());
    let (mut peer, connection) = link.connect(&listener).await;
    for (result, expected) in [(Value::ok(), None), (Value::error("ERR no HIDDEN"), Some("ERR no ***"))] {
        link.ask(Some((Command::Fence(false), connection)), LONG);
        peer.answer("MULTI", Value::ok()).await;
        peer.answer("HIDDEN SET min-slaves-to-write 0", Value::simple("QUEUED")).await;
        peer.answer("EXEC", Value::Array(vec![result])).await;
        peer.answer("HIDDEN REWRITE", Value::error("ERR The server is running without a config file")).await;
        peer.answer("INFO", Value::bulk(INFO)).await;
        let Reply::Answered { info, error, .. } = link.reply().await else { panic!("the command failed") };
        assert_eq!((info.offset, error.as_deref()), (7, expected));
        assert_eq!(info.rewrite, Some(Err("ERR The server is running without a config file".to_owned())));
    }
}

#[tokio::test]
async fn after_an_error_of_the_disk_ping_tells_whether_the_server_refuses_writes() {
    let (listener, address) = listener().await;
    let mut link = TestLink::start(&address);
    let (mut peer, _) = link.connect(&listener).await;
    for (field, reply, expected) in [
        ("rdb_last_bgsave_status", Value::error("MISCONF no"), Some("MISCONF no")),
        ("aof_last_write_status", Value::error("MISCONF no"), Some("MISCONF no")),
        ("rdb_last_bgsave_status", Value::simple("PONG"), None),
        ("rdb_last_bgsave_status", Value::error("NOPERM no"), None),
    ] {
        link.ask(None, LONG);
        peer.answer("INFO", Value::bulk(format!("{INFO}{field}:err\r\n"))).await;
        peer.answer("PING", reply).await;
        let Reply::Answered { info, .. } = link.reply().await else { panic!("the poll failed") };
        assert_eq!(info.write_error.as_deref(), expected);
    }
}

#[tokio::test]
async fn a_failed_login_counts_only_if_info_fails_too_and_hides_the_password() {
    let (listener, address) = listener().await;
    let mut link = TestLink::start(&address);
    link.options.auth_user = "watcher".to_owned();
    link.options.auth_pass = "s3cret".to_owned();
    let mut replies = Vec::new();
    for info in [Value::error("NOAUTH Authentication required."), Value::bulk(INFO)] {
        link.ask(None, LONG);
        let mut peer = Peer::accept(&listener).await;
        peer.answer("PING", Value::error("NOAUTH Authentication required.")).await;
        peer.answer("AUTH watcher s3cret", Value::error("ERR unknown command 'AUTH', with args: 's3cr")).await;
        peer.answer("CLIENT SETNAME conclave-sentinel", Value::ok()).await;
        peer.answer("INFO", info).await;
        replies.push(link.reply().await);
    }
    let denial = "AUTH fails (ERR unknown command): check auth-user and auth-pass";
    assert_eq!(replies[0], Reply::Denied(denial.to_owned()));
    assert!(matches!(replies[1], Reply::Answered { error: None, .. }), "{replies:?}");
}

#[tokio::test]
async fn a_port_with_tls_gets_no_secret_in_plain_text() {
    for (password, renamed) in [("s3cret", "PING"), ("", "CLIENT")] {
        let (listener, address) = listener().await;
        let mut link = TestLink::start(&address);
        password.clone_into(&mut link.options.auth_pass);
        link.options.renamed_commands.insert(renamed.to_owned(), "HIDDEN".to_owned());
        link.ask(None, LONG);
        let mut peer = Peer::accept(&listener).await;
        assert_eq!(peer.request().await, "PING");
        peer.0.shutdown().await.unwrap();
        let reply = link.reply().await;
        assert!(
            matches!(&reply, Reply::Failed(reason) if reason.ends_with("sentinel.server_tls_authorities")),
            "{reply:?}"
        );
        assert!(peer.1.read(&mut peer.0).await.is_err(), "the server got a second request");
    }
}

#[tokio::test]
async fn a_server_that_refuses_the_member_differs_from_one_that_fails() {
    let (listener, address) = listener().await;
    let mut link = TestLink::start(&address);
    for error in ["NOAUTH Authentication required.", "NOPERM no", "ERR max number of clients reached", "DENIED no"] {
        let reply = link.poll(&listener, Value::error(error)).await;
        assert!(matches!(&reply, Reply::Denied(reason) if reason.contains(error)), "{reply:?}");
    }
    for answer in [Value::error("BUSY Redis is busy running a script."), Value::bulk("other"), Value::Integer(1)] {
        let reply = link.poll(&listener, answer).await;
        assert!(matches!(reply, Reply::Failed(_)), "{reply:?}");
    }
    for bytes in ["HTTP/1.1 400 Bad Request\r\n\r\n", "$999999999\r\n"] {
        link.ask(None, LONG);
        let mut peer = Peer::accept(&listener).await;
        peer.0.write_all(bytes.as_bytes()).await.unwrap();
        assert!(matches!(link.reply().await, Reply::Failed(_)), "{bytes:?}");
    }
    link.ask(None, Duration::from_millis(1));
    assert_eq!(link.reply().await, Reply::Failed("no reply within 1 ms".to_owned()));
}

#[tokio::test]
async fn a_closed_connection_and_a_closed_port_give_a_verdict() {
    let (listener, address) = listener().await;
    let mut link = TestLink::start(&address);
    let (peer, _) = link.connect(&listener).await;
    drop((listener, peer));
    let mut inputs = [link.inputs.recv().await.unwrap(), link.inputs.recv().await.unwrap()];
    inputs.sort_by_key(|input| matches!(input, Input::Dead(..)));
    let [Input::Closed(closed), Input::Dead(dead, evidence)] = &inputs else { panic!("{inputs:?}") };
    assert_eq!((closed, dead), (&address, &address));
    assert!(evidence.contains("refused 3 connections in a row"), "{evidence}");
}

#[tokio::test]
async fn a_refused_poll_begins_an_examination() {
    let (_, address) = listener().await;
    let mut link = TestLink::start(&address);
    link.ask(None, LONG);
    assert_eq!(link.reply().await, Reply::Refused);
    assert!(matches!(link.inputs.recv().await, Some(Input::Dead(..))));
}

#[tokio::test]
async fn a_name_is_resolved_and_the_limit_on_connections_is_no_failure_of_the_server() {
    let (listener, address) = listener().await;
    let dialer = dialer(&DriverSettings { connections: 1, ..DriverSettings::default() });
    // Only the system's resolver reads this form of 127.0.0.1, and it needs no name server.
    let mut first = TestLink::start_with(&Address { host: "127.1".to_owned(), ..address.clone() }, &dialer);
    let _connected = first.connect(&listener).await;
    let mut second = TestLink::start_with(&address, &dialer);
    second.ask(None, LONG);
    let reply = second.reply().await;
    assert!(matches!(&reply, Reply::Denied(reason) if reason.contains("sentinel.server_connections")), "{reply:?}");
}

#[tokio::test]
async fn a_failed_look_up_is_no_silence() {
    // The name is too long for a query, so its look-up fails without a name server.
    let mut link = TestLink::start(&Address::new(&"m".repeat(64), 6379));
    link.ask(None, LONG);
    let reply = link.reply().await;
    assert!(matches!(&reply, Reply::Unresolved(reason) if reason.starts_with("cannot resolve mmm")), "{reply:?}");
}

#[tokio::test]
async fn links_count_in_the_budget_take_half_at_most_and_keep_their_place() {
    let share = ConnectionBudget::new(4, 1, "Raise it").share();
    Scope::new("sentinel", Arc::clone(&share), LONG).enter();
    let (listener, address) = listener().await;
    let dialer = dialer(&DriverSettings::default());
    let [mut first, mut second, mut third] = [(); 3].map(|()| TestLink::start_with(&address, &dialer));
    let _connected = first.connect(&listener).await;
    let clients: Vec<_> = std::iter::from_fn(|| share.admit()).collect();
    assert_eq!(clients.len(), 3);
    second.ask(None, LONG);
    assert_eq!(second.reply().await, Reply::Denied(share.refusal("sentinel")));
    first.options.renamed_commands.insert("CONFIG".to_owned(), "OTHER".to_owned());
    let _reconnected = first.connect(&listener).await;

    drop(clients);
    let _second = second.connect(&listener).await;
    third.ask(None, LONG);
    let reply = third.reply().await;
    assert!(matches!(&reply, Reply::Denied(reason) if reason.contains("limit is 2. Raise limits.")), "{reply:?}");
    assert_eq!(share.open(), 2);
}

#[tokio::test]
async fn a_full_server_gets_the_command_without_a_transaction() {
    let (listener, address) = listener().await;
    let mut link = TestLink::start(&address);
    let (mut peer, connection) = link.connect(&listener).await;
    for second_error in ["NOPERM no", "OOM no"] {
        link.ask(Some((Command::Demote, connection)), LONG);
        peer.answer("MULTI", Value::ok()).await;
        peer.answer("SLAVEOF 127.0.0.1 0", Value::error("OOM no")).await;
        peer.answer("CLIENT KILL ADDR 0.0.0.0:0", Value::error(second_error)).await;
        peer.answer("EXEC", Value::error("EXECABORT")).await;
        peer.answer("INFO", Value::bulk(INFO)).await;
        let is_full = second_error == "OOM no";
        if is_full {
            peer.answer("SLAVEOF 127.0.0.1 0", Value::ok()).await;
            peer.answer("CLIENT KILL ADDR 0.0.0.0:0", Value::Integer(0)).await;
            peer.answer("INFO", Value::bulk(INFO)).await;
        }
        let Reply::Answered { error, .. } = link.reply().await else { panic!("the command failed") };
        assert_eq!(error.is_none(), is_full);
    }
}

#[tokio::test]
async fn the_subscription_passes_hellos_on_and_leaves_a_server_that_hangs() {
    let (first, first_address) = listener().await;
    let (second, second_address) = listener().await;
    let sources = Sources { servers: vec![first_address, second_address], access: Arc::default() };
    let (_sources, known) = watch::channel(sources);
    let (sender, mut inputs) = mpsc::channel(8);
    let (error, reported) = watch::channel(None);
    let dialer = dialer(&DriverSettings::default());
    tokio::spawn(Listener { dialer, inputs: sender, error, subscribe_timeout: LONG }.run(known));
    let mut peer = Peer::greet(&first).await;
    // One write, so that no stall of the test separates the messages from the confirmation.
    let mut bytes = Vec::new();
    Value::bulks(["subscribe", "__sentinel__:hello"]).write(Version::Resp2, &mut bytes);
    for text in ["no hello", "s,26379,id,1,m,h,6379,5"] {
        Value::bulks(["message", "__sentinel__:hello", text]).write(Version::Resp2, &mut bytes);
    }
    assert_eq!(peer.request().await, "SUBSCRIBE __sentinel__:hello");
    peer.0.write_all(&bytes).await.unwrap();
    assert_eq!(inputs.recv().await, Some(Input::Listening(true)));
    assert!(matches!(inputs.recv().await, Some(Input::Hello(hello)) if hello.master_epoch == 5));
    assert_eq!(peer.request().await, "PING");
    assert_eq!(inputs.recv().await, Some(Input::Listening(false)));
    // Only the refusal of all servers counts as listening.
    for (last_error, is_listening) in [("LOADING", false), ("NOPERM", true)] {
        for (listener, error) in [(&second, "NOPERM"), (&first, last_error)] {
            Peer::greet(listener).await.answer("SUBSCRIBE __sentinel__:hello", Value::error(error)).await;
        }
        assert_eq!(inputs.recv().await, Some(Input::Listening(is_listening)));
        assert!(reported.borrow().as_ref().unwrap().ends_with(last_error));
    }
}

#[test]
fn files_for_tls_are_checked_by_their_keys() {
    let settings = DriverSettings { tls_certificate: Some("own.pem".to_owned()), ..DriverSettings::default() };
    assert_eq!(settings.check().len(), 2);
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("ca.pem"), "text").unwrap();
    let settings = DriverSettings { tls_authorities: Some("ca.pem".to_owned()), ..DriverSettings::default() };
    let error = Dialer::open(&settings, folder.path()).err().unwrap();
    assert!(error.starts_with("sentinel.server_tls_authorities") && error.ends_with("no certificate found"), "{error}");
}

#[tokio::test]
async fn while_dns_fails_the_last_ip_address_serves_only_for_the_process_in_the_row() {
    let (listener, direct) = listener().await;
    let address = Address { host: "cache.shop.test".to_owned(), ..direct };
    let mut without_dns = dialer(&DriverSettings::default());
    without_dns.resolver = Resolver::new(Duration::ZERO, |_| Err(std::io::Error::other("SERVFAIL")));
    let row = |run_id: &str| {
        let master =
            Server { run_id: run_id.to_owned(), last_ip: "127.0.0.1".to_owned(), ..Server::at(address.clone()) };
        Topology { master, ..Topology::default() }
    };

    let dialer = without_dns.for_set(&row("bb"));
    let mut link = TestLink::start_with(&address, &dialer);
    let reply = link.poll(&listener, Value::bulk(INFO)).await;
    assert!(
        matches!(&reply, Reply::Unresolved(error) if error.starts_with("cannot resolve cache.shop.test")),
        "{reply:?}"
    );

    let reply = link.poll(&listener, Value::error("NOAUTH Authentication required.")).await;
    assert!(matches!(reply, Reply::Unresolved(_)), "{reply:?}");

    dialer.follow(&row("aa"));
    link.ask(None, LONG);
    let mut peer = Peer::greet(&listener).await;
    for _ in ["the check", "the poll"] {
        peer.answer("INFO", Value::bulk(INFO)).await;
    }
    let Reply::Answered { info, .. } = link.reply().await else { panic!("the poll failed") };
    assert_eq!(info.ip, Some([127, 0, 0, 1].into()));
    assert!(info.lookup_error.is_some_and(|error| error.starts_with("cannot resolve cache.shop.test")));
}

#[tokio::test]
async fn the_error_of_a_look_up_ends_on_the_same_connection_when_dns_returns() {
    let (listener, direct) = listener().await;
    let address = Address { host: "cache.shop.test".to_owned(), ..direct };
    let is_mended = Arc::new(AtomicBool::new(false));
    let dns = Arc::clone(&is_mended);
    let mut dialer = dialer(&DriverSettings::default());
    dialer.resolver = Resolver::new(LONG, move |_| {
        let found = dns.load(Ordering::SeqCst).then(|| vec![([127, 0, 0, 1], 0).into()]);
        found.ok_or_else(|| std::io::Error::other("SERVFAIL"))
    });
    let master = Server { run_id: "aa".to_owned(), last_ip: "127.0.0.1".to_owned(), ..Server::at(address.clone()) };
    let mut link = TestLink::start_with(&address, &dialer.for_set(&Topology { master, ..Topology::default() }));

    link.ask(None, LONG);
    let mut peer = Peer::greet(&listener).await;
    peer.answer("INFO", Value::bulk(INFO)).await;
    let mut has_error = async |link: &mut TestLink| {
        peer.answer("INFO", Value::bulk(INFO)).await;
        matches!(link.reply().await, Reply::Answered { info, .. } if info.lookup_error.is_some())
    };
    assert!(has_error(&mut link).await);

    is_mended.store(true, Ordering::SeqCst);
    while dialer.resolver.resolve("cache.shop.test:1", LONG).await.is_err() {}
    link.ask(None, LONG);
    assert!(!has_error(&mut link).await);
}
