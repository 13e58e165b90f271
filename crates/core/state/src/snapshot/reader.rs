//! Building a state from the untrusted blocks of a snapshot.
//!
//! Each block's checksum is verified first, and its contents are validated against the earlier blocks. Memory grows
//! with the bytes read, never with a count that the snapshot declares.

use super::chain::{Chain, VerifiedBlock};
use super::check::Check;
use super::feed::FeedReader;
use super::parts::{Begin, End, TableHeader, history_code, read_leases, read_rows, require};
use super::{BEGIN, BlockError, Corrupt, END, FEED, LEASES, ROWS};
use crate::codec::Input;
use crate::lease::LeaseId;
use crate::row::Row;
use crate::state::{State, TableLoader};
use crate::table::{TableId, TableSpec};

/// Builds a state from a snapshot. Push the blocks in order, then call [`Restore::finish`].
pub struct Restore {
    state: State,
    /// The kind of the block before; blocks come in the order of their kinds.
    section: u8,
    chain: Chain,
    tables: Vec<TableHeader>,
    loading: Option<TableLoader>,
    last_lease: Option<LeaseId>,
    feed: FeedReader,
    /// The state's hash according to the last block. The restored rows must give the same hash.
    written_hash: u128,
    /// A [`Check`] computes the checksums and the running hash instead.
    is_checked: bool,
}

/// A [`Restore`] for blocks that have passed a [`Check`], so that two threads can share the work.
pub struct CheckedRestore(Restore);

impl CheckedRestore {
    /// As [`Restore::new`].
    pub fn new(specs: &[TableSpec]) -> CheckedRestore {
        CheckedRestore(Restore { is_checked: true, ..Restore::new(specs) })
    }

    /// Reads the next block that [`Check::push`] has accepted.
    ///
    /// # Errors
    /// If the block contradicts earlier blocks.
    pub fn push(&mut self, block: &[u8]) -> Result<(), Corrupt> {
        self.0.push(block)
    }

    /// Returns the restored state. `check` has seen the same blocks.
    ///
    /// # Errors
    /// As [`Restore::finish`].
    pub fn finish(mut self, check: &Check) -> Result<State, Corrupt> {
        self.0.state.restore_hash(check.running_hash());
        self.0.finish()
    }
}

impl Restore {
    /// Starts with an empty state that has these tables.
    ///
    /// # Panics
    /// As [`State::new`].
    pub fn new(specs: &[TableSpec]) -> Restore {
        Restore {
            state: State::new(specs),
            section: 0,
            chain: Chain::default(),
            tables: Vec::new(),
            loading: None,
            last_lease: None,
            feed: FeedReader::default(),
            written_hash: 0,
            is_checked: false,
        }
    }

    /// Reads the next block. `block` must be exactly one block.
    ///
    /// # Errors
    /// If the block is damaged or out of order, or contradicts earlier blocks. The restore cannot continue then.
    pub fn push(&mut self, block: &[u8]) -> Result<(), Corrupt> {
        let sequence = self.chain.sequence();
        let VerifiedBlock { kind, payload } =
            if self.is_checked { self.chain.trust_next(block) } else { self.chain.verify_next(block)? };
        self.enter(sequence, kind)?;
        let mut input = Input::new(payload);
        let read = match kind {
            BEGIN => self.begin(&mut input),
            ROWS => self.rows(&mut input),
            LEASES => self.leases(&mut input),
            FEED => self.feed.read(&mut self.state, &mut input),
            _ => self.end(&mut input),
        };
        read.map_err(|error| error.of_block(sequence))
    }

    /// Returns the restored state.
    ///
    /// # Errors
    /// If blocks are missing, or the rows are not those that were written.
    pub fn finish(self) -> Result<State, Corrupt> {
        if self.section != END {
            return Err(Corrupt::Incomplete(self.chain.sequence()));
        }
        let restored = self.state.hash();
        if restored != self.written_hash {
            return Err(Corrupt::Hash { written: self.written_hash, restored });
        }
        Ok(self.state)
    }

