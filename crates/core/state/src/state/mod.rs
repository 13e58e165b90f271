//! [`State`] and its reads: all tables, leases and feeds, with one revision and one running hash.
//!
//! A clone copies a few pointers. Readers get clones, the leader keeps one for each entry in flight, and a rollback
//! returns to one. A write copies the tree nodes that a clone shares, and changes the others in place. So reads never
//! wait, and see all tables at one revision.
//!
//! Only this folder can change the fields. Its methods keep tables, leases, feeds and the running hash consistent:
//!
//! - `edit` has the edits of transactions and deltas.
//! - `merge` takes over the tables of a branch.
//! - `restore` fills a state from a snapshot.
//! - `maintenance` has the local changes that no delta carries.
//! - `memory` tells what old clones cost, and when they are gone.
//!
//! The [crate's head](crate) defines feed, delta, compaction point and decision table.

mod edit;
mod maintenance;
mod memory;
mod merge;
mod restore;

use std::any::Any;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

pub use self::memory::Lineage;
pub(crate) use self::restore::TableLoader;
use crate::feed::Feed;
use crate::hash::{KeyHash, RunningHash};
use crate::history::{HistoryError, RangeAt, TableHistory};
use crate::lease::{Lease, LeaseId, LeaseIter, LeaseRows, Leases};
use crate::row::Row;
use crate::table::{Catalog, History, Table, TableId, TableSpec};
use crate::tables::Tables;
use crate::tree::{Range, Value};
use crate::work;

/// The revision of a new, empty state.
pub(crate) const FIRST_REVISION: u64 = 1;

/// The changes of a feed that can be read in about the time of finding one old row.
const CHANGES_PER_OLD_ROW: usize = 8;

/// All tables at one revision. A clone copies a few pointers, and never sees later writes.
#[derive(Clone)]
pub struct State {
    tables: Tables,
    leases: Leases,
    /// One for each protocol, in the order of their tables.
    feeds: Vec<Feed>,
    revision: u64,
    /// All protocols are compacted at least to here.
    compacted: u64,
    time_milliseconds: u64,
    hash: RunningHash,
    /// See [`State::allocated_bytes`].
    allocated_bytes: u64,
    /// See [`State::dropped`].
    is_dropped: bool,
    /// It is the last field, so that it is freed after the rows: see [`Lineage`].
    catalog: Arc<Catalog>,
}

impl State {
    /// An empty state: revision 1, nothing compacted.
    ///
    /// # Panics
    /// If two tables have one number, or one a number below [`TableId::FIRST`].
    pub fn new(specs: &[TableSpec]) -> State {
        let catalog = Catalog::new(specs);
        let tables = Tables::new(catalog.specs());
        let protocols = catalog.specs().chunk_by(|one, other| one.id.group() == other.id.group());
        let feeds = protocols.map(|specs| Feed::new(specs[0].id)).collect();
        State {
            catalog: Arc::new(catalog),
            tables,
            leases: Leases::default(),
            feeds,
            revision: FIRST_REVISION,
            compacted: 0,
            time_milliseconds: 0,
            hash: RunningHash::default(),
            allocated_bytes: 0,
            is_dropped: false,
        }
    }

    /// The declared tables and the decision tables, in order of their numbers.
    pub fn specs(&self) -> &[TableSpec] {
        self.catalog.specs()
    }

    /// The current revision. It starts at 1, and grows with each transaction that changes versioned rows or asks for a
    /// revision.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The leader's Unix time in milliseconds when the newest change was made; 0 if there was none. Clocks of
    /// successive leaders may disagree, so it may step back.
    pub fn time_milliseconds(&self) -> u64 {
        self.time_milliseconds
    }

    /// Skips `revisions_ahead` revisions and compacts all history, so that clients with an old revision get an error.
    /// Use it when this state founds a new ensemble, whose revisions must not overlap with those of the old one.
    pub fn begin_new_history(&mut self, revisions_ahead: u64) {
        self.revision = self.revision.saturating_add(revisions_ahead.max(1));
        self.edit_compact(self.revision);
        while self.reclaim(usize::MAX) > 0 {}
    }

