//! Background threads of low priority for long work, so that a small request never waits for it. The caller limits their number.

use tokio::sync::oneshot;

use crate::error::Refusal;

/// Does this on a thread of its own; what it comes to arrives in the receiver. Nobody needs to wait for it: whatever the work
/// holds is held until its end.
///
/// # Errors
/// [`Refusal::TooManyRequests`], if the system has no further thread to give.
pub(crate) fn spawn_background<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<oneshot::Receiver<T>, Refusal> {
    let (tell, told) = oneshot::channel();
    let thread = std::thread::Builder::new().name("etcd aside".to_owned());
    let started = thread.spawn(frontend::inherit_scope(move || {
        node::lower_priority();
        // Whoever asked may be gone.
        let _ = tell.send(work());
    }));
    match started {
        Ok(_) => Ok(told),
        Err(error) => {
            tracing::warn!(%error, "cannot start a thread");
            Err(Refusal::TooManyRequests)
        }
    }
}
