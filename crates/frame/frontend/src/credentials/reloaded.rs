//! A file of credentials that can change while the member runs. Knows no format.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use tracing::{info, warn};

use crate::view::Problem;

/// A login reads the file again, but not more often than this.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The kind of [`reload_problem`].
pub const NOT_RELOADED: &str = "passwords_not_reloaded";

/// All files of the process, for [`reload_problem`].
static FILES: Mutex<Vec<Weak<dyn Checked>>> = Mutex::new(Vec::new());

type Read<T> = Box<dyn Fn() -> Result<T, String> + Send>;

/// The content of a file. An invalid or missing file leaves the last content in force, so it neither opens a port nor locks out its
/// clients. Clones share it.
pub struct Reloaded<T>(Arc<Mutex<Loaded<T>>>);

struct Loaded<T> {
    key: String,
    read: Option<Read<T>>,
    content: Arc<T>,
    read_at: Instant,
    /// The error of the last read, so that the log has it once.
    error: Option<String>,
}

impl<T: PartialEq + Send + Sync + 'static> Reloaded<T> {
    /// Reads the file that `key` names, now and after each change.
    ///
    /// # Errors
    /// That of `read`: a sentence that names the key and the file, and shows no password.
    pub fn open(key: &str, read: impl Fn() -> Result<T, String> + Send + 'static) -> Result<Reloaded<T>, String> {
        let file = Reloaded::from(read()?);
        lock(&file.0).key = key.to_owned();
        lock(&file.0).read = Some(Box::new(read));
        let mut files = lock(&FILES);
        files.retain(|file| file.strong_count() > 0);
        files.push(Arc::downgrade(&file.0) as Weak<dyn Checked>);
        drop(files);
        Ok(file)
    }

    /// The present content.
    #[must_use]
    pub fn get(&self) -> Arc<T> {
        self.get_at(Instant::now())
    }

    fn get_at(&self, now: Instant) -> Arc<T> {
        let mut loaded = lock(&self.0);
        loaded.reload(now);
        Arc::clone(&loaded.content)
    }
}

impl<T: PartialEq> Loaded<T> {
    fn reload(&mut self, now: Instant) {
        let Some(read) = self.read.as_ref().filter(|_| now >= self.read_at + RELOAD_INTERVAL) else { return };
        self.read_at = now;
        match read() {
            Ok(content) => {
                if content != *self.content {
                    info!("{} reloaded", self.key);
                    self.content = Arc::new(content);
                }
                self.error = None;
            }
            Err(error) if self.error.as_ref() == Some(&error) => {}
            Err(error) => {
                warn!(%error, "passwords not reloaded, the old ones stay in use");
                self.error = Some(error);
            }
        }
    }
}

trait Checked: Send + Sync {
    /// The file's key, if the file is invalid now.
    fn invalid_key(&self) -> Option<String>;
}

impl<T: PartialEq + Send + Sync> Checked for Mutex<Loaded<T>> {
    fn invalid_key(&self) -> Option<String> {
        let mut loaded = lock(self);
        loaded.reload(Instant::now());
        loaded.error.as_ref().map(|_| loaded.key.clone())
    }
}

/// The problem of files that have become invalid. A removed password still works then, and the member would not start again.
#[must_use]
pub fn reload_problem() -> Problem {
    let advice = "Correct the file: the member's log names the cause. Until then the old passwords stay in use.";
    let mut problem = Problem::warning(NOT_RELOADED, "password files that cannot be read", advice).local();
    let files: Vec<_> = lock(&FILES).iter().filter_map(Weak::upgrade).collect();
    for key in files.iter().filter_map(|file| file.invalid_key()) {
        problem.add(|| key);
    }
    problem
}

/// A content that never changes.
impl<T> From<T> for Reloaded<T> {
    fn from(content: T) -> Reloaded<T> {
        let (key, content, read_at) = (String::new(), Arc::new(content), Instant::now());
        Reloaded(Arc::new(Mutex::new(Loaded { key, read: None, content, read_at, error: None })))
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
    use crate::credentials::password::read;

    #[test]
    fn a_password_rotates_without_a_restart() {
        const KEY: &str = "rotated.password_file";
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "old\n").unwrap();
        let path = file.path().to_owned();
        // The clock of the test is so far ahead that only it causes reads.
        let mut now = Instant::now() + Duration::from_secs(86_400);
        let passwords = Reloaded::open(KEY, move || read(KEY, &path)).unwrap();
        for (text, expected, is_valid) in [
            ("old\n", &["old"][..], true),
            ("old\r\n\r\n new \r\n", &["old", "new"], true),
            ("", &["old", "new"], false),
            ("new", &["new"], true),
            ("# former\nold", &["new"], false),
        ] {
            std::fs::write(&file, text).unwrap();
            now += RELOAD_INTERVAL;
            assert_eq!(*passwords.get_at(now), expected, "{text:?}");
            assert_eq!(reload_problem().subjects.iter().all(|key| key != KEY), is_valid, "{text:?}");
        }
    }
}
