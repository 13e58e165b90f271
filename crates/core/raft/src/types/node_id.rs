//! The identity of a member in consensus.

use std::fmt::{self, Display, Formatter};

/// A member of an ensemble. Never reused: a member that lost its disk comes back under a new number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeId(pub u64);

impl Display for NodeId {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}
