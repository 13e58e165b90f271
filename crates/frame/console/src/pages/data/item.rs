//! Page of one item: its value, fields, related tables and actions. Also the download of a value.

use std::time::Duration;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use frontend::view::browser::{Action, Caller, Entry, Row, Table};
use maud::{Markup, html};

use super::place::Place;
use super::{clients, explain, grid, history, rows, task, value};
use crate::html::{self, Tone};
use crate::query::Link;
use crate::words::{data as words, shell};
use crate::{Answer, Context, Refusal};

/// The interval at which an open page reads its item again.
const REFRESH: Duration = Duration::from_secs(2);
/// The characters of a download's file name.
const FILE_NAME_MAX: usize = 100;

/// The pages of one item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tab {
    Item,
    History,
    Why,
}

pub(super) async fn show(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.caller()?;
    let entry = place.find(&caller, name).await.map_err(|error| place.refusal(&error))?;
    let entry = entry.as_ref();

    let clients = match entry.and_then(|entry| Some((entry.clients?, &entry.version))) {
        Some((title, version)) => clients::section(&place, name, title, version).await?,
        None => html! {},
    };
    let details = html! {
        @if let Some(entry) = entry {
            @if entry.fields.iter().next().is_some() {
                (html::section("fields", place.say(words::DETAILS), rows::facts(&place.protocol, &entry.fields)))
            }
            @for table in &entry.tables {
                (related(&place, table, |row| html! { (actions(&place, name, &row.actions)) (task::buttons(&place, name, &row.tasks)) }))
            }
            (clients)
        }
    };

    let content = match entry {
        Some(entry) => shown_value(&place, name, entry),
        None => missing(&place, &explain::timeline_of_missing(&place, &caller, name).await),
    };
    let (placement, content) = match entry.and_then(|entry| entry.grid.as_ref()) {
        Some(grid) => (grid::show(&place, grid), grid::settings(&place, content)),
        None => (html! {}, content),
    };

    // A version may be a hash of the value, so a caller without the right to values does not get it.
    let version = entry.map(|entry| if place.may_read_values() { entry.version.as_str() } else { "" });
    let display_name = entry.and_then(|entry| entry.display_name.as_ref()).filter(|shown| shown.as_bytes() != name);
    let title = html! {
        @if let Some(shown) = display_name { (html::text(shown)) " " span.note { (html::name(name)) } } @else { (place.title(name)) }
        (rows::badge(place.language(), entry.and_then(|entry| entry.severity)))
    };
    let tools = html! { @if let Some(entry) = entry { (child_button(&place, &caller, name).await) (tools(&place, name, entry)) } };
    let body = html! {
        (html::live("title", html::heading(title, tools)))
        (tabs(&place, name, entry.is_some_and(|entry| explain::subject(&place, entry).is_some()), Tab::Item))
        (html::live("notices", entry.map(|entry| place.notices(&entry.notices)).unwrap_or_default()))
        (html::live_list("replica-grid", placement))
        (html::live_on_request("entry", format!("{version:?}"), place.say(words::CHANGED_SHOW), content))
        (html::live_list("details", details))
    };
    let status = if entry.is_some() { StatusCode::OK } else { StatusCode::NOT_FOUND };
    place.context().show(place.page(name, &body).status(status).live(REFRESH))
}

fn missing(place: &Place, timeline: &Link) -> Markup {
    let sentence = html! {
        p { span id="missing" { (place.say(words::MISSING)) } " " a id="why-gone" href=(timeline) { (place.say(crate::words::timeline::WHY_GONE)) } }
    };
    html::notice(Tone::Unknown, sentence)
}

/// The links between the pages of an item. Empty if the caller can open only one of them.
pub(super) fn tabs(place: &Place, name: &[u8], has_subject: bool, current: Tab) -> Markup {
    let all = [
        (Tab::Item, "item", words::CURRENT, true),
        (Tab::History, "history", words::HISTORY, place.collection.has_history && place.may_read_values()),
        (Tab::Why, "explain", words::WHY, has_subject),
    ];
    let offered = all.into_iter().filter(|(.., is_offered)| *is_offered);
    let tabs: Vec<_> = offered
        .map(|(tab, page, title, _)| (place.item_link(page, name), place.say(title).to_owned(), tab == current))
        .collect();
    html! { @if tabs.len() > 1 { div id="views" { (html::tabs(place.say(words::VIEWS), tabs)) } } }
}

/// In a collection whose folders are items, a leaf has no list in which to create a child.
async fn child_button(place: &Place, caller: &Caller, name: &[u8]) -> Markup {
    match place.folder_of_children(name) {
        Some(folder) if place.collection.is_rooted && place.may_create_in(caller, &folder).await => {
            place.button("add-child", &place.folder_link("create", &folder), words::ADD_CHILD)
        }
        _ => html! {},
    }
}

