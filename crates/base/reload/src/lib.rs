//! Reloading of the files that can change while a member runs: passwords, keys and certificates. The caller parses the content.
//!
//! All of them follow one rule:
//!
//! - Each use reads the files again, at most once a second. Only their content counts: `chmod` changes neither time nor size.
//! - If that fails, the last content stays in use. So a slip neither opens a port nor locks out its clients.
//! - The failure shows in [`statuses`] until a read succeeds.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use tracing::{info, warn};

/// The shortest time between two reads.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// All reloaded values of the process.
static REGISTRY: Mutex<Vec<Weak<dyn Registered>>> = Mutex::new(Vec::new());

/// The kind of a file's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Passwords, keytabs and access keys.
    Passwords,
    /// Certificates, their private keys, and CAs.
    Certificates,
}

/// A failed read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The file, by its configuration key or its path. Anonymous clients may see it.
    pub file: String,
    /// The cause, for the log.
    pub cause: String,
}

/// The origin of a [`Reloaded`] value.
pub struct Source<T> {
    /// The kind of the content.
    pub kind: Kind,
    /// The subject of the log line "… reloaded".
    pub name: String,
    /// [`INTERVAL`], except in tests.
    pub interval: Duration,
    /// Reads the files.
    pub read: Box<dyn Fn() -> Result<T, Failure> + Send>,
}

/// The last valid content of some files. Clones share it.
pub struct Reloaded<T>(Arc<Mutex<Loaded<T>>>);

struct Loaded<T> {
    /// `None` for a content that never changes.
    source: Option<Source<T>>,
    content: Arc<T>,
    read_at: Instant,
    failure: Option<Failure>,
}

impl<T: PartialEq + Send + Sync + 'static> Reloaded<T> {
    /// Starts with a content that the caller has read.
    #[must_use]
    pub fn new(content: T, source: Source<T>) -> Reloaded<T> {
        let value = Reloaded::from(content);
        lock(&value.0).source = Some(source);
        let mut registry = lock(&REGISTRY);
        registry.retain(|other| other.strong_count() > 0);
        registry.push(Arc::downgrade(&value.0) as Weak<dyn Registered>);
        value
    }

    /// Reads the file of passwords that the configuration key `key` names.
    ///
    /// # Errors
    /// That of `read`: a sentence that names the key and the file, and shows no password.
    pub fn open(key: &str, read: impl Fn() -> Result<T, String> + Send + 'static) -> Result<Reloaded<T>, String> {
        Reloaded::open_as(Kind::Passwords, key, read)
    }

    /// The same for any kind of file.
    ///
    /// # Errors
    /// That of `read`.
    pub fn open_as(
        kind: Kind,
        key: &str,
        read: impl Fn() -> Result<T, String> + Send + 'static,
    ) -> Result<Reloaded<T>, String> {
        let content = read()?;
        let file = key.to_owned();
        let read = Box::new(move || read().map_err(|cause| Failure { file: file.clone(), cause }));
        Ok(Reloaded::new(content, Source { kind, name: key.to_owned(), interval: INTERVAL, read }))
    }

    /// The present content. It is the same allocation until the content changes.
    #[must_use]
    pub fn get(&self) -> Arc<T> {
        self.get_at(Instant::now())
    }

    /// The same at a given time.
    #[must_use]
    pub fn get_at(&self, now: Instant) -> Arc<T> {
        let mut loaded = lock(&self.0);
        loaded.reload(now);
        Arc::clone(&loaded.content)
    }
}

impl<T: PartialEq> Loaded<T> {
    fn reload(&mut self, now: Instant) {
        let Some(source) = self.source.as_ref().filter(|source| now >= self.read_at + source.interval) else { return };
        self.read_at = now;
        match (source.read)() {
            Ok(content) => {
                if content != *self.content {
                    info!("{} reloaded", source.name);
                    self.content = Arc::new(content);
                }
                self.failure = None;
            }
            Err(failure) if self.failure.as_ref() == Some(&failure) => {}
            Err(failure) => {
                let error = &failure.cause;
                match source.kind {
                    Kind::Passwords => warn!(%error, "passwords not reloaded, the old ones stay in use"),
                    Kind::Certificates => warn!(%error, "certificate not reloaded, the old one stays in use"),
                }
                self.failure = Some(failure);
            }
        }
    }
}

/// The state of one [`Reloaded`] value.
pub struct Status {
    /// See [`Source::name`].
    pub name: String,
    /// The kind of its content.
    pub kind: Kind,
    /// The content in use.
    pub content: Arc<dyn Any + Send + Sync>,
    /// The failure of the last read.
    pub failure: Option<Failure>,
}

/// The state of all reloaded values of the process. It counts as a use of each, so a port without clients has a current status too.
#[must_use]
pub fn statuses() -> Vec<Status> {
    let values: Vec<_> = lock(&REGISTRY).iter().filter_map(Weak::upgrade).collect();
    values.iter().filter_map(|value| value.status()).collect()
}

trait Registered: Send + Sync {
    fn status(&self) -> Option<Status>;
}

impl<T: PartialEq + Send + Sync + 'static> Registered for Mutex<Loaded<T>> {
    fn status(&self) -> Option<Status> {
        let mut loaded = lock(self);
        loaded.reload(Instant::now());
        let content = Arc::clone(&loaded.content);
        let source = loaded.source.as_ref()?;
        Some(Status { name: source.name.clone(), kind: source.kind, content, failure: loaded.failure.clone() })
    }
}

/// A content that never changes.
impl<T> From<T> for Reloaded<T> {
    fn from(content: T) -> Reloaded<T> {
        let loaded = Loaded { source: None, content: Arc::new(content), read_at: Instant::now(), failure: None };
        Reloaded(Arc::new(Mutex::new(loaded)))
    }
}

impl<T: Default> Default for Reloaded<T> {
    fn default() -> Reloaded<T> {
        T::default().into()
    }
}

impl<T> Clone for Reloaded<T> {
    fn clone(&self) -> Reloaded<T> {
        Reloaded(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for Reloaded<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Reloaded").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_read_keeps_the_content_and_is_reported_until_one_succeeds() {
        let file = Arc::new(Mutex::new(Ok(1)));
        let shared = Arc::clone(&file);
        let value = Reloaded::open("key", move || lock(&shared).clone()).unwrap();
        // The clock of the test is so far ahead that only it causes reads.
        let mut now = Instant::now() + Duration::from_secs(86_400);
        for (read, expected) in [(Err("denied"), 1), (Err("denied"), 1), (Ok(2), 2)] {
            *lock(&file) = read.map_err(str::to_owned);
            now += INTERVAL;
            assert_eq!(*value.get_at(now), expected);
            assert_eq!(statuses()[0].failure.is_some(), read.is_err());
        }
        *lock(&file) = Ok(3);
        assert_eq!(*value.get_at(now + INTERVAL / 2), 2);
        drop(value);
        assert!(statuses().is_empty());
    }
}