    /// Checks that a block of this kind may come next. Finishes the last table once the rows end.
    fn enter(&mut self, sequence: u32, kind: u8) -> Result<(), Corrupt> {
        let first = sequence == 0;
        let in_order =
            (BEGIN..=END).contains(&kind) && first == (kind == BEGIN) && kind >= self.section && self.section != END;
        if !in_order {
            return Err(Corrupt::Kind { sequence, kind });
        }
        if kind > ROWS {
            self.close_table();
        }
        self.section = kind;
        Ok(())
    }

    fn begin(&mut self, input: &mut Input<'_>) -> Result<(), BlockError> {
        let Begin { revision, compacted, time_milliseconds, tables, own_points } = Begin::read(input)?;
        for table in &tables {
            let position = self.state.catalog().position(table.id).ok_or(BlockError::Table(table.id))?;
            if history_code(self.state.catalog().specs()[position].history) != table.history {
                return Err(BlockError::Table(table.id));
            }
        }
        self.state.restore_revisions(revision, compacted, &own_points, time_milliseconds).map_err(BlockError::Table)?;
        self.tables = tables;
        Ok(())
    }

    fn rows(&mut self, input: &mut Input<'_>) -> Result<(), BlockError> {
        let id = TableId(input.byte()?);
        let position = self.state.catalog().position(id).ok_or(BlockError::Table(id))?;
        require(self.tables.iter().any(|header| header.id == id), "it has rows of a table it did not announce")?;
        match &self.loading {
            Some(loading) if loading.position() == position => {}
            Some(loading) if loading.position() > position => {
                return Err(BlockError::Inconsistent("its tables are not in order"));
            }
            _ => {
                self.close_table();
                self.loading = Some(TableLoader::new(&self.state, id));
            }
        }
        let newest = self.state.revision();
        read_rows(input, |key, row| self.load(key, decode_row(row, newest)?))
    }

    fn load(&mut self, key: &[u8], row: Row) -> Result<(), BlockError> {
        let loading = self.loading.as_mut().expect("a table is open while its rows are read");
        if !self.is_checked {
            self.state.hash_restored_row(loading, key, &row);
        }
        self.state.restore_row(loading, key, row).map_err(|_| BlockError::Inconsistent("its keys are not in order"))
    }

    fn close_table(&mut self) {
        if let Some(loading) = self.loading.take() {
            self.state.restore_table(loading);
        }
    }

    fn leases(&mut self, input: &mut Input<'_>) -> Result<(), BlockError> {
        read_leases(input, |id, lease| {
            require(id != LeaseId::NONE, "it has a lease under the number that means none")?;
            require(self.last_lease.is_none_or(|last| last < id), "its leases are not in order")?;
            self.last_lease = Some(id);
            self.state.set_lease(id, lease);
            Ok(())
        })
    }

    fn end(&mut self, input: &mut Input<'_>) -> Result<(), BlockError> {
        let End { hash, leases, changes } = End::read(input)?;
        self.written_hash = hash;
        require(self.feed.is_complete(), "a revision has fewer changes than it announced")?;
        require(leases == self.state.lease_store().len() as u64, "leases are missing")?;
        require(changes == self.feed.changes(), "changes are missing")?;
        for header in &self.tables {
            require(header.rows == self.state.len(header.id) as u64, "rows are missing")?;
        }
        Ok(())
    }
}

/// Decodes a row, and checks that its revision is at most `newest`.
pub(super) fn decode_row(encoded: &[u8], newest: u64) -> Result<Row, BlockError> {
    let row = Row::from_encoded(encoded).ok_or(BlockError::Inconsistent("a row is malformed"))?;
    require(row.modified() <= newest, "a row is newer than what it belongs to")?;
    Ok(row)
}
