//! Entries that delete so many rows that applying them takes long. A member that does not lead applies such an entry by and by, to
//! a copy of its state that nobody sees, before it lets the core hand the entry out: then it takes the copy over, as a leader takes
//! over what it prepared. So state and applied index move together, and it hears the others and is heard all the while. It may not
//! know what entries mean.

use raft::{Body, Index};
use state::{Delta, IncrementalApply, State};

use super::Member;
use super::announced::Announced;
use super::leading::LeaderState;
use crate::{Batch, DiaryKind, Limits};

/// The next entry to apply, and how far it is.
pub(super) struct ApplyAhead {
    index: Index,
    incremental: IncrementalApply,
    is_whole: bool,
}

impl ApplyAhead {
    /// What it holds, to damage it on purpose.
    #[cfg(debug_assertions)]
    pub(super) fn state_mut(&mut self) -> &mut State {
        self.incremental.state_mut()
    }
}

impl Member {
    /// How much of the log the core may hand out now, of what would be `most` bytes: nothing that takes long and is not prepared.
    pub(super) fn applicable(&mut self, most: usize) -> usize {
        let marks = self.raft.positions();
        // Another state took the place of the one that it began with.
        self.preparation.ahead.take_if(|ahead| ahead.index <= marks.applied);
        let adopts = self.leading.as_ref().is_some_and(|leading| marks.leads && marks.ballot.term == leading.term);
        if adopts || most == 0 || marks.applied >= marks.commit || self.integrity.repair.replaces_state() {
            return most;
        }
        let mut weight = 0usize;
        let mut next = None;
        for (index, entry) in self.raft.unapplied().take_while(|(index, _)| *index <= marks.commit) {
            if weight > 0 && weight.saturating_add(entry.weight()) > most {
                return most;
            }
            if let Body::Command(batch) = &entry.body
                && self.takes_long(batch)
            {
                next = Some((index, batch.clone()));
                break;
            }
            weight += entry.weight();
        }
        match next {
            None => most,
            // What comes before it comes first.
            Some(_) if weight > 0 => weight,
            // One is handed out, however heavy it is.
            Some((index, batch)) => usize::from(self.prepare_entry(index, &batch)),
        }
    }

    /// Whether an entry changes more rows than one turn should.
    pub(super) fn takes_long(&self, batch: &Batch) -> bool {
        takes_long(&self.committed, batch.borrowed_deltas(), &self.options.limits)
    }

    /// Whether a branch rests on the state. Giving back its history would make the branch useless.
    pub(super) fn has_branch(&self) -> bool {
        self.leading.as_ref().is_some_and(LeaderState::has_branch)
            || self.preparation.announced.as_ref().is_some_and(Announced::has_branch)
    }

    /// Goes on with the next entry, as far as one turn should; says whether it can be taken over.
    fn prepare_entry(&mut self, index: Index, batch: &Batch) -> bool {
        if self.preparation.ahead.as_ref().is_none_or(|ahead| ahead.index != index) {
            let mut incremental = IncrementalApply::new(&self.committed, batch.deltas());
            self.take_branch(batch).into_iter().for_each(|branch| incremental.go_on_from(branch));
            self.preparation.ahead = Some(ApplyAhead { index, incremental, is_whole: false });
        }
        let ahead = self.preparation.ahead.as_mut().expect("it was put there just now");
        if !ahead.is_whole {
            match ahead.incremental.go_on(self.options.limits.deleted_per_turn.max(1) as u64) {
                Ok(is_whole) => ahead.is_whole = is_whole,
                Err(why) => self.fail(DiaryKind::Fatal, format!("cannot apply entry {}: {why}", index.0)),
            }
        }
        self.preparation.ahead.as_ref().is_some_and(|ahead| ahead.is_whole)
    }

    /// Whether an entry is being prepared and not through.
    pub(super) fn is_preparing(&self) -> bool {
        self.preparation.ahead.as_ref().is_some_and(|ahead| !ahead.is_whole)
    }

    /// The state after this entry, if it was prepared.
    pub(super) fn take_prepared(&mut self, index: Index) -> Option<State> {
        let ahead = self.preparation.ahead.take_if(|ahead| ahead.index <= index)?;
        (ahead.index == index && ahead.is_whole).then(|| ahead.incremental.finish())
    }

    /// Takes over a state that was prepared. What it deleted is freed elsewhere if that is much.
    pub(super) fn adopt(&mut self, state: State) {
        let cost = state.freeing_cost(&self.committed);
        let before = std::mem::replace(&mut self.committed, state);
        if cost > self.options.limits.deleted_per_turn as u64 {
            self.effects.discarded.push(before);
        }
    }
}

/// Whether deltas delete more rows than one turn should, or one of them has more edits than a decision on the core thread makes.
pub(super) fn takes_long<'a>(
    state: &State,
    mut deltas: impl Iterator<Item = &'a [u8]> + Clone,
    limits: &Limits,
) -> bool {
    let most = limits.deleted_per_turn as u64;
    let rows = deltas
        .clone()
        .fold(0, |sum: u64, delta| sum.saturating_add(state.unnamed_deletions(delta, most.saturating_sub(sum))));
    let has_many_edits = |delta: &[u8]| {
        delta.len() > limits.step_rows
            && Delta::decode(delta).is_ok_and(|delta| delta.edits().count() > limits.step_rows)
    };
    rows > most || deltas.any(has_many_edits)
}
