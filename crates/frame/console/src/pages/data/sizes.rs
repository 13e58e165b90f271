//! Sizes of folders: their own page, and the columns of a list.

use std::cmp::Reverse;

use admin::SizesReport;
use frontend::view::browser::{BrowseResult, Caller, Grouping, Listing, Query, RowKind};
use maud::html;

use super::list::ROWS_MAX;
use super::place::Place;
use super::rows;
use crate::html::{self, Table};
use crate::words::data as words;
use crate::{Answer, Context};

/// A list shows the sizes of its folders if it has at most this many items. They take one scan.
const LISTED_ITEMS_MAX: u64 = 100_000;

/// Many applications divide their names by this byte, whatever the separator of the collection is.
const COLON: u8 = b':';

async fn read(place: &Place, caller: &Caller, folder: &[u8], separator: Option<u8>) -> BrowseResult<SizesReport> {
    let grouping = Some(Grouping { separator, depth: 1 });
    let query = Query { folder: folder.to_vec(), grouping, ..Query::default() };
    let _turn = place.turn().await?;
    let admin = place.context().admin();
    admin.sizes(place.protocol.name(), place.browser.clone(), caller, place.collection.name, query).await
}

pub(super) fn has_page(place: &Place) -> bool {
    place.collection.has_values && place.collection.separator.is_some()
}

/// Adds the items and bytes to the folders of a small list. A list is shown without them while other scans run.
pub(super) async fn add_to(listing: &mut Listing, place: &Place, caller: &Caller, folder: &[u8]) {
    let is_small = listing.total.is_some_and(|total| total <= LISTED_ITEMS_MAX);
    let has_folders = listing.rows.iter().any(|row| row.kind == RowKind::Folder);
    if !(has_page(place) && is_small && has_folders) || place.context().console.scans.available_permits() == 0 {
        return;
    }
    let report = read(place, caller, folder, place.collection.separator).await;
    let Ok(SizesReport { mut folders, is_complete: true }) = report else { return };
    folders.sort_unstable_by(|one, other| one.name[..].cmp(&other.name[..]));
    for row in listing.rows.iter_mut().filter(|row| row.kind == RowKind::Folder) {
        let first = folders.partition_point(|size| size.name[..] < row.name[..]);
        let inside = folders[first..].iter().take_while(|size| size.name.starts_with(&row.name));
        if let Some((items, bytes)) = inside.map(|size| (size.items, size.bytes)).reduce(|a, b| (a.0 + b.0, a.1 + b.1))
        {
            *row = row.clone().field("items", items).field("folder_bytes", bytes);
        }
    }
}

/// Splits the items that lie directly in a folder by the start of their names, up to a colon. It takes a second scan.
async fn split_own_items(place: &Place, caller: &Caller, folder: &[u8], report: &mut SizesReport) -> BrowseResult<()> {
    let separator = place.collection.separator;
    let Some(own) = report.folders.iter().position(|size| size.name[..] == *folder && size.items > 1) else {
        return Ok(());
    };
    if separator == Some(COLON) || !report.is_complete {
        return Ok(());
    }
    let SizesReport { folders: groups, is_complete: true } = read(place, caller, folder, Some(COLON)).await? else {
        return Ok(());
    };

    // A group that has a part in a folder would count that part twice.
    let mut folders: Vec<Vec<u8>> = report.folders.iter().map(|size| size.name.to_vec()).collect();
    folders.sort_unstable();
    let is_own = |name: &[u8]| {
        let next = folders.get(folders.partition_point(|other| other[..] < *name));
        let has_separator = name[folder.len()..].iter().any(|byte| Some(*byte) == separator);
        !has_separator && !next.is_some_and(|next| next.starts_with(name))
    };
    for group in groups.into_iter().filter(|group| is_own(&group.name)) {
        let rest = &mut report.folders[own];
        rest.items = rest.items.saturating_sub(group.items);
        rest.bytes = rest.bytes.saturating_sub(group.bytes);
        report.folders.push(group);
    }
    report.folders.retain(|size| size.items > 0);
    report.folders.sort_by_key(|size| Reverse(size.bytes));
    Ok(())
}

pub(super) async fn show(context: Context) -> Answer {
    let place = Place::of(context)?;
    let folder = place.folder()?;
    let caller = place.caller()?;
    let refusal = |error| place.refusal(&error);
    let mut report = read(&place, &caller, folder, place.collection.separator).await.map_err(refusal)?;
    split_own_items(&place, &caller, folder, &mut report).await.map_err(refusal)?;

    let table = Table::new("sizes").column(place.say(words::NAME)).number_column(place.say(words::ITEMS));
    let mut table = table.number_column(place.say(words::FOLDER_SIZE));
    for size in report.folders.iter().take(ROWS_MAX) {
        let rest = &size.name[folder.len()..];
        let name = if rest.is_empty() || (place.collection.is_rooted && size.name.len() == 1) {
            html! { a href=(place.folder_link("data", folder)) { (place.say(words::OWN_ITEMS)) } }
        } else if rest.last() != place.collection.separator.as_ref() {
            let list = || place.folder_link("data", folder).with("find", rest).with("mode", "prefix");
            rows::linked(place.language(), rest, &size.name, list)
        } else {
            rows::linked(place.language(), rest, &size.name, || place.folder_link("sizes", &size.name))
        };
        table.row([name, html! { (html::count(size.items)) }, html! { (html::size(size.bytes)) }]);
    }

    let body = html! {
        (place.heading(words::SIZES, folder))
        @if table.is_empty() { (html::empty(place.say(words::EMPTY_LIST))) } @else { (table) }
        @if report.folders.len() > ROWS_MAX || !report.is_complete { p.note id="gap" { (place.say(words::SIZES_ARE_CUT)) } }
    };
    place.context().show(place.page(folder, &body))
}
