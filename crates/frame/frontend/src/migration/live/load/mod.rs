//! Loads: the rows of one protocol in a backup replace that protocol's rows in a running ensemble, whole or not at all.
//!
//! | module | what it does |
//! |---|---|
//! | [`send`] | the command's side: sends the rows, commits, and waits for the end |
//! | [`request`], [`record`] | requests and answers as bytes; the rows that say how far a load is |
//! | [`decide`] | stages rows and commits, on the leader |
//! | [`cutover`] | the bounded steps from the commit to the end |
//! | [`driver`] | the leader's task that submits those steps |
//! | [`guard`] | keeps the protocol's requests out meanwhile |
//!
//! The rows are first *staged* in the table of imports, while the protocol serves its old data. One request then *commits* the load and
//! closes the protocol. All that is left to do stands in rows, so any leader finishes the load without the command.
//!
//! If old and new rows do not fit together, a load *clears first*: it closes the protocol and removes the old rows before it stages any.
//! The protocol then stays closed until some load is committed.
//!
//! A *reset* is a load of nothing that also forgets the live import, so that a move can begin again.
//!
//! Invariant: **no client sees or changes the tables of a closed protocol.** The leader refuses its requests, and front ends get a
//! handle that ends with their [`generation`]. [`LoadRules`] hold the differences between protocols.

mod cutover;
pub(super) mod decide;
mod driver;
mod guard;
mod record;
mod request;
mod send;
#[cfg(test)]
mod tests;

use node::{ProtocolId, Quota};
use state::{State, TableId, TableSpec, Transaction};

pub use driver::{finish_in_backup, finish_loads};
pub use guard::Guarded;
pub use record::{generation, is_cleared};
pub(super) use request::audited;
pub use request::{begun_by, beyond_quota};
pub(super) use request::{is_essential, is_load};
pub use send::{
    Loaded, Mode, Progress, Source, check_clearing, check_row_sizes, load, load_nothing, reset, staged_bytes,
};

use super::{Stage, import_status};
use crate::Dataset;
use crate::view::browser::restore::{ItemFormat, SavedPage, SavedQuery};
use crate::view::browser::{BrowseError, BrowseResult};

/// Rows and leases that one request handles at most.
const ROWS_PER_REQUEST: usize = 1024;

/// What a load must know of a protocol. Except for `adapt`, the leader calls these: their work is bounded, and they never panic.
pub trait LoadRules: Send + Sync {
    /// Whether the protocol's tables hold more than the members write by themselves.
    fn holds_data(&self, state: &State, tables: &[TableSpec]) -> bool {
        tables.iter().any(|table| !state.is_empty(table.id))
    }

    /// Changes the state of a backup before its rows are sent.
    fn adapt(&self, _backup: &mut State) {}

    /// Whether [`LoadRules::merge`] needs the ensemble's row. A load that clears first keeps such rows until its commit.
    fn merges(&self, _table: TableId, _key: &[u8]) -> bool {
        false
    }

    /// The value to load in place of the backup's, given the ensemble's value of the same key: for numbers that must never fall.
    /// `None` leaves the backup as it is.
    fn merge(&self, _table: TableId, _key: &[u8], _present: &[u8], _loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        None
    }

    /// The import or load of another protocol has skipped this many revisions.
    fn note_skipped_revisions(&self, _transaction: &mut Transaction<'_>, _skipped: u64) {}

    /// One page of the items of a backup, for `conclave data restore`. The leader never calls it.
    ///
    /// # Errors
    /// The protocol restores no single items, or the prefix is invalid.
    fn saved(&self, _backup: &State, _query: &SavedQuery) -> BrowseResult<SavedPage> {
        Err(BrowseError::unsupported("restoring a folder"))
    }

    /// The form of its items in the files of `conclave data export`. `None` if it restores no single items.
    fn item_format(&self) -> Option<&'static dyn ItemFormat> {
        None
    }

    /// What the protocol's clients notice of a load, in sentences for the operator.
    fn consequences(&self) -> &'static str {
        "Its clients are disconnected."
    }
}

/// The rules of a protocol whose rows are loaded as they are.
#[derive(Clone, Copy, Debug)]
pub struct PlainRules;

impl LoadRules for PlainRules {}

/// What a state holds of one protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct DataUsage {
    /// Whether a load would replace data of clients, or of an unfinished live import.
    pub holds_data: bool,
    /// Rows of its tables.
    pub rows: u64,
    /// Bytes of these rows, as the quota counts them.
    pub bytes: u64,
    /// Bytes of the rows that an unfinished load has staged.
    pub staged_bytes: u64,
    /// The members take the steps of a load, so these figures are about to change.
    #[serde(default)]
    pub is_changing: bool,
    /// See [`is_cleared`].
    #[serde(default)]
    pub is_cleared: bool,
}

impl DataUsage {
    /// Counts without reading rows.
    #[must_use]
    pub fn of(state: &State, protocol: ProtocolId, tables: &[TableSpec], rules: &dyn LoadRules) -> DataUsage {
        let is_importing = import_status(state, protocol).is_some_and(|import| import.stage != Stage::Open);
        let load = record::Load::of(state, protocol);
        DataUsage {
            holds_data: is_importing || rules.holds_data(state, tables),
            rows: tables.iter().map(|table| state.len(table.id) as u64).sum(),
            bytes: tables.iter().map(|table| state.table_bytes(table.id)).sum(),
            staged_bytes: load.staged_bytes,
            is_changing: load.phase.has_steps(),
            is_cleared: load.phase.is_cleared(),
        }
    }
}

/// The bytes of the quota that a load frees if it clears first. A table counts as kept if the rules merge even its empty key.
#[must_use]
pub fn freed_bytes(state: &State, data: &Dataset, quota: &Quota) -> u64 {
    let protocol = data.protocol.id();
    let mut tables = data.protocol.tables().to_vec();
    tables.retain(|table| !data.load_rules.merges(table.id, &[]));
    let old = node::bytes_used(state, protocol, &tables) + quota.row_overhead(state, protocol, &tables);
    let staged_overhead = record::staged_count(state, protocol) * quota.row_bytes;
    old + record::Load::of(state, protocol).staged_bytes + staged_overhead
}

/// The size of all data up to which a cleared protocol is refilled. Its data had room before, beside the reserves of the others, and
/// staged rows are a little larger than loaded ones.
#[must_use]
pub fn refill_limit_bytes(state: &State, datasets: &[Dataset], quota: &Quota) -> u64 {
    let in_reserve = |data: &Dataset| {
        let protocol = data.protocol.id();
        let tables = data.protocol.tables();
        (node::bytes_used(state, protocol, tables) + quota.row_overhead(state, protocol, tables))
            .min(quota.reserve_bytes)
    };
    quota.hard_bytes + quota.hard_bytes / 8 + datasets.iter().map(in_reserve).sum::<u64>()
}
