//! Verification of a snapshot's blocks, without building a state from them.
//!
//! Checksums alone are not enough: a row that was corrupted in memory is written with a valid checksum. So the check
//! also hashes rows and leases, as [`Restore`](super::Restore) does. This costs about 0.2 µs a row, half as much as
//! encoding it. The retained changes (the *feed*) are covered only by the checksums.

use super::chain::{Chain, VerifiedBlock};
use super::parts::{Begin, End, history_code, read_leases, read_rows, require};
use super::{BEGIN, BlockError, Corrupt, END, FEED, LEASES, ROWS};
use crate::codec::Input;
use crate::hash::{KeyHash, RunningHash};
use crate::lease::LEASE_BYTES;
use crate::state::State;
use crate::table::{TableId, TableSpec};

/// A reader of each table ID, key and [encoded](crate::Row::encoded) row.
pub type Visit<'a> = &'a mut dyn FnMut(TableId, &[u8], &[u8]);

/// The figures of a snapshot, as its [`State`] would give them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outline {
    /// The revision.
    pub revision: u64,
    /// The highest compacted revision.
    pub compacted: u64,
    /// Bytes of the live keys, rows and leases.
    pub bytes: u64,
    /// The running hash.
    pub hash: u128,
}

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

    /// The running hash of the rows and leases so far.
    pub(super) fn running_hash(&self) -> RunningHash {
        self.hash
    }

    /// Verifies the next block. `block` must be exactly one block.
    ///
    /// # Errors
    /// If the block is damaged or out of order.
    pub fn push(&mut self, block: &[u8]) -> Result<(), Corrupt> {
        self.push_visiting(block, &mut |_, _, _| {})
    }

    /// The same, and shows the block's live rows to `visit`.
    ///
    /// # Errors
    /// As [`Check::push`].
    pub fn push_visiting(&mut self, block: &[u8], visit: Visit<'_>) -> Result<(), Corrupt> {
        let sequence = self.chain.sequence();
        let VerifiedBlock { kind, payload } = self.chain.verify_next(block)?;
        let in_order = (BEGIN..=END).contains(&kind) && kind >= self.section && self.section != END;
        if !in_order || (sequence == 0) != (kind == BEGIN) {
            return Err(Corrupt::Kind { sequence, kind });
        }
        self.section = kind;
        self.read(kind, &mut Input::new(payload), visit).map_err(|error| error.of_block(sequence))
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

    /// [`Check::finish`] for a reader that has these tables.
    ///
    /// # Errors
    /// Also if the snapshot has another table.
    pub fn outline(&self, specs: &[TableSpec]) -> Result<Outline, Corrupt> {
        self.finish()?;
        // A state also has the decision tables, which no protocol declares.
        let empty = State::new(specs);
        for table in &self.begin.tables {
            if !empty
                .catalog()
                .specs()
                .iter()
                .any(|spec| spec.id == table.id && history_code(spec.history) == table.history)
            {
                return Err(Corrupt::Table(table.id));
            }
        }

        let counted = self.sizes.iter().filter(|size| !size.id.is_decision_table());
        Ok(Outline {
            revision: self.begin.revision,
            compacted: self.begin.own_points.iter().map(|(_, point)| *point).fold(self.begin.compacted, u64::max),
            bytes: counted.map(|size| size.bytes).sum::<u64>() + self.leases * LEASE_BYTES,
            hash: self.written_hash,
        })
    }

    fn read(&mut self, kind: u8, input: &mut Input<'_>, visit: Visit<'_>) -> Result<(), BlockError> {
        match kind {
            BEGIN => self.begin = Begin::read(input)?,
            ROWS => self.rows(input, visit)?,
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

    fn rows(&mut self, input: &mut Input<'_>, visit: Visit<'_>) -> Result<(), BlockError> {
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
            visit(id, key, row);
            Ok(())
        })
    }
}
