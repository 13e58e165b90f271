//! Transactions of the leader: every write goes into the state and into the delta in one step.
//!
//! The *delta* is the encoded list of writes, which the log replicates. A transaction reads its own writes. Its first
//! change of a versioned row *claims* a revision: it raises the state's revision by one. Rolling back to a savepoint
//! puts an earlier clone of the state back and cuts the delta: there is no undo code. A transaction that wrote must be
//! finished, since its delta is the only way for other members to learn of it.
//!
//! A large deletion takes long, so the leader may *postpone* it ([`Transaction::postpone_above`]). The deletion then
//! enters only the delta, and the leader applies that delta in steps, like a follower.

mod import;

use std::ops::Bound;
use std::thread;

use bytes::Bytes;

use crate::bulk_delete::Bulk;
use crate::decisions::DEFAULT_DECISION_RECORDS;
use crate::delta::{BuilderMark, DeltaBuilder, MAX_ROW_BYTES};
use crate::feed::{Pending, deletion_bytes};
use crate::history::HistoryError;
use crate::key::Key;
use crate::lease::{LeaseClock, LeaseId};
use crate::state::State;
use crate::table::TableId;
use crate::work::{self, Work};

/// The peer protocol from which a deletion can keep its row.
const KEPT_DELETIONS_VERSION: u16 = 13;

/// An atomic change of any number of rows and leases.
#[must_use = "a transaction that wrote must be finished"]
pub struct Transaction<'a> {
    state: &'a mut State,
    time_milliseconds: u64,
    prepared_on: u64,
    delta: DeltaBuilder,
    pending: Pending,
    /// The cost above which a deletion may be postponed. Deleting one short row costs 1.
    postpone_threshold: usize,
    /// Whether [`Transaction::allow_postponing`] was called.
    may_postpone: bool,
    postponed: bool,
    /// The rows of all deleted ranges and leases. Together they count towards the threshold.
    bulk_rows: u64,
    /// The work of this thread when the transaction began.
    began: Work,
    /// The cost and the written bytes at which [`Transaction::is_spent`] becomes true.
    budget: (u64, u64),
    /// The records that each queue of a decision table keeps.
    pub(crate) decision_records: usize,
    peer_protocol: u16,
    /// See [`Transaction::set_deletion_room`].
    deletion_room: u64,
    /// The part of the time below a millisecond.
    microseconds: u16,
    lease_clock: Option<&'a dyn LeaseClock>,
}

/// A point to which a transaction can roll back. While it exists, writes copy the tree nodes that they change.
pub struct Savepoint {
    state: State,
    prepared_on: u64,
    delta: BuilderMark,
    changes: usize,
    postponed: bool,
}

impl State {
    /// Starts a transaction on the leader. `time_milliseconds` is the leader's Unix time, and goes into the delta.
    pub fn begin(&mut self, time_milliseconds: u64) -> Transaction<'_> {
        Transaction::new(self, time_milliseconds)
    }
}

