//! The checked clients of a store with keys and locks. Each member has a writer that holds a lock, and a reader that only follows.
//! They move to the next member after an error, and return to their own after each audit.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::{sleep, spawn};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::runtime::{Builder, Runtime};

use crate::faults::lab::Lab;
use crate::faults::meter::{Service, locked};
use crate::faults::network::{Host, MEMBERS};
use crate::faults::system::{Losses, Workload};

/// The lifetime of a lock without renewals.
pub(super) const TTL: Duration = Duration::from_secs(15);
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const PACE: Duration = Duration::from_millis(250);
const AUDITORS: usize = 12;

/// Tells whether the holder of a lock may still rely on it, by the rules of its protocol.
pub(super) type Claim = Arc<dyn Fn() -> bool + Send + Sync>;

/// The client of one protocol. It knows all members.
pub(super) trait Store: Sized + 'static {
    /// A client that begins at the first of these members.
    fn new(members: Vec<Host>) -> Self;
    fn put(&mut self, key: &str, value: &str) -> anyhow::Result<()>;
    /// A linearizable read of a key or a lock.
    fn get(&mut self, key: &str) -> anyhow::Result<Option<Vec<u8>>>;
    fn delete(&mut self, key: &str) -> anyhow::Result<()>;
    fn lock(&mut self, key: &str) -> anyhow::Result<Claim>;
    /// `None`: the lock has ended.
    fn renew(&mut self, key: &str) -> anyhow::Result<Option<Claim>>;
    /// Whether the client has learned of new writes, by the way in which applications follow this store.
    fn follow(&mut self) -> anyhow::Result<bool>;
}

#[derive(Default)]
struct Record {
    last_number: u64,
    /// The finished writes, and whether each was acknowledged.
    writes: BTreeMap<String, bool>,
    claims: BTreeMap<String, Claim>,
    losses: Losses,
    audits: u64,
    /// Writers pause meanwhile. On a busy machine they would outrun the audits.
    is_auditing: bool,
    /// The clients that have been served since the last audit.
    returned: usize,
}

struct Clients<S> {
    record: Arc<Mutex<Record>>,
    store: PhantomData<fn() -> S>,
}

pub(super) fn start<S: Store>(lab: &Lab, name: &str) -> Box<dyn Workload> {
    let record = Arc::<Mutex<Record>>::default();
    let pace = if lab.is_shared { 4 * PACE } else { PACE };
    for (index, host) in MEMBERS.iter().enumerate() {
        for (role, is_writer) in [("writer", true), ("reader", false)] {
            let record = Arc::clone(&record);
            let service = lab.meter.service(&format!("{name} {role} of {host}"));
            let mut members = MEMBERS.to_vec();
            members.rotate_left(index);
            spawn(move || {
                loop {
                    run_until_audit(&mut S::new(members.clone()), is_writer, pace, &record, &service);
                }
            });
        }
    }
    Box::new(Clients::<S> { record, store: PhantomData })
}

fn run_until_audit(store: &mut impl Store, is_writer: bool, pace: Duration, record: &Mutex<Record>, service: &Service) {
    let audits = locked(record).audits;
    let mut held = None;
    let mut has_returned = false;
    for round in (0_u64..).take_while(|_| locked(record).audits == audits) {
        let progress = if is_writer { write(store, record) } else { store.follow() };
        let is_served = progress.inspect_err(|_| service.failed()).unwrap_or(false);
        if is_served {
            service.served();
        }
        if is_writer && (!is_served || round % 4 == 0) {
            // The next round tries again.
            let _ = hold_lock(store, &mut held, record).and_then(|()| check_claims(store, record));
        }
        if is_served && !has_returned && is_writer == held.is_some() {
            has_returned = true;
            let mut record = locked(record);
            record.returned += usize::from(record.audits == audits);
        }
        sleep(pace);
    }
    if let Some(key) = held {
        locked(record).claims.remove(&key);
    }
}

fn new_key(record: &Mutex<Record>) -> String {
    let mut record = locked(record);
    record.last_number += 1;
    format!("/{:09}", record.last_number)
}

fn value_of(key: &str) -> String {
    key.repeat(200)
}

/// Whether the client has written. It pauses during an audit.
fn write(store: &mut impl Store, record: &Mutex<Record>) -> anyhow::Result<bool> {
    if locked(record).is_auditing {
        return Ok(false);
    }
    let key = new_key(record);
    let answer = store.put(&key, &value_of(&key));
    locked(record).writes.insert(key, answer.is_ok());
    answer.map(|()| true)
}