    /// A counter of the grants, checkpoints and ends of leases. It is comparable only between a state and its
    /// ancestors.
    pub fn lease_edits(&self) -> u64 {
        self.leases.edits
    }

    /// The running hash over all rows and leases, the revision and the compaction points. Equal on all members
    /// that applied the same entries.
    pub fn hash(&self) -> u128 {
        self.hash.with_points(self.own_points()).finish(self.revision, self.compacted)
    }

    /// Computes [`State::hash`] by a full scan, which detects rows that were corrupted in memory. A member calls it
    /// when a new snapshot does not match the running hash.
    pub fn recompute_hash(&self) -> u128 {
        let mut hash = RunningHash::default();
        for (spec, table) in self.catalog.specs().iter().zip(self.tables.iter()) {
            let mut rows = table.rows.iter();
            while let Some((key, row)) = rows.next() {
                hash.add_row(KeyHash::new(spec.id, key), row);
            }
        }
        for (id, lease) in self.leases.iter() {
            hash.add_lease(id, lease);
        }
        hash.with_points(self.own_points()).finish(self.revision, self.compacted)
    }

    /// The bytes of all live keys, rows (with headers) and leases, as the quota counts them. Decision tables do not
    /// count.
    pub fn bytes(&self) -> u64 {
        self.tables.size().bytes + self.leases.bytes()
    }

    /// The number of live rows, without those of the decision tables.
    pub fn rows(&self) -> usize {
        self.tables.size().rows
    }

    /// The number of rows that have a lease.
    pub fn leased_rows(&self) -> usize {
        self.leases.attached_len()
    }

    /// The memory that further copies of long keys take, or will take when their rows are deleted.
    pub fn key_copy_bytes(&self) -> u64 {
        self.tables.size().key_copy_bytes
    }

    /// [`State::key_copy_bytes`] of one table.
    pub fn table_key_copy_bytes(&self, table: TableId) -> u64 {
        self.table(table).key_copy_bytes
    }

    /// [`State::bytes`] of one table.
    pub fn table_bytes(&self, table: TableId) -> u64 {
        self.table(table).bytes
    }

    /// [`State::bytes`] of the leases of one owner, without the rows that are attached to them.
    pub fn lease_bytes(&self, owner: u8) -> u64 {
        self.leases.bytes_of(owner)
    }

    /// How many rows a table has.
    pub fn len(&self, table: TableId) -> usize {
        self.table(table).rows.len()
    }

    /// The number of a table's rows that have a lease. Each also has an entry in the lease index.
    pub fn leased_len(&self, table: TableId) -> usize {
        self.leases.attached_in(table)
    }

    /// Whether a table has no rows.
    pub fn is_empty(&self, table: TableId) -> bool {
        self.table(table).rows.is_empty()
    }

    /// The current row of a key.
    pub fn get(&self, table: TableId, key: &[u8]) -> Option<&Row> {
        let row = self.table(table).rows.get(key).inspect(|row| row.fetch());
        work::read(row.map_or(0, Row::bytes_read));
        row
    }

    /// A value that is computed from the rows of one table, such as an index of permissions. `derive` runs once after each
    /// change of that table, and later clones of the state share its result. It must read no other table.
    ///
    /// # Panics
    /// If the table has a derived value of another type.
    pub fn derived<T: Any + Send + Sync>(&self, table: TableId, derive: impl FnOnce() -> T) -> &T {
        work::read(0);
        let value = self.table(table).derived.get_or_init(|| Arc::new(derive()));
        value.downcast_ref().expect("a table has one type of derived value")
    }

    /// The row at the zero-based index `before`, in key order. The earlier rows are not visited.
    pub fn nth(&self, table: TableId, before: usize) -> Option<(Vec<u8>, &Row)> {
        work::read(0);
        self.table(table).rows.nth(before)
    }

    /// Rows between two bounds, in order, from either end.
    pub fn range(&self, table: TableId, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Range<'_, Row> {
        work::read(0);
        self.table(table).rows.range(from, to)
    }

