//! Password hashes. bcrypt is slow on purpose, so it runs on threads of low priority, behind a bounded queue.
//!
//! A correct password is remembered as a keyed hash, until its own hash changes. So thousands of clients that log in after a failover
//! cost one check for each user and thread. Nacos's client for Node even sends its password with each call.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ring::hmac;
use tokio::sync::{Semaphore, oneshot};

/// The most correct passwords that are remembered.
const REMEMBERED: usize = 16_384;

/// A pool of threads for bcrypt. Its clones share them.
#[derive(Clone)]
pub struct Hasher {
    shared: Arc<Shared>,
}

struct Shared {
    cost: u32,
    threads: Arc<Semaphore>,
    places: Arc<Semaphore>,
    waiting: usize,
    /// Exists only in this process.
    key: hmac::Key,
    verified: Mutex<VerifiedCache>,
    done: AtomicU64,
    refused: AtomicU64,
}

#[derive(Default)]
struct VerifiedCache {
    marks: BTreeSet<[u8; 32]>,
    order: VecDeque<[u8; 32]>,
}

/// The work of a pool since its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashCounts {
    /// Runs of bcrypt.
    pub done: u64,
    /// Requests that found the queue full.
    pub refused: u64,
}

/// A password was not hashed or checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HashError {
    /// The queue is full.
    Busy {
        /// The length of the queue.
        waiting: usize,
    },
    /// The system gives no further thread, for this reason.
    NoThread(String),
    /// bcrypt or its thread has failed.
    Failed,
}

impl Hasher {
    /// A pool that works on `threads` passwords at a time, while up to `waiting` more wait. Each step of `cost` doubles the work.
    #[must_use]
    pub fn new(cost: u32, threads: usize, waiting: usize) -> Hasher {
        let key = super::secret().expect("a system that gives no random bytes cannot serve anybody");
        let shared = Shared {
            cost,
            threads: Arc::new(Semaphore::new(threads)),
            places: Arc::new(Semaphore::new(threads + waiting)),
            waiting,
            key: hmac::Key::new(hmac::HMAC_SHA256, &key),
            verified: Mutex::default(),
            done: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        };
        Hasher { shared: Arc::new(shared) }
    }

    /// The counters for metrics.
    #[must_use]
    pub fn work_done(&self) -> HashCounts {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        HashCounts { done: count(&self.shared.done), refused: count(&self.shared.refused) }
    }

    /// The hash of a password, in the form that etcd and Nacos write. So it can move to the original and back.
    ///
    /// # Errors
    /// See [`HashError`].
    pub async fn hash(&self, password: String) -> Result<String, HashError> {
        let shared = Arc::clone(&self.shared);
        let hash = move || {
            shared.done.fetch_add(1, Ordering::Relaxed);
            Some(bcrypt::hash_with_result(password, shared.cost).ok()?.format_for_version(bcrypt::Version::TwoA))
        };
        self.work(hash).await?.ok_or(HashError::Failed)
    }

    /// Whether the password has this hash. An invalid hash fits no password.
    ///
    /// # Errors
    /// See [`HashError`].
    pub async fn matches(&self, password: String, hash: String) -> Result<bool, HashError> {
        let mark = self.shared.mark(&password, &hash);
        if self.shared.verified().marks.contains(&mark) {
            return Ok(true);
        }
        let shared = Arc::clone(&self.shared);
        let check = move || {
            // Another client may have shown the same password meanwhile.
            if shared.verified().marks.contains(&mark) {
                return true;
            }
            shared.done.fetch_add(1, Ordering::Relaxed);
            let is_correct = bcrypt::verify(password, &hash).unwrap_or(false);
            if is_correct {
                shared.verified().add(mark);
            }
            is_correct
        };
        self.work(check).await
    }

    /// The work keeps its place and its thread until it ends, even if the client is gone.
    async fn work<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, HashError> {
        let Ok(place) = Arc::clone(&self.shared.places).try_acquire_owned() else {
            self.shared.refused.fetch_add(1, Ordering::Relaxed);
            return Err(HashError::Busy { waiting: self.shared.waiting });
        };
        let turn = Arc::clone(&self.shared.threads).acquire_owned().await.expect("the semaphore is never closed");
        let (sender, receiver) = oneshot::channel();
        let started = std::thread::Builder::new().name("password".to_owned()).spawn(crate::inherit_scope(move || {
            node::lower_priority();
            let result = work();
            drop((place, turn));
            let _ = sender.send(result);
        }));
        started.map_err(|error| HashError::NoThread(error.to_string()))?;
        receiver.await.map_err(|_| HashError::Failed)
    }
}

