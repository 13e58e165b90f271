//! Changes without an editor: restore, delete, delete a folder, and the actions of a protocol.
//!
//! Each has a page that shows its effect and changes nothing. That page's form carries the version or the count that the user saw.

use axum::http::StatusCode;
use frontend::view::browser::{Action, Caller, Change, Entry, Row};
use maud::{Markup, html};

use super::edit::expected;
use super::history::{self, version_link};
use super::item::action_link;
use super::place::{Done, Place};
use super::{rows, value};
use crate::html;
use crate::query::Link;
use crate::words::{Text, data as words};
use crate::{Answer, Context, Refusal};

/// The page that asks for a confirmation.
pub(super) struct Question {
    title: Text,
    /// The effect of the change.
    content: Markup,
    action: Link,
    /// The form's fields.
    controls: Markup,
    cancel: Link,
    is_deletion: bool,
}

impl Question {
    pub(super) fn new(title: Text, content: Markup, action: Link, cancel: Link) -> Question {
        Question { title, content, action, controls: html! {}, cancel, is_deletion: false }
    }

    pub(super) fn show(self, place: &Place, name: &[u8]) -> Answer {
        let title = place.say(self.title);
        let button = if self.is_deletion { html::danger_button(title) } else { html::button(title) };
        let controls = html! { (self.controls) div.row id="confirm" { (button) (place.button("cancel", &self.cancel, words::CANCEL)) } };
        let body = html! {
            (html::heading(html! { (title) " " (place.title(name)) }, html! {}))
            (self.content)
            (html::form(&place.context().viewer(), &self.action, controls))
        };
        place.context().show(place.page(name, &body))
    }
}

/// A restore writes an old value as a new version. It never deletes.
fn restorable(place: &Place, value: Option<Vec<u8>>) -> Result<Vec<u8>, Refusal> {
    value.ok_or_else(|| Refusal::invalid(place.say(words::RESTORE_NEVER_DELETES)))
}

pub(super) async fn ask_restore(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let (mut version, _) = history::find(&place, &caller, 1).await?;
    let old = restorable(&place, version.value.take())?;
    let current = place.find(&caller, name).await.map_err(|error| place.refusal(&error))?;
    let notices = current.as_ref().map(|entry| place.notices(&entry.notices)).unwrap_or_default();
    let (expected, current) = current.map(|entry| (entry.version, entry.value.unwrap_or_default())).unzip();
    let differences = value::differences(&place, &current.unwrap_or_default(), &old).await;
    let content = html! {
        p { (words::restore_effect(place.language(), html::visible(&version.id))) }
        @if expected.is_none() { p { (place.say(words::RESTORE_CREATES)) } }
        (notices)
        (differences.map_err(|error| place.refusal(&error))?)
    };
    let action = version_link(&place, "restore-confirmed", name, &version).with_some("expected", expected);
    Question::new(words::RESTORE, content, action, place.item_link("history", name)).show(&place, name)
}

/// The value is read again, so it may have any size and any bytes.
pub(super) async fn restore(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let (version, _) = history::find(&place, &caller, 1).await?;
    let change =
        Change::Put { name: name.to_vec(), value: restorable(&place, version.value)?, expected: expected(&place) };
    place.change(caller, "restore", name, change).await.map_err(|error| place.refusal(&error))?;
    Ok(Done::Restored.redirect(place.item_link("item", name)))
}

pub(super) async fn ask_delete(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let entry = place.read(&caller, name).await?;
    if !entry.can_delete {
        return Err(Refusal::new(StatusCode::FORBIDDEN, place.say(words::NOT_DELETABLE)));
    }
    let content = html! {
        p { (place.say(words::DELETE_EFFECT)) }
        (place.notices(&entry.notices))
        (rows::facts(&place.protocol, &entry.fields))
        @if let Some(value) = entry.value.as_ref().filter(|value| !value.is_empty()) { (value::text(place.language(), value)) }
    };
    let action = place.item_link("delete-confirmed", name).with("expected", &entry.version);
    let question = Question::new(words::DELETE, content, action, place.item_link("item", name));
    Question { is_deletion: true, ..question }.show(&place, name)
}

pub(super) async fn delete(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let expected = String::from_utf8_lossy(place.context().query.required("expected")?).into_owned();
    let change = Change::Delete { name: name.to_vec(), expected };
    place.change(caller, "delete", name, change).await.map_err(|error| place.refusal(&error))?;
    Ok(Done::Deleted.redirect(place.folder_link("data", place.parent(name))))
}

/// The folder that the query names. The top is never deleted.
fn folder_to_delete(place: &Place) -> Result<(&[u8], Caller), Refusal> {
    let caller = place.changing_caller()?;
    let folder = place.folder()?;
    if folder.is_empty() || !place.collection.can_delete_folders {
        return Err(Refusal::invalid(place.say(words::NOT_DELETABLE)));
    }
    Ok((folder, caller))
}

