//! Leases: a life span, an owner, and the rows that go when it ends.
//!
//! Ordered trees: leases by id, and for each table an index (lease, key) of attached rows. The index holds exactly one
//! entry for every live row whose header names a lease, whether or not that lease exists, so it is a function of
//! the rows and is rebuilt from them.
//!
//! It knows no clock: deadlines live in the leader's memory, and running out is a change like any other. Which ids
//! and spans are allowed, and what a lease stands for, is the protocols' business.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::slice;
use std::sync::Arc;

use crate::table::TableId;
use crate::tree::{Range, Tree, Value};

/// A lease's number, chosen by its protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(pub i64);

impl LeaseId {
    /// No lease: what a row says that is attached to none. No lease can be granted under it.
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

/// What a lease takes, with what a leader remembers of it. A figure for deciding, equal on all members, not a measurement.
pub(crate) const LEASE_BYTES: u64 = 128;

/// What is known of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The span it was granted, in milliseconds. A new leader counts on from `remaining_milliseconds`.
    pub ttl_milliseconds: u64,
    /// What of the span was left at the last checkpoint, in milliseconds; the whole span if there was none since
    /// the grant.
    pub remaining_milliseconds: u64,
    /// The protocol it belongs to.
    pub owner: u8,
}

impl Value for Lease {}

/// Every lease and what is attached to it. Clone is a few pointers.
#[derive(Clone, Default)]
pub(crate) struct Leases {
    /// How many leases each owner has.
    by_owner: Arc<BTreeMap<u8, u64>>,
    by_id: Tree<Lease>,
    /// In order of the tables. A table has an index from its first attached row on.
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

    /// What all leases take, without the rows that are attached to them.
    pub(crate) fn bytes(&self) -> u64 {
        self.by_id.len() as u64 * LEASE_BYTES
    }

    pub(crate) fn iter(&self) -> LeaseIter<'_> {
        LeaseIter { range: self.by_id.iter() }
    }

    /// Leases whose ids are above `id`, in order.
    pub(crate) fn after(&self, id: Option<LeaseId>) -> LeaseIter<'_> {
        let range = match id {
            Some(id) => self.by_id.range(Bound::Excluded(&id.to_key()), Bound::Unbounded),
            None => self.by_id.iter(),
        };
        LeaseIter { range }
    }

    /// Moves a row's place in the index from one lease to another; either may be [`LeaseId::NONE`].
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

    /// Takes over the index of a table whose rows are taken over.
    pub(crate) fn take_index(&mut self, from: &Leases, table: TableId) {
        *self.index_mut(table) = from.index(table).cloned().unwrap_or_default();
    }

    pub(crate) fn rows(&self, id: LeaseId) -> LeaseRows<'_> {
        LeaseRows { id, tables: self.attached.iter(), current: None }
    }

    /// How many rows are attached to a lease.
    pub(crate) fn row_count(&self, id: LeaseId) -> usize {
        self.attached.iter().map(|(_, index)| index.count_prefix(&id.to_key())).sum()
    }

    /// The tables of which a row is attached to a lease.
    pub(crate) fn tables_of(&self, id: LeaseId) -> impl Iterator<Item = TableId> {
        self.attached.iter().filter(move |(_, index)| index.count_prefix(&id.to_key()) > 0).map(|(table, _)| *table)
    }

    /// Whether the index knows this row of this lease.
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

/// Leases in order of their ids.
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
