//! Changing, checking and deleting nodes.

use state::{LeaseId, Transaction};

use super::create::put_children;
use super::{WriteContext, quota};
use crate::error::Code;
use crate::tables::quota::Usage;
use crate::tables::{ACCESS, CHILDREN, Children, EXPIRING, Kind, NODES, NodeValue, Tree, path};
use crate::wire::{PathWithNumber, SetDataRequest, Stat, permission};

impl WriteContext<'_, '_> {
    pub(super) fn set_data(&mut self, request: &SetDataRequest<'_>) -> Result<Stat, Code> {
        let path = &request.path;
        path::validate(path).map_err(|_| Code::BadArguments)?;
        let node = self.tree().node(path).ok_or(Code::NoNode)?;
        let present = node.version();
        let owner = node.owner();
        let NodeValue { created_time, kind, .. } = node.value;
        let more = Usage { count: 0, bytes: quota::bytes(request.data) - quota::bytes(node.value.data) };
        self.permit(path, permission::WRITE)?;
        self.require_quota(path, more)?;
        require_version(request.version, present)?;

        let modified_time = self.transaction.time_milliseconds();
        let value = NodeValue { created_time, modified_time, kind, data: request.data };
        let key = path::node_key(path).expect("a valid path has a slash");
        self.transaction.put_parts(NODES, &key, &[&value.head(), request.data.unwrap_or_default()], owner);
        quota::note_put(self.transaction, path, more);
        Ok(self.stat_after_put(path))
    }

    pub(super) fn check(&mut self, request: &PathWithNumber<'_>) -> Result<(), Code> {
        path::validate(&request.path).map_err(|_| Code::BadArguments)?;
        let present = self.tree().node(&request.path).ok_or(Code::NoNode)?.version();
        self.permit(&request.path, permission::READ)?;
        require_version(request.number, present)
    }

    pub(super) fn delete(&mut self, request: &PathWithNumber<'_>) -> Result<(), Code> {
        let path = &request.path;
        let present = self.require_removable(path)?;
        require_version(request.number, present)?;
        if self.tree().children(path).count > 0 {
            return Err(Code::NotEmpty);
        }
        remove(self.transaction, path);
        Ok(())
    }

    /// Whether the client may take a node from the list of its parent's children; gives the node's version. Whatever
    /// lies above a built-in node is built in, too: so none of them is below what may be removed.
    pub(super) fn require_removable(&self, path: &str) -> Result<i32, Code> {
        let (parent, _) = path::split(path).ok_or(Code::BadArguments)?;
        if path.contains('\0') || path::is_built_in(path) {
            return Err(Code::BadArguments);
        }
        if self.tree().node(parent).is_none() {
            return Err(Code::NoNode);
        }
        self.permit(parent, permission::DELETE)?;
        Ok(self.tree().node(path).ok_or(Code::NoNode)?.version())
    }

    /// Deletes a container or a node with a time to live, unless something happened to it since it was found.
    pub(super) fn sweep(&mut self, path: &str, revision: u64) -> Result<(), Code> {
        let tree = self.tree();
        let node = tree.node(path).ok_or(Code::NoNode)?;
        let newest = node.modified().max(tree.children_modified(path, &node));
        if node.value.kind == Kind::Plain || newest > revision {
            return Err(Code::BadVersion);
        }
        if tree.children(path).count > 0 {
            return Err(Code::NotEmpty);
        }
        remove(self.transaction, path);
        Ok(())
    }
}

/// -1 stands for any version.
fn require_version(wanted: i32, present: i32) -> Result<(), Code> {
    if wanted == -1 || wanted == present { Ok(()) } else { Err(Code::BadVersion) }
}

/// Deletes a node that has no children, with all its rows, and tells its parent's counters.
pub(super) fn remove(transaction: &mut Transaction<'_>, path: &str) {
    remove_siblings(transaction, &[path]);
}

/// The same for nodes of one parent, whose counters are put once for all of them.
pub(super) fn remove_siblings(transaction: &mut Transaction<'_>, paths: &[impl AsRef<str>]) {
    let Some(first) = paths.first() else { return };
    let (parent, _) = path::split(first.as_ref()).expect("only the root has no parent, and it is never deleted");
    // The nodes first, their parent's counters last: watchers hear of them in this order.
    for path in paths {
        remove_rows(transaction, path.as_ref());
    }
    let Children { creations, count } = Tree(transaction.state()).children(parent);
    let gone = u32::try_from(paths.len()).ok();
    let count =
        gone.and_then(|gone| count.checked_sub(gone)).expect("nodes that are there are counted by their parent");
    put_children(transaction, parent, Children { creations, count });
}

fn remove_rows(transaction: &mut Transaction<'_>, path: &str) {
    let key = path::node_key(path).expect("what has a parent has a key");
    let row = transaction.state().get(NODES, &key).cloned();
    if let Some(row) = row {
        quota::note_removal(transaction, path, &NodeValue::parse(row.value()));
    }
    // The history keeps the node with its counter, so that an operator can undo the deletion.
    let was_there = transaction.delete_keeping(NODES, &key);
    assert!(was_there, "only nodes that were found are deleted");
    transaction.delete_keeping(CHILDREN, path.as_bytes());
    for table in [ACCESS, EXPIRING] {
        transaction.delete(table, path.as_bytes());
    }
}

/// Puts a node that is there from the beginning.
pub(super) fn put_built_in(transaction: &mut Transaction<'_>, path: &str, children: u32) {
    let value = NodeValue { created_time: 0, modified_time: 0, kind: Kind::Plain, data: Some(b"") };
    let key = path::node_key(path).expect("every built-in path has a slash");
    transaction.put(NODES, &key, &value.head(), LeaseId::NONE);
    if children > 0 {
        put_children(transaction, path, Children { creations: 0, count: children });
    }
}
