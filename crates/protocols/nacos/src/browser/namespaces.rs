//! Namespaces in the console. Every user may list them, as on the ports. Changes nothing.

use std::ops::Bound::{Included, Unbounded};

use frontend::view::browser::{BrowseError, BrowseResult, Entry, Listing, Query, Row, Scan};
use state::State;

use super::optional;
use super::tree::{ROW_BYTES, count_keys};
use crate::auth::{Action, ReadRights, Resource, authorize};
use crate::serve::{Caller, Shared, config};
use crate::tables::namespaces::{Description, PUBLIC};
use crate::tables::{NAMESPACES, decode};

pub(super) fn list(shared: &Shared, caller: &Caller, query: &Query) -> BrowseResult<Listing> {
    authorize(shared, caller, Action::Read, Resource::Any)?;
    let (view, mut scan) = (caller.member.view(), Scan::new(query));
    let rights = ReadRights::of(&view, caller.user.as_deref());
    // The public namespace has no row, and the empty cursor.
    let mut flow = scan.offer_at(&[], PUBLIC.as_bytes(), &[], |row| describe(&view, &rights, row, &public()));
    let mut rows = view.range(NAMESPACES, Included(&query.start), Unbounded);
    while let Some((id, stored)) = rows.next().filter(|_| flow.is_continue()) {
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
    Ok(Entry::of(describe(&view, &ReadRights::of(&view, caller.user.as_deref()), Row::new(name), &description)))
}

fn public() -> Description {
    Description { name: PUBLIC.to_owned(), description: String::new() }
}

/// The ports tell every user the number of configurations. The number of services needs the right to list them.
fn describe(state: &State, rights: &ReadRights, row: Row, description: &Description) -> Row {
    let id = String::from_utf8_lossy(&row.name).into_owned();
    let may_list = rights.allows(Resource::Naming { namespace: &id, group: "", name: "" });
    row.field("display_name", description.name.as_str())
        .field("description", optional(&description.description))
        .field("configurations", config::count(state, &id, None))
        .field("services", may_list.then(|| count_keys(state, registry::SERVICES, format!("{id}\0").as_bytes())))
}
