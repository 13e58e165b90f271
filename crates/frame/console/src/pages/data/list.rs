//! List of a folder, or the results of a search. Each page is one bounded scan, and its link holds the whole query.

use axum::http::{HeaderValue, header};
use frontend::view::browser::{Caller, Filter, Folder, Listing, Query, Row, RowKind, Search};
use maud::{Markup, html};

use super::pager::{TRAIL, pager};
use super::place::{NAME_BYTES_MAX, Place};
use super::{choices, index, rows, sizes, task};
use crate::html::{self, Tone};
use crate::query::Link;
use crate::words::{Text, data as words, tasks};
use crate::{Answer, Context, Refusal};

/// The rows of a page.
pub(super) const ROWS_MAX: usize = 200;
/// A scan that has found nothing goes on after this pause, in which the user can stop it.
const PAUSE_SECONDS: u32 = 1;

/// The order by time, in a query.
const NEWEST: &str = "newest";

/// The meaning of the text in the search box.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Names,
    Values,
    Prefix,
}

impl Mode {
    const ALL: [Mode; 3] = [Mode::Names, Mode::Values, Mode::Prefix];

    /// Its name in a query, and its title.
    fn texts(self) -> (&'static str, Text) {
        match self {
            Mode::Names => ("names", words::IN_NAMES),
            Mode::Values => ("values", words::IN_VALUES),
            Mode::Prefix => ("prefix", words::BY_PREFIX),
        }
    }
}

/// The query of a list.
struct List<'a> {
    place: &'a Place,
    folder: &'a [u8],
    find: &'a [u8],
    mode: Mode,
    with_deleted: bool,
    filter: Option<Filter>,
    /// The field of time by which it is sorted.
    newest_by: Option<&'static str>,
}

/// The protocol's answers for a list.
struct Found {
    listing: Listing,
    offers: Folder,
    /// The top folders, if the user can choose one.
    top: Option<Listing>,
}

pub(super) async fn show(context: Context) -> Answer {
    if context.query.bytes("protocol").is_none() {
        return index::show(&context);
    }
    let place = Place::of(context)?;
    let list = List::of(&place)?;
    let searches_values = list.mode == Mode::Values && !list.find.is_empty();
    let caller = if searches_values { place.value_caller()? } else { place.caller()? };
    let Found { mut listing, offers, top } = list.scan(caller.clone()).await?;
    if list.find.is_empty() {
        sizes::add_to(&mut listing, &place, &caller, list.folder).await;
    }

    let query = &place.context().query;
    let read = query.number::<u64>("read").unwrap_or(0).saturating_add(listing.rows_read);
    let next = listing.next.as_ref().map(|next| list.link().with("start", next).with("read", read.to_string()));
    let goes_on = if listing.rows.is_empty() && query.bytes("stop").is_none() { next.as_ref() } else { None };
    let body = html! {
        (html::heading(list.title(), list.tools(&caller, &offers)))
        @if let Some(top) = &top { (choices::top_folders(&place, top, list.folder, |folder| list.link_in(folder))) }
        (place.notices(&offers.notices))
        (list.search_form())
        @if listing.rows.is_empty() { (list.nothing(next.is_some(), goes_on.is_some())) } @else { (list.table(&listing, &offers)) }
        @if list.newest_by.is_some() {
            @if next.is_some() || query.bytes("start").is_some() {
                p.note id="sorted" { (place.say(tasks::SORTED_IN_PARTS)) }
            } @else if listing.rows.len() == ROWS_MAX {
                p.note id="sorted" { (tasks::only_newest(place.language(), ROWS_MAX)) }
            }
        }
        @if listing.is_local { p.note { (words::local_rows(place.language(), place.context().admin().member())) } }
        @if let Some(sentence) = listing.gap { p.note id="gap" { (place.say(sentence)) } }
        (pager(&place.protocol, &list.link(), next.clone(), &list.progress(&listing, read)))
    };
    let mut response = place.context().show(place.page(list.folder, &body))?;
    // The way back leaves out a page without rows.
    let goes_on = goes_on.map(|next| next.clone().with_some(TRAIL, query.bytes(TRAIL)));
    if let Some(refresh) = goes_on.and_then(|next| HeaderValue::try_from(format!("{PAUSE_SECONDS}; url={next}")).ok()) {
        response.headers_mut().insert(header::REFRESH, refresh);
    }
    Ok(response)
}

