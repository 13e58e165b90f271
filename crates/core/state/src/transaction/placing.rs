//! Rows that another system made, one transaction after another: they keep the numbers that it gave them. It does not know where they
//! come from.
//!
//! Placing a row enters neither the feed nor the history. So a table has to be out of use while rows are placed in it. Before it comes
//! into use, a transaction claims a revision and compacts up to there. A table that was in use is compacted before as well.

use super::Transaction;
use crate::delta::{LAST_ADVANCE, MAX_LARGE_ROW_BYTES};
use crate::import::{ImportError, RowNumbers};
use crate::row::Row;
use crate::state::{FIRST_REVISION, State};
use crate::table::TableId;

impl Transaction<'_> {
    /// Puts a row with these numbers; says whether it was not there already. Its lease need not exist yet.
    ///
    /// # Errors
    /// It cannot be a row of this state. Nothing is written then.
    ///
    /// # Panics
    /// If the table was not declared.
    pub fn place(
        &mut self,
        table: TableId,
        key: &[u8],
        value: &[u8],
        numbers: RowNumbers,
    ) -> Result<bool, ImportError> {
        let numbers = self.state.placeable(table, key, value, numbers, self.state.revision())?;
        let bytes = key.len() + value.len();
        if bytes > self.state.max_row_bytes() {
            return Err(ImportError::NeedsUpgrade(bytes));
        }
        let is_there = |row: &Row| RowNumbers::of(row) == numbers && row.value() == value;
        if self.state.get(table, key).is_some_and(is_there) {
            return Ok(false);
        }
        self.open();
        self.draft.place(table, key, value, numbers);
        self.state.edit_place(table, key, value, numbers);
        Ok(true)
    }

    /// Deletes a row that was placed; says whether it was there.
    ///
    /// # Panics
    /// If the table was not declared.
    pub fn withdraw(&mut self, table: TableId, key: &[u8]) -> bool {
        let is_there = self.state.get(table, key).is_some();
        if is_there {
            self.open();
            self.draft.withdraw(table, key);
            self.state.edit_withdraw(table, key);
        }
        is_there
    }

    /// Moves on to a revision that another system reached. Nothing happens if this state is there already.
    ///
    /// # Errors
    /// So many revisions would be used up that the rest may not be enough.
    ///
    /// # Panics
    /// If this transaction changed something already: its changes would be of two revisions.
    pub fn advance(&mut self, revision: u64) -> Result<(), ImportError> {
        if revision > LAST_ADVANCE {
            return Err(ImportError::Revision { newest: revision, revision: LAST_ADVANCE });
        }
        if revision > self.state.revision() {
            assert!(self.draft.is_empty(), "a transaction advances before it changes anything");
            if revision > self.revision() {
                self.draft.advance(revision);
                self.state.edit_advance(revision);
            }
        }
        Ok(())
    }
}

impl RowNumbers {
    fn of(row: &Row) -> RowNumbers {
        let created = row.created();
        let modified = row.modified();
        RowNumbers { created, modified, version: row.version(), lease: row.lease() }
    }
}

impl State {
    /// The numbers that a row has if it is placed at this revision.
    pub(crate) fn placeable(
        &self,
        table: TableId,
        key: &[u8],
        value: &[u8],
        numbers: RowNumbers,
        revision: u64,
    ) -> Result<RowNumbers, ImportError> {
        let RowNumbers { mut created, mut modified, version, lease } = numbers;
        if !self.is_versioned(table) {
            created = FIRST_REVISION;
            modified = FIRST_REVISION;
        }
        if created == 0 || modified < created || !(1..u64::MAX - 1).contains(&version) {
            return Err(ImportError::Numbers { created, modified, version });
        }
        if modified > revision {
            return Err(ImportError::Revision { newest: modified, revision });
        }
        let bytes = key.len().saturating_add(value.len());
        if bytes > MAX_LARGE_ROW_BYTES {
            return Err(ImportError::TooLarge(bytes));
        }
        Ok(RowNumbers { created, modified, version, lease })
    }
}
