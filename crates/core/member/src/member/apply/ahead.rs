//! Incremental application of an entry that changes too many rows for one turn.
//!
//! A member that is not the active leader *prepares* such an entry: it applies a part in each turn to a private copy of
//! its state. Only then does it take the entry from Raft, and adopt the copy. So the state and the applied index move
//! together, and the member keeps exchanging messages meanwhile.

use raft::Index;
use state::{IncrementalApply, State};

use super::announced::Announcements;
use crate::member::common::environment::Environment;
use crate::{Batch, DiaryKind};

/// The entry that is being prepared, and its progress.
struct ApplyAhead {
    index: Index,
    incremental: IncrementalApply,
    /// Whether the copy has all changes of the entry.
    is_whole: bool,
}

/// The next entry, if applying it takes several turns.
#[derive(Default)]
pub(super) struct Ahead {
    entry: Option<ApplyAhead>,
}

impl Ahead {
    pub(super) fn is_empty(&self) -> bool {
        self.entry.is_none()
    }

    /// Drops the entry if its index is `applied` or lower.
    pub(super) fn drop_through(&mut self, applied: Index) {
        self.entry.take_if(|ahead| ahead.index <= applied);
    }

    /// Applies one turn's part of the entry to the copy. Returns whether the copy is complete.
    pub(super) fn prepare_entry(
        &mut self,
        environment: &mut Environment,
        committed: &State,
        announcements: &mut Announcements,
        index: Index,
        batch: &Batch,
    ) -> bool {
        if self.entry.as_ref().is_none_or(|ahead| ahead.index != index) {
            let mut incremental = IncrementalApply::new(committed, batch.deltas());
            announcements.take_branch(batch).into_iter().for_each(|branch| incremental.go_on_from(branch));
            self.entry = Some(ApplyAhead { index, incremental, is_whole: false });
        }
        let ahead = self.entry.as_mut().expect("the entry was just stored");
        if !ahead.is_whole {
            match ahead.incremental.go_on(environment.options.limits.deleted_per_turn.max(1) as u64) {
                Ok(is_whole) => ahead.is_whole = is_whole,
                Err(reason) => environment.fail(DiaryKind::Fatal, format!("cannot apply entry {}: {reason}", index.0)),
            }
        }
        self.entry.as_ref().is_some_and(|ahead| ahead.is_whole)
    }

    /// Whether an entry is partly prepared.
    pub(super) fn is_preparing(&self) -> bool {
        self.entry.as_ref().is_some_and(|ahead| !ahead.is_whole)
    }

    /// The state after this entry, if it was prepared.
    pub(super) fn take_prepared(&mut self, index: Index) -> Option<State> {
        let ahead = self.entry.take_if(|ahead| ahead.index <= index)?;
        (ahead.index == index && ahead.is_whole).then(|| ahead.incremental.finish())
    }

    /// The copy of the state, for fault injection.
    #[cfg(debug_assertions)]
    pub(super) fn state_mut(&mut self) -> Option<&mut State> {
        self.entry.as_mut().map(|ahead| ahead.incremental.state_mut())
    }
}
