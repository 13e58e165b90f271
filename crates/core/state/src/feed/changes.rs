//! Reading the changes of one feed, or of several feeds merged by revision.
//!
//! A *feed* lists one protocol's row changes by revision.

use super::entries::Ascending;
use super::{Change, ChangeRef, EntryChanges, EntryRef, Feed};
use crate::table::TableId;

/// Changes in the order in which they happened. Where one revision changed several protocols, they follow each other in
/// the order of their tables.
pub struct Changes<'a> {
    first: Option<Cursor<'a>>,
    /// Separate from `first`, so that reading a single feed allocates no list.
    others: Vec<Cursor<'a>>,
}

/// A read position in one feed.
struct Cursor<'a> {
    entries: Ascending<'a>,
    /// The revision of the current changes.
    at: Option<(u64, EntryRef<'a>)>,
    current: EntryChanges<'a>,
}

impl<'a> Cursor<'a> {
    /// The revision of the next change.
    fn peek(&mut self) -> Option<(u64, EntryRef<'a>)> {
        while self.current.is_done() {
            let (revision, entry) = self.entries.read()?;
            self.at = Some((revision, entry));
            self.current = entry.changes_from(0);
        }
        self.at
    }
}

/// The time and the number of changes of one revision, over all feeds.
pub(crate) struct Summary {
    pub(crate) revision: u64,
    pub(crate) time_milliseconds: u64,
    pub(crate) changes: usize,
}

impl<'a> Changes<'a> {
    /// Reads each of `feeds`, starting at the revision that `from` returns for it.
    pub(crate) fn new(feeds: &'a [Feed], from: impl Fn(&Feed) -> u64) -> Changes<'a> {
        let mut cursors = feeds.iter().map(|feed| Cursor {
            entries: feed.entries.iter_from(from(feed)),
            at: None,
            current: EntryChanges::default(),
        });
        let first = cursors.next();
        let others = cursors.filter_map(|mut cursor| cursor.peek().map(|_| cursor)).collect();
        Changes { first, others }
    }

    /// The table of each change. This is cheaper than the changes themselves.
    pub fn tables(mut self) -> impl Iterator<Item = TableId> {
        std::iter::from_fn(move || self.next_ref().map(|(_, change)| change.table))
    }

    /// The next change and its revision, borrowed until the next call. Unlike `next`, this does not copy the key.
    pub fn next_ref(&mut self) -> Option<(u64, ChangeRef<'_>)> {
        if self.others.is_empty() {
            let cursor = self.first.as_mut()?;
            return Some((cursor.peek()?.0, cursor.current.next()?));
        }
        let next = self.cursors().filter_map(|cursor| Some((cursor.peek()?.0, cursor)));
        let (revision, cursor) = next.min_by_key(|(revision, _)| *revision)?;
        Some((revision, cursor.current.next()?))
    }

    /// The revision of the next change, and the leader's Unix time of it in milliseconds.
    pub fn peek(&mut self) -> Option<(u64, u64)> {
        let (revision, entry) = self.cursors().filter_map(Cursor::peek).min_by_key(|(revision, _)| *revision)?;
        Some((revision, entry.time_milliseconds()))
    }

    /// Describes the next revision. The caller must not have read any of its changes yet.
    pub(crate) fn summary(&mut self) -> Option<Summary> {
        let (revision, first) = self.cursors().filter_map(Cursor::peek).min_by_key(|(revision, _)| *revision)?;
        let entries = self.cursors().filter_map(Cursor::peek).filter(|(at, _)| *at == revision);
        let changes = entries.map(|(_, entry)| entry.len()).sum();
        Some(Summary { revision, time_milliseconds: first.time_milliseconds(), changes })
    }

    /// Leaves out the first changes of the next revision, without reading them. The caller must not have read any of
    /// its changes yet.
    pub fn skip_within(&mut self, revision: u64, mut changes: usize) {
        for cursor in self.cursors() {
            let Some((_, entry)) = cursor.peek().filter(|(at, _)| *at == revision) else { continue };
            let Some(left) = changes.checked_sub(entry.len()) else {
                cursor.current = entry.changes_from(changes);
                return;
            };
            cursor.current = EntryChanges::default();
            changes = left;
        }
    }

    fn cursors(&mut self) -> impl Iterator<Item = &mut Cursor<'a>> {
        self.first.iter_mut().chain(&mut self.others)
    }
}

impl Iterator for Changes<'_> {
    type Item = Change;

    fn next(&mut self) -> Option<Change> {
        self.next_ref().map(|(revision, change)| change.to_change(revision))
    }
}