impl<'a> Transaction<'a> {
    fn new(state: &'a mut State, time_milliseconds: u64) -> Transaction<'a> {
        let prepared_on = state.revision();
        Transaction {
            state,
            time_milliseconds,
            prepared_on,
            delta: DeltaBuilder::default(),
            pending: Pending::default(),
            postpone_threshold: usize::MAX,
            may_postpone: false,
            postponed: false,
            bulk_rows: 0,
            began: Work::so_far(),
            budget: (u64::MAX, u64::MAX),
            decision_records: DEFAULT_DECISION_RECORDS,
            peer_protocol: u16::MAX,
            deletion_room: u64::MAX,
            microseconds: 0,
            lease_clock: None,
        }
    }

    /// The reads and writes since the transaction began.
    pub fn work(&self) -> Work {
        Work::since(self.began)
    }

    /// Sets the limits for [`Transaction::is_spent`]: the [cost](Work::cost), and the bytes put. There are none by
    /// default.
    pub fn set_budget(&mut self, cost: u64, bytes_written: u64) {
        self.budget = (cost, bytes_written);
    }

    /// Whether the budget is used up. A caller that can split its work should then leave the rest to a later
    /// transaction.
    pub fn is_spent(&self) -> bool {
        let work = self.work();
        work.cost() >= self.budget.0 || work.bytes_written >= self.budget.1
    }

    /// Postpones deletions that cost more than `rows` short rows, once [`Transaction::allow_postponing`] was called.
    pub fn postpone_above(&mut self, rows: usize) {
        self.postpone_threshold = rows;
    }

    /// Sets the memory that the history of deleted ranges and leases may take. A deletion beyond it compacts its
    /// protocol's history up to itself. Watchers still get it, and the index of old versions does not grow.
    pub fn set_deletion_room(&mut self, bytes: u64) {
        self.deletion_room = bytes;
    }

    /// Promises that this transaction does not look at any row that it deletes from here on, nor puts one with such a
    /// key.
    pub fn allow_postponing(&mut self) {
        self.may_postpone = true;
    }

    /// Whether the delta holds a deletion that the state lacks. If so, the caller must discard this state, and apply
    /// the delta to the state from before the transaction.
    pub fn is_postponed(&self) -> bool {
        self.postponed
    }

    /// Whether to delete these rows later.
    fn postpones(&mut self, deletion: &Bulk) -> bool {
        let most = (self.postpone_threshold as u64).saturating_sub(self.bulk_rows);
        self.bulk_rows += deletion.rows();
        let postpones = self.may_postpone && deletion.cost(self.state, most) > most;
        self.postponed |= postpones;
        work::write(if postpones { 1 } else { usize::try_from(deletion.rows()).unwrap_or(usize::MAX).max(1) }, 0);
        postpones
    }

    /// The state with this transaction's writes in it. Its feed does not show them before the transaction is
    /// finished. After the first write, a read at an old revision panics: it needs a clone from before that write.
    pub fn state(&self) -> &State {
        self.state
    }

    /// The leader's Unix time that the delta carries.
    pub fn time_milliseconds(&self) -> u64 {
        self.time_milliseconds
    }

    /// The same time in microseconds. A leader gives each decision another one.
    pub fn time_microseconds(&self) -> u64 {
        self.time_milliseconds.saturating_mul(1000).saturating_add(self.microseconds.into())
    }

    /// Adds up to 999 microseconds to the time of [`State::begin`].
    pub fn set_microseconds(&mut self, microseconds: u16) {
        self.microseconds = microseconds;
    }

    /// The leader's deadlines. A decision in the background has none.
    pub fn lease_clock(&self) -> Option<&'a dyn LeaseClock> {
        self.lease_clock
    }

    /// Sets [`Transaction::lease_clock`].
    pub fn set_lease_clock(&mut self, clock: &'a dyn LeaseClock) {
        self.lease_clock = Some(clock);
    }

    /// The version of the peer protocol that all members support. Rows in the format of a later one must not be written.
    pub fn peer_protocol(&self) -> u16 {
        self.peer_protocol
    }

    /// Sets [`Transaction::peer_protocol`]. By default, every format may be written.
    pub fn set_peer_protocol(&mut self, version: u16) {
        self.peer_protocol = version;
    }

    /// Claims and returns the transaction's revision. The delta then raises the revision even if no row changes.
    pub fn revision(&mut self) -> u64 {
        if !self.claimed() {
            self.open();
            self.state.claim_revision();
        }
        self.state.revision()
    }

    /// Puts a row: creates it, or replaces its value and its lease.
    ///
    /// # Panics
    /// If the table was not declared, or key and value together exceed [`MAX_ROW_BYTES`].
    pub fn put(&mut self, table: TableId, key: &[u8], value: &[u8], lease: LeaseId) {
        self.put_parts(table, key, &[value], lease);
    }

    /// Like [`Transaction::put`], with the concatenation of `value` as the value.
    ///
    /// # Panics
    /// As [`Transaction::put`].
    pub fn put_parts(&mut self, table: TableId, key: &[u8], value: &[&[u8]], lease: LeaseId) {
        let bytes = key.len() + value.iter().map(|part| part.len()).sum::<usize>();
        assert!(bytes <= MAX_ROW_BYTES, "a row of {bytes} bytes, the limit is {MAX_ROW_BYTES}");
        debug_assert!(
            lease == LeaseId::NONE || self.state.lease(lease).is_some(),
            "a row is attached to lease {lease}, which does not exist"
        );
        work::write(1, bytes);
        self.delta.reserve_first(bytes);
        self.open_for(table);
        self.delta.put(table, key, value, lease);
        self.state.edit_put(&mut self.pending, table, key, value, lease);
    }

