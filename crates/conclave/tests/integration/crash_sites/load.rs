//! Clients that write while members die, and a record of what was acknowledged to them. They know etcd's port and nothing
//! else.
//!
//! Two kinds of writers, each with one write under way: one puts every key once, the other puts long values under few keys
//! again and again, so that the log fills and the state stays small. A write is repeated until it is acknowledged.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etcd::wire::etcdserverpb::RangeRequest;
use test_kit::{Random, WAIT_TIMEOUT, eventually, wait_until};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::etcd_client::Client;

/// Writers of either kind.
const WRITERS: usize = 2;
/// Keys of a writer of long values.
const KEYS: u64 = 20;
/// Bytes of a long value.
const LONG: usize = 24 * 1024;
/// How long an attempt may take before it is made again.
const ATTEMPT: Duration = Duration::from_secs(5);
/// A pause between writes of short values: what is read back again and again is to stay small.
const PACE: Duration = Duration::from_millis(25);
/// Keys of one page of a range.
const PAGE: i64 = 2000;

/// What was promised of a key.
#[derive(Clone, Copy)]
struct AcknowledgedWrite {
    /// The number of the newest value that was acknowledged, and of the newest that was tried.
    acknowledged: u64,
    tried: u64,
}

type AcknowledgedWrites = Arc<Mutex<BTreeMap<String, AcknowledgedWrite>>>;

/// Writers at work.
pub(crate) struct Load {
    runtime: Runtime,
    at_work: watch::Sender<bool>,
    /// Whether a writer has nothing under way.
    idle: Vec<watch::Receiver<bool>>,
    promises: AcknowledgedWrites,
}

/// The value of this number under a key: short, or long and like no other.
fn value(key: &str, number: u64, long: bool) -> Vec<u8> {
    let mut value = format!("{key} {number:08} ").into_bytes();
    if long {
        value.extend(Random::new((number << 8) | key.len() as u64).bytes(LONG - value.len()));
    }
    value
}

/// The number in a value.
fn number(value: &[u8]) -> Option<u64> {
    std::str::from_utf8(value.splitn(3, |&byte| byte == b' ').nth(1)?).ok()?.parse().ok()
}

impl Load {
    /// Starts to write, through all members.
    pub(crate) fn start(endpoints: &[String]) -> Load {
        let runtime = Runtime::new().expect("threads");
        let (at_work, _) = watch::channel(true);
        let mut load = Load { runtime, at_work, idle: Vec::new(), promises: AcknowledgedWrites::default() };
        for writer in 0..WRITERS * 2 {
            let (tell, idle) = watch::channel(false);
            load.idle.push(idle);
            let client = load.runtime.block_on(async { Client::new(endpoints) });
            let told = load.at_work.subscribe();
            let promises = load.promises.clone();
            let long = writer >= WRITERS;
            load.runtime.spawn(async move {
                let writer = Writer { client, promises, name: format!("{writer}"), long };
                writer.work(told, &tell).await;
            });
        }
        load
    }

    /// Waits until every writer was acknowledged something.
    pub(crate) fn wait_for_writes(&self) {
        wait_until("acknowledgements", || {
            let promises = self.promises.lock().expect("no writer panics");
            let writes = |writer: &usize| {
                let own = format!("load/{writer}/");
                promises.iter().any(|(key, promise)| key.starts_with(&own) && promise.acknowledged > 0)
            };
            (0..self.idle.len()).all(|writer| writes(&writer))
        });
    }

    /// Lets all writers finish what is under way, which must be acknowledged then.
    pub(crate) fn pause(&mut self) {
        self.at_work.send_replace(false);
        for idle in &mut self.idle {
            let finished =
                self.runtime.block_on(async { timeout(WAIT_TIMEOUT, idle.wait_for(|idle| *idle)).await.is_ok() });
            assert!(finished, "a write was not acknowledged within {WAIT_TIMEOUT:?}");
        }
    }

