//! The leader's work: finds the groups, and runs one task for each. It decides nothing about shards.
//!
//! The tasks take turns on one thread. Large groups compute on another one with low priority, so their plans delay no client, and no
//! promotion of a small group. The threads, and the watches, exist only while this member leads and a key stands under the prefix.
//! A deposed leader may still write: each transaction compares its premises.

mod budget;
mod runner;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use etcd::local::{self, Watch};
use frontend::Scope;
use frontend::isolation::scoped_runtime::ScopedRuntime;
use node::Handle;
use state::State;
use tokio::runtime;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;
use tracing::error;

use self::budget::Budget;
use crate::keys::{Key, ROOT};
use crate::settings::Settings;
use crate::spec::Spec;
use crate::store;

/// Groups beyond `placement.groups` that get a task, which writes the refusal into their status.
const REFUSED_GROUPS: usize = 100;

/// Transactions of all groups that wait for the leader at once. Groups get these places in the order of asking.
const WRITES_IN_FLIGHT: usize = 8;

/// The keys or changes that a task reads in one turn.
const TURN_KEYS: usize = 10_000;

/// The first pause after a failure. It doubles up to the longest.
const PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The service on one member.
pub(crate) struct Driver {
    pub(crate) member: Handle,
    pub(crate) counters: Counters,
    settings: Settings,
    /// `etcd.max_txn_operations`.
    transaction_operations: usize,
    term: Mutex<Weak<Term>>,
}

/// Counts of this member's work as leader.
#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) transactions: AtomicU64,
    pub(crate) conflicts: AtomicU64,
    pub(crate) failures: AtomicU64,
    pub(crate) listings: AtomicU64,
}

/// The groups that get no assignments although this member leads.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stalls {
    /// The reason of each group that has a task.
    pub(crate) reasons: BTreeMap<String, String>,
    /// Further groups have no task, because there are too many.
    pub(crate) has_unserved: bool,
}

/// The state that the tasks of one term share.
struct Term {
    driver: Arc<Driver>,
    /// Large groups compute on its blocking thread.
    threads: runtime::Handle,
    budget: Mutex<Budget>,
    /// Changes when a group gives back a part of the budget.
    freed: watch::Sender<()>,
    writes: Semaphore,
    stalls: Mutex<Stalls>,
    /// The start by both clocks. A delay is measured by the monotonic one.
    started_unix_milliseconds: u64,
    started_at: Instant,
}

impl Driver {
    pub(crate) fn new(member: Handle, settings: Settings, transaction_operations: usize) -> Arc<Driver> {
        let counters = Counters::default();
        let term = Mutex::default();
        Arc::new(Driver { member, counters, settings, transaction_operations, term })
    }

    /// Empty unless this member leads.
    pub(crate) fn stalls(&self) -> Stalls {
        let term = lock(&self.term).upgrade();
        term.map(|term| lock(&term.stalls).clone()).unwrap_or_default()
    }

    /// Runs until the member stops. Its threads are in `scope`.
    pub(crate) async fn run(self: Arc<Self>, scope: Arc<Scope>) {
        frontend::while_leading(&self.member, scope.name, || self.lead(&scope)).await;
    }

    async fn lead(self: &Arc<Self>, scope: &Arc<Scope>) {
        if self.settings.groups == 0 {
            return;
        }
        loop {
            self.member.wait_for_state(has_keys).await;
            let tasks = ScopedRuntime::start(scope, Some(1));
            match tasks.and_then(|tasks| Ok((tasks, ScopedRuntime::start_with_low_priority(scope)?))) {
                Ok((tasks, large_groups)) => {
                    let term = Arc::new(Term::new(Arc::clone(self), large_groups.handle().clone()));
                    *lock(&self.term) = Arc::downgrade(&term);
                    // The hook has reported a panic. The next round begins with a new list.
                    let _ = tasks.handle().spawn(Groups::new(term).run()).await;
                    sleep(PAUSE).await;
                }
                Err(error) => {
                    error!("cannot start the threads for placement: {error}. Trying again in {PAUSE_MAX:?}");
                    sleep(PAUSE_MAX).await;
                }
            }
        }
    }
}

