//! Sources of a restore: the nodes of a subtree at a revision, or in a backup. Changes nothing.
//!
//! The table of nodes keeps no old rows. The change feed has the row of each write, and none for a deletion. So the history can
//! bring back only nodes whose last write before the moment is still in the feed. Any other node needs a backup.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use frontend::view::browser::restore::{Moment, SAVED_ITEMS_MAX, Saved, SavedPage, SavedQuery};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use state::{LeaseId, Row, State};

use super::change::valid_path;
use super::restore::Details;
use super::rights::Rights;
use crate::auth;
use crate::tables::{ACCESS, AccessList, CHILDREN, Children, NODES, NodeValue, Tree, path};
use crate::wire::permission;

/// A node with all nodes above and below it. The keys of their rows have each parent before its children.
struct Subtree {
    top: String,
    /// The keys of the node and of those above it, in order.
    line: Vec<Vec<u8>>,
    /// The starts of the keys below it, in order.
    below: [Vec<u8>; 2],
}

impl Subtree {
    fn of(prefix: &[u8]) -> BrowseResult<Subtree> {
        let inner = prefix.strip_prefix(b"/").unwrap_or(prefix);
        let top = [b"/", inner.strip_suffix(b"/").unwrap_or(inner)].concat();
        let top = valid_path(&top)?;
        let line = path::ancestors(top).chain([top]).filter(|path| *path != path::ROOT);
        let mut line: Vec<Vec<u8>> = line.filter_map(path::node_key).collect();
        line.sort();
        Ok(Subtree { top: top.to_owned(), line, below: [path::children_prefix(top), path::deep_prefix(top)] })
    }

    fn has(&self, key: &[u8]) -> bool {
        self.below.iter().any(|start| key.starts_with(start)) || self.line.iter().any(|own| own == key)
    }

    fn is_above(&self, path: &str) -> bool {
        path.len() < self.top.len()
    }

    /// Adds a node, unless it belonged to a session or is built in. `creations` gives the counter of a path.
    fn save(&self, page: &mut SavedPage, path: &str, row: &Row, access: Option<&Row>, creations: impl Fn(&str) -> u32) {
        if row.lease() != LeaseId::NONE {
            page.leased += 1;
        } else if !path::is_built_in(path) {
            let NodeValue { kind, data, .. } = NodeValue::parse(row.value());
            let details = Details {
                kind,
                has_data: data.is_some(),
                access: access.map_or_else(AccessList::open, |row| AccessList::parse(row.value())).list,
                creations: creations(path),
                parent_creations: creations(parent_of(path)),
            };
            let value = data.unwrap_or_default().into();
            let details = details.encode().into();
            page.push(Saved { name: path.into(), value, details, is_parent: self.is_above(path), expected: None });
        }
    }
}

fn parent_of(path: &str) -> &str {
    path::ancestors(path).next().unwrap_or(path::ROOT)
}

pub(crate) fn from_backup(backup: &State, query: &SavedQuery) -> BrowseResult<SavedPage> {
    let subtree = Subtree::of(&query.prefix)?;
    let tree = Tree(backup);
    let mut page = SavedPage::default();
    for (place, first) in subtree.line.iter().chain(&subtree.below).enumerate() {
        let is_wanted = |key: &[u8]| if place < subtree.line.len() { key == first } else { key.starts_with(first) };
        let mut rows = backup.range(NODES, Included(first.max(&query.start)), Unbounded);
        while let Some((key, row)) = rows.next().filter(|(key, _)| is_wanted(key)) {
            if page.reach(key).is_break() {
                return Ok(page);
            }
            let path = path::from_node_key(key);
            subtree.save(&mut page, &path, row, tree.access_row(&path), |path| tree.children(path).creations);
        }
    }
    Ok(page)
}

/// A node at the moment of the restore.
enum Past {
    Absent,
    /// It existed. The row is missing if the feed no longer has its last write.
    Existed(Option<Row>),
}

/// The feed's knowledge of a node's counter of creations.
#[derive(Default)]
struct Counter {
    highest: Option<u32>,
    was_deleted: bool,
}

