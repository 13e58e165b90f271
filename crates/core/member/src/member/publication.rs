//! Publication of the committed state to readers, and the memory that is given back after it: compacted history, and
//! sparse pages of the allocator.

use raft::Index;
use state::{Defragmentation, State};

use super::leading::LeaderState;
use super::{Member, Published};
use crate::Now;
use crate::clock::MILLISECOND;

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
    pub(super) index: Index,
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
}

impl Member {
    /// The state that is committed and applied here.
    #[must_use]
    pub fn published(&self) -> Published {
        // Backups are written from it, also on a follower.
        let mut state = self.committed.clone();
        state.write_as(self.level().formats());
        state.enable_tables(|table| self.level().tables.contains(&table));
        Published { state, index: self.applied.0, term: self.soft_state.term.0, members: self.membership.members() }
    }

    /// Shows the committed state if it moved on, or gave back history: what is given back is freed when nobody can see it any
    /// more, and would else be freed all at once, with the next entry.
    pub(super) fn publish(&mut self) {
        let news = self.applied != self.publication.index || self.publication.reclaimed;
        if !news || self.integrity.repair.is_under_way() {
            return;
        }
        self.publication.reclaimed = false;
        self.publication.index = self.applied;
        self.effects.publish = Some(self.published());
        if let Some((kind, text)) =
            self.reports.fill.look(&self.options.limits, self.options.limits.counted_bytes(&self.committed))
        {
            self.diary.note(kind, format!("{text}. Bytes by protocol: {}", self.usage()));
            self.schedule.status_due = true;
        }
    }

    /// Gives back memory of compacted history: a bounded part, but always more than was added since the last time. Comes after the
    /// state was shown, so that a watcher finds its changes in a state that was shown.
    pub(super) fn reclaim(&mut self) {
        if self.has_branch() {
            return;
        }
        let state = self.leading.as_mut().map_or(&mut self.committed, LeaderState::newest_mut);
        let added = state.history_steps().saturating_sub(self.publication.history_steps).min(RECLAIM_AT_MOST / 2);
        if state.is_reclaimed() {
            self.publication.history_steps = state.history_steps();
            // A leader commits states that it prepared before it gave their history back.
            if self.committed.is_reclaimed() {
                return;
            }
        } else {
            self.publication.history_steps =
                state.history_steps().min(self.publication.history_steps.saturating_add(added));
            state.reclaim(usize::try_from((added * 2).max(RECLAIM_PER_TURN)).unwrap_or(usize::MAX));
            // An idle member has few turns.
            self.schedule.hurried |= !state.is_reclaimed();
        }
        self.publish_same_rows();
    }

    /// Begins a defragmentation, if rows have grown old since the last one.
    pub(super) fn memory_short(&mut self, now: Now) {
        let limits = &self.options.limits;
        let (began, compacted) = self.publication.defragmented;
        let fits = limits.counted_bytes(&self.committed) <= limits.memory_bytes.unwrap_or(u64::MAX) / DEFRAGMENT_SHARE;
        if fits && compacted < self.committed.compacted() && now.nanoseconds >= began.saturating_add(DEFRAGMENT_EVERY) {
            self.publication.defragmented = (now.nanoseconds, self.committed.compacted());
            self.publication.defragmentation.get_or_insert_default();
        }
    }

    /// Moves the next rows of a defragmentation that is under way.
    pub(super) fn defragment(&mut self) {
        if self.publication.defragmentation.is_none() || self.has_branch() {
            return;
        }
        let state = self.leading.as_mut().map_or(&mut self.committed, LeaderState::newest_mut);
        self.publication.defragmentation.take_if(|pass| !state.defragment(pass, DEFRAGMENT_PER_TURN));
        self.schedule.hurried = true;
        self.publish_same_rows();
    }

    /// The newest state holds the same rows in less memory. That is freed once readers get this state.
    fn publish_same_rows(&mut self) {
        match self.leading.as_ref().map(LeaderState::settled) {
            // It is shown with what is in flight.
            Some(None) => return,
            Some(Some(settled)) => self.committed = settled.clone(),
            None => {}
        }
        self.publication.reclaimed = true;
    }
}
