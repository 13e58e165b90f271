//! The nodes of a server, as its snapshot and its transactions leave them. Their changes are sorted by path, so one node is in memory at a
//! time. Children come before their parents: what the parent has to know of them is known when it comes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use external_sort::Sorted;

use crate::change::{ChangingNode, NodeChange};
use crate::digest::{self, Digest};
use crate::error::DataError;
use crate::folder::{Origin, Verification};
use crate::jute::JuteReader;
use crate::tree::{Lifetime, Znode, parent};

/// Transactions that are missing before those of a log.
#[derive(Clone, Debug)]
pub(crate) struct Gap {
    pub(crate) file: PathBuf,
    /// The last one before.
    pub(crate) before: u64,
    /// The first one behind.
    pub(crate) after: u64,
}

impl Gap {
    fn error(&self) -> DataError {
        DataError::Gap { file: self.file.clone(), before: self.before, after: self.after }
    }
}

/// All nodes and sessions of a server.
#[derive(Debug)]
pub struct ServerNodes {
    /// Timeouts in milliseconds, by session ID.
    pub sessions: BTreeMap<i64, i32>,
    /// The last transaction.
    pub zxid: u64,
    /// The zxid at which the last leader began. It is above the last transaction if this leader has logged none.
    pub epoch_zxid: u64,
    /// The time of the last transaction, in milliseconds since 1970; 0 if the logs hold none.
    pub time: i64,
    /// What the replay began with.
    pub origin: Origin,
    /// Newer snapshots that are damaged, most often because the server was killed while it wrote them. The logs replace them.
    pub skipped: Vec<DataError>,
    /// Transactions that were replayed.
    pub replayed: u64,
    /// Paths below `/zookeeper/quota`. Some may be deleted.
    pub quotas: BTreeSet<String>,
    pub(crate) changes: Sorted,
    /// The transactions that ended sessions.
    pub(crate) ended: BTreeSet<(i64, u64)>,
    /// The digest of the tree.
    pub(crate) digest: Option<Digest>,
    /// Transactions that are missing, unless the digest proves the contrary.
    pub(crate) gap: Option<Gap>,
    /// What is missing if a transaction changes a node that was never created. `None` with a snapshot: it may have later changes.
    pub(crate) beginning: Option<Gap>,
    /// What was proven before.
    pub(crate) verification: Verification,
    /// Nodes that were left out before.
    pub(crate) ended_nodes: usize,
}

/// A node with what its subtree adds up to.
#[derive(Debug)]
pub struct ServerNode {
    /// The path; that of the root is empty.
    pub path: String,
    /// Data, access list and numbers.
    pub node: Znode,
    /// What ends it.
    pub lifetime: Lifetime,
    /// The number of its children.
    pub children: u32,
    /// The number of nodes in its subtree, itself included.
    pub subtree_nodes: u64,
    /// Bytes of their data.
    pub subtree_bytes: u64,
}

/// What was found when all nodes had been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodesRead {
    /// The number of nodes.
    pub nodes: usize,
    /// Ephemeral nodes that were left out, since their sessions had ended.
    pub ended: usize,
    /// What proves the nodes.
    pub verification: Verification,
}

/// The key by which changes are sorted: that of a longer path is smaller.
pub(crate) fn key_of(path: &str) -> Vec<u8> {
    path.bytes().map(|byte| !byte).chain([u8::MAX]).collect()
}

fn path_of(key: &[u8]) -> String {
    let bytes: Vec<u8> = key.iter().take(key.len().saturating_sub(1)).map(|byte| !byte).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

impl ServerNodes {
    /// Passes on all nodes, children before their parents.
    ///
    /// # Errors
    /// That of `take`, or the nodes are not those that the server had. This may show only behind the last node.
    pub fn each_node(&self, take: &mut dyn FnMut(ServerNode) -> Result<(), DataError>) -> Result<NodesRead, DataError> {
        let mut reading = Reading { of: self, take, parents: BTreeMap::new(), misses: 0, sum: 0, nodes: 0, ended: 0 };
        let read = reading.read();
        // What is missing explains what contradicts itself.
        read.map_err(|problem| match (problem, &self.gap) {
            (DataError::Inconsistent { .. }, Some(gap)) => gap.error(),
            (problem, _) => problem,
        })?;
        let Reading { misses, sum, nodes, ended, .. } = reading;
        let verification = match (&self.digest, &self.gap, &self.beginning) {
            (Some(digest), ..) if digest.sum == sum => Verification::Digest(self.zxid),
            (_, Some(gap), _) => return Err(gap.error()),
            (_, _, Some(gap)) if misses > 0 => return Err(gap.error()),
            (Some(_), ..) => return Err(DataError::Digest(self.zxid)),
            _ => self.verification,
        };
        Ok(NodesRead { nodes, ended: ended + self.ended_nodes, verification })
    }
}

/// What a parent has to know of its children.
#[derive(Default)]
struct Children {
    count: u32,
    subtree_nodes: u64,
    subtree_bytes: u64,
    /// The last end of a session that took a child with it, without naming it.
    deleted_zxid: u64,
    /// Whether a child was left out because its session is gone.
    is_one_left_out: bool,
    /// One of them.
    example: String,
}

struct Reading<'a> {
    of: &'a ServerNodes,
    take: &'a mut dyn FnMut(ServerNode) -> Result<(), DataError>,
    /// Parents that are still to come. All are above the present node.
    parents: BTreeMap<String, Children>,
    /// Changes of nodes that were not there.
    misses: usize,
    /// The sum of the nodes' digests.
    sum: u64,
    nodes: usize,
    ended: usize,
}

