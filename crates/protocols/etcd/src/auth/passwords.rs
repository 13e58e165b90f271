//! Hashing and checking passwords: slow on purpose, so on threads of its own that let everything else go first, and on no more
//! of them than allowed. Whoever would wait behind too many others is refused at once. Knows no user and no state.
//!
//! A password that was found right is remembered, as a keyed hash in memory, for as long as its own hash is the same: after a
//! failover thousands of clients of a few users log in, and the slow check is made once for each user (by as many as have a
//! thread at that moment, at most), also for those that waited already when the first of them was found right.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::sync::Semaphore;
use tonic::Status;

use crate::error::{Refusal, limited};
use crate::serve::background::spawn_background;

/// Passwords found right that are remembered.
const REMEMBERED: usize = 4096;

/// The pool. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Passwords {
    shared: Arc<Shared>,
}

struct Shared {
    cost: u32,
    threads: Arc<Semaphore>,
    places: Arc<Semaphore>,
    waiting: usize,
    /// Drawn at the start of the process and never written down.
    key: hmac::Key,
    right: Mutex<VerifiedCache>,
    done: AtomicU64,
    refused: AtomicU64,
}

#[derive(Default)]
struct VerifiedCache {
    marks: BTreeSet<[u8; 32]>,
    order: VecDeque<[u8; 32]>,
}

/// What the pool did since it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HashCounts {
    /// Times that a password was hashed or checked the slow way.
    pub(crate) done: u64,
    /// Requests that were refused because too many waited.
    pub(crate) refused: u64,
}

impl Passwords {
    /// A pool that works on `threads` passwords at a time while up to `waiting` more wait. `cost` is bcrypt's: each
    /// step doubles the work.
    pub(crate) fn new(cost: u32, threads: usize, waiting: usize) -> Passwords {
        let key = secret().expect("a system that gives no random bytes cannot serve anybody");
        let shared = Shared {
            cost,
            threads: Arc::new(Semaphore::new(threads)),
            places: Arc::new(Semaphore::new(threads + waiting)),
            waiting,
            key: hmac::Key::new(hmac::HMAC_SHA256, &key),
            right: Mutex::default(),
            done: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        };
        Passwords { shared: Arc::new(shared) }
    }

    /// What was done so far.
    pub(crate) fn work_done(&self) -> HashCounts {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        HashCounts { done: count(&self.shared.done), refused: count(&self.shared.refused) }
    }

    /// The bcrypt hash of a password, as text.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`] if too many wait.
    pub(crate) async fn hash(&self, password: String) -> Result<String, Status> {
        let pool = self.clone();
        // What Go's bcrypt writes, so that hashes can be carried to a real etcd and back.
        let hash = move || {
            pool.count_work();
            let hash = bcrypt::hash_with_result(password, pool.shared.cost).ok()?;
            Some(hash.format_for_version(bcrypt::Version::TwoA))
        };
        Ok(self.work(hash).await?.ok_or(Refusal::Unreadable)?)
    }

    /// Whether this is the password behind a hash. A hash that cannot be read fits no password.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`] if too many wait.
    pub(crate) async fn matches(&self, password: String, hash: String) -> Result<bool, Status> {
        let mark = self.mark(&password, &hash);
        if self.remembered().marks.contains(&mark) {
            return Ok(true);
        }
        let pool = self.clone();
        let check = move || {
            // Somebody else may have shown the same password while this one waited.
            if pool.remembered().marks.contains(&mark) {
                return true;
            }
            pool.count_work();
            let right = bcrypt::verify(password, &hash).unwrap_or(false);
            if right {
                pool.remembered().add(mark);
            }
            right
        };
        self.work(check).await
    }

    /// Place and thread are held until the work is done, whether or not somebody still waits for it.
    async fn work<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Status> {
        let Ok(place) = self.shared.places.clone().try_acquire_owned() else {
            self.shared.refused.fetch_add(1, Ordering::Relaxed);
            return Err(limited(Refusal::TooManyRequests, "etcd.logins_waiting", self.shared.waiting as u64));
        };
        let turn = self.shared.threads.clone().acquire_owned().await.map_err(|_| Refusal::Stopped)?;
        let done = spawn_background(move || {
            let _held = (place, turn);
            work()
        })?;
        // The thread fails only if the process is on its way out.
        Ok(done.await.map_err(|_| Refusal::Stopped)?)
    }

    fn count_work(&self) {
        self.shared.done.fetch_add(1, Ordering::Relaxed);
    }

    fn mark(&self, password: &str, hash: &str) -> [u8; 32] {
        let mut context = hmac::Context::with_key(&self.shared.key);
        // The length keeps the two apart.
        context.update(&(hash.len() as u64).to_le_bytes());
        context.update(hash.as_bytes());
        context.update(password.as_bytes());
        let mut mark = [0; 32];
        mark.copy_from_slice(context.sign().as_ref());
        mark
    }

