//! Incremental application of large deltas: a bounded part at a time, on a copy of the state that stays invisible until it is
//! complete. The caller does other work between the steps. It decides nothing.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::apply::Applying;
use crate::branch::Branch;
use crate::delta::Malformed;
use crate::state::State;

/// A state on its way to what some deltas make of it.
pub struct IncrementalApply {
    state: State,
    /// Those that are not through, in order.
    deltas: VecDeque<Bytes>,
    /// How far the first of them is, if it was begun.
    applying: Option<Applying>,
    /// One of the deltas, which was begun earlier.
    branch: Option<Branch>,
}

impl IncrementalApply {
    /// Applies these deltas, in order, to a copy of a state.
    pub fn new(state: &State, deltas: impl IntoIterator<Item = Bytes>) -> IncrementalApply {
        IncrementalApply { state: state.clone(), deltas: deltas.into_iter().collect(), applying: None, branch: None }
    }

    /// Spares the work that a branch has done on one of the deltas. If the branch does not fit, the delta is applied as usual.
    pub fn go_on_from(&mut self, branch: Branch) {
        self.branch = Some(branch);
    }

    /// Goes on with so many changes. Says whether all deltas are through.
    ///
    /// # Errors
    /// One of them is not a delta for this state. Then there is no way to go on.
    pub fn go_on(&mut self, most: u64) -> Result<bool, Malformed> {
        let mut left = most;
        while let Some(delta) = self.deltas.front() {
            if let Some(mut branch) = self.branch.take_if(|branch| branch.delta() == delta) {
                if !branch.go_on(left) {
                    self.branch = Some(branch);
                    return Ok(false);
                }
                if branch.merge(&mut self.state).is_ok() {
                    self.deltas.pop_front();
                    continue;
                }
            }
            let mut applying = match self.applying.take() {
                Some(applying) => applying,
                None => Applying::begin(&mut self.state, delta)?,
            };
            let Some(still_left) = applying.go_on(&mut self.state, delta, left) else {
                self.applying = Some(applying);
                return Ok(false);
            };
            left = still_left;
            self.deltas.pop_front();
        }
        Ok(true)
    }

    /// The state as it is by now, to damage it on purpose.
    #[cfg(debug_assertions)]
    pub fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    /// The state after all deltas.
    ///
    /// # Panics
    /// If they are not through.
    pub fn finish(self) -> State {
        assert!(self.deltas.is_empty(), "a state is shown only once it is whole");
        self.state
    }
}
