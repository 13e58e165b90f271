//! The entries of a log in memory, held in runs that can be lent without a copy.
//!
//! What is added one by one gathers in the open run, and [`Runs::seal`] closes it; what a leader sent is a run already.
//! So a batch is laid down once, and from then on the log, the disk and all peers hold the same one. How entries are
//! divided into runs changes no answer, and is no part of what is compared and hashed.
//!
//! Invariants, asserted by [`Runs::check`]: places are contiguous through all runs and the open one; no closed run is
//! empty. This file may not know terms, memberships or what the disk holds.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use crate::types::basic::{Entry, Index};
use crate::types::entries::Entries;

/// The most entries of a run that was gathered here. A run leaves memory as a whole, so this is also how many entries
/// can outstay their compaction.
const RUN_ENTRIES: usize = 1024;

/// See the file's head.
#[derive(Clone, Debug)]
pub(crate) struct Runs<P> {
    closed: VecDeque<Run<P>>,
    open: Vec<Entry<P>>,
    /// The place of the first entry in the open run, or of the next one if that is empty.
    open_first: Index,
}

#[derive(Clone, Debug)]
struct Run<P> {
    first: Index,
    entries: Entries<P>,
}

impl<P> Runs<P> {
    /// No entries yet; the first will stand behind `base`.
    pub(crate) fn behind_base(base: Index) -> Self {
        Self { closed: VecDeque::new(), open: Vec::new(), open_first: base.next() }
    }

    /// The place of the last entry, or of the base.
    pub(crate) fn last(&self) -> Index {
        Index(self.open_first.0 + self.open.len() as u64 - 1)
    }

    /// The entry at `index`.
    pub(crate) fn get(&self, index: Index) -> Option<&Entry<P>> {
        if index >= self.open_first {
            return self.open.get(distance(self.open_first, index));
        }
        let run = &self.closed[self.run_of(index)?];
        run.entries.get(distance(run.first, index))
    }

    /// Adds one entry.
    pub(crate) fn push(&mut self, entry: Entry<P>) {
        if self.open.len() == RUN_ENTRIES {
            self.seal();
        }
        self.open.push(entry);
    }

    /// Adds a run that is shared already.
    pub(crate) fn push_run(&mut self, entries: Entries<P>) {
        self.seal();
        self.close(entries);
    }

    /// Closes the open run: all that is here can be lent without a copy.
    pub(crate) fn seal(&mut self) {
        if !self.open.is_empty() {
            let entries = self.open.drain(..).collect();
            self.close(entries);
        }
    }

    fn close(&mut self, entries: Entries<P>) {
        if !entries.is_empty() {
            let first = self.open_first;
            self.open_first = Index(first.0 + entries.len() as u64);
            self.closed.push_back(Run { first, entries });
        }
    }

    /// So many entries from `from` on: lent if they lie within one closed run, else copied.
    pub(crate) fn lend(&self, from: Index, count: usize) -> Entries<P>
    where
        P: Clone,
    {
        if let Some(run) = self.run_of(from).map(|run| &self.closed[run]) {
            let start = distance(run.first, from);
            if start + count <= run.entries.len() {
                return run.entries.part(start..start + count);
            }
        }
        self.from(from).take(count).cloned().collect()
    }

    /// All entries from `from` on, lent if they lie within one closed run.
    pub(crate) fn lend_rest(&self, from: Index) -> Entries<P>
    where
        P: Clone,
    {
        self.lend(from, distance(from, self.last().next().max(from)))
    }

    /// The entries from `from` on, in order; from the first one on if that is further.
    pub(crate) fn from(&self, from: Index) -> impl Iterator<Item = &Entry<P>> {
        let position = if from >= self.open_first { self.closed.len() } else { self.run_of(from).unwrap_or(0) };
        let closed = self.closed.range(position..).map(move |run| {
            let skipped = if from > run.first { distance(run.first, from) } else { 0 };
            &run.entries[skipped..]
        });
        let skipped = if from > self.open_first { distance(self.open_first, from).min(self.open.len()) } else { 0 };
        closed.flatten().chain(&self.open[skipped..])
    }

    /// Forgets the entry at `index` and everything behind it.
    pub(crate) fn cut(&mut self, index: Index) {
        if index >= self.open_first {
            return self.open.truncate(distance(self.open_first, index));
        }
        self.open.clear();
        while let Some(run) = self.closed.pop_back_if(|run| run.first >= index) {
            self.open_first = run.first;
        }
        if let Some(run) = self.closed.back_mut() {
            run.entries = run.entries.part(..distance(run.first, index).min(run.entries.len()));
            self.open_first = Index(run.first.0 + run.entries.len() as u64);
        }
    }

    /// Forgets the entries up to `index`.
    pub(crate) fn forget(&mut self, index: Index) {
        let next = index.next();
        let is_over = |run: &mut Run<P>| run.first.0 + run.entries.len() as u64 <= next.0;
        while self.closed.pop_front_if(is_over).is_some() {}
        if let Some(run) = self.closed.front_mut() {
            let skipped = distance(run.first, next.max(run.first));
            *run = Run { first: next.max(run.first), entries: run.entries.part(skipped..) };
        } else {
            let gone = distance(self.open_first, next.max(self.open_first)).min(self.open.len());
            self.open.drain(..gone);
            self.open.shrink_to_fit();
            self.open_first = next.max(self.open_first);
        }
    }

    /// Which closed run holds `index`.
    fn run_of(&self, index: Index) -> Option<usize> {
        if index >= self.open_first {
            return None;
        }
        // Nearly every look is at one of the two newest runs.
        let runs = self.closed.len();
        let newest = self.closed.iter().rev().take(2).position(|run| run.first <= index);
        match newest {
            Some(back) => Some(runs - 1 - back),
            // Evictions look at the oldest one.
            None if self.closed.get(1).is_some_and(|second| index < second.first) => {
                (self.closed[0].first <= index).then_some(0)
            }
            None => self.closed.partition_point(|run| run.first <= index).checked_sub(1),
        }
    }

    /// Asserts the invariants of the file's head, given where the log starts.
    pub(crate) fn check(&self, base: Index) {
        let mut next = base.next();
        for run in &self.closed {
            assert!(run.first == next && !run.entries.is_empty(), "a run at {} where {next} is due", run.first);
            next = Index(next.0 + run.entries.len() as u64);
        }
        assert!(self.open_first == next, "the open run begins at {}, not {next}", self.open_first);
    }
}

/// How far `index` is behind `first`, which is not after it.
fn distance(first: Index, index: Index) -> usize {
    usize::try_from(index.0 - first.0).unwrap_or(usize::MAX)
}

impl<P: PartialEq> PartialEq for Runs<P> {
    fn eq(&self, other: &Self) -> bool {
        self.last() == other.last() && self.from(Index::ZERO).eq(other.from(Index::ZERO))
    }
}

impl<P: Eq> Eq for Runs<P> {}

impl<P: Hash> Hash for Runs<P> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.last().hash(state);
        self.from(Index::ZERO).for_each(|entry| entry.hash(state));
    }
}

#[cfg(test)]
mod tests;
