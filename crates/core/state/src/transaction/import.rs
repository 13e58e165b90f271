//! Imports into a running state. [`Transaction::import_row`] stores a row with the revisions and the version that it had in
//! another system. [`Transaction::withdraw`] removes a row.
//!
//! Neither call notifies watchers or keeps old versions, so clients must not use the table during an import. The
//! import's last transaction raises the revision, and compacts up to it. A table that was in use is also compacted
//! before the import.

use super::Transaction;
use crate::delta::{LAST_ADVANCE, MAX_ROW_BYTES};
use crate::import::{ImportError, RowNumbers};
use crate::row::Row;
use crate::state::{FIRST_REVISION, State};
use crate::table::TableId;

impl Transaction<'_> {
    /// Stores a row with the revisions, version and lease in `numbers`. Returns `false` if the same row already exists.
    /// The lease need not exist yet.
    ///
    /// # Errors
    /// The numbers are invalid or in the future, or the row is too large. Nothing is written then.
    ///
    /// # Panics
    /// If the table was not declared.
    pub fn import_row(
        &mut self,
        table: TableId,
        key: &[u8],
        value: &[u8],
        numbers: RowNumbers,
    ) -> Result<bool, ImportError> {
        let numbers = self.state.validate_import(table, key, value, numbers, self.state.revision())?;
        let is_there = |row: &Row| RowNumbers::of(row) == numbers && row.value() == value;
        if self.state.get(table, key).is_some_and(is_there) {
            return Ok(false);
        }
        self.open();
        self.delta.import_row(table, key, value, numbers);
        self.state.edit_import(table, key, value, numbers);
        Ok(true)
    }

    /// Deletes a row during an import. Returns whether the row existed.
    ///
    /// # Panics
    /// If the table was not declared.
    pub fn withdraw(&mut self, table: TableId, key: &[u8]) -> bool {
        let is_there = self.state.get(table, key).is_some();
        if is_there {
            self.open();
            self.delta.withdraw(table, key);
            self.state.edit_withdraw(table, key);
        }
        is_there
    }

    /// Moves on to a revision that another system reached. Nothing happens if this state is there already.
    ///
    /// # Errors
    /// The revision is above 2^62, which would leave too few revisions for later writes.
    ///
    /// # Panics
    /// If this transaction changed something already: its changes would be of two revisions.
    pub fn advance(&mut self, revision: u64) -> Result<(), ImportError> {
        if revision > LAST_ADVANCE {
            return Err(ImportError::Revision { newest: revision, revision: LAST_ADVANCE });
        }
        if revision > self.state.revision() {
            assert!(self.delta.is_empty(), "a transaction advances before it changes anything");
            if revision > self.revision() {
                self.delta.advance(revision);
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
    /// Validates a row for an import at `revision`, and returns the numbers that it will have.
    pub(crate) fn validate_import(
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
        if bytes > MAX_ROW_BYTES {
            return Err(ImportError::TooLarge(bytes));
        }

        Ok(RowNumbers { created, modified, version, lease })
    }
}
