//! Publication of the committed state to readers, and the memory that is given back after it: compacted history, and
//! sparse pages of the allocator.

use raft::Index;
use state::{Defragmentation, State};

use crate::Now;
use crate::clock::MILLISECOND;
use crate::member::common::environment::Environment;

/// Changes whose history is given back in one turn, if that did not add more.
const RECLAIM_PER_TURN: u64 = 1024;
/// Changes whose history is given back in one turn at most: where one added more, the next ones make up for it.
const RECLAIM_AT_MOST: u64 = 32 * 1024;
/// Bytes of rows that are moved in one turn.
const DEFRAGMENT_PER_TURN: usize = 128 << 10;
/// The shortest time from one defragmentation to the next, in nanoseconds.
const DEFRAGMENT_EVERY: u64 = 2_000 * MILLISECOND;
/// Only data up to this part of `limits.memory_bytes` are moved. A reader of an older state keeps the rows beside their copies.
const DEFRAGMENT_SHARE: u64 = 8;

/// The state that readers see.
pub(super) struct Publication {
    /// Its last entry.
    index: Index,
    /// It still shows history that was reclaimed since.
    reclaimed: bool,
    /// The value of `State::history_steps` when history was reclaimed last.
    history_steps: u64,
    defragmentation: Option<Defragmentation>,
    /// When the last one began, in nanoseconds, and the compaction point then.
    defragmented: (u64, u64),
}

impl Publication {
    pub(super) fn new(index: Index, state: &State) -> Publication {
        let history_steps = state.history_steps();
        Publication { index, reclaimed: false, history_steps, defragmentation: None, defragmented: (0, 0) }
    }

    /// Whether readers need a new state. If so, the state after `applied` counts as published.
    pub(super) fn take_news(&mut self, applied: Index) -> bool {
        assert!(self.index <= applied, "only applied entries are published");
        let has_news = applied != self.index || self.reclaimed;
        self.reclaimed = false;
        self.index = applied;
        has_news
    }

    /// Records that the published state holds memory which the committed state has released.
    pub(super) fn mark_reclaimed(&mut self) {
        self.reclaimed = true;
    }

    /// Forces a publication, although the applied index may be the same.
    pub(super) fn reset_index(&mut self) {
        self.index = Index::ZERO;
    }

    /// Gives back memory of compacted history: a bounded part, but always more than was added since the last time. Comes after the
    /// state was shown, so that a watcher finds its changes in a state that was shown.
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
        // An idle member has few turns.
        environment.hurried |= !state.is_reclaimed();
        true
    }

    /// Begins a defragmentation, if rows have grown old since the last one.
    pub(super) fn memory_short(&mut self, environment: &Environment, committed: &State, now: Now) {
        let limits = &environment.options.limits;
        let (began, compacted) = self.defragmented;
        let fits = limits.counted_bytes(committed) <= limits.memory_bytes.unwrap_or(u64::MAX) / DEFRAGMENT_SHARE;
        if fits && compacted < committed.compacted() && now.nanoseconds >= began.saturating_add(DEFRAGMENT_EVERY) {
            self.defragmented = (now.nanoseconds, committed.compacted());
            self.defragmentation.get_or_insert_default();
        }
    }

    pub(super) fn is_defragmenting(&self) -> bool {
        self.defragmentation.is_some()
    }

    /// Moves the next rows of a defragmentation that is under way.
    pub(super) fn defragment(&mut self, environment: &mut Environment, state: &mut State) {
        self.defragmentation.take_if(|pass| !state.defragment(pass, DEFRAGMENT_PER_TURN));
        environment.hurried = true;
    }
}
