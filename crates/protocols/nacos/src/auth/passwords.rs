//! Password hashes. bcrypt is slow on purpose, so it runs on threads of low priority, behind a bounded queue. Knows no user.
//!
//! A correct password is remembered as a keyed hash. Node's client sends its password with each call, and pays for bcrypt once.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::sync::{Semaphore, oneshot};

use crate::error::Error;

/// bcrypt ignores further bytes.
pub(super) const PASSWORD_BYTES_MAX: usize = 72;
const THREADS: usize = 2;
/// The cache starts again at this size. It grows only with correct passwords.
const REMEMBERED_MAX: usize = 16_384;

#[derive(Default)]
struct Verified(Mutex<BTreeSet<Vec<u8>>>);

impl Verified {
    fn marks(&self) -> MutexGuard<'_, BTreeSet<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct Passwords {
    cost: u32,
    waiting: usize,
    places: Arc<Semaphore>,
    threads: Arc<Semaphore>,
    /// Exists only in this process.
    key: hmac::Key,
    verified: Arc<Verified>,
}

impl Passwords {
    pub(super) fn new(cost: u32, waiting: usize) -> Result<Passwords, Error> {
        Ok(Passwords {
            cost,
            waiting,
            places: Arc::new(Semaphore::new(THREADS + waiting)),
            threads: Arc::new(Semaphore::new(THREADS)),
            key: hmac::Key::new(hmac::HMAC_SHA256, &secret()?),
            verified: Arc::default(),
        })
    }

    pub(super) async fn hash(&self, password: &str) -> Result<String, Error> {
        let (password, cost) = (password.to_owned(), self.cost);
        let hash = self.run(move || bcrypt::hash(password, cost)).await?;
        hash.map_err(|error| Error::Internal(format!("cannot hash the password: {error}")))
    }

    /// Whether the password has this hash. The check of an unknown user (`None`) takes the same time.
    pub(super) async fn matches(&self, password: &str, hash: Option<&str>) -> Result<bool, Error> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Ok(false);
        }
        let Some(hash) = hash else { return self.hash(password).await.map(|_| false) };
        // A hash has no line break.
        let mark = hmac::sign(&self.key, format!("{hash}\n{password}").as_bytes()).as_ref().to_vec();
        if self.verified.marks().contains(&mark) {
            return Ok(true);
        }
        let (password, hash, verified) = (password.to_owned(), hash.to_owned(), Arc::clone(&self.verified));
        let check = move || {
            // Another client may have shown the same password meanwhile.
            let is_known = verified.marks().contains(&mark);
            let is_correct = is_known || bcrypt::verify(password, &hash).unwrap_or(false);
            if is_correct {
                let mut marks = verified.marks();
                if marks.len() >= REMEMBERED_MAX {
                    marks.clear();
                }
                marks.insert(mark);
            }
            is_correct
        };
        self.run(check).await
    }

    /// Compares two passwords in a time that tells nothing of them.
    pub(super) fn are_equal(&self, one: &str, other: &str) -> bool {
        hmac::verify(&self.key, one.as_bytes(), hmac::sign(&self.key, other.as_bytes()).as_ref()).is_ok()
    }

    /// The work keeps its place and its thread until it ends, even if the client is gone.
    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| {
            Error::OverLimit(format!("too many logins: the limit is nacos.logins_waiting = {}", self.waiting))
        })?;
        let turn = Arc::clone(&self.threads).acquire_owned().await.expect("the semaphore is never closed");
        let (sender, receiver) = oneshot::channel();
        let thread = std::thread::Builder::new().name("nacos password".to_owned());
        let started = thread.spawn(frontend::inherit_scope(move || {
            node::lower_priority();
            let result = work();
            drop((place, turn));
            let _ = sender.send(result);
        }));
        started.map_err(|error| Error::Unavailable(format!("cannot start a thread: {error}")))?;
        receiver.await.map_err(|_| Error::Internal("the check of the password failed".to_owned()))
    }
}

/// Random bytes of the operating system.
pub(super) fn secret() -> Result<[u8; 32], Error> {
    let mut secret = [0; 32];
    let filled = SystemRandom::new().fill(&mut secret);
    filled.map_err(|_| Error::Internal("the operating system returns no random bytes".to_owned()))?;
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_hash_fits_only_its_password() {
        let (passwords, longest) = (Passwords::new(4, 1).unwrap(), "x".repeat(PASSWORD_BYTES_MAX));
        let hash = passwords.hash(&longest).await.unwrap();
        assert_eq!(passwords.matches(&longest, Some(&hash)).await, Ok(true));
        assert_eq!(passwords.matches(&format!("{longest}y"), Some(&hash)).await, Ok(false));
        assert_eq!(passwords.matches("other", Some(&hash)).await, Ok(false));
        assert_eq!(passwords.matches(&longest, None).await, Ok(false));
    }

    #[tokio::test]
    async fn a_full_queue_refuses_new_passwords_and_admits_remembered_ones() {
        let passwords = Passwords::new(4, 1).unwrap();
        let hash = passwords.hash("secret").await.unwrap();
        assert_eq!(passwords.matches("secret", Some(&hash)).await, Ok(true));
        let _all = passwords.places.try_acquire_many(3).unwrap();
        assert_eq!(passwords.matches("secret", Some(&hash)).await, Ok(true));
        let refusal = passwords.matches("other", Some(&hash)).await.unwrap_err().to_string();
        assert!(refusal.ends_with("nacos.logins_waiting = 1"), "{refusal}");
    }
}
