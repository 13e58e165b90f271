//! The tree of nodes, and what a transaction changes in it. A snapshot may hold parts of later transactions already, so each change has to
//! lead to the same tree when it is applied once more.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use crate::digest;
use crate::error::DataError;
use crate::jute::JuteReader;
use crate::transaction::{Change, NewLifetime, Transaction};

/// The nodes that every server has.
pub(crate) const BUILT_IN: [&str; 4] = ["", "/zookeeper", "/zookeeper/config", QUOTAS];
pub(crate) const QUOTAS: &str = "/zookeeper/quota";

/// The owner that marks a container.
const CONTAINER_OWNER: i64 = i64::MIN;
/// The upper three bytes of an owner that marks a time to live; the lower five are milliseconds.
const TTL_MARK: u64 = 0xff_0000;
/// The same in version 3.5.3.
const OLD_TTL_MARK: u64 = 0x80_0000;
const TTL_BITS: u32 = 40;

/// One line of an access list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessEntry {
    /// The bits of what the identity may do.
    pub permissions: i32,
    /// How the identity is proven, `digest` or `ip` for example.
    pub scheme: String,
    /// The identity.
    pub id: String,
}

impl AccessEntry {
    pub(crate) fn read_list<R: Read>(input: &mut JuteReader<R>) -> io::Result<Vec<AccessEntry>> {
        input.list(|input| Ok(AccessEntry { permissions: input.int()?, scheme: input.text()?, id: input.text()? }))
    }

    /// Everybody may do anything.
    pub(crate) fn open() -> AccessEntry {
        AccessEntry { permissions: 31, scheme: "world".to_owned(), id: "anyone".to_owned() }
    }
}

/// The numbers of a node, as the server keeps them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ZnodeNumbers {
    /// The transaction that created it.
    pub created_zxid: u64,
    /// The last change of its data.
    pub modified_zxid: u64,
    /// The last change of the list of its children.
    pub children_zxid: u64,
    /// Milliseconds since 1970.
    pub created_time: i64,
    /// Milliseconds since 1970.
    pub modified_time: i64,
    /// Changes of its data.
    pub version: i32,
    /// Children created since it is there: the next sequence number.
    pub children_created: i32,
    /// Changes of its access list.
    pub access_version: i32,
    /// The session that it lives with, or a mark: see [`DataTree::lifetime`].
    pub owner: i64,
}

impl ZnodeNumbers {
    /// Reads them in the order of a snapshot.
    pub(crate) fn read<R: Read>(input: &mut JuteReader<R>) -> io::Result<ZnodeNumbers> {
        Ok(ZnodeNumbers {
            created_zxid: input.long()?.cast_unsigned(),
            modified_zxid: input.long()?.cast_unsigned(),
            created_time: input.long()?,
            modified_time: input.long()?,
            version: input.int()?,
            children_created: input.int()?,
            access_version: input.int()?,
            owner: input.long()?,
            children_zxid: input.long()?.cast_unsigned(),
        })
    }

    /// The bytes of a snapshot.
    pub(crate) fn encode(&self) -> Vec<u8> {
        [
            &self.created_zxid.to_be_bytes()[..],
            &self.modified_zxid.to_be_bytes(),
            &self.created_time.to_be_bytes(),
            &self.modified_time.to_be_bytes(),
            &self.version.to_be_bytes(),
            &self.children_created.to_be_bytes(),
            &self.access_version.to_be_bytes(),
            &self.owner.to_be_bytes(),
            &self.children_zxid.to_be_bytes(),
        ]
        .concat()
    }
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Znode {
    /// Its data; `None` is not the same as empty.
    pub data: Option<Vec<u8>>,
    /// Its access list, shared with other nodes.
    pub access: Arc<[AccessEntry]>,
    /// Its numbers.
    pub numbers: ZnodeNumbers,
}

/// What ends a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Only a client.
    Persistent,
    /// The end of this session.
    Session(i64),
    /// The end of its last child.
    Container,
    /// So many milliseconds without a change or a child.
    Ttl(u64),
}

impl Lifetime {
    /// What a node's owner means. A negative one is a session only if there is one with this ID.
    pub(crate) fn of(owner: i64, sessions: &BTreeMap<i64, i32>) -> Lifetime {
        let milliseconds = owner.cast_unsigned() & ((1 << TTL_BITS) - 1);
        match owner.cast_unsigned() >> TTL_BITS {
            _ if owner == 0 => Lifetime::Persistent,
            _ if owner == CONTAINER_OWNER => Lifetime::Container,
            _ if sessions.contains_key(&owner) => Lifetime::Session(owner),
            TTL_MARK | OLD_TTL_MARK => Lifetime::Ttl(milliseconds),
            _ => Lifetime::Session(owner),
        }
    }

