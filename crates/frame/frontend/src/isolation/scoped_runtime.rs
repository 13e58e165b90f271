//! Runtime whose threads are all in one protocol's [`Scope`], so that their panics are contained.

use std::io;
use std::sync::Arc;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::Scope;

/// The most threads of one runtime for blocking work. Further work waits. It is above the number of calls that one protocol lets
/// hang at a time, such as lookups of names.
pub const BLOCKING_THREADS: usize = 80;

/// A runtime whose tasks end when this value is dropped. The drop does not wait for a blocked thread.
pub struct ScopedRuntime(Option<Runtime>);

impl ScopedRuntime {
    /// Starts this many worker threads, or one for each processor.
    ///
    /// # Errors
    /// The system refuses a thread or a file descriptor.
    pub fn start(scope: &Arc<Scope>, workers: Option<usize>) -> io::Result<ScopedRuntime> {
        let entered = Arc::clone(scope);
        let mut builder = Builder::new_multi_thread();
        builder.enable_all().thread_name(scope.name).on_thread_start(move || entered.enter());
        builder.max_blocking_threads(BLOCKING_THREADS);
        if let Some(workers) = workers {
            builder.worker_threads(workers);
        }
        Ok(ScopedRuntime(Some(builder.build()?)))
    }

    /// Starts one worker thread with low priority. Blocking tasks take turns on a second one.
    ///
    /// # Errors
    /// The system refuses a thread or a file descriptor.
    pub fn start_with_low_priority(scope: &Arc<Scope>) -> io::Result<ScopedRuntime> {
        let entered = Arc::clone(scope);
        let mut builder = Builder::new_multi_thread();
        builder.enable_time().worker_threads(1).max_blocking_threads(1).thread_name(scope.name);
        builder.on_thread_start(move || {
            entered.enter();
            node::lower_priority();
        });
        Ok(ScopedRuntime(Some(builder.build()?)))
    }

    /// Spawns tasks on it.
    #[must_use]
    pub fn handle(&self) -> &Handle {
        self.0.as_ref().expect("only the drop takes the runtime").handle()
    }
}

impl Drop for ScopedRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
