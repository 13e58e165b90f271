//! Recipes on etcd, by the Rust client and by the Go client, while leaders are killed: locks and elections have one holder, no
//! update is lost, and watches miss nothing.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::clients::go_program;
use conclave_e2e::ensemble::Ensemble;
use etcd_client::{Client, Compare, CompareOp, LockOptions, ProclaimOptions, ResignOptions, Txn, TxnOp, WatchOptions};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::recipes::while_leaders_are_killed;

/// How often the leader is killed in one test.
const KILLS: usize = 2;

/// What all workers together must have achieved before, between and after the kills.
const FURTHER: u64 = 30;

/// Seconds that a lease lives without its client: far longer than a failover takes.
const LEASE: i64 = 15;

/// A pause before something is tried again that a failover got in the way of.
const PAUSE: Duration = Duration::from_millis(10);

/// What the workers of a test share.
struct Shared {
    endpoints: Vec<String>,
    stop: watch::Sender<bool>,
    achieved: watch::Sender<u64>,
    /// Who holds what only one may hold; 0: nobody.
    holder: AtomicI64,
    /// The last fencing token.
    token: AtomicI64,
}

impl Shared {
    fn goes_on(&self) -> bool {
        !*self.stop.borrow()
    }

    fn achieved(&self) {
        self.achieved.send_modify(|count| *count += 1);
    }

    async fn further(&self) {
        let goal = *self.achieved.borrow() + FURTHER;
        let mut achieved = self.achieved.subscribe();
        let reached = tokio::time::timeout(WAIT_TIMEOUT, achieved.wait_for(|count| *count >= goal)).await;
        reached.expect("the workers stand still, or one of them met a broken promise").unwrap();
    }

    async fn client(&self) -> Client {
        Client::connect(&self.endpoints, None).await.unwrap()
    }

    /// Takes what only one may hold, with its fencing token.
    fn take(&self, me: i64, token: i64) {
        let other = self.holder.swap(me, Ordering::SeqCst);
        assert_eq!(other, 0, "{me} holds what {other} holds");
        let before = self.token.swap(token, Ordering::SeqCst);
        assert!(before < token, "token {token} came after {before}");
    }

    fn leave(&self) {
        self.holder.store(0, Ordering::SeqCst);
    }
}

/// An ensemble, and workers at work.
struct Scenario<T> {
    ensemble: Ensemble,
    scene: Arc<Shared>,
    tasks: Vec<JoinHandle<T>>,
}

impl<T: Send + 'static> Scenario<T> {
    fn start<F>(workers: i64, work: impl Fn(Arc<Shared>, i64) -> F) -> Scenario<T>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let ensemble = Ensemble::start(3).unwrap();
        let scene = Arc::new(Shared {
            endpoints: ensemble.etcd(),
            stop: watch::Sender::new(false),
            achieved: watch::Sender::new(0),
            holder: AtomicI64::new(0),
            token: AtomicI64::new(0),
        });
        let tasks = (1..=workers).map(|me| tokio::spawn(work(scene.clone(), me))).collect();
        Scenario { ensemble, scene, tasks }
    }

    /// Kills leaders while the workers work, then stops these; what each came to.
    async fn kill_leaders(&mut self) -> Vec<T> {
        let Scenario { ensemble, scene, tasks } = self;
        scene.further().await;
        for _ in 0..KILLS {
            let leader = ensemble.leader_known_by("m1").unwrap();
            ensemble.kill(&leader).unwrap();
            scene.further().await;
            ensemble.restart(&leader).unwrap();
            ensemble.leader_known_by(&leader).unwrap();
        }
        scene.stop.send_replace(true);
        let mut outcomes = Vec::new();
        for task in tasks.drain(..) {
            outcomes.push(tokio::time::timeout(WAIT_TIMEOUT, task).await.expect("a worker does not stop").unwrap());
        }
        outcomes
    }
}

