//! One member as a process, in surroundings that are not kind to it: few files, a log that nobody reads, a file that does not
//! say who it is. It knows a configuration file, ports and exit codes, and nothing of any protocol.

mod access;
mod connections;
#[cfg(debug_assertions)]
mod panics;
mod sizing;

use std::fs::OpenOptions;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::fs::OFlags;
use test_kit::{Authority, MemberProcess, WAIT_TIMEOUT, http_request, wait_until};

use crate::conclave;
use crate::etcd_client::Client;

/// The positions in [`SingleMember::addresses`].
const PEER: usize = 0;
const ETCD: usize = 1;
const ZOOKEEPER: usize = 2;
const ADMIN: usize = 3;

/// A member alone. Its process ends with it.
struct SingleMember {
    /// For peers, clients of etcd and of ZooKeeper, and administrators.
    addresses: [String; 4],
    /// Further sections of its file.
    sections: String,
    process: Option<MemberProcess>,
    /// It is removed after the end of the process.
    folder: tempfile::TempDir,
}

impl SingleMember {
    fn new() -> SingleMember {
        crate::allow_many_connections();
        let addresses = [(); 4].map(|()| test_kit::free_address());
        SingleMember {
            folder: tempfile::tempdir().expect("a folder"),
            addresses,
            sections: String::new(),
            process: None,
        }
    }

    /// A file that does not say which member it is for.
    fn config(&self) -> PathBuf {
        let [peer, etcd, zookeeper, admin] = &self.addresses;
        let text = format!(
            "ensemble = \"solo\"\ndata = \"data\"\n\n[[members]]\nid = 1\nname = \"m1\"\npeer = {peer:?}\netcd = {etcd:?}\n\
             zookeeper = {zookeeper:?}\nadmin = {admin:?}\n{}",
            self.sections
        );
        let path = self.folder.path().join("all.toml");
        std::fs::write(&path, text).expect("it can be written");
        path
    }

    /// Gives it a certificate for this host, and has members encrypt.
    fn certify(&mut self) {
        let authority = Authority::default();
        let [certificate, key] = authority.sign("m1", "127.0.0.1", None);
        for (name, file) in [("all.pem", authority.file("authority.pem")), ("m1.pem", certificate), ("m1.key", key)] {
            std::fs::copy(file, self.folder.path().join(name)).expect("it can be written");
        }
        self.sections =
            "\n[peers]\ntls_certificate = \"m1.pem\"\ntls_key = \"m1.key\"\ntls_authorities = \"all.pem\"\n".to_owned();
    }

    /// What `conclave` says when it is told this, with the admin address and, if wished, the certificate behind it.
    fn tell(&self, words: &[&str], certified: bool) -> Output {
        let mut command = conclave();
        command.args(words).args(["--admin", &self.addresses[3]]).env("CONCLAVE_MEMBER", "m1");
        if certified {
            command.arg("--config").arg(self.config());
        }
        command.current_dir(self.folder.path()).output().expect("it runs")
    }

    /// Starts the member by way of a shell that says `first` before, and waits until it is well.
    fn start(&mut self, first: &str) {
        self.launch(first);
        self.wait_for_health();
    }

    fn wait_for_health(&self) {
        wait_until("a member that is well", || {
            self.get("/health").is_some_and(|answer| answer.starts_with("HTTP/1.0 200"))
        });
    }

    fn log(&self) -> String {
        self.process.as_ref().expect("it was started").log()
    }

    /// The value of a metric for one protocol.
    fn metric(&self, name: &str, protocol: &str) -> u64 {
        let page = self.get("/metrics").expect("it answers");
        let name = format!("conclave_{name}{{protocol={protocol:?}}} ");
        let value = page.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok());
        value.unwrap_or_else(|| panic!("{name} is not in\n{page}"))
    }

    /// Starts it without waiting for it.
    fn launch(&mut self, first: &str) {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("{first}; exec \"$0\" \"$@\" --member m1"), env!("CARGO_BIN_EXE_conclave")]);
        self.process = Some(MemberProcess::serve(&mut command, &self.config()));
    }

    fn connect(&self, port: usize) -> std::io::Result<TcpStream> {
        let stream = TcpStream::connect(&self.addresses[port])?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        Ok(stream)
    }

    /// What the admin address answers, head and all.
    fn get(&self, path: &str) -> Option<String> {
        http_request(&self.addresses[ADMIN], &format!("GET {path}"), "").ok()
    }

    /// Asks the member to stop, and waits for its end.
    fn stop(&mut self) -> ExitStatus {
        self.process.as_mut().expect("it was started").stop()
    }
}

