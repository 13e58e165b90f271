//! Encoding and decoding of the payloads of a snapshot's blocks. The head of `snapshot` describes the format.

use super::{BlockError, FORMAT_VERSION, MAGIC, OWN_POINTS_VERSION};
use crate::codec::{Input, put_counted, put_integer};
use crate::lease::{Lease, LeaseId};
use crate::state::FIRST_REVISION;
use crate::table::{History, TableId, TableSpec};

/// The first block.
#[derive(Default)]
pub(super) struct Begin {
    pub(super) revision: u64,
    /// The revision up to which all protocols are compacted.
    pub(super) compacted: u64,
    pub(super) time_milliseconds: u64,
    pub(super) tables: Vec<TableHeader>,
    /// The first table and the compaction point of each protocol that is compacted beyond `compacted`, by table ID.
    pub(super) own_points: Vec<(TableId, u64)>,
}

/// A table as the first block announces it.
pub(super) struct TableHeader {
    pub(super) id: TableId,
    pub(super) history: u8,
    pub(super) rows: u64,
}

/// The last block: the state's hash, and the numbers of leases and changes in the snapshot.
pub(super) struct End {
    pub(super) hash: u128,
    pub(super) leases: u64,
    pub(super) changes: u64,
}

impl TableHeader {
    pub(super) fn new(spec: &TableSpec, rows: u64) -> TableHeader {
        TableHeader { id: spec.id, history: history_code(spec.history), rows }
    }
}

pub(super) fn history_code(history: History) -> u8 {
    match history {
        History::Kept => 0,
        History::EventsOnly => 1,
        History::Unversioned => 2,
    }
}

impl Begin {
    pub(super) fn read(input: &mut Input<'_>) -> Result<Begin, BlockError> {
        let _magic = input.slice(MAGIC.len())?;
        let version = u16::from_le_bytes(input.array()?);
        if !(1..=FORMAT_VERSION).contains(&version) {
            return Err(BlockError::Version(version));
        }

        let revision = input.integer()?;
        let compacted = input.integer()?;
        let time_milliseconds = input.integer()?;
        require(revision >= FIRST_REVISION, "its revision is below the first")?;
        require(revision < u64::MAX, "its revision is the last there could be")?;
        require(compacted <= revision, "it is compacted ahead of its revision")?;

        let mut tables: Vec<TableHeader> = Vec::new();
        for _ in 0..input.integer()? {
            let id = TableId(input.byte()?);
            let history = input.byte()?;
            let rows = input.integer()?;
            require(tables.last().is_none_or(|last| last.id < id), "its tables are not in order")?;
            tables.push(TableHeader { id, history, rows });
        }

        let mut own_points: Vec<(TableId, u64)> = Vec::new();
        for _ in 0..if version >= OWN_POINTS_VERSION { input.integer()? } else { 0 } {
            let table = TableId(input.byte()?);
            let point = input.integer()?;
            let follows = own_points.last().is_none_or(|(last, _)| last.group() < table.group());
            require(follows, "its compaction points are not in order")?;
            require(compacted < point && point <= revision, "a compaction point is out of range")?;
            own_points.push((table, point));
        }

        require(input.is_empty(), "bytes follow its tables")?;
        Ok(Begin { revision, compacted, time_milliseconds, tables, own_points })
    }
}

impl End {
    pub(super) fn read(input: &mut Input<'_>) -> Result<End, BlockError> {
        let hash = u128::from_le_bytes(input.array()?);
        let leases = input.integer()?;
        let changes = input.integer()?;
        require(input.is_empty(), "bytes follow its end")?;
        Ok(End { hash, leases, changes })
    }
}

/// Passes each key and encoded row of a block to `take`. `input` starts after the table ID.
pub(super) fn read_rows(
    input: &mut Input<'_>,
    mut take: impl FnMut(&[u8], &[u8]) -> Result<(), BlockError>,
) -> Result<(), BlockError> {
    let mut key = Vec::new();
    while !input.is_empty() {
        let shared = usize::try_from(input.integer()?).map_err(|_| BlockError::Decode)?;
        require(shared <= key.len(), "a key shares more than there is")?;
        key.truncate(shared);
        key.extend_from_slice(input.counted()?);
        take(&key, input.counted()?)?;
    }
    Ok(())
}

/// Passes each lease of a block to `take`.
pub(super) fn read_leases(
    input: &mut Input<'_>,
    mut take: impl FnMut(LeaseId, Lease) -> Result<(), BlockError>,
) -> Result<(), BlockError> {
    while !input.is_empty() {
        let id = LeaseId(i64::from_le_bytes(input.array()?));
        let owner = input.byte()?;
        let ttl_milliseconds = input.integer()?;
        let remaining_milliseconds = input.integer()?;
        take(id, Lease { ttl_milliseconds, remaining_milliseconds, owner })?;
    }
    Ok(())
}

pub(super) fn put_begin(block: &mut Vec<u8>, begin: &Begin) {
    block.extend_from_slice(&MAGIC);
    block.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
    put_integer(block, begin.revision);
    put_integer(block, begin.compacted);
    put_integer(block, begin.time_milliseconds);
    put_integer(block, begin.tables.len() as u64);
    for table in &begin.tables {
        block.extend_from_slice(&[table.id.0, table.history]);
        put_integer(block, table.rows);
    }
    put_integer(block, begin.own_points.len() as u64);
    for (table, point) in &begin.own_points {
        block.push(table.0);
        put_integer(block, *point);
    }
}

/// Appends a row, with its key prefix-compressed against `last`, the block's previous key. Updates `last`.
pub(super) fn put_row(block: &mut Vec<u8>, last: &mut Vec<u8>, key: &[u8], row: &[u8]) {
    let shared = key.iter().zip(&*last).take_while(|(left, right)| left == right).count();
    put_integer(block, shared as u64);
    put_counted(block, &[&key[shared..]]);
    put_counted(block, &[row]);
    last.clear();
    last.extend_from_slice(key);
}

pub(super) fn put_lease(block: &mut Vec<u8>, id: LeaseId, lease: &Lease) {
    block.extend_from_slice(&id.0.to_le_bytes());
    block.push(lease.owner);
    put_integer(block, lease.ttl_milliseconds);
    put_integer(block, lease.remaining_milliseconds);
}

pub(super) fn put_end(block: &mut Vec<u8>, end: &End) {
    block.extend_from_slice(&end.hash.to_le_bytes());
    put_integer(block, end.leases);
    put_integer(block, end.changes);
}

/// Fails with `description`, which states the fault, unless the condition `holds`.
pub(super) fn require(holds: bool, description: &'static str) -> Result<(), BlockError> {
    if holds { Ok(()) } else { Err(BlockError::Inconsistent(description)) }
}
