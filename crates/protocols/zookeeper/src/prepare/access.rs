//! Permissions, and changes of access lists.

use std::cell::RefCell;
use std::collections::BTreeMap;

use state::LeaseId;

use super::WriteContext;
use crate::auth;
use crate::error::Code;
use crate::tables::{ACCESS, AccessList};
use crate::wire::{Access, SetAccessRequest, Stat, permission};

/// Bytes of an access list beyond which remembering its answer is cheaper than decoding it again.
const LONG_LIST_BYTES: usize = 256;

/// The permissions that long access lists have granted, by path. A transaction decodes such a list once.
#[derive(Default)]
pub(super) struct PermissionCache(RefCell<BTreeMap<String, Vec<i32>>>);

impl WriteContext<'_, '_> {
    /// Whether the asking client has one of the permissions for a node.
    pub(super) fn permit(&self, path: &str, permissions: i32) -> Result<(), Code> {
        let Some(row) = self.tree().access_row(path) else { return Ok(()) };
        let path = crate::tables::path::canonical(path);
        let mut granted = self.granted.0.borrow_mut();
        if granted.get(path).is_some_and(|known| known.contains(&permissions)) {
            return Ok(());
        }
        if !auth::is_granted(&AccessList::parse(row.value()).list, permissions, self.identities) {
            return Err(Code::NoAuth);
        }
        if row.value().len() > LONG_LIST_BYTES {
            granted.entry(path.to_owned()).or_default().push(permissions);
        }
        Ok(())
    }

    pub(super) fn set_access(&mut self, request: &SetAccessRequest<'_>) -> Result<Stat, Code> {
        let path = &request.path;
        crate::tables::path::validate(path).map_err(|_| Code::BadArguments)?;
        let list = auth::resolve(&request.access, self.identities)?;
        if self.tree().node(path).is_none() {
            return Err(Code::NoNode);
        }
        self.permit(path, permission::ADMIN)?;
        let present = self.tree().access_version(path);
        if request.version != -1 && request.version != present {
            return Err(Code::BadVersion);
        }
        // -1 stands for "any" in requests, so no list ever has that version.
        let version = if present == -2 { 0 } else { present.wrapping_add(1) };
        self.put_access(path, &AccessList { version, list });
        let tree = self.tree();
        let node = tree.node(path).expect("it was there, and only its access list changed");
        Ok(tree.stat(path, &node))
    }

    /// The list of a new node. What everybody has anyway takes no row.
    pub(super) fn put_first_access(&mut self, path: &str, list: Vec<Access>) {
        if !Access::is_open(&list) {
            self.put_access(path, &AccessList { version: 0, list });
        }
    }

    fn put_access(&mut self, path: &str, access: &AccessList) {
        let path = crate::tables::path::canonical(path);
        self.granted.0.get_mut().remove(path);
        self.transaction.put(ACCESS, path.as_bytes(), &access.encode(), LeaseId::NONE);
    }
}
