//! Deltas: the encoded row changes of one transaction. They are the commands of the replicated log.
//!
//! Followers must reach the leader's state without running protocol code. So the log carries the result of a request: a
//! list of *edits*. The rule: **a delta applies only at the revision on which it was prepared, completely or not at
//! all.**
//!
//! For example, a client asks at revision 7 to set `a` to 2 if it is 1. The leader compares, and writes the delta "on
//! revision 7, claim a revision, put `a` = 2". To *claim* a revision is to raise it by one. A follower at revision 7
//! applies the put and reaches 8. A state at any other revision rejects the delta.
//!
//! # Format
//!
//! ```text
//! byte      format version: 6 is written; 1 to 5 have the same layout, with fewer kinds of edits
//! byte      flags: bit 0, the transaction claimed a revision
//! u32       number of edits, little-endian
//! integer   the revision on which the delta was prepared
//! integer   the leader's Unix time in milliseconds
//! then      the edits, each a kind and its fields:
//!             1 put              table, key, value
//!             2 put attached     table, lease, key, value
//!             3 delete           table, key
//!             4 grant            lease, owner, ttl
//!             5 checkpoint       lease, remaining
//!             6 revoke           lease; the rows that are attached to it are deleted with it
//!             7 compact          revision: all protocols
//!             8 delete many      table, key of the first row, number of consecutive rows
//!             9 delete attached  lease, number of its rows, from the first
//!            10 place            table, lease, created, modified, version, key, value: an imported row
//!            11 withdraw         table, key: deletes a row as if it had never been imported
//!            12 advance          the transaction's revision; only valid as the first edit
//!            13 compact tables   table, revision: the protocol of this table
//!            14 delete keeping   table, key: the feed keeps the row. Only from peer protocol 13 on
//! ```
//!
//! Tables, kinds and owners are single bytes. Leases are eight bytes, little-endian. Keys and values are
//! length-prefixed, and all other numbers are variable-length integers.
//!
//! A put omits the numbers that the table derives: created, modified and version. A bulk deletion omits the keys,
//! because each member finds the same rows as the leader. So it is small for any number of rows.
//!
//! Decoding borrows from the input and allocates nothing. [`crate::State::apply`] checks the edits against the state.

use crate::codec::{DecodeError, Input, put_counted, put_integer};
use crate::import::{ImportError, RowNumbers};
use crate::lease::LeaseId;
use crate::table::TableId;

const FORMAT_VERSION: u8 = 6;
const OLDEST_VERSION: u8 = 1;
const FLAG_CLAIMS_REVISION: u8 = 1;
const FLAGS_AT: usize = 1;
const COUNT_AT: usize = 2;

/// The size limit of a key and its value together. One such row fits into a message between members, and two fit into a
/// snapshot block. Most protocols set far smaller limits.
pub const MAX_ROW_BYTES: usize = 63 << 20;

/// The highest revision to which a delta can advance. It leaves enough revisions for later writes.
pub(crate) const LAST_ADVANCE: u64 = 1 << 62;

/// The initial capacity of a delta. Most deltas put one or two rows, and need no reallocation.
const SMALL_DELTA_BYTES: usize = 256;

const PUT: u8 = 1;
const PUT_ATTACHED: u8 = 2;
const DELETE: u8 = 3;
const GRANT: u8 = 4;
const CHECKPOINT: u8 = 5;
const REVOKE: u8 = 6;
const COMPACT: u8 = 7;
const DELETE_MANY: u8 = 8;
const DELETE_ATTACHED: u8 = 9;
const IMPORT: u8 = 10;
const WITHDRAW: u8 = 11;
const ADVANCE: u8 = 12;
const COMPACT_TABLES: u8 = 13;
const DELETE_KEEPING: u8 = 14;

