//! The running hash: a 128-bit digest of all live rows and leases, updated with each change.
//!
//! Each row contributes the XXH3-128 of (table, hash of its key, hash of its row). The contributions are *added* modulo
//! 2^128, so the sum depends only on the live rows, not on their order or history. A put costs one subtraction and one
//! addition, and a full scan gives the same number.
//!
//! Key and row are hashed separately first, so bytes cannot move between them unnoticed. Two states that differ by
//! accident have the same sum with a probability of about 2^-128. The hash detects faults; it does not resist an
//! attacker who searches for collisions.
//!
//! The hash does not cover old row versions or the changes that are kept for watchers. Both follow from the same
//! writes.

use xxhash_rust::xxh3::xxh3_128;

use crate::lease::{Lease, LeaseId};
use crate::row::Row;
use crate::table::TableId;

/// Leases are hashed as if they were rows of this table, which no protocol can declare.
const LEASES: TableId = TableId(0x00);

/// The reserved table under which the compaction points of single protocols are hashed.
const POINTS: TableId = TableId(0x01);

/// The sum of the hashes of all live rows and leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunningHash(u128);

/// The hash of a key within its table, so that replacing a row hashes the key once.
#[derive(Clone, Copy)]
pub(crate) struct KeyHash {
    table: TableId,
    key: u128,
}

impl KeyHash {
    pub(crate) fn new(table: TableId, key: &[u8]) -> KeyHash {
        KeyHash { table, key: xxh3_128(key) }
    }

    /// The contribution to the sum of this key with the encoded row `content`.
    fn with(self, content: &[u8]) -> u128 {
        let mut bound = [0; 33];
        bound[0] = self.table.0;
        bound[1..17].copy_from_slice(&self.key.to_le_bytes());
        bound[17..].copy_from_slice(&xxh3_128(content).to_le_bytes());
        xxh3_128(&bound)
    }
}

impl RunningHash {
    pub(crate) fn add_row(&mut self, key: KeyHash, row: &Row) {
        self.add_encoded(key, row.encoded());
    }

    /// Adds an encoded row, without building a [`Row`].
    pub(crate) fn add_encoded(&mut self, key: KeyHash, row: &[u8]) {
        self.0 = self.0.wrapping_add(key.with(row));
    }

    pub(crate) fn subtract_row(&mut self, key: KeyHash, row: &Row) {
        self.0 = self.0.wrapping_sub(key.with(row.encoded()));
    }

    pub(crate) fn add_lease(&mut self, id: LeaseId, lease: &Lease) {
        self.0 = self.0.wrapping_add(lease_contribution(id, lease));
    }

    pub(crate) fn subtract_lease(&mut self, id: LeaseId, lease: &Lease) {
        self.0 = self.0.wrapping_sub(lease_contribution(id, lease));
    }

    /// Adds `after - before`.
    pub(crate) fn add_difference(&mut self, before: RunningHash, after: RunningHash) {
        self.0 = self.0.wrapping_add(after.0.wrapping_sub(before.0));
    }

    /// Adds the compaction points of the protocols that are compacted beyond the *shared point*, up to which all are
    /// compacted. One table identifies each protocol. Without such points, the sum is the same as in older releases.
    pub(crate) fn with_points(self, points: impl Iterator<Item = (TableId, u64)>) -> RunningHash {
        let contributions = points.map(|(table, point)| KeyHash::new(POINTS, &[table.0]).with(&point.to_le_bytes()));
        RunningHash(contributions.fold(self.0, u128::wrapping_add))
    }

    /// The hash that members compare. It covers the sum, the revision and the shared compaction point.
    pub(crate) fn finish(self, revision: u64, compacted: u64) -> u128 {
        let mut bound = [0; 32];
        bound[..16].copy_from_slice(&self.0.to_le_bytes());
        bound[16..24].copy_from_slice(&revision.to_le_bytes());
        bound[24..].copy_from_slice(&compacted.to_le_bytes());
        xxh3_128(&bound)
    }
}

fn lease_contribution(id: LeaseId, lease: &Lease) -> u128 {
    let mut content = [0; 17];
    content[..8].copy_from_slice(&lease.ttl_milliseconds.to_le_bytes());
    content[8..16].copy_from_slice(&lease.remaining_milliseconds.to_le_bytes());
    content[16] = lease.owner;
    KeyHash::new(LEASES, &id.to_key()).with(&content)
}