#[test]
fn a_member_takes_more_clients_than_the_soft_limit_on_files_allows() {
    let mut solo = SingleMember::new();
    solo.start("ulimit -Sn 256");
    let clients: Vec<TcpStream> = (0..400).map(|_| solo.connect(1).expect("the port is open")).collect();
    let open = |metrics: &str| {
        let line = metrics.lines().find_map(|line| line.strip_prefix("conclave_open_files "));
        line.expect("it is a metric").parse::<usize>().expect("a number")
    };
    wait_until("more files than the soft limit allowed", || {
        open(&solo.get("/metrics").expect("it answers")) > clients.len()
    });
    // It proves itself by a read, for which a busy machine may not leave the time at once.
    wait_until("its health", || solo.get("/health").expect("it answers").starts_with("HTTP/1.0 200"));
    assert!(solo.stop().success());
}

#[test]
fn a_member_serves_and_stops_though_nobody_reads_its_log() {
    let (mut full, _unread) = UnixStream::pair().expect("two sockets");
    full.set_nonblocking(true).expect("it can be said");
    while match full.write(&[b'\n'; 4096]) {
        Ok(_) => true,
        Err(error) => {
            assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}");
            false
        }
    } {}
    full.set_nonblocking(false).expect("it can be said");
    let mut solo = SingleMember::new();
    let mut program = conclave();
    program.env("CONCLAVE_MEMBER", "m1").stderr(OwnedFd::from(full));
    program.args(["serve", "--parent", &std::process::id().to_string(), "--config"]).arg(solo.config());
    solo.process = Some(MemberProcess::spawn(&mut program));
    solo.wait_for_health();
    assert!(solo.stop().success());
}

#[test]
fn a_member_that_still_starts_refuses_connections_and_stops_at_once() {
    let mut solo = SingleMember::new();
    solo.sections = "\n[zookeeper]\nsasl_users = \"users\"\n".to_owned();
    let users = solo.folder.path().join("users");
    assert!(Command::new("mkfifo").arg(&users).status().expect("it runs").success());
    solo.launch("true");
    // It opens once the member reads from the other end, and the member reads for as long as this end is open.
    let without_waiting = i32::try_from(OFlags::NONBLOCK.bits()).expect("a flag of open");
    let _held = wait_until("a member that reads the file", || {
        OpenOptions::new().write(true).custom_flags(without_waiting).open(&users)
    });
    for port in 0..3 {
        assert_eq!(solo.connect(port).expect_err("it cannot serve yet").kind(), ErrorKind::ConnectionRefused);
    }
    assert!(solo.stop().success());
}

#[test]
fn writes_that_are_under_way_when_a_member_is_stopped_are_answered() {
    let mut solo = SingleMember::new();
    solo.start("true");
    let runtime = tokio::runtime::Runtime::new().expect("threads");
    let written = Arc::new(AtomicUsize::new(0));
    let write = |number: usize| {
        let address = solo.addresses[1].clone();
        let written = Arc::clone(&written);
        async move {
            let client = Client::new(&[address]);
            loop {
                match client.put(format!("k{number}"), "v").await {
                    Ok(_) => written.fetch_add(1, Ordering::Relaxed),
                    Err(error) => return error.to_string(),
                };
            }
        }
    };
    let writers: Vec<_> = (0..8).map(|number| runtime.spawn(write(number))).collect();
    wait_until("writes", || written.load(Ordering::Relaxed) > 200);
    let told = Instant::now();
    assert!(solo.stop().success());
    // The member waits a second for the writes under way. On a slower machine some may be refused.
    let is_slow = told.elapsed() >= Duration::from_secs(1);
    for writer in writers {
        // Later writes find no connection. No write under way is refused because the member stops.
        let error = runtime.block_on(writer).expect("it ends with an error");
        assert!(is_slow || !error.contains("etcdserver: "), "{error}");
    }
}

#[test]
fn where_members_encrypt_orders_and_backups_take_a_certificate_of_theirs() {
    let mut solo = SingleMember::new();
    solo.certify();
    // That it is well is told to anybody.
    solo.start("true");
    assert!(solo.get("/members").expect("it answers").starts_with("HTTP/1.0 200"));
    assert!(solo.get("/snapshot").expect("it answers").starts_with("HTTP/1.0 403"));
    for name in ["dump", "%64ump", "cons", "connections", "stat", "wchc", "watches_by_path", "stat_reset", "crst"] {
        let answer = solo.get(&format!("/commands/{name}")).expect("it answers");
        assert!(answer.starts_with("HTTP/1.0 403") && answer.contains("client certificate required"), "{answer}");
    }
    for path in ["/commands", "/commands/ruok", "/commands/mntr", "/commands/srvr", "/metrics/zookeeper"] {
        wait_until(path, || solo.get(path).is_some_and(|answer| answer.starts_with("HTTP/1.0 200")));
    }
    let words: [&[&str]; 2] = [&["snapshot", "save", "backup"], &["member", "update", "m1", "--set", "priority=3"]];
    for words in words {
        let refused = solo.tell(words, false);
        let why = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(!refused.status.success() && why.contains("client certificate required"), "{words:?}: {why}");
        let done = solo.tell(words, true);
        assert!(done.status.success(), "{words:?}: {}", String::from_utf8_lossy(&done.stderr));
    }
    assert!(solo.stop().success());
}

