//! Requests in doubt: forwarded to a member that has lost its leadership, while the connection to it stays open.
//!
//! A leader that stood still is deposed with requests in its sockets that it never read. It declines them when it runs again:
//! they were definitely not applied, and the next leader is asked. What it had put into its log already it cannot tell of, and
//! says nothing. So a *probe* follows: once it is answered the former leader knows that it was deposed. The questions may still be
//! on their way, for they travel in another lane. So a second probe is sent behind them in that one, and its answer comes behind
//! those to all of them. What is without an answer then, or after a bounded time, has an unknown outcome and is never asked again.

use std::collections::BTreeMap;

use raft::NodeId;

/// The questions in doubt.
#[derive(Clone, Debug, Default)]
pub(super) struct InDoubt {
    /// The former leader.
    pub(super) of: Option<NodeId>,
    /// When each question is given up, in nanoseconds.
    pub(super) numbers: BTreeMap<u64, u64>,
    /// The newest probe, and whether another one was answered.
    pub(super) probe: Option<(u64, bool)>,
}

impl InDoubt {
    pub(super) fn contains(&self, number: u64) -> bool {
        self.numbers.contains_key(&number)
    }

    /// The question is decided, declined or given up.
    pub(super) fn remove(&mut self, number: u64) {
        self.numbers.remove(&number);
    }
}
