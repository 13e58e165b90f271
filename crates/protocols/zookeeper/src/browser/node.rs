//! Details of one node: its numbers, data, ACL, owner and watchers.

use frontend::view::Text;
use frontend::view::browser::{BrowseError, BrowseResult, Entry, Folder, Row, RowKind, Table};
use state::LeaseId;

use super::rights::Rights;
use super::sessions;
use crate::auth;
use crate::serve::Shared;
use crate::tables::sessions::subject;
use crate::tables::{AccessList, Kind, path};
use crate::view::{hexadecimal, mode};
use crate::wire::Access;
use crate::wire::permission::{ADMIN, CREATE, DELETE, READ, WRITE};

/// The permissions in the order and with the letters of `getAcl`.
pub(super) const LETTERS: [(i32, char); 5] = [(CREATE, 'c'), (DELETE, 'd'), (READ, 'r'), (WRITE, 'w'), (ADMIN, 'a')];

/// Adds the columns of a node. They are empty for a caller that may not read it.
/// With `with_deleted`, a node that had children is a parent too.
pub(super) fn describe(rights: &Rights<'_>, path: &str, with_deleted: bool, row: Row) -> Row {
    let node = rights.tree().node(path).filter(|_| rights.may(path, READ));
    let stat = node.map(|node| rights.tree().stat(path, &node));
    let is_parent = path != path::ROOT
        && stat.is_some_and(|stat| stat.children > 0 || (with_deleted && stat.children_version != 0));
    row.kind(if is_parent { RowKind::Parent } else { RowKind::Item })
        .field("mode", node.as_ref().map_or("NoAuth", mode))
        .field("data_bytes", stat.map(|stat| stat.data_length.cast_unsigned()))
        .field("version", stat.map(|stat| stat.version))
        .field("children", stat.map(|stat| stat.children.cast_unsigned()))
        .field("modified_unix_milliseconds", node.and_then(|node| time(node.value.modified_time)))
        .field("session", stat.map(|stat| stat.ephemeral_owner).filter(|owner| *owner != 0).map(hexadecimal))
}

/// One node. Its version token is the zxid of its data, which a node that is deleted and created again does not repeat.
pub(super) fn read(shared: &Shared, rights: &Rights<'_>, path: &str) -> BrowseResult<Entry> {
    let tree = rights.tree();
    let node = tree.node(path).ok_or_else(|| BrowseError::not_found("node"))?;
    rights.require_read(path)?;

    let stat = tree.stat(path, &node);
    let owner = Some(node.owner()).filter(|owner| *owner != LeaseId::NONE);
    let mut entry = Entry {
        value: Some(tree.data(path, &node).unwrap_or_default().into_owned()),
        version: hexadecimal(stat.modified_zxid),
        can_put: rights.may(path, WRITE),
        can_delete: !path::is_built_in(path) && rights.may_at_parent(path, DELETE),
        subject: owner.map(subject),
        is_subject_hidden: !rights.may_see(shared, "dump"),
        ..Entry::of(describe(rights, path, false, Row::new(path)))
    }
    .field("created_unix_milliseconds", time(node.value.created_time))
    .field("created_zxid", hexadecimal(stat.created_zxid))
    .field("modified_zxid", hexadecimal(stat.modified_zxid))
    .field("children_zxid", hexadecimal(stat.children_zxid))
    .field("children_version", stat.children_version)
    .field("acl_version", stat.access_version)
    .table(access_list(rights, path));
    if let Kind::Ttl(milliseconds) = node.value.kind {
        entry = entry.field("ttl_milliseconds", milliseconds);
    }

    entry.tables.extend(owner.and_then(|owner| sessions::owner(shared, rights, owner)));
    entry.tables.extend(sessions::watchers(shared, rights, path));
    Ok(entry)
}

/// The folder of a node's children. That of a deleted node is not read-only, because a restore can fill it.
pub(super) fn folder(rights: &Rights<'_>, folder: &[u8]) -> Folder {
    let name = String::from_utf8_lossy(folder.strip_suffix(b"/").unwrap_or(folder));
    let path = path::canonical(&name);
    let node = path::validate(path).ok().and_then(|()| rights.tree().node(path));
    let is_read_only = node.is_some_and(|node| node.owner() != LeaseId::NONE || !rights.may(path, CREATE | DELETE));
    Folder { is_read_only, ..Folder::default() }
}

/// Built-in nodes have no time.
fn time(unix_milliseconds: u64) -> Option<u64> {
    Some(unix_milliseconds).filter(|time| *time > 0)
}

/// The hashes of passwords are masked for all callers: a table also reaches callers that may see no values.
fn access_list(rights: &Rights<'_>, path: &str) -> Table {
    let list = rights.tree().access(path).unwrap_or_else(AccessList::open).list;
    let rows = auth::masked(&list).into_iter().map(|Access { permissions, identity }| {
        let letters: String =
            LETTERS.iter().filter(|(bit, _)| permissions & bit != 0).map(|(_, letter)| letter).collect();
        Row::new(format!("{}:{}", identity.scheme, identity.id)).field("permissions", letters)
    });
    Table::new("acl", Text::new("Access control list", "访问控制列表"), rows)
}
