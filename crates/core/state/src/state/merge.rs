//! The state's side of a [`Branch`](crate::Branch): making a copy, and taking over the tables that changed in the copy.

use std::collections::BTreeSet;

use super::State;
use crate::lease::LeaseId;
use crate::table::TableId;

impl State {
    /// A copy whose revision is at least `revision`. A delta that is prepared on it applies to this state once this one
    /// has [advanced](crate::Transaction::advance) that far.
    #[must_use]
    pub fn at_revision(&self, revision: u64) -> State {
        State { revision: self.revision.max(revision), ..self.clone() }
    }

    /// Whether a table is known to have the same rows and history in both states. Equal tables may give `false`.
    pub(crate) fn has_same_table(&self, other: &State, table: TableId) -> bool {
        let position = self.position(table);
        let own = &self.tables[position];
        let other = &other.tables[position];
        let pasts = own.past.as_ref().zip(other.past.as_ref());
        own.rows.is_unchanged(&other.rows) && pasts.is_none_or(|(own, other)| own.is_unchanged(other))
    }

    /// Takes over `tables` from `copy`, with their lease index, their share of the running hash, and the revision.
    ///
    /// `copy` was cloned from `base`, and only `tables` and `leases` have changed in it. In this state, those tables
    /// must still equal those of `base`. The caller then repeats the edits of the leases, and adds the revision's
    /// changes to the feed.
    pub(crate) fn take_tables(
        &mut self,
        base: &State,
        copy: &mut State,
        tables: &BTreeSet<TableId>,
        leases: &BTreeSet<LeaseId>,
    ) {
        // Undo the copy's lease edits, so that its hash differs from that of `base` only by the rows.
        for &id in leases {
            match base.lease(id) {
                Some(lease) => copy.set_lease(id, *lease),
                None => drop(copy.edit_end_lease(id)),
            }
        }
        self.hash.add_difference(base.hash, copy.hash);
        for &table in tables {
            let position = self.position(table);
            self.tables.change(position, |own| *own = copy.tables[position].clone());
            self.leases.take_index(&copy.leases, table);
        }
        self.allocated_bytes += copy.allocated_bytes - base.allocated_bytes;
        self.revision = copy.revision;
    }
}
