//! Retention of history: its size, the choice of a compaction point, and access to the retained changes.
//!
//! Each protocol has its own *feed* (its row changes by revision) and *compaction point* (its oldest readable
//! revision). Methods take any table of a protocol to identify that protocol: see [`TableId::group`].
//!
//! A compaction is a replicated edit, which takes effect at once. Each member *reclaims* (frees) the memory later, at
//! its own pace. The caller decides when to do either.

use std::slice;

use crate::feed::{Changes, EntryRef, Feed};
use crate::history::HistoryError;
use crate::row::Row;
use crate::state::State;
use crate::table::TableId;

/// The history of one protocol above its compaction point.
#[derive(Clone, Copy)]
pub struct Retained<'a> {
    feed: &'a Feed,
    newest: u64,
}

impl Retained<'_> {
    /// The table by which [`Transaction::compact_tables`](crate::Transaction::compact_tables) compacts this history.
    pub fn table(&self) -> TableId {
        self.feed.table()
    }

    /// The bytes that a compaction at the current revision would free. An estimate, but the same on all members.
    pub fn bytes(&self) -> u64 {
        self.feed.weight()
    }

    /// The bytes of the changes at the compaction point, which [`Retained::bytes`] excludes. These changes stay,
    /// because a watch may start there.
    pub fn bytes_at_point(&self) -> u64 {
        self.feed.weight_at_point()
    }

    /// The Unix time of the newest [keeping deletion](crate::Transaction::delete_keeping) of a row without a lease.
    pub fn last_kept_deletion_milliseconds(&self) -> Option<u64> {
        self.feed.last_kept_deletion_milliseconds()
    }

    /// How many revisions changed its rows.
    pub fn revisions(&self) -> usize {
        self.feed.revisions()
    }

    /// The smallest revision whose compaction leaves at most `bytes` and `revisions`. It may be the current point.
    pub fn revision_leaving(&self, bytes: u64, revisions: usize) -> u64 {
        self.first_revision_where(|revision| {
            self.feed.weight_above(revision) <= bytes && self.feed.count_above(revision) <= revisions
        })
    }

    /// The newest revision written before `time_milliseconds`, if it is above the compaction point. A compaction there
    /// keeps all younger history. The result is approximate if the clocks of leaders disagreed.
    pub fn revision_before(&self, time_milliseconds: u64) -> Option<u64> {
        let first_kept = self.first_revision_where(|revision| {
            let next = self.feed.first_from(revision + 1);
            next.is_none_or(|(_, entry)| entry.time_milliseconds() >= time_milliseconds)
        });
        let (revision, entry) = self.feed.last_through(first_kept)?;
        (revision > self.feed.compacted() && entry.time_milliseconds() < time_milliseconds).then_some(revision)
    }

    /// Finds by binary search the first revision, from the compaction point on, for which the monotonic `holds` is
    /// true. Returns the newest revision if there is none.
    fn first_revision_where(&self, holds: impl Fn(u64) -> bool) -> u64 {
        let mut low = self.feed.compacted();
        let mut high = self.newest;
        while low < high {
            let middle = low + (high - low) / 2;
            if holds(middle) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        low
    }
}

