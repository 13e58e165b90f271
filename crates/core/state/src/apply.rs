//! Applying a delta from the leader. The whole delta is validated first, so an invalid one changes nothing.
//!
//! A *delta* is the encoded list of one transaction's *edits*. The *feed* lists the resulting row changes for watchers.

use crate::bulk_delete::Bulk;
use crate::delta::{Delta, Edit, Edits, EditsMark, LAST_ADVANCE, MAX_ROW_BYTES, Malformed};
use crate::feed::Pending;
use crate::key::Key;
use crate::state::State;
use crate::table::TableId;

impl State {
    /// Applies one encoded delta from the leader's [`crate::Transaction::finish`], completely or not at all.
    ///
    /// # Errors
    /// If the bytes are not a delta for this state. Nothing has changed then.
    pub fn apply(&mut self, delta: &[u8]) -> Result<(), Malformed> {
        let mut applying = Applying::begin(self, delta)?;
        let left = applying.go_on(self, delta, u64::MAX);
        assert!(left.is_some(), "a delta without a bound is applied at once");
        Ok(())
    }

    /// Limits `rows` to the number of rows in the table.
    fn at_most(&self, table: TableId, rows: u64) -> u64 {
        rows.min(self.len(table) as u64)
    }

    /// Whether a delta can be applied, without applying any of it.
    pub(crate) fn check_delta(&self, delta: &Delta<'_>) -> Result<(), Malformed> {
        if delta.prepared_on() != self.revision() {
            return Err(Malformed::OtherRevision { prepared_on: delta.prepared_on(), revision: self.revision() });
        }

        let mut revision = self.revision() + u64::from(delta.claims_revision());
        let mut compacted = self.shared_compaction_point();
        let mut own_points = [0; TableId::GROUPS];
        let mut has_imported = false;
        for (index, edit) in delta.edits().enumerate() {
            match edit? {
                Edit::Put { table, .. }
                | Edit::Delete { table, .. }
                | Edit::DeleteKeeping { table, .. }
                | Edit::DeleteMany { table, .. }
                | Edit::Import { table, .. }
                | Edit::Withdraw { table, .. }
                    if self.catalog().position(table).is_none() =>
                {
                    return Err(Malformed::UnknownTable(table));
                }
                Edit::Put { table, .. }
                | Edit::Delete { table, .. }
                | Edit::DeleteKeeping { table, .. }
                | Edit::DeleteMany { table, .. }
                    if !delta.claims_revision() && self.catalog().is_versioned(table) =>
                {
                    return Err(Malformed::Unclaimed);
                }
                // Deleting a lease's versioned rows needs a revision. An import earlier in this delta may have attached
                // such a row, which the state does not show yet.
                Edit::Revoke { lease } | Edit::DeleteAttached { lease, .. }
                    if !delta.claims_revision() && (has_imported || self.has_versioned_rows(lease)) =>
                {
                    return Err(Malformed::Unclaimed);
                }
                Edit::Put { key, value, .. } if key.len() + value.len() > MAX_ROW_BYTES => {
                    return Err(Malformed::Oversized(key.len() + value.len()));
                }
                Edit::Compact { revision: requested } => {
                    if requested <= compacted || requested > revision {
                        return Err(Malformed::Compaction { requested, compacted, revision });
                    }
                    compacted = requested;
                }
                Edit::CompactTables { table, revision: requested } => {
                    let feed = self.find_feed(table).ok_or(Malformed::UnknownTable(table))?;
                    let compacted = self.feeds()[feed].compacted().max(compacted).max(own_points[table.group()]);
                    if requested <= compacted || requested > revision {
                        return Err(Malformed::Compaction { requested, compacted, revision });
                    }
                    own_points[table.group()] = requested;
                }
                Edit::Import { table, key, value, numbers } => {
                    self.validate_import(table, key, value, numbers, revision)?;
                    has_imported = true;
                }
                Edit::Advance { revision: requested } => {
                    if !delta.claims_revision() || index > 0 || requested <= revision || requested > LAST_ADVANCE {
                        return Err(Malformed::Advance { requested, revision });
                    }
                    revision = requested;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// The progress of a delta that is applied in parts. Until the last part, the state holds half a transaction and must
/// stay hidden from readers.
pub(crate) struct Applying {
    edits: EditsMark,
    /// The unfinished deletion of a range or of a lease's rows.
    bulk: Option<Bulk>,
    pending: Pending,
    time_milliseconds: u64,
}

impl Applying {
    /// Checks the whole delta. Nothing has changed if it cannot be applied.
    #[inline]
    pub(crate) fn begin(state: &mut State, delta: &[u8]) -> Result<Applying, Malformed> {
        let delta = Delta::decode(delta)?;
        state.check_delta(&delta)?;
        if delta.claims_revision() {
            state.claim_revision();
        }
        let time_milliseconds = delta.time_milliseconds();
        Ok(Applying { edits: delta.edits().mark(), bulk: None, pending: Pending::default(), time_milliseconds })
    }

    /// Applies edits and bulk deletions that cost about `most`, where one edit or short row costs 1. Returns the unused
    /// budget once the delta is complete, and `None` before.
    #[inline]
    pub(crate) fn go_on(&mut self, state: &mut State, delta: &[u8], most: u64) -> Option<u64> {
        let left = self.edit(state, delta, most)?;
        state.seal(self.time_milliseconds, std::mem::take(&mut self.pending));
        Some(left)
    }

    /// Like [`Applying::go_on`], but the changes enter the feed only with [`Applying::seal`].
    pub(crate) fn edit(&mut self, state: &mut State, delta: &[u8], most: u64) -> Option<u64> {
        let mut left = most;
        let mut edits = Edits::go_on(delta, self.edits);
        while left > 0 {
            if let Some(bulk) = self.bulk.take() {
                left = left.saturating_sub(self.delete_some(state, bulk, left));
                continue;
            }
            let Some(edit) = edits.next() else { return Some(left) };
            self.bulk = state.edit(&mut self.pending, edit.expect("every edit was decoded once before"));
            left -= 1;
        }
        self.edits = edits.mark();
        let catalog = state.catalog();
        self.pending.pack_full_parts(|table| catalog.history(table));
        None
    }

    /// Puts the changes into the feed of a state that has all edits.
    pub(crate) fn seal(self, state: &mut State) {
        state.seal(self.time_milliseconds, self.pending);
    }

    /// Deletes the next rows until they cost `most`, and returns their cost.
    fn delete_some(&mut self, state: &mut State, bulk: Bulk, most: u64) -> u64 {
        let part = bulk.part(state, most);
        let left = match bulk {
            Bulk::Following { table, first, rows } => {
                state.edit_delete_many(&mut self.pending, table, &first, part.rows);
                Bulk::Following { table, first, rows: rows - part.rows }
            }
            Bulk::Attached { lease, rows } => {
                state.edit_delete_attached(&mut self.pending, lease, part.rows);
                Bulk::Attached { lease, rows: rows - part.rows }
            }
        };
        self.bulk = (left.rows() > 0).then_some(left);
        part.cost
    }
}

impl State {
    /// Applies one edit. For a bulk deletion it returns the affected rows, which the caller must delete next.
    pub(crate) fn edit(&mut self, pending: &mut Pending, edit: Edit<'_>) -> Option<Bulk> {
        match edit {
            Edit::Put { table, key, value, lease } => self.edit_put(pending, table, key, &[value], lease),
            Edit::Delete { table, key } => self.edit_delete(pending, table, key),
            Edit::DeleteKeeping { table, key } => self.edit_delete_keeping(pending, table, key),
            Edit::DeleteMany { table, first, rows } => {
                return Some(Bulk::Following { table, first: Key::from(first), rows: self.at_most(table, rows) });
            }
            Edit::DeleteAttached { lease, rows } => {
                return Some(Bulk::Attached { lease, rows: rows.min(self.lease_row_count(lease) as u64) });
            }
            Edit::Grant { lease, ttl_milliseconds, owner } => self.edit_grant(lease, ttl_milliseconds, owner),
            Edit::Checkpoint { lease, remaining_milliseconds } => self.edit_checkpoint(lease, remaining_milliseconds),
            Edit::Revoke { lease } => {
                let has_ended = self.edit_end_lease(lease);
                return has_ended.then(|| Bulk::Attached { lease, rows: self.lease_row_count(lease) as u64 });
            }
            Edit::Compact { revision } => self.edit_compact(revision),
            Edit::CompactTables { table, revision } => self.edit_compact_tables(table, revision),
            Edit::Import { table, key, value, numbers } => self.edit_import(table, key, value, numbers),
            Edit::Withdraw { table, key } => self.edit_withdraw(table, key),
            Edit::Advance { revision } => self.edit_advance(revision),
        }
        None
    }
}