    /// Rows whose keys begin with `prefix`, in order, from either end.
    pub fn prefix(&self, table: TableId, prefix: &[u8]) -> Range<'_, Row> {
        work::read(0);
        self.table(table).rows.prefix(prefix)
    }

    /// How many rows lie between two bounds, without visiting them.
    pub fn count(&self, table: TableId, from: Bound<&[u8]>, to: Bound<&[u8]>) -> usize {
        work::read(0);
        self.table(table).rows.count(from, to)
    }

    /// The number of live rows and indexed old versions between two bounds. A read at an old revision visits at most
    /// this many keys.
    pub fn count_versions(&self, table: TableId, from: Bound<&[u8]>, to: Bound<&[u8]>) -> usize {
        let table = self.table(table);
        table.rows.count(from, to) + table.past.as_ref().map_or(0, |past| past.count(from, to))
    }

    /// One row as it was at `revision`.
    ///
    /// # Errors
    /// If the revision is below the compaction point or in the future.
    ///
    /// # Panics
    /// If the table keeps no history and the revision is not the current one.
    pub fn get_at(&self, table: TableId, key: &[u8], revision: u64) -> Result<Option<&Row>, HistoryError> {
        let row = self.readable_at(table, revision)?.row_at(key, revision);
        work::read(row.map_or(0, Row::bytes_read));
        Ok(row)
    }

    /// The last change of one row up to `revision`: its revision, and the row unless it was a deletion. `None` if there
    /// is no such change, or it is a compacted deletion.
    ///
    /// # Errors
    /// If the revision is below the compaction point or in the future.
    ///
    /// # Panics
    /// If the table keeps no history and the revision is not the current one.
    pub fn version_at(
        &self,
        table: TableId,
        key: &[u8],
        revision: u64,
    ) -> Result<Option<(u64, Option<&Row>)>, HistoryError> {
        let version = self.readable_at(table, revision)?.version_at(key, revision);
        Ok(version.filter(|(changed, row)| row.is_some() || *changed > self.compacted_of(table)))
    }

    /// The first key from `from` on that has an indexed old version, as each deleted key does. Members reclaim at
    /// different times, so no decision may depend on the result.
    pub fn first_superseded_key(&self, table: TableId, from: &[u8]) -> Option<Vec<u8>> {
        self.table(table).past.as_ref()?.first_key(from)
    }

    /// The leader's Unix time of a revision, in milliseconds. `None` if it is compacted, or changed no row of the
    /// table's protocol.
    pub fn time_of(&self, table: TableId, revision: u64) -> Option<u64> {
        let (found, entry) = self.feed(table).last_through(revision)?;
        (found == revision && revision > self.compacted_of(table)).then(|| entry.time_milliseconds())
    }

    /// Rows between two bounds as they were at `revision`, in order.
    ///
    /// # Errors
    /// If the revision is below the compaction point or in the future.
    ///
    /// # Panics
    /// If the table keeps no history and the revision is not the current one.
    pub fn range_at(
        &self,
        table: TableId,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        revision: u64,
    ) -> Result<RangeAt<'_>, HistoryError> {
        Ok(RangeAt::new(self.readable_at(table, revision)?, from, to, revision))
    }

    /// The first revision after `revision` that changed a row between two bounds. It takes time in proportion to
    /// [`State::count_versions`], however many other rows have changed.
    ///
    /// # Errors
    /// If the revision is below the compaction point or in the future.
    ///
    /// # Panics
    /// If the table keeps no history and the revision is not the current one.
    pub fn first_change_after(
        &self,
        table: TableId,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        revision: u64,
    ) -> Result<Option<u64>, HistoryError> {
        Ok(self.range_at(table, from, to, revision)?.first_later_change())
    }

    /// How many rows lay between two bounds at `revision`. Takes time in proportion to the changes since then, or
    /// to the keys between the bounds if that is quicker.
    ///
    /// # Errors
    /// If the revision is below the compaction point or in the future.
    ///
    /// # Panics
    /// If the table keeps no history and the revision is not the current one.
    pub fn count_at(
        &self,
        table: TableId,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        revision: u64,
    ) -> Result<usize, HistoryError> {
        let history = self.readable_at(table, revision)?;
        // One key needs one look-up, however many versions it has.
        if let Bound::Included(key) = from
            && from == to
        {
            return Ok(usize::from(history.row_at(key, revision).is_some()));
        }

        let present = history.table.rows.count(from, to);
        let count_by_keys = || {
            let mut range = RangeAt::new(history, from, to, revision);
            std::iter::from_fn(|| range.next().map(|_| ())).count()
        };
        let mut changes_left = self.count_versions(table, from, to).saturating_mul(CHANGES_PER_OLD_ROW);
        if changes_left < self.feed(table).count_above(revision) {
            return Ok(count_by_keys());
        }

        // Undo the effect of each later change on the count. Deletions are added first, so that the sum cannot
        // underflow.
        let mut created = 0;
        let mut deleted = 0;
        let mut changes = self.feed(table).changes(revision + 1);
        while let Some((_, change)) = changes.next_ref() {
            // One revision can have millions of changes, and the feed counts only the revision as work.
            if changes_left == 0 {
                return Ok(count_by_keys());
            }
            changes_left -= 1;
            work::read(0);

            if change.table != table || !within(change.key, from, to) {
                continue;
            }
            match (change.before, change.after) {
                (None, Some(_)) => created += 1,
                (Some(_), None) => deleted += 1,
                _ => {}
            }
        }

        debug_assert!(
            present + deleted >= created,
            "{created} rows of {table} were created since revision {revision}, more than there can be"
        );
        Ok((present + deleted).saturating_sub(created))
    }

    /// One lease.
    pub fn lease(&self, id: LeaseId) -> Option<&Lease> {
        self.leases.get(id)
    }

    /// A positive ID that no lease of any protocol has: the low 63 bits of `random`, or the next free ID after them.
    pub fn unused_lease(&self, random: u64) -> LeaseId {
        let mut id = (random.cast_signed() & i64::MAX).max(1);
        while self.lease(LeaseId(id)).is_some() {
            id = id.checked_add(1).unwrap_or(1);
        }
        LeaseId(id)
    }

    /// All leases, in order of their IDs.
    pub fn leases(&self) -> LeaseIter<'_> {
        self.leases.iter()
    }

    /// The leases with IDs above `id`, in order of their IDs. `None` selects all leases.
    pub fn leases_after(&self, id: Option<LeaseId>) -> LeaseIter<'_> {
        self.leases.after(id)
    }

    /// How many leases one owner has, without visiting them.
    pub fn lease_count_of(&self, owner: u8) -> usize {
        usize::try_from(self.leases.count_of(owner)).expect("the leases are in memory")
    }

    /// How many leases there are.
    pub fn lease_count(&self) -> usize {
        self.leases.len()
    }

    /// Rows attached to a lease, ordered by table and key.
    pub fn lease_rows(&self, id: LeaseId) -> LeaseRows<'_> {
        self.leases.rows(id)
    }

    /// The first key from `from` on that is attached to a lease in this table.
    pub fn first_leased_key(&self, id: LeaseId, table: TableId, from: &[u8]) -> Option<Vec<u8>> {
        self.leases.first_key(id, table, from)
    }

    /// How many rows are attached to a lease, without visiting them.
    pub fn lease_row_count(&self, id: LeaseId) -> usize {
        self.leases.row_count(id)
    }

    pub(crate) fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// All tables, in the order of [`State::specs`].
    pub(crate) fn tables(&self) -> &Tables {
        &self.tables
    }

    /// All leases, with the index of their rows.
    pub(crate) fn lease_store(&self) -> &Leases {
        &self.leases
    }

    /// One feed for each protocol, in the order of their tables.
    pub(crate) fn feeds(&self) -> &[Feed] {
        &self.feeds
    }

    /// The revision up to which all protocols are compacted.
    pub(crate) fn shared_compaction_point(&self) -> u64 {
        self.compacted
    }

    /// The compaction point of a table's protocol: the oldest revision that can be read or watched from; 0 if there
    /// never was one.
    pub fn compacted_of(&self, table: TableId) -> u64 {
        self.feed(table).compacted()
    }

    /// The highest compaction point of any protocol. A protocol uses [`State::compacted_of`].
    pub fn compacted(&self) -> u64 {
        self.feeds.iter().map(Feed::compacted).fold(self.compacted, u64::max)
    }

    /// [`Retained::bytes`](crate::Retained::bytes) of a table's protocol.
    pub fn history_bytes_of(&self, table: TableId) -> u64 {
        self.feed(table).weight()
    }

    /// The protocols that are compacted beyond the shared point, in order, each with its point.
    pub(crate) fn own_points(&self) -> impl Iterator<Item = (TableId, u64)> {
        let points = self.feeds.iter().map(|feed| (feed.table(), feed.compacted()));
        points.filter(|(_, point)| *point > self.compacted)
    }

    /// The index of the feed of a table's protocol, if the protocol declared a table.
    pub(crate) fn find_feed(&self, table: TableId) -> Option<usize> {
        self.feeds.iter().position(|feed| feed.table().group() == table.group())
    }

    /// # Panics
    /// If the protocol declared no table.
    fn feed_position(&self, table: TableId) -> usize {
        self.find_feed(table).unwrap_or_else(|| panic!("table {table} was not declared"))
    }

    pub(crate) fn feed(&self, table: TableId) -> &Feed {
        &self.feeds[self.feed_position(table)]
    }

    /// The index of a table in `tables`.
    ///
    /// # Panics
    /// If the table was not declared. Table numbers from outside the program must be validated first.
    pub(crate) fn position(&self, table: TableId) -> usize {
        self.catalog.position(table).unwrap_or_else(|| panic!("table {table} was not declared"))
    }

    /// Whether a change of this table's rows needs a revision.
    pub(crate) fn is_versioned(&self, table: TableId) -> bool {
        self.catalog.specs()[self.position(table)].history != History::Unversioned
    }

    /// Whether a lease has rows in a versioned table, so that its end needs a revision.
    pub(crate) fn has_versioned_rows(&self, lease: LeaseId) -> bool {
        self.leases.tables_of(lease).any(|table| self.is_versioned(table))
    }

    pub(crate) fn table(&self, table: TableId) -> &Table {
        &self.tables[self.position(table)]
    }

    fn readable_at(&self, id: TableId, revision: u64) -> Result<TableHistory<'_>, HistoryError> {
        let compacted = self.compacted_of(id);
        if revision < compacted {
            return Err(HistoryError::Compacted { compacted });
        }
        if revision > self.revision {
            return Err(HistoryError::Future { revision: self.revision });
        }
        let position = self.position(id);
        let kept = self.catalog.specs()[position].history == History::Kept;
        assert!(kept || revision == self.revision, "table {id} keeps no history, revision {revision} cannot be read");
        Ok(self.history(id, revision))
    }

    /// A table's history, for a read at `revision`.
    pub(crate) fn history(&self, id: TableId, revision: u64) -> TableHistory<'_> {
        let feed = self.feed(id);
        // The rows that the running transaction has replaced are not in the feed yet.
        let is_complete = revision >= self.revision || !feed.has_pending_changes();
        assert!(is_complete, "a transaction reads old revisions only before its first write");
        TableHistory { table: self.table(id), feed }
    }
}

/// Whether a key lies between two bounds.
fn within(key: &[u8], from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
    let above = match from {
        Bound::Included(from) => key >= from,
        Bound::Excluded(from) => key > from,
        Bound::Unbounded => true,
    };
    let below = match to {
        Bound::Included(to) => key <= to,
        Bound::Excluded(to) => key < to,
        Bound::Unbounded => true,
    };
    above && below
}

impl fmt::Debug for State {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("State")
            .field("revision", &self.revision)
            .field("compacted", &self.compacted())
            .field("hash", &format_args!("{:032x}", self.hash()))
            .field("bytes", &self.bytes())
            .field("leases", &self.leases.len())
            .finish_non_exhaustive()
    }
}
