//! Sizes of folders: their own page, and the columns of a list.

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

async fn read(place: &Place, caller: &Caller, folder: &[u8]) -> BrowseResult<SizesReport> {
    let grouping = Some(Grouping { separator: place.collection.separator, depth: 1 });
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
    let Ok(SizesReport { mut folders, is_complete: true }) = read(place, caller, folder).await else { return };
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

pub(super) async fn show(context: Context) -> Answer {
    let place = Place::of(context)?;
    let folder = place.folder()?;
    let report = read(&place, &place.caller()?, folder).await.map_err(|error| place.refusal(&error))?;

    let table = Table::new("sizes").column(place.say(words::NAME)).number_column(place.say(words::ITEMS));
    let mut table = table.number_column(place.say(words::FOLDER_SIZE));
    for size in report.folders.iter().take(ROWS_MAX) {
        let rest = &size.name[folder.len()..];
        let name = if rest.is_empty() || (place.collection.is_rooted && size.name.len() == 1) {
            html! { a href=(place.folder_link("data", folder)) { (place.say(words::OWN_ITEMS)) } }
        } else {
            rows::linked(place.language(), rest, &size.name, || place.folder_link("sizes", &size.name))
        };
        table.row([name, html! { (html::count(size.items)) }, html! { (html::size(size.bytes)) }]);
    }

    let body = html! {
        (html::heading(html! { (place.say(words::SIZES)) " " (place.title(folder)) }, html! {}))
        @if table.is_empty() { (html::empty(place.say(words::EMPTY_LIST))) } @else { (table) }
        @if report.folders.len() > ROWS_MAX || !report.is_complete { p.note id="gap" { (place.say(words::SIZES_ARE_CUT)) } }
    };
    place.context().show(place.page(folder, &body))
}