/// Tries until it succeeds: only for what may be done twice.
macro_rules! until_done {
    ($attempt:expr) => {
        loop {
            match $attempt.await {
                Ok(done) => break done,
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    };
}

/// A lease that is kept alive until the test ends; it must never be found to have ended.
async fn lease(scene: &Arc<Shared>) -> i64 {
    let client = scene.client().await;
    let id = until_done!(client.lease_client().grant(LEASE, None)).id();
    let scene = scene.clone();
    tokio::spawn(async move {
        while scene.goes_on() {
            if let Ok((mut keeper, mut answers)) = client.lease_client().keep_alive(id).await {
                while keeper.keep_alive().await.is_ok() {
                    let Ok(Some(answer)) = answers.message().await else { break };
                    assert!(answer.ttl() > 0, "lease {id:x} ended while its client lived");
                    tokio::time::sleep(PAUSE * 50).await;
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    });
    id
}

/// The number at a key, and the revision that wrote it; zeros if it is not there.
async fn number(client: &Client, key: &str) -> (u64, i64) {
    let answer = until_done!(client.kv_client().get(key, None));
    let found = answer.kvs().first();
    found.map_or((0, 0), |kv| (kv.value_str().unwrap().parse().unwrap(), kv.mod_revision()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_never_held_twice_under_leader_kills() {
    let mut scenario = Scenario::start(4, take_turns);
    let held: Vec<u64> = scenario.kill_leaders().await;
    assert_eq!(number(&scenario.scene.client().await, "guarded").await.0, held.iter().sum::<u64>(), "{held:?}");
    scenario.ensemble.stop().unwrap();
}

/// Takes the lock again and again. Its holder adds one to a number, by a read and a write that is fenced.
async fn take_turns(scene: Arc<Shared>, me: i64) -> u64 {
    let client = scene.client().await;
    let lease = lease(&scene).await;
    let options = LockOptions::new().with_lease(lease);
    let mut held = 0;
    while scene.goes_on() {
        // Whether an attempt without an answer was one or not: the same lease stands in the queue once only.
        let lock = until_done!(client.lock_client().lock("lock", Some(options.clone())));
        let key = lock.key().to_vec();
        let found = until_done!(client.kv_client().get(key.clone(), None));
        let token = found.kvs().first().expect("the key of a lock that is held is gone").create_revision();
        scene.take(me, token);
        let (before, _) = number(&client, "guarded").await;
        while number(&client, "guarded").await.0 != before + 1 {
            assert_eq!(number(&client, "guarded").await.0, before, "somebody else wrote under the lock");
            let current = Compare::create_revision(key.clone(), CompareOp::Equal, token);
            let write = Txn::new().when([current]).and_then([TxnOp::put("guarded", (before + 1).to_string(), None)]);
            if let Ok(written) = client.kv_client().txn(write).await {
                assert!(written.succeeded(), "the holder of the lock was taken for a stale one");
            }
        }
        held += 1;
        scene.leave();
        until_done!(client.lock_client().unlock(key.clone()));
        scene.achieved();
    }
    held
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_is_elected_beside_another_under_leader_kills() {
    let mut scenario = Scenario::start(3, run_for_office);
    scenario.kill_leaders().await;
    scenario.ensemble.stop().unwrap();
}

async fn run_for_office(scene: Arc<Shared>, me: i64) {
    let client = scene.client().await;
    let lease = lease(&scene).await;
    let name = me.to_string();
    while scene.goes_on() {
        let won = until_done!(client.election_client().campaign("office", name.clone(), lease));
        let leader = won.leader().expect("an elected leader has a key").clone();
        scene.take(me, leader.rev());
        let seen = until_done!(client.election_client().leader("office"));
        let seen = seen.kv().expect("somebody is elected");
        assert_eq!((seen.value(), seen.create_revision()), (name.as_bytes(), leader.rev()));
        let proclaim = ProclaimOptions::new().with_leader(leader.clone());
        until_done!(client.election_client().proclaim(format!("{me} speaks"), Some(proclaim.clone())));
        let seen = until_done!(client.election_client().leader("office"));
        assert_eq!(seen.kv().unwrap().value_str().unwrap(), format!("{me} speaks"));
        scene.leave();
        let resign = ResignOptions::new().with_leader(leader);
        until_done!(client.election_client().resign(Some(resign.clone())));
        scene.achieved();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_update_is_lost_and_all_are_told_under_leader_kills() {
    let mut scenario = Scenario::start(4, count_up);
    let told = tokio::spawn(hear_all(scenario.scene.clone()));
    let outcomes = scenario.kill_leaders().await;
    let client = scenario.scene.client().await;
    let (last, _) = number(&client, "counter").await;
    let unknown: usize = outcomes.iter().map(|outcome| outcome.unknown).sum();
    let mut written: Vec<u64> = outcomes.into_iter().flat_map(|outcome| outcome.written).collect();
    written.sort_unstable();
    assert!(written.is_sorted_by(|one, next| one < next), "a number was written by two: {written:?}");
    let range = written.len()..=written.len() + unknown;
    assert!(range.contains(&usize::try_from(last).unwrap()), "{range:?} updates led to {last}");
    // Not followed by any other: with it the watcher has heard all.
    until_done!(client.kv_client().put("counter", END, None));
    let told = tokio::time::timeout(WAIT_TIMEOUT, told).await.expect("the watcher was not told the end").unwrap();
    assert_eq!(told, (1..=last).collect::<Vec<u64>>());
    scenario.ensemble.stop().unwrap();
}

/// What is written behind the last number.
const END: &str = "end";

/// What a worker that counts up came to.
#[derive(Default)]
struct Counted {
    /// The numbers that it wrote for certain.
    written: Vec<u64>,
    /// Writes whose outcome it was not told.
    unknown: usize,
}

/// Compare and swap: the number that is there, and one more if it is still there.
async fn count_up(scene: Arc<Shared>, _: i64) -> Counted {
    let client = scene.client().await;
    let mut counted = Counted::default();
    while scene.goes_on() {
        let (before, revision) = number(&client, "counter").await;
        let unchanged = Compare::mod_revision("counter", CompareOp::Equal, revision);
        let write = Txn::new().when([unchanged]).and_then([TxnOp::put("counter", (before + 1).to_string(), None)]);
        match client.kv_client().txn(write).await {
            Ok(answer) if answer.succeeded() => {
                counted.written.push(before + 1);
                scene.achieved();
            }
            Ok(_) => {}
            Err(_) => {
                counted.unknown += 1;
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    counted
}

/// All numbers that were written, in the order in which they were told, until the end; a watch that breaks goes on behind
/// what was told last.
async fn hear_all(scene: Arc<Shared>) -> Vec<u64> {
    let client = scene.client().await;
    let mut told = Vec::new();
    let mut next = 1;
    loop {
        let options = WatchOptions::new().with_start_revision(next);
        let mut stream = until_done!(client.watch_client().watch("counter", Some(options.clone())));
        while let Ok(Some(response)) = stream.message().await {
            assert!(!response.canceled(), "the watch was cancelled: {}", response.cancel_reason());
            for kv in response.events().iter().filter_map(|event| event.kv()) {
                assert!(kv.mod_revision() >= next, "revision {} was told after {}", kv.mod_revision(), next - 1);
                next = kv.mod_revision() + 1;
                match kv.value_str().unwrap() {
                    END => return told,
                    value => told.push(value.parse().unwrap()),
                }
            }
        }
    }
}

#[test]
fn the_go_clients_recipes_keep_their_promises_under_leader_kills() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let mut recipes = go_program("concurrency", &ensemble.etcd()).unwrap();
    recipes.wait_for_line("the recipes in quiet", |line| line == "quiet").unwrap();
    while_leaders_are_killed(&mut ensemble, &mut recipes, ["held ", "won ", "moved "]);
    ensemble.stop().unwrap();
}
