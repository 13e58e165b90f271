//! Fault injection, in debug builds only: proves that the hash check finds a state that differs.

use crate::row::{Header, Row};
use crate::state::State;
use crate::table::TableId;

/// The kind of fault to inject into a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The member applied a different change than its peers. Its running hash differs from theirs at once.
    Divergence,
    /// Memory failed. The running hash shows the fault only after the row's next write. [`State::recompute_hash`] finds
    /// it at once.
    Decay,
}

impl State {
    /// Flips one bit of a row's value, and returns whether that bit exists. The row's header and the feed stay
    /// unchanged.
    pub fn damage(&mut self, table: TableId, key: &[u8], bit: usize, damage: Damage) -> bool {
        let Some(row) = self.get(table, key).cloned() else {
            return false;
        };
        let mut value = row.value().to_vec();
        let Some(byte) = value.get_mut(bit / 8) else {
            return false;
        };
        *byte ^= 1 << (bit % 8);
        let header =
            Header { created: row.created(), modified: row.modified(), version: row.version(), lease: row.lease() };
        let wrong = Row::build(header, &[&value]);
        match damage {
            Damage::Divergence => self.replace_row_and_hash(table, key, wrong),
            Damage::Decay => self.replace_row(table, key, wrong),
        }
        true
    }
}