    /// The owner by which servers write it down.
    #[must_use]
    pub fn owner(self) -> i64 {
        match self {
            Lifetime::Persistent => 0,
            Lifetime::Session(session) => session,
            Lifetime::Container => CONTAINER_OWNER,
            Lifetime::Ttl(milliseconds) => (TTL_MARK << TTL_BITS | milliseconds).cast_signed(),
        }
    }
}

/// The nodes and sessions that transactions changed.
#[derive(Clone, Debug, Default)]
pub struct TreeChanges {
    /// By path: the bytes of data that the node had before, 0 if it was missing.
    pub nodes: BTreeMap<String, usize>,
    /// The IDs of sessions that began or ended.
    pub sessions: BTreeSet<i64>,
}

/// All nodes and sessions of a server.
#[derive(Clone, Debug, Default)]
pub struct DataTree {
    /// By path; that of the root is empty. Parents come before their children.
    pub nodes: BTreeMap<String, Znode>,
    /// Timeouts in milliseconds, by session ID.
    pub sessions: BTreeMap<i64, i32>,
    /// Paths of the nodes that have an owner.
    owned: BTreeMap<i64, BTreeSet<String>>,
    lists: BTreeSet<Arc<[AccessEntry]>>,
    /// Nodes of a snapshot whose lists are newer than the snapshot's table of lists.
    without_access: BTreeSet<String>,
    digest: u64,
    /// `None` until [`DataTree::take_changes`] is called.
    changes: Option<TreeChanges>,
}

impl DataTree {
    /// No node yet, and these sessions.
    pub(crate) fn with_sessions(sessions: BTreeMap<i64, i32>) -> DataTree {
        DataTree { sessions, ..DataTree::default() }
    }

    /// The tree of a server that never wrote a snapshot.
    #[cfg(test)]
    pub(crate) fn new() -> DataTree {
        let mut tree = DataTree::default();
        tree.add_built_in();
        tree
    }

    /// Adds the built-in nodes that are missing. ZooKeeper 3.4 has no node for its configuration.
    pub(crate) fn add_built_in(&mut self) {
        let access = self.share(vec![AccessEntry::open()]);
        for path in BUILT_IN {
            if !self.nodes.contains_key(path) {
                let data = Some(Vec::new());
                let access = access.clone();
                self.insert(path.to_owned(), Znode { data, access, numbers: ZnodeNumbers::default() });
            }
        }
    }

    /// The changes since the last call. The first call finds none.
    pub(crate) fn take_changes(&mut self) -> TreeChanges {
        self.changes.replace(TreeChanges::default()).unwrap_or_default()
    }

    /// Notes that a node is about to change.
    fn note_node(&mut self, path: &str) {
        if let Some(changes) = self.changes.as_mut().filter(|changes| !changes.nodes.contains_key(path)) {
            let data = self.nodes.get(path).and_then(|node| node.data.as_ref());
            changes.nodes.insert(path.to_owned(), data.map_or(0, Vec::len));
        }
    }

    fn note_session(&mut self, session: i64) {
        if let Some(changes) = &mut self.changes {
            changes.sessions.insert(session);
        }
    }

    /// What ends a node.
    #[must_use]
    pub fn lifetime(&self, node: &Znode) -> Lifetime {
        Lifetime::of(node.numbers.owner, &self.sessions)
    }

    /// The wrapping sum over all nodes: see [`digest`].
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// One copy of each access list is kept.
    pub(crate) fn share(&mut self, list: Vec<AccessEntry>) -> Arc<[AccessEntry]> {
        if let Some(shared) = self.lists.get(&list[..]) {
            return shared.clone();
        }
        let shared: Arc<[AccessEntry]> = list.into();
        self.lists.insert(shared.clone());
        shared
    }

    pub(crate) fn insert(&mut self, path: String, node: Znode) {
        self.note_node(&path);
        self.digest = self.digest.wrapping_add(digest::of_node(&path, &node));
        if node.numbers.owner != 0 && node.numbers.owner != CONTAINER_OWNER {
            self.owned.entry(node.numbers.owner).or_default().insert(path.clone());
        }
        self.nodes.insert(path, node);
    }

    /// Inserts a node of a snapshot whose access list only a later transaction tells.
    pub(crate) fn insert_without_access(&mut self, path: String, node: Znode) {
        self.without_access.insert(path.clone());
        self.insert(path, node);
    }

    fn remove(&mut self, path: &str) {
        self.note_node(path);
        let Some(node) = self.nodes.remove(path) else { return };
        self.without_access.remove(path);
        self.digest = self.digest.wrapping_sub(digest::of_node(path, &node));
        let owner = node.numbers.owner;
        if let Some(paths) = self.owned.get_mut(&owner) {
            paths.remove(path);
            if paths.is_empty() {
                self.owned.remove(&owner);
            }
        }
    }

    /// Changes a node, if it is there, and keeps the digest.
    fn change(&mut self, path: &str, change: impl FnOnce(&mut Znode)) -> bool {
        self.note_node(path);
        let Some(node) = self.nodes.get_mut(path) else { return false };
        let before = digest::of_node(path, node);
        change(node);
        self.digest = self.digest.wrapping_sub(before).wrapping_add(digest::of_node(path, node));
        true
    }

