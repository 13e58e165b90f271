//! Pagination of lists by a cursor. A page bounds its items, its bytes and the rows that are read for it.

use std::ops::ControlFlow;

use super::browser::{Listing, Query};
use super::{Item, Resource};

/// A page takes no further item beyond these bytes.
const BYTES_MAX: usize = 1 << 20;
/// The rows without an item that one page reads.
const SKIPPED_MAX: usize = 100_000;
/// The longest cursor of a next page. It must fit into the head of a request.
const CURSOR_BYTES_MAX: usize = 4096;

/// One page of a list that is ordered by cursors: any bytes, such as the keys of a table.
#[derive(Debug, PartialEq, Eq)]
pub struct Page<T> {
    start: Vec<u8>,
    limit: usize,
    items: Vec<T>,
    bytes: usize,
    skipped: usize,
    is_full: bool,
    next: Option<Vec<u8>>,
}

impl<T: Item> Page<T> {
    /// Takes the item, or breaks if the page is full. An item before [`Page::start`] is left out, so a short list can offer all.
    pub fn offer(&mut self, cursor: &[u8], item: impl FnOnce() -> T) -> ControlFlow<()> {
        if cursor < self.start() {
            return ControlFlow::Continue(());
        }
        if self.is_full || self.items.len() >= self.limit || self.bytes >= BYTES_MAX {
            return self.end_before(cursor);
        }
        let item = item();
        self.bytes += item.bytes();
        self.items.push(item);
        ControlFlow::Continue(())
    }
}

impl Page<Resource> {
    /// Takes one page of a browser's list.
    pub fn fill(&mut self, list: impl FnOnce(&Query) -> Listing) {
        let listing =
            list(&Query { start: self.start.clone(), limit: self.limit, is_for_view: true, ..Query::default() });
        self.items = listing.rows.into_iter().map(Resource::from).collect();
        self.next = listing.next;
    }
}

impl<T> Page<T> {
    /// An empty page for at most `limit` items, from the cursor `start` on.
    #[must_use]
    pub fn new(start: Vec<u8>, limit: usize) -> Page<T> {
        Page { start, limit, items: Vec::new(), bytes: 0, skipped: 0, is_full: false, next: None }
    }

    /// The cursor of the first item, inclusive. It is empty for the first page, and comes from the client: it can be any bytes.
    #[must_use]
    pub fn start(&self) -> &[u8] {
        &self.start
    }

    /// Counts a row that is no item, such as a tombstone. Breaks after 100,000 of them.
    pub fn skip(&mut self, cursor: &[u8]) -> ControlFlow<()> {
        self.skipped += usize::from(cursor >= self.start());
        if self.is_full || self.skipped > SKIPPED_MAX { self.end_before(cursor) } else { ControlFlow::Continue(()) }
    }

    /// The items that it has taken.
    #[must_use]
    pub fn items(&self) -> &[T] {
        &self.items
    }

    /// The start of the next page, or `None` at the end of the list.
    #[must_use]
    pub fn next(&self) -> Option<&[u8]> {
        self.next.as_deref()
    }

    fn end_before(&mut self, cursor: &[u8]) -> ControlFlow<()> {
        if !std::mem::replace(&mut self.is_full, true) {
            self.next = next_cursor(&self.start, cursor);
        }
        ControlFlow::Break(())
    }
}

/// The start of the page after one that began at `start` and ends before `cursor`. A cursor beyond [`CURSOR_BYTES_MAX`] is cut.
/// The next page may then repeat items with that prefix, or leaves them out if they fill a whole page.
pub(super) fn next_cursor(start: &[u8], cursor: &[u8]) -> Option<Vec<u8>> {
    let prefix = &cursor[..cursor.len().min(CURSOR_BYTES_MAX)];
    if prefix > start { Some(prefix.to_vec()) } else { after_prefix(prefix) }
}

/// The smallest cursor above all that begin with `prefix`.
pub(super) fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat())
}
