//! Branches: a slow delta (the row changes of one transaction) is applied to a copy of the state, while other tables
//! keep changing in the original.
//!
//! A branch applies a bounded part of the delta at a time. The merge then takes over the changed tables, which costs a
//! few pointers. Invariant: **a merge gives the same state as [`State::apply`], or changes nothing.**

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::apply::Applying;
use crate::delta::{Delta, Edit, Malformed};
use crate::feed::Pending;
use crate::lease::LeaseId;
use crate::state::State;
use crate::table::TableId;

/// A delta, and the copy of a state that it is applied to.
pub struct Branch {
    delta: Bytes,
    /// The state from which the copy was taken.
    base: State,
    copy: State,
    applying: Applying,
    is_whole: bool,
}

/// The tables and leases that a delta names.
#[derive(Default)]
struct Affected {
    tables: BTreeSet<TableId>,
    leases: BTreeSet<LeaseId>,
}

impl Branch {
    /// Begins to apply a delta that was prepared on this state, or on [a later revision](State::at_revision) of it.
    ///
    /// # Errors
    /// The delta is malformed, or does not fit that state.
    pub fn new(state: &State, delta: Bytes) -> Result<Branch, Malformed> {
        let mut copy = state.at_revision(Delta::decode(&delta)?.prepared_on());
        let applying = Applying::begin(&mut copy, &delta)?;
        Ok(Branch { delta, base: state.clone(), copy, applying, is_whole: false })
    }

    /// The delta.
    pub fn delta(&self) -> &Bytes {
        &self.delta
    }

    /// Applies at most `most` further changes. Returns whether the branch is ready to be merged.
    pub fn go_on(&mut self, most: u64) -> bool {
        self.is_whole = self.is_whole || self.applying.edit(&mut self.copy, &self.delta, most).is_some();
        self.is_whole
    }

    /// Whether the branch is ready to be merged.
    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// Applies the delta to `state` by taking over the tables of the copy.
    ///
    /// # Errors
    /// The delta does not fit `state`, or one of its tables or leases changed since the copy was taken. `state` is
    /// unchanged. The error is the copy, whose memory takes long to free.
    ///
    /// # Panics
    /// If the delta is not completely applied to the copy.
    pub fn merge(self, state: &mut State) -> Result<(), Box<State>> {
        assert!(self.is_whole, "a branch is merged only after its whole delta is applied");
        let Branch { delta, base, mut copy, applying, .. } = self;
        let delta = Delta::decode(&delta).expect("the delta was decoded before");
        let affected = Affected::by(&delta, &base, state);
        let owner = |state: &State, lease| state.lease(lease).map(|lease| lease.owner);
        let fits = state.check_delta(&delta).is_ok()
            && affected.tables.iter().all(|&table| base.has_same_table(state, table))
            && affected.leases.iter().all(|&lease| owner(&base, lease) == owner(state, lease));
        if !fits {
            return Err(Box::new(copy));
        }
        state.take_tables(&base, &mut copy, &affected.tables, &affected.leases);
        for edit in delta.edits().map_while(Result::ok).filter(|edit| table_of(edit).is_none()) {
            // Only the edit itself is repeated. The rows that it deletes are gone from the tables already.
            state.edit(&mut Pending::default(), edit);
        }
        applying.seal(state);
        Ok(())
    }

    /// Cancels the branch and returns its copy, whose memory takes long to free.
    pub fn abandon(self) -> State {
        self.copy
    }
}

impl Affected {
    /// Collects the tables and leases of a delta. Deleting a lease's rows affects each table that holds such rows in
    /// either state.
    fn by(delta: &Delta<'_>, base: &State, state: &State) -> Affected {
        let mut affected = Affected::default();
        for edit in delta.edits().map_while(Result::ok) {
            affected.tables.extend(table_of(&edit));
            match edit {
                Edit::Revoke { lease } | Edit::DeleteAttached { lease, .. } => {
                    affected
                        .tables
                        .extend(base.lease_store().tables_of(lease).chain(state.lease_store().tables_of(lease)));
                    affected.leases.insert(lease);
                }
                Edit::Grant { lease, .. } | Edit::Checkpoint { lease, .. } => drop(affected.leases.insert(lease)),
                _ => {}
            }
        }
        affected
    }
}

fn table_of(edit: &Edit<'_>) -> Option<TableId> {
    match *edit {
        Edit::Put { table, .. }
        | Edit::Delete { table, .. }
        | Edit::DeleteKeeping { table, .. }
        | Edit::DeleteMany { table, .. }
        | Edit::Import { table, .. }
        | Edit::Withdraw { table, .. } => Some(table),
        _ => None,
    }
}
