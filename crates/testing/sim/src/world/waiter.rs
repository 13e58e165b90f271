//! Pending requests of a process, each with the data that the check of its reply needs.

use node::NodeId;

use crate::registers::{Register, RequestId};

/// A request that waits for its reply.
pub(super) enum Waiter {
    /// A request that the leader decides.
    Request { client: usize, request: RequestId },
    /// A read barrier. `acknowledged_before` is the highest revision in any reply before the read began.
    Read { client: usize, request: RequestId, register: Register, acknowledged_before: u64 },
    /// An operator's command.
    Command(Command),
    /// A renewal of a lease, or a query of its remaining TTL if `renews` is false.
    Lease { client: usize, lease: i64, sent_at: u64, renews: bool },
}

impl Waiter {
    pub(super) fn is_request(&self) -> bool {
        matches!(self, Waiter::Request { .. })
    }
}

/// An operator's command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    /// Adds a voter or a permanent learner.
    Add(NodeId),
    /// Adds a member that reuses the ID of this removed member.
    AddAgain(NodeId),
    /// Promotes a learner to a voter.
    Promote(NodeId),
    /// Removes a member.
    Remove(NodeId),
    /// Transfers leadership.
    Lead,
}
