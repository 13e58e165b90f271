//! The entries in memory, stored in *runs*: batches that can be shared without a copy.
//!
//! Single entries gather in the open run until [`Runs::seal`] closes it. A batch from the leader is already a closed
//! run. The log, the disk write and all messages then share that run. Run boundaries do not affect queries, equality or
//! hash.
//!
//! [`Runs::check`] asserts that indexes are contiguous across all runs, and that no closed run is empty.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use crate::types::basic::{Entry, Index};
use crate::types::entries::Entries;

/// The most entries in the open run. A run is freed as a whole, so this also bounds the compacted entries that it keeps
/// alive.
const RUN_ENTRIES: usize = 1024;

/// Consecutive entries, addressed by log index.
#[derive(Clone, Debug)]
pub(crate) struct Runs<P> {
    closed: VecDeque<Run<P>>,
    open: Vec<Entry<P>>,
    /// The index at which the open run starts, even if it is empty.
    open_first: Index,
}

#[derive(Clone, Debug)]
struct Run<P> {
    first: Index,
    entries: Entries<P>,
}

impl<P> Runs<P> {
    /// An empty list whose first entry will follow `base`.
    pub(crate) fn after_base(base: Index) -> Self {
        Self { closed: VecDeque::new(), open: Vec::new(), open_first: base.next() }
    }

    /// The index of the last entry, or the index before the start of an empty list.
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

    /// Closes the open run, so that its entries can be shared.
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

    /// `count` entries starting at `from`. They are shared if they lie within one closed run, and copied otherwise.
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

    /// Like `lend`, for all entries starting at `from`.
    pub(crate) fn lend_rest(&self, from: Index) -> Entries<P>
    where
        P: Clone,
    {
        self.lend(from, distance(from, self.last().next().max(from)))
    }

    /// The stored entries whose index is at least `from`.
    pub(crate) fn from(&self, from: Index) -> impl Iterator<Item = &Entry<P>> {
        let position = if from >= self.open_first { self.closed.len() } else { self.run_of(from).unwrap_or(0) };
        let closed = self.closed.range(position..).map(move |run| {
            let skipped = if from > run.first { distance(run.first, from) } else { 0 };
            &run.entries[skipped..]
        });
        let skipped = if from > self.open_first { distance(self.open_first, from).min(self.open.len()) } else { 0 };
        closed.flatten().chain(&self.open[skipped..])
    }

    /// Removes the entry at `index` and all later ones.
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

    /// The position of the closed run that holds `index`.
    fn run_of(&self, index: Index) -> Option<usize> {
        if index >= self.open_first {
            return None;
        }
        // Nearly every lookup hits one of the two newest runs.
        let runs = self.closed.len();
        let newest = self.closed.iter().rev().take(2).position(|run| run.first <= index);
        match newest {
            Some(back) => Some(runs - 1 - back),
            // Eviction looks up the oldest run.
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

/// The offset of `index` from `first`, which must not be greater.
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
