//! Deletes the nodes below a folder: in one request if they fit, and else in batches.

use bytes::Bytes;
use frontend::view::browser::BrowseErrorKind::{Invalid, OutcomeUnknown};
use frontend::view::browser::{BrowseError, BrowseResult, Caller};
use state::State;

use super::change::{ANY_STAT, ANY_VERSION, Kind, Multi, changed, check_size, check_stat, send};
use super::list::count_below;
use super::node_path;
use super::rights::Rights;
use crate::prepare::REMOVED_MAX;
use crate::serve::Shared;
use crate::tables::{NODES, Tree, path};
use crate::wire::{Identity, OpCode, Stat, permission};

/// The nodes and the bytes after which a batch ends.
const BATCH_NODES: usize = 2000;
const BATCH_BYTES: usize = 256 << 10;

/// The node whose children a folder holds.
pub(super) fn path_of(folder: &[u8]) -> BrowseResult<&str> {
    let path = folder.strip_suffix(b"/").unwrap_or(folder);
    if [&b""[..], path::ROOT.as_bytes(), path::RESERVED.as_bytes()].contains(&path) {
        return Err(BrowseError::new(Invalid, "the folder has built-in nodes, which cannot be deleted"));
    }
    node_path(path)
}

/// The number of nodes below a node.
pub(super) fn count(rights: &Rights<'_>, path: &str) -> BrowseResult<u64> {
    rights.require_read(path)?;
    Ok(count_below(rights.state, path))
}

/// The request that deletes the subtree of each child, if one of `limit` bytes can. The leader refuses all if the
/// children have changed, or if a subtree has grown.
pub(super) fn whole_request(rights: &Rights<'_>, path: &str, limit: usize) -> BrowseResult<Option<Bytes>> {
    let tree = rights.tree();
    let node = tree.node(path).ok_or_else(changed)?;
    if count_below(rights.state, path) > REMOVED_MAX as u64 {
        return Ok(None);
    }

    let mut multi = Multi::new();
    check_stat(&mut multi, path, &Stat { children_zxid: tree.stat(path, &node).children_zxid, ..ANY_STAT });
    for child in tree.child_paths(path) {
        let nodes = i32::try_from(1 + count_below(rights.state, &child)).expect("the folder has at most 10,000 nodes");
        multi.result(OpCode::RemoveRecursive).string(&child).int(nodes);
        if multi.bytes() > limit {
            return Ok(None);
        }
    }
    let body = multi.finish();
    Ok(check_size(body.len(), limit).is_ok().then_some(body))
}

/// Refuses a caller that may not delete each node below `path`. The leader would notice that only after earlier batches.
pub(super) fn require_delete(rights: &Rights<'_>, path: &str) -> BrowseResult<()> {
    let mut permitted = String::new();
    for node in children_first(rights.state, path) {
        let (parent, _) = path::split(&node).expect("a node below another has a parent");
        if parent == permitted {
            continue;
        }
        if !rights.may(parent, permission::DELETE) {
            return Err(rights.denied("DELETE on each parent"));
        }
        parent.clone_into(&mut permitted);
    }
    Ok(())
}

/// Deletes the nodes that `counted` has below `path`. A node that was created before its batch began stays.
pub(super) async fn delete_in_batches(
    shared: &Shared,
    caller: &Caller,
    identities: &[Identity],
    counted: &State,
    path: &str,
) -> BrowseResult<()> {
    let bytes_max = BATCH_BYTES.min(shared.options.listener.max_request_bytes / 2);
    let mut nodes = children_first(counted, path).peekable();
    let mut deleted = 0;
    while nodes.peek().is_some() {
        let mut multi = Multi::new();
        let mut batch = 0;
        let now = shared.handle.view();
        while batch < BATCH_NODES
            && multi.bytes() < bytes_max
            && let Some(node) = nodes.next()
        {
            // The node may be gone by now, as an ephemeral one whose session has ended.
            if created_at(&now.state, &node) == created_at(counted, &node) {
                multi.result(OpCode::TryRemove).string(&node).int(ANY_VERSION);
            }
            batch += 1;
        }
        drop(now);

        match send(shared, caller, identities, Kind::DeleteFolder, &multi.finish()).await {
            Ok(()) => deleted += batch,
            Err(error) if deleted == 0 => return Err(error),
            // Any other kind tells the caller that nothing has changed.
            Err(error) => {
                let total = count_below(counted, path);
                let message = format!(
                    "the deletion stopped after {deleted} of {total} nodes: {}. Delete the folder again",
                    error.message
                );
                return Err(BrowseError::new(OutcomeUnknown, message));
            }
        }
    }
    Ok(())
}

fn created_at(state: &State, path: &str) -> Option<i64> {
    let tree = Tree(state);
    tree.node(path).map(|node| tree.stat(path, &node).created_zxid)
}

/// The paths below a node, each before its parent. The key of a child sorts behind that of its parent.
fn children_first<'a>(state: &'a State, path: &str) -> impl Iterator<Item = String> + use<'a> {
    [path::deep_prefix(path), path::children_prefix(path)].into_iter().flat_map(move |prefix| {
        let mut rows = state.prefix(NODES, &prefix);
        std::iter::from_fn(move || rows.next_back().map(|(key, _)| path::from_node_key(key)))
    })
}
