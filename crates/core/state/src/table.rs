//! Tables: their declarations, and the live rows and history of one table.
//!
//! A table counts its own bytes. The state updates the leases, the feed and the running hash after each put or delete.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use crate::history::{OldVersions, is_indexed};
use crate::lease::LeaseId;
use crate::row::{Header, Row};
use crate::tree::Tree;

/// A table's number. `0x00..=0x0f` belong to this crate and cannot be declared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableId(pub u8);

impl TableId {
    /// The first number a protocol may use.
    pub const FIRST: TableId = TableId(0x10);

    /// The number of table groups, of which each protocol has one: see [`TableId::group`].
    pub const GROUPS: usize = 16;

    /// The high four bits. The tables of one protocol share them, and with them a feed and a compaction point.
    #[must_use]
    pub fn group(self) -> usize {
        usize::from(self.0 >> 4)
    }

    /// The first number of a group.
    ///
    /// # Panics
    /// If there is no such group.
    #[must_use]
    pub fn first_of_group(group: usize) -> TableId {
        TableId(u8::try_from(group << 4).expect("a group has four bits"))
    }

    /// The table in which this table's group keeps its [decisions](crate::State::decisions): the last number of the
    /// group. No protocol declares it.
    #[must_use]
    pub fn decision_table(self) -> TableId {
        TableId(self.0 | 0x0f)
    }

    /// Whether this is a [`TableId::decision_table`].
    #[must_use]
    pub fn is_decision_table(self) -> bool {
        self == self.decision_table()
    }

    /// Whether there are releases without this table. An optional table is used only once all members have it.
    ///
    /// The tables of the first release are not optional, and neither are those of tests, in the groups 6 and 7.
    #[must_use]
    pub fn is_optional(self) -> bool {
        !matches!(self.0, 0x10..=0x12 | 0x20..=0x25 | 0x60..=0x6e | 0x70..=0x7e)
    }
}

impl fmt::Display for TableId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:#04x}", self.0)
    }
}

/// The history that a table keeps until compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// Rows are readable at old revisions. Changes carry the old and the new row.
    Kept,
    /// Only the feed is kept, and its changes carry only the new row. Old revisions cannot be read.
    EventsOnly,
    /// No history: a change takes no revision and enters no feed. This suits settings that readers of the data must not
    /// notice.
    Unversioned,
}

/// A protocol's declaration of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableSpec {
    /// The table's unique number, at least [`TableId::FIRST`].
    pub id: TableId,
    /// The table's name in messages.
    pub name: &'static str,
    /// The history that the table keeps.
    pub history: History,
}

/// The immutable list of all tables, with the index of each in the state.
#[derive(Debug)]
pub(crate) struct Catalog {
    specs: Vec<TableSpec>,
    positions: [Option<u8>; 256],
}

impl Catalog {
    /// These tables, and the decision table of each of their groups.
    ///
    /// # Panics
    /// If a number is reserved or declared twice: the list of tables is part of the program.
    pub(crate) fn new(specs: &[TableSpec]) -> Catalog {
        let decisions = |spec: &TableSpec| TableSpec {
            id: spec.id.decision_table(),
            name: "decisions",
            history: History::Unversioned,
        };
        let added: BTreeMap<TableId, TableSpec> = specs.iter().map(decisions).map(|spec| (spec.id, spec)).collect();
        // `specs` may come from another state, and then includes decision tables already.
        let declared = specs.iter().copied().filter(|spec| *spec != decisions(spec));
        let mut specs: Vec<TableSpec> = declared.chain(added.into_values()).collect();
        specs.sort_by_key(|spec| spec.id);
        let mut positions = [None; 256];
        for (position, spec) in specs.iter().enumerate() {
            assert!(spec.id >= TableId::FIRST, "table {} ({}) is in the reserved range", spec.id, spec.name);
            let entry = &mut positions[usize::from(spec.id.0)];
            assert!(entry.is_none(), "table {} ({}) is declared twice", spec.id, spec.name);
            *entry = Some(u8::try_from(position).expect("at most 240 tables can be declared"));
        }
        Catalog { specs, positions }
    }

    /// In order of their numbers.
    pub(crate) fn specs(&self) -> &[TableSpec] {
        &self.specs
    }

    pub(crate) fn position(&self, id: TableId) -> Option<usize> {
        self.positions[usize::from(id.0)].map(usize::from)
    }

