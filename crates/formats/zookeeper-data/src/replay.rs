//! Replays transactions on a tree, and compares it with the digests that the server wrote.

use crate::digest::{self, Digest};
use crate::error::DataError;
use crate::folder::{Origin, ServerData, Verification};
use crate::nodes::{ServerNode, ServerNodes};
use crate::transaction::Transaction;
use crate::tree::{DataTree, TreeChanges};

/// The lower half of a zxid counts the transactions of one leader, from 1 on.
pub(crate) const COUNTER: u64 = 0xffff_ffff;

/// Where a replay stands, and what of it is proven.
#[derive(Debug)]
pub struct Replay {
    tree: DataTree,
    zxid: u64,
    time: i64,
    replayed: u64,
    /// The last comparison of digests, and the first transaction since which they differ.
    verification: Verification,
    differs_since: Option<u64>,
}

impl Replay {
    /// Begins with a tree that may hold parts of later transactions.
    #[must_use]
    pub fn begin(mut tree: DataTree, zxid: u64) -> Replay {
        tree.add_built_in();
        Replay { tree, zxid, time: 0, replayed: 0, verification: Verification::Missing, differs_since: None }
    }

    /// Begins with the nodes of a data folder.
    ///
    /// # Errors
    /// They are not those that the server had.
    pub fn of_nodes(nodes: &ServerNodes) -> Result<Replay, DataError> {
        let mut tree = DataTree::with_sessions(nodes.sessions.clone());
        let read = nodes.each_node(&mut |ServerNode { path, mut node, .. }| {
            node.access = tree.share(node.access.to_vec());
            tree.insert(path, node);
            Ok(())
        })?;
        Ok(Replay { verification: read.verification, ..Replay::begin(tree, nodes.zxid) })
    }

    /// Nodes and sessions.
    #[must_use]
    pub fn tree(&self) -> &DataTree {
        &self.tree
    }

    /// The last transaction.
    #[must_use]
    pub fn zxid(&self) -> u64 {
        self.zxid
    }

    /// Its time, in milliseconds since 1970; 0 if none was applied.
    #[must_use]
    pub fn time(&self) -> i64 {
        self.time
    }

    /// The changes since the last call. The first call finds none.
    pub fn take_changes(&mut self) -> TreeChanges {
        self.tree.take_changes()
    }

    /// The last comparison with the digest of the server.
    ///
    /// # Errors
    /// The digests differ.
    pub fn verification(&self) -> Result<Verification, DataError> {
        self.differs_since.map_or(Ok(self.verification), |zxid| Err(DataError::Digest(zxid)))
    }

    /// Applies a transaction, unless the tree is behind it already.
    pub fn apply(&mut self, transaction: Transaction) {
        let zxid = transaction.zxid;
        let digest = transaction.digest;
        if zxid <= self.zxid {
            return;
        }
        self.time = transaction.time;
        self.tree.apply(transaction);
        self.zxid = zxid;
        self.replayed += 1;
        self.compare(digest);
    }

    /// A tree that holds parts of later transactions differs until the replay has passed them. So only the last comparison counts.
    fn compare(&mut self, digest: Option<Digest>) {
        let Some(digest) = digest.filter(|digest| digest.version == digest::VERSION) else { return };
        if digest.sum == self.tree.digest() {
            self.verification = Verification::Digest(self.zxid);
            self.differs_since = None;
        } else {
            self.differs_since.get_or_insert(self.zxid);
        }
    }

    /// What the replay led to, if nothing contradicts it.
    pub(crate) fn finish(self, origin: Origin, skipped: Vec<DataError>) -> Result<ServerData, DataError> {
        let verification = self.verification()?;
        let Replay { mut tree, zxid, time, replayed, .. } = self;
        let ended = tree.finish(zxid)?;
        Ok(ServerData { tree, zxid, time, origin, skipped, replayed, ended, verification })
    }
}
