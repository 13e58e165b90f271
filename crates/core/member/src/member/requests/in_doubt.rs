//! Requests in doubt: forwarded to a member that has lost its leadership, while the connection to it stays open.
//!
//! A stalled leader can be deposed with unread requests in its sockets. It declines them when it resumes, so they can
//! safely go to the next leader. It sends no response for requests that are already in its log.
//!
//! Two *probes*, requests without an effect, separate these cases. The response to the first shows that the former
//! leader knows of its deposal. Writes travel in another lane of the transport, and may still be in transit. So the
//! second probe follows them in their lane, and its response comes after all of theirs.
//!
//! A request that has no response by then, or by its deadline, has an unknown outcome. It is never sent again.

use std::collections::BTreeMap;

use raft::NodeId;

/// The requests in doubt.
#[derive(Clone, Debug, Default)]
pub(super) struct InDoubt {
    /// The former leader.
    pub(super) of: Option<NodeId>,
    /// The deadline of each request by its number, in nanoseconds.
    pub(super) numbers: BTreeMap<u64, u64>,
    /// The number of the pending probe, and whether it is the second one.
    pub(super) probe: Option<(u64, bool)>,
}

impl InDoubt {
    pub(super) fn contains(&self, number: u64) -> bool {
        self.numbers.contains_key(&number)
    }

    /// Removes a request that has got a response, or has failed.
    pub(super) fn remove(&mut self, number: u64) {
        self.numbers.remove(&number);
    }
}
