//! Lists of a [`super::Browser`]: the query, and the rows of one page.

use super::Action;
use crate::view::{Fields, Severity, Text, Value};

/// A request for one page of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// The folder, with its separator at the end. It is empty for the top, and for a flat list.
    pub folder: Vec<u8>,
    /// The start of the names, after the folder.
    pub prefix: Vec<u8>,
    /// With a search, the list has the matching items at any depth below the folder, and no folders.
    pub search: Option<Search>,
    /// The list also has deleted items that still have a history.
    pub with_deleted: bool,
    /// The list is for `/view`: it has the items at any depth, and no folders. Its rows have all fields that the route documents.
    pub is_for_view: bool,
    /// The [`Listing::next`] of the page before, or empty. It comes from the client: it can be any bytes.
    pub start: Vec<u8>,
    /// The most rows of the page. [`super::Scan`] keeps it within 1 to 1,000.
    pub limit: usize,
}

impl Query {
    /// Whether a scan needs the values of its items.
    #[must_use]
    pub fn searches_values(&self) -> bool {
        self.search.as_ref().is_some_and(|search| search.in_values)
    }
}

/// A search for bytes. It is case-sensitive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The bytes that a name must contain.
    pub text: Vec<u8>,
    /// An item also matches if its value contains them.
    pub in_values: bool,
}

/// One page of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Its rows. A page may have none and still a next page, if the scan has used up its budget.
    pub rows: Vec<Row>,
    /// The rows that were read for this page.
    pub rows_read: u64,
    /// The items at any depth below the folder and the prefix, if the protocol knows that without a scan.
    pub total: Option<u64>,
    /// The start of the next page, of at most 4 KiB. `None` at the end of the list.
    pub next: Option<Vec<u8>>,
    /// The list has only what this member knows, such as its own clients.
    pub is_local: bool,
    /// A sentence that names the rows which the list may lack.
    pub gap: Option<Text>,
}

/// The kinds of [`Row`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowKind {
    /// An item.
    Item,
    /// A folder. Its name ends with the separator.
    Folder,
    /// An item with children. Their folder is its name and the separator.
    Parent,
    /// A deleted item, which has only a history.
    Deleted,
}

/// A row of a [`Listing`] or of a [`super::Table`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Its whole name, with the folder. It is not cut, so it can be too long for a link.
    pub name: Vec<u8>,
    /// Its name for people, if its name is an ID. A list shows both.
    pub display_name: Option<String>,
    /// Its kind.
    pub kind: RowKind,
    /// Its columns. [`crate::view::Labels`] has their labels.
    pub fields: Fields,
    /// The row needs attention. One of its fields says why.
    pub severity: Option<Severity>,
    /// Its name for [`crate::Description::explain`], if that accepts it.
    pub subject: Option<String>,
    /// The item that the row opens. Without it, a row of a list opens the item of its name, and a row of a table opens nothing.
    pub link: Option<Link>,
    /// The actions of a row of a table.
    pub actions: Vec<Action>,
}

/// An item of the same protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// Its collection.
    pub collection: &'static str,
    /// Its name.
    pub name: Vec<u8>,
}

impl Row {
    /// An item without fields.
    pub fn new(name: impl AsRef<[u8]>) -> Row {
        let (name, fields) = (name.as_ref().to_vec(), Fields::default());
        Row {
            name,
            display_name: None,
            kind: RowKind::Item,
            fields,
            severity: None,
            subject: None,
            link: None,
            actions: Vec::new(),
        }
    }

    /// Sets its kind.
    #[must_use]
    pub fn kind(self, kind: RowKind) -> Row {
        Row { kind, ..self }
    }

    /// Adds a field, or replaces it. Its name is in snake case, with the unit.
    #[must_use]
    pub fn field(mut self, name: &'static str, value: impl Into<Value>) -> Row {
        self.fields.push(name, value.into());
        self
    }

    /// Sets its severity.
    #[must_use]
    pub fn severity(self, severity: Option<Severity>) -> Row {
        Row { severity, ..self }
    }

    /// Sets its name for [`crate::Description::explain`].
    #[must_use]
    pub fn subject(self, subject: impl Into<Option<String>>) -> Row {
        Row { subject: subject.into(), ..self }
    }

    /// Sets the item that it opens.
    #[must_use]
    pub fn link(self, collection: &'static str, name: impl AsRef<[u8]>) -> Row {
        Row { link: Some(Link { collection, name: name.as_ref().to_vec() }), ..self }
    }

    /// Adds an action.
    #[must_use]
    pub fn action(mut self, action: Action) -> Row {
        self.actions.push(action);
        self
    }
}