/// The reason why a delta was rejected. The state is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The delta ends inside a field.
    #[error("the delta ends inside a field")]
    Truncated,
    /// Bytes follow the last edit.
    #[error("{0} bytes follow the delta's last edit")]
    Trailing(usize),
    /// An integer is not in its shortest form or has more than 64 bits.
    #[error("the delta holds an integer that is not in its shortest form or has more than 64 bits")]
    Integer,
    /// Written by a program of another format version.
    #[error("the delta has format version {0}, this program reads versions {OLDEST_VERSION} to {FORMAT_VERSION}")]
    Version(u8),
    /// A flag this program does not know.
    #[error("the delta has flags {0:#04x}, of which this program knows only {FLAG_CLAIMS_REVISION:#04x}")]
    Flags(u8),
    /// An edit of a kind this program does not know.
    #[error("the delta holds an edit of the unknown kind {0}")]
    UnknownEdit(u8),
    /// A row of a table this program does not know.
    #[error("the delta changes table {0}, which this program does not know")]
    UnknownTable(TableId),
    /// An edit names [`LeaseId::NONE`] where it needs a lease.
    #[error("the delta names lease 0, which means none")]
    NoLease,
    /// A row above [`MAX_ROW_BYTES`].
    #[error("the delta puts a row of {0} bytes, the limit is {MAX_ROW_BYTES}")]
    Oversized(usize),
    /// A row of a versioned table is changed without a revision.
    #[error("the delta changes a versioned row but claims no revision")]
    Unclaimed,
    /// The delta was prepared on a different revision.
    #[error("the delta was prepared on revision {prepared_on}, this state is at {revision}")]
    OtherRevision {
        /// The revision on which the delta was prepared.
        prepared_on: u64,
        /// The revision this state is at.
        revision: u64,
    },
    /// A compaction names a revision that is already compacted, or in the future.
    #[error("the delta compacts revision {requested}, allowed are those above {compacted} up to {revision}")]
    Compaction {
        /// The requested compaction point.
        requested: u64,
        /// The current compaction point.
        compacted: u64,
        /// The newest revision.
        revision: u64,
    },
    /// A row whose numbers contradict each other, or the revision of the state.
    #[error("the delta places a row that is no row: {0}")]
    Placed(#[from] ImportError),
    /// An advance claims no revision, is out of range, or is not the first edit.
    #[error(
        "the delta advances to revision {requested}: allowed are those above {revision} up to {LAST_ADVANCE}, as its first edit"
    )]
    Advance {
        /// The requested revision.
        requested: u64,
        /// The revision before the advance.
        revision: u64,
    },
}

impl From<DecodeError> for Malformed {
    fn from(error: DecodeError) -> Malformed {
        match error {
            DecodeError::Truncated => Malformed::Truncated,
            DecodeError::Integer => Malformed::Integer,
        }
    }
}

