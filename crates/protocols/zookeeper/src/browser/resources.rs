//! Lists of `/view`: all nodes in the order of their keys, sessions, quotas and this member's watches. Checks no ACL.

use std::ops::{Bound, ControlFlow};
use std::sync::atomic::Ordering;

use frontend::view::browser::{Listing, Query, Row, Scan};
use state::LeaseId;

use super::{SESSIONS, ZNODES, sessions};
use crate::serve::Shared;
use crate::tables::sessions::subject;
use crate::tables::{NODES, QUOTAS, Tree, path};
use crate::view::{hexadecimal, mode, split_cursor};

pub(super) fn list(shared: &Shared, kind: &str, query: &Query) -> Listing {
    let view = shared.handle.view();
    let mut scan = Scan::new(query);
    let tree = Tree(&view.state);
    match kind {
        ZNODES => scan.table_by_key(tree.0, NODES, |key, _| znode(tree, key)),
        SESSIONS => return sessions::list_all(tree, query),
        "quotas" => scan.table_by_key(tree.0, QUOTAS, |key, _| quota(tree, key)),
        "watches" => _ = watches(shared, &mut scan, &query.start),
        _ => {}
    }
    scan.finish()
}

fn znode(tree: Tree<'_>, key: &[u8]) -> Option<Row> {
    let path = path::from_node_key(key);
    let node = tree.node(&path)?;
    let stat = tree.stat(&path, &node);
    let owner = Some(node.owner()).filter(|owner| *owner != LeaseId::NONE);
    let row = Row::new(&path)
        .field("mode", mode(&node))
        .field("data_bytes", stat.data_length)
        .field("version", stat.version)
        .field("children", stat.children)
        .field("modified_zxid", hexadecimal(stat.modified_zxid))
        .field("session", owner.map(|owner| hexadecimal(owner.0)));
    Some(row.subject(owner.map(subject)))
}

fn quota(tree: Tree<'_>, key: &[u8]) -> Option<Row> {
    let path = String::from_utf8_lossy(key);
    let usage = tree.usage(&path)?;
    let row = Row::new(key)
        .field("znodes", usage.count)
        .field("data_bytes", usage.bytes)
        .field("limits", tree.limits_text(&path).map(|text| String::from_utf8_lossy(text).into_owned()))
        .field("reached", tree.has_reached_quota(&path));
    Some(row)
}

/// The cursor of a watch is the ID of its connection and its path. The connection's lock is taken for one path at a time.
fn watches(shared: &Shared, scan: &mut Scan<'_>, start: &[u8]) -> ControlFlow<()> {
    let (first, first_path) = split_cursor(start);
    for (id, client_info) in shared.clients_from(first) {
        let session = LeaseId(client_info.session.load(Ordering::Relaxed));
        let mut from = Bound::Included(if id == first { first_path.clone() } else { String::new() });
        loop {
            let next = client_info.watches().first_from(from.as_ref().map(String::as_str));
            let Some((path, types)) = next else { break };
            scan.offer_at(&[&id.to_be_bytes(), path.as_bytes()].concat(), path.as_bytes(), &[], |row| {
                row.field("types", types)
                    .field("session", hexadecimal(session.0))
                    .field("address", client_info.peer.to_string())
                    .subject(subject(session))
            })?;
            from = Bound::Excluded(path);
        }
    }
    ControlFlow::Continue(())
}
