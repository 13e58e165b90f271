//! The replicated state: ordered tables with revisions, history, leases, a change feed and a running hash.
//!
//! All members must hold the same rows. Yet the leader works ahead of the commit and may have to discard that work,
//! while readers need a stable view. Two rules solve this:
//!
//! 1. **A [`State`] is a value.** Its tables are persistent radix trees ([`tree`]), so a clone copies a few pointers.
//!    Readers hold clones, and a rollback returns to one.
//! 2. **Replicated changes are deltas.** The leader writes through a [`Transaction`], which yields a [`Delta`].
//!    Followers pass it to [`State::apply`]. Both run the same function for each edit, so [`State::hash`] stays equal.
//!
//! # Terms
//! - A **row** has a value, a version, a lease, and the revisions of its creation and of its last put.
//! - The **revision** counts the transactions that changed versioned rows. All protocols share it.
//! - A protocol's **compaction point** is the oldest revision at which its tables with [`History::Kept`] can be read.
//! - A protocol's **feed** ([`State::changes_of`]) lists its changes from the compaction point on.
//! - A **lease** has a TTL and attached rows. The leader tracks its deadline outside this crate.
//! - A **decision table** ([`State::decisions`]) records a protocol's newest decisions for operators.
//! - A **snapshot** ([`snapshot`]) is the whole state in checksummed blocks.
//! - The **interest index** ([`interest`]) finds the watchers of a key.
//!
//! # Forbidden dependencies
//! This crate uses no protocol, network, file, thread, clock or random number. The leader chooses times and IDs, and
//! writes them into the delta. The caller tracks the log, its terms and the applied index.
//!
//! # Untrusted input
//! Deltas and snapshots may be any bytes. Invalid input gives an error, never a panic, and a false length allocates
//! nothing. Table numbers in calls are part of the program, so a wrong one panics.
//!
//! # Example
//! ```
//! use conclave_state::{History, LeaseId, State, TableId, TableSpec};
//!
//! const ROWS: TableId = TableId(0x10);
//! let specs = [TableSpec { id: ROWS, name: "rows", history: History::Kept }];
//! let mut leader = State::new(&specs);
//! let mut follower = State::new(&specs);
//!
//! let mut transaction = leader.begin(1_763_600_000_000);
//! transaction.put(ROWS, b"key", b"value", LeaseId::NONE);
//! let delta = transaction.finish().expect("a row changed");
//!
//! follower.apply(&delta)?;
//! assert_eq!(follower.get(ROWS, b"key").expect("put above").value(), b"value");
//! assert_eq!(follower.hash(), leader.hash());
//! assert_eq!(follower.changes_of(ROWS, 2).expect("not compacted").count(), 1);
//! # Ok::<(), conclave_state::Malformed>(())
//! ```
//!
//! # Caveats
//! - The running hash detects accidents, not forgeries.
//! - Counting rows at an old revision takes time in proportion to the changes since then.

mod apply;
mod branch;
mod bulk_delete;
mod check;
mod codec;
#[cfg(debug_assertions)]
mod damage;
mod decisions;
mod defragment;
mod delta;
mod feed;
mod hash;
mod history;
mod import;
mod incremental;
mod key;
mod lease;
mod retention;
mod row;
mod state;
mod table;
mod tables;
mod transaction;
mod work;

#[cfg(test)]
mod tests;

pub mod interest;
pub mod snapshot;
pub mod tree;

pub use branch::Branch;
#[cfg(debug_assertions)]
pub use damage::Damage;
pub use decisions::{DEFAULT_DECISION_RECORDS, DecisionQueue};
pub use defragment::Defragmentation;
pub use delta::{Delta, Edit, Edits, MAX_ROW_BYTES, Malformed};
pub use feed::{Change, ChangeKind, ChangeRef, Changes};
pub use history::{HistoryError, RangeAt};
pub use import::{ImportError, RowNumbers};
pub use incremental::IncrementalApply;
pub use interest::Interest;
pub use key::Key;
pub use lease::{Lease, LeaseClock, LeaseId, LeaseIter, LeaseRows};
pub use retention::Retained;
pub use row::Row;
pub use state::{Lineage, State};
pub use table::{History, TableId, TableSpec};
pub use transaction::{Savepoint, Transaction};
pub use tree::{Range, Tree};
pub use work::{OverBudget, Work};
