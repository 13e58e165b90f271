//! A follower beside the leader's decisions. Its rows are compared with those of the import from files, which counts children and
//! usages in another way.

use std::sync::Mutex;

use bytes::Bytes;
use frontend::BoxFuture;
use frontend::migration::live::{self, LiveImport, NoAnswer};
use node::{Context, NodeId, Protocol};
use state::State;
use test_kit::Random;
use zookeeper_data::{DataTree, Origin, ServerData, Transaction};

use super::*;
use crate::ZooKeeper;
use crate::migration::tests::imported;
use crate::tables::{SPECS, Tree, path};
use crate::wire::{Access, Writer, permission};

/// The leader of the members.
struct Leader(LiveImport, Mutex<State>);

impl Leader {
    fn new() -> Arc<Leader> {
        let deciding = LiveImport::new(&[Arc::new(ZooKeeper::default())]);
        let state = State::new(&[&SPECS, deciding.tables()].concat());
        Arc::new(Leader(deciding, Mutex::new(state)))
    }

    fn state(&self) -> State {
        self.1.lock().unwrap().clone()
    }
}

impl Target for Leader {
    fn submit(&self, order: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>> {
        let mut state = self.1.lock().unwrap();
        let mut transaction = state.begin(1000);
        let answer =
            self.0.prepare(&Context { random: 1, origin: NodeId(1), term: 1, expiry: None }, &mut transaction, &order);
        transaction.finish();
        Box::pin(std::future::ready(Ok(answer)))
    }

    fn print(&self, _: &str) {}
}

/// The servers: their tree, and a seeded source of transactions that are possible in it.
struct Servers {
    replay: Replay,
    random: Random,
}

impl Servers {
    fn new(seed: u64) -> Servers {
        Servers { replay: Replay::begin(DataTree::default(), 0), random: Random::new(seed) }
    }

    fn commit(&mut self, session: i64, kind: i32, body: &[u8]) -> Transaction {
        let zxid = (self.replay.zxid() + 1).to_be_bytes();
        let record = [&session.to_be_bytes()[..], &[0; 4], &zxid, &zxid, &kind.to_be_bytes(), body].concat();
        let transaction = Transaction::read(&record).unwrap();
        self.replay.apply(transaction.clone());
        transaction
    }

    fn next(&mut self) -> Transaction {
        const PATHS: [&str; 11] = [
            "/a",
            "/a-b",
            "/b",
            "/a/a",
            "/a/b",
            "/a/a/a",
            "/a-b/a",
            "/zookeeper/quota/a",
            "/zookeeper/quota/a/zookeeper_limits",
            "/zookeeper/quota/a/a",
            "/zookeeper/quota/a/a/zookeeper_limits",
        ];
        let path = PATHS[self.random.index(PATHS.len())];
        let session = [-9, 7, 8][self.random.index(3)];
        let choice = self.random.index(8);
        // Two large nodes fill an order.
        let data = vec![7; [0, 3, 140_000][self.random.index(3)]];
        let access = [Access::world([permission::ALL, permission::READ][self.random.index(2)])];
        let tree = self.replay.tree();
        let is_open = tree.sessions.contains_key(&session);
        let parent =
            tree.nodes.get(path::split(path).unwrap().0).filter(|parent| [0, i64::MIN].contains(&parent.numbers.owner));
        let has_children = tree.nodes.keys().any(|child| child.starts_with(&format!("{path}/")));
        let mut body = Writer::new();
        body.string(path);
        let kind = match (tree.nodes.get(path), parent, choice) {
            (.., 0) if is_open => return self.commit(session, -11, &[]),
            (.., 0) => return self.commit(session, -10, &4000_i32.to_be_bytes()),
            (None, Some(parent), _) => {
                body.buffer(Some(&data));
                Access::write_list(&access, &mut body);
                let is_container = choice == 1;
                if !is_container {
                    body.boolean(choice == 2 && is_open);
                }
                body.int(parent.numbers.children_created + 1);
                if is_container { 19 } else { 1 }
            }
            (Some(_), _, 1..=3) if !has_children => 2,
            (Some(node), _, 4) => {
                Access::write_list(&access, &mut body);
                body.int(node.numbers.access_version + 1);
                7
            }
            (Some(node), ..) => {
                body.buffer(Some(&data));
                body.int(node.numbers.version + 1);
                5
            }
            (None, None, _) => return self.commit(session, -1, &[0; 4]),
        };
        self.commit(session, kind, &body.finish())
    }