impl Term {
    fn new(driver: Arc<Driver>, threads: runtime::Handle) -> Term {
        Term {
            budget: Mutex::new(Budget::new(driver.settings)),
            freed: watch::Sender::new(()),
            writes: Semaphore::new(WRITES_IN_FLIGHT),
            stalls: Mutex::default(),
            started_unix_milliseconds: unix_milliseconds(),
            started_at: Instant::now(),
            driver,
            threads,
        }
    }

    fn now(&self) -> u64 {
        self.started_unix_milliseconds.saturating_add(milliseconds(self.started_at.elapsed()))
    }

    /// Reserves room for a value of `accepted`. A bad value takes none.
    fn reserve(&self, group: &str, accepted: &[u8]) -> Result<(), String> {
        Spec::parse(accepted).map_or(Ok(()), |spec| lock(&self.budget).reserve(group, spec.replica_count()))
    }

    fn record(&self, group: &str, replicas: Option<u64>, workers: u64) {
        if lock(&self.budget).record(group, replicas, workers) {
            self.freed.send_replace(());
        }
    }
}

/// The tasks of the groups.
struct Groups {
    term: Arc<Term>,
    names: BTreeSet<String>,
    tasks: JoinSet<String>,
}

impl Groups {
    fn new(term: Arc<Term>) -> Groups {
        Groups { term, names: BTreeSet::new(), tasks: JoinSet::new() }
    }

    /// Starts a task for each group that appears. Ends when no key and no task is left.
    async fn run(mut self) {
        let member = self.term.driver.member.clone();
        // A new leader's view may lack the last entries of the term before.
        while member.barrier().await.is_err() {
            sleep(PAUSE).await;
        }

        let mut watch = self.list().await;
        while !self.names.is_empty() || has_keys(&member.view()) {
            tokio::select! {
                () = watch.changed() => {}
                Some(ended) = self.tasks.join_next() => {
                    // A task contains the panics of its group, so this one is in the driver itself.
                    let Ok(name) = ended else { return };
                    self.names.remove(&name);
                    self.start(&member.view(), &name);
                    if lock(&self.term.stalls).has_unserved {
                        watch = self.list().await;
                    }
                }
            }

            let read = watch.read(TURN_KEYS, |change| {
                if let (Some((name, Key::Spec | Key::Accepted)), Some(_)) = (Key::parse(&change.key), &change.after) {
                    self.start(&member.view(), name);
                }
            });
            if read.is_err() {
                watch = self.list().await;
            }
            yield_now().await;
        }
    }

    /// Starts the tasks of all groups, and watches for further ones.
    async fn list(&mut self) -> Watch {
        let member = self.term.driver.member.clone();
        let view = member.view();
        lock(&self.term.stalls).has_unserved = false;
        // Accepted groups get their tasks and their room before a new spec can take them.
        for name in store::group_names(&view) {
            if let Some(accepted) = store::get(&view, &name, Key::Accepted)
                && !self.names.contains(&name)
            {
                self.start(&view, &name);
                if self.names.contains(&name) && self.term.reserve(&name, accepted.value()).is_ok() {
                    let workers = store::status(&view, &name).map_or(0, |status| status.counts.workers);
                    let replicas = lock(&self.term.budget).replicas_of(&name);
                    self.term.record(&name, Some(replicas), workers.min(self.term.driver.settings.workers as u64));
                }
            }
        }
        for name in store::group_names(&view) {
            self.start(&view, &name);
            yield_now().await;
        }
        Watch::new(&member, Bytes::from_static(ROOT.as_bytes()), view.revision())
    }

    fn start(&mut self, state: &State, name: &str) {
        if self.names.contains(name) || !store::exists(state, name) {
            return;
        }
        if self.names.len() >= self.term.driver.settings.groups + REFUSED_GROUPS {
            lock(&self.term.stalls).has_unserved = true;
            return;
        }
        self.names.insert(name.to_owned());
        self.tasks.spawn(runner::run(Arc::clone(&self.term), name.to_owned()));
    }
}

fn has_keys(state: &State) -> bool {
    local::count(state, ROOT.as_bytes()) > 0
}

/// The time of day, in milliseconds since 1970.
pub(crate) fn unix_milliseconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, milliseconds)
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// No code panics between two changes of a locked value.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
