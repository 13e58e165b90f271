//! Publication of the committed state to readers, and the release of memory afterwards. *Reclaiming* frees compacted
//! history. *Defragmentation* moves rows out of sparse pages of the allocator.

use raft::Index;
use state::{Defragmentation, State};

use crate::Now;
use crate::clock::{Duration, Monotonic};
use crate::member::common::environment::Environment;

/// The smallest budget of a turn for reclaiming, in row changes of the history.
const RECLAIM_PER_TURN: u64 = 1024;
/// The largest budget of a turn for reclaiming, in row changes. Later turns reclaim the rest.
const RECLAIM_AT_MOST: u64 = 32 * 1024;
/// Bytes of rows that are moved in one turn.
const DEFRAGMENT_PER_TURN: usize = 128 << 10;
/// The shortest time from one defragmentation to the next.
const DEFRAGMENT_EVERY: Duration = Duration::from_secs(2);
/// Defragmentation runs only if the data fit into `limits.memory_bytes` divided by this number. A reader of an older
/// state keeps the old rows in memory beside their copies.
const DEFRAGMENT_SHARE: u64 = 8;

/// The progress of publishing, reclaiming and defragmenting.
pub(super) struct Publication {
    /// The last entry of the published state.
    index: Index,
    /// Whether the published state holds memory that the committed state has released.
    reclaimed: bool,
    /// The value of `State::history_steps` when history was reclaimed last.
    history_steps: u64,
    defragmentation: Option<Defragmentation>,
    /// The start of the last defragmentation, and the compacted revision at that time.
    defragmented: (Monotonic, u64),
}

impl Publication {
    pub(super) fn new(index: Index, state: &State) -> Publication {
        let history_steps = state.history_steps();
        Publication {
            index,
            reclaimed: false,
            history_steps,
            defragmentation: None,
            defragmented: (Monotonic::START, 0),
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

    /// Begins a defragmentation if the data are small enough, and history was compacted since the last one.
    pub(super) fn memory_short(&mut self, environment: &Environment, committed: &State, now: Now) {
        let limits = &environment.options.limits;
        let (began, compacted) = self.defragmented;
        let fits = limits.counted_bytes(committed) <= limits.memory_bytes.unwrap_or(u64::MAX) / DEFRAGMENT_SHARE;
        if fits && compacted < committed.compacted() && now.monotonic() >= began.saturating_add(DEFRAGMENT_EVERY) {
            self.defragmented = (now.monotonic(), committed.compacted());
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
