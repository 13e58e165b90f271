//! Bounded scan for one page of a list: prefix, search, folders and the budget. The budget counts rows and bytes, not time.

use std::cmp::Reverse;
use std::ops::Bound::{Included, Unbounded};
use std::ops::ControlFlow;

use state::{State, TableId};

use super::{Listing, Pattern, Query, Row, RowKind};
use crate::view::Value;
use crate::view::page::{after_prefix, next_cursor};

/// The rows of one page.
const ROWS_MAX: usize = 1000;
/// A page takes no further row beyond these bytes.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// The rows that one scan reads.
const ROWS_READ_MAX: u64 = 100_000;
/// The bytes of names and values that one scan searches.
const BYTES_READ_MAX: usize = 32 << 20;
/// The work of making a row, in the bytes of [`Scan::charge`].
const ROW_BYTES: usize = 2 << 10;
/// The same for a row that is made for a filter, an order or a search in its fields.
const TRIED_ROW_BYTES: usize = 1 << 10;

/// The next step of a scan in the order of names.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Step {
    /// Offer the next name.
    Next,
    /// Go on at the first name from this one on: the names before it are in a folder that is listed.
    Seek(Vec<u8>),
    /// The page is complete.
    Stop,
}

/// One page of a list, while it is made.
///
/// A list in the order of its names uses [`Scan::table`] or [`Scan::offer`], which find the folders. Any other list uses
/// [`Scan::offer_at`] with cursors of its own.
pub struct Scan<'a> {
    query: &'a Query,
    /// The folder and the prefix.
    prefix: Vec<u8>,
    pattern: Option<Pattern>,
    listing: Listing,
    page_bytes: usize,
    bytes_read: usize,
    is_complete: bool,
}

