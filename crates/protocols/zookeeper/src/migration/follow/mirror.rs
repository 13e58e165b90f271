//! The tree of the source as rows, in orders that no limit refuses: all rows in parts, or those that changed.
//!
//! Keys, counts of children and usages are those of the tree at the last call of [`Mirror::changes`]. So that call comes before each
//! [`Mirror::part`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};

use anyhow::anyhow;
use frontend::migration::live::Batch;
use state::{LeaseId, TableId};
use zookeeper_data::{Lifetime, Replay, Transaction, TreeChanges, Znode};

use crate::migration::rows::{NODE_TABLES, SourceNode, TableRow, key_in};
use crate::prepare::PROTOCOL;
use crate::tables::quota::{self, Usage};
use crate::tables::{NODES, QUOTAS, SESSIONS, SPECS, path, session_key};

/// Where a pass over all rows goes on.
#[derive(Clone, Debug, Default)]
pub(super) struct Cursor {
    /// The place of the table in [`SPECS`].
    table: usize,
    from: Vec<u8>,
}

/// An order after which the members have exactly the rows of the tree between two keys.
pub(super) struct Part {
    pub(super) batch: Batch,
    pub(super) rows: u64,
    /// `None` behind the last row of the last table.
    pub(super) next: Option<Cursor>,
}

/// The tree, with the indexes that its rows need.
pub(super) struct Mirror {
    replay: Replay,
    /// The keys of [`NODES`]. Their order is not that of the paths.
    keys: BTreeSet<Vec<u8>>,
    /// The number of children, by the path of each node that has some.
    children: BTreeMap<String, u32>,
    /// The usage of each subtree with a quota.
    usages: BTreeMap<String, Usage>,
}

type Rows<'a> = Box<dyn Iterator<Item = anyhow::Result<TableRow>> + 'a>;

impl Mirror {
    pub(super) fn new(mut replay: Replay) -> Mirror {
        replay.take_changes();
        let mut mirror = Mirror { replay, keys: BTreeSet::new(), children: BTreeMap::new(), usages: BTreeMap::new() };
        let paths = mirror.replay.tree().nodes.keys().map(|path| (path.clone(), 0));
        mirror.index(&paths.collect());
        mirror
    }

    pub(super) fn replay(&self) -> &Replay {
        &self.replay
    }

