//! Waits whose query must not fail.

use std::fmt::Debug;
use std::time::Duration;

use test_kit::Wait;

/// The pause is fixed, because some of these waits are measured.
const PAUSE: Duration = Duration::from_millis(20);

/// Repeats a query until `wanted` accepts its result, and returns that. An error of the query ends the wait.
pub(crate) fn poll<T: Debug>(
    event: &str,
    query: impl FnMut() -> anyhow::Result<T>,
    wanted: impl Fn(&T) -> bool,
) -> anyhow::Result<T> {
    Wait::new(event).interval(PAUSE).poll(query, wanted)
}
