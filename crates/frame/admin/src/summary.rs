//! Single flight for the summaries of one protocol: concurrent requests share one call, and none waits beyond its deadline. So a
//! protocol that hangs holds one thread, and does not stop `/metrics`. Knows no HTTP.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use frontend::view::Summary;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The summary before stands in for a call that runs no longer than this.
const STAND_IN_TIMEOUT: Duration = Duration::from_secs(30);

/// The newest call.
#[derive(Default)]
pub(crate) struct Summaries(Mutex<Option<PendingSummary>>);

/// One call of [`frontend::ProtocolView::summary`].
#[derive(Clone)]
pub(crate) struct PendingSummary {
    started: Instant,
    /// It closes without a value if the call panics.
    result: watch::Receiver<Option<Summary>>,
    previous: Option<Summary>,
}

impl Summaries {
    /// The call that is running, or a new one on a blocking thread of `runtime`.
    pub(crate) fn request(&self, runtime: &Handle, call: impl FnOnce() -> Summary + Send + 'static) -> PendingSummary {
        let mut newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(running) = newest.as_ref().filter(|newest| newest.is_running()) {
            return running.clone();
        }
        let previous = newest.take().and_then(|ended| ended.result.borrow().clone());
        let (sender, result) = watch::channel(None);
        runtime.spawn_blocking(move || sender.send_replace(Some(call())));
        newest.insert(PendingSummary { started: Instant::now(), result, previous }).clone()
    }
}

impl PendingSummary {
    fn is_running(&self) -> bool {
        self.result.has_changed().is_ok() && self.result.borrow().is_none()
    }

    /// The result, or the one before if the call is slow. `None`: it has panicked, or it hangs.
    pub(crate) async fn until(mut self, deadline: Instant) -> Option<Summary> {
        match timeout_at(deadline, self.result.wait_for(Option::is_some)).await {
            Ok(result) => result.ok().and_then(|summary| summary.clone()),
            Err(_) => self.previous.filter(|_| self.started.elapsed() < STAND_IN_TIMEOUT),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    fn numbered(number: u64) -> Summary {
        Summary::default().figure("number", number)
    }

    #[tokio::test]
    async fn a_call_that_hangs_is_shared_and_the_last_result_stands_in_for_a_while() {
        let (summaries, runtime) = (Summaries::default(), Handle::current());
        let never = Instant::now() + Duration::from_secs(86_400);
        assert_eq!(summaries.request(&runtime, || numbered(1)).until(never).await, Some(numbered(1)));

        let (release, released) = mpsc::channel();
        let slow = summaries.request(&runtime, move || numbered(released.recv().unwrap()));
        let joined = summaries.request(&runtime, || numbered(3));
        let begun_at = |started| PendingSummary { started, ..slow.clone() }.until(Instant::now());
        assert_eq!(begun_at(never).await, Some(numbered(1)));
        assert_eq!(begun_at(Instant::now() - STAND_IN_TIMEOUT).await, None);
        release.send(2).unwrap();
        assert_eq!(joined.until(never).await, Some(numbered(2)));

        assert_eq!(summaries.request(&runtime, || panic!("a protocol's bug")).until(never).await, None);
        assert_eq!(summaries.request(&runtime, || numbered(4)).until(never).await, Some(numbered(4)));
    }
}