    /// Deletes a row. Returns whether it was there. Nothing is written if it was not.
    ///
    /// # Panics
    /// If the table was not declared.
    pub fn delete(&mut self, table: TableId, key: &[u8]) -> bool {
        if self.state.get(table, key).is_none() {
            return false;
        }
        work::write(1, key.len());
        self.open_for(table);
        self.delta.delete(table, key);
        self.state.edit_delete(&mut self.pending, table, key);
        true
    }

    /// Like [`Transaction::delete`], but the feed keeps the row with its deletion, also in a table that keeps only events.
    /// Until the upgrade is finished, it is a plain deletion.
    ///
    /// # Panics
    /// If the table was not declared.
    pub fn delete_keeping(&mut self, table: TableId, key: &[u8]) -> bool {
        if self.peer_protocol < KEPT_DELETIONS_VERSION {
            return self.delete(table, key);
        }
        if self.state.get(table, key).is_none() {
            return false;
        }

        work::write(1, key.len());
        self.open_for(table);
        self.delta.delete_keeping(table, key);
        self.state.edit_delete_keeping(&mut self.pending, table, key);
        true
    }

    /// Deletes all rows between two bounds. Returns how many there were. Nothing is written if there were none.
    ///
    /// # Panics
    /// If the table was not declared.
    pub fn delete_range(&mut self, table: TableId, from: Bound<&[u8]>, to: Bound<&[u8]>) -> usize {
        let rows = self.state.count(table, from, to);
        let first = self.state.range(table, from, to).next().map(|(key, _)| Key::from(key));
        let Some(first) = first else { return 0 };
        if rows == 1 {
            self.delete(table, &first);
            return 1;
        }
        self.open_for(table);
        self.make_room_to_delete(table, &first, rows);
        self.delta.delete_many(table, &first, rows as u64);
        if !self.postpones(&Bulk::Following { table, first: first.clone(), rows: rows as u64 }) {
            self.state.edit_delete_many(&mut self.pending, table, &first, rows as u64);
        }
        rows
    }

    /// Grants a lease. An existing lease is replaced, and keeps its rows.
    ///
    /// # Panics
    /// If the lease is [`LeaseId::NONE`].
    pub fn grant(&mut self, lease: LeaseId, ttl_milliseconds: u64, owner: u8) {
        assert_ne!(lease, LeaseId::NONE, "lease 0 means none");
        work::write(1, 0);
        self.open();
        self.delta.grant(lease, ttl_milliseconds, owner);
        self.state.edit_grant(lease, ttl_milliseconds, owner);
    }

    /// Records the remaining TTL of a lease for the next leader. Returns whether the lease exists.
    pub fn checkpoint(&mut self, lease: LeaseId, remaining_milliseconds: u64) -> bool {
        if self.state.lease(lease).is_none() {
            return false;
        }
        self.open();
        self.delta.checkpoint(lease, remaining_milliseconds);
        self.state.edit_checkpoint(lease, remaining_milliseconds);
        true
    }

    /// Deletes rows that are attached to a lease, ordered by table and key, up to `most` of them; the lease stays.
    pub fn delete_attached(&mut self, lease: LeaseId, most: usize) {
        let rows = most.min(self.state.lease_row_count(lease));
        if rows == 0 {
            return;
        }
        self.open_to_delete_attached(lease, rows);
        self.delta.delete_attached(lease, rows as u64);
        if !self.postpones(&Bulk::Attached { lease, rows: rows as u64 }) {
            self.state.edit_delete_attached(&mut self.pending, lease, rows as u64);
        }
    }

    /// Ends a lease. Returns whether it existed. Rows still attached to it are deleted first, ordered by table and
    /// key, as changes like any other.
    pub fn revoke(&mut self, lease: LeaseId) -> bool {
        if self.state.lease(lease).is_none() {
            return false;
        }
        self.open_to_delete_attached(lease, self.state.lease_row_count(lease));
        self.delta.revoke(lease);
        if !self.postpones(&Bulk::Attached { lease, rows: self.state.lease_row_count(lease) as u64 }) {
            self.state.edit_revoke(&mut self.pending, lease);
        }
        true
    }

    /// Moves the compaction point of a table's protocol to `revision`: reads there and above still work, those below do
    /// not any more.
    ///
    /// # Errors
    /// `Compacted` if the compaction point is there or above already; `Future` if the revision is in the future.
    /// Nothing is written then.
    ///
    /// # Panics
    /// If the protocol declared no table.
    pub fn compact_tables(&mut self, table: TableId, revision: u64) -> Result<(), HistoryError> {
        self.open_to_compact(self.state.compacted_of(table), revision)?;
        self.delta.compact_tables(table, revision);
        self.state.edit_compact_tables(table, revision);
        Ok(())
    }

