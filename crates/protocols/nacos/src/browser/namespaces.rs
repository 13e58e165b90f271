//! Namespaces in the console: their list, and their names beside their IDs. Every user may know them, as on the ports. Changes nothing.

use std::ops::Bound::{Included, Unbounded};

use frontend::view::browser::{BrowseError, BrowseResult, Entry, Listing, Notice, Query, Row, Scan, Sentence};
use prost::Message;
use state::State;

use super::tree::{ROW_BYTES, count_keys};
use super::{optional, tasks};
use crate::auth::{Action, ReadRights, Resource, authorize};
use crate::serve::{Caller, Shared, config};
use crate::tables::configs::ConfigKey;
use crate::tables::namespaces::{Description, PUBLIC, shown_id, stored_id};
use crate::tables::{CHECKSUMS, HISTORY, NAMESPACES, decode};

/// The characters of a name in a sentence or a choice.
const SHOWN_CHARACTERS: usize = 128;

/// A [`Description`] that is decoded without a copy of its longer text.
#[derive(Clone, PartialEq, Message)]
struct Named {
    #[prost(string, tag = "1")]
    name: String,
}

fn shortened(name: &str) -> String {
    name.chars().take(SHOWN_CHARACTERS).collect()
}

/// Whether the namespace is the public one, or was created. Clients may use any other too.
pub(super) fn exists(state: &State, id: &str) -> bool {
    stored_id(id).is_empty() || state.get(NAMESPACES, id.as_bytes()).is_some()
}

/// The name of a namespace, unless that is its ID.
pub(super) fn display_name(state: &State, id: &str) -> Option<String> {
    let name = decode::<Named>(state.get(NAMESPACES, id.as_bytes())?).name;
    (!name.is_empty() && name != id).then(|| shortened(&name))
}

/// A namespace in a sentence: only its name, if that stands for no other one.
pub(super) fn title(state: &State, id: &str) -> String {
    display_name(state, id).filter(|name| resolve(state, name) == id).unwrap_or_else(|| full_title(state, id))
}

/// The name and the ID. Two namespaces can have one name.
pub(super) fn full_title(state: &State, id: &str) -> String {
    display_name(state, id).map_or_else(|| shortened(shown_id(id)), |name| format!("{name} ({id})"))
}

/// All IDs with their titles: the public namespace, and then the others by their titles.
pub(super) fn titles(state: &State) -> Vec<(String, String)> {
    let mut rows = state.prefix(NAMESPACES, b"");
    let mut titles = vec![(PUBLIC.to_owned(), PUBLIC.to_owned())];
    while let Some((id, _)) = rows.next() {
        let id = String::from_utf8_lossy(id);
        titles.push((id.to_string(), full_title(state, &id)));
    }
    titles[1..].sort_by_cached_key(|(_, title)| title.to_lowercase());
    titles
}

/// The IDs of the namespaces with this name. `nacos.max_namespaces` bounds the pass.
pub(super) fn ids_named(state: &State, name: &str) -> Vec<String> {
    let mut rows = state.prefix(NAMESPACES, b"");
    let mut ids = Vec::new();
    while let Some((id, stored)) = rows.next() {
        if decode::<Named>(stored).name == name {
            ids.push(String::from_utf8_lossy(id).into_owned());
        }
    }
    ids
}

/// The ID for a text that a user has typed. The name of exactly one namespace stands for its ID.
///
/// An ID in use always stands for itself, also if only its history is left. So no link or form ever moves to another namespace's item.
pub(super) fn resolve(state: &State, typed: &str) -> String {
    let has_rows = |table| state.prefix(table, &ConfigKey::prefix(typed, None)).next().is_some();
    if exists(state, typed) || has_rows(CHECKSUMS) || has_rows(HISTORY) {
        return typed.to_owned();
    }
    <[String; 1]>::try_from(ids_named(state, typed)).map_or_else(|_| typed.to_owned(), |[id]| id)
}

/// The sentences about a typed namespace that is no ID of a created one.
pub(super) fn notices(state: &State, typed: &str) -> Vec<Notice> {
    let id = resolve(state, typed);
    let shown = shortened(typed);
    if id == typed {
        return unknown_notices(state, typed);
    }
    vec![Notice::plain(Sentence::new(
        format!("{shown} is the name of the namespace with the ID {id}. Clients must use the ID."),
        format!("{shown} 是 ID 为 {id} 的命名空间的名称。客户端必须使用 ID。"),
    ))]
}

/// The warnings about an ID that no namespace has.
pub(super) fn unknown_notices(state: &State, id: &str) -> Vec<Notice> {
    if exists(state, id) {
        return Vec::new();
    }
    let shown = shortened(id);
    let unknown = Sentence::new(
        format!("No namespace has the ID {shown}. Only clients that use this very ID get its items."),
        format!("不存在 ID 为 {shown} 的命名空间。只有使用该 ID 的客户端才能获取其中的内容。"),
    );
    let meant = ids_named(state, id).into_iter().take(3).map(|other| {
        Sentence::new(
            format!("The namespace with the name {shown} is another one, with the ID {other}."),
            format!("名称为 {shown} 的是另一个命名空间，其 ID 为 {other}。"),
        )
    });
    std::iter::once(unknown).chain(meant).map(Notice::warning).collect()
}

pub(super) fn list(shared: &Shared, caller: &Caller, query: &Query) -> BrowseResult<Listing> {
    authorize(shared, caller, Action::Read, Resource::Any)?;
    let view = caller.member.view();
    let mut scan = Scan::new(query);
    let rights = ReadRights::of(&view, caller.user.as_deref());
    // The public namespace has no row, and the empty cursor.
    let mut flow = scan.offer_at(&[], PUBLIC.as_bytes(), &[], |row| describe(&view, &rights, row, &public()));
    let mut rows = view.range(NAMESPACES, Included(&query.start), Unbounded);
    while let Some((id, stored)) = rows.next()
        && flow.is_continue()
    {
        flow = scan.offer_at(id, id, &[], |row| describe(&view, &rights, row, &decode(stored)));
        scan.charge(ROW_BYTES + stored.value().len());
    }
    Ok(scan.finish())
}

pub(super) fn read(shared: &Shared, caller: &Caller, name: &[u8]) -> BrowseResult<Entry> {
    authorize(shared, caller, Action::Read, Resource::Any)?;
    let view = caller.member.view();
    let description = if name == PUBLIC.as_bytes() { Some(public()) } else { view.get(NAMESPACES, name).map(decode) };
    let description = description.ok_or_else(|| BrowseError::not_found("namespace"))?;
    let row = Row::new(name).field("display_name", description.name.as_str());
    let entry = Entry::of(describe(&view, &ReadRights::of(&view, caller.user.as_deref()), row, &description));
    Ok(Entry { tasks: tasks::namespace_offers(caller, name), ..entry })
}

fn public() -> Description {
    Description { name: PUBLIC.to_owned(), description: String::new() }
}

/// The ports tell every user the number of configurations. The number of services needs the right to list them.
fn describe(state: &State, rights: &ReadRights, row: Row, description: &Description) -> Row {
    let id = String::from_utf8_lossy(&row.name).into_owned();
    let may_list = rights.allows(Resource::Naming { namespace: &id, group: "", name: "" });
    Row { display_name: display_name(state, &id), ..row }
        .field("description", optional(&description.description))
        .field("configurations", config::count(state, &id, None))
        .field("services", may_list.then(|| count_keys(state, registry::SERVICES, format!("{id}\0").as_bytes())))
}
