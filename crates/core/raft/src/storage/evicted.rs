//! Terms of the entries that are on the disk alone. It takes memory for each term, not for each entry. It may not know what
//! entries say.

use crate::types::basic::{Index, LogId};

/// The evicted entries of a log. They follow its base without a gap.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Evicted {
    /// The last one of each term, ascending.
    ends: Vec<LogId>,
}

impl Evicted {
    /// The newest one.
    #[must_use]
    pub fn last(&self) -> Option<LogId> {
        self.ends.last().copied()
    }

    /// The newest one that has the term of the entry at `index`, which must be behind the base.
    #[must_use]
    pub fn end_of_term(&self, index: Index) -> Option<LogId> {
        self.ends.get(self.ends.partition_point(|end| end.index < index)).copied()
    }

    /// Adds the next entry.
    pub(crate) fn push(&mut self, id: LogId) {
        self.ends.pop_if(|end| end.term == id.term);
        self.ends.push(id);
    }

    /// Keeps the entries behind `base` up to `last`.
    pub(crate) fn keep(&mut self, base: Index, last: Index) {
        if let Some(end) = self.end_of_term(last) {
            self.ends.retain(|end| end.index < last);
            self.ends.push(LogId::new(end.term, last));
        }
        self.ends.retain(|end| end.index > base);
    }
}
