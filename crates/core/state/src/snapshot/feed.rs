//! Reading the feed section (the retained row changes) of a snapshot, and rebuilding the history of the tables from it.
//!
//! Changes come in their original order. A new row that is not live waits in the index of the history, because the
//! change that replaces it only refers to it. That change then decides whether the row stays indexed. Versions that
//! were superseded at or below the compaction point are left out.

use super::parts::require;
use super::reader::decode_row;
use super::{
    AFTER_DELETED, AFTER_HERE, AFTER_LIVE, BEFORE_EARLIER, BEFORE_HERE, BEFORE_NONE, BlockError, CHANGE, REVISION,
};
use crate::codec::Input;
use crate::feed::{Change, ChangeKind, Pending};
use crate::history::{Restored, is_indexed};
use crate::key::Key;
use crate::state::State;
use crate::table::TableId;

/// The bits of a change's flags that describe the new row. The other bits describe the old row.
const AFTER_BITS: u8 = 3;

/// How far the feed was read.
#[derive(Default)]
pub(super) struct FeedReader {
    open: Option<OpenEntry>,
    last_revision: Option<u64>,
    changes: u64,
}

/// The revision whose changes are being read.
struct OpenEntry {
    revision: u64,
    time_milliseconds: u64,
    /// The number of announced changes that are not read yet.
    missing: u64,
    pending: Pending,
}

impl FeedReader {
    /// How many changes were read.
    pub(super) fn changes(&self) -> u64 {
        self.changes
    }

    /// Whether every revision has the changes that it announced.
    pub(super) fn is_complete(&self) -> bool {
        self.open.is_none()
    }

    pub(super) fn read(&mut self, state: &mut State, input: &mut Input<'_>) -> Result<(), BlockError> {
        while !input.is_empty() {
            match (input.byte()?, self.open.take()) {
                (REVISION, None) => self.open = Some(self.open_entry(state, input)?),
                (CHANGE, Some(mut entry)) => {
                    let change = read_change(state, entry.revision, input)?;
                    state.record_change(&mut entry.pending, change);
                    entry.missing -= 1;
                    self.changes += 1;
                    self.open = Some(entry);
                }
                _ => {
                    return Err(BlockError::Inconsistent("a revision has more or fewer changes than it announced"));
                }
            }
            if let Some(entry) = self.open.take_if(|entry| entry.missing == 0) {
                state.push_to_feeds(entry.revision, entry.time_milliseconds, entry.pending);
            }
        }
        Ok(())
    }

    fn open_entry(&mut self, state: &State, input: &mut Input<'_>) -> Result<OpenEntry, BlockError> {
        let revision = input.integer()?;
        let time_milliseconds = input.integer()?;
        let missing = input.integer()?;
        require(self.last_revision.is_none_or(|last| last < revision), "its feed is not in order")?;
        let readable = state.shared_compaction_point()..=state.revision();
        require(readable.contains(&revision), "its feed has a revision that cannot be read")?;
        require(missing > 0, "its feed has a revision without changes")?;
        self.last_revision = Some(revision);
        Ok(OpenEntry { revision, time_milliseconds, missing, pending: Pending::default() })
    }
}

fn read_change(state: &mut State, revision: u64, input: &mut Input<'_>) -> Result<Change, BlockError> {
    let flags = input.byte()?;
    let table = TableId(input.byte()?);
    let key = input.counted()?;
    let position = state.catalog().position(table).ok_or(BlockError::Table(table))?;
    let compacted = state.compacted_of(table);
    require(revision >= compacted, "its feed has a change that is compacted")?;
    let earlier_changes = state.count_change(table);
    let tables = &state.tables()[position];

    let before_code = flags & !AFTER_BITS;
    let before = match (before_code, &tables.past) {
        (BEFORE_NONE, _) => None,
        (BEFORE_HERE, Some(_)) => Some(decode_row(input.counted()?, revision)?),
        (BEFORE_HERE, None) if flags & AFTER_BITS == AFTER_DELETED => Some(decode_row(input.counted()?, revision)?),
        (BEFORE_EARLIER, Some(past)) => {
            let earlier = past.last_through(key, revision.saturating_sub(1)).and_then(|(_, row)| row);
            Some(earlier.cloned().ok_or(BlockError::Inconsistent("a change names an earlier row that is not there"))?)
        }
        _ => {
            return Err(BlockError::Inconsistent("a change has a row before of an unknown kind"));
        }
    };
    let after_code = flags & AFTER_BITS;
    let after = match after_code {
        AFTER_DELETED => None,
        AFTER_HERE => Some(decode_row(input.counted()?, revision)?),
        AFTER_LIVE => {
            let live = tables.rows.get(key).cloned();
            Some(live.ok_or(BlockError::Inconsistent("a change names a live row that is not there"))?)
        }
        _ => {
            return Err(BlockError::Inconsistent("a change has a row after of an unknown kind"));
        }
    };
    require(
        after.as_ref().is_none_or(|after| after.modified() == revision),
        "a change and its row are of different revisions",
    )?;
    if tables.past.is_some() {
        require(before.is_some() || after.is_some(), "a row was deleted that was not there")?;
        if let Some(row) = before.as_ref().filter(|row| row.modified() < revision && revision > compacted) {
            let stays = after.is_none() || is_indexed(row, earlier_changes);
            let version = if stays { Restored::Version(row.clone()) } else { Restored::Nothing };
            state.restore_version(table, key, row.modified(), version);
        }
        let stored_after = match (&after, after_code) {
            (Some(row), AFTER_HERE) => Restored::Version(row.clone()),
            (None, _) if revision > compacted => Restored::Tombstone,
            _ => Restored::Nothing,
        };
        state.restore_version(table, key, revision, stored_after);
    }
    let kind = if after.is_some() { ChangeKind::Put } else { ChangeKind::Delete };
    Ok(Change { revision, table, kind, key: Key::from(key), before, after })
}