/// One change that a delta makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are what their names say, and described at the transaction's methods")]
pub enum Edit<'a> {
    /// Create or replace a row. `lease` may be [`LeaseId::NONE`].
    Put { table: TableId, key: &'a [u8], value: &'a [u8], lease: LeaseId },
    /// Delete a row.
    Delete { table: TableId, key: &'a [u8] },
    /// Delete a row, and keep it in the feed with its deletion.
    DeleteKeeping { table: TableId, key: &'a [u8] },
    /// Delete `rows` consecutive rows, starting at the key `first`.
    DeleteMany { table: TableId, first: &'a [u8], rows: u64 },
    /// Delete the first `rows` rows that are attached to a lease.
    DeleteAttached { lease: LeaseId, rows: u64 },
    /// Grant a lease.
    Grant { lease: LeaseId, ttl_milliseconds: u64, owner: u8 },
    /// Record the remaining TTL of a lease.
    Checkpoint { lease: LeaseId, remaining_milliseconds: u64 },
    /// End a lease, and delete the rows that are attached to it.
    Revoke { lease: LeaseId },
    /// Move the compaction point of all protocols.
    Compact { revision: u64 },
    /// Move the compaction point of this table's protocol.
    CompactTables { table: TableId, revision: u64 },
    /// Store an imported row with the revisions and the version that it had in another system.
    Import { table: TableId, key: &'a [u8], value: &'a [u8], numbers: RowNumbers },
    /// Remove a row during an import, without a trace in the feed or the history.
    Withdraw { table: TableId, key: &'a [u8] },
    /// Move on to a later revision than the next one.
    Advance { revision: u64 },
}

/// An encoded delta with a decoded header. Edits are decoded on demand, for example to find the granted leases.
#[derive(Clone, Copy)]
pub struct Delta<'a> {
    claims_revision: bool,
    prepared_on: u64,
    time_milliseconds: u64,
    edits: Edits<'a>,
}

impl<'a> Delta<'a> {
    /// Decodes the header.
    ///
    /// # Errors
    /// If the header is malformed, or has an unknown format version.
    #[inline]
    pub fn decode(bytes: &'a [u8]) -> Result<Delta<'a>, Malformed> {
        let mut input = Input::new(bytes);
        let version = input.byte()?;
        if !(OLDEST_VERSION..=FORMAT_VERSION).contains(&version) {
            return Err(Malformed::Version(version));
        }
        let flags = input.byte()?;
        if flags & !FLAG_CLAIMS_REVISION != 0 {
            return Err(Malformed::Flags(flags));
        }
        let left = u32::from_le_bytes(input.array()?);
        let prepared_on = input.integer()?;
        let time_milliseconds = input.integer()?;
        let claims_revision = flags & FLAG_CLAIMS_REVISION != 0;
        Ok(Delta { claims_revision, prepared_on, time_milliseconds, edits: Edits { left, input } })
    }

    /// Whether the delta raises the revision.
    pub fn claims_revision(&self) -> bool {
        self.claims_revision
    }

    /// The revision on which the delta was prepared.
    pub fn prepared_on(&self) -> u64 {
        self.prepared_on
    }

    /// The leader's Unix time when it prepared the delta.
    pub fn time_milliseconds(&self) -> u64 {
        self.time_milliseconds
    }

    /// The edits, in order. The iterator ends after the first error.
    pub fn edits(&self) -> Edits<'a> {
        self.edits
    }
}

/// The edits of a delta.
#[derive(Clone, Copy)]
pub struct Edits<'a> {
    left: u32,
    input: Input<'a>,
}

/// A saved read position in the edits of a delta.
#[derive(Clone, Copy)]
pub(crate) struct EditsMark {
    left: u32,
    bytes_left: usize,
}

impl<'a> Edits<'a> {
    pub(crate) fn mark(&self) -> EditsMark {
        EditsMark { left: self.left, bytes_left: self.input.len() }
    }

    /// Resumes reading at `mark`, which must come from the same delta.
    pub(crate) fn go_on(delta: &'a [u8], mark: EditsMark) -> Edits<'a> {
        Edits { left: mark.left, input: Input::new(&delta[delta.len() - mark.bytes_left..]) }
    }
}

impl<'a> Iterator for Edits<'a> {
    type Item = Result<Edit<'a>, Malformed>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 {
            let trailing = self.input.len();
            self.input = Input::new(&[]);
            return (trailing > 0).then_some(Err(Malformed::Trailing(trailing)));
        }
        self.left -= 1;
        let edit = decode_edit(&mut self.input);
        if edit.is_err() {
            *self = Edits { left: 0, input: Input::new(&[]) };
        }
        Some(edit)
    }
}

