//! Sessions: opening, taking over, closing. A session is a lease of the member's; its ephemeral nodes are attached
//! to it.

use std::net::SocketAddr;

use frontend::Decision;
use node::Context;
use state::{LeaseId, Transaction};

use super::PROTOCOL;
use super::change::{put_built_in, remove_siblings};
use crate::command::{AttachedSession, SessionBinding};
use crate::error::Code;
use crate::tables::sessions::{SessionOwner, ephemeral_nodes, owner_key, subject};
use crate::tables::{
    ACCESS, AccessList, DECISIONS, Kind, NODES, NodeValue, SESSIONS, Session, Tree, members, path, session_key,
};
use crate::wire::{Access, permission};

/// Ephemeral nodes that the end of a session deletes in one transaction. A session with more ends in steps within the budget.
pub(super) const NODES_PER_STEP: usize = 2_000;
/// Bytes of their paths, but for those of the last one: each may stand there several times.
const PATH_BYTES_PER_STEP: usize = 512 * 1024;
/// Nodes that a step deletes before it looks at its budget again.
pub(super) const NODES_PER_BATCH: usize = 40;

/// Opens a session.
pub(super) fn open(
    context: &Context,
    transaction: &mut Transaction<'_>,
    session: Session,
    client: Option<SocketAddr>,
) -> AttachedSession {
    put_built_in_nodes(transaction);
    let id = transaction.state().unused_lease(context.random);
    transaction.grant(id, session.timeout_milliseconds.into(), PROTOCOL.0);
    put_owner(context, transaction, id, client);
    put_session(transaction, id, session)
}

/// A connection takes over a session that is there, with the timeout it negotiated.
///
/// # Errors
/// [`Code::SessionExpired`] if there is no such session, or the password is not its own: who guesses learns nothing.
pub(super) fn resume(
    context: &Context,
    transaction: &mut Transaction<'_>,
    id: LeaseId,
    wanted: Session,
    client: Option<SocketAddr>,
) -> Result<AttachedSession, Code> {
    let (present, _) = Tree(transaction.state()).session(id).ok_or(Code::SessionExpired)?;
    if present.password != wanted.password {
        return Err(Code::SessionExpired);
    }
    transaction.grant(id, wanted.timeout_milliseconds.into(), PROTOCOL.0);
    put_owner(context, transaction, id, client);
    Ok(put_session(transaction, id, wanted))
}

/// Whether a connection still holds its session.
///
/// # Errors
/// [`Code::SessionExpired`] or [`Code::SessionMoved`].
pub(super) fn check_binding(tree: Tree<'_>, binding: SessionBinding) -> Result<(), Code> {
    match tree.session(binding.session) {
        None => Err(Code::SessionExpired),
        Some((_, revision)) if revision != binding.revision => Err(Code::SessionMoved),
        Some(_) => Ok(()),
    }
}

/// The cause of a session's end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionEnd {
    Expired,
    Closed,
}

/// Does one step of [`close`]. The first step records the decision.
pub(super) fn end(context: &Context, transaction: &mut Transaction<'_>, id: LeaseId, end: SessionEnd) {
    let tree = Tree(transaction.state());
    if let Some((session, _)) = tree.session(id) {
        let owner = tree.session_owner(id).map_or_else(|| "unknown".to_owned(), |owner| owner.to_string());
        let timeout = session.timeout_milliseconds;
        let nodes = ephemeral_nodes(tree.0, id);
        let evidence = &format!("timeout {timeout} ms, last connection {owner}, deleted {nodes}");
        let (action, cause) = match end {
            SessionEnd::Expired => ("expired", "no request or ping within the session timeout"),
            SessionEnd::Closed => ("closed", "the client closed the session"),
        };
        // Sessions without nodes expire in masses, and must not evict the record of a lock.
        let is_routine = end == SessionEnd::Closed || tree.0.lease_row_count(id) == 0;
        DECISIONS.record(context, transaction, Decision { subject: &subject(id), action, cause, evidence, is_routine });
    }
    close(transaction, id);
}

