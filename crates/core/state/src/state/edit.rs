//! The edits: all replicated changes of the state.
//!
//! Each edit has one function here. The leader's transaction and the followers call the same function, so their states
//! stay equal. Any sequence of validated edits keeps these invariants:
//!
//! - `hash` is the sum over all live rows and all leases;
//! - the lease index holds exactly the live rows that name a lease;
//! - a revision is claimed before the first row of a versioned table changes, and its changes enter the feed together,
//!   by `seal`.
//!
//! To *claim* a revision is to raise it by one. The *feed* lists a protocol's row changes for watchers, and `pending`
//! collects them until the transaction ends.

use std::ops::Bound;

use crate::feed::{CHANGE_OVERHEAD_BYTES, Change, ChangeKind, LONG_KEY_BYTES, Pending, deletion_bytes};
use crate::hash::KeyHash;
use crate::history::{EARLY_CHANGES, Restored};
use crate::import::RowNumbers;
use crate::key::Key;
use crate::lease::{Lease, LeaseId};
use crate::row::{Header, Row};
use crate::state::{FIRST_REVISION, State};
use crate::table::{History, TableId, weight};

impl State {
    /// Starts the next revision. The following row changes belong to it.
    pub(crate) fn claim_revision(&mut self) {
        self.revision += 1;
    }

    /// The revision for a change in this table. Unversioned rows always have the first revision. So it does not matter
    /// whether a transaction writes them before or after it claims its revision.
    fn revision_of(&self, table: TableId) -> u64 {
        if self.catalog.is_versioned(table) { self.revision } else { FIRST_REVISION }
    }

    /// Counts a change for its feed, and returns the number of earlier changes there in this revision.
    pub(crate) fn count_change(&mut self, table: TableId) -> usize {
        if !self.catalog.is_versioned(table) {
            return 0;
        }
        let position = self.feed_position(table);
        self.feeds[position].count_change()
    }

    /// Adds a change to `pending`. If the revision has already put that key, this indexes the row from before the
    /// revision. Otherwise a key that is always put twice might never have an indexed version.
    pub(crate) fn record_change(&mut self, pending: &mut Pending, change: Change) {
        if change.before.as_ref().is_some_and(|before| before.modified() == change.revision)
            && change.revision > self.compacted_of(change.table)
            && let Some(first) = pending.replaced_row(change.table, &change.key, EARLY_CHANGES)
            && first.modified() < change.revision
        {
            self.restore_version(change.table, &change.key, first.modified(), Restored::Version(first.clone()));
        }
        pending.changes.push(change);
    }

    pub(crate) fn edit_put(
        &mut self,
        pending: &mut Pending,
        table: TableId,
        key: &[u8],
        value: &[&[u8]],
        lease: LeaseId,
    ) {
        let revision = self.revision_of(table);
        let position = self.position(table);
        let earlier_changes = self.count_change(table);
        let replaced = self.tables.change(position, |rows| rows.put(key, value, lease, revision, earlier_changes));

        let key_hash = KeyHash::new(table, key);
        let mut before_lease = LeaseId::NONE;
        if let Some(before) = &replaced.before {
            self.hash.subtract_row(key_hash, before);
            before_lease = before.lease();
        }
        self.hash.add_row(key_hash, &replaced.after);
        self.allocated_bytes += CHANGE_OVERHEAD_BYTES + weight(key, &replaced.after);
        self.leases.reattach(before_lease, lease, table, key);

        if !self.catalog.is_versioned(table) {
            return;
        }
        let change = Change {
            revision,
            table,
            kind: ChangeKind::Put,
            key: Key::from(key),
            before: if self.catalog.specs()[position].history == History::Kept { replaced.before } else { None },
            after: Some(replaced.after),
        };
        self.record_change(pending, change);
    }

    pub(crate) fn edit_delete(&mut self, pending: &mut Pending, table: TableId, key: &[u8]) {
        let key = self.key_to_delete(table, key);
        self.delete_key(pending, table, key, false);
    }

    pub(crate) fn edit_delete_keeping(&mut self, pending: &mut Pending, table: TableId, key: &[u8]) {
        let key = self.key_to_delete(table, key);
        self.delete_key(pending, table, key, true);
    }

    /// The key for the change that deletes a row. A long key is shared with the row's put, while the feed has that put.
    fn key_to_delete(&self, table: TableId, key: &[u8]) -> Key {
        if key.len() >= LONG_KEY_BYTES
            && let Some(row) = self.tables[self.position(table)].rows.get(key)
            && let Some(known) = self.feed(table).long_key_of(row)
            && *known == *key
        {
            return known;
        }
        Key::from(key)
    }

    fn delete_key(&mut self, pending: &mut Pending, table: TableId, key: Key, keeps_row: bool) {
        let revision = self.revision_of(table);
        let position = self.position(table);
        let is_readable = revision > self.compacted_of(table);
        let Some(before) = self.tables.change(position, |rows| rows.delete(&key, revision, is_readable)) else {
            return;
        };
        self.allocated_bytes += deletion_bytes(&key);
        self.count_change(table);
        self.hash.subtract_row(KeyHash::new(table, &key), &before);
        self.leases.reattach(before.lease(), LeaseId::NONE, table, &key);
        if !self.catalog.is_versioned(table) {
            return;
        }
        let keeps_row = keeps_row || self.catalog.specs()[position].history == History::Kept;
        let change =
            Change { revision, table, kind: ChangeKind::Delete, key, before: keeps_row.then_some(before), after: None };
        self.record_change(pending, change);
    }

