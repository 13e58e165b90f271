//! The typed view for the admin address: nodes, sessions and quotas of the state, and this member's clients and watches. Changes nothing.

use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use frontend::view::{Browser, Client, Page, Resource, ResourceKind, Summary};
use frontend::{MetricsPage, ProtocolView};
use state::{LeaseId, State, TableId};

use crate::browser::ZooKeeperBrowser;
use crate::labels::{REACHED_QUOTAS, WATCH_MEMORY};
use crate::metrics;
use crate::serve::{ClientInfo, Shared};
use crate::tables::sessions::{session_of_key, subject};
use crate::tables::{Kind, NODES, Node, QUOTAS, SESSIONS, Tree, path};

const KINDS: &[ResourceKind] = &[
    ResourceKind { name: "znodes", about: "nodes by parent and name, with their sizes and versions" },
    ResourceKind { name: "sessions", about: "sessions with their timeouts and last connections" },
    ResourceKind { name: "quotas", about: "subtrees with a quota of setquota, and their usage" },
    ResourceKind { name: "watches", about: "watched paths of the clients of this member" },
];

/// The summary checks the first quotas only: at most this many, with at most this many bytes of paths.
const CHECKED_QUOTAS_MAX: usize = 10_000;
const CHECKED_PATH_BYTES_MAX: usize = 4 << 20;

/// The view of one member.
pub(crate) struct ZooKeeperView(pub(crate) Arc<Shared>);

impl ProtocolView for ZooKeeperView {
    fn summary(&self) -> Summary {
        let view = self.0.handle.view();
        let near_limit = self.0.watch_memory.addresses_near_limit(self.0.options.watch_bytes);
        Summary::default()
            .figure("znodes", view.len(NODES))
            .figure("sessions", view.lease_count_of(crate::PROTOCOL.0))
            .figure("quotas", view.len(QUOTAS))
            .problem(REACHED_QUOTAS.warning().with_count(reached_quotas(&view.state)))
            .problem(WATCH_MEMORY.warning().with_count(near_limit as u64).local())
    }

    fn metrics(&self, page: &mut MetricsPage) {
        metrics::write(&self.0, page);
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        KINDS
    }

    fn resources(&self, kind: &str, page: &mut Page<Resource>) {
        let view = self.0.handle.view();
        let tree = Tree(&view.state);
        match kind {
            "znodes" => list(tree, NODES, page, znode),
            "sessions" => list(tree, SESSIONS, page, session),
            "quotas" => list(tree, QUOTAS, page, quota),
            "watches" => _ = watches(&self.0, page),
            _ => {}
        }
    }

    fn clients(&self, page: &mut Page<Client>) {
        for (id, client_info) in self.0.clients_from(split_cursor(page.start()).0) {
            if page.offer(&id.to_be_bytes(), || client(&client_info)).is_break() {
                break;
            }
        }
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::new(ZooKeeperBrowser(Arc::clone(&self.0))))
    }
}

fn reached_quotas(state: &State) -> u64 {
    let mut rows = state.range(QUOTAS, Bound::Unbounded, Bound::Unbounded);
    let (mut reached, mut checked, mut bytes) = (0, 0, 0);
    while checked < CHECKED_QUOTAS_MAX
        && bytes < CHECKED_PATH_BYTES_MAX
        && let Some((key, _)) = rows.next()
    {
        (checked, bytes) = (checked + 1, bytes + key.len());
        reached += u64::from(Tree(state).has_reached_quota(&String::from_utf8_lossy(key)));
    }
    reached
}

/// Offers the rows of a table, with their keys as cursors.
fn list(tree: Tree<'_>, table: TableId, page: &mut Page<Resource>, item: fn(Tree<'_>, &[u8]) -> Option<Resource>) {
    let start = page.start().to_vec();
    let mut rows = tree.0.range(table, Bound::Included(&start), Bound::Unbounded);
    while let Some((key, _)) = rows.next() {
        let flow = match item(tree, key) {
            Some(resource) => page.offer(key, || resource),
            None => page.skip(key),
        };
        if flow.is_break() {
            break;
        }
    }
}

fn znode(tree: Tree<'_>, key: &[u8]) -> Option<Resource> {
    let path = path::from_node_key(key);
    let node = tree.node(&path)?;
    let stat = tree.stat(&path, &node);
    let owner = Some(node.owner()).filter(|owner| *owner != LeaseId::NONE);
    let resource = Resource::new(&path)
        .field("mode", mode(&node))
        .field("data_bytes", stat.data_length)
        .field("version", stat.version)
        .field("children", stat.children)
        .field("modified_zxid", hexadecimal(stat.modified_zxid))
        .field("session", owner.map(|owner| hexadecimal(owner.0)));
    Some(match owner {
        Some(owner) => resource.subject(subject(owner)),
        None => resource,
    })
}