fn hold_lock(store: &mut impl Store, held: &mut Option<String>, record: &Mutex<Record>) -> anyhow::Result<()> {
    let key = held.clone().unwrap_or_else(|| new_key(record));
    let claim = if held.is_some() { store.renew(&key)? } else { Some(store.lock(&key)?) };
    let mut record = locked(record);
    *held = claim.is_some().then(|| key.clone());
    record.losses.dropped += u64::from(claim.is_none());
    match claim {
        Some(claim) => record.claims.insert(key, claim),
        None => record.claims.remove(&key),
    };
    Ok(())
}

/// Counts the locks that this client could take, while their holders rely on them.
fn check_claims(store: &mut impl Store, record: &Mutex<Record>) -> anyhow::Result<()> {
    let keys: Vec<String> = locked(record).claims.keys().cloned().collect();
    for key in keys {
        if store.get(&key)?.is_none() {
            let mut record = locked(record);
            let is_relied_on = record.claims.get(&key).is_some_and(|claim| claim());
            record.losses.double_holders |= u64::from(is_relied_on);
        }
    }
    Ok(())
}

/// Counts the lost ones among these writes, and deletes the others. After an error, no write counts twice.
fn check_writes<S: Store>(writes: &[(String, bool)], record: &Mutex<Record>) -> anyhow::Result<()> {
    let mut store = S::new(MEMBERS.to_vec());
    for (key, is_acknowledged) in writes {
        // One member may be down.
        let value = store.get(key).or_else(|_| store.get(key))?;
        let mut counts = locked(record);
        counts.writes.insert(key.clone(), false);
        counts.losses.checked += u64::from(*is_acknowledged);
        counts.losses.lost_writes += u64::from(*is_acknowledged && value != Some(value_of(key).into_bytes()));
        drop(counts);
        if value.is_some() {
            store.delete(key)?;
        }
        locked(record).writes.remove(key);
    }
    Ok(())
}

impl<S: Store> Workload for Clients<S> {
    fn settled(&mut self) -> anyhow::Result<Vec<Host>> {
        let returned = locked(&self.record).returned;
        ensure!(returned == 2 * MEMBERS.len(), "only {returned} clients are served");
        Ok(Vec::new())
    }

    fn audit(&mut self) -> anyhow::Result<Losses> {
        let record = &*self.record;
        locked(record).is_auditing = true;
        let writes: Vec<_> = locked(record).writes.clone().into_iter().collect();
        std::thread::scope(|scope| {
            let parts = writes.chunks(writes.len() / AUDITORS + 1);
            let auditors: Vec<_> = parts.map(|part| scope.spawn(move || check_writes::<S>(part, record))).collect();
            auditors.into_iter().try_for_each(|auditor| auditor.join().ok().context("an auditor has panicked")?)
        })?;
        let mut record = locked(&self.record);
        record.audits += 1;
        record.returned = 0;
        record.is_auditing = false;
        Ok(std::mem::take(&mut record.losses))
    }
}

/// A connection that moves to the next member after each error.
pub(super) struct Failover<C> {
    members: Vec<Host>,
    connect: fn(Host) -> anyhow::Result<C>,
    connection: Option<C>,
}

impl<C> Failover<C> {
    pub(super) fn new(members: Vec<Host>, connect: fn(Host) -> anyhow::Result<C>) -> Failover<C> {
        Failover { members, connect, connection: None }
    }

    pub(super) fn call<T>(&mut self, request: impl FnOnce(&mut C) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let connection = self.connection.take().map_or_else(|| (self.connect)(self.members[0]), Ok);
        let result = connection.and_then(|connection| request(self.connection.insert(connection)));
        if result.is_err() {
            self.connection = None;
            self.members.rotate_left(1);
        }
        result
    }
}

/// The claim of a holder that sends a renewal now.
pub(super) fn claim_for_ttl() -> Claim {
    let sent = std::time::Instant::now();
    Arc::new(move || sent.elapsed() < TTL)
}

/// Runs a request of an asynchronous client.
pub(super) fn within<T>(timeout: Duration, request: impl Future<Output = T>) -> anyhow::Result<T> {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread can be started")
    });
    RUNTIME.block_on(async { tokio::time::timeout(timeout, request).await }).context("the request timed out")
}
