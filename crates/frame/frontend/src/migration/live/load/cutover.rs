//! The steps of a load after its commit, of one that clears first, and of one that was given up. Each step is bounded, and leaves all
//! that the next one needs in rows.
//!
//! A lease of the backup keeps its ID unless the cluster uses that ID for something else: for another protocol, or for other rows.
//! A client that holds such a lease would otherwise renew it, and rely on rows that are gone. A load that clears first cannot compare
//! the rows, so all its leases get new IDs.

use std::ops::Bound;

use node::ProtocolId;
use state::{LeaseId, Row, RowNumbers, TableId, TableSpec, Transaction};

use super::ROWS_PER_REQUEST;
use super::record::{LEASES, Load, Phase, ROW_PREFIX_BYTES, ROWS, StagedLease, row_key};
use crate::migration::live::IMPORTS;
use crate::migration::live::decide::Importable;

/// The time to live of leases while their protocol is closed: a year.
const HELD_MILLISECONDS: u64 = 365 * 86_400_000;

/// What the edits for one row write at most beside its key and value, in bytes.
const EDIT_BYTES: u64 = 128;

/// The kind of the rows in which leases of a live import wait.
const WAITING_LEASES: u8 = 0;

const STAGED: &str = "only checked rows are staged";

/// One step in the making.
pub(super) struct Cutover<'s, 't> {
    transaction: &'s mut Transaction<'t>,
    protocol: ProtocolId,
    target: &'s Importable,
    load: &'s mut Load,
    /// Rows and leases that this step has handled.
    handled: usize,
    bytes_left: u64,
}

/// The step has used up its budget.
struct Spent;

pub(super) fn numbers(row: &Row) -> RowNumbers {
    RowNumbers { created: row.created(), modified: row.modified(), version: row.version(), lease: row.lease() }
}

impl<'s, 't> Cutover<'s, 't> {
    /// A step that writes about `bytes` at most, or one row.
    pub(super) fn new(
        transaction: &'s mut Transaction<'t>,
        protocol: ProtocolId,
        target: &'s Importable,
        load: &'s mut Load,
        bytes: u64,
    ) -> Self {
        Cutover { transaction, protocol, target, load, handled: 0, bytes_left: bytes }
    }

    /// Goes through the phases until the budget is used up or the load is over.
    pub(super) fn step(mut self, random: u64) {
        while self.load.phase.has_steps() {
            let Ok(next) = self.finish_phase(random) else { return };
            self.load.phase = next;
            self.load.cursor = LeaseId::NONE;
        }
    }

    fn finish_phase(&mut self, random: u64) -> Result<Phase, Spent> {
        Ok(match self.load.phase {
            Phase::Idle | Phase::Staging | Phase::Refilling => self.load.phase,
            Phase::Closing => {
                self.for_old_leases(Self::hold)?;
                Phase::Emptying
            }
            Phase::Emptying => {
                self.unstage()?;
                self.empty()?;
                Phase::Releasing
            }
            Phase::Releasing => {
                self.for_old_leases(Self::release)?;
                Phase::Refilling
            }
            Phase::Discarding => {
                self.unstage()?;
                Phase::Idle
            }
            Phase::Holding => {
                self.for_old_leases(Self::hold)?;
                Phase::Clearing
            }
            Phase::Clearing => {
                self.remove_all(WAITING_LEASES)?;
                self.target.tables.iter().try_for_each(|table| self.clear(table))?;
                Phase::Revoking
            }
            Phase::Revoking => {
                self.for_old_leases(Self::revoke)?;
                Phase::Reserving
            }
            Phase::Reserving => {
                self.reserve(random)?;
                Phase::Placing
            }
            Phase::Placing => {
                self.place()?;
                Phase::Granting
            }
            Phase::Granting => {
                self.grant()?;
                self.load.revision = self.target.compact(self.transaction).expect("the commit has compacted as well");
                self.load.generation = self.load.run;
                Phase::Idle
            }
        })
    }

    /// Takes one row of this size from the budget. The first one always fits.
    fn spend(&mut self, bytes: usize) -> Result<(), Spent> {
        let bytes = bytes as u64 + EDIT_BYTES;
        if self.handled == ROWS_PER_REQUEST || (self.handled > 0 && bytes > self.bytes_left) {
            return Err(Spent);
        }
        self.handled += 1;
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        Ok(())
    }

    fn first(&self, table: TableId, prefix: &[u8]) -> Option<(Vec<u8>, Row)> {
        self.transaction.state().prefix(table, prefix).next().map(|(key, row)| (key.to_vec(), row.clone()))
    }

    fn staged_lease(&self, id: LeaseId) -> Option<StagedLease> {
        if id == LeaseId::NONE { None } else { StagedLease::of(self.transaction.state(), self.protocol, id) }
    }

    /// Removes the protocol's rows of one kind from the table of imports.
    fn remove_all(&mut self, kind: u8) -> Result<(), Spent> {
        while let Some((key, _)) = self.first(IMPORTS, &[self.protocol.0, kind]) {
            self.spend(key.len())?;
            self.transaction.delete(IMPORTS, &key);
        }
        Ok(())
    }

    fn unstage(&mut self) -> Result<(), Spent> {
        self.remove_all(ROWS)?;
        self.remove_all(LEASES)?;
        self.load.staged_bytes = 0;
        Ok(())
    }