impl Shared {
    fn mark(&self, password: &str, hash: &str) -> [u8; 32] {
        let mut context = hmac::Context::with_key(&self.key);
        // The length keeps the two apart.
        context.update(&(hash.len() as u64).to_le_bytes());
        context.update(hash.as_bytes());
        context.update(password.as_bytes());
        context.sign().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    fn verified(&self) -> MutexGuard<'_, VerifiedCache> {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl VerifiedCache {
    fn add(&mut self, mark: [u8; 32]) {
        if self.marks.insert(mark) {
            self.order.push_back(mark);
        }
        if self.order.len() > REMEMBERED
            && let Some(oldest) = self.order.pop_front()
        {
            self.marks.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use test_kit::eventually;

    use super::*;

    #[tokio::test]
    async fn a_hash_fits_its_password_only() {
        let hasher = Hasher::new(4, 1, 10);
        let hash = hasher.hash("secret".to_owned()).await.unwrap();
        assert!(hash.starts_with("$2a$04$"), "{hash}");
        for _ in 0..2 {
            assert!(hasher.matches("secret".to_owned(), hash.clone()).await.unwrap());
            assert!(!hasher.matches("other".to_owned(), hash.clone()).await.unwrap());
        }
        assert!(!hasher.matches("secret".to_owned(), "nonsense".to_owned()).await.unwrap());
    }

    #[tokio::test]
    async fn a_full_queue_refuses_new_passwords_and_admits_remembered_ones() {
        let hasher = Hasher::new(4, 2, 1);
        let hash = hasher.hash("secret".to_owned()).await.unwrap();
        let matches = |password: &str| hasher.matches(password.to_owned(), hash.clone());
        assert_eq!(matches("secret").await, Ok(true));
        let _all = hasher.shared.places.try_acquire_many(3).unwrap();
        assert_eq!([matches("secret").await, matches("other").await], [Ok(true), Err(HashError::Busy { waiting: 1 })]);
    }

    /// Holds all threads of a pool until the sender is used or dropped.
    fn occupy(hasher: &Hasher, threads: usize) -> Vec<std::sync::mpsc::Sender<()>> {
        let occupied = (0..threads).map(|_| {
            let (start, started) = std::sync::mpsc::channel::<()>();
            let hasher = hasher.clone();
            tokio::spawn(async move { hasher.work(move || started.recv().is_ok()).await });
            start
        });
        occupied.collect()
    }

    #[tokio::test]
    async fn a_client_is_refused_when_all_places_are_taken() {
        const CLIENTS: usize = 2000;
        const WAITING: usize = 100;
        let hasher = Hasher::new(4, 2, WAITING);
        let held = occupy(&hasher, 2);
        eventually("all threads are busy", async || hasher.shared.threads.available_permits() == 0).await;
        let mut clients = tokio::task::JoinSet::new();
        for client in 0..CLIENTS {
            let hasher = hasher.clone();
            clients.spawn(async move { hasher.hash(client.to_string()).await });
        }
        // Those that find no place are told at once; the others wait, and nobody works for them yet.
        for _ in WAITING..CLIENTS {
            let refused = clients.join_next().await.unwrap().unwrap().unwrap_err();
            assert_eq!(refused, HashError::Busy { waiting: WAITING });
        }
        assert_eq!(hasher.work_done(), HashCounts { done: 0, refused: (CLIENTS - WAITING) as u64 });
        drop(held);
        while let Some(served) = clients.join_next().await {
            served.unwrap().unwrap();
        }
        assert_eq!(hasher.work_done().done, WAITING as u64);
    }

    #[tokio::test]
    async fn thousands_who_log_in_at_once_cost_one_check_for_each_user() {
        const USERS: usize = 5;
        const CLIENTS: usize = 2000;
        let hasher = Hasher::new(4, 2, CLIENTS);
        let mut hashes = Vec::new();
        for user in 0..USERS {
            hashes.push(hasher.hash(user.to_string()).await.unwrap());
        }
        let held = occupy(&hasher, 2);
        eventually("all threads are busy", async || hasher.shared.threads.available_permits() == 0).await;
        let mut clients = tokio::task::JoinSet::new();
        for client in 0..CLIENTS {
            let hasher = hasher.clone();
            let hash = hashes[client % USERS].clone();
            clients.spawn(async move { hasher.matches((client % USERS).to_string(), hash).await });
        }
        eventually("all places are taken", async || hasher.shared.places.available_permits() == 0).await;
        drop(held);
        while let Some(served) = clients.join_next().await {
            assert!(served.unwrap().unwrap());
        }
        // Two threads may have been at the same user's when neither was done.
        let checked = hasher.work_done().done - USERS as u64;
        assert!((USERS as u64..=2 * USERS as u64).contains(&checked), "{checked} checks for {USERS} users");
    }

    #[tokio::test]
    async fn a_thread_counts_until_its_work_ends_even_if_the_client_leaves() {
        let hasher = Hasher::new(4, 1, 1);
        let (start, started) = std::sync::mpsc::channel::<()>();
        let pool = hasher.clone();
        let leaving = tokio::spawn(async move { pool.work(move || started.recv().is_ok()).await });
        eventually("all threads are busy", async || hasher.shared.threads.available_permits() == 0).await;
        leaving.abort();
        assert!(leaving.await.unwrap_err().is_cancelled());
        assert_eq!(hasher.shared.threads.available_permits(), 0, "a thread works that is not counted");
        drop(start);
        hasher.hash("next".to_owned()).await.unwrap();
    }

    #[test]
    fn the_memory_for_right_passwords_is_bounded() {
        let mut remembered = VerifiedCache::default();
        for number in 0..2 * REMEMBERED as u64 {
            let mut mark = [0; 32];
            mark[..8].copy_from_slice(&number.to_le_bytes());
            remembered.add(mark);
        }
        assert_eq!((remembered.marks.len(), remembered.order.len()), (REMEMBERED, REMEMBERED));
    }
}
