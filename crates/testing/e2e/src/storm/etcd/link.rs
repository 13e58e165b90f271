//! A connection of a client that knows all members and moves on to the next when one is lost.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use tonic::transport::Channel;

use crate::WAIT_TIMEOUT;

/// The addresses of all members.
pub(super) type Members = Arc<[String]>;

/// A pause before the next member is tried.
const PAUSE: Duration = Duration::from_millis(20);

/// One client's way to the ensemble.
#[derive(Clone)]
pub(super) struct Link {
    members: Members,
    at: usize,
}

impl Link {
    /// A client that begins at this member.
    pub(super) fn new(members: &Members, at: usize) -> Link {
        Link { members: members.clone(), at: at % members.len() }
    }

    /// Connects to the present member, or the next that can be reached.
    ///
    /// # Errors
    /// None can be reached for a long time.
    pub(super) async fn connected(&mut self) -> anyhow::Result<Channel> {
        let begin = Instant::now();
        loop {
            let address = format!("http://{}", self.members[self.at]);
            let endpoint = Channel::from_shared(address)?.tcp_nodelay(true).connect_timeout(WAIT_TIMEOUT);
            match endpoint.connect().await {
                Ok(channel) => return Ok(channel),
                Err(error) if begin.elapsed() > WAIT_TIMEOUT => bail!("no member can be reached: {error}"),
                Err(_) => self.move_on().await,
            }
        }
    }

    /// The present member is lost.
    pub(super) async fn move_on(&mut self) {
        self.at = (self.at + 1) % self.members.len();
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits for tasks that must not fail.
pub(super) async fn all<T>(tasks: Vec<tokio::task::JoinHandle<anyhow::Result<T>>>) -> anyhow::Result<Vec<T>> {
    let mut outcomes = Vec::with_capacity(tasks.len());
    for task in tasks {
        outcomes.push(task.await.context("a client panicked")??);
    }
    Ok(outcomes)
}
