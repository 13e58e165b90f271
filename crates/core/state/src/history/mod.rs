//! Reads of one table at old revisions.
//!
//! # Problem
//!
//! An index of all old versions costs each put a second insertion into a tree, and a removal after the compaction.
//! That is most of a put's work, although few old versions are ever read.
//!
//! # Rule
//!
//! The change feed already holds each replaced row, under the revision that replaced it. So a read can *step back* from
//! any version to the one before it. The index holds only enough versions to keep such a walk short:
//!
//! - every eighth version of a key;
//! - each deletion, and the row that it deleted;
//! - the row before a revision that changed its key more than once, since such a revision can skip the eighth version;
//! - each row that a *late* change replaced. A step searches only the first changes of a revision, the *early* ones.
//!
//! Invariant: **each readable old version is in the index, or is the replaced row of an early change.**
//!
//! # Example
//!
//! A key got the versions 1 to 10 at the revisions 10, 20, …, 100. The index has version 8, and the table version 10.
//! A read at revision 65 starts at the next indexed version, of revision 80. The feed says that revision 80 replaced
//! the row of revision 70, and that revision 70 replaced the row of revision 60. That row is the result.

mod index;
mod range;

pub(crate) use self::index::{OldVersions, Restored};
pub use self::range::RangeAt;
use crate::feed::Feed;
use crate::row::Row;
use crate::table::Table;
use crate::work;

/// The index has each version whose number is a multiple of this. So a read steps back at most this often.
const INDEX_INTERVAL: u64 = 8;

/// The number of early changes in one revision of a protocol.
pub(crate) const EARLY_CHANGES: usize = 4;

/// The revision of a change, and the row that it wrote. A deletion has no row.
type Version<'a> = (u64, Option<&'a Row>);

/// The reason why a revision cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// The revision is below the compaction point.
    #[error("the requested revision is compacted: the oldest available revision is {compacted}")]
    Compacted {
        /// The oldest revision that can still be read.
        compacted: u64,
    },
    /// The revision is in the future.
    #[error("the requested revision is in the future: the newest revision is {revision}")]
    Future {
        /// The newest revision.
        revision: u64,
    },
}

/// Whether the index holds a row that a put replaced. `earlier_changes` came before that put in its feed's revision.
pub(crate) fn is_indexed(replaced: &Row, earlier_changes: usize) -> bool {
    earlier_changes >= EARLY_CHANGES || replaced.version().is_multiple_of(INDEX_INTERVAL)
}

/// A table with the change feed of its protocol.
#[derive(Clone, Copy)]
pub(crate) struct TableHistory<'a> {
    pub(crate) table: &'a Table,
    pub(crate) feed: &'a Feed,
}

impl<'a> TableHistory<'a> {
    /// The row of `key` that was current at `revision`.
    pub(crate) fn row_at(self, key: &[u8], revision: u64) -> Option<&'a Row> {
        self.version_at(key, revision)?.1
    }

    /// The last change of `key` up to `revision`.
    pub(crate) fn version_at(self, key: &[u8], revision: u64) -> Option<Version<'a>> {
        self.search(key, self.table.rows.get(key), revision)
    }

    /// [`TableHistory::version_at`] for a caller that has looked up the `live` row.
    fn search(self, key: &[u8], live: Option<&'a Row>, revision: u64) -> Option<Version<'a>> {
        if let Some(row) = live.filter(|row| row.modified() <= revision) {
            return Some((row.modified(), live));
        }
        let index = self.table.past.as_ref()?;
        let mut later = index.first_after(key, revision).or(live.map(Row::modified));
        while let Some(row) = later.and_then(|later| self.step_back(key, later)) {
            if row.modified() <= revision {
                return Some((row.modified(), Some(row)));
            }
            later = Some(row.modified());
        }
        // The walk has reached the key's creation or a late change. The version before either is indexed.
        index.last_through(key, revision)
    }

    /// The first revision after `revision` that changed `key`.
    fn first_change_after(self, key: &[u8], live: Option<&'a Row>, revision: u64) -> Option<u64> {
        let indexed = self.table.past.as_ref().and_then(|index| index.first_after(key, revision));
        let mut first = indexed.or(live.map(Row::modified)).filter(|first| *first > revision)?;

        // No earlier version after `revision` is indexed, so the steps back find them all.
        while let Some(row) = self.step_back(key, first).filter(|row| row.modified() > revision) {
            first = row.modified();
        }
        Some(first)
    }

    /// The row of `key` that `revision` replaced, if an early change did that.
    fn step_back(self, key: &[u8], revision: u64) -> Option<&'a Row> {
        work::read(0);
        let (_, entry) = self.feed.first_from(revision).filter(|(found, _)| *found == revision)?;
        // The filter ends the walk even if a snapshot has given a false feed.
        entry.replaced_row(self.table.id, key, EARLY_CHANGES).filter(|row| row.modified() < revision)
    }
}
