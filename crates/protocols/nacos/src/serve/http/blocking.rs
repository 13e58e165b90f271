//! Runs the long passes of HTTP calls on blocking threads, so that beats and pushes go on.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::error::Error;

/// Each pass may take a processor and many megabytes, so further ones wait.
const CONCURRENT_PASSES: usize = 2;

/// The turns for passes over all services, over zip files, and over a history.
pub(crate) struct Passes(Arc<Semaphore>);

impl Default for Passes {
    fn default() -> Passes {
        Passes(Arc::new(Semaphore::new(CONCURRENT_PASSES)))
    }
}

impl Passes {
    /// Waits for a turn. The turn ends with `work`, also if the client has left before.
    pub(crate) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
        // The semaphore is never closed.
        let turn = Arc::clone(&self.0).acquire_owned().await.ok();
        let done = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            work()
        });
        done.await.map_err(|_| Error::Internal("the request failed: see the member's log".to_owned()))
    }
}
