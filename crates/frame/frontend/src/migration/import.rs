//! Rows of another system on their way into a backup. They keep their numbers, so that its clients find what they remember. Leases are in
//! memory, and rows are in temporary files.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use external_sort::{Scratch, Sorted, Sorter};
use state::snapshot::{SnapshotBuilder, SnapshotSummary};
use state::{Lease, LeaseId, Row, RowNumbers, TableId, TableSpec};

/// What a change of a key begins with. A deletion is empty.
const ROW: u8 = 0;
/// A row that named a lease which does not exist.
const DETACHED: u8 = 1;
/// The reason why there is no row.
const REFUSED: u8 = 2;

/// Why data cannot become rows.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A row or a lease contradicts itself or others.
    #[error(transparent)]
    Row(#[from] state::ImportError),
    /// The last change of a key was refused, for this reason.
    #[error("{0}")]
    Refused(String),
    /// A temporary file cannot be written or read.
    #[error(transparent)]
    Scratch(#[from] io::Error),
}

/// Takes leases, and then changes of keys in the order in which they happened: the last change of a key counts.
pub struct Import {
    tables: Vec<TableSpec>,
    scratch: Scratch,
    leases: BTreeMap<LeaseId, Lease>,
    changes: Sorter,
    /// The newest revision of a row.
    newest: u64,
}

impl Import {
    /// Begins with nothing, for these tables.
    ///
    /// # Errors
    /// No temporary file can be made.
    pub fn new(tables: &[TableSpec], scratch: &Scratch) -> io::Result<Import> {
        let tables = tables.to_vec();
        let leases = BTreeMap::new();
        let changes = Sorter::new(scratch)?;
        Ok(Import { tables, scratch: scratch.clone(), leases, changes, newest: 1 })
    }

    /// Where temporary files are.
    #[must_use]
    pub fn scratch(&self) -> &Scratch {
        &self.scratch
    }

    /// Grants a lease to the protocol with the number `owner`.
    ///
    /// # Errors
    /// There is one with this ID.
    pub fn grant(&mut self, id: LeaseId, lease: Lease) -> Result<(), ImportError> {
        if id == LeaseId::NONE || self.leases.insert(id, lease).is_some() {
            return Err(state::ImportError::LeaseTaken(id).into());
        }
        Ok(())
    }

    /// Puts a row. The value is the concatenation of `value`. If the lease does not exist, the row has none, and counts as detached.
    ///
    /// # Errors
    /// It cannot be a row, or a temporary file cannot be written.
    ///
    /// # Panics
    /// The table was not declared.
    pub fn put(
        &mut self,
        table: TableId,
        key: &[u8],
        value: &[&[u8]],
        mut numbers: RowNumbers,
    ) -> Result<(), ImportError> {
        let is_detached = numbers.lease != LeaseId::NONE && !self.leases.contains_key(&numbers.lease);
        if is_detached {
            numbers.lease = LeaseId::NONE;
        }
        let spec = self.tables.iter().find(|spec| spec.id == table).expect("rows are put into declared tables");
        let row = numbers.row(spec, key, value)?;
        self.newest = self.newest.max(row.modified());
        let kind = if is_detached { DETACHED } else { ROW };
        Ok(self.change(table, key, &[&[kind], row.encoded()])?)
    }

    /// Deletes a row, if it is there.
    ///
    /// # Errors
    /// A temporary file cannot be written.
    pub fn delete(&mut self, table: TableId, key: &[u8]) -> io::Result<()> {
        self.change(table, key, &[])
    }

    /// Notes a change that cannot be a row. The import fails with this reason, unless a later change of the key comes.
    ///
    /// # Errors
    /// A temporary file cannot be written.
    pub fn refuse(&mut self, table: TableId, key: &[u8], reason: &str) -> io::Result<()> {
        self.change(table, key, &[&[REFUSED], reason.as_bytes()])
    }

    fn change(&mut self, table: TableId, key: &[u8], change: &[&[u8]]) -> io::Result<()> {
        self.changes.push(&[&[table.0], key].concat(), change)
    }

    /// The rows, at the newest revision that any client may have seen. Everything before is compacted.
    ///
    /// # Errors
    /// A row is newer or was refused, or a temporary file cannot be written or read.
    pub fn finish(self, revision: u64, time_milliseconds: u64) -> Result<ImportedRows, ImportError> {
        let Import { tables, leases, changes, newest, .. } = self;
        if revision < newest {
            return Err(state::ImportError::Revision { newest, revision }.into());
        }
        let changes = changes.finish()?;
        let mut rows = BTreeMap::new();
        let mut detached = 0;
        each_row(&changes, |table, _, kind, content| {
            if kind == REFUSED {
                return Err(ImportError::Refused(String::from_utf8_lossy(content).into_owned()));
            }
            detached += u64::from(kind == DETACHED);
            *rows.entry(table).or_default() += 1;
            Ok(())
        })?;
        Ok(ImportedRows { tables, leases, changes, rows, detached, revision, time_milliseconds })
    }
}

/// All rows and leases of another system.
pub struct ImportedRows {
    tables: Vec<TableSpec>,
    leases: BTreeMap<LeaseId, Lease>,
    changes: Sorted,
    /// The number of rows in each table.
    rows: BTreeMap<TableId, u64>,
    detached: u64,
    revision: u64,
    time_milliseconds: u64,
}

impl ImportedRows {
    /// The newest revision.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The number of rows in a table.
    #[must_use]
    pub fn count(&self, table: TableId) -> u64 {
        self.rows.get(&table).copied().unwrap_or_default()
    }

    /// The number of rows that named a lease which does not exist.
    #[must_use]
    pub fn detached(&self) -> u64 {
        self.detached
    }

    /// Passes on the blocks of a snapshot with these rows.
    ///
    /// # Errors
    /// That of `take`, or a temporary file cannot be read.
    pub fn write(&self, take: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<SnapshotSummary> {
        let ImportedRows { tables, leases, changes, rows, revision, time_milliseconds, .. } = self;
        let mut composer = SnapshotBuilder::begin(tables, rows, *revision, *time_milliseconds, take)?;
        each_row(changes, |table, key, _, row| {
            let row = Row::from_encoded(row);
            let damaged = || io::Error::new(ErrorKind::InvalidData, "a temporary file is damaged: check the disk");
            composer.row(table, key, &row.ok_or_else(damaged)?)
        })?;
        composer.finish(leases)
    }
}

/// Calls `take` with table, key, kind and content of the last change of each key, unless that is a deletion.
fn each_row<E: From<io::Error>>(
    changes: &Sorted,
    mut take: impl FnMut(TableId, &[u8], u8, &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut records = changes.records()?;
    let mut last: Option<(Vec<u8>, Vec<u8>)> = None;
    loop {
        let next = records.next()?.map(|(key, change)| (key.to_vec(), change.to_vec()));
        if let Some((key, change)) = last.filter(|(key, _)| next.as_ref().is_none_or(|(next, _)| next != key))
            && let (Some((table, key)), Some((kind, content))) = (key.split_first(), change.split_first())
        {
            take(TableId(*table), key, *kind, content)?;
        }
        if next.is_none() {
            return Ok(());
        }
        last = next;
    }
}

#[cfg(test)]
mod tests {
    use state::snapshot::Restore;
    use state::{History, State};

    use super::*;

    const KEYS: TableId = TableId(0x20);
    const OTHERS: TableId = TableId(0x10);
    const OPTIONAL: TableId = TableId(0x90);
    const TABLES: [TableSpec; 3] = [
        TableSpec { id: KEYS, name: "keys", history: History::Kept },
        TableSpec { id: OTHERS, name: "others", history: History::Unversioned },
        TableSpec { id: OPTIONAL, name: "optional", history: History::EventsOnly },
    ];
    const LEASE: LeaseId = LeaseId(7);

    fn numbers(created: u64, modified: u64, version: u64, lease: LeaseId) -> RowNumbers {
        RowNumbers { created, modified, version, lease }
    }

    /// An import that holds few rows in memory.
    fn begin() -> (tempfile::TempDir, Import) {
        let folder = tempfile::tempdir().unwrap();
        let mut import = Import::new(&TABLES, &Scratch::with_buffer(folder.path(), 2000)).unwrap();
        let lease = Lease { ttl_milliseconds: 5_000, remaining_milliseconds: 2_000, owner: 2 };
        for id in [LEASE, LeaseId(-7)] {
            import.grant(id, lease).unwrap();
        }
        (folder, import)
    }

    #[test]
    fn rows_become_the_snapshot_that_their_state_writes() {
        let (_folder, mut import) = begin();
        for change in 0..2000_u64 {
            let key = format!("key {}", change * 7 % 900);
            let lease = if change.is_multiple_of(3) { LEASE } else { LeaseId(9) };
            let numbers = numbers(change + 1, change + 1, 1, lease);
            match change % 5 {
                0 => import.delete(KEYS, key.as_bytes()).unwrap(),
                _ => import.put(KEYS, key.as_bytes(), &[b"value ", &[1; 200]], numbers).unwrap(),
            }
        }
        import.put(OTHERS, b"setting", &[], numbers(5, 5, 1, LeaseId::NONE)).unwrap();
        let rows = import.finish(3000, 1_000).unwrap();
        let mut blocks = Vec::new();
        let mut restore = Restore::new(&TABLES);
        let composed = rows.write(|block| {
            restore.push(block).unwrap();
            blocks.push(block.to_vec());
            Ok(())
        });
        let state: State = restore.finish().unwrap();
        assert_eq!(composed.unwrap(), SnapshotSummary { bytes: state.bytes(), hash: state.recompute_hash() });
        assert!(blocks.len() > 4 && state.snapshot().eq(blocks), "the same bytes");
        assert_eq!((state.revision(), state.compacted(), state.time_milliseconds()), (3000, 3000, 1_000));

        // The last change of each key counts.
        let changes = (0..2000_u64).map(|change| (change * 7 % 900, change)).collect::<BTreeMap<_, _>>();
        let kept = changes.values().filter(|change| *change % 5 != 0);
        let (attached, detached): (Vec<u64>, Vec<u64>) = kept.partition(|change| **change % 3 == 0);
        assert_eq!(
            (rows.count(KEYS), rows.detached()),
            ((attached.len() + detached.len()) as u64, detached.len() as u64)
        );
        let row = state.get(KEYS, format!("key {}", attached[0] * 7 % 900).as_bytes()).unwrap();
        assert_eq!((row.modified(), row.lease()), (attached[0] + 1, LEASE));
        // In a table without history, revisions do not matter.
        assert_eq!(state.get(OTHERS, b"setting").unwrap().modified(), 1);
    }

    #[test]
    fn what_cannot_be_a_row_is_refused_unless_a_later_change_comes() {
        let (_folder, mut import) = begin();
        let refused = import.put(KEYS, b"a", &[], numbers(6, 5, 1, LeaseId::NONE)).unwrap_err();
        assert!(matches!(refused, ImportError::Row(state::ImportError::Numbers { .. })), "{refused}");
        assert!(import.grant(LEASE, Lease { ttl_milliseconds: 1, remaining_milliseconds: 1, owner: 1 }).is_err());
        import.refuse(KEYS, b"a", "an old one").unwrap();
        import.delete(KEYS, b"a").unwrap();
        import.refuse(KEYS, b"b", "the last one").unwrap();
        import.put(KEYS, b"c", &[], numbers(5, 5, 1, LeaseId::NONE)).unwrap();
        assert_eq!(import.finish(5, 0).err().unwrap().to_string(), "the last one");

        let (_folder, mut import) = begin();
        import.put(KEYS, b"c", &[], numbers(5, 5, 1, LeaseId::NONE)).unwrap();
        let early = import.finish(4, 0).err().unwrap().to_string();
        assert_eq!(early, "the newest row is from revision 5, after 4");
    }
}
