//! All tables of a state, with their total size.
//!
//! A member clones its state several times for each log entry, and an entry changes few of the tables. So clones share
//! the tables in chunks, and a write copies only its own chunk.

use std::ops::Index;
use std::sync::Arc;

use crate::table::{Table, TableSpec};

/// The tables of one chunk. A protocol has about this many.
const CHUNK_TABLES: usize = 8;

/// The tables by their position in the catalog.
pub(crate) struct Tables {
    chunks: Vec<Arc<[Table]>>,
    size: Size,
}

/// The live rows of all tables that count for the quota, and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) rows: usize,
    pub(crate) bytes: u64,
    pub(crate) key_copy_bytes: u64,
}

impl Tables {
    pub(crate) fn new(specs: &[TableSpec]) -> Tables {
        let chunks = specs.chunks(CHUNK_TABLES).map(|specs| specs.iter().map(Table::new).collect());
        Tables { chunks: chunks.collect(), size: Size::default() }
    }

    pub(crate) fn size(&self) -> Size {
        self.size
    }

    pub(crate) fn get(&self, position: usize) -> Option<&Table> {
        self.chunks.get(position / CHUNK_TABLES)?.get(position % CHUNK_TABLES)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Table> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// Changes one table, drops the value that was derived from it, and updates the total size.
    #[inline]
    pub(crate) fn change<T>(&mut self, position: usize, change: impl FnOnce(&mut Table) -> T) -> T {
        let table = &mut Arc::make_mut(&mut self.chunks[position / CHUNK_TABLES])[position % CHUNK_TABLES];
        let before = Size { rows: table.rows.len(), bytes: table.bytes, key_copy_bytes: table.key_copy_bytes };
        let result = change(table);
        table.derived.take();
        if !table.id.is_decision_table() {
            self.size.rows = self.size.rows - before.rows + table.rows.len();
            self.size.bytes = self.size.bytes - before.bytes + table.bytes;
            self.size.key_copy_bytes = self.size.key_copy_bytes - before.key_copy_bytes + table.key_copy_bytes;
        }
        result
    }
}

impl Index<usize> for Tables {
    type Output = Table;

    fn index(&self, position: usize) -> &Table {
        &self.chunks[position / CHUNK_TABLES][position % CHUNK_TABLES]
    }
}

impl Clone for Tables {
    fn clone(&self) -> Tables {
        // Only an unshared chunk can have changed since the last clone. Without a flush, its replaced rows would stay
        // in memory until the next write.
        let changed = self.chunks.iter().filter(|chunk| Arc::strong_count(chunk) == 1);
        changed.flat_map(|chunk| chunk.iter()).for_each(Table::flush);
        Tables { chunks: self.chunks.clone(), size: self.size }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::Value as _;
    use crate::{History, LeaseId, State, TableId};

    #[test]
    fn a_write_copies_only_the_chunk_of_its_table() {
        let spec = |id| TableSpec { id: TableId(id), name: "rows", history: History::Kept };
        let mut state = State::new(&(0x10..0x1c).map(spec).collect::<Vec<_>>());
        let before = state.clone();
        let mut transaction = state.begin(1);
        transaction.put(TableId(0x1a), b"key", b"value", LeaseId::NONE);
        transaction.finish();
        let pairs = before.tables().chunks.iter().zip(&state.tables().chunks);
        assert_eq!(pairs.map(|(old, new)| Arc::ptr_eq(old, new)).collect::<Vec<_>>(), [true, false]);
        assert_eq!([&before, &state].map(State::rows), [0, 1]);
    }

    #[test]
    fn a_derived_value_lasts_until_its_own_table_changes() {
        let [accounts, keys] = [0x10, 0x11].map(TableId);
        let mut state = State::new(&[accounts, keys].map(|id| TableSpec { id, name: "rows", history: History::Kept }));
        let put = |state: &mut State, table| {
            let mut transaction = state.begin(1);
            transaction.put(table, b"key", b"value", LeaseId::NONE);
            transaction.finish();
        };
        assert_eq!(*state.derived(accounts, || "first"), "first");
        let before = state.clone();

        put(&mut state, keys);
        assert_eq!(*state.derived(accounts, || "second"), "first");

        put(&mut state, accounts);
        assert_eq!(*state.derived(accounts, || "third"), "third");
        assert_eq!(*before.derived(accounts, || "fourth"), "first");
    }

    #[test]
    fn a_deleted_row_is_freed_without_a_further_write() {
        let table = TableId(0x10);
        let mut state = State::new(&[TableSpec { id: table, name: "rows", history: History::Unversioned }]);
        let mut transaction = state.begin(1);
        transaction.put(table, b"key", b"value", LeaseId::NONE);
        transaction.finish();
        let row = state.get(table, b"key").unwrap().clone();
        let older = state.clone();
        let mut transaction = state.begin(2);
        transaction.delete(table, b"key");
        transaction.finish();
        let _newer = state.clone();
        drop(older);
        assert_eq!(row.touch(), 1, "`touch` reads the reference count");
    }
}
