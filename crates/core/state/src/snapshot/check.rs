//! Verification of a snapshot's blocks, without building a state from them.
//!
//! Checksums alone are not enough: a row that was corrupted in memory is written with a valid checksum. So the check
//! also hashes rows and leases, as [`Restore`](super::Restore) does. This costs about 0.2 µs a row, half as much as
//! encoding it. The retained changes (the *feed*) are covered only by the checksums.

use super::chain::{Chain, VerifiedBlock};
use super::parts::{Begin, End, read_leases, read_rows, require};
use super::{BEGIN, BlockError, Corrupt, END, FEED, LEASES, ROWS};
use crate::codec::Input;
use crate::hash::{KeyHash, RunningHash};
use crate::table::TableId;

/// The rows of a table in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableSize {
    /// The table.
    pub id: TableId,
    /// The number of its rows.
    pub rows: u64,
    /// Bytes of all keys and rows.
    pub bytes: u64,
    /// Bytes of the longest row with its key.
    pub longest_bytes: u64,
}

/// Verifies a snapshot in little memory. Push the blocks in order, then call [`Check::finish`].
#[derive(Default)]
pub struct Check {
    chain: Chain,
    /// The kind of the block before; blocks come in the order of their kinds.
    section: u8,
    /// The first block. Its row counts go down as the rows arrive.
    begin: Begin,
    hash: RunningHash,
    leases: u64,
    /// The state's hash according to the last block.
    written_hash: u128,
    sizes: Vec<TableSize>,
}

impl Check {
    /// The tables with rows, as far as they were read.
    #[must_use]
    pub fn sizes(&self) -> &[TableSize] {
        &self.sizes
    }

    /// Verifies the next block. `block` must be exactly one block.
    ///
    /// # Errors
    /// If the block is damaged or out of order.
    pub fn push(&mut self, block: &[u8]) -> Result<(), Corrupt> {
        let sequence = self.chain.sequence();
        let VerifiedBlock { kind, payload } = self.chain.verify_next(block)?;
        let in_order = (BEGIN..=END).contains(&kind) && kind >= self.section && self.section != END;
        if !in_order || (sequence == 0) != (kind == BEGIN) {
            return Err(Corrupt::Kind { sequence, kind });
        }
        self.section = kind;
        self.read(kind, &mut Input::new(payload)).map_err(|error| error.of_block(sequence))
    }

    /// Completes the check after the last block.
    ///
    /// # Errors
    /// If blocks are missing, or the contents do not match the recorded running hash.
    pub fn finish(&self) -> Result<(), Corrupt> {
        if self.section != END {
            return Err(Corrupt::Incomplete(self.chain.sequence()));
        }
        let hash = self.hash.with_points(self.begin.own_points.iter().copied());
        let restored = hash.finish(self.begin.revision, self.begin.compacted);
        let written = self.written_hash;
        if restored == written { Ok(()) } else { Err(Corrupt::Hash { written, restored }) }
    }

    fn read(&mut self, kind: u8, input: &mut Input<'_>) -> Result<(), BlockError> {
        match kind {
            BEGIN => self.begin = Begin::read(input)?,
            ROWS => self.rows(input)?,
            LEASES => read_leases(input, |id, lease| {
                self.hash.add_lease(id, &lease);
                self.leases += 1;
                Ok(())
            })?,
            FEED => {}
            _ => {
                let end = End::read(input)?;
                require(self.begin.tables.iter().all(|table| table.rows == 0), "rows are missing")?;
                require(end.leases == self.leases, "leases are missing")?;
                self.written_hash = end.hash;
            }
        }
        Ok(())
    }

    fn rows(&mut self, input: &mut Input<'_>) -> Result<(), BlockError> {
        let id = TableId(input.byte()?);
        let table = self.begin.tables.iter_mut().find(|table| table.id == id);
        let table = table.ok_or(BlockError::Inconsistent("it has rows of a table it did not announce"))?;
        if self.sizes.last().is_none_or(|size| size.id != id) {
            self.sizes.push(TableSize { id, rows: 0, bytes: 0, longest_bytes: 0 });
        }
        let size = self.sizes.last_mut().expect("it was just added");
        read_rows(input, |key, row| {
            let bytes = (key.len() + row.len()) as u64;
            size.rows += 1;
            size.bytes += bytes;
            size.longest_bytes = size.longest_bytes.max(bytes);
            table.rows =
                table.rows.checked_sub(1).ok_or(BlockError::Inconsistent("it has more rows than it announced"))?;
            self.hash.add_encoded(KeyHash::new(id, key), row);
            Ok(())
        })
    }
}