fn decode_edit<'a>(input: &mut Input<'a>) -> Result<Edit<'a>, Malformed> {
    Ok(match input.byte()? {
        PUT => {
            let table = TableId(input.byte()?);
            Edit::Put { table, key: input.counted()?, value: input.counted()?, lease: LeaseId::NONE }
        }
        PUT_ATTACHED => {
            let table = TableId(input.byte()?);
            let lease = decode_lease(input)?;
            Edit::Put { table, key: input.counted()?, value: input.counted()?, lease }
        }
        DELETE => Edit::Delete { table: TableId(input.byte()?), key: input.counted()? },
        DELETE_KEEPING => Edit::DeleteKeeping { table: TableId(input.byte()?), key: input.counted()? },
        GRANT => {
            let lease = decode_lease(input)?;
            Edit::Grant { lease, owner: input.byte()?, ttl_milliseconds: input.integer()? }
        }
        CHECKPOINT => Edit::Checkpoint { lease: decode_lease(input)?, remaining_milliseconds: input.integer()? },
        REVOKE => Edit::Revoke { lease: decode_lease(input)? },
        COMPACT => Edit::Compact { revision: input.integer()? },
        COMPACT_TABLES => Edit::CompactTables { table: TableId(input.byte()?), revision: input.integer()? },
        DELETE_MANY => {
            Edit::DeleteMany { table: TableId(input.byte()?), first: input.counted()?, rows: input.integer()? }
        }
        DELETE_ATTACHED => Edit::DeleteAttached { lease: decode_lease(input)?, rows: input.integer()? },
        IMPORT => {
            let table = TableId(input.byte()?);
            let lease = LeaseId(i64::from_le_bytes(input.array()?));
            let created = input.integer()?;
            let modified = input.integer()?;
            let version = input.integer()?;
            let numbers = RowNumbers { created, modified, version, lease };
            Edit::Import { table, key: input.counted()?, value: input.counted()?, numbers }
        }
        WITHDRAW => Edit::Withdraw { table: TableId(input.byte()?), key: input.counted()? },
        ADVANCE => Edit::Advance { revision: input.integer()? },
        kind => return Err(Malformed::UnknownEdit(kind)),
    })
}

fn decode_lease(input: &mut Input<'_>) -> Result<LeaseId, Malformed> {
    match LeaseId(i64::from_le_bytes(input.array()?)) {
        LeaseId::NONE => Err(Malformed::NoLease),
        lease => Ok(lease),
    }
}

/// Encodes a delta, edit by edit. Nothing is allocated before the first edit.
#[derive(Default)]
pub(crate) struct DeltaBuilder {
    bytes: Vec<u8>,
    edits: u32,
}

/// A saved length of a [`DeltaBuilder`], for a rollback.
#[derive(Clone, Copy)]
pub(crate) struct BuilderMark {
    bytes: usize,
    edits: u32,
}

impl DeltaBuilder {
    /// Reserves room for a first row of this size, to avoid a reallocation.
    pub(crate) fn reserve_first(&mut self, row_bytes: usize) {
        if self.edits == 0 {
            self.bytes.reserve(SMALL_DELTA_BYTES.max(row_bytes + SMALL_DELTA_BYTES / 2));
        }
    }

