//! The terms of evicted entries, which are only on the disk. Memory grows with the number of terms, not of entries.

use crate::types::basic::{Index, LogId};

/// The evicted entries of a log. They follow its *base*, the last compacted entry, without a gap.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Evicted {
    /// The last evicted entry of each term, ascending.
    ends: Vec<LogId>,
}

impl Evicted {
    /// The last evicted entry.
    #[must_use]
    pub fn last(&self) -> Option<LogId> {
        self.ends.last().copied()
    }

    /// The last evicted entry with the same term as the entry at `index`, which must be after the base.
    #[must_use]
    pub fn end_of_term(&self, index: Index) -> Option<LogId> {
        self.ends.get(self.ends.partition_point(|end| end.index < index)).copied()
    }

    /// Adds the next entry.
    pub(crate) fn push(&mut self, id: LogId) {
        self.ends.pop_if(|end| end.term == id.term);
        self.ends.push(id);
    }

    /// Keeps only the entries after `base` and up to `last`.
    pub(crate) fn keep(&mut self, base: Index, last: Index) {
        if let Some(end) = self.end_of_term(last) {
            self.ends.retain(|end| end.index < last);
            self.ends.push(LogId::new(end.term, last));
        }
        self.ends.retain(|end| end.index > base);
    }
}