    /// Deletes up to `rows` consecutive rows, starting at the first key at or after `first`.
    pub(crate) fn edit_delete_many(&mut self, pending: &mut Pending, table: TableId, first: &[u8], rows: u64) {
        let mut found = self.range(table, Bound::Included(first), Bound::Unbounded);
        let mut keys: Vec<Key> = Vec::new();
        while (keys.len() as u64) < rows
            && let Some((key, _)) = found.next()
        {
            keys.push(self.key_to_delete(table, key));
        }
        for key in keys {
            self.delete_key(pending, table, key, false);
        }
    }

    /// Stores an imported row with its original revisions and version. The feed and the history do not record it.
    pub(crate) fn edit_import(&mut self, table: TableId, key: &[u8], value: &[u8], numbers: RowNumbers) {
        let RowNumbers { mut created, mut modified, version, lease } = numbers;
        if !self.is_versioned(table) {
            created = FIRST_REVISION;
            modified = FIRST_REVISION;
        }
        self.edit_withdraw(table, key);
        let row = Row::build(Header { created, modified, version, lease }, &[value]);
        let position = self.position(table);
        self.hash.add_row(KeyHash::new(table, key), &row);
        self.allocated_bytes += CHANGE_OVERHEAD_BYTES + weight(key, &row);
        self.leases.reattach(LeaseId::NONE, lease, table, key);
        self.tables.change(position, |rows| {
            rows.count(key, &row);
            rows.rows.insert(key, row);
        });
    }

    /// Removes a row during an import. The feed and the history do not record the removal.
    pub(crate) fn edit_withdraw(&mut self, table: TableId, key: &[u8]) {
        let position = self.position(table);
        let compacted = (self.history_bytes_of(table) == 0).then(|| self.compacted_of(table));
        let removed = self.tables.change(position, |rows| {
            if let (Some(past), Some(compacted)) = (&mut rows.past, compacted) {
                past.hide_all(compacted);
            }
            rows.rows.remove(key).inspect(|before| rows.uncount(key, before))
        });
        let Some(before) = removed else { return };
        self.hash.subtract_row(KeyHash::new(table, key), &before);
        self.leases.reattach(before.lease(), LeaseId::NONE, table, key);
    }

    /// Moves the transaction to a later revision. The caller has checked that no edit came before.
    pub(crate) fn edit_advance(&mut self, revision: u64) {
        assert!(self.revision < revision, "the revision only moves forward");
        self.revision = revision;
    }

    /// Grants a lease. An existing lease is replaced, and keeps its rows.
    pub(crate) fn edit_grant(&mut self, id: LeaseId, ttl_milliseconds: u64, owner: u8) {
        self.set_lease(id, Lease { ttl_milliseconds, remaining_milliseconds: ttl_milliseconds, owner });
    }

    /// Records the remaining TTL of a lease, if the lease exists.
    pub(crate) fn edit_checkpoint(&mut self, id: LeaseId, remaining_milliseconds: u64) {
        if let Some(&lease) = self.leases.get(id) {
            self.set_lease(id, Lease { remaining_milliseconds, ..lease });
        }
    }

    /// Deletes the rows attached to a lease, ordered by table and key, up to `most` of them.
    pub(crate) fn edit_delete_attached(&mut self, pending: &mut Pending, id: LeaseId, most: u64) {
        let before = self.leases.clone();
        let mut rows = before.rows(id);
        let mut deleted = 0;
        while deleted < most
            && let Some((table, key)) = rows.next()
        {
            self.edit_delete(pending, table, key);
            deleted += 1;
        }
    }

    /// Ends a lease, if it exists, and deletes the rows attached to it.
    pub(crate) fn edit_revoke(&mut self, pending: &mut Pending, id: LeaseId) {
        if self.edit_end_lease(id) {
            self.edit_delete_attached(pending, id, u64::MAX);
        }
    }

    /// Removes a lease, and returns whether it existed. The caller must delete its rows next.
    pub(crate) fn edit_end_lease(&mut self, id: LeaseId) -> bool {
        let ended = self.leases.remove(id);
        if let Some(lease) = &ended {
            self.hash.subtract_lease(id, lease);
        }
        ended.is_some()
    }

    pub(crate) fn set_lease(&mut self, id: LeaseId, lease: Lease) {
        if let Some(before) = self.leases.insert(id, lease) {
            self.hash.subtract_lease(id, &before);
        }
        self.hash.add_lease(id, &lease);
    }

    /// Moves the compaction point of all protocols. Readers see the new point at once; `reclaim` frees the memory
    /// later.
    pub(crate) fn edit_compact(&mut self, revision: u64) {
        assert!(self.compacted < revision && revision <= self.revision, "a compaction point moves forward");
        self.compacted = revision;
        self.feeds.iter_mut().for_each(|feed| feed.compact(revision));
    }

    /// Moves the compaction point of one table's protocol.
    pub(crate) fn edit_compact_tables(&mut self, table: TableId, revision: u64) {
        let position = self.feed_position(table);
        let feed = &mut self.feeds[position];
        assert!(feed.compacted() < revision && revision <= self.revision, "a compaction point moves forward");
        feed.compact(revision);
    }

    /// Ends a transaction: its changes enter the feeds, and its time becomes the state's.
    pub(crate) fn seal(&mut self, time_milliseconds: u64, pending: Pending) {
        self.time_milliseconds = time_milliseconds;
        self.push_to_feeds(self.revision, time_milliseconds, pending);
    }

    /// Gives each protocol's feed its changes of a revision.
    pub(crate) fn push_to_feeds(&mut self, revision: u64, time_milliseconds: u64, pending: Pending) {
        let State { catalog, feeds, .. } = self;
        pending.split(
            |table| catalog.history(table),
            |portion| {
                let feed = feeds.iter_mut().find(|feed| feed.table().group() == portion.table.group());
                feed.expect("a change is of a declared table").push(revision, time_milliseconds, portion);
            },
        );
    }
}
