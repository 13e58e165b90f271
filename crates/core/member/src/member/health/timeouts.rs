//! The timeouts after which a link or a disk counts as stalled, in nanoseconds.

use raft::NodeId;

use crate::clock::MILLISECOND;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;

/// From this version of the peer protocol on, members understand `PeerMessage::Progress` and `PeerMessage::BulkPing`.
const PROGRESS_VERSION: u16 = 9;
pub(super) const SECOND: u64 = 1_000 * MILLISECOND;
/// The contact timeout is `timing.election_max`, but no shorter than this: TCP takes 200 ms to repeat one lost packet.
const CONTACT_TIMEOUT_MIN: u64 = 600 * MILLISECOND;
/// Replication has stalled after this multiple of the contact timeout without progress.
const STALL_TIMEOUTS: u64 = 3;
/// A busy machine can cause a shorter stall, so that is no finding.
pub(super) const LONG_STALL: u64 = 5 * SECOND;

pub(super) fn allowance(environment: &Environment, consensus: &Consensus) -> u64 {
    consensus.allowance_milliseconds(environment) * MILLISECOND
}

pub(super) fn contact_timeout(environment: &Environment) -> u64 {
    environment.options.pacing().election_max.max(CONTACT_TIMEOUT_MIN)
}

pub(super) fn stall_timeout(environment: &Environment, consensus: &Consensus) -> u64 {
    contact_timeout(environment) * STALL_TIMEOUTS + allowance(environment, consensus)
}

pub(super) fn long_stall_timeout(environment: &Environment, consensus: &Consensus) -> u64 {
    stall_timeout(environment, consensus).max(LONG_STALL)
}

pub(super) fn exchanges_progress(environment: &Environment, connections: &Connections, peer: NodeId) -> bool {
    let theirs = connections.of(peer).map_or(0, |release| release.newest);
    theirs.min(environment.options.peer_version) >= PROGRESS_VERSION
}
