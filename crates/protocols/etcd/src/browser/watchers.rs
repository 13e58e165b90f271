//! Watchers of this member for the console. With authentication, only root sees those of other users.

use std::ops::ControlFlow::{self, Break, Continue};

use frontend::view::browser::{BrowseError, BrowseResult, Entry, Listing, Query, Row, Scan, Table};

use super::{Reader, WATCHERS, labels};
use crate::view::{escaped, number_at};
use crate::watch::{Watcher, Watchers};

/// The streams and watches that are searched for those of one key.
const SEARCHED_MAX: usize = 100_000;
/// The search ends after these watchers of the key. A table has fewer rows.
const FOUND_MAX: usize = 256;

/// A row has the watched key as its name. It opens the watcher by its cursor, in hexadecimal digits.
fn describe(row: Row, cursor: [u8; 16], stream: &Watchers, watcher: &Watcher) -> Row {
    let (_, range_end) = watcher.range.key_and_range_end();
    row.field("range_end", (!range_end.is_empty()).then(|| escaped(&range_end)))
        .field("client", stream.client.address.to_string())
        .field("connection", stream.client.id.0)
        .field("user", Some(watcher.caller.user.as_str()).filter(|user| !user.is_empty()))
        .link(WATCHERS, format!("{:032x}", u128::from_be_bytes(cursor)))
}

/// Visits each stream from a cursor on: first without a watch, then with each of its watches. The cursor is the number of the
/// stream, and the token of the watch. A watch that the caller may not see comes as `None`.
fn each_visible(
    reader: &Reader<'_>,
    start: &[u8],
    mut visit: impl FnMut([u8; 16], &Watchers, Option<&Watcher>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let first_stream = number_at(start, 0);
    let first_token = number_at(start, 1);
    for (number, stream) in reader.shared.watch_streams.entries_from(first_stream) {
        let cursor = |token: u64| ((u128::from(number) << 64) | u128::from(token)).to_be_bytes();
        let first = if number == first_stream { first_token } else { 0 };
        visit(cursor(first), &stream, None)?;
        for (token, watcher) in stream.entries_from(first) {
            let is_visible = reader.is_root || watcher.caller.user == reader.caller.user;
            visit(cursor(token), &stream, is_visible.then_some(&watcher))?;
        }
    }
    ControlFlow::Continue(())
}

pub(super) fn list(reader: &Reader<'_>, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    // A break only says that the page is complete.
    let _ = each_visible(reader, &query.start, |cursor, stream, watcher| {
        let Some(watcher) = watcher else { return scan.skip(&cursor) };
        let (key, _) = watcher.range.key_and_range_end();
        scan.offer_at(&cursor, &key, &[], |row| describe(row, cursor, stream, watcher))
    });
    Listing { is_local: true, ..scan.finish() }
}

pub(super) fn read(reader: &Reader<'_>, name: &[u8]) -> BrowseResult<Entry> {
    let number = std::str::from_utf8(name).ok().and_then(|name| u128::from_str_radix(name, 16).ok());
    let wanted = number.ok_or_else(|| BrowseError::not_found("watcher"))?.to_be_bytes();
    let mut found = None;
    let _ = each_visible(reader, &wanted, |cursor, stream, watcher| {
        if cursor != wanted {
            return Break(());
        }
        found = watcher.map(|watcher| {
            let row = describe(Row::new(name), cursor, stream, watcher);
            Entry::of(row.field("key", escaped(&watcher.range.key_and_range_end().0)))
        });
        Continue(())
    });
    found.ok_or_else(|| BrowseError::not_found("watcher"))
}

/// The watchers whose ranges hold a key.
pub(super) fn table(reader: &Reader<'_>, key: &[u8]) -> Table {
    let mut rows = Vec::new();
    let mut searched = 0;
    let search = each_visible(reader, &[], |cursor, stream, watcher| {
        if let Some(watcher) = watcher.filter(|watcher| watcher.range.contains(key)) {
            rows.push(describe(Row::new(watcher.range.key_and_range_end().0), cursor, stream, watcher));
        }
        searched += 1;
        if searched < SEARCHED_MAX && rows.len() < FOUND_MAX { Continue(()) } else { Break(()) }
    });
    let table = Table::new(WATCHERS, labels::WATCHERS, rows).local();
    Table { is_cut: table.is_cut || search.is_break(), ..table }
}
