//! The cost of bulk deletions: edits that delete a range or the rows of a lease without listing the keys.
//!
//! The unit of cost is the deletion of one short row. Long rows cost more, so parts of equal cost take similar time.

use std::ops::Bound;

use crate::delta::{Delta, Edit};
use crate::key::Key;
use crate::lease::LeaseId;
use crate::row::Row;
use crate::state::State;
use crate::table::{TableId, weight};
use crate::work;

/// Bytes of keys and values that are hashed and copied in the time of deleting a short row.
const BYTES_PER_ROW: u64 = 4096;

/// A bulk deletion, with the number of rows that remain.
pub(crate) enum Bulk {
    /// Consecutive rows, starting at the key `first`.
    Following { table: TableId, first: Key, rows: u64 },
    /// The rows of a lease, ordered by table and key.
    Attached { lease: LeaseId, rows: u64 },
}

/// The number and the cost of the rows that one step of a bulk deletion removes.
#[derive(Default)]
pub(crate) struct Part {
    pub(crate) rows: u64,
    pub(crate) cost: u64,
}

impl Bulk {
    pub(crate) fn rows(&self) -> u64 {
        let (Bulk::Following { rows, .. } | Bulk::Attached { rows, .. }) = self;
        *rows
    }

    /// The next rows to delete, up to the first row that brings their cost to `most`.
    pub(crate) fn part(&self, state: &State, most: u64) -> Part {
        let rows = self.rows();
        if rows.saturating_add(state.bytes() / BYTES_PER_ROW) < most {
            return Part { rows, cost: rows };
        }

        let take = |next_cost: &mut dyn FnMut() -> Option<u64>| {
            let mut part = Part::default();
            while part.rows < rows && part.cost < most {
                part.rows += 1;
                part.cost += next_cost().unwrap_or(1);
            }
            part
        };

        // These reads do not count as work, because the deletion reads and counts the same rows.
        work::uncounted(|| match self {
            Bulk::Following { table, first, .. } => {
                let mut found = state.range(*table, Bound::Included(first), Bound::Unbounded);
                take(&mut || found.next().map(|(key, row)| cost(key, row)))
            }
            Bulk::Attached { lease, .. } => {
                let mut found = state.lease_store().rows(*lease);
                take(&mut || found.next().and_then(|(table, key)| Some(cost(key, state.get(table, key)?))))
            }
        })
    }

    /// The cost of all rows. Counting stops above `most`.
    pub(crate) fn cost(&self, state: &State, most: u64) -> u64 {
        if self.rows() > most { self.rows() } else { self.part(state, most.saturating_add(1)).cost }
    }
}

fn cost(key: &[u8], row: &Row) -> u64 {
    1 + weight(key, row) / BYTES_PER_ROW
}

impl State {
    /// The cost of freeing the memory that only the older clone `earlier` holds. One short row costs 1.
    pub fn freeing_cost(&self, earlier: &State) -> u64 {
        let changes = self.history_steps().saturating_sub(earlier.history_steps());
        changes.saturating_add(earlier.bytes().saturating_sub(self.bytes()) / BYTES_PER_ROW)
    }

    /// The cost of the rows that a delta deletes without naming them, which make a short delta slow to apply. A short
    /// row costs 1. The rows are those of this state. Counting stops above `most`.
    pub fn unnamed_deletions(&self, delta: &[u8], most: u64) -> u64 {
        let Ok(delta) = Delta::decode(delta) else { return 0 };
        let deletions = delta.edits().map_while(Result::ok).filter_map(|edit| match edit {
            Edit::DeleteMany { table, first, rows } if self.catalog().position(table).is_some() => {
                Some(Bulk::Following { table, first: Key::from(first), rows })
            }
            Edit::DeleteAttached { lease, rows } => Some(Bulk::Attached { lease, rows }),
            Edit::Revoke { lease } => Some(Bulk::Attached { lease, rows: self.lease_row_count(lease) as u64 }),
            _ => None,
        });
        deletions.fold(0, |sum: u64, bulk| sum.saturating_add(bulk.cost(self, most.saturating_sub(sum))))
    }
}