fn tools(place: &Place, name: &[u8], entry: &Entry) -> Markup {
    let children = if entry.is_parent { place.folder_of_children(name) } else { None };
    html! {
        @if let Some(folder) = children {
            (place.button("children", &place.folder_link("data", &folder), words::CHILDREN))
        }
        @if place.may_change() && entry.can_put { (place.button("edit", &place.item_link("edit", name), words::EDIT)) }
        (actions(place, name, &entry.actions))
        (task::buttons(place, name, &entry.tasks))
        @if place.may_change() && entry.can_delete { (place.button("delete", &place.item_link("delete", name), words::DELETE)) }
    }
}

fn actions(place: &Place, name: &[u8], actions: &[Action]) -> Markup {
    if !place.may_change() {
        return html! {};
    }
    html! {
        @for action in actions {
            a.button data-action=(action.name) href=(action_link(place, "action", name, action)) { (place.say(action.title)) }
        }
    }
}

pub(super) fn action_link(place: &Place, page: &'static str, name: &[u8], action: &Action) -> Link {
    place.item_link(page, name).with("action", action.name).with("argument", &action.argument)
}

fn shown_value(place: &Place, name: &[u8], entry: &Entry) -> Markup {
    let Some(value) = &entry.value else { return html! {} };
    if place.may_read_values() {
        // Settings or metadata that nobody has set need no notice.
        if matches!(&value[..], b"" | b"{}") && !entry.can_put {
            return html! {};
        }
        return value::show(
            place,
            value,
            entry.value_type.as_deref(),
            &place.item_link("item", name),
            &place.item_link("download", name),
        );
    }
    let login = place.context().login_link(Some(place.protocol.base().name));
    let sentence = html! {
        p id="value-hidden" { (place.say(words::VALUE_HIDDEN)) " " a href=(login) { (place.say(shell::LOG_IN)) } }
    };
    html::notice(Tone::Unknown, sentence)
}

/// The name of a related row, as a link if the row opens an item.
pub(super) fn row_name(place: &Place, row: &Row) -> Markup {
    let shown = row.display_name.as_ref().map_or(&row.name[..], String::as_bytes);
    let Some(link) = &row.link else { return html::name(shown) };
    let target = || place.item_link("item", &link.name).with("collection", link.collection);
    rows::linked(place.language(), shown, &link.name, target)
}

/// A table with its title. `links` gives the last cell of a row.
pub(super) fn related(place: &Place, table: &Table, links: impl Fn(&Row) -> Markup) -> Markup {
    let language = place.language();
    let first = |row: &Row| row_name(place, row);
    let id = format!("rows-{}", table.name);
    let with_value = |row: &Row| match row.value_field.as_deref() {
        Some((name, value)) if place.may_read_values() => row.clone().field(name, value.clone()),
        _ => row.clone(),
    };
    let all: Vec<Row> = table.rows.iter().map(with_value).collect();
    let shown = rows::table(&place.protocol, &id, &all, first, links);
    let body = html! {
        @if shown.is_empty() { p.quiet { (place.say(words::NONE)) } } @else { (shown) }
        @if table.is_cut { p.note { (words::first_rows(language, table.rows.len())) } }
        @if table.is_local { p.note { (words::local_rows(language, place.context().admin().member())) } }
    };
    html::section(&format!("related-{}", table.name), place.say(table.title), body)
}

/// The whole value of an item, or of one of its versions, as a file.
pub(super) async fn download(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.value_caller()?;
    let value = if place.context().query.bytes("version").is_some() {
        history::find(&place, &caller, 1).await?.0.value
    } else {
        place.read(&caller, name).await?.value
    };
    let value = value.ok_or_else(|| Refusal::not_found(place.say(words::NO_VALUE)))?;
    Ok(attachment(&name[place.parent(name).len()..], value))
}

/// A file that the browser saves.
pub(super) fn attachment(name: &[u8], bytes: Vec<u8>) -> Response {
    let disposition = format!("attachment; filename=\"{}\"", file_name(name));
    let headers =
        [(header::CONTENT_TYPE, "application/octet-stream".to_owned()), (header::CONTENT_DISPOSITION, disposition)];
    (headers, bytes).into_response()
}

/// The end of a name, in characters that mean nothing to a header or a file system.
fn file_name(name: &[u8]) -> String {
    let plain = |&byte: &u8| if byte.is_ascii_alphanumeric() || b".-".contains(&byte) { char::from(byte) } else { '_' };
    let file: String = name[name.len().saturating_sub(FILE_NAME_MAX)..].iter().map(plain).collect();
    Some(file.trim_matches(['.', '_', '-'])).filter(|file| !file.is_empty()).unwrap_or("value").to_owned()
}
