//! Snapshots: the whole state as a stream of checksummed blocks of about 64 KiB, for files and for peers.
//!
//! A snapshot replaces the log before it, so it must restore history and watches as well as rows. Writing it must not
//! block the member, and damage must not go unnoticed. The rule: **a snapshot is written from a clone of the state, and
//! accepted only if all checksums and the running hash match.**
//!
//! For example, revision 2 puts `a` = 1, and revision 3 puts `a` = 2. The snapshot holds the live row `a` = 2 and both
//! changes. The first change carries `a` = 1, and the second only refers to the two rows. The reader rebuilds the
//! history from the changes, so a read at revision 2 still finds 1.
//!
//! # Format
//!
//! ```text
//! block     byte kind, u32 sequence from 0, u32 length of the payload, payload, u64 checksum
//! checksum  XXH3-64 of header and payload, seeded with the previous block's checksum (0 for the first).
//!           This detects a missing, repeated or foreign block.
//!
//! 1 begin   magic, u16 format version, revision, compaction point of all protocols, time,
//!           number of tables, then ID, history mode and row count of each (without empty optional tables);
//!           from version 3 on: number of protocols that are compacted further,
//!           then first table and compaction point of each
//! 2 rows    table, then rows in order of their keys: length shared with the key before in this block,
//!           rest of the key, row
//! 3 leases  in order of their IDs: ID, owner, TTL, remaining TTL
//! 4 feed    of each protocol from its compaction point on, in order of revisions:
//!             0 revision, time, number of changes; then for each change:
//!             1 flags, table, key, row before, row after
//! 5 end     running hash; numbers of leases and of changes
//! ```
//!
//! Plain numbers are variable-length integers. u16, u32, u64 and the hash are little-endian. A table ID has one byte,
//! and a lease ID has eight.
//!
//! A change refers to the live row, or to the row of an earlier change, instead of repeating it. Compacted history is
//! left out, so members write the same stream however much they have reclaimed.

mod builder;
mod chain;
mod check;
mod feed;
mod parts;
mod reader;
mod writer;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::codec::DecodeError;
use crate::state::State;
use crate::table::{TableId, TableSpec};

pub use builder::{SnapshotBuilder, SnapshotSummary};
pub use check::{Check, Outline, TableSize, Visit};
pub use reader::{CheckedRestore, Restore};
pub use writer::Blocks;

/// The length of a block's header, which holds the block's length.
pub const HEADER_BYTES: usize = 9;

/// The longest block that is written or read. A block has little more than 64 KiB at most, unless one row or change is
/// longer. A change holds two rows: the one before it and the one after it.
pub const MAX_BLOCK_BYTES: usize = 2 * crate::MAX_ROW_BYTES + (2 << 20);

/// The size at which a block is closed.
const PAYLOAD_BYTES: usize = 64 << 10;

const MAGIC: [u8; 8] = *b"conclave";
const FORMAT_VERSION: u16 = 4;
/// The lowest version of snapshots in which the compaction points of protocols differ.
const OWN_POINTS_VERSION: u16 = 3;
const CHECKSUM_BYTES: usize = 8;

const BEGIN: u8 = 1;
const ROWS: u8 = 2;
const LEASES: u8 = 3;
const FEED: u8 = 4;
const END: u8 = 5;

const REVISION: u8 = 0;
const CHANGE: u8 = 1;

/// Flags for a change's new row: it is absent, follows inline, or is the live row.
const AFTER_DELETED: u8 = 0;
const AFTER_HERE: u8 = 1;
const AFTER_LIVE: u8 = 2;
/// Flags for a change's old row: it is absent, follows inline, or came with an earlier change.
const BEFORE_NONE: u8 = 0;
const BEFORE_HERE: u8 = 4;
const BEFORE_EARLIER: u8 = 8;

