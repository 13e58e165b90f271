//! The last answers of the servers, for the port's fields and the view. Only the member that runs the controllers has them.
//! No controller reads them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::witness::subject;
use crate::controller::{Address, Info};

/// The observations of all sets. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Observations(Arc<Mutex<Sets>>);

type Sets = BTreeMap<Vec<u8>, Arc<Mutex<SetObservations>>>;

/// The observations of one set.
#[derive(Clone, Debug, Default)]
pub(crate) struct SetObservations {
    /// By `host:port`.
    pub(crate) servers: BTreeMap<String, Observed>,
    /// The time of the last hello message of a Redis Sentinel.
    pub(crate) foreign_sentinel_heard: Option<Instant>,
    /// The reason why the member cannot subscribe to these messages.
    pub(crate) hello_error: Option<String>,
    /// The reason why a needed failover or repair does not happen now.
    pub(crate) obstacle: Option<String>,
    /// A server that should be held, and still takes writes.
    pub(crate) second_master: Option<Address>,
    /// The master has more replicas than `sentinel.replicas`.
    pub(crate) has_unmonitored_replica: bool,
    /// The silent servers that the controller needs.
    pub(super) unreached: Vec<Address>,
}

/// The observations of one server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observed {
    pub(crate) is_connected: bool,
    /// The time of the oldest request since the last answer.
    pub(crate) last_sent: Option<Instant>,
    pub(crate) last_reply: Option<Instant>,
    pub(crate) info: Option<Info>,
    /// The failure of the last request, such as a wrong password or an unknown name.
    pub(crate) error: Option<String>,
}

/// The observations of one set, which are shown until this value is dropped.
pub(super) struct Entry {
    all: Observations,
    name: Vec<u8>,
    set: Arc<Mutex<SetObservations>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Observations {
    /// `None`: this member runs no controller for the set.
    pub(crate) fn of_set(&self, name: &[u8]) -> Option<SetObservations> {
        let set = Arc::clone(lock(&self.0).get(name)?);
        Some(lock(&set).clone())
    }

    /// The silent servers that the controllers need, by their names between members.
    pub(super) fn unreached(&self) -> Vec<String> {
        let mut subjects = Vec::new();
        for (name, set) in &*lock(&self.0) {
            subjects.extend(lock(set).unreached.iter().map(|server| subject(name, server)));
        }
        subjects
    }

    pub(super) fn enter(&self, name: &[u8]) -> Entry {
        let set = Arc::default();
        lock(&self.0).insert(name.to_vec(), Arc::clone(&set));
        Entry { all: self.clone(), name: name.to_vec(), set }
    }
}

impl Entry {
    pub(super) fn lock(&self) -> MutexGuard<'_, SetObservations> {
        lock(&self.set)
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        // An aborted task can end after its successor has begun.
        let mut sets = lock(&self.all.0);
        if sets.get(&self.name).is_some_and(|set| Arc::ptr_eq(set, &self.set)) {
            sets.remove(&self.name);
        }
    }
}