    pub(super) fn nodes(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn apply(&mut self, transaction: Transaction) {
        self.replay.apply(transaction);
    }

    /// An order that changes nothing, and finds a difference if the members have another number of nodes or sessions.
    pub(super) fn counts(&self) -> Batch {
        let mut batch = Batch::new(PROTOCOL);
        batch.count(NODES, self.keys.len() as u64);
        batch.count(SESSIONS, self.replay.tree().sessions.len() as u64);
        batch
    }

    /// The rows that changed since the last call, in at least one order.
    pub(super) fn changes(&mut self) -> anyhow::Result<Vec<Batch>> {
        let TreeChanges { nodes, sessions } = self.replay.take_changes();
        let subjects = self.index(&nodes);
        let mut orders = Batches { complete: Vec::new(), last: Batch::new(PROTOCOL) };
        for path in nodes.keys() {
            for table in NODE_TABLES {
                orders.put(table, &key_in(table, path), self.node_row(table, path)?);
            }
        }
        for subject in subjects {
            let row = self.usages.get(&subject).map(|usage| TableRow::quota(&subject, *usage));
            orders.put(QUOTAS, subject.as_bytes(), row);
        }
        for id in sessions {
            let timeout = self.timeout_milliseconds(id);
            orders.put(SESSIONS, &session_key(LeaseId(id)), timeout.map(|timeout| TableRow::session(id, timeout)));
            match timeout {
                Some(timeout) => orders.last.lease(LeaseId(id), timeout.into()),
                None => orders.last.remove_lease(LeaseId(id)),
            }
        }
        orders.complete.push(orders.last);
        Ok(orders.complete)
    }

    /// The rows from a cursor on, as many as make an order.
    pub(super) fn part(&self, cursor: &Cursor) -> anyhow::Result<Part> {
        let table = SPECS[cursor.table].id;
        let from = &cursor.from[..];

        let mut batch = Batch::new(PROTOCOL);
        let mut rows = 0;
        let mut to = None;
        for row in self.rows(table, from) {
            let row = row?;
            if batch.is_full_for(row.key.len() + row.value.len()) {
                to = Some(row.key);
                break;
            }
            if let Some(id) = session_of(&row.key)
                && table == SESSIONS
            {
                batch.lease(id, self.timeout_milliseconds(id.0).unwrap_or_default().into());
            }
            batch.row(table, &row.key, &row.value, row.numbers);
            rows += 1;
        }

        batch.only(table, from, to.as_deref());
        if table == SESSIONS {
            batch.only_leases(session_of(from), to.as_deref().and_then(session_of));
        }

        let next = match to {
            Some(from) => Some(Cursor { table: cursor.table, from }),
            None => (cursor.table + 1 < SPECS.len()).then(|| Cursor { table: cursor.table + 1, from: Vec::new() }),
        };
        Ok(Part { batch, rows, next })
    }

    /// The rows of a table from this key on, in the order of their keys.
    fn rows<'a>(&'a self, table: TableId, from: &[u8]) -> Rows<'a> {
        let tree = self.replay.tree();
        let from_path = String::from_utf8_lossy(from).into_owned();
        match table {
            NODES => {
                let keys = self.keys.range::<[u8], _>((Included(from), Unbounded));
                let paths = keys.map(|key| path::from_node_key(key));
                Box::new(paths.filter_map(|path| self.node_row(NODES, in_tree(&path)).transpose()))
            }
            SESSIONS => {
                // Keys are ordered as unsigned numbers: negative IDs come last.
                let first = session_of(from).map_or(0, |id| id.0);
                let positive = (first >= 0).then(|| tree.sessions.range(first..)).into_iter().flatten();
                let negative = tree.sessions.range(if first < 0 { first } else { i64::MIN }..0);
                let row = |(id, _): (&i64, _)| Some(Ok(TableRow::session(*id, self.timeout_milliseconds(*id)?)));
                Box::new(positive.chain(negative).filter_map(row))
            }
            QUOTAS => {
                Box::new(self.usages.range(from_path..).map(|(subject, usage)| Ok(TableRow::quota(subject, *usage))))
            }
            _ => Box::new(
                tree.nodes.range(from_path..).filter_map(move |(path, _)| self.node_row(table, path).transpose()),
            ),
        }
    }

    /// A node, unless its session is gone: servers have such nodes by a fault, and delete them at their next start.
    fn node(&self, path: &str) -> Option<(&Znode, Lifetime)> {
        let tree = self.replay.tree();
        let node = tree.nodes.get(path)?;
        match tree.lifetime(node) {
            Lifetime::Session(session) if !tree.sessions.contains_key(&session) => None,
            lifetime => Some((node, lifetime)),
        }
    }

    fn node_row(&self, table: TableId, path: &str) -> anyhow::Result<Option<TableRow>> {
        let Some((node, lifetime)) = self.node(path) else { return Ok(None) };
        let children = self.children.get(path).copied().unwrap_or_default();
        let row = SourceNode::new(path, node, lifetime, children).row(table);
        row.map_err(|reason| anyhow!("cannot import node {}: {reason}", path::canonical(path)))
    }

    fn timeout_milliseconds(&self, session: i64) -> Option<u32> {
        self.replay.tree().sessions.get(&session).map(|timeout| u32::try_from(*timeout).unwrap_or_default())
    }

    /// The usage of one node.
    fn usage(&self, path: &str) -> Usage {
        self.node(path).map_or(Usage::default(), |(node, _)| usage_of(node.data.as_ref().map_or(0, Vec::len)))
    }

    /// Brings the indexes up to date with these changed nodes. Returns the subtrees whose usage or quota changed.
    fn index(&mut self, changed: &BTreeMap<String, usize>) -> BTreeSet<String> {
        let mut subjects = BTreeSet::new();
        for (path, bytes_before) in changed {
            let key = key_in(NODES, path);
            let now = self.usage(path);
            let was_there = if now.count > 0 { !self.keys.insert(key) } else { self.keys.remove(&key) };
            let before = if was_there { usage_of(*bytes_before) } else { Usage::default() };
            let more = Usage { count: now.count - before.count, bytes: now.bytes - before.bytes };

            if let Some((parent, _)) = path::split(path)
                && more.count != 0
            {
                let count = self.children.entry(parent.to_owned()).or_default();
                *count = if more.count > 0 { *count + 1 } else { *count - 1 };
                if *count == 0 {
                    self.children.remove(parent);
                }
            }

            for subject in std::iter::once(path.as_str()).chain(path::ancestors(path)) {
                if let Some(usage) = self.usages.get_mut(subject) {
                    *usage = usage.plus(more);
                    subjects.insert(subject.to_owned());
                }
            }
        }

        for (path, subject) in changed.keys().filter_map(|path| Some((path, quota::limited_at(path)?))) {
            match self.node(path).map(|_| self.count_usage(subject)) {
                Some(usage) => self.usages.insert(subject.to_owned(), usage),
                None => self.usages.remove(subject),
            };
            subjects.insert(subject.to_owned());
        }
        subjects
    }

    fn count_usage(&self, subject: &str) -> Usage {
        let prefix = format!("{subject}/");
        let below = self.replay.tree().nodes.range(prefix.clone()..).take_while(|(path, _)| path.starts_with(&prefix));
        below.fold(self.usage(subject), |usage, (path, _)| usage.plus(self.usage(path)))
    }
}

fn usage_of(bytes: usize) -> Usage {
    Usage { count: 1, bytes: i64::try_from(bytes).unwrap_or(i64::MAX) }
}

/// The path of the root is empty in the tree.
fn in_tree(path: &str) -> &str {
    if path == path::ROOT { "" } else { path }
}

fn session_of(key: &[u8]) -> Option<LeaseId> {
    Some(LeaseId(i64::from_be_bytes(key.try_into().ok()?)))
}

/// Changes in as many orders as their size needs.
struct Batches {
    complete: Vec<Batch>,
    last: Batch,
}

impl Batches {
    /// Puts the row with this key, or removes it.
    fn put(&mut self, table: TableId, key: &[u8], row: Option<TableRow>) {
        if self.last.is_full_for(key.len() + row.as_ref().map_or(0, |row| row.value.len())) {
            self.complete.push(std::mem::replace(&mut self.last, Batch::new(PROTOCOL)));
        }
        match row {
            Some(row) => self.last.row(table, key, &row.value, row.numbers),
            None => self.last.remove(table, key),
        }
    }
}
