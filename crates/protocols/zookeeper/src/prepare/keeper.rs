//! The operations that ClickHouse Keeper added to ZooKeeper's. They ask for the same permissions as their siblings.

use super::WriteContext;
use super::change::remove;
use crate::error::Code;
use crate::tables::path;
use crate::wire::{CheckStatRequest, CreateRequest, OpCode, PathWithNumber, permission};

/// Nodes that one request removes at most, whatever limit it names: one transaction has to hold them. Clients take a
/// subtree apart step by step when they are told that it is too large.
pub(crate) const REMOVED_MAX: usize = 10_000;

/// Bytes of their paths.
const REMOVED_BYTES_MAX: usize = 16 << 20;

impl WriteContext<'_, '_> {
    /// createIfNotExists: a create that is content with a node that is there already. Gives the node's path.
    pub(super) fn create_if_not_exists(&mut self, opcode: OpCode, request: &CreateRequest<'_>) -> Result<String, Code> {
        match self.create(opcode, request) {
            Ok(path) => Ok(path),
            Err(Code::NodeExists) => Ok(request.path.clone().into_owned()),
            Err(code) => Err(code),
        }
    }

    /// checkNotExists: the opposite of check. With a version, a node of another version is as good as none.
    pub(super) fn check_not_exists(&mut self, request: &PathWithNumber<'_>) -> Result<(), Code> {
        let PathWithNumber { path, number: version } = request;
        path::validate(path).map_err(|_| Code::BadArguments)?;
        let Some(present) = self.tree().node(path).map(|node| node.version()) else { return Ok(()) };
        self.permit(path, permission::READ)?;
        if *version == -1 || *version == present { Err(Code::NodeExists) } else { Ok(()) }
    }

    /// checkStat: check, and all of the node's numbers as well.
    pub(super) fn check_stat(&mut self, request: &CheckStatRequest<'_>) -> Result<(), Code> {
        let CheckStatRequest { path, version, stat } = request;
        self.check(&PathWithNumber { path: path.clone(), number: *version })?;
        let tree = self.tree();
        let node = tree.node(path).ok_or(Code::NoNode)?;
        if tree.stat(path, &node).fits(stat) { Ok(()) } else { Err(Code::BadVersion) }
    }

    /// tryRemove: a delete that is content with a node that is not there.
    pub(super) fn try_remove(&mut self, request: &PathWithNumber<'_>) -> Result<(), Code> {
        match self.delete(request) {
            Err(Code::NoNode) => Ok(()),
            decided => decided,
        }
    }

    /// removeRecursive: deletes a node with everything below it, if that is no more nodes than the request allows.
    pub(super) fn remove_recursive(&mut self, request: &PathWithNumber<'_>) -> Result<(), Code> {
        let path = &request.path;
        self.require_removable(path)?;
        // The protocol's number has no sign.
        let limit = usize::try_from(request.number.cast_unsigned()).map_or(REMOVED_MAX, |limit| limit.min(REMOVED_MAX));
        // Children come after their parents in the list, so they go before them from its end.
        for path in self.subtree(path, limit)?.iter().rev() {
            remove(self.transaction, path);
        }
        Ok(())
    }

    /// A node and all below it, each after its parent, if they are `limit` at most and may be deleted.
    fn subtree(&self, top: &str, limit: usize) -> Result<Vec<String>, Code> {
        let tree = self.tree();
        let mut found = vec![top.to_owned()];
        if limit == 0 {
            return Err(Code::NotEmpty);
        }

        let mut at = 0;
        let mut bytes = 0;
        while at < found.len() {
            let parent = found[at].clone();
            at += 1;
            let count = tree.children(&parent).count as usize;
            if count == 0 {
                continue;
            }

            self.permit(&parent, permission::DELETE)?;
            // Before any child is looked at: a list that is too long is never walked.
            if found.len() + count > limit {
                return Err(Code::NotEmpty);
            }

            for child in tree.child_paths(&parent) {
                bytes += child.len();
                if bytes > REMOVED_BYTES_MAX {
                    return Err(Code::NotEmpty);
                }
                found.push(child);
            }
        }
        Ok(found)
    }
}
