//! A run of entries that many may hold at once: the log, the disk and every peer share one copy of it.
//!
//! Compared, hashed and shown by content; who shares what with whom is nobody's business. This file may not know what
//! stands in an entry.

use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Deref, RangeBounds};
use std::sync::Arc;

use crate::types::basic::{Entry, Payload};

/// Entries in order, without a gap. Never changes; cloning it, or a part of it, copies no entry.
///
/// A part keeps the whole alive.
pub struct Entries<P> {
    /// `None` for no entries, so that nothing is asked of the allocator for them.
    shared: Option<Arc<[Entry<P>]>>,
    /// What is meant of `shared` begins here …
    start: u32,
    /// … and ends before here.
    end: u32,
}

impl<P> Entries<P> {
    /// No entries.
    #[must_use]
    pub fn none() -> Self {
        Self { shared: None, start: 0, end: 0 }
    }

    /// A part, by positions from 0 on.
    ///
    /// # Panics
    /// The range does not lie within.
    #[must_use]
    pub fn part(&self, range: impl RangeBounds<usize>) -> Self {
        let start = match range.start_bound() {
            Bound::Included(&start) => start,
            Bound::Excluded(&before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&last) => last + 1,
            Bound::Excluded(&end) => end,
            Bound::Unbounded => self.len(),
        };
        assert!(start <= end && end <= self.len(), "{start}..{end} of {} entries", self.len());
        if start == end {
            return Self::none();
        }
        let position = |within: usize| self.start + u32::try_from(within).expect("positions fit, as they all do");
        Self { shared: self.shared.clone(), start: position(start), end: position(end) }
    }
}

impl<P> Deref for Entries<P> {
    type Target = [Entry<P>];

    fn deref(&self) -> &[Entry<P>] {
        self.shared.as_deref().map_or(&[], |shared| &shared[self.start as usize..self.end as usize])
    }
}

impl<P> FromIterator<Entry<P>> for Entries<P> {
    fn from_iter<I: IntoIterator<Item = Entry<P>>>(entries: I) -> Self {
        let shared: Arc<[Entry<P>]> = entries.into_iter().collect();
        let end = u32::try_from(shared.len()).expect("fewer entries than 2^32 fit into memory");
        Self { shared: (end > 0).then_some(shared), start: 0, end }
    }
}

impl<P> From<Vec<Entry<P>>> for Entries<P> {
    fn from(entries: Vec<Entry<P>>) -> Self {
        entries.into_iter().collect()
    }
}

impl<'a, P> IntoIterator for &'a Entries<P> {
    type Item = &'a Entry<P>;
    type IntoIter = std::slice::Iter<'a, Entry<P>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<P> Default for Entries<P> {
    fn default() -> Self {
        Self::none()
    }
}

impl<P> Clone for Entries<P> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone(), start: self.start, end: self.end }
    }
}

impl<P: PartialEq> PartialEq for Entries<P> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<P: Eq> Eq for Entries<P> {}

impl<P: Hash> Hash for Entries<P> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl<P: Debug> Debug for Entries<P> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

/// The number and the weight of the first entries that weigh at most `most`. The first one always fits.
pub(crate) fn fitting<'a, P: Payload + 'a>(entries: impl Iterator<Item = &'a Entry<P>>, most: usize) -> (usize, usize) {
    let mut count = 0;
    let mut weight = 0usize;
    for entry in entries {
        let heavier = weight.saturating_add(entry.weight());
        if count > 0 && heavier > most {
            break;
        }
        weight = heavier;
        count += 1;
    }
    (count, weight)
}
