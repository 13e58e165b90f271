//! The identity of a member in consensus.

use std::fmt::{self, Display, Formatter};

/// The Raft ID of a member. It is never reused: a member that lost its disk rejoins with a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeId(pub u64);

impl Display for NodeId {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}