/// Ends a session: deletes its ephemeral nodes, and everything that is known of it. One that is gone is no error.
///
/// One with very many nodes loses the first of them now and is left no time: nobody finds it from here on, no leader lets it live,
/// and the rest goes as it runs out.
pub(super) fn close(transaction: &mut Transaction<'_>, id: LeaseId) {
    let all = transaction.state().lease_row_count(id);
    let is_in_steps = all > NODES_PER_STEP || Tree(transaction.state()).session(id).is_none();
    let batch = if is_in_steps { NODES_PER_BATCH } else { NODES_PER_STEP };

    let mut removed = 0;
    let mut bytes = 0;
    while removed < all.min(NODES_PER_STEP) && bytes < PATH_BYTES_PER_STEP {
        let mut ephemerals = Vec::new();
        let mut rows = transaction.state().lease_rows(id);
        while ephemerals.len() < batch
            && bytes < PATH_BYTES_PER_STEP
            && let Some((table, key)) = rows.next()
        {
            assert_eq!(table, NODES, "only nodes are attached to sessions");
            bytes += key.len();
            ephemerals.push(path::from_node_key(key));
        }

        // Nodes of one parent lie side by side.
        for siblings in ephemerals.chunk_by(|one, next| path::split(one).unzip().0 == path::split(next).unzip().0) {
            remove_siblings(transaction, siblings);
        }
        removed += ephemerals.len();
        if transaction.is_spent() {
            break;
        }
    }

    transaction.delete(SESSIONS, &session_key(id));
    transaction.delete(SESSIONS, &owner_key(id));
    if removed == all {
        transaction.revoke(id);
    } else {
        transaction.grant(id, 0, PROTOCOL.0);
    }
}

/// Writes the ensemble's members down where clients read them, if that is not what stands there already.
pub(super) fn put_members(transaction: &mut Transaction<'_>, lines: &str) {
    let tree = Tree(transaction.state());
    let Some(node) = tree.node(path::CONFIG) else { return };
    let present = String::from_utf8_lossy(node.value.data.unwrap_or_default()).into_owned();
    let created_time = node.value.created_time;
    // The member that asks may not have seen yet what a client stated.
    let lines = members::as_stated(lines, &present);
    if members::lines_of(&present) == lines {
        return;
    }
    let text = members::text(&lines, transaction.revision());
    let modified_time = transaction.time_milliseconds();
    let value = NodeValue { created_time, modified_time, kind: Kind::Plain, data: Some(text.as_bytes()) };
    let key = path::node_key(path::CONFIG).expect("the path has a slash");
    transaction.put_parts(NODES, &key, &[&value.head(), text.as_bytes()], LeaseId::NONE);
}

fn put_session(transaction: &mut Transaction<'_>, id: LeaseId, session: Session) -> AttachedSession {
    transaction.put(SESSIONS, &session_key(id), &session.encode(), LeaseId::NONE);
    let Session { timeout_milliseconds, password } = session;
    let binding = SessionBinding { session: id, revision: transaction.revision() };
    AttachedSession { binding, timeout_milliseconds, password }
}

/// Notes the connection for `conclave why`.
fn put_owner(context: &Context, transaction: &mut Transaction<'_>, id: LeaseId, client: Option<SocketAddr>) {
    let owner = SessionOwner { member: node::id_of(context.origin), client };
    transaction.put(SESSIONS, &owner_key(id), &owner.encode(), LeaseId::NONE);
}

/// The nodes that the real server has from the beginning. They come with the first session, since without one
/// nobody can see them.
fn put_built_in_nodes(transaction: &mut Transaction<'_>) {
    if Tree(transaction.state()).node(path::ROOT).is_some() {
        return;
    }
    put_built_in(transaction, path::ROOT, 1);
    put_built_in(transaction, path::RESERVED, 2);
    put_built_in(transaction, path::QUOTA, 0);
    put_built_in(transaction, path::CONFIG, 0);
    // Everybody may read the configuration; its list has the version that the real server gives it.
    let access = AccessList { version: -1, list: vec![Access::world(permission::READ)] };
    transaction.put(ACCESS, path::CONFIG.as_bytes(), &access.encode(), LeaseId::NONE);
}
