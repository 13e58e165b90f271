//! Plain values: IDs, entries, memberships and messages. This folder imports no other one.

pub(crate) mod basic;
pub(crate) mod entries;
pub(crate) mod membership;
pub(crate) mod message;
pub(crate) mod node_id;
pub(crate) mod quorum;
pub(crate) mod spans;
