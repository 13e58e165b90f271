//! Eviction of log entries from memory.
//!
//! Invariant: **the memory of the log does not depend on how far another member is behind.** Each member evicts by
//! itself. `raft::fetch` has the rules that make this safe.

use raft::{Index, Input, Raft};

use crate::member::common::environment::Environment;
use crate::{Batch, Limits};

/// A short lag may keep this multiple of `Limits::log_memory_bytes` in memory, so that a busy ensemble reads no disk.
const LAG_FACTOR: usize = 8;
/// The upper bound of [`window_bytes`].
const WINDOW_BYTES_MAX: usize = 8 << 20;

/// The bytes of entries that may be in flight to one follower. They must fit its send queue, or each catch-up would
/// drop the connection.
pub(super) fn window_bytes(limits: &Limits) -> usize {
    (limits.peer_queue_bytes / 2).clamp(1, WINDOW_BYTES_MAX)
}

/// Evicts the entries that exceed the log's memory limit.
pub(super) fn trim_log_memory(environment: &mut Environment, raft: &mut Raft<Batch>, applied: Index) {
    let kept = usize::try_from(environment.options.limits.log_memory_bytes).unwrap_or(usize::MAX);
    let lagging = kept.saturating_mul(LAG_FACTOR).min(window_bytes(&environment.options.limits)).max(kept);
    if let Some(index) = raft.evictable(kept, lagging) {
        raft.step(Input::Evict(index));
        // If an unapplied entry was evicted, the next turn must start at once to fetch it.
        environment.needs_next_turn |= index > applied;
    }
}

/// Whether [`window_bytes`] of applied entries are not yet durable here, so that the leader must delay new requests.
///
/// Followers can commit without the leader's disk. If that disk is the slowest, unwritten entries would fill memory.
#[must_use]
pub(super) fn is_disk_behind(environment: &Environment, raft: &Raft<Batch>) -> bool {
    let most = window_bytes(&environment.options.limits);
    let unwritten = raft.entries_after(raft.durable_to()).take_while(|(index, _)| *index <= raft.applied());

    raft.held_weight() >= most && unwritten.map(|(_, entry)| entry.weight()).sum::<usize>() >= most
}
