//! Filling an empty state from a snapshot. `snapshot::reader` decodes and validates the blocks, and calls these
//! methods.

use super::State;
use crate::hash::{KeyHash, RunningHash};
use crate::history::Restored;
use crate::lease::LeaseId;
use crate::row::Row;
use crate::table::{TableId, key_copy_bytes, weight};
use crate::tree::{Loader, OutOfOrder};

/// Collects the rows of one table, in key order.
pub(crate) struct TableLoader {
    table: TableId,
    position: usize,
    rows: Loader<Row>,
    bytes: u64,
    key_copy_bytes: u64,
}

impl TableLoader {
    pub(crate) fn new(state: &State, table: TableId) -> TableLoader {
        TableLoader { table, position: state.position(table), rows: Loader::new(), bytes: 0, key_copy_bytes: 0 }
    }

    /// The table's index in the catalog.
    pub(crate) fn position(&self) -> usize {
        self.position
    }
}

impl State {
    /// Sets the revision, the time, and the compaction points: `compacted` for all protocols, and `own_points` for
    /// those that are further. The error is a table in `own_points` whose protocol is unknown.
    pub(crate) fn restore_revisions(
        &mut self,
        revision: u64,
        compacted: u64,
        own_points: &[(TableId, u64)],
        time_milliseconds: u64,
    ) -> Result<(), TableId> {
        self.feeds.iter_mut().for_each(|feed| feed.restored(compacted));
        for &(table, point) in own_points {
            let position = self.find_feed(table).ok_or(table)?;
            self.feeds[position].restored(point);
        }
        self.revision = revision;
        self.compacted = compacted;
        self.time_milliseconds = time_milliseconds;
        Ok(())
    }

    /// Adds a row of the loader's table to the running hash.
    pub(crate) fn hash_restored_row(&mut self, loader: &TableLoader, key: &[u8], row: &Row) {
        self.hash.add_row(KeyHash::new(loader.table, key), row);
    }

    /// Sets the running hash of all rows and leases, in place of [`State::hash_restored_row`].
    pub(crate) fn restore_hash(&mut self, hash: RunningHash) {
        self.hash = hash;
    }

    /// Adds a row to the loader, the byte count and the lease index. An error makes the state unusable.
    pub(crate) fn restore_row(&mut self, loader: &mut TableLoader, key: &[u8], row: Row) -> Result<(), OutOfOrder> {
        loader.bytes += weight(key, &row);
        loader.key_copy_bytes += key_copy_bytes(key, &row);
        let lease = row.lease();
        loader.rows.push(key, row)?;
        self.leases.reattach(LeaseId::NONE, lease, loader.table, key);
        Ok(())
    }

    /// Makes the loader's rows readable.
    pub(crate) fn restore_table(&mut self, loader: TableLoader) {
        self.tables.change(loader.position, |table| {
            table.rows = loader.rows.finish();
            table.bytes = loader.bytes;
            table.key_copy_bytes = loader.key_copy_bytes;
        });
    }

    /// Sets a key's version at `revision` in the index of the table's history, if the table keeps one.
    pub(crate) fn restore_version(&mut self, table: TableId, key: &[u8], revision: u64, version: Restored) {
        let position = self.position(table);
        self.tables.change(position, |table| {
            if let Some(past) = &mut table.past {
                past.restore(key, revision, version);
            }
        });
    }
}