impl<'a> Scan<'a> {
    /// An empty page.
    #[must_use]
    pub fn new(query: &'a Query) -> Scan<'a> {
        Scan {
            query,
            prefix: [&query.folder[..], &query.prefix[..]].concat(),
            pattern: query.search.as_ref().map(|search| Pattern::new(&search.text)),
            listing: Listing::default(),
            page_bytes: 0,
            bytes_read: 0,
            is_complete: false,
        }
    }

    /// The start of all names of the list: the folder and the prefix.
    #[must_use]
    pub fn prefix(&self) -> &[u8] {
        &self.prefix
    }

    /// The smallest name above all names of the list. `None` if there is none.
    #[must_use]
    pub fn end(&self) -> Option<Vec<u8>> {
        after_prefix(&self.prefix)
    }

    /// The first name to offer, for a list in the order of its names.
    #[must_use]
    pub fn start(&self) -> Vec<u8> {
        self.prefix().max(&self.query.start[..]).to_vec()
    }

    /// Lists a table whose keys are the names. `describe` adds the fields of an item.
    pub fn table(
        &mut self,
        state: &State,
        table: TableId,
        separator: Option<u8>,
        describe: impl Fn(Row, &state::Row) -> Row,
    ) {
        let mut from = Some(self.start());
        while let Some(start) = from.take() {
            let mut rows = state.range(table, Included(&start), Unbounded);
            while let Some((name, stored)) = rows.next() {
                match self.offer(name, stored.value(), separator, |row| describe(row, stored)) {
                    Step::Next => continue,
                    Step::Seek(name) => from = Some(name),
                    Step::Stop => {}
                }
                break;
            }
        }
    }

    /// Lists a table whose keys are only the cursors. `describe` makes the row of a key, unless that is no item.
    pub fn table_by_key(
        &mut self,
        state: &State,
        table: TableId,
        describe: impl Fn(&[u8], &state::Row) -> Option<Row>,
    ) {
        let mut rows = state.range(table, Included(&self.query.start[..]), Unbounded);
        while let Some((key, stored)) = rows.next() {
            let Some(row) = describe(key, stored) else { continue };
            if self.offer_row(key, row).is_break() {
                break;
            }
            self.charge(ROW_BYTES + stored.value().len());
        }
    }

    /// [`Scan::offer_at`] for a row that is made already, and has no value.
    pub fn offer_row(&mut self, cursor: &[u8], row: Row) -> ControlFlow<()> {
        self.offer_at(cursor, &row.name.clone(), &[], |_| row)
    }

    /// Offers the next item of a list in the order of its names, from [`Scan::start`] on. The page takes the item or its folder.
    pub fn offer(
        &mut self,
        name: &[u8],
        value: &[u8],
        separator: Option<u8>,
        describe: impl FnOnce(Row) -> Row,
    ) -> Step {
        if !name.starts_with(&self.prefix) {
            return if name < self.prefix() { Step::Seek(self.start()) } else { Step::Stop };
        }
        // A separator in the prefix makes no folder: the user has typed a path.
        let rest = &name[self.prefix.len()..];
        let end = match separator {
            Some(separator) if self.query.has_folders() => memchr::memchr(separator, rest),
            _ => None,
        };
        let Some(end) = end else {
            return if self.offer_at(name, name, value, describe).is_break() { Step::Stop } else { Step::Next };
        };
        let folder = &name[..=self.prefix.len() + end];
        match self.offer_at(name, folder, &[], |row| row.kind(RowKind::Folder)) {
            ControlFlow::Continue(()) => after_prefix(folder).map_or(Step::Stop, Step::Seek),
            ControlFlow::Break(()) => Step::Stop,
        }
    }

    /// Offers the next row of a list in the order of its cursors. The page takes it if it matches the prefix and the search.
    /// A row before [`Query::start`] is left out, so a short list can offer all. `value` is empty if the caller may not read it.
    pub fn offer_at(
        &mut self,
        cursor: &[u8],
        name: &[u8],
        value: &[u8],
        describe: impl FnOnce(Row) -> Row,
    ) -> ControlFlow<()> {
        if cursor < &self.query.start[..] {
            return ControlFlow::Continue(());
        }
        self.skip(cursor)?;
        if !name.starts_with(&self.prefix) {
            return ControlFlow::Continue(());
        }
        let query = self.query;
        if let Some(grouping) = query.grouping {
            if self.listing.sizes.is_full() {
                return self.end_at_read_row(cursor);
            }
            self.charge(name.len());
            self.listing.sizes.add(grouping.folder_of(name, self.prefix.len()), 1, (name.len() + value.len()) as u64);
            return ControlFlow::Continue(());
        }

        let is_found = self.matches(name, value);
        if !is_found && !query.searches_fields {
            return ControlFlow::Continue(());
        }
        let is_tried = !is_found || query.filter.is_some() || query.newest_by.is_some();
        if !is_tried && self.is_full() {
            return self.end_at_read_row(cursor);
        }
        let row = describe(Row::new(name));
        let bytes = size_of_row(&row);
        if is_tried {
            self.charge(TRIED_ROW_BYTES + bytes);
            if !(query.filter.is_none_or(|filter| filter.keeps(&row)) && (is_found || self.matches_fields(&row))) {
                return ControlFlow::Continue(());
            }
        }
        if let Some(field) = query.newest_by {
            self.page_bytes += bytes;
            self.keep_newest(field, row);
        } else if self.is_full() {
            return self.end_at_read_row(cursor);
        } else {
            self.page_bytes += bytes;
            self.listing.rows.push(row);
        }
        ControlFlow::Continue(())
    }

    fn is_full(&self) -> bool {
        self.listing.rows.len() >= self.query.limit.clamp(1, ROWS_MAX) || self.page_bytes >= PAGE_BYTES_MAX
    }

    /// The next page reads this row again.
    fn end_at_read_row(&mut self, cursor: &[u8]) -> ControlFlow<()> {
        self.listing.rows_read -= 1;
        self.end_before(cursor)
    }

    /// Inserts a row in the order of time, and drops the oldest rows of a page that is too large.
    fn keep_newest(&mut self, field: &str, row: Row) {
        let age = |row: &Row| match row.fields.get(field) {
            Some(&Value::Unsigned(time)) => Reverse(Some(i128::from(time))),
            Some(&Value::Signed(time)) => Reverse(Some(i128::from(time))),
            _ => Reverse(None),
        };
        let rows = &mut self.listing.rows;
        let own = age(&row);
        rows.insert(rows.partition_point(|other| age(other) <= own), row);
        while rows.len() > self.query.limit.clamp(1, ROWS_MAX) || (rows.len() > 1 && self.page_bytes > PAGE_BYTES_MAX) {
            self.page_bytes -= rows.pop().as_ref().map_or(0, size_of_row);
        }
    }

    /// Counts a row that is no item, or that the caller may not list. Breaks if the budget is used up.
    /// The cursor may then reach the caller, so it must hold no secret.
    pub fn skip(&mut self, cursor: &[u8]) -> ControlFlow<()> {
        // Each page reads a row, so that the next one starts further on.
        let rows_read = self.listing.rows_read;
        if self.is_complete || rows_read >= ROWS_READ_MAX || (rows_read > 0 && self.bytes_read >= BYTES_READ_MAX) {
            return self.end_before(cursor);
        }
        self.listing.rows_read += u64::from(cursor >= &self.query.start[..]);
        ControlFlow::Continue(())
    }

    /// Counts further work against the budget, such as the decoding of a value. 32 MiB end a scan.
    pub fn charge(&mut self, bytes: usize) {
        self.bytes_read = self.bytes_read.saturating_add(bytes);
    }

    /// The page.
    #[must_use]
    pub fn finish(self) -> Listing {
        self.listing
    }

    /// The page of a collection with this number of items. That is its total, unless it has a folder or a prefix.
    #[must_use]
    pub fn finish_of(self, items: usize) -> Listing {
        Listing { total: self.prefix.is_empty().then_some(items as u64), ..self.listing }
    }

    fn matches(&mut self, name: &[u8], value: &[u8]) -> bool {
        let (Some(pattern), Some(search)) = (&mut self.pattern, &self.query.search) else { return true };
        // A text with a separator may be a whole path. A plain word that is part of the folder's name would match every item.
        let is_path = self.query.folder.last().is_some_and(|separator| search.text.contains(separator));
        let name = if is_path { name } else { &name[self.query.folder.len()..] };
        let value = if search.in_values { value } else { &[] };
        self.bytes_read = self.bytes_read.saturating_add(name.len() + value.len());
        pattern.is_in(name) || pattern.is_in(value)
    }

    fn matches_fields(&mut self, row: &Row) -> bool {
        let Some(pattern) = &mut self.pattern else { return false };
        row.display_name.as_ref().is_some_and(|name| pattern.is_in(name.as_bytes()))
            || row.fields.iter().any(|(_, value)| is_in_field(pattern, value))
    }

    fn end_before(&mut self, cursor: &[u8]) -> ControlFlow<()> {
        if !std::mem::replace(&mut self.is_complete, true) {
            self.listing.next = next_cursor(&self.query.start, cursor);
        }
        ControlFlow::Break(())
    }
}

fn size_of_row(row: &Row) -> usize {
    row.name.len() + row.fields.bytes()
}

/// Numbers do not count: a page shows them in other units.
fn is_in_field(pattern: &mut Pattern, value: &Value) -> bool {
    match value {
        Value::Text(text) => pattern.is_in(text.as_bytes()),
        Value::List(items) => items.iter().any(|item| is_in_field(pattern, item)),
        _ => false,
    }
}