impl<'a> List<'a> {
    fn of(place: &'a Place) -> Result<List<'a>, Refusal> {
        let query = &place.context().query;
        let find = query.bytes("find").unwrap_or_default();
        if find.len() > NAME_BYTES_MAX {
            return Err(Refusal::invalid(words::search_too_long(place.language(), find.len(), NAME_BYTES_MAX)));
        }
        let mode = Mode::ALL.into_iter().find(|mode| query.text("mode") == Some(mode.texts().0));
        let with_deleted = place.collection.lists_deleted && query.bytes("deleted").is_some();
        let filter = place.collection.filters.iter().find(|filter| query.text("filter") == Some(filter.name)).copied();
        let newest_by = if query.text("sort") == Some(NEWEST) { place.collection.time_field } else { None };
        Ok(List {
            place,
            folder: place.folder()?,
            find,
            mode: mode.unwrap_or(Mode::Names),
            with_deleted,
            filter,
            newest_by,
        })
    }

    fn is_search(&self) -> bool {
        !self.find.is_empty() && self.mode != Mode::Prefix
    }

    async fn scan(&self, caller: Caller) -> Result<Found, Refusal> {
        let place = self.place;
        let is_below_top = place.collection.top_folders.is_some() && !self.folder.is_empty();
        let search = Search { text: self.find.to_vec(), in_values: self.mode == Mode::Values };
        // The start of a name may be a whole path.
        let prefix = self.find.strip_prefix(self.folder).unwrap_or(self.find);
        let query = Query {
            folder: self.folder.to_vec(),
            prefix: if self.is_search() { Vec::new() } else { prefix.to_vec() },
            search: self.is_search().then_some(search),
            with_deleted: self.with_deleted,
            start: place.context().query.bytes("start").unwrap_or_default().to_vec(),
            limit: ROWS_MAX,
            is_for_view: false,
            is_flat: is_below_top,
            searches_fields: place.collection.searches_fields,
            filter: self.filter,
            newest_by: self.newest_by,
            grouping: None,
        };

        let turn =
            if query.is_selective() { Some(place.turn().await.map_err(|error| place.refusal(&error))?) } else { None };
        let listing = place.call(move |browser, collection| {
            let _turn = turn;
            let listing = browser.list(&caller, collection, &query)?;
            let top =
                is_below_top.then(|| browser.list(&caller, collection, &Query { limit: ROWS_MAX, ..Query::default() }));
            Ok(Found { listing, offers: browser.folder(&caller, collection, &query.folder)?, top: top.transpose()? })
        });
        listing.await.map_err(|error| place.refusal(&error))
    }

    /// The first page of a folder, without the search.
    fn folder_link(&self, folder: &[u8]) -> Link {
        self.place.folder_link("data", folder).with_some("deleted", self.with_deleted.then_some("1"))
    }

    /// The first page of this list.
    fn link(&self) -> Link {
        self.link_in(self.folder)
    }

    /// The first page of the same search in a folder.
    fn link_in(&self, folder: &[u8]) -> Link {
        let link = self.folder_link(folder).with_some("filter", self.filter.map(|filter| filter.name));
        let link = link.with_some("sort", self.newest_by.map(|_| NEWEST));
        if self.find.is_empty() { link } else { link.with("find", self.find).with("mode", self.mode.texts().0) }
    }

    fn title(&self) -> Markup {
        let place = self.place;
        let folder = self.folder;
        let Some((_, id)) = folder.split_last() else { return html! { (place.say(place.collection.title)) } };
        // Applications name a top folder by its ID.
        let has_id = place.split_top(folder).is_some_and(|(top, rest)| rest.is_empty() && top.as_bytes() != id);
        html! { (place.title(folder)) @if has_id { " " span.note { (html::name(id)) } } }
    }

    fn tools(&self, caller: &Caller, offers: &Folder) -> Markup {
        let place = self.place;
        let collection = self.place.collection;
        let may_change = place.may_change() && !offers.is_read_only;
        html! {
            @if caller.login.is_none() && place.browser.has_login() {
                a id="protocol-login" href=(place.context().login_link(Some(place.protocol.base().name))) {
                    (words::log_in_to(place.language(), place.protocol.base().title))
                }
            }
            // A task with this name takes the place of the plain editor.
            @if may_change && collection.create_hint.is_some() && !offers.tasks.contains(&"create") {
                (place.button("create", &place.folder_link("create", self.folder), words::CREATE))
            }
            @for task in choices::tasks(place, offers, false) { (task::button(place, task, place.folder_link("task", self.folder))) }
            @if sizes::has_page(place) { (place.button("folder-sizes", &place.folder_link("sizes", self.folder), words::SIZES)) }
            @if may_change && collection.can_restore {
                (place.button("restore-folder", &place.folder_link("restore-folder", self.folder), words::UNDO_DELETE))
            }
            @if may_change && collection.can_delete_folders && !self.folder.is_empty() {
                (place.button("delete-folder", &place.folder_link("delete-folder", self.folder), words::DELETE_FOLDER))
            }
        }
    }

    fn search_form(&self) -> Markup {
        let place = self.place;
        let offers_values = place.collection.has_values && place.may_read_values();
        let controls = html! {
            input id="find" type="search" name="find" value=(String::from_utf8_lossy(self.find)) spellcheck="false"
                autocapitalize="off" aria-label=(place.say(words::SEARCH_TEXT)) placeholder=(place.say(words::SEARCH_TEXT));
            select id="mode" name="mode" aria-label=(place.say(words::SEARCH_MODE)) {
                @for mode in Mode::ALL.into_iter().filter(|mode| offers_values || *mode != Mode::Values) {
                    @let has_columns = mode == Mode::Names && place.collection.searches_fields;
                    option value=(mode.texts().0) selected[mode == self.mode] { (place.say(if has_columns { tasks::IN_COLUMNS } else { mode.texts().1 })) }
                }
            }
            @if !place.collection.filters.is_empty() {
                select id="filter" name="filter" aria-label=(place.say(tasks::FILTER)) {
                    option value="" { (place.say(tasks::ALL)) }
                    @for filter in place.collection.filters {
                        option value=(filter.name) selected[self.filter == Some(*filter)] { (place.say(filter.title)) }
                    }
                }
            }
            @if place.collection.time_field.is_some() {
                select id="sort" name="sort" aria-label=(place.say(tasks::ORDER)) {
                    option value="" { (place.say(tasks::BY_NAME)) }
                    option value=(NEWEST) selected[self.newest_by.is_some()] { (place.say(tasks::NEWEST_FIRST)) }
                }
            }
            @if place.collection.lists_deleted {
                label { input id="deleted" type="checkbox" name="deleted" value="1" checked[self.with_deleted]; " " (place.say(words::WITH_DELETED)) }
            }
            button id="search" type="submit" { (place.say(words::SEARCH)) }
        };
        html::search_form(&place.folder_link("data", self.folder), controls)
    }

    fn table(&self, listing: &Listing, offers: &Folder) -> Markup {
        let place = self.place;
        let tasks = choices::tasks(self.place, offers, true);
        let name = |row: &Row| html! { @if !tasks.is_empty() { (choices::pick(place, row)) } (self.name(row)) };
        let links = |row: &Row| html! { (self.children(row)) (self.edit(row)) };
        let table = rows::table(&place.protocol, "rows", &listing.rows, name, links);
        html! { @if tasks.is_empty() { (table) } @else { (choices::selection(place, self.folder, &tasks, &table)) } }
    }

    fn name(&self, row: &Row) -> Markup {
        let place = self.place;
        // An item may have the name of its own folder.
        let shown = row.name.strip_prefix(self.folder).filter(|rest| !rest.is_empty()).unwrap_or(&row.name);
        let display_name = row.display_name.as_deref().map(str::as_bytes);
        let name = row.link.as_ref().map_or(&row.name, |link| &link.name);
        let link = || match (&row.link, row.kind) {
            (Some(link), _) => place.item_link("item", name).with("collection", link.collection),
            (None, RowKind::Folder) => self.folder_link(name),
            (None, RowKind::Deleted) if place.may_read_values() => place.item_link("history", name),
            (None, _) => place.item_link("item", name),
        };
        // A search from the top finds items of all top folders.
        let top = if self.folder.is_empty() && row.kind != RowKind::Folder { place.split_top(shown) } else { None };
        let shown = top.as_ref().map_or(shown, |(_, rest)| rest);
        html! {
            @if let Some((top, _)) = &top { span.top-folder { (html::text(top)) } " " }
            span.folder[row.kind == RowKind::Folder] { (rows::linked(place.language(), display_name.unwrap_or(shown), name, link)) }
            @if display_name.is_some() { " " span.note { (html::name(shown)) } }
            @if row.kind == RowKind::Deleted { " " (html::badge(Tone::Unknown, place.say(words::DELETED))) }
        }
    }

    /// The link to the children of an item.
    fn children(&self, row: &Row) -> Markup {
        if row.kind != RowKind::Parent {
            return html! {};
        }
        let Some(folder) = self.place.folder_of_children(&row.name) else { return html! {} };
        html! { a.children href=(self.folder_link(&folder)) { (self.place.say(words::CHILDREN)) } }
    }

    /// The link to the editor of an item.
    fn edit(&self, row: &Row) -> Markup {
        let place = self.place;
        html! {
            @if row.can_put && place.may_change() && row.name.len() <= NAME_BYTES_MAX {
                a.edit.nowrap href=(place.item_link("edit", &row.name)) { (place.say(words::EDIT)) }
            }
        }
    }

    /// The text in place of a table without rows.
    fn nothing(&self, has_next: bool, goes_on: bool) -> Markup {
        let place = self.place;
        let query = &self.place.context().query;
        if goes_on {
            let stop = Link::of("data", query.clone()).with("stop", "1");
            return html! { p.empty { (place.say(words::SEARCHING)) " " a id="stop" href=(stop) { (place.say(words::STOP)) } } };
        }
        html::empty(place.say(if has_next {
            words::NOTHING_YET
        } else if !self.find.is_empty() || self.filter.is_some() {
            words::NO_MATCH
        } else {
            words::EMPTY_LIST
        }))
    }

    /// `read` has the rows of this page and of those before it.
    fn progress(&self, listing: &Listing, read: u64) -> String {
        let language = self.place.language();
        match listing.total {
            Some(total) if self.is_search() && total >= read => {
                words::rows_read_of(language, html::count(read), html::count(total))
            }
            _ if self.is_search() => words::rows_read(language, html::count(read)),
            Some(total) if total > 0 && self.filter.is_none() => words::total(language, html::count(total)),
            _ => String::new(),
        }
    }
}
