//! Timeline tables: ordered maps with revisions, history, leases, a change feed and a running hash.
//!
//! # What it is
//! A [`State`] is a value: a few tables of rows in persistent radix trees ([`tree`]). The leader changes it with a
//! [`Transaction`], which yields an encoded delta; everybody else puts that delta with [`State::apply`]. Both run the
//! same function for each change, so both end equal, and [`State::hash`] shows it.
//!
//! - A **row** carries the revisions of its birth and of its last change, its version, its lease and a value.
//! - A **revision** counts transactions that changed rows. Tables with [`History::Kept`] can be read at every
//!   revision from the compaction point on; the **feed** ([`State::changes_of`]) tells what happened since any of them.
//!   The revision is shared. Each protocol has its own compaction point and feed.
//! - A **lease** is a life span with rows attached to it. Its deadline is somebody else's business.
//! - A **decision table** ([`State::decisions`]) holds a protocol's newest records, beside its data.
//! - A **snapshot** ([`snapshot`]) is the whole state in checksummed blocks.
//! - The **interest index** ([`interest`]) answers who wants to hear of a key.
//!
//! # What it does not know
//! No protocol, no network, no file, no thread, no clock and no random number: whatever is chosen is chosen outside
//! and written into the delta. Nothing here waits. It does not know of the log, of terms or of indexes either; who
//! applies deltas remembers how far he is.
//!
//! # What it takes from outside
//! Deltas and snapshots may be any bytes: the answer is an error, never a panic and never memory beyond the
//! input's own size. Table numbers in calls, on the other hand, are part of the program, and a wrong one panics.
//!
//! # In use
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
//! - The running hash tells accidents apart, not forgeries.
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
mod formats;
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
pub use delta::{Delta, Edit, Edits, MAX_LARGE_ROW_BYTES, MAX_ROW_BYTES, Malformed};
pub use feed::{Change, ChangeKind, ChangeRef, Changes};
pub use formats::Formats;
pub use history::{HistoryError, RangeAt};
pub use import::{ImportError, RowNumbers};
pub use incremental::IncrementalApply;
pub use interest::Interest;
pub use key::Key;
pub use lease::{Lease, LeaseId, LeaseIter, LeaseRows};
pub use retention::Retained;
pub use row::Row;
pub use state::State;
pub use table::{History, TableId, TableSpec};
pub use transaction::{Savepoint, Transaction};
pub use tree::{Range, Tree};
pub use work::{OverBudget, Work};