    /// Removes the old rows that no rule merges. The others wait for [`Cutover::clear`].
    fn empty(&mut self) -> Result<(), Spent> {
        // All rows before the next one to handle are kept rows, so their number is its position.
        let mut position = usize::try_from(self.load.kept_rows).unwrap_or(usize::MAX);
        for table in self.target.tables {
            while let Some((key, _)) = self.transaction.state().nth(table.id, position) {
                self.spend(key.len())?;
                if self.target.rules.merges(table.id, &key) {
                    position += 1;
                    self.load.kept_rows += 1;
                } else {
                    self.transaction.withdraw(table.id, &key);
                }
            }
            position -= self.transaction.state().len(table.id);
        }
        Ok(())
    }

    /// Revokes a lease, unless that would delete a kept row.
    fn release(&mut self, id: LeaseId) {
        if self.transaction.state().lease_row_count(id) == 0 {
            self.revoke(id);
        }
    }

    /// Leases are not sorted by their owners, so those of other protocols cost as well.
    fn for_old_leases(&mut self, handle: fn(&mut Self, LeaseId)) -> Result<(), Spent> {
        loop {
            let after = Some(self.load.cursor).filter(|id| *id != LeaseId::NONE);
            let next = self.transaction.state().leases_after(after).next().map(|(id, lease)| (id, lease.owner));
            let Some((id, owner)) = next else { return Ok(()) };
            self.spend(0)?;
            if owner == self.protocol.0 {
                handle(self, id);
            }
            self.load.cursor = id;
        }
    }

    fn hold(&mut self, id: LeaseId) {
        self.transaction.grant(id, HELD_MILLISECONDS, self.protocol.0);
    }

    fn revoke(&mut self, id: LeaseId) {
        // Followers require a revision if the lease had rows when this step began.
        self.transaction.revision();
        self.transaction.revoke(id);
        if let Some(staged) = self.staged_lease(id).filter(|staged| staged.unmatched_rows > 0) {
            StagedLease { id: LeaseId::NONE, ..staged }.put(self.transaction, self.protocol, id);
        }
    }

    /// Removes the old rows of a table, and keeps what the protocol's rules want of them.
    fn clear(&mut self, table: &TableSpec) -> Result<(), Spent> {
        while let Some((key, old)) = self.first(table.id, &[]) {
            let staged_key = row_key(self.protocol, table.id, &key);
            let staged = self.transaction.state().get(IMPORTS, &staged_key);
            let staged = staged.map(|staged| Row::from_encoded(staged.value()).expect(STAGED));
            let merged = if !self.load.is_reset && self.target.rules.merges(table.id, &key) {
                self.target.rules.merge(table.id, &key, old.value(), staged.as_ref().map(Row::value))
            } else {
                None
            };
            self.spend(2 * key.len() + merged.as_ref().map_or(0, Vec::len))?;
            if let Some(mut lease) = self.staged_lease(old.lease()).filter(|lease| lease.unmatched_rows < u64::MAX) {
                let is_same = staged.as_ref() == Some(&old);
                lease.unmatched_rows = if is_same { lease.unmatched_rows.saturating_sub(1) } else { u64::MAX };
                lease.put(self.transaction, self.protocol, old.lease());
            }
            let numbers = staged.as_ref().map_or(RowNumbers { lease: LeaseId::NONE, ..numbers(&old) }, numbers);
            if let Some(row) = merged.and_then(|value| numbers.row(table, &key, &[&value]).ok()) {
                self.transaction.put(IMPORTS, &staged_key, row.encoded(), LeaseId::NONE);
            }
            self.transaction.withdraw(table.id, &key);
        }
        Ok(())
    }

    /// Grants the new leases before their rows come, so that no other protocol takes their IDs.
    fn reserve(&mut self, mut random: u64) -> Result<(), Spent> {
        loop {
            let after = StagedLease::key(self.protocol, self.load.cursor);
            let end = [self.protocol.0, ROWS];
            let mut rows = self.transaction.state().range(IMPORTS, Bound::Excluded(&after), Bound::Excluded(&end));
            let Some(in_backup) = rows.next().map(|(key, _)| StagedLease::id_in(key)) else { return Ok(()) };
            self.spend(0)?;
            let mut lease = self.staged_lease(in_backup).expect(STAGED);
            if self.load.clears_first || lease.id == LeaseId::NONE || self.transaction.state().lease(lease.id).is_some()
            {
                lease.id = self.transaction.state().unused_lease(random);
                random = lease.id.0.cast_unsigned() + 1;
            }
            if lease.id != in_backup {
                lease.put(self.transaction, self.protocol, in_backup);
                self.load.renumbered += 1;
            }
            self.hold(lease.id);
            self.load.cursor = in_backup;
        }
    }

    fn place(&mut self) -> Result<(), Spent> {
        while let Some((staged_key, staged)) = self.first(IMPORTS, &[self.protocol.0, ROWS]) {
            self.spend(2 * staged_key.len() + staged.value().len())?;
            let table = TableId(staged_key[ROW_PREFIX_BYTES - 1]);
            let key = &staged_key[ROW_PREFIX_BYTES..];
            let row = Row::from_encoded(staged.value()).expect(STAGED);
            let lease = self.staged_lease(row.lease()).map_or(LeaseId::NONE, |lease| lease.id);
            self.transaction.import_row(table, key, row.value(), RowNumbers { lease, ..numbers(&row) }).expect(STAGED);
            self.transaction.delete(IMPORTS, &staged_key);
        }
        Ok(())
    }

    fn grant(&mut self) -> Result<(), Spent> {
        while let Some((key, _)) = self.first(IMPORTS, &[self.protocol.0, LEASES]) {
            self.spend(0)?;
            let lease = self.staged_lease(StagedLease::id_in(&key)).expect(STAGED);
            self.transaction.grant(lease.id, lease.ttl_milliseconds, self.protocol.0);
            self.transaction.delete(IMPORTS, &key);
        }
        Ok(())
    }
}
