//! The term and vote, the log, and their durability. All changes go through [`state::Storage`].
//!
//! This folder does not depend on roles or peers.

pub(crate) mod disk;
pub(crate) mod durable;
pub(crate) mod evicted;
pub(crate) mod log;
mod runs;
pub(crate) mod state;
