//! The hash check of the replicas, the repair of a state that fails it, and the repair of a damaged log.
//!
//! This room may import `common`, `peers`, `apply`, `consensus`, `membership`, `storage` and `health`.

pub(super) mod digests;
mod log_repair;
pub(super) mod state_repair;

use raft::{Index, Recovered};

use self::digests::Digests;
use self::log_repair::LogRepair;
use self::state_repair::StateRepair;
use crate::member::common::environment::Environment;
use crate::{Batch, Now};

/// The parts of this room. Each part hides its own data.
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
