//! The time for which this member's log has been waiting for its disk.

use raft::{Input, Ticket};

use super::timeouts::{contact_timeout, long_stall_timeout};
use crate::Now;
use crate::clock::{Awake, Duration};
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;

/// The log's unfinished writes.
#[derive(Default)]
pub(super) struct DiskWait {
    /// The time since which the log has work and has finished no write.
    writing_since: Option<Awake>,
    /// The newest write that was passed to the log.
    newest_write: Ticket,
    /// The earliest time for the next attempt to hand over.
    hand_over_at: Awake,
}

impl DiskWait {
    /// Records that a write was passed to the log.
    pub(super) fn note_write(&mut self, environment: &Environment, ticket: Ticket) {
        self.newest_write = ticket;
        self.writing_since.get_or_insert(environment.clock.awake());
    }

    /// Records that a write is durable. Without a leader, a slow write extends the election timeout.
    pub(super) fn note_written(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        now: Now,
        ticket: Ticket,
    ) {
        // An election needs the disks of a quorum. If its timeout is shorter than their writes, it never ends.
        if consensus.soft_state().leader.is_none()
            && self.disk_wait(environment) >= environment.options.timeouts().election_min
        {
            consensus.check_stall(environment, now, self.disk_wait(environment), environment.options.id);
        }
        self.writing_since = (ticket < self.newest_write).then_some(environment.clock.awake());
    }

    /// Hands the leadership over if this leader's disk has stalled.
    ///
    /// The followers commit without this disk, so a short stall delays no client. That ends when so many entries wait
    /// for the disk that the leader holds requests back.
    pub(super) fn check_leaders_disk(&mut self, environment: &Environment, consensus: &mut Consensus) {
        let awake = environment.clock.awake();
        let delays_clients =
            self.disk_wait(environment) >= contact_timeout(environment) && consensus.is_disk_behind(environment);

        if awake >= self.hand_over_at && (delays_clients || self.is_stalled(environment, consensus)) {
            self.hand_over_at = awake + environment.options.timeouts().election_min;
            consensus.step(Input::DiskStalled);
        }
    }

    /// The time for which the log has had work and has finished no write.
    pub(super) fn disk_wait(&self, environment: &Environment) -> Duration {
        self.writing_since.map_or(Duration::ZERO, |since| environment.clock.awake() - since)
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing_since.is_some()
    }

    /// Whether the log has finished no write for the long stall timeout.
    pub(super) fn is_stalled(&self, environment: &Environment, consensus: &Consensus) -> bool {
        self.disk_wait(environment) >= long_stall_timeout(environment, consensus)
    }
}