    /// Writes the header, unless it is already written.
    pub(crate) fn open(&mut self, prepared_on: u64, time_milliseconds: u64) {
        if self.bytes.is_empty() {
            self.bytes.reserve(SMALL_DELTA_BYTES);
            self.bytes.extend_from_slice(&[FORMAT_VERSION, 0, 0, 0, 0, 0]);
            put_integer(&mut self.bytes, prepared_on);
            put_integer(&mut self.bytes, time_milliseconds);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.edits == 0
    }

    pub(crate) fn mark(&self) -> BuilderMark {
        BuilderMark { bytes: self.bytes.len(), edits: self.edits }
    }

    pub(crate) fn cut(&mut self, mark: BuilderMark) {
        assert!(mark.bytes <= self.bytes.len() && mark.edits <= self.edits, "a savepoint of another transaction");
        self.bytes.truncate(mark.bytes);
        self.edits = mark.edits;
    }

    pub(crate) fn put(&mut self, table: TableId, key: &[u8], value: &[&[u8]], lease: LeaseId) {
        if lease == LeaseId::NONE {
            self.begin_edit(PUT).push(table.0);
        } else {
            self.begin_edit(PUT_ATTACHED).push(table.0);
            self.bytes.extend_from_slice(&lease.0.to_le_bytes());
        }
        put_counted(&mut self.bytes, &[key]);
        put_counted(&mut self.bytes, value);
    }

    pub(crate) fn delete(&mut self, table: TableId, key: &[u8]) {
        self.begin_edit(DELETE).push(table.0);
        put_counted(&mut self.bytes, &[key]);
    }

    pub(crate) fn delete_keeping(&mut self, table: TableId, key: &[u8]) {
        self.begin_edit(DELETE_KEEPING).push(table.0);
        put_counted(&mut self.bytes, &[key]);
    }

    pub(crate) fn delete_many(&mut self, table: TableId, first: &[u8], rows: u64) {
        self.begin_edit(DELETE_MANY).push(table.0);
        put_counted(&mut self.bytes, &[first]);
        put_integer(&mut self.bytes, rows);
    }

    pub(crate) fn delete_attached(&mut self, lease: LeaseId, rows: u64) {
        self.begin_edit(DELETE_ATTACHED).extend_from_slice(&lease.0.to_le_bytes());
        put_integer(&mut self.bytes, rows);
    }

    pub(crate) fn grant(&mut self, lease: LeaseId, ttl_milliseconds: u64, owner: u8) {
        self.begin_edit(GRANT).extend_from_slice(&lease.0.to_le_bytes());
        self.bytes.push(owner);
        put_integer(&mut self.bytes, ttl_milliseconds);
    }

    pub(crate) fn checkpoint(&mut self, lease: LeaseId, remaining_milliseconds: u64) {
        self.begin_edit(CHECKPOINT).extend_from_slice(&lease.0.to_le_bytes());
        put_integer(&mut self.bytes, remaining_milliseconds);
    }

    pub(crate) fn revoke(&mut self, lease: LeaseId) {
        self.begin_edit(REVOKE).extend_from_slice(&lease.0.to_le_bytes());
    }

    pub(crate) fn compact(&mut self, revision: u64) {
        self.begin_edit(COMPACT);
        put_integer(&mut self.bytes, revision);
    }

    pub(crate) fn compact_tables(&mut self, table: TableId, revision: u64) {
        self.begin_edit(COMPACT_TABLES).push(table.0);
        put_integer(&mut self.bytes, revision);
    }

    pub(crate) fn import_row(&mut self, table: TableId, key: &[u8], value: &[u8], numbers: RowNumbers) {
        let RowNumbers { created, modified, version, lease } = numbers;
        self.begin_edit(IMPORT).push(table.0);
        self.bytes.extend_from_slice(&lease.0.to_le_bytes());
        [created, modified, version].into_iter().for_each(|number| put_integer(&mut self.bytes, number));
        put_counted(&mut self.bytes, &[key]);
        put_counted(&mut self.bytes, &[value]);
    }

    pub(crate) fn withdraw(&mut self, table: TableId, key: &[u8]) {
        self.begin_edit(WITHDRAW).push(table.0);
        put_counted(&mut self.bytes, &[key]);
    }

    pub(crate) fn advance(&mut self, revision: u64) {
        self.begin_edit(ADVANCE);
        put_integer(&mut self.bytes, revision);
    }

    fn begin_edit(&mut self, kind: u8) -> &mut Vec<u8> {
        assert!(!self.bytes.is_empty(), "an edit follows the header");
        self.edits = self.edits.checked_add(1).expect("fewer edits than a transaction has bytes");
        self.bytes.push(kind);
        &mut self.bytes
    }

    /// Completes the header, and returns the encoded delta.
    pub(crate) fn finish(mut self, claims_revision: bool) -> Vec<u8> {
        assert!(!self.bytes.is_empty(), "only an opened delta is finished");
        if claims_revision {
            self.bytes[FLAGS_AT] |= FLAG_CLAIMS_REVISION;
        }
        self.bytes[COUNT_AT..COUNT_AT + 4].copy_from_slice(&self.edits.to_le_bytes());
        self.bytes
    }
}
