//! Incremental application of large deltas: a bounded part at a time, on a copy of the state. The copy stays invisible
//! until it is complete. The caller does other work between the steps.
//!
//! A *delta* is the encoded row changes of one transaction. A [`Branch`] is another copy of the state, on which one
//! large delta was started ahead of its commit.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::apply::Applying;
use crate::branch::Branch;
use crate::delta::Malformed;
use crate::state::State;

/// A copy of a state to which deltas are applied in steps.
pub struct IncrementalApply {
    state: State,
    /// The unfinished deltas, in order.
    deltas: VecDeque<Bytes>,
    /// The progress of the first delta, once it has started.
    applying: Option<Applying>,
    /// A branch that has already started on one of the deltas.
    branch: Option<Branch>,
}

impl IncrementalApply {
    /// Clones `state` and queues the deltas. [`IncrementalApply::go_on`] applies them in order.
    pub fn new(state: &State, deltas: impl IntoIterator<Item = Bytes>) -> IncrementalApply {
        IncrementalApply { state: state.clone(), deltas: deltas.into_iter().collect(), applying: None, branch: None }
    }

    /// Reuses the work of a branch on one of the deltas. If the branch cannot be merged, the delta is applied as usual.
    pub fn go_on_from(&mut self, branch: Branch) {
        self.branch = Some(branch);
    }

    /// Applies about `most` further changes. Returns whether all deltas are applied.
    ///
    /// # Errors
    /// A delta is malformed, or does not fit the state. The caller cannot continue then.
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

    /// The unfinished state, for fault injection.
    #[cfg(debug_assertions)]
    pub fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    /// The state after all deltas.
    ///
    /// # Panics
    /// If a delta is not completely applied.
    pub fn finish(self) -> State {
        assert!(self.deltas.is_empty(), "a state is published only after all deltas are applied");
        self.state
    }
}
