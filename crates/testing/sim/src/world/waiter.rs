//! Pending requests of a process, each with the data that the check of its reply needs.

use node::NodeId;

use crate::registers::{Register, RequestId};

/// Who waits for an answer, and for what.
pub(super) enum Waiter {
    /// A request to be decided.
    Request { client: usize, request: RequestId },
    /// A barrier, to read then.
    Read { client: usize, request: RequestId, register: Register, acknowledged_before: u64 },
    /// An operator's order.
    Order(Order),
    /// A lease to be kept or looked at.
    Lease { client: usize, lease: i64, asked: u64, kept: bool },
}

impl Waiter {
    pub(super) fn is_request(&self) -> bool {
        matches!(self, Waiter::Request { .. })
    }
}

/// What an operator ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// A new member, or a learner that stays one.
    Add(NodeId),
    /// A new member with the id of this one, which was removed.
    AddAgain(NodeId),
    /// A learner is to vote.
    Promote(NodeId),
    /// A member is to go.
    Remove(NodeId),
    /// Another leader.
    Lead,
}
