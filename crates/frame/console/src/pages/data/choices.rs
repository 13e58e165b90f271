//! Choices around a list: its top folder, and the rows for a task.

use frontend::view::browser::{Folder, Listing, Row, RowKind, Scope, Task};
use maud::{Markup, Render, html};

use super::place::{NAME_BYTES_MAX, Place};
use super::task;
use crate::html;
use crate::query::{Link, as_field};
use crate::words::tasks as words;

/// More top folders stand in a menu.
const LINKS_MAX: usize = 12;

/// The links from a list to the other top folders. `target` gives the link of a folder.
pub(super) fn top_folders(place: &Place, top: &Listing, folder: &[u8], target: impl Fn(&[u8]) -> Link) -> Markup {
    let Some(title) = place.collection.top_folders.map(|title| place.say(title)) else { return html! {} };
    let is_folder = |row: &&Row| row.kind == RowKind::Folder && row.name.len() <= NAME_BYTES_MAX;
    let rows: Vec<&Row> = top.rows.iter().filter(is_folder).collect();
    let id = |row: &Row| html::visible(&row.name[..row.name.len().saturating_sub(1)]);
    let shown = |row: &Row| row.display_name.as_ref().map_or_else(|| id(row), html::visible);
    let is_current = |row: &Row| folder.starts_with(&row.name);
    if rows.len() <= LINKS_MAX {
        return html! {
            nav.row.switch id="top-folders" aria-label=(title) {
                span.note { (title) }
                @for row in rows { a href=(target(&row.name)) title=(id(row)) aria-current=[is_current(row).then_some("true")] { (shown(row)) } }
            }
        };
    }
    let controls = html! {
        select id="top-folders" name="folder" aria-label=(title) {
            option value="" { (title) ": " (place.say(words::ALL)) }
            @for row in rows { option value=(String::from_utf8_lossy(&row.name)) selected[is_current(row)] { (shown(row)) } }
        }
        button type="submit" { (place.say(words::OPEN)) }
    };
    html::search_form(&target(b""), controls)
}

/// The tasks of a folder that the user may run: those for selections, or the others.
pub(super) fn tasks(place: &Place, offers: &Folder, of_selections: bool) -> Vec<&'static Task> {
    let allowed = offers.tasks.iter().filter_map(|name| task::allowed(place, name));
    allowed.filter(|task| task.scope != Scope::Item && (task.scope != Scope::Folder) == of_selections).collect()
}

/// The box that selects a row.
pub(super) fn pick(place: &Place, row: &Row) -> Markup {
    if !matches!(row.kind, RowKind::Item | RowKind::Parent) || row.name.len() > NAME_BYTES_MAX {
        return html! {};
    }
    let (name, value) = as_field(task::PICK, &row.name);
    let label = words::select(place.language(), html::visible(&row.name));
    html! { input.pick type="checkbox" name=(name) value=(value) aria-label=(label) checked[has_all(place)]; }
}

fn has_all(place: &Place) -> bool {
    place.context().query.bytes("all").is_some()
}

/// A table with boxes, below the buttons of the tasks for its selected rows.
pub(super) fn selection(place: &Place, folder: &[u8], tasks: &[&Task], table: &impl Render) -> Markup {
    let target = place.folder_link("task-step", folder);
    let has_all = has_all(place);
    let toggle =
        Link::of("data", place.context().query.clone()).without("done").with_some("all", (!has_all).then_some("1"));
    let controls = html! {
        div.row id="selection" {
            a id="select-all" href=(toggle) { (place.say(if has_all { words::SELECT_NONE } else { words::SELECT_ALL })) }
            span.note { (place.say(words::WITH_SELECTED)) }
            @for task in tasks {
                button type="submit" data-task=(task.name) formaction=(target.clone().with("task", task.name)) { (place.say(task.title)) }
            }
        }
        (table)
    };
    html::form(&place.context().viewer(), &target, controls)
}
