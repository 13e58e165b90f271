//! Backups in S3, by the crate `object_store`. The stores block their callers, and have a runtime of their own: a server that hangs
//! holds no thread that serves clients.

mod checksum;
mod client;
mod credentials;
mod failure;
pub(crate) mod key_file;
mod lazy_file;
mod options;
mod retry;
pub(crate) mod store;
mod trust;

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use backup::ObjectStore;
use object_store::aws::AmazonS3;
use tokio::runtime::Runtime;

pub(crate) use self::client::Environment;
use self::options::Checked;
pub use self::options::S3Options;
use self::retry::Retry;
use self::store::S3Store;
use crate::InvalidOption;

/// The longest silence of the server.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Threads that read files of keys.
const BLOCKING_THREADS_MAX: usize = 4;

/// A prefix in a bucket. Its clones and stores share one client, which is built at the first request.
#[derive(Clone)]
pub struct S3(Arc<Shared>);

struct Shared {
    checked: Checked,
    environment: Environment,
    timeout: Duration,
    client: Mutex<Option<Client>>,
    /// The server has answered, so the address and the certificate are right.
    has_answered: AtomicBool,
}

struct Client {
    store: AmazonS3,
    /// The CAs with which it was built.
    authorities: Option<Arc<String>>,
}

impl S3 {
    /// Checks the options. It reads no file and contacts no server.
    ///
    /// # Errors
    /// An option is invalid.
    pub fn new(options: S3Options) -> Result<S3, InvalidOption> {
        S3::with(options, Environment::of_process(), TIMEOUT)
    }

    pub(crate) fn with(options: S3Options, environment: Environment, timeout: Duration) -> Result<S3, InvalidOption> {
        let checked = options.checked()?;
        let client = Mutex::default();
        let has_answered = AtomicBool::new(false);
        Ok(S3(Arc::new(Shared { checked, environment, timeout, client, has_answered })))
    }

    /// The objects in a folder below the prefix, or in the prefix itself for `""`. The store must not be used inside a runtime.
    #[must_use]
    pub fn store(&self, folder: &str) -> Box<dyn ObjectStore> {
        self.store_with(folder, Retry::NEVER)
    }

    /// The same for a restore, which would have to start over: each read outlasts a server that throttles or fails for minutes.
    #[must_use]
    pub fn store_for_restore(&self, folder: &str) -> Box<dyn ObjectStore> {
        self.store_with(folder, Retry::FOR_RESTORE)
    }

    /// Skips the first request, which is never repeated after a timeout.
    #[cfg(test)]
    pub(crate) fn assume_answered(&self) {
        self.0.has_answered.store(true, Ordering::Relaxed);
    }

    fn store_with(&self, folder: &str, retry: Retry) -> Box<dyn ObjectStore> {
        let slash = if folder.is_empty() { "" } else { "/" };
        let prefix = format!("{}{folder}{slash}", self.0.checked.prefix);
        Box::new(S3Store { shared: Arc::clone(&self.0), prefix, retry, listed_bytes: 0 })
    }
}

impl Shared {
    fn slot(&self) -> MutexGuard<'_, Option<Client>> {
        self.client.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn client(&self) -> io::Result<AmazonS3> {
        let authorities = client::authorities_pem(&self.checked)?;
        let mut slot = self.slot();
        if let Some(client) = slot.as_ref().filter(|client| client.authorities == authorities) {
            return Ok(client.store.clone());
        }
        let store = client::build(&self.checked, &self.environment)?;
        Ok(slot.insert(Client { store, authorities }).store.clone())
    }

    /// Waits for a request, which is cancelled at the timeout.
    fn wait<T>(&self, timeout: Duration, request: impl Future<Output = object_store::Result<T>>) -> io::Result<T> {
        self.try_once(timeout, request).map_err(|failure| failure.error)
    }

    /// The same. A failure tells whether it may pass.
    fn try_once<T>(
        &self,
        timeout: Duration,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, retry::Failure> {
        let (error, status) = match runtime()?.block_on(async { tokio::time::timeout(timeout, request).await }) {
            Ok(Ok(value)) => {
                self.has_answered.store(true, Ordering::Relaxed);
                return Ok(value);
            }
            Ok(Err(error)) => (failure::from_store(&error), failure::status(&error)),
            Err(_) => (io::Error::new(ErrorKind::TimedOut, "S3: the request timed out"), None),
        };
        let is_refusal = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied);
        if !is_refusal {
            // The next client has new connections.
            *self.slot() = None;
        }
        self.has_answered.fetch_or(status.is_some(), Ordering::Relaxed);
        let may_pass = status.map_or_else(|| self.has_answered.load(Ordering::Relaxed), retry::is_temporary);
        Err(retry::Failure { error, may_pass: may_pass && !is_refusal })
    }
}

/// The runtime of all stores. It is never dropped, because that would wait for a lookup of a name.
fn runtime() -> io::Result<&'static Runtime> {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    if let Some(runtime) = RUNTIME.get() {
        return Ok(runtime);
    }
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).max_blocking_threads(BLOCKING_THREADS_MAX).thread_name("backup-s3").enable_all();
    let built = builder.build()?;
    Ok(RUNTIME.get_or_init(|| built))
}