    /// Applies a transaction.
    pub(crate) fn apply(&mut self, transaction: Transaction) {
        let Transaction { session, zxid, time, change, digest: _ } = transaction;
        self.apply_change(change, session, zxid, time);
    }

    fn apply_change(&mut self, change: Change, session: i64, zxid: u64, time: i64) {
        match change {
            Change::Create { path, data, access, lifetime, parent_children_created } => {
                if !self.count_creation(&path, parent_children_created, zxid) {
                    return;
                }

                let access = self.share(access);
                if self.nodes.contains_key(&path) {
                    self.change(&path, |node| node.access = access);
                    self.without_access.remove(&path);
                    return;
                }

                let owner = match lifetime {
                    NewLifetime::Session => session,
                    NewLifetime::Other(lifetime) => lifetime.owner(),
                };
                let numbers = ZnodeNumbers {
                    created_zxid: zxid,
                    modified_zxid: zxid,
                    children_zxid: zxid,
                    created_time: time,
                    modified_time: time,
                    owner,
                    ..ZnodeNumbers::default()
                };
                self.insert(path, Znode { data, access, numbers });
            }
            Change::Delete { path } => self.delete(&path, zxid),
            Change::SetData { path, data, version } => {
                self.change(stored(&path), |node| {
                    node.data = data;
                    node.numbers.version = version;
                    node.numbers.modified_zxid = zxid;
                    node.numbers.modified_time = time;
                });
            }
            Change::SetAccess { path, access, version } => {
                let access = self.share(access);
                self.change(stored(&path), |node| {
                    node.access = access;
                    node.numbers.access_version = version;
                });
                self.without_access.remove(stored(&path));
            }
            Change::OpenSession { timeout_milliseconds } => {
                self.note_session(session);
                self.sessions.insert(session, timeout_milliseconds);
            }
            Change::CloseSession { paths } => {
                self.note_session(session);
                self.sessions.remove(&session);
                for path in paths {
                    self.delete(&path, zxid);
                }
                self.delete_owned(session, zxid);
            }
            Change::Several(changes) => {
                for change in changes {
                    self.apply_change(change, session, zxid, time);
                }
            }
            Change::Nothing => {}
        }
    }

    /// Counts a new child at its parent, unless the snapshot counted it already. `false` if there is no parent: a later transaction
    /// deletes it.
    fn count_creation(&mut self, path: &str, children_created: Option<i32>, zxid: u64) -> bool {
        let is_new = !self.nodes.contains_key(path);
        self.change(parent(path), |node| {
            let numbers = &mut node.numbers;
            let next = numbers.children_created.wrapping_add(1);
            let counted = children_created.unwrap_or(match is_new || zxid > numbers.children_zxid {
                true => next,
                false => numbers.children_created,
            });
            if counted > numbers.children_created {
                numbers.children_created = counted;
                numbers.children_zxid = zxid;
            }
        })
    }

    fn delete(&mut self, path: &str, zxid: u64) {
        self.change(parent(path), |node| node.numbers.children_zxid = node.numbers.children_zxid.max(zxid));
        self.remove(path);
    }

    fn delete_owned(&mut self, session: i64, zxid: u64) {
        for path in self.owned.remove(&session).unwrap_or_default() {
            self.delete(&path, zxid);
        }
    }

    /// Ends what a starting server ends: the nodes of sessions that are gone. Gives their number.
    ///
    /// # Errors
    /// A node has no parent, or no access list.
    pub(crate) fn finish(&mut self, zxid: u64) -> Result<usize, DataError> {
        let is_gone = |path: &String| {
            let lifetime = self.nodes.get(path).map(|node| self.lifetime(node));
            matches!(lifetime, Some(Lifetime::Session(session)) if !self.sessions.contains_key(&session))
        };
        let gone: Vec<String> = self.owned.values().flatten().filter(|path| is_gone(path)).cloned().collect();
        for path in &gone {
            self.delete(path, zxid);
        }
        self.require_whole().map(|()| gone.len())
    }

    /// Refuses a tree in which a node has no parent, or no access list.
    pub(crate) fn require_whole(&self) -> Result<(), DataError> {
        let orphan = self.nodes.keys().find(|path| !path.is_empty() && !self.nodes.contains_key(parent(path)));
        let (path, problem) = match (orphan, self.without_access.first()) {
            (Some(path), _) => (path, "its parent is missing"),
            (None, Some(path)) => (path, "its access list is missing"),
            (None, None) => return Ok(()),
        };
        Err(DataError::Inconsistent { path: path.clone(), problem })
    }
}

/// The path of the parent; empty for the root's children and the root.
pub(crate) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// The root has two names in requests, and one in the tree.
pub(crate) fn stored(path: &str) -> &str {
    if path == "/" { "" } else { path }
}
