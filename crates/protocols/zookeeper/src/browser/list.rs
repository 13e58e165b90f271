//! Lists of nodes: the children of one node, or a search at any depth below it. The cursor of a node is the key of its row.
//!
//! As on the client port, a name needs READ on the parent. The numbers and the data of a node need READ on the node.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Included};
use std::ops::ControlFlow;

use frontend::view::Text;
use frontend::view::browser::{BrowseResult, Listing, Query, RowKind, Scan};
use state::{Change, ChangeRef, State};

use super::rights::Rights;
use super::{feed, node};
use crate::tables::{NODES, NodeValue, path};
use crate::wire::permission::READ;

/// The deleted children and their folders that are collected for one page. Half of them are more than a page has rows.
const DELETED_MAX: usize = 2002;

/// Follows the key of a deleted node, in the cursor of its folder. No path has this byte, so the folder is the next row.
const FOLDER_MARK: u8 = 1;

const ONLY_NEWEST: Text = Text::new(
    "Older deleted nodes may be missing: the list covers only the newest changes.",
    "可能缺少较早删除的节点：列表仅涵盖最近的变更。",
);
const NOT_SEARCHED: Text = Text::new(
    "This search finds no deleted nodes. Open their folder, or search by the start of the name.",
    "此查询不包含已删除的节点。请打开其所在目录，或按名称前缀查询。",
);

/// One page of the nodes that the caller may list. The top of the list is the root with its children.
pub(super) fn list(rights: &Rights<'_>, asked: &Query) -> BrowseResult<Listing> {
    let mut query = asked.clone();
    if asked.folder.is_empty() {
        query.folder = path::ROOT.into();
        query.prefix = asked.prefix.strip_prefix(b"/").unwrap_or(&asked.prefix).to_vec();
    }
    let mut lister = Lister { rights, query: &query, scan: Scan::new(&query) };
    let prefix = lister.scan.prefix().to_vec();
    let Some((parent, name)) = split(&prefix) else { return Ok(Listing::default()) };
    rights.require_read(parent)?;

    let children = [&path::children_prefix(parent)[..], name].concat();
    let is_plain = !query.is_selective() && !query.is_flat;
    if asked.folder.is_empty() && query.prefix.is_empty() && is_plain && rights.tree().node(path::ROOT).is_some() {
        // This cursor is before the keys of all children.
        _ = lister
            .scan
            .offer_at(&children, path::ROOT.as_bytes(), &[], |row| node::describe(rights, path::ROOT, false, row));
    }
    let (deleted, gap) = if query.with_deleted && is_plain {
        lister.deleted(parent, &children)
    } else {
        (BTreeSet::new(), query.with_deleted.then_some(NOT_SEARCHED))
    };
    if lister.children(&children, deleted).is_continue() && !is_plain {
        _ = lister.descendants(parent, &prefix);
    }
    let total = count_prefix(rights.state, &children) + count_prefix(rights.state, &prefix);
    Ok(Listing { total: Some(total), gap, ..lister.scan.finish() })
}

/// The nodes at any depth below a node.
pub(super) fn count_below(state: &State, path: &str) -> u64 {
    count_prefix(state, &path::children_prefix(path)) + count_prefix(state, &path::deep_prefix(path))
}

/// The nodes whose keys begin with `prefix`, without the root.
fn count_prefix(state: &State, prefix: &[u8]) -> u64 {
    state.count(NODES, Excluded(prefix), Excluded(&end_of(prefix))) as u64
        + u64::from(prefix != path::ROOT.as_bytes() && state.get(NODES, prefix).is_some())
}

/// A key above all that begin with `prefix`. No key has the byte 0xff, because paths are UTF-8.
fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[u8::MAX]].concat()
}

/// The path of the parent, and the start of the names below it. `None` if no path begins with `prefix`.
fn split(prefix: &[u8]) -> Option<(&str, &[u8])> {
    let slash = prefix.iter().rposition(|byte| *byte == b'/')?;
    let parent = str::from_utf8(&prefix[..slash]).ok()?;
    let name = &prefix[slash + 1..];
    let is_valid = parent.is_empty() || (parent != path::ROOT && path::validate(parent).is_ok());
    // In a key, a zero byte ends the parent. It would select children of a node whose ACL is not checked.
    (is_valid && !name.contains(&0)).then(|| (path::canonical(parent), name))
}

struct Lister<'a> {
    rights: &'a Rights<'a>,
    query: &'a Query,
    scan: Scan<'a>,
}

