//! A reference-counted batch of entries. The log, the disk write and the messages to all peers share one copy.
//!
//! Equality, hash and debug output depend only on the content.

use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Deref, RangeBounds};
use std::sync::Arc;

use crate::types::basic::{Entry, Payload};

/// Consecutive, immutable entries. Cloning or slicing copies no entry, and a slice keeps the whole batch alive.
pub struct Entries<P> {
    /// `None` if there are no entries, which avoids an allocation.
    shared: Option<Arc<[Entry<P>]>>,
    /// The first position of this slice in `shared`.
    start: u32,
    /// The position after this slice.
    end: u32,
}

impl<P> Entries<P> {
    /// No entries.
    #[must_use]
    pub fn none() -> Self {
        Self { shared: None, start: 0, end: 0 }
    }

    /// A slice, by positions from 0.
    ///
    /// # Panics
    /// The range is out of bounds.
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
        let position = |within: usize| self.start + u32::try_from(within).expect("the length fits into a u32");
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

/// The number and the total bytes of the first entries that fit in `most` bytes. The first one always fits.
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
