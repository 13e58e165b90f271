//! Lease time: the leader's deadlines, their checkpoints in the log, and the ages that a new leader inherits.
//!
//! This room may import `common`.

pub(super) mod ages;
pub(super) mod checkpoints;
pub(super) mod deadlines;
