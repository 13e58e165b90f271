//! The timeouts after which a link or a disk counts as stalled.

use crate::clock::Duration;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
/// The shortest contact timeout. TCP takes 200 ms to retransmit one lost packet.
const CONTACT_TIMEOUT_MIN: Duration = Duration::from_millis(600);
/// Replication has stalled after this multiple of the contact timeout without progress.
const STALL_TIMEOUTS: u64 = 3;
/// The shortest stall that the status reports. A busy machine can cause shorter ones.
pub(super) const LONG_STALL: Duration = Duration::from_secs(5);

/// The time that recent process stalls add to timeouts.
pub(super) fn allowance(environment: &Environment, consensus: &Consensus) -> Duration {
    Duration::from_millis(consensus.allowance_milliseconds(environment))
}

/// The silence after which a link counts as interrupted. It is shorter than an election timeout, because such a
/// silence alone changes nothing.
pub(super) fn contact_timeout(environment: &Environment) -> Duration {
    (environment.options.timeouts().election_min / 3 * 2).max(CONTACT_TIMEOUT_MIN)
}

/// The silence of the leader after which a member shows its clients no leader.
pub(super) fn leader_timeout(environment: &Environment) -> Duration {
    environment.options.timeouts().election_max.max(CONTACT_TIMEOUT_MIN)
}

/// The time without progress after which a leader may step down, or a follower stops serving.
pub(super) fn stall_timeout(environment: &Environment, consensus: &Consensus) -> Duration {
    contact_timeout(environment) * STALL_TIMEOUTS + allowance(environment, consensus)
}

/// The time without progress after which the status reports a stall.
pub(super) fn long_stall_timeout(environment: &Environment, consensus: &Consensus) -> Duration {
    stall_timeout(environment, consensus).max(LONG_STALL)
}
