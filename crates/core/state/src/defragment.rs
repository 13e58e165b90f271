//! Defragmentation: copies old rows to new addresses in memory. Readers see no change.
//!
//! The allocator has pages for each size, and one live row keeps a whole page. If the sizes of values change over time,
//! a few old rows keep many pages. Their copies fill few pages, and the others are freed.

use std::ops::Bound;

use crate::{Row, State};

/// A row counts as at least this many bytes against the limit of one [`State::defragment`] call.
const ROW_COST: usize = 256;

/// The progress of a pass over all tables.
#[derive(Clone, Debug, Default)]
pub struct Defragmentation {
    table: usize,
    /// The last key visited.
    after: Option<Vec<u8>>,
}

impl State {
    /// Copies the next rows of a pass, about `bytes` of them. False once the pass is over.
    pub fn defragment(&mut self, pass: &mut Defragmentation, bytes: usize) -> bool {
        let Some(table) = self.specs().get(pass.table).map(|spec| spec.id) else { return false };
        let compacted = self.compacted_of(table);

        let mut copies = Vec::new();
        let mut cost = 0;
        let after = pass.after.take();
        let from = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut rows = self.table(table).rows.range(from, Bound::Unbounded);
        while let Some((key, row)) = rows.next() {
            // Copy only rows from before the compaction point. The history refers to newer rows, so their old memory
            // would not be freed.
            if row.modified() < compacted {
                copies.extend(Row::from_encoded(row.encoded()).map(|copy| (key.to_vec(), copy)));
            }
            cost += row.encoded().len().max(ROW_COST);
            if cost >= bytes {
                pass.after = Some(key.to_vec());
                break;
            }
        }
        drop(rows);

        for (key, copy) in copies {
            self.replace_row(table, &key, copy);
        }

        pass.table += usize::from(pass.after.is_none());
        true
    }
}
