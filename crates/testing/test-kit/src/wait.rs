//! Waits for events that a test can only poll. The timeout says when a wait has failed: no test may depend on its length.

use std::fmt::{Debug, Display};
use std::time::{Duration, Instant};

/// How long anything may take before a test gives up. No test waits that long when all is well.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// The pause after a check is a tenth of the time waited so far, within these bounds. So a long wait leaves the cores to others.
const SHORTEST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// The result of one check: `bool`, `Option` or `Result`. `false`, `None` and `Err` mean "not yet".
pub trait Outcome {
    /// What the wait returns.
    type Value;

    /// The value, or what the check saw instead.
    fn into_result(self) -> Result<Self::Value, Option<String>>;
}

impl Outcome for bool {
    type Value = ();

    fn into_result(self) -> Result<(), Option<String>> {
        self.then_some(()).ok_or(None)
    }
}

impl<T> Outcome for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, Option<String>> {
        self.ok_or(None)
    }
}

impl<T, E: Display> Outcome for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, Option<String>> {
        self.map_err(|error| Some(format!("{error:#}")))
    }
}

/// Repeats `check` until it succeeds, and blocks the thread meanwhile.
///
/// # Panics
/// After [`WAIT_TIMEOUT`], with the event and the last error.
#[track_caller]
pub fn wait_until<O: Outcome>(event: &str, check: impl FnMut() -> O) -> O::Value {
    match Wait::new(event).until(check) {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

/// [`wait_until`] for asynchronous tests.
pub async fn eventually<O: Outcome>(event: &str, check: impl AsyncFnMut() -> O) -> O::Value {
    Wait::new(event).eventually(check).await.unwrap_or_else(|error| panic!("{error}"))
}

/// A wait that returns its timeout as an error.
#[must_use]
pub struct Wait<'a> {
    event: &'a str,
    begin: Instant,
    timeout: Duration,
    interval: Option<Duration>,
}

impl<'a> Wait<'a> {
    /// Starts to wait for this event, for at most [`WAIT_TIMEOUT`].
    pub fn new(event: &'a str) -> Wait<'a> {
        Wait { event, begin: Instant::now(), timeout: WAIT_TIMEOUT, interval: None }
    }

    /// Sets another timeout.
    pub fn timeout(self, timeout: Duration) -> Wait<'a> {
        Wait { timeout, ..self }
    }

    /// Fixes the pause between two checks: for a costly check, or where the wait is measured.
    pub fn interval(self, interval: Duration) -> Wait<'a> {
        Wait { interval: Some(interval), ..self }
    }

    /// Repeats `check` until it succeeds, and blocks the thread meanwhile.
    pub fn until<O: Outcome>(self, mut check: impl FnMut() -> O) -> anyhow::Result<O::Value> {
        loop {
            match check().into_result() {
                Ok(value) => return Ok(value),
                Err(seen) => std::thread::sleep(self.pause(seen)?),
            }
        }
    }

    /// Repeats `query` until `wanted` accepts its result, and returns that. An error of the query ends the wait.
    pub fn poll<T: Debug>(
        self,
        mut query: impl FnMut() -> anyhow::Result<T>,
        wanted: impl Fn(&T) -> bool,
    ) -> anyhow::Result<T> {
        self.until(|| match query() {
            Ok(last) if !wanted(&last) => Err(format!("{last:?}")),
            result => Ok(result),
        })?
    }

    /// Repeats `check` until it succeeds. A check that hangs for the whole timeout fails the wait too.
    pub async fn eventually<O: Outcome>(self, mut check: impl AsyncFnMut() -> O) -> anyhow::Result<O::Value> {
        loop {
            let checked = tokio::time::timeout(self.timeout, check());
            let pause = match checked.await.map_or_else(|_| Err(Some("it hangs".to_owned())), O::into_result) {
                Ok(value) => return Ok(value),
                Err(seen) => self.pause(seen)?,
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// The time until the next check, or the error of the timeout.
    fn pause(&self, seen: Option<String>) -> anyhow::Result<Duration> {
        let waited = self.begin.elapsed();
        if waited >= self.timeout {
            let seen = seen.map(|seen| format!(". Last check: {seen}")).unwrap_or_default();
            anyhow::bail!("timed out after {:?} waiting for: {}{seen}", self.timeout, self.event);
        }
        Ok(self.interval.unwrap_or((waited / 10).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Wait, eventually, wait_until};

    #[tokio::test]
    async fn a_wait_returns_the_first_success() {
        let mut numbers = 1..;
        assert_eq!(wait_until("three", || numbers.next().filter(|number| number % 3 == 0)), 3);
        eventually("five", async || numbers.next() == Some(5)).await;
        assert_eq!(numbers.next(), Some(6));
    }

    #[tokio::test]
    async fn a_check_that_hangs_times_out() {
        let waited = Wait::new("a reply").timeout(Duration::ZERO).eventually(std::future::pending::<bool>).await;
        assert!(waited.unwrap_err().to_string().ends_with("a reply. Last check: it hangs"));
    }

    #[test]
    fn a_failed_query_is_not_repeated() {
        let mut results = [Ok(1), Err(anyhow::anyhow!("refused")), Ok(2)].into_iter();
        let polled = Wait::new("two").poll(|| results.next().unwrap(), |number| *number == 2);
        assert_eq!(polled.unwrap_err().to_string(), "refused");
    }

    #[test]
    fn a_timeout_names_the_event_and_the_last_error() {
        let error = Wait::new("a leader").timeout(Duration::ZERO).until(|| Err::<(), _>("no quorum")).unwrap_err();
        assert_eq!(error.to_string(), "timed out after 0ns waiting for: a leader. Last check: no quorum");
    }
}