/// The nodes of a moment that have changed since.
pub(super) fn from_history(rights: &Rights<'_>, moment: Moment, query: &SavedQuery) -> BrowseResult<SavedPage> {
    let state = rights.state;
    let subtree = Subtree::of(&query.prefix)?;
    let revision = moment.revision(state, NODES)?;
    let mut nodes = changed_after(state, revision, |key| key >= &query.start[..] && subtree.has(key));
    let counters = fill_in(state, revision, &mut nodes);
    let has_more = nodes.len() > SAVED_ITEMS_MAX;

    let mut page = SavedPage::default();
    for (place, (key, past)) in nodes.iter().enumerate() {
        let path = path::from_node_key(key);
        let exists = state.get(NODES, key).is_some();
        if subtree.is_above(&path) && exists {
            continue;
        }
        let access = state.get_at(ACCESS, path.as_bytes(), revision).expect("the history has the revision");
        check_rights(rights, &subtree, &path, access, revision)?;
        if has_more && place == SAVED_ITEMS_MAX {
            page.next = Some(key.as_slice().into());
        }
        if page.next.is_some() || page.reach(key).is_break() {
            break;
        }

        let creations = |path: &str| counters[path.as_bytes()].highest.unwrap_or(0);
        let has_counter = !matches!(counters[path.as_bytes()], Counter { highest: None, was_deleted: true });
        match past {
            Past::Existed(Some(row)) if has_counter => subtree.save(&mut page, &path, row, access, creations),
            Past::Existed(_) if query.overwrites || !exists => {
                let message = format!("the history no longer has the last write of {path} before that moment");
                return Err(BrowseError::new(BrowseErrorKind::Compacted, message));
            }
            Past::Existed(_) | Past::Absent => {}
        }
    }
    Ok(page)
}

/// The first wanted nodes that have changed after a revision: one more than a page has.
fn changed_after(state: &State, revision: u64, is_wanted: impl Fn(&[u8]) -> bool) -> BTreeMap<Vec<u8>, Past> {
    let mut nodes = BTreeMap::new();
    let mut changes = state.changes_of(NODES, revision + 1).expect("the history has the revision");
    while let Some((_, change)) = changes.next_ref() {
        if change.table == NODES && is_wanted(change.key) && !nodes.contains_key(change.key) {
            let is_creation = change.after.is_some_and(|row| row.created() > revision);
            nodes.insert(change.key.to_vec(), if is_creation { Past::Absent } else { Past::Existed(None) });
            if nodes.len() > SAVED_ITEMS_MAX + 1 {
                nodes.pop_last();
            }
        }
    }
    nodes
}

/// Gives the nodes their rows of a revision. Returns their counters and those of their parents, by the path.
fn fill_in(state: &State, revision: u64, nodes: &mut BTreeMap<Vec<u8>, Past>) -> BTreeMap<Vec<u8>, Counter> {
    let paths = nodes.keys().map(|key| path::from_node_key(key));
    let paths = paths.flat_map(|path| [parent_of(&path).into(), path.into_bytes()]);
    let mut counters: BTreeMap<Vec<u8>, Counter> = paths.map(|path| (path, Counter::default())).collect();

    let mut changes = state.changes_of(NODES, state.compacted_of(NODES)).expect("the feed begins there");
    while let Some((changed_at, change)) = changes.next_ref() {
        if change.table == NODES
            && changed_at <= revision
            && let Some(Past::Existed(row)) = nodes.get_mut(change.key)
        {
            *row = change.after.cloned();
        } else if change.table == CHILDREN
            && let Some(counter) = counters.get_mut(change.key)
        {
            counter.highest = counter.highest.max(change.after.map(|row| Children::parse(row.value()).creations));
            counter.was_deleted |= change.after.is_none();
        }
    }
    counters
}

/// The caller must have been allowed to list and to read the node since the revision. The hash of a password needs ADMIN too.
fn check_rights(
    rights: &Rights<'_>,
    subtree: &Subtree,
    path: &str,
    access: Option<&Row>,
    revision: u64,
) -> BrowseResult<()> {
    let mut listed = path::ancestors(path).filter(|above| !subtree.is_above(above)).chain([path]);
    if listed.any(|path| rights.readable_from(path) > revision) {
        return Err(rights.denied("READ on each node of the subtree"));
    }
    let list = access.map(|row| AccessList::parse(row.value()).list).unwrap_or_default();
    if auth::masked(&list) != list && !rights.is_granted(access, permission::ADMIN) {
        return Err(rights.denied("ADMIN on each node whose ACL has a digest"));
    }
    Ok(())
}
