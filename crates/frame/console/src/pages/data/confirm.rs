//! Changes without an editor: restore, delete, delete a folder, and the actions of a protocol.
//!
//! Each has a page that shows its effect and changes nothing. That page's form carries the version or the count that the user saw.

use axum::http::StatusCode;
use frontend::view::browser::{Action, BrowseError, BrowseErrorKind, Caller, Change, Entry, Row};
use maud::{Markup, html};

use super::edit::{expected, syntax_of};
use super::history::{self, version_link};
use super::item::action_link;
use super::place::{Done, Place};
use super::syntax::{self, ANYWAY_FIELD};
use super::undo::Deletion;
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
            (place.heading(self.title, name))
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
    let refusal = |error| place.refusal(&error);
    place.check_put(&caller, name, &old).await.map_err(refusal)?;
    let current = place.find(&caller, name).await.map_err(refusal)?;
    let exists = current.is_some();
    let current = current.unwrap_or_default();
    let old_type = version.value_type.as_deref();
    let differences = value::differences(&place, &current.value.unwrap_or_default(), &old).await.map_err(refusal)?;
    let warning = syntax::warning(&place, syntax_of(name, old_type), &old).await.map_err(refusal)?;

    let content = html! {
        p { (words::restore_effect(place.language(), html::visible(&version.id))) }
        @if !exists { p { (place.say(words::RESTORE_CREATES)) } }
        @if let Some(other) = old_type.filter(|old| exists && Some(*old) != current.value_type.as_deref()) {
            p id="old-type" { (words::restores_type(place.language(), html::visible(other))) }
        }
        (place.notices(&current.notices))
        (differences)
    };
    let expected = exists.then_some(current.version);
    let action = version_link(&place, "restore-confirmed", name, &version).with_some("expected", expected);
    let question = Question::new(words::RESTORE, content, action, place.item_link("history", name));
    Question { controls: warning.unwrap_or_default(), ..question }.show(&place, name)
}

/// The value is read again, so it may have any size and any bytes.
pub(super) async fn restore(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let refusal = |error| place.refusal(&error);
    let (version, _) = history::find(&place, &caller, 1).await?;
    let value = restorable(&place, version.value)?;
    let value_type = version.value_type;
    if place.context().form.bytes(ANYWAY_FIELD).is_none_or(<[u8]>::is_empty) {
        let warning = syntax::warning(&place, syntax_of(name, value_type.as_deref()), &value).await.map_err(refusal)?;
        if warning.is_some() {
            return ask_restore(place.context().clone()).await;
        }
    }

    let put = Change::Put { name: name.to_vec(), value, expected: expected(&place) };
    let outcome = place
        .run(|browser, collection| async move { browser.put_with_type(&caller, collection, put, value_type).await });
    place.logged("restore", name, outcome.await).map_err(refusal)?;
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
    if entry.is_parent
        && place.collection.is_rooted
        && let Some(folder) = place.folder_of_children(name)
    {
        return Ok(crate::redirect(&place.folder_link("delete-folder", &folder)));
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
    let deletion = Deletion::begin(&place).await;
    place.change(caller, "delete", name, change).await.map_err(|error| place.refusal(&error))?;
    let next = place.folder_link("data", place.parent(name));
    Ok(Done::Deleted.redirect(deletion.offer(&place, next, place.item_link("item", name), 1)))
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

/// The item whose children a folder holds, in a collection that has one for each folder.
async fn item_of_folder(place: &Place, caller: &Caller, folder: &[u8]) -> Result<Option<Entry>, Refusal> {
    if !place.collection.is_rooted {
        return Ok(None);
    }
    place.find(caller, &folder[..folder.len() - 1]).await.map_err(|error| place.refusal(&error))
}

pub(super) async fn ask_delete_folder(context: Context) -> Answer {
    let place = Place::of(context)?;
    let (folder, caller) = folder_to_delete(&place)?;
    let item = item_of_folder(&place, &caller, folder).await?;
    let item_stays = item.as_ref().is_some_and(|item| !item.can_delete);
    let version = item.filter(|item| item.can_delete).map(|item| item.version);

    let counted = folder.to_vec();
    let turn = place.turn().await.map_err(|error| place.refusal(&error))?;
    let count = place.call(move |browser, collection| {
        let _turn = turn;
        browser.count(&caller, collection, &counted)
    });
    let count = count.await.map_err(|error| place.refusal(&error))? + u64::from(version.is_some());
    if count == 0 {
        return Err(Refusal::not_found(place.say(words::EMPTY_FOLDER)));
    }

    let effect = if version.is_some() { words::DELETE_TREE_EFFECT } else { words::DELETE_FOLDER_EFFECT };
    let content = html! {
        p { (place.say(effect)) " " strong id="items" { (count) } }
        @if item_stays { p { (place.say(words::PARENT_STAYS)) } }
    };
    let input =
        html! { input id="count" name="count" inputmode="numeric" autocomplete="off" required pattern=(count); };
    let action = place.folder_link("delete-folder-confirmed", folder).with("expected", count.to_string());
    let action = action.with_some("version", version);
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
    let refusal = |error| place.refusal(&error);
    let version = place.context().query.text("version");
    if version.is_some()
        && item_of_folder(&place, &caller, folder).await?.map(|item| item.version).as_deref() != version
    {
        return Err(refusal(BrowseError::new(BrowseErrorKind::Conflict, "the item has changed since it was read")));
    }

    let change =
        Change::DeleteFolder { folder: folder.to_vec(), count: count.saturating_sub(version.is_some().into()) };
    let deletion = Deletion::begin(&place).await;
    place.change(caller.clone(), "delete folder", folder, change).await.map_err(refusal)?;

    if let Some(version) = version {
        let name = &folder[..folder.len() - 1];
        let change = Change::Delete { name: name.to_vec(), expected: version.to_owned() };
        // The usual sentence of an error says that nothing is changed.
        place.change(caller, "delete", name, change).await.map_err(|error| {
            Refusal::new(StatusCode::CONFLICT, words::parent_left(place.language(), html::visible(name), error))
        })?;
    }
    let next = place.folder_link("data", place.parent(folder));
    Ok(Done::Deleted.redirect(deletion.offer(&place, next, place.folder_link("data", folder), count)))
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
            (html::typed(&form_name(input), false))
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
