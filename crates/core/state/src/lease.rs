//! Leases: each has a TTL, an owner, and attached rows that are deleted when it ends.
//!
//! One tree holds the leases by ID. Each table has an index of (lease, key), with exactly one entry for every live row
//! that names a lease, even a missing lease. So a restore can rebuild the index from the rows.
//!
//! Deadlines exist only in the leader's memory, and an expiry arrives here as an ordinary delta. Protocols choose the
//! IDs, the TTLs and the meaning of their leases.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::slice;
use std::sync::Arc;

use crate::table::TableId;
use crate::tree::{Range, Tree, Value};

/// The leader's deadlines of leases, which no state holds.
pub trait LeaseClock {
    /// The milliseconds that a lease of `state` has left, or `None` if the leader does not know.
    ///
    /// Times count in whole milliseconds of the clock. So a grant with this TTL gives a deadline in the same millisecond.
    ///
    /// If the lease is overdue, the leader discards the decision, ends the lease, and decides the request again.
    fn remaining_milliseconds(&self, state: &crate::State, lease: LeaseId) -> Option<u64>;
}

/// A lease's number, chosen by its protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(pub i64);

impl LeaseId {
    /// The lease ID of a row without a lease. It cannot be granted.
    pub const NONE: LeaseId = LeaseId(0);

    /// Eight bytes that sort as the numbers do, negative ones first.
    pub(crate) fn to_key(self) -> [u8; 8] {
        (self.0.cast_unsigned() ^ 1 << 63).to_be_bytes()
    }

    pub(crate) fn from_key(key: [u8; 8]) -> LeaseId {
        LeaseId((u64::from_be_bytes(key) ^ 1 << 63).cast_signed())
    }
}

impl fmt::Display for LeaseId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:x}", self.0)
    }
}

/// The memory of one lease, including the leader's bookkeeping. It is a fixed estimate, equal on all members.
pub(crate) const LEASE_BYTES: u64 = 128;

/// The replicated part of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The granted TTL. A new leader counts down from `remaining_milliseconds` instead.
    pub ttl_milliseconds: u64,
    /// The remaining TTL at the last checkpoint, or the full TTL if there was none since the grant.
    pub remaining_milliseconds: u64,
    /// The protocol that owns the lease.
    pub owner: u8,
}

impl Value for Lease {}

/// All leases, and the index of their rows. A clone copies a few pointers.
#[derive(Clone, Default)]
pub(crate) struct Leases {
    /// How many leases each owner has.
    by_owner: Arc<BTreeMap<u8, u64>>,
    by_id: Tree<Lease>,
    /// The index of (lease, key) for each table, sorted by table. A table has an index from its first attached row on.
    attached: Arc<Vec<(TableId, Tree<()>)>>,
    /// See [`State::lease_edits`](crate::State::lease_edits).
    pub(crate) edits: u64,
}

impl Leases {
    pub(crate) fn get(&self, id: LeaseId) -> Option<&Lease> {
        self.by_id.get(&id.to_key())
    }

    pub(crate) fn insert(&mut self, id: LeaseId, lease: Lease) -> Option<Lease> {
        self.edits += 1;
        let replaced = self.by_id.insert(&id.to_key(), lease);
        self.change_owner(replaced.map(|lease| lease.owner), Some(lease.owner));
        replaced
    }

    pub(crate) fn remove(&mut self, id: LeaseId) -> Option<Lease> {
        self.edits += 1;
        let removed = self.by_id.remove(&id.to_key());
        self.change_owner(removed.map(|lease| lease.owner), None);
        removed
    }

    fn change_owner(&mut self, from: Option<u8>, to: Option<u8>) {
        if from == to {
            return;
        }
        let counts = Arc::make_mut(&mut self.by_owner);
        if let Some(from) = from {
            *counts.get_mut(&from).expect("each lease is counted for its owner") -= 1;
        }
        if let Some(to) = to {
            *counts.entry(to).or_default() += 1;
        }
    }

    /// [`Leases::bytes`] of one owner.
    pub(crate) fn bytes_of(&self, owner: u8) -> u64 {
        self.count_of(owner) * LEASE_BYTES
    }

    pub(crate) fn count_of(&self, owner: u8) -> u64 {
        self.by_owner.get(&owner).copied().unwrap_or(0)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// The estimated memory of all leases, without their rows.
    pub(crate) fn bytes(&self) -> u64 {
        self.by_id.len() as u64 * LEASE_BYTES
    }

    pub(crate) fn iter(&self) -> LeaseIter<'_> {
        LeaseIter { range: self.by_id.iter() }
    }

