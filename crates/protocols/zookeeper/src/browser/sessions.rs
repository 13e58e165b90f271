//! Sessions and watches for the console. A caller sees them if the port answers `dump` and `wchp`, or as an operator or super user.

use std::ops::Bound::{self, Unbounded};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Entry, Listing, Query, Row, Scan, Table};
use frontend::view::{Fields, Text};
use state::LeaseId;

use super::rights::Rights;
use super::{SESSIONS, ZNODES};
use crate::explain::parse_session;
use crate::serve::{ClientInfo, Shared};
use crate::tables::sessions::{session_of_key, subject};
use crate::tables::{self, Tree, path};
use crate::view::hexadecimal;
use crate::wire::permission::READ;

/// The connections that one table searches.
const CONNECTIONS_MAX: usize = 50_000;
/// The cost after which a table takes no further path: see [`Rights::take_cost`].
const PATHS_COST_MAX: usize = 4 << 20;

/// One page of the sessions of all members.
pub(super) fn list(shared: &Shared, rights: &Rights<'_>, query: &Query) -> BrowseResult<Listing> {
    require_dump(shared, rights)?;
    Ok(list_all(rights.tree(), query))
}

pub(super) fn list_all(tree: Tree<'_>, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    // The table also has the keys of the sessions' owners.
    scan.table_by_key(tree.0, tables::SESSIONS, |key, _| row(tree, session_of_key(key)?));
    scan.finish_of(tree.0.lease_count_of(crate::PROTOCOL.0))
}

/// One session, with the ephemeral nodes and watches whose names the caller may list.
pub(super) fn read(shared: &Shared, rights: &Rights<'_>, name: &[u8]) -> BrowseResult<Entry> {
    require_dump(shared, rights)?;
    let id = str::from_utf8(name).ok().and_then(parse_session).ok_or_else(|| BrowseError::not_found("session"))?;
    let session = row(rights.tree(), id).ok_or_else(|| BrowseError::not_found("session"))?;
    let mut keys = rights.state.lease_rows(id);
    let nodes = std::iter::from_fn(|| keys.next().map(|(_, key)| Row::new(path::from_node_key(key))));
    let nodes = paths(rights, "ephemeral_nodes", Text::new("Ephemeral nodes", "临时节点"), nodes);
    let mut entry = Entry::of(session).table(nodes);

    let connection = connections(shared).find(|client| client.session.load(Ordering::Relaxed) == id.0);
    if let Some(client) = connection
        && rights.may_see(shared, "wchc")
    {
        // The connection's lock is taken for one path at a time.
        let from = |bound: Bound<&str>| client.watches().first_from(bound);
        let watches = std::iter::successors(from(Unbounded), |(path, _)| from(Bound::Excluded(path.as_str())));
        let watches = watches.map(|(path, types)| Row::new(path).field("types", types));
        entry = entry.table(paths(rights, "watches", Text::new("Watches", "监听"), watches).local());
    }
    Ok(entry)
}

pub(super) const ENDING_EFFECT: Text = Text::new(
    "Its session and its ephemeral nodes stay if the client connects again within the timeout. Otherwise they end.",
    "若客户端在超时时间内重新连接，其会话和临时节点会保留，否则将被删除。",
);

/// The session of a connection to this member. It has no paths, which ACLs may hide from an operator.
pub(super) fn held_by(shared: &Shared, connection: u64) -> Option<Fields> {
    let (_, client) = shared.clients_from(connection).next().filter(|(id, _)| *id == connection)?;
    let id = LeaseId(client.session.load(Ordering::Relaxed));
    let view = shared.handle.view();
    let (session, _) = Tree(&view).session(id)?;
    let row =
        Row::new("").field("session", hexadecimal(id.0)).field("timeout_milliseconds", session.timeout_milliseconds);
    Some(row.field("ephemeral_nodes", view.lease_row_count(id)).fields)
}

/// The session of an ephemeral node.
pub(super) fn owner(shared: &Shared, rights: &Rights<'_>, id: LeaseId) -> Option<Table> {
    let session = row(rights.tree(), id)?;
    if !rights.may_see(shared, "dump") {
        return None;
    }
    Some(Table::new("owner", Text::new("Owner", "所属会话"), [session.link(SESSIONS, hexadecimal(id.0))]))
}

/// The clients of this member that watch a node.
pub(super) fn watchers(shared: &Shared, rights: &Rights<'_>, path: &str) -> Option<Table> {
    if !rights.may_see(shared, "wchp") {
        return None;
    }
    let mut searched = 0;
    let rows = connections(shared).filter_map(|client| {
        searched += 1;
        let types = client.watches().names_for(path);
        (!types.is_empty()).then(|| {
            let session = hexadecimal(client.session.load(Ordering::Relaxed));
            let row = Row::new(&session).link(SESSIONS, &session).field("address", client.peer.to_string());
            row.field("user", client.user.get().cloned()).field("types", types)
        })
    });
    let mut table = Table::new("watchers", Text::new("Watchers", "监听者"), rows).local();
    table.is_cut |= searched == CONNECTIONS_MAX;
    Some(table)
}

fn require_dump(shared: &Shared, rights: &Rights<'_>) -> BrowseResult<()> {
    if rights.may_see(shared, "dump") {
        return Ok(());
    }
    let message = "sessions are shown only to operators and super users, because zookeeper.words does not allow dump";
    Err(BrowseError::new(BrowseErrorKind::NotAllowed, message))
}

fn row(tree: Tree<'_>, id: LeaseId) -> Option<Row> {
    let (session, _) = tree.session(id)?;
    let owner = tree.session_owner(id);
    let row = Row::new(hexadecimal(id.0))
        .field("timeout_milliseconds", session.timeout_milliseconds)
        .field("ephemeral_nodes", tree.0.lease_row_count(id))
        .field("last_member", owner.map(|owner| owner.member))
        .field("last_address", owner.and_then(|owner| owner.client).map(|client| client.to_string()));
    Some(row.subject(subject(id)))
}

fn connections(shared: &Shared) -> impl Iterator<Item = Arc<ClientInfo>> {
    shared.clients_from(0).take(CONNECTIONS_MAX).map(|(_, client)| client)
}

/// A table of the rows whose names are paths that the caller may list. Each row opens its node.
fn paths(rights: &Rights<'_>, name: &'static str, title: Text, rows: impl Iterator<Item = Row>) -> Table {
    let mut cost = 0;
    let checked = rows.map_while(|row| {
        let path = String::from_utf8_lossy(&row.name).into_owned();
        let is_listed = rights.may_at_parent(&path, READ);
        cost += path.len() + rights.take_cost();
        (cost <= PATHS_COST_MAX).then(|| is_listed.then(|| row.link(ZNODES, path)))
    });
    let mut table = Table::new(name, title, checked.flatten());
    table.is_cut |= cost > PATHS_COST_MAX;
    table
}
