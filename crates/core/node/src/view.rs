//! The published state that the protocols' servers read.

use std::ops::Deref;
use std::sync::Arc;

use member::Members;
use state::State;

/// The committed state at one moment, shared by all readers. Reading it takes no lock.
pub struct View {
    /// The tables.
    pub state: State,
    /// The last entry applied to them.
    pub index: u64,
    /// This member's Raft term when it published the view.
    pub term: u64,
    /// The membership as of `index`.
    pub members: Arc<Members>,
}

impl Deref for View {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}