    /// Leases whose IDs are above `id`, in order.
    pub(crate) fn after(&self, id: Option<LeaseId>) -> LeaseIter<'_> {
        let range = match id {
            Some(id) => self.by_id.range(Bound::Excluded(&id.to_key()), Bound::Unbounded),
            None => self.by_id.iter(),
        };
        LeaseIter { range }
    }

    /// Moves a row's index entry from one lease to another. Either may be [`LeaseId::NONE`].
    pub(crate) fn reattach(&mut self, from: LeaseId, to: LeaseId, table: TableId, key: &[u8]) {
        if from == to {
            return;
        }
        let index = self.index_mut(table);
        if from != LeaseId::NONE {
            let removed = index.remove(&attached_key(from, key));
            assert!(removed.is_some(), "a row names lease {from} but the index does not know it");
        }
        if to != LeaseId::NONE {
            let replaced = index.insert(&attached_key(to, key), ());
            assert!(replaced.is_none(), "the index knows a row of lease {to} that did not name it");
        }
    }

    /// Replaces one table's lease index with its index in `from`, for [`Branch::merge`](crate::Branch::merge).
    pub(crate) fn take_index(&mut self, from: &Leases, table: TableId) {
        *self.index_mut(table) = from.index(table).cloned().unwrap_or_default();
    }

    pub(crate) fn rows(&self, id: LeaseId) -> LeaseRows<'_> {
        LeaseRows { id, tables: self.attached.iter(), current: None }
    }

    /// The first key from `from` on that a lease has in a table.
    pub(crate) fn first_key(&self, id: LeaseId, table: TableId, from: &[u8]) -> Option<Vec<u8>> {
        let mut attached = self.index(table)?.range(Bound::Included(&attached_key(id, from)), Bound::Unbounded);
        Some(attached.next()?.0.strip_prefix(&id.to_key())?.to_vec())
    }

    /// How many rows are attached to a lease.
    pub(crate) fn row_count(&self, id: LeaseId) -> usize {
        self.attached.iter().map(|(_, index)| index.count_prefix(&id.to_key())).sum()
    }

    /// The tables that hold rows of a lease.
    pub(crate) fn tables_of(&self, id: LeaseId) -> impl Iterator<Item = TableId> {
        self.attached.iter().filter(move |(_, index)| index.count_prefix(&id.to_key()) > 0).map(|(table, _)| *table)
    }

    /// Whether the index lists this row under this lease.
    pub(crate) fn names(&self, id: LeaseId, table: TableId, key: &[u8]) -> bool {
        id != LeaseId::NONE && self.index(table).is_some_and(|index| index.contains(&attached_key(id, key)))
    }

    /// How many rows of a table are attached to a lease.
    pub(crate) fn attached_in(&self, table: TableId) -> usize {
        self.index(table).map_or(0, Tree::len)
    }

    /// How many rows are attached to any lease.
    pub(crate) fn attached_len(&self) -> usize {
        self.attached.iter().map(|(_, index)| index.len()).sum()
    }

    fn index(&self, table: TableId) -> Option<&Tree<()>> {
        self.attached.iter().find(|(known, _)| *known == table).map(|(_, index)| index)
    }

    fn index_mut(&mut self, table: TableId) -> &mut Tree<()> {
        let attached = Arc::make_mut(&mut self.attached);
        let position = attached.binary_search_by_key(&table, |(known, _)| *known).unwrap_or_else(|position| {
            attached.insert(position, (table, Tree::new()));
            position
        });
        &mut attached[position].1
    }
}

fn attached_key(id: LeaseId, key: &[u8]) -> Vec<u8> {
    [&id.to_key(), key].concat()
}

/// Leases in order of their IDs.
pub struct LeaseIter<'a> {
    range: Range<'a, Lease>,
}

impl<'a> Iterator for LeaseIter<'a> {
    type Item = (LeaseId, &'a Lease);

    fn next(&mut self) -> Option<Self::Item> {
        let (key, lease) = self.range.next()?;
        let key = key.try_into().expect("lease keys are eight bytes");
        Some((LeaseId::from_key(key), lease))
    }
}

/// The rows attached to one lease, ordered by table and key. A lending cursor: a key lives until the next call.
pub struct LeaseRows<'a> {
    id: LeaseId,
    tables: slice::Iter<'a, (TableId, Tree<()>)>,
    /// The table that is being read, and how many of its rows are left.
    current: Option<(TableId, usize, Range<'a, ()>)>,
}

impl LeaseRows<'_> {
    /// The next attached row's table and key.
    #[expect(clippy::should_implement_trait, reason = "a lending cursor cannot be an Iterator")]
    pub fn next(&mut self) -> Option<(TableId, &[u8])> {
        let prefix = self.id.to_key();
        while self.current.as_ref().is_none_or(|(_, left, _)| *left == 0) {
            let (table, index) = self.tables.next()?;
            self.current = Some((*table, index.count_prefix(&prefix), index.prefix(&prefix)));
        }
        let (table, left, range) = self.current.as_mut()?;
        *left -= 1;
        let (key, ()) = range.next()?;
        Some((*table, &key[prefix.len()..]))
    }
}
