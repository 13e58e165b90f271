//! The leader's working state, and the deltas that its next log entry will hold.
//!
//! The working state includes uncommitted changes: [the module's head](super) explains why. A rollback needs no undo log.
//! It returns to an earlier copy of the state, and applies the accepted deltas again.

use bytes::Bytes;
use state::State;

use super::report::Tally;
use crate::{Batch, Limits, ProtocolId};

/// The state on which the leader decides.
///
/// Invariant: between two decisions, `state` is the committed state plus every entry of the log plus `deltas`.
pub(super) struct WorkingState {
    state: State,
    /// The changes since the last entry was proposed.
    deltas: Vec<Bytes>,
    bytes: usize,
    /// Whether the next entry admits no further decision.
    is_closed: bool,
    /// Bytes of each protocol in `deltas`.
    uncommitted: Tally,
    /// A state for rollbacks, and the number of deltas that it includes.
    savepoint: Option<(State, usize)>,
}

impl WorkingState {
    pub(super) fn new(state: State) -> WorkingState {
        WorkingState {
            state,
            deltas: Vec::new(),
            bytes: 0,
            is_closed: false,
            uncommitted: Tally::default(),
            savepoint: None,
        }
    }

    pub(super) fn state(&self) -> &State {
        &self.state
    }

    pub(super) fn uncommitted(&self) -> &Tally {
        &self.uncommitted
    }

    /// The state, for a transaction. The caller must push the transaction's delta, or roll the transaction back.
    pub(super) fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    /// Whether every delta is in an entry.
    pub(super) fn is_sealed(&self) -> bool {
        self.deltas.is_empty()
    }

    pub(super) fn delta_count(&self) -> usize {
        self.deltas.len()
    }

    /// Whether another decision fits into the next entry.
    pub(super) fn takes_more(&self, limits: &Limits) -> bool {
        !self.is_closed && self.bytes < limits.entry_bytes
    }

    /// Adds the delta of a finished transaction to the next entry.
    pub(super) fn push(&mut self, delta: Bytes) {
        self.bytes += delta.len();
        self.deltas.push(delta);
    }

    /// Charges bytes of the next entry to a protocol.
    pub(super) fn count(&mut self, protocol: ProtocolId, bytes: usize) {
        self.uncommitted.add(protocol, bytes);
    }

    /// Admits no further decision to the next entry.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    /// Sets the savepoint to the current working state.
    pub(super) fn save(&mut self) {
        self.savepoint = Some((self.state.clone(), self.deltas.len()));
    }

    pub(super) fn drop_savepoint(&mut self) {
        self.savepoint = None;
    }

    /// Rolls back the last transaction: returns to the savepoint or to `last_entry`, and applies the later deltas
    /// again.
    pub(super) fn undo(&mut self, last_entry: &State) {
        let (state, has) = self.savepoint.as_ref().map_or((last_entry, 0), |(state, has)| (state, *has));
        self.state = state.clone();
        for earlier in &self.deltas[has..] {
            self.state.apply(earlier).expect("a delta applies to the state on which it was decided");
        }
        // The savepoint spares the next rollback from applying these deltas again.
        self.save();
    }

    /// Rolls back to a copy of the state that was taken after the last delta was pushed.
    pub(super) fn roll_back_to(&mut self, before: State) {
        self.state = before;
    }

    /// Turns the deltas into the body of an entry.
    pub(super) fn seal(&mut self) -> Batch {
        assert!(!self.is_sealed(), "an entry has at least one delta");
        let batch = Batch::seal(&self.deltas);
        self.deltas.clear();
        batch
    }

    /// Starts the next entry. Returns the state after the sealed entry, and that entry's bytes by protocol.
    pub(super) fn proposed(&mut self) -> (State, Tally) {
        assert!(self.is_sealed(), "nothing is decided between sealing and proposing an entry");
        self.bytes = 0;
        self.is_closed = false;
        self.savepoint = None;
        (self.state.clone(), std::mem::take(&mut self.uncommitted))
    }

    /// The state and its savepoint, for fault injection.
    #[cfg(debug_assertions)]
    pub(super) fn states_mut(&mut self) -> impl Iterator<Item = &mut State> {
        std::iter::once(&mut self.state).chain(self.savepoint.as_mut().map(|(state, _)| state))
    }
}