    /// The history mode of a declared table.
    pub(crate) fn history(&self, id: TableId) -> History {
        let position = self.position(id).expect("a change is of a declared table");
        self.specs[position].history
    }

    /// Whether a change of a declared table's rows needs a revision.
    pub(crate) fn is_versioned(&self, id: TableId) -> bool {
        self.history(id) != History::Unversioned
    }
}

/// The rows of one table. Clone is a few pointers.
#[derive(Clone)]
pub(crate) struct Table {
    pub(crate) id: TableId,
    pub(crate) rows: Tree<Row>,
    /// The index of superseded versions. Only tables with [`History::Kept`] have one.
    pub(crate) past: Option<OldVersions>,
    /// The size of all live keys and encoded rows.
    pub(crate) bytes: u64,
    /// The sum of [`key_copy_bytes`] over the live rows.
    pub(crate) key_copy_bytes: u64,
    /// See [`State::derived`](crate::State::derived).
    pub(crate) derived: OnceLock<Arc<dyn Any + Send + Sync>>,
}

/// The old and the new row of a put.
pub(crate) struct Replaced {
    pub(crate) before: Option<Row>,
    pub(crate) after: Row,
}

impl Table {
    pub(crate) fn new(spec: &TableSpec) -> Table {
        let past = match spec.history {
            History::Kept => Some(OldVersions::default()),
            History::EventsOnly | History::Unversioned => None,
        };
        Table { id: spec.id, rows: Tree::new(), past, bytes: 0, key_copy_bytes: 0, derived: OnceLock::new() }
    }

    /// Adds a row to the table's sizes.
    pub(crate) fn count(&mut self, key: &[u8], row: &Row) {
        self.bytes += weight(key, row);
        self.key_copy_bytes += key_copy_bytes(key, row);
    }

    /// Subtracts a row from them.
    pub(crate) fn uncount(&mut self, key: &[u8], row: &Row) {
        self.bytes -= weight(key, row);
        self.key_copy_bytes -= key_copy_bytes(key, row);
    }

    /// See [`Tree::flush`].
    pub(crate) fn flush(&self) {
        self.rows.flush();
        if let Some(past) = &self.past {
            past.flush();
        }
    }

    /// Puts a row at `revision`, deriving its header from the row it replaces. See [`is_indexed`] for
    /// `earlier_changes`.
    pub(crate) fn put(
        &mut self,
        key: &[u8],
        value: &[&[u8]],
        lease: LeaseId,
        revision: u64,
        earlier_changes: usize,
    ) -> Replaced {
        let mut after = None;
        let before = self.rows.insert_with(key, |present| {
            let header = match present {
                Some(row) => Header { created: row.created(), modified: revision, version: row.version() + 1, lease },
                None => Header { created: revision, modified: revision, version: 1, lease },
            };
            after.insert(Row::build(header, value)).clone()
        });
        let after = after.expect("a put makes its row");

        self.count(key, &after);
        if let Some(before) = &before {
            self.uncount(key, before);
            assert!(before.modified() <= revision, "a row is from revision {}, after {revision}", before.modified());
        }

        if let Some(past) = &mut self.past
            && before.as_ref().is_none_or(|before| is_indexed(before, earlier_changes))
        {
            past.superseded_by_put(key, before.as_ref(), revision);
        }

        Replaced { before, after }
    }

    /// Deletes a row at `revision`, if it is there. The index gets it only if the revision before `is_readable`.
    pub(crate) fn delete(&mut self, key: &[u8], revision: u64, is_readable: bool) -> Option<Row> {
        let before = self.rows.remove(key)?;
        self.uncount(key, &before);
        match &mut self.past {
            Some(past) if is_readable => past.superseded_by_delete(key, &before, revision),
            Some(past) => past.replaced_at = revision,
            None => {}
        }
        Some(before)
    }
}

/// The bytes that a live row counts towards the quota.
pub(crate) fn weight(key: &[u8], row: &Row) -> u64 {
    (key.len() + row.encoded().len()) as u64
}

/// The further memory that a long key needs: for a copy in the feed when its row is deleted, and for one in the lease
/// index. The overhead of a row covers the copies of its first 64 bytes.
pub(crate) fn key_copy_bytes(key: &[u8], row: &Row) -> u64 {
    match key.len().checked_sub(64) {
        None => 0,
        Some(beyond) if row.lease() == LeaseId::NONE => beyond as u64,
        Some(beyond) => 2 * beyond as u64,
    }
}