    /// Lets all writers go on.
    pub(crate) fn go_on(&self) {
        self.at_work.send_replace(true);
    }

    /// Puts so many long values under keys of their own, which makes the state larger.
    pub(crate) fn grow(&self, endpoint: &str, keys: u64) {
        self.runtime.block_on(async {
            let client = Client::new(&[endpoint]);
            for key in 0..keys {
                let key = format!("grown/{key:04}");
                let value = value(&key, key.len() as u64, true);
                // A member that was too busy to be heard of loses its leadership, and with it what was under way.
                eventually("a put", async || client.put(key.clone(), value.clone()).await).await;
            }
        });
    }

    /// Asserts that a member has everything that was acknowledged: what it answers it takes from its own state.
    pub(crate) fn check(&self, endpoint: &str, what: &str) {
        let found = self.runtime.block_on(read_all(endpoint)).expect("it answers reads");
        let promises = self.promises.lock().expect("no writer panics");
        assert!(!promises.is_empty(), "{what}: nothing was acknowledged, so nothing is tested");
        for (key, promise) in promises.iter() {
            let held = found.get(key).and_then(|value| number(value));
            let kept = held.is_some_and(|held| (promise.acknowledged..=promise.tried).contains(&held));
            let AcknowledgedWrite { acknowledged, tried } = promise;
            assert!(
                kept || *acknowledged == 0,
                "{what}: {key} was acknowledged up to {acknowledged} (tried: {tried}), found: {held:?}"
            );
            if let (Some(held), Some(found)) = (held, found.get(key)) {
                assert!(*found == value(key, held, found.len() >= LONG), "{what}: {key} holds another value");
            }
        }
    }
}

struct Writer {
    client: Client,
    promises: AcknowledgedWrites,
    name: String,
    long: bool,
}

impl Writer {
    async fn work(self, mut told: watch::Receiver<bool>, tell: &watch::Sender<bool>) {
        for number in 1.. {
            // A pause can begin while this writer wakes and still counts as idle, so it looks again.
            while !*told.borrow_and_update() {
                tell.send_replace(true);
                if told.wait_for(|at_work| *at_work).await.is_err() {
                    return;
                }
                tell.send_replace(false);
            }
            let key = if self.long { number % KEYS } else { number };
            let key = format!("load/{}/{key:08}", self.name);
            self.note(&key, |promise| promise.tried = number);
            // Whatever an error is, the write may have been applied or not: writing it again is right in both cases.
            while !self.put(&key, value(&key, number, self.long)).await {
                sleep(PACE).await;
            }
            self.note(&key, |promise| promise.acknowledged = number);
            if !self.long {
                sleep(PACE).await;
            }
        }
    }

    async fn put(&self, key: &str, value: Vec<u8>) -> bool {
        matches!(timeout(ATTEMPT, self.client.put(key, value)).await, Ok(Ok(_)))
    }

    fn note(&self, key: &str, change: impl FnOnce(&mut AcknowledgedWrite)) {
        let mut promises = self.promises.lock().expect("no writer panics");
        change(promises.entry(key.to_owned()).or_insert(AcknowledgedWrite { acknowledged: 0, tried: 0 }));
    }
}

/// Everything below `load/`, as this member has it.
async fn read_all(endpoint: &str) -> Result<BTreeMap<String, Vec<u8>>, tonic::Status> {
    let client = Client::new(&[endpoint]);
    let mut found = BTreeMap::new();
    let mut from = b"load/".to_vec();
    loop {
        let request = RangeRequest { key: from.into(), range_end: "load0".into(), limit: PAGE, ..Default::default() };
        let page = client.range(request).await?;
        for pair in &page.kvs {
            found.insert(String::from_utf8_lossy(&pair.key).into_owned(), pair.value.to_vec());
        }
        match page.kvs.last() {
            Some(last) if page.more => from = [&last.key[..], b"\0"].concat(),
            _ => return Ok(found),
        }
    }
}
