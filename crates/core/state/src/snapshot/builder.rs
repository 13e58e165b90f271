//! Writing a snapshot from a sorted stream of rows, without building a state. Only one block is in memory.

use std::collections::BTreeMap;

use super::chain::ChainWriter;
use super::parts::{Begin, End, TableHeader, put_begin, put_end, put_lease, put_row};
use super::{BEGIN, END, HEADER_BYTES, LEASES, PAYLOAD_BYTES, ROWS};
use crate::hash::{KeyHash, RunningHash};
use crate::lease::{LEASE_BYTES, Lease, LeaseId};
use crate::row::Row;
use crate::table::{TableId, TableSpec, weight};

/// Builds a snapshot row by row, and passes each finished block to the callback `take`.
pub struct SnapshotBuilder<F> {
    take: F,
    chain: ChainWriter,
    block: Vec<u8>,
    /// The table of the rows in the block.
    table: Option<TableId>,
    /// The key of the last row in the block.
    last: Vec<u8>,
    revision: u64,
    hash: RunningHash,
    bytes: u64,
}

/// The size and the hash of a finished snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// [`State::bytes`](crate::State::bytes) of the restored state.
    pub bytes: u64,
    /// [`State::hash`](crate::State::hash) of the restored state.
    pub hash: u128,
}

impl<E, F: FnMut(&[u8]) -> Result<(), E>> SnapshotBuilder<F> {
    /// Begins a snapshot of a state at this revision, up to which everything is compacted. `rows` has the number of
    /// rows of each table; without an entry, a table is empty.
    ///
    /// # Errors
    /// The error of `take`.
    pub fn begin(
        tables: &[TableSpec],
        rows: &BTreeMap<TableId, u64>,
        revision: u64,
        time_milliseconds: u64,
        take: F,
    ) -> Result<SnapshotBuilder<F>, E> {
        let count = |spec: &TableSpec| rows.get(&spec.id).copied().unwrap_or_default();
        let mut headers: Vec<TableHeader> = tables.iter().map(|spec| TableHeader::new(spec, count(spec))).collect();
        headers.retain(|header| !header.id.is_optional() || header.rows > 0);
        headers.sort_by_key(|header| header.id);

        let mut builder = SnapshotBuilder {
            take,
            chain: ChainWriter::default(),
            block: vec![0; HEADER_BYTES],
            table: None,
            last: Vec::new(),
            revision,
            hash: RunningHash::default(),
            bytes: 0,
        };

        let begin = Begin { revision, compacted: revision, time_milliseconds, tables: headers, own_points: Vec::new() };
        put_begin(&mut builder.block, &begin);
        builder.close(BEGIN)?;
        Ok(builder)
    }

    /// Adds a row. Rows must be ordered by table and key.
    ///
    /// # Errors
    /// The error of `take`.
    pub fn row(&mut self, table: TableId, key: &[u8], row: &Row) -> Result<(), E> {
        if self.table != Some(table) {
            self.close(ROWS)?;
            self.table = Some(table);
        }
        if self.block.len() == HEADER_BYTES {
            self.block.push(table.0);
        }
        put_row(&mut self.block, &mut self.last, key, row.encoded());
        self.hash.add_row(KeyHash::new(table, key), row);
        self.bytes += weight(key, row);
        if self.block.len() >= PAYLOAD_BYTES { self.close(ROWS) } else { Ok(()) }
    }

    /// Ends with the leases, in order of their IDs.
    ///
    /// # Errors
    /// The error of `take`.
    pub fn finish(mut self, leases: &BTreeMap<LeaseId, Lease>) -> Result<SnapshotSummary, E> {
        self.close(ROWS)?;
        for (id, lease) in leases {
            put_lease(&mut self.block, *id, lease);
            self.hash.add_lease(*id, lease);
            if self.block.len() >= PAYLOAD_BYTES {
                self.close(LEASES)?;
            }
        }
        self.close(LEASES)?;
        let hash = self.hash.finish(self.revision, self.revision);
        put_end(&mut self.block, &End { hash, leases: leases.len() as u64, changes: 0 });
        self.close(END)?;
        Ok(SnapshotSummary { bytes: self.bytes + leases.len() as u64 * LEASE_BYTES, hash })
    }

    /// Passes the block on, unless it is empty.
    fn close(&mut self, kind: u8) -> Result<(), E> {
        if self.block.len() > HEADER_BYTES {
            self.chain.close(&mut self.block, kind);
            (self.take)(&self.block)?;
            self.block.clear();
            self.block.resize(HEADER_BYTES, 0);
            self.last.clear();
        }
        Ok(())
    }
}
