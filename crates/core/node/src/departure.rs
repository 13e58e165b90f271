//! Clients that leave while the server still works on their requests.
//!
//! The writes of a client that has given up must not wait for the next leader, because they would overwrite its later
//! ones. Dropping a [`Pending`](crate::Pending) abandons its write. This module does the same for work that must run to
//! its end, for example because it holds memory or owes a line to the audit log. Such work may begin further writes,
//! but only under the leader that served when its client left.

use std::future::poll_fn;
use std::pin::{Pin, pin};

use tokio::sync::oneshot;
use tokio::task::JoinError;
use tokio::time::Instant;

use crate::Handle;

tokio::task_local! {
    /// When the work that is being polled has lost its client.
    static LEFT_AT: Instant;
}

/// Whether the work that is being polled has lost its client.
pub(crate) fn has_client_left() -> bool {
    LEFT_AT.try_get().is_ok()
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
    let (departure, left) = oneshot::channel();
    let mut departure = Some(departure);
    let mut pass_departure_on = move || {
        if let Ok(left_at) = LEFT_AT.try_get()
            && let Some(departure) = departure.take()
        {
            // The task may have ended.
            let _ = departure.send(left_at);
        }
    };

    // The task must not begin a write if the client has left already.
    pass_departure_on();
    let mut task = runtime.spawn(async move {
        let mut work = pin!(work);
        tokio::select! {
            biased;
            left_at = left => LEFT_AT.scope(left_at.unwrap_or_else(|_| Instant::now()), work).await,
            output = &mut work => output,
        }
    });

    poll_fn(move |context| {
        pass_departure_on();
        Pin::new(&mut task).poll(context)
    })
}

impl Handle {
    /// Finishes a request of this handle's client, which has closed its side. The request's writes are abandoned.
    pub async fn finish_without_client<F: Future>(&self, work: F) -> F::Output {
        let left_at = self.meter().map_or_else(Instant::now, |meter| *meter.left_at.get_or_init(Instant::now));
        LEFT_AT.scope(left_at, work).await
    }

    /// Whether [`Handle::finish_without_client`] was called for this handle's client.
    #[must_use]
    pub fn is_without_client(&self) -> bool {
        self.meter().is_some_and(|meter| meter.left_at.get().is_some())
    }

    /// Whether the server may begin the client's next request, also after [`Handle::finish_without_client`].
    #[must_use]
    pub fn may_serve_next_request(&self) -> bool {
        self.meter().and_then(|meter| meter.left_at.get()).is_none_or(|&left_at| self.has_had_leader_since(left_at))
    }

    /// Whether the work that is being polled may submit a write.
    pub(crate) fn may_submit(&self) -> bool {
        LEFT_AT.try_get().ok().is_none_or(|left_at| self.has_had_leader_since(left_at))
    }

    /// Whether one leader has served this member ever since that time.
    fn has_had_leader_since(&self, time: Instant) -> bool {
        self.status().can_read && self.shared().leader_found_at() <= time
    }
}
