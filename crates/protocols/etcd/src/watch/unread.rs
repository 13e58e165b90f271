//! Ends the connection of a watch stream whose unread events keep old rows alive while memory is short.
//!
//! The client connects again, and reads on from the history. A stream that waits for its client is not polled, so a task watches it.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::serve::call::Client;

/// Events up to this size cost about as much as their stream.
const EXEMPT_BYTES: usize = 16 * 1024;

/// A client that reads its events within this time is no slow reader.
const GRACE: Duration = Duration::from_millis(250);

/// The deadline of the events that wait in one stream.
pub(super) struct UnreadEvents {
    client: Arc<Client>,
    /// The task ends when this is dropped.
    task: Option<JoinSet<()>>,
}

impl UnreadEvents {
    pub(super) fn new(client: Arc<Client>) -> UnreadEvents {
        UnreadEvents { client, task: None }
    }

    /// Starts the deadline, unless it runs or the member has ample memory. `bytes` gives the size of the events.
    pub(super) fn start(&mut self, bytes: impl FnOnce() -> usize) {
        if self.task.is_none() && self.client.handle.limits().is_memory_tight() && bytes() > EXEMPT_BYTES {
            self.task.insert(JoinSet::new()).spawn(close_when_evicted(Arc::clone(&self.client)));
        }
    }

    /// All events are sent.
    pub(super) fn end(&mut self) {
        self.task = None;
    }
}

async fn close_when_evicted(client: Arc<Client>) {
    let eviction = client.handle.slow_reader();
    sleep(GRACE).await;
    eviction.await;
    tracing::info!(client = %client.address, "connection closed: memory is short, and has no room for its unread events");
    client.account.close();
}
