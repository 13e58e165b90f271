//! Clients that leave while the server still works on their requests.
//!
//! The writes of a client that has given up must not wait for the next leader, because they would overwrite its later
//! ones. Dropping a [`Pending`](crate::Pending) abandons its write. This module does the same for work that must run to
//! its end, for example because it holds memory or owes a line to the audit log.

use std::future::poll_fn;
use std::pin::{Pin, pin};

use tokio::sync::oneshot;
use tokio::task::JoinError;

use crate::Handle;

tokio::task_local! {
    static HAS_CLIENT_LEFT: ();
}

/// Whether the work that is being polled has lost its client.
pub(crate) fn has_client_left() -> bool {
    HAS_CLIENT_LEFT.try_with(|()| ()).is_ok()
}

/// Starts a task that runs to its end. Its writes are abandoned if the returned future is dropped, or if the caller's own
/// client leaves.
pub fn spawn_for_client<F>(
    runtime: &tokio::runtime::Handle,
    work: F,
) -> impl Future<Output = Result<F::Output, JoinError>> + use<F>
where
    F: Future<Output: Send> + Send + 'static,
{
    let (present, left) = oneshot::channel::<()>();
    let mut task = runtime.spawn(async move {
        let mut work = pin!(work);
        tokio::select! {
            biased;
            output = &mut work => output,
            _ = left => HAS_CLIENT_LEFT.scope((), work).await,
        }
    });

    let mut present = Some(present);
    poll_fn(move |context| {
        if has_client_left() {
            drop(present.take());
        }
        Pin::new(&mut task).poll(context)
    })
}

impl Handle {
    /// Finishes a request of this handle's client, which has closed its side. The request's writes are abandoned.
    pub async fn finish_without_client<F: Future>(&self, work: F) -> F::Output {
        if let Some(meter) = self.meter() {
            meter.left_under.get_or_init(|| self.serving_term());
        }
        HAS_CLIENT_LEFT.scope((), work).await
    }

    /// Whether the server may begin the client's next request. After [`Handle::finish_without_client`], further ones run
    /// only under the leader that served at that moment.
    #[must_use]
    pub fn may_serve_next_request(&self) -> bool {
        match self.meter().and_then(|meter| meter.left_under.get()) {
            Some(&term) => term.is_some() && term == self.serving_term(),
            None => true,
        }
    }

    fn serving_term(&self) -> Option<u64> {
        let status = self.status();
        status.can_read.then_some(status.term)
    }
}
