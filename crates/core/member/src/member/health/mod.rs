//! Detection of stalled links and disks, and of members that should not lead.
//!
//! This module may import `common`, `peers`, `consensus` and `storage`.

mod disk_wait;
pub(super) mod fitness;
mod follower;
pub(super) mod hearing;
mod leader;
pub(super) mod progress;
mod timeouts;
