//! Entries that delete so many rows that applying them takes long. A member that does not lead applies such an entry by and by, to
//! a copy of its state that nobody sees, before it lets the core hand the entry out: then it takes the copy over, as a leader takes
//! over what it prepared. So state and applied index move together, and it hears the others and is heard all the while. It may not
//! know what entries mean.

use raft::Index;
use state::{IncrementalApply, State};

use super::announced::Announcements;
use crate::member::common::environment::Environment;
use crate::{Batch, DiaryKind};

/// The next entry to apply, and how far it is.
struct ApplyAhead {
    index: Index,
    incremental: IncrementalApply,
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

    /// Goes on with the next entry, as far as one turn should; says whether it can be taken over.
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
        let ahead = self.entry.as_mut().expect("it was put there just now");
        if !ahead.is_whole {
            match ahead.incremental.go_on(environment.options.limits.deleted_per_turn.max(1) as u64) {
                Ok(is_whole) => ahead.is_whole = is_whole,
                Err(why) => environment.fail(DiaryKind::Fatal, format!("cannot apply entry {}: {why}", index.0)),
            }
        }
        self.entry.as_ref().is_some_and(|ahead| ahead.is_whole)
    }

    /// Whether an entry is being prepared and not through.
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
