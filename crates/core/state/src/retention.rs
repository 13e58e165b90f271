//! Retention of history: its size, the choice of a compaction point, and the reclaiming of its memory.
//!
//! Each protocol has a feed and a compaction point of its own. Any of its tables names it: see [`TableId::group`].
//!
//! Cutting is a logged edit, effective at once and equal everywhere. Giving memory back is each member's own affair
//! and shows nowhere. Neither is decided here: the owner asks, proposes and calls.

use std::slice;

use crate::feed::{Changes, Feed};
use crate::formats::Formats;
use crate::history::{HistoryError, row_at};
use crate::row::Row;
use crate::state::State;
use crate::table::TableId;

/// The history above the compaction point: that of one protocol, or of all together.
#[derive(Clone, Copy)]
pub struct Retained<'a> {
    /// At least one.
    feeds: &'a [Feed],
    newest: u64,
}

impl Retained<'_> {
    /// The table by which [`Transaction::compact_tables`](crate::Transaction::compact_tables) compacts this history.
    pub fn table(&self) -> TableId {
        self.feeds[0].table()
    }

    /// What a compaction at the present revision would free. An estimate, but the same on all members.
    pub fn bytes(&self) -> u64 {
        self.feeds.iter().map(Feed::weight).sum()
    }

    /// The changes of the compaction point itself, beside [`Retained::bytes`]. They stay, because a watch may start there.
    pub fn bytes_at_point(&self) -> u64 {
        self.feeds.iter().map(Feed::weight_at_point).sum()
    }

    /// How many revisions changed its rows. A revision that changed several protocols counts for each.
    pub fn revisions(&self) -> usize {
        self.feeds.iter().map(Feed::revisions).sum()
    }

    /// The smallest revision whose compaction leaves at most these bytes and revisions: the compaction point if that is so already.
    pub fn revision_leaving(&self, bytes: u64, revisions: usize) -> u64 {
        self.first_revision_where(|revision| {
            let above = |feed: &Feed| feed.count_above(revision.max(feed.compacted()));
            self.feeds.iter().map(|feed| feed.weight_above(revision)).sum::<u64>() <= bytes
                && self.feeds.iter().map(above).sum::<usize>() <= revisions
        })
    }

    /// The newest revision that was written before `time_milliseconds`, if it is above the compaction point: what
    /// to compact so that younger history stays. Where leaders' clocks disagreed, one of those near to it.
    pub fn revision_before(&self, time_milliseconds: u64) -> Option<u64> {
        let of_feed = |feed: &Feed| {
            let first_kept = self.first_revision_where(|revision| {
                let next = feed.first_from(revision + 1);
                next.is_none_or(|(_, moment)| moment.time_milliseconds() >= time_milliseconds)
            });
            let (revision, moment) = feed.last_through(first_kept)?;
            (revision > feed.compacted() && moment.time_milliseconds() < time_milliseconds).then_some(revision)
        };
        self.feeds.iter().filter(|feed| feed.revisions() > 0).filter_map(of_feed).max()
    }

    /// The smallest revision from the compaction point to the newest for which `holds`, given that it holds for all
    /// above it. The newest if it holds for none.
    fn first_revision_where(&self, holds: impl Fn(u64) -> bool) -> u64 {
        let mut low = self.feeds.iter().map(Feed::compacted).min().unwrap_or_default();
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
    /// Whether one protocol can be compacted alone. Until then, all protocols share one compaction point.
    pub fn has_separate_histories(&self) -> bool {
        self.formats() >= Formats::Fourth || self.own_points().next().is_some()
    }

    /// The histories that can be compacted apart: one for each protocol, or one for all.
    pub fn histories(&self) -> impl Iterator<Item = Retained<'_>> {
        let together = if self.has_separate_histories() { 1 } else { usize::MAX };
        self.feeds().chunks(together).map(|feeds| Retained { feeds, newest: self.revision() })
    }

    /// [`Retained::bytes`] of all protocols.
    pub fn history_bytes(&self) -> u64 {
        self.feeds().iter().map(Feed::weight).sum()
    }

    /// [`Retained::revisions`] of all protocols.
    pub fn history_revisions(&self) -> usize {
        self.feeds().iter().map(Feed::revisions).sum()
    }

    /// What changed in all tables of this table's protocol from `from_revision` on, the newest revision included, in order.
    ///
    /// # Errors
    /// If `from_revision` is below the protocol's compaction point: a part of what is asked for is gone. A revision above the
    /// newest gives nothing, and no error.
    pub fn changes_of(&self, table: TableId, from_revision: u64) -> Result<Changes<'_>, HistoryError> {
        let feed = self.feed(table);
        changes_in(slice::from_ref(feed), feed.compacted(), from_revision)
    }

    /// What changed in all protocols. A protocol asks [`State::changes_of`].
    ///
    /// # Errors
    /// If `from_revision` is below the compaction point of any protocol.
    pub fn changes(&self, from_revision: u64) -> Result<Changes<'_>, HistoryError> {
        changes_in(self.feeds(), self.compacted(), from_revision)
    }

    /// [`State::changes_of`], and below the compaction point as well, as long as nothing of it was given back. So a compaction
    /// does not make a follower of the changes lose its place. How much is left differs between members. A protocol without
    /// declared tables has no changes.
    pub fn changes_left_of(&self, table: TableId, from_revision: u64) -> Option<Changes<'_>> {
        self.has_changes_from(table, from_revision).then(|| Changes::new(self.feeds_of(table), |_| from_revision))
    }

    /// [`State::get_at`] for each revision whose changes are [left](State::changes_left_of).
    ///
    /// # Errors
    /// The revision was given back, an import has replaced the rows since, or the table keeps no old rows.
    pub fn get_left_at(&self, table: TableId, key: &[u8], revision: u64) -> Result<Option<&Row>, HistoryError> {
        let rows = &self.tables()[self.position(table)];
        if rows.past.as_ref().is_some_and(|past| past.replaced_at < revision) && self.has_changes_from(table, revision)
        {
            Ok(row_at(rows, key, revision))
        } else {
            Err(HistoryError::Compacted { compacted: self.compacted_of(table) })
        }
    }

    /// Whether [`State::changes_left_of`] gives the changes.
    pub fn has_changes_from(&self, table: TableId, from_revision: u64) -> bool {
        self.feeds_of(table).iter().all(|feed| feed.is_whole_from(from_revision))
    }

    /// Whether everything is given back that was compacted.
    pub fn is_reclaimed(&self) -> bool {
        self.feeds().iter().all(Feed::is_reclaimed)
    }

    /// What it takes to give back all history that this state was ever given, in the unit of [`State::reclaim`]'s budget: only
    /// the difference of two of its values means anything.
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
