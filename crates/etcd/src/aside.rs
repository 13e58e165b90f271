//! Work that takes long, on threads of its own that let everything else go first: a small request never waits for it, neither
//! for a thread nor for the processor. How many such threads there may be is the caller's to limit. Knows no request.

use tokio::sync::oneshot;

use crate::refusal::Refusal;

/// Does this on a thread of its own; what it comes to arrives in the receiver. Nobody needs to wait for it: whatever the work
/// holds is held until its end.
///
/// # Errors
/// [`Refusal::TooManyRequests`], if the system has no further thread to give.
pub(crate) fn aside<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<oneshot::Receiver<T>, Refusal> {
    let (tell, told) = oneshot::channel();
    let thread = std::thread::Builder::new().name("etcd aside".to_owned());
    let started = thread.spawn(server::inherit_scope(move || {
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