    /// Moves the compaction point of all protocols. A protocol calls [`Transaction::compact_tables`].
    ///
    /// # Errors
    /// As [`Transaction::compact_tables`].
    pub fn compact(&mut self, revision: u64) -> Result<(), HistoryError> {
        self.open_to_compact(self.state.shared_compaction_point(), revision)?;
        self.delta.compact(revision);
        self.state.edit_compact(revision);
        Ok(())
    }

    fn open_to_compact(&mut self, compacted: u64, revision: u64) -> Result<(), HistoryError> {
        if revision <= compacted {
            return Err(HistoryError::Compacted { compacted });
        }
        if revision > self.state.revision() {
            return Err(HistoryError::Future { revision: self.state.revision() });
        }
        self.open();
        Ok(())
    }

    /// Saves the current point for [`Transaction::rollback`].
    pub fn savepoint(&self) -> Savepoint {
        Savepoint {
            state: self.state.clone(),
            prepared_on: self.prepared_on,
            delta: self.delta.mark(),
            changes: self.pending.changes.len(),
            postponed: self.postponed,
        }
    }

    /// Undoes all writes since `savepoint`, including the claim of a revision.
    ///
    /// # Panics
    /// If the savepoint is of another transaction, or of a point that was itself rolled back.
    pub fn rollback(&mut self, savepoint: &Savepoint) {
        assert_eq!(savepoint.prepared_on, self.prepared_on, "a savepoint of another transaction");
        self.delta.cut(savepoint.delta);
        self.pending.changes.truncate(savepoint.changes);
        self.postponed = savepoint.postponed;
        self.state.clone_from(&savepoint.state);
    }

    /// Ends the transaction and gives its delta; `None` if nothing was changed or claimed.
    pub fn finish(mut self) -> Option<Bytes> {
        if !self.wrote() {
            return None;
        }
        let claimed = self.claimed();
        self.state.seal(self.time_milliseconds, std::mem::take(&mut self.pending));
        // Reset the field that `drop` checks for unfinished writes.
        self.prepared_on = self.state.revision();
        Some(Bytes::from(std::mem::take(&mut self.delta).finish(claimed)))
    }

    /// Starts the delta, and claims a revision if the table is versioned.
    fn open_for(&mut self, table: TableId) {
        if self.state.is_versioned(table) {
            self.revision();
        } else {
            self.open();
        }
    }

    fn open_to_delete_attached(&mut self, lease: LeaseId, rows: usize) {
        if !self.state.has_versioned_rows(lease) {
            return self.open();
        }

        self.revision();
        if rows > 1 {
            let leases = self.state.lease_store();
            let first = work::uncounted(|| leases.rows(lease).next().map(|(table, key)| (table, Key::from(key))));
            let (table, first) = first.expect("the lease has rows");
            self.make_room_to_delete(table, &first, rows);
        }
    }

    /// Takes the history of a deletion from the room, and compacts if that is used up.
    fn make_room_to_delete(&mut self, table: TableId, first: &[u8], rows: usize) {
        let stored = self.state.table(table);
        if stored.past.is_none() {
            return;
        }

        // The first key may be far shorter than the others.
        let usual = deletion_bytes(&[]) + 3 * stored.key_copy_bytes / stored.rows.len().max(1) as u64;
        let left = self.deletion_room.checked_sub(rows as u64 * deletion_bytes(first).max(usual));
        self.deletion_room = left.unwrap_or(0);
        if left.is_none() {
            // An earlier deletion of this transaction may have compacted already.
            let _ = self.compact_tables(table, self.state.revision());
        }
    }

    fn claimed(&self) -> bool {
        self.state.revision() != self.prepared_on
    }

    fn wrote(&self) -> bool {
        self.claimed() || !self.delta.is_empty()
    }

    fn open(&mut self) {
        self.delta.open(self.prepared_on, self.time_milliseconds);
    }
}

/// Panics on unfinished writes, which would stay in the leader's state and never reach the other members.
impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        assert!(!self.wrote() || thread::panicking(), "a transaction wrote and was dropped without being finished");
    }
}
