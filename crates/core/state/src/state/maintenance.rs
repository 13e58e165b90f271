//! Local changes that are not replicated: freeing compacted history, moving rows in memory, and injecting faults.

use super::State;
use crate::history::{EARLY_CHANGES, is_indexed};
use crate::row::Row;
use crate::table::{TableId, weight};

impl State {
    /// Frees the old row versions of about `budget` compacted changes. Returns the number of revisions that remain to
    /// be freed. Clients see no change, so members may call this at different times.
    pub fn reclaim(&mut self, mut budget: usize) -> usize {
        let State { catalog, tables, feeds, .. } = self;
        let mut waiting = 0;
        // A member calls this after every turn of its event loop, and most turns compact nothing.
        for feed in feeds.iter_mut().filter(|feed| !feed.is_reclaimed()) {
            let used = feed.reclaim(budget, |revision, entry, index, change| {
                let is_deletion = change.after.is_none();
                let indexed = match change.before {
                    Some(before) if before.modified() == revision => {
                        entry.replaced_row(change.table, change.key, EARLY_CHANGES)
                    }
                    before => before.filter(|before| is_deletion || is_indexed(before, index)),
                };
                if indexed.is_none() && !is_deletion {
                    return;
                }

                let position = catalog.position(change.table).expect("a change is of a declared table");
                tables.change(position, |table| {
                    if let Some(past) = &mut table.past {
                        past.forget(change.key, indexed, is_deletion, revision);
                    }
                });
            });

            budget = budget.saturating_sub(used);
            waiting += feed.reclaimable();
        }
        waiting
    }

    /// Swaps a live row for one with the same header and length, so that byte counts and the lease index stay valid.
    /// The running hash stays valid only if the value is the same too.
    pub(crate) fn replace_row(&mut self, table: TableId, key: &[u8], row: Row) {
        self.allocated_bytes += weight(key, &row);
        let position = self.position(table);
        let replaced = self.tables.change(position, |table| table.rows.insert(key, row));
        assert!(replaced.is_some(), "only a live row is replaced");
    }

    /// Like [`State::replace_row`], but updates the running hash for the new value.
    #[cfg(debug_assertions)]
    pub(crate) fn replace_row_and_hash(&mut self, table: TableId, key: &[u8], row: Row) {
        let key_hash = crate::hash::KeyHash::new(table, key);
        let before = self.table(table).rows.get(key).cloned().expect("only a live row is replaced");
        self.hash.subtract_row(key_hash, &before);
        self.hash.add_row(key_hash, &row);
        self.replace_row(table, key, row);
    }
}