/// The kind of a node, in the words of `zkCli.sh create`.
pub(crate) fn mode(node: &Node<'_>) -> &'static str {
    match node.value.kind {
        Kind::Plain if node.owner() != LeaseId::NONE => "ephemeral",
        Kind::Plain => "persistent",
        Kind::Container => "container",
        Kind::Ttl(_) => "ttl",
    }
}

/// The session with this key, unless that is the key of an owner.
pub(crate) fn session(tree: Tree<'_>, key: &[u8]) -> Option<Resource> {
    let id = session_of_key(key)?;
    let (session, _) = tree.session(id)?;
    let owner = tree.session_owner(id);
    let resource = Resource::new(hexadecimal(id.0))
        .field("timeout_milliseconds", session.timeout_milliseconds)
        .field("ephemeral_nodes", tree.0.lease_row_count(id))
        .field("last_member", owner.map(|owner| owner.member))
        .field("last_address", owner.and_then(|owner| owner.client).map(|client| client.to_string()));
    Some(resource.subject(subject(id)))
}

fn quota(tree: Tree<'_>, key: &[u8]) -> Option<Resource> {
    let path = String::from_utf8_lossy(key);
    let usage = tree.usage(&path)?;
    let resource = Resource::new(key)
        .field("znodes", usage.count)
        .field("data_bytes", usage.bytes)
        .field("limits", tree.limits_text(&path).map(|text| String::from_utf8_lossy(text).into_owned()))
        .field("reached", tree.has_reached_quota(&path));
    Some(resource)
}

/// The cursor of a watch is the ID of its connection and its path. The connection's lock is taken for one path at a time.
fn watches(shared: &Shared, page: &mut Page<Resource>) -> ControlFlow<()> {
    let (first, first_path) = split_cursor(page.start());
    for (id, client_info) in shared.clients_from(first) {
        let session = LeaseId(client_info.session.load(Ordering::Relaxed));
        let mut from = Bound::Included(if id == first { first_path.clone() } else { String::new() });
        loop {
            let next = client_info.watches().first_from(from.as_ref().map(String::as_str));
            let Some((path, types)) = next else { break };
            page.offer(&[&id.to_be_bytes(), path.as_bytes()].concat(), || {
                Resource::new(&path)
                    .field("types", types)
                    .field("session", hexadecimal(session.0))
                    .field("address", client_info.peer.to_string())
                    .subject(subject(session))
            })?;
            from = Bound::Excluded(path);
        }
    }
    ControlFlow::Continue(())
}

/// The connection and the path of a cursor. Missing bytes of the connection count as 0, so no list is read from its beginning.
fn split_cursor(cursor: &[u8]) -> (u64, String) {
    let id = u64::from_be_bytes(std::array::from_fn(|byte| cursor.get(byte).copied().unwrap_or(0)));
    (id, String::from_utf8_lossy(cursor.get(8..).unwrap_or_default()).into_owned())
}

fn client(client_info: &ClientInfo) -> Client {
    let session = Some(client_info.session.load(Ordering::Relaxed)).filter(|session| *session != 0);
    let watched_paths = client_info.watches().len();
    Client::new(client_info.peer)
        .user(client_info.user.get().cloned())
        .field("port", client_info.port)
        .field("session", session.map(hexadecimal))
        .field("timeout_milliseconds", session.map(|_| client_info.timeout.load(Ordering::Relaxed)))
        .field("connected_unix_milliseconds", client_info.established)
        .field("requests", client_info.stats.received.load(Ordering::Relaxed))
        .field("queued_requests", client_info.queued.load(Ordering::Relaxed))
        .field("watched_paths", watched_paths)
}

/// A zxid or a session ID as clients print it.
pub(crate) fn hexadecimal(number: i64) -> String {
    format!("{number:#x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_cursor_keeps_its_position() {
        assert_eq!(split_cursor(b""), (0, String::new()));
        assert_eq!(split_cursor(b"\xff"), (0xff << 56, String::new()));
        assert_eq!(split_cursor(b"\0\0\0\0\0\0\0\x07/a"), (7, "/a".to_owned()));
    }
}
