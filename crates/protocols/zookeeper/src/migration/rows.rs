//! Nodes and sessions of a ZooKeeper server as rows. Every number that clients see stays: zxids, versions and sequence numbers.

use std::borrow::Cow;

use state::{LeaseId, RowNumbers, TableId};
use zookeeper_data::{AccessEntry, Lifetime, Znode, ZnodeNumbers};

use super::password;
use crate::tables::quota::Usage;
use crate::tables::{
    ACCESS, AccessList, CHILDREN, Children, EXPIRING, Kind, NODES, NodeValue, QUOTAS, SESSIONS, Session, path,
    session_key,
};
use crate::wire::{Access, Identity, permission};

/// The tables in which a node may have a row.
pub(super) const NODE_TABLES: [TableId; 4] = [NODES, CHILDREN, ACCESS, EXPIRING];

/// The revision of rows whose revision no client sees.
const UNSEEN: u64 = 1;

/// A row with its place.
#[derive(Debug)]
pub(super) struct TableRow {
    pub(super) table: TableId,
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    pub(super) numbers: RowNumbers,
}

impl TableRow {
    fn new(table: TableId, key: Vec<u8>, value: &[u8], modified: u64, version: u64) -> TableRow {
        let numbers = RowNumbers { created: modified, modified, version, lease: LeaseId::NONE };
        TableRow { table, key, value: value.to_vec(), numbers }
    }

    /// The row of a session.
    pub(super) fn session(id: i64, timeout_milliseconds: u32) -> TableRow {
        let session = Session { timeout_milliseconds, password: password::of_session(id) };
        TableRow::new(SESSIONS, session_key(LeaseId(id)).to_vec(), &session.encode(), UNSEEN, 1)
    }

    /// The row of a subtree with a quota.
    pub(super) fn quota(subject: &str, usage: Usage) -> TableRow {
        TableRow::new(QUOTAS, subject.as_bytes().to_vec(), &usage.encode(), UNSEEN, 1)
    }
}

/// The key of a node in one of [`NODE_TABLES`].
pub(super) fn key_in(table: TableId, path: &str) -> Vec<u8> {
    let of_node = if table == NODES { path::node_key(path) } else { None };
    of_node.unwrap_or_else(|| path::canonical(path).as_bytes().to_vec())
}

/// A node of the server, with all that its rows depend on.
pub(super) struct SourceNode<'a> {
    path: &'a str,
    node: Cow<'a, Znode>,
    kind: Kind,
    lease: LeaseId,
    children: u32,
}

impl<'a> SourceNode<'a> {
    /// The path of the root is empty.
    pub(super) fn new(path: &'a str, node: &'a Znode, lifetime: Lifetime, children: u32) -> SourceNode<'a> {
        let node = if path == path::CONFIG { Cow::Owned(empty_configuration()) } else { Cow::Borrowed(node) };
        let (kind, lease) = match lifetime {
            Lifetime::Persistent => (Kind::Plain, LeaseId::NONE),
            Lifetime::Session(session) => (Kind::Plain, LeaseId(session)),
            Lifetime::Container => (Kind::Container, LeaseId::NONE),
            Lifetime::Ttl(milliseconds) => (Kind::Ttl(milliseconds), LeaseId::NONE),
        };
        SourceNode { path, node, kind, lease, children }
    }

    /// Its row in one of [`NODE_TABLES`], if it has one there.
    ///
    /// # Errors
    /// The reason why the node cannot be imported.
    pub(super) fn row(&self, table: TableId) -> Result<Option<TableRow>, String> {
        let created = self.node.numbers.created_zxid.max(1);
        let row = |value: &[u8]| TableRow::new(table, key_in(table, self.path), value, created, 1);
        Ok(match table {
            NODES => Some(self.data_row()?),
            CHILDREN => self.children_row(),
            ACCESS => {
                let version = self.node.numbers.access_version;
                let list = list_of(&self.node.access);
                let access = AccessList { version, list };
                (access != AccessList::open()).then(|| row(&access.encode()))
            }
            _ => (self.kind != Kind::Plain).then(|| row(&[])),
        })
    }

    fn data_row(&self) -> Result<TableRow, String> {
        path::validate(path::canonical(self.path))?;
        let numbers = &self.node.numbers;
        let data = self.node.data.as_deref();
        let created_time = time(numbers.created_time)?;
        let modified_time = time(numbers.modified_time)?;
        let head = NodeValue { created_time, modified_time, kind: self.kind, data }.head();
        let numbers = RowNumbers {
            created: numbers.created_zxid.max(1),
            modified: numbers.modified_zxid.max(1),
            // Changes are counted from 0, and rows from 1. A built-in node that changed has a version above 1.
            version: u64::from(numbers.version.cast_unsigned()) + 1,
            lease: self.lease,
        };
        let value = [&head, data.unwrap_or_default()].concat();
        Ok(TableRow { table: NODES, key: key_in(NODES, self.path), value, numbers })
    }

    fn children_row(&self) -> Option<TableRow> {
        let numbers = &self.node.numbers;
        let children = Children { creations: numbers.children_created.cast_unsigned(), count: self.children };
        if children == Children::default() && numbers.children_zxid == numbers.created_zxid {
            return None;
        }
        // The version of a built-in node's counters tells whether a client ever changed its children.
        let version = if path::is_built_in(self.path) && numbers.children_zxid > 0 { 2 } else { 1 };
        let key = key_in(CHILDREN, self.path);
        Some(TableRow::new(CHILDREN, key, &children.encode(), numbers.children_zxid.max(1), version))
    }
}

/// The list of servers is not that of the new ensemble, so it begins empty.
fn empty_configuration() -> Znode {
    let readable = Access::world(permission::READ);
    let Access { permissions, identity: Identity { scheme, id } } = readable;
    let numbers = ZnodeNumbers { access_version: -1, ..ZnodeNumbers::default() };
    Znode { data: Some(Vec::new()), access: [AccessEntry { permissions, scheme, id }].into(), numbers }
}

/// A time that fits into a row.
fn time(milliseconds: i64) -> Result<u64, String> {
    let time = u64::try_from(milliseconds).ok().filter(|time| time >> 48 == 0);
    time.ok_or_else(|| format!("its time, {milliseconds} ms since 1970, is out of range"))
}

/// An empty list refuses nobody.
fn list_of(access: &[AccessEntry]) -> Vec<Access> {
    if access.is_empty() {
        return AccessList::open().list;
    }
    let access = access.iter();
    access
        .map(|entry| Access { permissions: entry.permissions, identity: Identity::new(&entry.scheme, &entry.id) })
        .collect()
}
