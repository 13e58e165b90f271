//! History of an item: the list of its versions, and one version with its differences from the one before.

use frontend::view::browser::{Caller, Entry, History, HistoryQuery, Version};
use maud::{Markup, html};

use super::item::{Tab, tabs};
use super::pager::pager;
use super::place::Place;
use super::rows::{self, Columns};
use super::value;
use crate::html::{self, Table, Tone};
use crate::query::Link;
use crate::words::data as words;
use crate::{Answer, Context, Refusal};

/// The versions of a page.
const VERSIONS_MAX: usize = 50;

async fn read(place: &Place, caller: &Caller, start: Option<&[u8]>, limit: usize) -> Result<History, Refusal> {
    let start = start.map(|start| String::from_utf8_lossy(start).into_owned());
    let caller = caller.clone();
    let query = HistoryQuery { name: place.name()?.to_vec(), start, limit };
    let history = place.call(move |browser, collection| browser.history(&caller, collection, &query)).await;
    history.map_err(|error| place.refusal(&error))
}

/// The version that the query names, and the rest of a page of `limit` versions that starts with it.
pub(super) async fn find(place: &Place, caller: &Caller, limit: usize) -> Result<(Version, History), Refusal> {
    let id = place.context().query.required("version")?;
    let mut history = read(place, caller, Some(id), limit).await?;
    // A page may start with an older version. A restore must not take that one instead.
    if history.versions.first().is_none_or(|version| version.id.as_bytes() != id) {
        return Err(Refusal::not_found(words::no_such_version(place.language(), html::visible(id))));
    }
    Ok((history.versions.remove(0), history))
}

pub(super) fn version_link(place: &Place, page: &'static str, name: &[u8], version: &Version) -> Link {
    place.item_link(page, name).with("version", &version.id)
}

/// `entry` is the item now.
async fn may_restore(place: &Place, caller: &Caller, name: &[u8], entry: Option<&Entry>) -> bool {
    match entry {
        Some(entry) => place.may_change() && entry.can_put,
        None => place.may_create_in(caller, place.parent(name)).await,
    }
}

pub(super) async fn list(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.value_caller()?;
    let start = place.context().query.bytes("start");
    let history = read(&place, &caller, start, VERSIONS_MAX).await?;
    let entry = place.find(&caller, name).await.map_err(|error| place.refusal(&error))?;
    let may_restore = may_restore(&place, &caller, name, entry.as_ref()).await;
    let is_current = |version: &Version| {
        entry.as_ref().is_some_and(|entry| {
            entry.value == version.value && (version.value_type.is_none() || entry.value_type == version.value_type)
        })
    };

    let columns = Columns::of(history.versions.iter().map(|version| &version.fields));
    let table = Table::new("versions").column(place.say(words::CHANGE)).column(place.say(words::TIME));
    let mut table = columns.add_to(table.number_column(place.say(words::SIZE)), &place.protocol).column("");
    for version in &history.versions {
        let link = html! { a href=(version_link(&place, "version", name, version)) { (html::name(&version.id)) } };
        let time = version.unix_milliseconds.map(html::time).unwrap_or_default();
        let restore = html! {
            @if version.value.is_some() && is_current(version) {
                span.quiet { (place.say(words::AS_CURRENT)) }
            } @else if version.value.is_some() && may_restore {
                a.restore href=(version_link(&place, "restore", name, version)) { (place.say(words::RESTORE)) }
            }
        };
        let cells = [link, time, size(&place, version)].into_iter();
        table.row(cells.chain(columns.cells(place.language(), &version.fields)).chain([restore]));
    }
    let first = place.item_link("history", name);
    let body = html! {
        (html::heading(place.title(name), html! {}))
        (tabs(&place, name, entry.is_some_and(|entry| entry.subject.is_some()), Tab::History))
        @if table.is_empty() { (html::empty(place.say(words::NO_VERSIONS))) } @else { (table) }
        @if let Some(sentence) = history.compacted { p.note id="compacted" { (place.say(sentence)) } }
        (pager(&place.protocol, &first, history.next.map(|next| first.clone().with("start", next)), ""))
    };
    place.context().show(place.page(name, &body))
}

fn size(place: &Place, version: &Version) -> Markup {
    match &version.value {
        Some(value) => html! { (html::size(value.len() as u64)) },
        None => html::badge(Tone::Unknown, place.say(words::DELETED)),
    }
}

pub(super) async fn version(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.value_caller()?;
    let language = place.language();

    let (version, older) = find(&place, &caller, 2).await?;
    let previous = older.versions.first();
    let differences = if previous.is_none() && (older.next.is_some() || older.compacted.is_some()) {
        html! { p.quiet { (place.say(words::NO_PREVIOUS)) @if let Some(sentence) = older.compacted { " " (place.say(sentence)) } } }
    } else {
        let old = previous.and_then(|previous| previous.value.as_deref()).unwrap_or_default();
        let compared = value::differences(&place, old, version.value.as_deref().unwrap_or_default()).await;
        compared.map_err(|error| place.refusal(&error))?
    };
    let entry = place.find(&caller, name).await.map_err(|error| place.refusal(&error))?;
    let may_restore = may_restore(&place, &caller, name, entry.as_ref()).await;
    let tools = html! {
        @if let Some(previous) = previous {
            (place.button("previous", &version_link(&place, "version", name, previous), words::PREVIOUS_VERSION))
        }
        @if may_restore && version.value.is_some() {
            (place.button("restore", &version_link(&place, "restore", name, &version), words::RESTORE))
        }
    };

    let link = |page| version_link(&place, page, name, &version);
    let body = html! {
        (html::heading(place.title(name), tools))
        (tabs(&place, name, false, Tab::History))
        h2 { (words::version_number(language, html::visible(&version.id))) }
        p.row.quiet { @if let Some(time) = version.unix_milliseconds { (html::time(time)) } span { (size(&place, &version)) } }
        (rows::facts(&place.protocol, &version.fields))
        (html::section("differences", place.say(words::CHANGES_OF_VERSION), differences))
        @if let Some(value) = &version.value {
            @let shown = value::show(&place, value, version.value_type.as_deref(), &link("version"), &link("download"));
            (html::section("content-of-version", place.say(words::VALUE), shown))
        }
    };
    place.context().show(place.page(name, &body))
}
