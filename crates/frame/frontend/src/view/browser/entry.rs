//! Items of a [`super::Browser`]: one item with its related tables and actions, and its history.

use super::{Grid, Notice, Offer, Row, RowKind};
use crate::view::{Fields, Severity, Text, Value};

/// The rows of a [`Table`].
pub(super) const TABLE_ROWS_MAX: usize = 200;
/// The versions of one page of a [`History`].
const VERSIONS_MAX: usize = 100;
/// A page of a history with two versions takes no further one beyond these bytes.
const HISTORY_BYTES_MAX: usize = 4 << 20;

/// One item.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Its details. [`crate::view::Labels`] has their labels.
    pub fields: Fields,
    /// Its value, if the collection has values.
    pub value: Option<Vec<u8>>,
    /// The type of its value in lower case, such as `yaml`, if the protocol stores one.
    pub value_type: Option<String>,
    /// The token for compare-and-set. Each change of the value changes it. Empty if the item cannot be changed.
    pub version: String,
    /// The caller may make a [`super::Change::Put`].
    pub can_put: bool,
    /// The caller may make a [`super::Change::Delete`], once the item has no children.
    pub can_delete: bool,
    /// The item needs attention. One of its fields says why.
    pub severity: Option<Severity>,
    /// Its name for [`crate::Description::explain`], if that accepts it.
    pub subject: Option<String>,
    /// The subject is another item that the caller may not read, such as the lease of a key. Its explanation needs the role reader.
    pub is_subject_hidden: bool,
    /// The nodes that hold its replicas.
    pub grid: Option<Grid>,
    /// Related rows, such as its watchers, its owner or its access list.
    pub tables: Vec<Table>,
    /// The title of its clients, if [`super::Browser::clients_of`] knows them. The console asks all members.
    pub clients: Option<Text>,
    /// It has children, like a [`RowKind::Parent`].
    pub is_parent: bool,
    /// The actions that the caller may run.
    pub actions: Vec<Action>,
    /// The tasks that the caller may run.
    pub tasks: Vec<Offer>,
    /// Sentences above the item, its editor and the preview of a change. They hold no values.
    pub notices: Vec<Notice>,
    /// Its name for people, if its name is an ID.
    pub display_name: Option<String>,
}

impl Entry {
    /// An item with the fields, the kind, the severity and the subject of its row in the list.
    #[must_use]
    pub fn of(row: Row) -> Entry {
        Entry {
            fields: row.fields,
            display_name: row.display_name,
            severity: row.severity,
            subject: row.subject,
            is_parent: row.kind == RowKind::Parent,
            ..Entry::default()
        }
    }

    /// Adds a field. Its name is in snake case, with the unit.
    #[must_use]
    pub fn field(mut self, name: &'static str, value: impl Into<Value>) -> Entry {
        self.fields.push(name, value.into());
        self
    }

    /// Adds a table.
    #[must_use]
    pub fn table(mut self, table: Table) -> Entry {
        self.tables.push(table);
        self
    }
}

/// Rows that belong to an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// Its name for programs, in snake case.
    pub name: &'static str,
    /// Its name for people.
    pub title: Text,
    /// Its first rows.
    pub rows: Vec<Row>,
    /// There may be further rows.
    pub is_cut: bool,
    /// The table has only what this member knows, such as its own clients.
    pub is_local: bool,
}

impl Table {
    /// A table of the first 200 rows. It takes at most 201 from the iterator.
    pub fn new(name: &'static str, title: Text, rows: impl IntoIterator<Item = Row>) -> Table {
        let mut rest = rows.into_iter().fuse();
        let rows = rest.by_ref().take(TABLE_ROWS_MAX).collect();
        Table { name, title, rows, is_cut: rest.next().is_some(), is_local: false }
    }

    /// Marks a table that has only what this member knows.
    #[must_use]
    pub fn local(self) -> Table {
        Table { is_local: true, ..self }
    }
}

/// A named change, such as "take offline". The console asks for a confirmation and then makes a [`super::Change::Act`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    /// Its name for programs and the log, in snake case.
    pub name: &'static str,
    /// The text of its button.
    pub title: Text,
    /// One sentence about its effect, for the confirmation.
    pub effect: Text,
    /// Any bytes that the protocol needs beside the item's name, such as the row of a table. They pass through the client.
    pub argument: Vec<u8>,
    /// The names of the fields that the user fills in, with their present texts. [`crate::view::Labels`] has their labels.
    pub inputs: Vec<(&'static str, String)>,
}

impl Action {
    /// An action without an argument or inputs.
    #[must_use]
    pub const fn new(name: &'static str, title: Text, effect: Text) -> Action {
        Action { name, title, effect, argument: Vec::new(), inputs: Vec::new() }
    }
}

/// A request for one page of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryQuery {
    /// The item.
    pub name: Vec<u8>,
    /// The [`Version::id`] of the first version of the page. `None` starts with the newest.
    pub start: Option<String>,
    /// The most versions of the page. [`History::offer`] keeps it within 1 to 100. With 2, the page has a version and the one before.
    pub limit: usize,
}

/// One page of the versions of an item.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The versions, the newest first.
    pub versions: Vec<Version>,
    /// The start of the next page. `None` after the oldest version that is kept.
    pub next: Option<String>,
    /// A sentence on the last page, if older versions may be gone. It names the setting that decides that.
    pub compacted: Option<Text>,
}

impl History {
    /// Takes the next older version. Returns `false` if the page is full: the next page then starts with this version.
    pub fn offer(&mut self, query: &HistoryQuery, version: Version) -> bool {
        let bytes: usize = self.versions.iter().filter_map(|version| version.value.as_ref()).map(Vec::len).sum();
        let count = self.versions.len();
        if count >= query.limit.clamp(1, VERSIONS_MAX) || (count >= 2 && bytes >= HISTORY_BYTES_MAX) {
            self.next.get_or_insert(version.id);
            return false;
        }
        self.versions.push(version);
        true
    }
}

/// One version of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// Its name for people and for [`HistoryQuery::start`], such as a revision.
    pub id: String,
    /// The time of the change, if it is known.
    pub unix_milliseconds: Option<u64>,
    /// The value after the change. `None` if the change deleted the item.
    pub value: Option<Vec<u8>>,
    /// The [`Entry::value_type`] of that value.
    pub value_type: Option<String>,
    /// Its details, such as the author.
    pub fields: Fields,
}

impl Version {
    /// A version without fields.
    #[must_use]
    pub fn new(id: String, unix_milliseconds: Option<u64>, value: Option<Vec<u8>>) -> Version {
        Version { id, unix_milliseconds, value, value_type: None, fields: Fields::default() }
    }

    /// Adds a field. Its name is in snake case, with the unit.
    #[must_use]
    pub fn field(mut self, name: &'static str, value: impl Into<Value>) -> Version {
        self.fields.push(name, value.into());
        self
    }
}
