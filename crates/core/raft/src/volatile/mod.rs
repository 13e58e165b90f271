//! State that a restart discards: the role, the progress of peers, pending requests and the outbox.
//!
//! This folder does not depend on `raft`, and never changes `storage`.

pub(crate) mod fetches;
pub(crate) mod outbox;
pub(crate) mod progress;
pub(crate) mod proposals;
pub(crate) mod read_queue;
pub(crate) mod roles;