    fn remembered(&self) -> std::sync::MutexGuard<'_, VerifiedCache> {
        self.shared.right.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl VerifiedCache {
    fn add(&mut self, mark: [u8; 32]) {
        if self.marks.insert(mark) {
            self.order.push_back(mark);
        }
        while self.order.len() > REMEMBERED {
            let oldest = self.order.pop_front().expect("there are more than none");
            self.marks.remove(&oldest);
        }
    }
}

/// Bytes that nobody can guess, for what the ensemble seals its tokens with.
///
/// # Errors
/// [`Refusal::Stopped`] if the system has none to give.
pub(crate) fn secret() -> Result<[u8; 32], Refusal> {
    let mut secret = [0; 32];
    SystemRandom::new().fill(&mut secret).map_err(|_| Refusal::Stopped)?;
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use test_kit::eventually;

    use super::*;

    #[tokio::test]
    async fn a_hash_fits_its_password_only() {
        let passwords = Passwords::new(4, 1, 10);
        let hash = passwords.hash("secret".to_owned()).await.unwrap();
        assert!(hash.starts_with("$2a$04$"), "{hash}");
        for _ in 0..2 {
            assert!(passwords.matches("secret".to_owned(), hash.clone()).await.unwrap());
            assert!(!passwords.matches("other".to_owned(), hash.clone()).await.unwrap());
        }
        assert!(!passwords.matches("secret".to_owned(), "nonsense".to_owned()).await.unwrap());
    }

    /// Holds all threads of a pool until the sender is used or dropped.
    fn occupy(passwords: &Passwords, threads: usize) -> Vec<std::sync::mpsc::Sender<()>> {
        let occupied = (0..threads).map(|_| {
            let (start, started) = std::sync::mpsc::channel::<()>();
            let passwords = passwords.clone();
            tokio::spawn(async move { passwords.work(move || started.recv().is_ok()).await });
            start
        });
        occupied.collect()
    }

    #[tokio::test]
    async fn whoever_comes_when_all_places_are_taken_is_refused() {
        const CLIENTS: usize = 2000;
        const WAITING: usize = 100;
        let passwords = Passwords::new(4, 2, WAITING);
        let held = occupy(&passwords, 2);
        eventually("all threads are busy", async || passwords.shared.threads.available_permits() == 0).await;
        let mut clients = tokio::task::JoinSet::new();
        for client in 0..CLIENTS {
            let passwords = passwords.clone();
            clients.spawn(async move { passwords.hash(client.to_string()).await });
        }
        // Those that find no place are told at once; the others wait, and nobody works for them yet.
        for _ in WAITING..CLIENTS {
            let refused = clients.join_next().await.unwrap().unwrap().unwrap_err();
            assert_eq!(refused.message(), "etcdserver: too many requests");
            assert_eq!(refused.metadata().get("conclave-limit").unwrap(), "etcd.logins_waiting = 100");
        }
        assert_eq!(passwords.work_done(), HashCounts { done: 0, refused: (CLIENTS - WAITING) as u64 });
        drop(held);
        while let Some(served) = clients.join_next().await {
            served.unwrap().unwrap();
        }
        assert_eq!(passwords.work_done().done, WAITING as u64);
    }

    #[tokio::test]
    async fn thousands_who_log_in_at_once_cost_one_check_for_each_user() {
        const USERS: usize = 5;
        const CLIENTS: usize = 2000;
        let passwords = Passwords::new(4, 2, CLIENTS);
        let mut hashes = Vec::new();
        for user in 0..USERS {
            hashes.push(passwords.hash(user.to_string()).await.unwrap());
        }
        let held = occupy(&passwords, 2);
        eventually("all threads are busy", async || passwords.shared.threads.available_permits() == 0).await;
        let mut clients = tokio::task::JoinSet::new();
        for client in 0..CLIENTS {
            let (passwords, hash) = (passwords.clone(), hashes[client % USERS].clone());
            clients.spawn(async move { passwords.matches((client % USERS).to_string(), hash).await });
        }
        eventually("all places are taken", async || passwords.shared.places.available_permits() == 0).await;
        drop(held);
        while let Some(served) = clients.join_next().await {
            assert!(served.unwrap().unwrap());
        }
        // Two threads may have been at the same user's when neither was done.
        let checked = passwords.work_done().done - USERS as u64;
        assert!((USERS as u64..=2 * USERS as u64).contains(&checked), "{checked} checks for {USERS} users");
    }

    #[tokio::test]
    async fn who_leaves_takes_the_thread_that_works_for_him_from_nobody() {
        let passwords = Passwords::new(4, 1, 1);
        let (start, started) = std::sync::mpsc::channel::<()>();
        let pool = passwords.clone();
        let leaving = tokio::spawn(async move { pool.work(move || started.recv().is_ok()).await });
        eventually("all threads are busy", async || passwords.shared.threads.available_permits() == 0).await;
        leaving.abort();
        assert!(leaving.await.unwrap_err().is_cancelled());
        assert_eq!(passwords.shared.threads.available_permits(), 0, "a thread works that is not counted");
        drop(start);
        passwords.hash("next".to_owned()).await.unwrap();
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