impl<'a> Lister<'a> {
    /// The rows whose keys begin with `prefix`, from the cursor on.
    fn rows(&self, prefix: &[u8]) -> state::Range<'a, state::Row> {
        self.rights.state.range(NODES, Included(prefix.max(&self.query.start[..])), Excluded(&end_of(prefix)))
    }

    /// Offers the children whose keys begin with `prefix`, and the deleted ones between them.
    fn children(&mut self, prefix: &[u8], mut deleted: BTreeSet<Vec<u8>>) -> ControlFlow<()> {
        let mut rows = self.rows(prefix);
        loop {
            let next = rows.next();
            while deleted.first().is_some_and(|first| next.is_none_or(|(key, _)| &first[..] < key))
                && let Some(key) = deleted.pop_first()
            {
                self.offer_deleted(&key)?;
            }
            let Some((key, row)) = next else { return ControlFlow::Continue(()) };
            self.offer(key, row)?;
        }
    }

    /// Offers the nodes two or more levels below `top` whose keys begin with `prefix`. Seeks past unreadable subtrees.
    fn descendants(&mut self, top: &str, prefix: &[u8]) -> ControlFlow<()> {
        let mut rows = self.rows(prefix);
        let mut readable_parent = Vec::new();
        while let Some((key, row)) = rows.next() {
            // Only the key of the root has no zero byte.
            let Some(parent_end) = key.iter().position(|byte| *byte == 0) else { continue };
            if key[..parent_end] != readable_parent[..] {
                if let Some(hidden) = self.hidden_prefix(top, &key[..=parent_end]) {
                    self.scan.charge(self.rights.take_cost());
                    self.scan.skip(&hidden)?;
                    rows.seek(&end_of(&hidden));
                    continue;
                }
                readable_parent = key[..parent_end].to_vec();
            }
            self.offer(key, row)?;
        }
        ControlFlow::Continue(())
    }

    /// The start of `key` up to the separator after the first unreadable node below `top`. The caller may know that node's name.
    fn hidden_prefix(&self, top: &str, key: &[u8]) -> Option<Vec<u8>> {
        let mut ends = (top.len() + 1..key.len()).filter(|end| matches!(key[*end], 0 | b'/'));
        let end = ends.find(|end| !self.rights.may(&String::from_utf8_lossy(&key[..*end]), READ))?;
        Some(key[..=end].to_vec())
    }

    fn offer(&mut self, key: &[u8], row: &state::Row) -> ControlFlow<()> {
        let rights = self.rights;
        let path = path::from_node_key(key);
        let is_searched = self.query.needs_values() && rights.may(&path, READ);
        let data = match NodeValue::parse(row.value()).data {
            Some(data) if is_searched => data,
            _ => &[],
        };
        let flow = self
            .scan
            .offer_at(key, path.as_bytes(), data, |row| node::describe(rights, &path, self.query.with_deleted, row));
        self.scan.charge(rights.take_cost());
        flow
    }

    /// Offers a deleted node, or its folder if the caller could read the node.
    fn offer_deleted(&mut self, cursor: &[u8]) -> ControlFlow<()> {
        let Some(path) = cursor.strip_suffix(&[FOLDER_MARK]).map(path::from_node_key) else {
            let path = path::from_node_key(cursor);
            return self.scan.offer_at(cursor, path.as_bytes(), &[], |row| row.kind(RowKind::Deleted));
        };
        if self.rights.readable_from(&path) == 0 {
            self.scan.offer_at(cursor, format!("{path}/").as_bytes(), &[], |row| row.kind(RowKind::Folder))?;
        }
        self.scan.charge(self.rights.take_cost());
        ControlFlow::Continue(())
    }

    /// The first cursors of deleted children and of their folders. A sentence says if the search of the feed has ended early.
    fn deleted(&self, parent: &str, prefix: &[u8]) -> (BTreeSet<Vec<u8>>, Option<Text>) {
        let state = self.rights.state;
        let tree = self.rights.tree();
        let start = &self.query.start[..];
        let newest = tree.node(parent).map_or(u64::MAX, |node| tree.children_modified(parent, &node));
        let mut keys = BTreeSet::new();

        let children = path::children_prefix(parent);
        let below = path::deep_prefix(parent);
        // The key of the child that a deleted node is or that it was a child of, and the mark in the second case.
        let child_of = |key: &[u8]| {
            let Some(rest) = key.strip_prefix(&below[..]) else { return Some((key.to_vec(), None)) };
            let end = rest.iter().position(|byte| matches!(byte, 0 | b'/')).filter(|end| rest[*end] == 0)?;
            Some(([&children[..], &rest[..end]].concat(), Some(FOLDER_MARK)))
        };

        let is_wanted = |change: &ChangeRef<'_>| {
            change.after.is_none() && (change.key.starts_with(prefix) || change.key.starts_with(self.scan.prefix()))
        };
        let collect = |change: Change| {
            if let Some((mut key, mark)) = child_of(&change.key).filter(|(key, _)| state.get(NODES, key).is_none()) {
                key.extend(mark);
                if &key[..] >= start && keys.insert(key) && keys.len() > DELETED_MAX {
                    keys.pop_last();
                }
            }
            ControlFlow::Continue(())
        };

        let rest = feed::search(state, self.rights.readable_from(parent)..=newest, feed::COST_MAX, is_wanted, collect);
        (keys, rest.map(|_| ONLY_NEWEST))
    }
}