/// By DNS rebinding a browser asks this member under the name of another site.
#[test]
fn a_web_page_of_another_site_gets_neither_members_nor_data() {
    let mut solo = SingleMember::new();
    solo.start("true");
    let ask = |path: &str, host: &str| {
        let mut stream = solo.connect(3).expect("the port is open");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").expect("it is sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("text");
        answer
    };
    for path in ["/members", "/snapshot", "/status", "/diary"] {
        let refused = ask(path, "rebound.example.net:7281");
        assert!(refused.starts_with("HTTP/1.1 403") && refused.contains("admin.hosts"), "{path}: {refused}");
    }
    assert!(ask("/members", &solo.addresses[3]).starts_with("HTTP/1.1 200"));
    assert!(ask("/metrics", "rebound.example.net:7281").starts_with("HTTP/1.1 200"));
    assert!(solo.stop().success());
}

#[test]
fn a_check_of_the_configuration_reads_the_users_beside_it() {
    let mut solo = SingleMember::new();
    solo.sections += "kafka = \"127.0.0.1:9093\"\n[kafka]\nsasl_users = \"users\"\n";
    let check = |users: &str| {
        if !users.is_empty() {
            std::fs::write(solo.config().with_file_name("users"), users).expect("it can be written");
        }
        let mut command = conclave();
        command.args(["config", "check", "--member", "m1", "--config"]).arg(solo.config()).output().expect("it runs")
    };
    assert!(check("").status.success(), "the file may be on another machine");
    assert!(check("# brokers\nbroker:secret\n").status.success());
    let refused = check("broker=secret\n");
    assert!(
        !refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("users: line 1 is invalid"),
        "{refused:?}"
    );
}

#[test]
fn the_environment_says_who_a_member_is_where_its_file_does_not() {
    let solo = SingleMember::new();
    let check = |member: &str| {
        let mut command = conclave();
        let output = command.args(["config", "check", "--config"]).arg(solo.config()).env("CONCLAVE_MEMBER", member);
        let output = output.output().expect("it runs");
        String::from_utf8(output.stdout).expect("text") + &String::from_utf8(output.stderr).expect("text")
    };
    assert!(check("m1").contains("OK (member m1 of cluster solo"), "{}", check("m1"));
    assert!(check("m2").contains("unknown member \"m2\": [[members]] lists m1"), "{}", check("m2"));
    assert!(check("").contains("missing key \"member\""), "{}", check(""));
}

#[test]
fn preflight_tells_what_a_running_member_takes_and_that_it_does_not_know_another() {
    let mut solo = SingleMember::new();
    solo.start("true");
    let preflight = |config: PathBuf, member: &str| {
        let mut command = conclave();
        command.args(["preflight", "--ignore", "room", "--member", member, "--config"]).arg(config);
        let output = command.output().expect("it runs");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let process = solo.process.as_ref().expect("it was started").id();
    let own = preflight(solo.config(), "m1");
    assert_eq!(own.matches(&format!("is taken by conclave (process {process})")).count(), 4, "{own}");
    assert!(own.contains(&format!("is in use by process {process}")), "{own}");

    // Another member, which looks for the first one's peers at a wrong port.
    let [peer, own_peer, own_etcd, own_admin] = [(); 4].map(|()| test_kit::free_address());
    let text = std::fs::read_to_string(solo.config()).expect("it is there").replace(&solo.addresses[0], &peer);
    let second = format!(
        "\n[[members]]\nid = 2\nname = \"m2\"\npeer = {own_peer:?}\netcd = {own_etcd:?}\nadmin = {own_admin:?}\n"
    );
    let file = solo.folder.path().join("m2.toml");
    std::fs::write(&file, text.replace("\"data\"", "\"data2\"") + &second).expect("it can be written");
    let told = preflight(file, "m2");
    assert!(told.contains("m2 (ID 2) is not a member of cluster solo: run `conclave member add`"), "{told}");
    assert!(told.contains(&format!("m1 runs, but cannot be reached at {peer} (members.peer)")), "{told}");
    assert!(solo.stop().success());
}
