//! The last heartbeat of each replica to this member. The table is in memory only: each replica sends its heartbeats to all members,
//! so any member can add the offsets to an election.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use state::State;
use tokio::sync::Notify;

use crate::command::Candidate;
use crate::progress::{Heartbeat, Progress};
use crate::tables::{self, ReplicaSet};

/// A broker that waits for a master sends a heartbeat every five seconds. After a longer silence it may have been elsewhere.
const GAP: Duration = Duration::from_secs(12);
/// How long the refusal of a broker is not logged again. It repeats its request several times a second.
const QUIET: Duration = Duration::from_secs(60);
/// The most refusals that are logged in that time.
const REFUSALS_MAX: usize = 256;

/// Replicas by set and ID.
#[derive(Default)]
pub(super) struct HeartbeatTable {
    replicas: Mutex<BTreeMap<(String, u64), Heartbeats>>,
    /// By the names of the sets.
    progress: Mutex<BTreeMap<String, Progress>>,
    /// When each broker's refusal was logged, by its address.
    refused: Mutex<BTreeMap<String, Instant>>,
    /// Wakes its waiters at each heartbeat.
    pub(super) noted: Notify,
}

/// Heartbeats without a gap.
struct Heartbeats {
    first: Instant,
    last: Instant,
    candidate: Candidate,
}

impl HeartbeatTable {
    /// A replica sent a heartbeat. Returns for how long this member has heard it.
    pub(super) fn note(&self, state: &State, candidate: Candidate) -> Duration {
        let mut heard = self.lock();
        let key = (candidate.set.clone(), candidate.id);
        if !heard.contains_key(&key) {
            // Replicas that are gone make room for the new one, so there are never more than the state has, and this one.
            heard.retain(|(set, id), _| tables::replica_lease(state, set, *id).is_some());
        }
        let last = Instant::now();
        let first = heard.get(&key).filter(|known| last - known.last < GAP).map_or(last, |known| known.first);
        heard.insert(key, Heartbeats { first, last, candidate });
        last - first
    }

    /// Passes a heartbeat to the progress of its set. Sets that are gone make room for a new one.
    pub(super) fn note_progress(&self, state: &State, name: &str, set: &ReplicaSet, heartbeat: Heartbeat) {
        let mut sets = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        if !sets.contains_key(name) {
            sets.retain(|known, _| state.get(tables::SETS, known.as_bytes()).is_some());
        }
        sets.entry(name.to_owned()).or_default().note(set, heartbeat, Instant::now());
        self.noted.notify_waiters();
    }

    /// Calls `visit` with the progress of a set and the time.
    pub(super) fn with_progress<T>(&self, name: &str, visit: impl FnOnce(&mut Progress, Instant) -> T) -> T {
        let mut sets = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        visit(sets.get_mut(name).unwrap_or(&mut Progress::default()), Instant::now())
    }

    /// Whether the heartbeats of a replica arrive at this member; none if none did since its start.
    pub(super) fn hears(&self, set: &str, id: u64) -> Option<bool> {
        self.with_progress(set, |progress, now| progress.hears(id, now))
    }

    /// A replica starts: its earlier heartbeats tell nothing of its log.
    pub(super) fn forget(&self, set: &str, id: u64) {
        self.with_progress(set, |progress, _| progress.forget(id));
        self.lock().remove(&(set.to_owned(), id));
    }

    /// Whether the refusal of this broker is to be logged.
    pub(super) fn should_log_refusal(&self, address: &str) -> bool {
        let mut refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        refused.retain(|_, logged| logged.elapsed() < QUIET);
        let is_news = refused.len() < REFUSALS_MAX && !refused.contains_key(address);
        if is_news {
            refused.insert(address.to_owned(), Instant::now());
        }
        is_news
    }

    /// The time since this member heard a replica last; none if it never did.
    pub(super) fn silence(&self, set: &str, id: u64) -> Option<Duration> {
        self.lock().get(&(set.to_owned(), id)).map(|heard| heard.last.elapsed())
    }

    /// What the living replicas of a set said last.
    pub(super) fn candidates(&self, state: &State, set: &str) -> Vec<Candidate> {
        let heard = self.lock();
        let of_set = heard.range((set.to_owned(), 0)..=(set.to_owned(), u64::MAX));
        let living = of_set.filter(|((set, id), _)| tables::replica_lease(state, set, *id).is_some());
        living.map(|(_, heard)| heard.candidate.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, u64), Heartbeats>> {
        self.replicas.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
