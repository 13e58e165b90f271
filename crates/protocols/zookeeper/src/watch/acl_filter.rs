//! ACL check for watch events: a client needs READ on the node. A recursive watch would otherwise reveal hidden nodes.
//!
//! The list that counts is the one that the node had at the event, in the middle of the transaction, as in the real server.

use node::{Guards, Notice};
use state::Change;

use super::change::interpret;
use crate::auth;
use crate::tables::{ACCESS, AccessList, path};
use crate::wire::{Identity, permission};

/// Lets each event carry the access list of its node.
pub(crate) const ACCESS_LISTS: Guards = Guards { table: ACCESS, key_of: access_key };

fn access_key(change: &Change) -> Option<Vec<u8>> {
    interpret(change).map(|event| path::canonical(&event.path).into())
}

/// Whether a client may hear of a change. `None` if a load has replaced the access lists since.
pub(crate) fn is_readable(notice: &Notice, identities: &[Identity]) -> Option<bool> {
    let list = notice.guard()?.as_ref().map(|row| AccessList::parse(row.value()).list);
    Some(list.is_none_or(|list| auth::is_granted(&list, permission::READ, identities)))
}
