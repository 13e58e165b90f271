//! Publication of the committed state to readers, and the release of memory afterwards. *Reclaiming* frees compacted
//! history. *Defragmentation* moves rows out of sparse pages of the allocator.

use raft::Index;
use state::{Defragmentation, State};

use crate::Now;
use crate::clock::{Duration, Monotonic};
use crate::member::common::environment::Environment;
use crate::quota::state_memory_bytes;

/// The smallest budget of a turn for reclaiming, in row changes of the history.
const RECLAIM_PER_TURN: u64 = 1024;
/// The largest budget of a turn for reclaiming, in row changes. Later turns reclaim the rest.
const RECLAIM_AT_MOST: u64 = 32 * 1024;
/// Bytes of rows that are moved in one turn.
const DEFRAGMENT_PER_TURN: usize = 128 << 10;
/// A surplus of memory must last this long, because the allocator returns free pages by itself.
const SURPLUS_TIME: Duration = Duration::from_secs(5);
/// The least surplus that is worth a defragmentation.
const LEAST_SURPLUS_BYTES: u64 = 48 << 20;

/// The progress of publishing, reclaiming and defragmenting.
pub(super) struct Publication {
    /// The last entry of the published state.
    index: Index,
    /// Whether the published state holds memory that the committed state has released.
    reclaimed: bool,
    /// The value of `State::history_steps` when history was reclaimed last.
    history_steps: u64,
    defragmentation: Option<Defragmentation>,
    /// The smallest *surplus* since the last defragmentation began: the memory that neither data nor history explain.
    usual_surplus_bytes: u64,
    /// Since when the surplus has been far above that.
    surplus_since: Option<Monotonic>,
}

impl Publication {
    pub(super) fn new(index: Index, state: &State) -> Publication {
        let history_steps = state.history_steps();
        Publication {
            index,
            reclaimed: false,
            history_steps,
            defragmentation: None,
            usual_surplus_bytes: 0,
            surplus_since: None,
        }
    }

    /// Whether readers need a new state. If so, the state after `applied` counts as published.
    pub(super) fn take_changed(&mut self, applied: Index) -> bool {
        assert!(self.index <= applied, "only applied entries are published");
        let has_changed = applied != self.index || self.reclaimed;
        self.reclaimed = false;
        self.index = applied;
        has_changed
    }

    /// Records that the published state holds memory which the committed state has released.
    pub(super) fn mark_reclaimed(&mut self) {
        self.reclaimed = true;
    }

    /// Forces a publication, although the applied index may be the same.
    pub(super) fn reset_index(&mut self) {
        self.index = Index::ZERO;
    }

    /// Frees a bounded part of the compacted history, at twice the rate at which history grows. Runs after the
    /// publication, so that a watcher finds its changes in a published state.
    ///
    /// Returns whether `state` had history to reclaim.
    #[must_use]
    pub(super) fn reclaim(&mut self, environment: &mut Environment, state: &mut State) -> bool {
        let added = state.history_steps().saturating_sub(self.history_steps).min(RECLAIM_AT_MOST / 2);
        if state.is_reclaimed() {
            self.history_steps = state.history_steps();
            return false;
        }
        self.history_steps = state.history_steps().min(self.history_steps.saturating_add(added));
        state.reclaim(usize::try_from((added * 2).max(RECLAIM_PER_TURN)).unwrap_or(usize::MAX));
        // Request the next turn at once, because an idle member has few turns.
        environment.needs_next_turn |= !state.is_reclaimed();
        true
    }

    /// Begins a defragmentation if the process, with `held_bytes`, has lately stayed far larger than its state.
    pub(super) fn memory_measured(&mut self, environment: &Environment, committed: &State, held_bytes: u64, now: Now) {
        let state_bytes = state_memory_bytes(committed);
        let surplus = held_bytes.saturating_sub(state_bytes);
        self.usual_surplus_bytes = self.usual_surplus_bytes.min(surplus);

        // A pass costs time in proportion to the data, so the gain must be in proportion too.
        let is_short = held_bytes > environment.options.limits.short_memory_bytes();
        let gain = if is_short { state_bytes / 8 } else { state_bytes.max(LEAST_SURPLUS_BYTES) };
        let has_movable_rows = committed.compacted() > 0 && !committed.is_dropped();
        if surplus <= self.usual_surplus_bytes + gain || !has_movable_rows {
            self.surplus_since = None;
            return;
        }

        let since = *self.surplus_since.get_or_insert(now.monotonic());
        if now.monotonic() >= since.saturating_add(SURPLUS_TIME) {
            self.usual_surplus_bytes = surplus;
            self.surplus_since = None;
            self.defragmentation.get_or_insert_default();
        }
    }

    pub(super) fn is_defragmenting(&self) -> bool {
        self.defragmentation.is_some()
    }

    /// Moves the next rows of a defragmentation that is under way.
    pub(super) fn defragment(&mut self, environment: &mut Environment, state: &mut State) {
        self.defragmentation.take_if(|pass| !state.defragment(pass, DEFRAGMENT_PER_TURN));
        environment.needs_next_turn = true;
    }
}
