//! Single flight for the summaries of one protocol: concurrent requests share one call, and none waits beyond its deadline. So a
//! protocol that hangs holds one thread, and does not stop `/metrics`. The result of a slow call is used again.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use frontend::view::Summary;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The summary before stands in for a call that runs no longer than this.
const STAND_IN_TIMEOUT: Duration = Duration::from_secs(30);
/// The result of a faster call is not used again.
const SLOW_CALL: Duration = Duration::from_millis(100);
const REUSE_MAX: Duration = Duration::from_secs(30);

/// The time for which the result of a call is used again. So the summaries of a large state take about 5 % of a core, at any
/// rate of requests.
fn reuse_time(took: Duration) -> Duration {
    if took < SLOW_CALL { Duration::ZERO } else { took.saturating_mul(20).min(REUSE_MAX) }
}

/// The calls of one protocol.
pub(crate) struct Summaries {
    newest: Mutex<Option<PendingSummary>>,
    reuse_time: fn(Duration) -> Duration,
}

impl Default for Summaries {
    fn default() -> Summaries {
        Summaries { newest: Mutex::new(None), reuse_time }
    }
}

/// The result of a call.
struct Finished {
    summary: Summary,
    took: Duration,
    reused_until: Instant,
}

/// One call of [`frontend::ProtocolView::summary`].
#[derive(Clone)]
pub(crate) struct PendingSummary {
    started: Instant,
    /// It closes without a value if the call panics.
    result: watch::Receiver<Option<Finished>>,
    previous: Option<Summary>,
}

impl Summaries {
    /// The call that is running or still fresh, or a new one on a blocking thread of `runtime`.
    pub(crate) fn request(&self, runtime: &Handle, call: impl FnOnce() -> Summary + Send + 'static) -> PendingSummary {
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(shared) = newest.as_ref().filter(|newest| newest.is_shared()) {
            return shared.clone();
        }
        let took_before = newest.as_ref().map_or(Duration::ZERO, PendingSummary::took);
        let previous = newest.take().and_then(|ended| summary_of(ended.result.borrow().as_ref()));
        let (sender, result) = watch::channel(None);
        let reuse_time = self.reuse_time;
        runtime.spawn_blocking(move || {
            let began = Instant::now();
            let summary = call();
            let took = began.elapsed();
            // One slow call may be a stall of the machine, and says nothing about the size of the state.
            let reused_until = Instant::now() + reuse_time(took.min(took_before));
            sender.send_replace(Some(Finished { summary, took, reused_until }));
        });
        newest.insert(PendingSummary { started: Instant::now(), result, previous }).clone()
    }
}

fn summary_of(result: Option<&Finished>) -> Option<Summary> {
    result.map(|finished| finished.summary.clone())
}

impl PendingSummary {
    /// Zero if the call has no result.
    fn took(&self) -> Duration {
        self.result.borrow().as_ref().map_or(Duration::ZERO, |finished| finished.took)
    }

    fn is_shared(&self) -> bool {
        let is_running = self.result.has_changed().is_ok();
        self.result.borrow().as_ref().map_or(is_running, |finished| Instant::now() < finished.reused_until)
    }

    /// The result, or the one before if the call is slow. `None`: it has panicked, or it hangs.
    pub(crate) async fn until(mut self, deadline: Instant) -> Option<Summary> {
        match timeout_at(deadline, self.result.wait_for(Option::is_some)).await {
            Ok(result) => result.ok().and_then(|finished| summary_of(finished.as_ref())),
            Err(_) if self.started.elapsed() < STAND_IN_TIMEOUT => self.previous,
            Err(_) => None,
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
        let summaries = Summaries { reuse_time: |_| Duration::ZERO, ..Summaries::default() };
        let runtime = Handle::current();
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

    #[tokio::test]
    async fn a_result_is_used_again_only_after_two_slow_calls() {
        let times = [99, 400, 60_000].map(|milliseconds| reuse_time(Duration::from_millis(milliseconds)));
        assert_eq!(times, [Duration::ZERO, Duration::from_secs(8), REUSE_MAX]);

        let summaries = Summaries {
            reuse_time: |took| if took.is_zero() { Duration::ZERO } else { Duration::from_secs(86_400) },
            ..Summaries::default()
        };
        let runtime = Handle::current();
        let never = Instant::now() + Duration::from_secs(86_400);
        for (number, shown) in [(1, 1), (2, 2), (3, 2)] {
            let slow = move || {
                std::thread::sleep(Duration::from_millis(1));
                numbered(number)
            };
            assert_eq!(summaries.request(&runtime, slow).until(never).await, Some(numbered(shown)));
        }
    }
}
