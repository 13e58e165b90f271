//! The lock port on members in one process, with clients on sockets.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client;
mod commands;
mod connection;
mod guards;
mod member;
mod messages;
mod operations;
mod scripts;
mod transactions;

use std::time::Duration;

/// How long anything may take before the test fails.
const TEST_TIMEOUT: Duration = Duration::from_secs(180);

async fn within<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(TEST_TIMEOUT, work).await.expect("the event comes within the timeout of a test")
}

/// Waits for something that has no event.
async fn eventually(mut check: impl AsyncFnMut() -> bool) {
    within(async {
        while !check().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}