impl Reading<'_> {
    fn read(&mut self) -> Result<(), DataError> {
        let mut records = self.of.changes.records().map_err(DataError::Scratch)?;
        let mut key = Vec::new();
        let mut node = None;
        while let Some((next, record)) = records.next().map_err(DataError::Scratch)? {
            if next != key {
                self.finish(&key, node.take())?;
                key.clear();
                key.extend_from_slice(next);
            }
            self.change(&key, &mut node, record)?;
        }
        self.finish(&key, node)
    }

    fn change(&mut self, key: &[u8], node: &mut Option<ChangingNode>, record: &[u8]) -> Result<(), DataError> {
        let mut input = JuteReader::new(record);
        let mut read = || io::Result::Ok((input.long()?.cast_unsigned(), input.long()?, NodeChange::read(&mut input)?));
        let (zxid, time, change) = read().map_err(DataError::Scratch)?;
        if matches!(change, NodeChange::Found(_)) && node.is_some() {
            return Err(DataError::Inconsistent { path: path_of(key), problem: "the snapshot has it twice" });
        }
        self.end_with_session(key, node, zxid);
        if !change.apply(node, zxid, time) {
            self.misses += 1;
        }
        Ok(())
    }

    /// Deletes a node whose session ended before this transaction. Before ZooKeeper 3.6, the end of a session does not name its nodes.
    fn end_with_session(&mut self, key: &[u8], node: &mut Option<ChangingNode>, before: u64) {
        let Some(numbers) = node.as_ref().map(|node| &node.numbers).filter(|numbers| numbers.owner != 0) else {
            return;
        };
        // Servers log the end of a session again if it is closed twice. The node may be newer than the first one.
        let since = (numbers.owner, numbers.created_zxid.saturating_add(1));
        let ended = self.of.ended.range(since..=(numbers.owner, u64::MAX)).next();
        if let Some((_, ended)) = ended.filter(|(_, ended)| *ended < before) {
            *node = None;
            let above = self.parents.entry(parent(&path_of(key)).to_owned()).or_default();
            above.deleted_zxid = above.deleted_zxid.max(*ended);
        }
    }

    /// Ends the changes of a node, and passes it on if it is there.
    fn finish(&mut self, key: &[u8], mut node: Option<ChangingNode>) -> Result<(), DataError> {
        if key.is_empty() {
            return Ok(());
        }
        self.end_with_session(key, &mut node, u64::MAX);

        let path = path_of(key);
        let children = self.parents.remove(&path).unwrap_or_default();
        let orphan = |children: Children| {
            let is_orphan = children.count > 0;
            is_orphan.then_some(DataError::Inconsistent { path: children.example, problem: "its parent is missing" })
        };
        // What is greater came before this node.
        while let Some(passed) = self.parents.last_entry().filter(|above| *above.key() > path) {
            orphan(passed.remove()).map_or(Ok(()), Err)?;
        }

        let Some(mut node) = node else { return orphan(children).map_or(Ok(()), Err) };
        node.lose_child(children.deleted_zxid);
        let ChangingNode { data, access, mut numbers } = node;
        let Some(access) = access else {
            return Err(DataError::Inconsistent { path, problem: "its access list is missing" });
        };
        self.sum = self.sum.wrapping_add(digest::of_parts(&path, data.as_deref(), &numbers));

        let above = self.parents.entry(parent(&path).to_owned()).or_default();
        let lifetime = Lifetime::of(numbers.owner, &self.of.sessions);
        if matches!(lifetime, Lifetime::Session(session) if !self.of.sessions.contains_key(&session)) {
            // A starting server ends it as well.
            above.is_one_left_out = true;
            self.ended += 1;
            return Ok(());
        }

        if children.is_one_left_out {
            numbers.children_zxid = numbers.children_zxid.max(self.of.zxid);
        }
        let subtree_nodes = children.subtree_nodes + 1;
        let subtree_bytes = children.subtree_bytes + data.as_ref().map_or(0, |data| data.len() as u64);
        if !path.is_empty() {
            above.count += 1;
            above.subtree_nodes += subtree_nodes;
            above.subtree_bytes += subtree_bytes;
            above.example.clone_from(&path);
        }

        self.nodes += 1;
        let node = Znode { data, access, numbers };
        (self.take)(ServerNode { path, node, lifetime, children: children.count, subtree_nodes, subtree_bytes })
    }
}
