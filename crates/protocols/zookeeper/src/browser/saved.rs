//! Sources of a restore: the nodes of a subtree at a revision, in a backup, or now. Changes nothing.
//!
//! The table of nodes keeps no old rows. The change feed has the new row of each write, and the last row of each deleted node. So
//! the history lacks a value that was written before its start and then overwritten. Such a node needs a backup.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use frontend::view::browser::restore::{Moment, SAVED_ITEMS_MAX, Saved, SavedPage, SavedQuery, Selection};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use state::{LeaseId, Row, State};

use super::change::valid_path;
use super::restore::Details;
use super::rights::Rights;
use crate::auth;
use crate::tables::{ACCESS, AccessList, CHILDREN, Children, NODES, NodeValue, Tree, path};
use crate::wire::permission::{ADMIN, READ};

/// A node with all nodes above and below it. The keys of their rows have each parent before its children.
pub(super) struct Subtree<'a> {
    top: String,
    selection: &'a Selection,
    /// The keys of the node and of those above it, in order.
    line: Vec<Vec<u8>>,
    /// The starts of the keys below it, in order.
    below: [Vec<u8>; 2],
}

impl Subtree<'_> {
    pub(super) fn of(query: &SavedQuery) -> BrowseResult<Subtree<'_>> {
        let SavedQuery { prefix, selection, .. } = query;
        let inner = prefix.strip_prefix(b"/").unwrap_or(prefix);
        let top = [b"/", inner.strip_suffix(b"/").unwrap_or(inner)].concat();
        let top = valid_path(&top)?;
        let line = path::ancestors(top).chain([top]).filter(|path| *path != path::ROOT);
        let mut line: Vec<Vec<u8>> = line.filter_map(path::node_key).collect();
        line.sort();
        Ok(Subtree {
            top: top.to_owned(),
            selection,
            line,
            below: [path::children_prefix(top), path::deep_prefix(top)],
        })
    }

    fn below(&self) -> &[Vec<u8>] {
        if self.selection.is_exact { &[] } else { &self.below }
    }

    pub(super) fn has(&self, key: &[u8]) -> bool {
        self.below().iter().any(|start| key.starts_with(start)) || self.line.iter().any(|own| own == key)
    }

    fn is_above(&self, path: &str) -> bool {
        path.len() < self.top.len()
    }

    /// Whether the query selects a node of the subtree. Any other one is at most a parent.
    pub(super) fn selects(&self, path: &str) -> bool {
        !self.is_above(path) && self.selection.has(path.as_bytes(), path == self.top)
    }

    /// Adds a node, unless it belonged to a session or is built in. `creations` gives the counter of a path.
    fn save(&self, page: &mut SavedPage, path: &str, row: &Row, access: Option<&Row>, creations: impl Fn(&str) -> u32) {
        if row.lease() != LeaseId::NONE {
            page.leased += u64::from(self.selects(path));
        } else if !path::is_built_in(path) {
            let node = saved(path, row, access, creations(path), creations(parent_of(path)));
            page.push(Saved { is_parent: !self.selects(path), ..node });
        }
    }

    /// The caller must have been allowed to list and to read the node since the revision. The hash of a password needs ADMIN too.
    pub(super) fn check_rights(
        &self,
        rights: &Rights<'_>,
        path: &str,
        access: Option<&Row>,
        revision: u64,
    ) -> BrowseResult<()> {
        if rights.is_super() {
            return Ok(());
        }
        let mut listed = path::ancestors(path).filter(|above| !self.is_above(above)).chain([path]);
        if !rights.is_granted(access, READ) || listed.any(|path| rights.readable_from(path) > revision) {
            return Err(rights.denied("READ on each node of the subtree"));
        }
        let list = access.map(|row| AccessList::parse(row.value()).list).unwrap_or_default();
        if auth::masked(&list) != list && !rights.is_granted(access, ADMIN) {
            return Err(rights.denied("ADMIN on each node whose ACL has a digest"));
        }
        Ok(())
    }
}

/// A node from its rows.
pub(super) fn saved(path: &str, row: &Row, access: Option<&Row>, creations: u32, parent_creations: u32) -> Saved {
    let NodeValue { kind, data, .. } = NodeValue::parse(row.value());
    let access = access.map_or_else(AccessList::open, |row| AccessList::parse(row.value())).list;
    let details = Details { kind, has_data: data.is_some(), access, creations, parent_creations }.encode().into();
    Saved { name: path.into(), value: data.unwrap_or_default().into(), details, ..Saved::default() }
}

pub(super) fn parent_of(path: &str) -> &str {
    path::ancestors(path).next().unwrap_or(path::ROOT)
}

pub(crate) fn from_backup(backup: &State, query: &SavedQuery) -> BrowseResult<SavedPage> {
    from_state(backup, None, query)
}

pub(super) fn current(rights: &Rights<'_>, query: &SavedQuery) -> BrowseResult<SavedPage> {
    from_state(rights.state, Some(rights), query)
}

fn from_state(state: &State, rights: Option<&Rights<'_>>, query: &SavedQuery) -> BrowseResult<SavedPage> {
    let subtree = Subtree::of(query)?;
    let tree = Tree(state);
    let mut page = SavedPage::default();
    for (place, first) in subtree.line.iter().chain(subtree.below()).enumerate() {
        let is_wanted = |key: &[u8]| if place < subtree.line.len() { key == first } else { key.starts_with(first) };
        let mut rows = state.range(NODES, Included(first.max(&query.start)), Unbounded);
        while let Some((key, row)) = rows.next().filter(|(key, _)| is_wanted(key)) {
            let path = path::from_node_key(key);
            let access = tree.access_row(&path);
            match rights.map_or(Ok(()), |rights| subtree.check_rights(rights, &path, access, state.revision() + 1)) {
                // The caller need not be allowed to read the nodes above its subtree.
                Err(_) if subtree.is_above(&path) => continue,
                checked => checked?,
            }

            if page.reach(key).is_break() {
                return Ok(page);
            }
            if subtree.selects(&path) || tree.children(&path).count > 0 {
                subtree.save(&mut page, &path, row, access, |path| tree.children(path).creations);
            }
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
    let subtree = Subtree::of(query)?;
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
        subtree.check_rights(rights, &path, access, revision)?;
        if has_more && place == SAVED_ITEMS_MAX {
            page.next = Some(key.as_slice().into());
        }
        if page.next.is_some() || page.reach(key).is_break() {
            break;
        }
        let is_selected = subtree.selects(&path);
        if exists && !is_selected {
            continue;
        }

        let creations = |path: &str| counters[path.as_bytes()].highest.unwrap_or(0);
        let has_counter = !matches!(counters[path.as_bytes()], Counter { highest: None, was_deleted: true });
        match past {
            Past::Existed(Some(row)) if has_counter => subtree.save(&mut page, &path, row, access, creations),
            Past::Existed(_) if is_selected && (query.overwrites || !exists) => {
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
            nodes.insert(
                change.key.to_vec(),
                if is_creation { Past::Absent } else { Past::Existed(change.before.cloned()) },
            );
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
            let row = change.after.or(change.before);
            counter.highest = counter.highest.max(row.map(|row| Children::parse(row.value()).creations));
            counter.was_deleted |= change.after.is_none();
        }
    }
    counters
}