impl State {
    /// The history of each protocol.
    pub fn histories(&self) -> impl Iterator<Item = Retained<'_>> + Clone {
        self.feeds().iter().map(|feed| Retained { feed, newest: self.revision() })
    }

    /// [`Retained::bytes`] of all protocols.
    pub fn history_bytes(&self) -> u64 {
        self.feeds().iter().map(Feed::weight).sum()
    }

    /// [`Retained::revisions`] of all protocols.
    pub fn history_revisions(&self) -> usize {
        self.feeds().iter().map(Feed::revisions).sum()
    }

    /// The changes in all tables of this table's protocol from `from_revision` on, in order.
    ///
    /// # Errors
    /// If `from_revision` is below the protocol's compaction point. A future revision gives no changes and no error.
    pub fn changes_of(&self, table: TableId, from_revision: u64) -> Result<Changes<'_>, HistoryError> {
        let feed = self.feed(table);
        changes_in(slice::from_ref(feed), feed.compacted(), from_revision)
    }

    /// The last revision of a table's protocol up to a Unix time, by the clocks of the leaders.
    ///
    /// # Errors
    /// If the history does not reach back to that time, or has no change that shows it.
    pub fn revision_at(&self, table: TableId, unix_milliseconds: u64) -> Result<u64, HistoryError> {
        let feed = self.feed(table);
        let compacted = feed.compacted();
        let is_later = |(_, entry): (u64, EntryRef<'_>)| entry.time_milliseconds() > unix_milliseconds;

        // The first revision from which on all changes are later.
        let mut low = compacted;
        let mut high = self.revision() + 1;
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if feed.first_from(middle).is_none_or(is_later) { (low, middle) } else { (middle + 1, high) };
        }
        if low == compacted && compacted > 0 {
            return Err(HistoryError::Compacted { compacted });
        }
        Ok(low.saturating_sub(1))
    }

    /// The changes of all protocols. A protocol uses [`State::changes_of`] instead.
    ///
    /// # Errors
    /// If `from_revision` is below the compaction point of any protocol.
    pub fn changes(&self, from_revision: u64) -> Result<Changes<'_>, HistoryError> {
        changes_in(self.feeds(), self.compacted(), from_revision)
    }

    /// Like [`State::changes_of`], but includes compacted changes that are not reclaimed yet. So a compaction does not
    /// cut off a running watch. Members differ in how much they have reclaimed. A protocol without tables has no
    /// changes.
    pub fn unreclaimed_changes_of(&self, table: TableId, from_revision: u64) -> Option<Changes<'_>> {
        self.has_changes_from(table, from_revision).then(|| Changes::new(self.feeds_of(table), |_| from_revision))
    }

    /// [`State::get_at`] for each revision whose changes are [not reclaimed yet](State::unreclaimed_changes_of).
    ///
    /// # Errors
    /// The revision is reclaimed, an import has replaced the rows since, or the table keeps no old rows.
    pub fn get_unreclaimed_at(&self, table: TableId, key: &[u8], revision: u64) -> Result<Option<&Row>, HistoryError> {
        let rows = &self.tables()[self.position(table)];
        if rows.past.as_ref().is_some_and(|past| past.replaced_at < revision) && self.has_changes_from(table, revision)
        {
            Ok(self.history(table, revision).row_at(key, revision))
        } else {
            Err(HistoryError::Compacted { compacted: self.compacted_of(table) })
        }
    }

    /// Whether [`State::unreclaimed_changes_of`] gives the changes.
    pub fn has_changes_from(&self, table: TableId, from_revision: u64) -> bool {
        self.feeds_of(table).iter().all(|feed| feed.is_whole_from(from_revision))
    }

    /// Whether all compacted history is freed.
    pub fn is_reclaimed(&self) -> bool {
        self.feeds().iter().all(Feed::is_reclaimed)
    }

    /// The cumulative cost of reclaiming all history, in the unit of the budget of [`State::reclaim`]. Only the
    /// difference between two values is meaningful.
    pub fn history_steps(&self) -> u64 {
        self.feeds().iter().map(Feed::steps).sum()
    }

    /// The feed of a table's protocol, or none if the protocol declared no table.
    fn feeds_of(&self, table: TableId) -> &[Feed] {
        self.find_feed(table).map_or(&[], |position| &self.feeds()[position..=position])
    }
}

fn changes_in(feeds: &[Feed], compacted: u64, from_revision: u64) -> Result<Changes<'_>, HistoryError> {
    if from_revision < compacted {
        return Err(HistoryError::Compacted { compacted });
    }
    Ok(Changes::new(feeds, |_| from_revision))
}
