//! The example on three members in one process: clients of different members, and a member that does not have the protocol yet.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use conclave_example_protocol::FRONT_END;
use frontend::{FrontEnd as _, Listen, OpenContext, bind};
use node::{Limits, MemberAddress, NodeId, Options, Protocol, Running, Status, Timing, start};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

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
    shutdown: watch::Sender<bool>,
    served: JoinHandle<()>,
}

impl Member {
    async fn start(data: &Path, members: &[MemberAddress], id: u64, has_protocol: bool) -> Member {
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
        let settings = FRONT_END.settings();
        let protocols: Vec<Arc<dyn Protocol>> =
            has_protocol.then(|| FRONT_END.protocol(&settings)).into_iter().collect();
        let port = bind(&Listen::at("127.0.0.1:0")).await.unwrap();
        let address = port.local_addr().unwrap().to_string();
        let opening = OpenContext { settings: &settings, base: data, data, ports: vec![port], encrypted_peers: false };
        let opened = FRONT_END.open(opening).await.unwrap();
        let running = start(options, protocols).await.unwrap();
        let shutdown = watch::Sender::new(false);
        let served = tokio::spawn(opened.serve(running.handle(), shutdown.subscribe()).unwrap());
        Member { running, address, shutdown, served }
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

struct Client {
    output: OwnedWriteHalf,
    lines: Lines<BufReader<OwnedReadHalf>>,
}

impl Client {
    async fn of(member: &Member) -> Client {
        let (input, output) = TcpStream::connect(&member.address).await.unwrap().into_split();
        Client { output, lines: BufReader::new(input).lines() }
    }

    async fn hear(&mut self) -> String {
        timeout(TEST_TIMEOUT, self.lines.next_line()).await.unwrap().unwrap().unwrap()
    }

    async fn ask(&mut self, line: &str) -> String {
        self.output.write_all(format!("{line}\n").as_bytes()).await.unwrap();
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
        peer: test_ports::free_address(),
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
    assert!(adder.ask(&"x".repeat(2000)).await.ends_with("counter.line_bytes = 1024"));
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