/// Why a snapshot was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Corrupt {
    /// A block is shorter or longer than its header says, or a field in it ends early.
    #[error("truncated block {0} of the snapshot")]
    Length(u32),
    /// A block's declared length exceeds [`MAX_BLOCK_BYTES`].
    #[error("a block of the snapshot has {0} bytes, the limit is {MAX_BLOCK_BYTES}")]
    Oversized(usize),
    /// A block is damaged, is out of order, or belongs to another snapshot.
    #[error("checksum mismatch in block {0} of the snapshot")]
    Checksum(u32),
    /// The stream does not begin like a snapshot.
    #[error("not a snapshot file")]
    Magic,
    /// Written by a program of another format version.
    #[error("unsupported snapshot format {0} (supported: 1 to {FORMAT_VERSION}): start the version that wrote it")]
    Version(u16),
    /// A block of a kind that is unknown or out of place.
    #[error("block {sequence} of the snapshot is of kind {kind}, which is unknown or out of place")]
    Kind {
        /// The block's sequence number.
        sequence: u32,
        /// The kind in the block's header.
        kind: u8,
    },
    /// The snapshot has a table that is unknown, or has a different history mode.
    #[error("the snapshot has table {0}, which this program does not know or keeps differently")]
    Table(TableId),
    /// A block contradicts itself or an earlier block.
    #[error("block {sequence} of the snapshot is inconsistent: {reason}")]
    Inconsistent {
        /// The block's sequence number.
        sequence: u32,
        /// A description of the contradiction.
        reason: &'static str,
    },
    /// The stream ended before its last block.
    #[error("truncated snapshot: it ends after {0} blocks")]
    Incomplete(u32),
    /// All checksums match, but the contents do not match the running hash.
    #[error("hash mismatch of the snapshot: found {restored:032x}, expected {written:032x}")]
    Hash {
        /// The hash in the last block.
        written: u128,
        /// The hash of the contents.
        restored: u128,
    },
}

impl State {
    /// The blocks of a snapshot of the current state. Later writes do not affect them, and another thread may iterate.
    pub fn snapshot(&self) -> Blocks {
        Blocks::new(self.clone())
    }

    /// The state of a whole snapshot. See [`Restore`] for blocks that arrive one by one.
    ///
    /// # Errors
    /// If the snapshot is incomplete or damaged, or does not fit these tables.
    pub fn restore<B: AsRef<[u8]>>(specs: &[TableSpec], blocks: impl IntoIterator<Item = B>) -> Result<State, Corrupt> {
        let mut restore = Restore::new(specs);
        for block in blocks {
            restore.push(block.as_ref())?;
        }
        restore.finish()
    }
}

/// The total length of the block with this header: header, payload and checksum.
///
/// # Errors
/// If the length exceeds [`MAX_BLOCK_BYTES`].
pub fn block_bytes(header: &[u8; HEADER_BYTES]) -> Result<usize, Corrupt> {
    let &[_, _, _, _, _, a, b, c, d] = header;
    let payload = u32::from_le_bytes([a, b, c, d]) as usize;
    let whole = payload.saturating_add(HEADER_BYTES + CHECKSUM_BYTES);
    if whole > MAX_BLOCK_BYTES { Err(Corrupt::Oversized(whole)) } else { Ok(whole) }
}

fn checksum(previous: u64, block: &[u8]) -> u64 {
    xxh3_64_with_seed(block, previous)
}

/// An error in a block's payload. It becomes a [`Corrupt`] with the block's sequence number.
enum BlockError {
    Decode,
    Inconsistent(&'static str),
    Table(TableId),
    Version(u16),
}

impl BlockError {
    fn of_block(self, sequence: u32) -> Corrupt {
        match self {
            BlockError::Decode => Corrupt::Length(sequence),
            BlockError::Inconsistent(reason) => Corrupt::Inconsistent { sequence, reason },
            BlockError::Table(table) => Corrupt::Table(table),
            BlockError::Version(version) => Corrupt::Version(version),
        }
    }
}

impl From<DecodeError> for BlockError {
    fn from(_: DecodeError) -> BlockError {
        BlockError::Decode
    }
}