    fn tree(&self) -> DataTree {
        self.replay.tree().clone()
    }

    fn joined(&self) -> Event {
        let tree = Some(Replay::begin(self.tree(), self.replay.zxid()));
        Event::Joined { address: String::new(), epoch_zxid: 0, tree }
    }

    /// The state that the import from files makes of the tree.
    fn imported(&self) -> State {
        let tree = self.tree();
        let zxid = self.replay.zxid();
        let verification = Verification::Missing;
        imported(ServerData {
            tree,
            zxid,
            time: 0,
            origin: Origin::Logs,
            skipped: Vec::new(),
            replayed: 0,
            ended: 0,
            verification,
        })
    }
}

fn assert_same_rows(found: &State, expected: &State, case: &str) {
    for spec in &SPECS {
        let [found, expected] = [found, expected].map(|state| {
            let mut rows = state.prefix(spec.id, b"");
            let mut all = Vec::new();
            while let Some((key, row)) = rows.next() {
                all.push((key.escape_ascii().to_string(), row.encoded().to_vec()));
            }
            all
        });
        let keys = |rows: &[(String, Vec<u8>)]| rows.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>();
        assert_eq!(keys(&found), keys(&expected), "{}, {case}", spec.name);
        let different = found.iter().zip(&expected).find(|(found, expected)| found != expected);
        assert_eq!(different.map(|((key, _), _)| key), None, "{}, {case}", spec.name);
    }
}

async fn started(leader: &Arc<Leader>, servers: &Servers) -> Follower {
    let mut follower = Follower::begin(leader.clone(), None).await.unwrap();
    follower.take(servers.joined()).unwrap();
    follower
}

async fn step(follower: &mut Follower) {
    follower.place_changes().await.unwrap();
    follower.place_part(false).await.unwrap();
}

async fn copied(leader: &Arc<Leader>, servers: &Servers) -> Follower {
    let mut follower = started(leader, servers).await;
    while follower.pass.is_some() {
        step(&mut follower).await;
    }
    follower
}

/// An import of an empty tree that ended with this position.
pub(super) async fn finished_at(last_position: Vec<u8>) -> live::ImportStatus {
    let leader = Leader::new();
    Follower { last_position, ..copied(&leader, &Servers::new(0)).await }.end().await.unwrap();
    live::import_status(&leader.state(), PROTOCOL).unwrap()
}

/// Followers are killed at random, also within a pass, and the servers go on meanwhile.
#[tokio::test]
async fn rows_that_are_called_whole_are_those_of_the_servers() {
    let mut whole = 0;
    for seed in 0..20 {
        let leader = Leader::new();
        let mut servers = Servers::new(seed);
        let mut follower = started(&leader, &servers).await;
        for round in 0..40 {
            let is_killed = servers.random.index(15) == 0;
            for _ in 0..servers.random.index(12) {
                let transaction = servers.next();
                follower.take(Event::Transaction(transaction)).unwrap();
            }
            if is_killed {
                follower = started(&leader, &servers).await;
            }
            step(&mut follower).await;
            let state = leader.state();
            if live::import_status(&state, PROTOCOL).unwrap().position == WHOLE {
                assert_same_rows(&state, &servers.imported(), &format!("seed {seed}, round {round}"));
                whole += 1;
            }
        }
    }
    assert!(whole > 200, "only {whole} states were compared");
}

#[tokio::test]
async fn a_new_follower_writes_no_row_that_the_members_have() {
    let leader = Leader::new();
    let mut servers = Servers::new(1);
    (0..200).for_each(|_| drop(servers.next()));
    copied(&leader, &servers).await;
    let mut follower = started(&leader, &servers).await;
    while let Some(pass) = &follower.pass {
        assert_eq!(pass.found, WriteOutcome::default());
        step(&mut follower).await;
    }
}

#[tokio::test]
async fn sessions_of_several_orders_get_their_leases_and_ended_ones_do_not() {
    let leader = Leader::new();
    let mut servers = Servers::new(0);
    for session in (-4000..=4000).filter(|session| *session != 0) {
        servers.commit(session, -10, &4000_i32.to_be_bytes());
    }
    copied(&leader, &servers).await;
    for session in [-4000, -1, 1, 4000] {
        servers.commit(session, -11, &[]);
    }
    let mut follower = copied(&leader, &servers).await;
    follower.take(Event::Transaction(servers.commit(2, -11, &[]))).unwrap();
    step(&mut follower).await;
    let report = follower.end().await.unwrap();
    assert!(report.starts_with("equal at zxid 0x1f45: nodes 4, sessions 7995;"), "{report}");
    live::open(&*leader, PROTOCOL, false, |_| true).await.unwrap();
    let state = leader.state();
    assert_same_rows(&state, &servers.imported(), "all sessions");
    assert_eq!(state.lease_count(), 7995);
    assert_eq!(state.lease(state::LeaseId(-2)).unwrap().ttl_milliseconds, 4000);
    assert!(Tree(&state).session(state::LeaseId(2)).is_none());
}

#[tokio::test]
async fn a_server_behind_the_copy_is_refused() {
    let leader = Leader::new();
    let mut servers = Servers::new(0);
    (0..5).for_each(|_| drop(servers.next()));
    let early = servers.joined();
    servers.next();
    copied(&leader, &servers).await;
    let refused = Follower::begin(leader, None).await.unwrap().take(early).unwrap_err().to_string();
    assert!(refused.starts_with("the server is at zxid 0x5, and its ensemble was copied up to 0x6"), "{refused}");
}

#[test]
fn servers_are_named_as_in_their_configuration() {
    let expected = QuorumServer { quorum: "zk1:2888".to_owned(), election: "zk1:3888".to_owned() };
    for line in ["zk1:2888:3888", " zk1:2888:3888;2181", "server.1 = zk1:2888:3888:Participant;0.0.0.0:2181"] {
        assert_eq!(line.parse(), Ok(expected.clone()), "{line}");
    }
    assert_eq!("[::1]:2888:3888".parse::<QuorumServer>().unwrap().election, "[::1]:3888");
    for line in ["zk1:2888", "[::1]:2888", ":2888:3888", "zk1:2888:x", ""] {
        assert!(line.parse::<QuorumServer>().unwrap_err().contains("both ports"), "{line}");
    }
}

#[test]
fn a_large_node_shares_its_request_with_no_other() {
    let mut servers = Servers::new(1);
    let mut mirror = Mirror::new(Replay::begin(servers.tree(), 0));
    for (path, bytes, creations) in [("/a", 200_000, 1), ("/b", 1_000_000, 2), ("/c", 200_000, 3)] {
        let data = vec![7; bytes];
        let mut body = Writer::new();
        body.string(path);
        body.buffer(Some(&data));
        Access::write_list(&[Access::world(permission::ALL)], &mut body);
        body.boolean(false);
        body.int(creations);
        mirror.apply(servers.commit(7, 1, &body.finish()));
    }
    let mut batches = mirror.changes().unwrap();
    let mut next = Some(Cursor::default());
    while let Some(cursor) = next {
        let part = mirror.part(&cursor).unwrap();
        batches.push(part.batch);
        next = part.next;
    }
    let largest = batches.iter().map(Batch::bytes).max().unwrap();
    assert!((1_000_000..1_001_000).contains(&largest), "{largest}");
}
