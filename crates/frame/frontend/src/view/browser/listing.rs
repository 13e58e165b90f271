//! Lists of a [`super::Browser`]: the query, and the rows of one page.

use super::{Action, Grouping, Offer, Sizes};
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
    /// The list has the items at any depth, and no folders. See [`Query::has_folders`].
    pub is_flat: bool,
    /// The search also reads the texts in the fields.
    pub searches_fields: bool,
    /// The list has only the rows that pass.
    pub filter: Option<Filter>,
    /// The page has the rows of one scan with the highest numbers in this field, the highest first.
    pub newest_by: Option<&'static str>,
    /// The page has no rows, but the [`Listing::sizes`] of the items at any depth.
    pub grouping: Option<Grouping>,
    /// The [`Listing::next`] of the page before, or empty. It comes from the client: it can be any bytes.
    pub start: Vec<u8>,
    /// The most rows of the page. [`super::Scan`] keeps it within 1 to 1,000.
    pub limit: usize,
}

impl Query {
    /// Whether the list has folders. Otherwise it has the items at any depth.
    #[must_use]
    pub fn has_folders(&self) -> bool {
        !self.is_flat && !self.is_for_view && !self.is_selective()
    }

    /// Whether a page may read many more rows than it shows.
    #[must_use]
    pub fn is_selective(&self) -> bool {
        self.search.is_some() || self.filter.is_some() || self.newest_by.is_some() || self.grouping.is_some()
    }

    /// Whether a scan needs the values of its items.
    #[must_use]
    pub fn needs_values(&self) -> bool {
        self.grouping.is_some() || self.search.as_ref().is_some_and(|search| search.in_values)
    }
}

/// A condition for the rows of a list, which [`super::Scan`] applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Filter {
    /// Its name in links, in snake case.
    pub name: &'static str,
    /// Its name for people.
    pub title: Text,
    /// A row passes if this field is not absent, false, 0 or empty. With `None`, it passes if it has a severity.
    pub field: Option<&'static str>,
}

impl Filter {
    pub(super) fn keeps(&self, row: &Row) -> bool {
        let Some(field) = self.field else { return row.severity.is_some() };
        match row.fields.get(field) {
            None | Some(Value::Null | Value::Bool(false) | Value::Unsigned(0) | Value::Signed(0)) => false,
            Some(Value::Text(text)) => !text.is_empty(),
            Some(Value::List(items)) => !items.is_empty(),
            Some(_) => true,
        }
    }
}

/// A search for a [`super::Pattern`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The pattern that a name must contain.
    pub text: Vec<u8>,
    /// An item also matches if its value contains it.
    pub in_values: bool,
}

/// One page of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Its rows. A page may have none and still a next page, if the scan has used up its budget.
    pub rows: Vec<Row>,
    /// See [`Query::grouping`].
    pub sizes: Sizes,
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
    /// The tasks of a row of an item's table. They run on that item.
    pub tasks: Vec<Offer>,
    /// Two items of the collection. A row of a preview has a link to the difference of their values.
    pub comparison: Option<Box<[Vec<u8>; 2]>>,
    /// A list offers the editor of this item: see [`super::Entry::can_put`].
    pub can_put: bool,
    /// A further field of a row of a table, which only callers with the right to values see.
    pub value_field: Option<Box<(&'static str, Value)>>,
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
        let name = name.as_ref().to_vec();
        let fields = Fields::default();
        Row {
            name,
            display_name: None,
            kind: RowKind::Item,
            fields,
            severity: None,
            subject: None,
            link: None,
            actions: Vec::new(),
            tasks: Vec::new(),
            comparison: None,
            can_put: false,
            value_field: None,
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

    /// Sets the field that counts as a value.
    #[must_use]
    pub fn value_field(self, name: &'static str, value: impl Into<Value>) -> Row {
        Row { value_field: Some(Box::new((name, value.into()))), ..self }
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

    /// Adds a task.
    #[must_use]
    pub fn task(mut self, task: &super::Task, argument: impl AsRef<[u8]>) -> Row {
        self.tasks.push(Offer { task: task.name, argument: argument.as_ref().to_vec() });
        self
    }

    /// Sets the two items that it compares.
    #[must_use]
    pub fn compare(self, old: impl AsRef<[u8]>, new: impl AsRef<[u8]>) -> Row {
        Row { comparison: Some(Box::new([old.as_ref().to_vec(), new.as_ref().to_vec()])), ..self }
    }

    /// Adds an action.
    #[must_use]
    pub fn action(mut self, action: Action) -> Row {
        self.actions.push(action);
        self
    }
}
