//! Access to the private state of a member, for the test cluster.

use crate::interface::events::Cause;
use crate::raft::Raft;
use crate::storage::state::Storage;
use crate::types::basic::{Payload, Ticket};
use crate::types::node_id::NodeId;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// The ID of this member.
    pub(crate) fn id(&self) -> NodeId {
        self.config.id
    }

    /// The state that the test cluster compares with the disks.
    pub(crate) fn storage(&self) -> &Storage<P> {
        &self.storage
    }

    /// The current role with its state.
    pub(crate) fn role_state(&self) -> &RoleState {
        &self.role_state
    }

    /// Resets the data that affect no decision, so that equivalent members compare equal. `done` is the number of the
    /// newest finished write.
    pub(crate) fn forget_history(&mut self, done: Ticket) {
        self.storage.renumber(done);
        self.soft_state.cause = Cause::Started;
    }
}
