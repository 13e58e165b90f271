//! Detection and repair of damaged replicas.
//!
//! Raft assumes that disks keep their entries, and that equal logs give equal states. Hardware faults and bugs break
//! both assumptions. The rule is that a member repairs itself only from a copy that is known to be correct.
//!
//! - [`digests`] compares hashes to find a state that differs from the majority's.
//! - [`state_repair`] replaces such a state with a snapshot, and replays the log on it.
//! - [`log_repair`] restores lost entries from other copies when there is no leader.
//!
//! The two repairs each open with an example.
//!
//! This module may import `common`, `peers`, `apply`, `consensus`, `membership`, `storage` and `health`.

pub(super) mod digests;
mod log_repair;
pub(super) mod state_repair;

use raft::{Index, Recovered};

use self::digests::Digests;
use self::log_repair::LogRepair;
use self::state_repair::StateRepair;
use crate::member::common::environment::Environment;
use crate::{Batch, Now};

/// The parts of this module. Each part hides its own data.
pub(super) struct Repair {
    pub(super) digests: Digests,
    pub(super) state: StateRepair,
    pub(super) log: LogRepair,
}

impl Repair {
    pub(super) fn new(recovered: &Recovered<Batch>) -> Repair {
        Repair { digests: Digests::default(), state: StateRepair::default(), log: LogRepair::new(recovered) }
    }

    /// Ends the repair of the state, and forgets the hashes of the replaced state.
    pub(super) fn state_replaced(&mut self, environment: &mut Environment, now: Now, taken_at: Index) {
        self.state.finish(environment, now, taken_at);
        self.digests = Digests::continued(&self.digests);
    }
}