pub(super) async fn ask_delete_folder(context: Context) -> Answer {
    let place = Place::of(context)?;
    let (folder, caller) = folder_to_delete(&place)?;
    let counted = folder.to_vec();
    let turn = place.turn().await.map_err(|error| place.refusal(&error))?;
    let count = place.call(move |browser, collection| {
        let _turn = turn;
        browser.count(&caller, collection, &counted)
    });
    let count = count.await.map_err(|error| place.refusal(&error))?;
    if count == 0 {
        return Err(Refusal::not_found(place.say(words::EMPTY_FOLDER)));
    }
    let content = html! { p { (place.say(words::DELETE_FOLDER_EFFECT)) " " strong id="items" { (count) } } };
    let input =
        html! { input id="count" name="count" inputmode="numeric" autocomplete="off" required pattern=(count); };
    let action = place.folder_link("delete-folder-confirmed", folder).with("expected", count.to_string());
    let question = Question::new(words::DELETE_FOLDER, content, action, place.folder_link("data", folder));
    let controls = html::field(place.say(words::TYPE_COUNT), input);
    Question { controls, is_deletion: true, ..question }.show(&place, folder)
}

pub(super) async fn delete_folder(context: Context) -> Answer {
    let place = Place::of(context)?;
    let (folder, caller) = folder_to_delete(&place)?;
    let shown = place.context().query.number::<u64>("expected");
    let Some(count) = place.context().form.number("count").filter(|typed| Some(*typed) == shown) else {
        return Err(Refusal::invalid(place.say(words::WRONG_COUNT)));
    };
    let change = Change::DeleteFolder { folder: folder.to_vec(), count };
    place.change(caller, "delete folder", folder, change).await.map_err(|error| place.refusal(&error))?;
    Ok(Done::Deleted.redirect(place.folder_link("data", place.parent(folder))))
}

/// The action that the query names, if the item offers it now, and the row of a table that it belongs to.
fn offered<'a>(place: &Place, entry: &'a Entry) -> Result<(&'a Action, Option<&'a Row>), Refusal> {
    let query = &place.context().query;
    let name = query.required("action")?;
    let argument = query.bytes("argument").unwrap_or_default();
    let rows = entry.tables.iter().flat_map(|table| &table.rows);
    let of_rows = rows.flat_map(|row| row.actions.iter().map(move |action| (action, Some(row))));
    let mut all = entry.actions.iter().map(|action| (action, None)).chain(of_rows);
    let found = all.find(|(action, _)| action.name.as_bytes() == name && action.argument == argument);
    found.ok_or_else(|| Refusal::new(StatusCode::CONFLICT, place.say(words::ACTION_GONE)))
}

/// The name of an action's input in the form, which has fields of its own.
fn form_name(input: &str) -> String {
    format!("input-{input}")
}

pub(super) async fn ask_action(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let entry = place.read(&caller, name).await?;
    let (action, row) = offered(&place, &entry)?;
    let content = html! {
        @if let Some(row) = row { h2 { (html::name(&row.name)) } }
        (rows::facts(&place.protocol, row.map_or(&entry.fields, |row| &row.fields)))
        p id="effect" { (place.say(action.effect)) }
    };
    let target = action_link(&place, "action-confirmed", name, action);
    let controls = html! {
        @for (input, text) in &action.inputs {
            (html::field(&rows::label(&place.protocol, input), html! { input name=(form_name(input)) value=(text) autocomplete="off"; }))
        }
    };
    Question { controls, ..Question::new(action.title, content, target, place.item_link("item", name)) }
        .show(&place, name)
}

pub(super) async fn action(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let entry = place.read(&caller, name).await?;
    let (action, row) = offered(&place, &entry)?;
    let subject = row.map_or_else(|| name.to_vec(), |row| [name, b" ", &row.name].concat());
    let mut inputs = action.inputs.clone();
    for (input, text) in &mut inputs {
        let field = form_name(input);
        place.context().form.text(&field).ok_or(Refusal::Missing(field))?.clone_into(text);
    }
    let change =
        Change::Act { name: name.to_vec(), action: action.name.to_owned(), argument: action.argument.clone(), inputs };
    place.change(caller.clone(), action.name, &subject, change).await.map_err(|error| place.refusal(&error))?;
    // An action may remove its item.
    let is_gone = matches!(place.find(&caller, name).await, Ok(None));
    let next = if is_gone { place.folder_link("data", place.parent(name)) } else { place.item_link("item", name) };
    Ok(Done::Acted.redirect(next))
}
