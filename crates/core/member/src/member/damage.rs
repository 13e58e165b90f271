//! Fault injection, in debug builds only: proves that the hash check finds any member whose state differs. It may not know what
//! rows mean.

use std::ops::Bound;

use state::{Damage, State, TableId};

use super::Member;

impl Member {
    /// Turns one bit of one row of everything that this member holds, as failing memory would, and says whether there is
    /// such a bit.
    pub fn damage(&mut self, table: TableId, key: &[u8], bit: usize, how: Damage) -> bool {
        if let Some(leading) = &mut self.leading {
            leading.states_mut().for_each(|state| {
                // A row that is not there yet, or not any more, has no bit to turn.
                state.damage(table, key, bit, how);
            });
        }
        if let Some(ahead) = &mut self.preparation.ahead {
            ahead.state_mut().damage(table, key, bit, how);
        }
        self.committed.damage(table, key, bit, how)
    }

    /// The same to the first row that has a value.
    pub(super) fn damage_some_row(&mut self, how: Damage) {
        if let Some((table, key)) = some_row(&self.committed) {
            self.damage(table, &key, 0, how);
        }
    }
}

fn some_row(state: &State) -> Option<(TableId, Vec<u8>)> {
    state.specs().iter().find_map(|spec| {
        let mut rows = state.range(spec.id, Bound::Unbounded, Bound::Unbounded);
        while let Some((key, row)) = rows.next() {
            if !row.value().is_empty() {
                return Some((spec.id, key.to_vec()));
            }
        }
        None
    })
}
