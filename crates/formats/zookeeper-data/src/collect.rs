//! Collects what a snapshot and transactions say of each node, in temporary files. In memory are sessions, and the paths of quotas.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use external_sort::{Scratch, Sorter};

use crate::change::{ChangingNode, NodeChange, divide};
use crate::digest::{self, Digest};
use crate::error::DataError;
use crate::folder::{Origin, ServerData, Verification};
use crate::nodes::{Gap, ServerNodes, key_of};
use crate::replay::COUNTER;
use crate::transaction::{Change, Transaction};
use crate::tree::{BUILT_IN, QUOTAS};

/// What is known so far.
pub(crate) struct Collector {
    changes: Sorter,
    /// Memory for the next record.
    record: Vec<u8>,
    /// Timeouts in milliseconds, by session ID.
    pub(crate) sessions: BTreeMap<i64, i32>,
    /// The transactions that ended sessions.
    ended: BTreeSet<(i64, u64)>,
    quotas: BTreeSet<String>,
    /// The newest transaction that a node of the snapshot names.
    pub(crate) newest: u64,
    /// The last transaction.
    pub(crate) zxid: u64,
    time: i64,
    replayed: u64,
    /// The digest of the tree after a transaction, as the snapshot has it.
    written: Option<(u64, Digest)>,
    /// The digest of the tree after the last transaction, if the server wrote one.
    digest: Option<Digest>,
    gap: Option<Gap>,
}

impl Collector {
    /// Begins without nodes.
    pub(crate) fn new(scratch: &Scratch) -> io::Result<Collector> {
        Ok(Collector {
            changes: Sorter::new(scratch)?,
            record: Vec::new(),
            sessions: BTreeMap::new(),
            ended: BTreeSet::new(),
            quotas: BTreeSet::new(),
            newest: 0,
            zxid: 0,
            time: 0,
            replayed: 0,
            written: None,
            digest: None,
            gap: None,
        })
    }

    /// The nodes of a tree in memory.
    pub(crate) fn of_tree(data: ServerData, scratch: &Scratch) -> io::Result<ServerNodes> {
        let mut collector = Collector::new(scratch)?;
        collector.sessions = data.tree.sessions;
        collector.zxid = data.zxid;
        collector.time = data.time;
        collector.replayed = data.replayed;
        for (path, node) in data.tree.nodes {
            let node = ChangingNode { data: node.data, access: Some(node.access), numbers: node.numbers };
            collector.found(&path, node)?;
        }
        let nodes = collector.finish(data.origin, data.skipped, None)?;
        Ok(ServerNodes { verification: data.verification, ended_nodes: data.ended, ..nodes })
    }

    /// Begins with the nodes of a server that never wrote a snapshot.
    pub(crate) fn built_in(&mut self) -> io::Result<()> {
        BUILT_IN.iter().try_for_each(|path| self.push(path, &NodeChange::BuiltIn, self.zxid, 0))
    }

    /// Takes a node of the snapshot.
    pub(crate) fn found(&mut self, path: &str, node: ChangingNode) -> io::Result<()> {
        let numbers = &node.numbers;
        let newest = numbers.created_zxid.max(numbers.modified_zxid).max(numbers.children_zxid);
        self.newest = self.newest.max(newest);
        self.push(path, &NodeChange::Found(node), 0, 0)
    }

    /// Ends the snapshot, which begins with this transaction and may hold parts of later ones.
    pub(crate) fn begin_replay(&mut self, zxid: u64, written: Option<(u64, Digest)>) {
        self.zxid = zxid;
        self.written = written;
        self.digest = self.written_now();
    }

    /// Takes a transaction, unless the snapshot is behind it already.
    pub(crate) fn apply(&mut self, transaction: Transaction) -> io::Result<()> {
        let Transaction { session, zxid, time, change, digest } = transaction;
        if zxid <= self.zxid {
            return Ok(());
        }
        self.zxid = zxid;
        self.time = time;
        self.replayed += 1;
        let changes_nodes = !matches!(change, Change::Nothing | Change::OpenSession { .. });
        match change {
            Change::OpenSession { timeout_milliseconds } => {
                self.sessions.insert(session, timeout_milliseconds);
            }
            Change::CloseSession { .. } => {
                self.sessions.remove(&session);
                self.ended.insert((session, zxid));
            }
            _ => {}
        }
        divide(change, session, &mut |path, change| self.push(path, &change, zxid, time))?;
        let before = if changes_nodes { None } else { self.digest };
        self.digest = self.written_now().or(digest.filter(|digest| digest.version == digest::VERSION)).or(before);
        Ok(())
    }

    fn written_now(&self) -> Option<Digest> {
        let (_, digest) = self.written.filter(|(zxid, _)| *zxid == self.zxid)?;
        Some(digest).filter(|digest| digest.version == digest::VERSION)
    }

    /// Transactions are numbered without gaps. Only a later digest proves that none is missing.
    pub(crate) fn note_gap(&mut self, next: u64, log: &Path) {
        if next > self.zxid + 1 && next & COUNTER > 1 {
            self.digest = None;
            self.gap.get_or_insert(Gap { file: log.to_owned(), before: self.zxid, after: next });
        }
    }

    fn push(&mut self, path: &str, change: &NodeChange, zxid: u64, time: i64) -> io::Result<()> {
        if path.strip_prefix(QUOTAS).is_some_and(|rest| rest.starts_with('/')) && !self.quotas.contains(path) {
            self.quotas.insert(path.to_owned());
        }
        self.record.clear();
        self.record.extend(zxid.to_be_bytes());
        self.record.extend(time.to_be_bytes());
        change.write(&mut self.record)?;
        self.changes.push(&key_of(path), &[&self.record])
    }

    /// Ends with all nodes. Without a snapshot, `beginning` is what is missing if the first log is not the server's first one.
    pub(crate) fn finish(
        mut self,
        origin: Origin,
        skipped: Vec<DataError>,
        beginning: Option<Gap>,
    ) -> io::Result<ServerNodes> {
        self.built_in()?;
        let Collector { changes, sessions, ended, quotas, zxid, time, replayed, digest, gap, .. } = self;
        Ok(ServerNodes {
            sessions,
            zxid,
            epoch_zxid: 0,
            time,
            origin,
            skipped,
            replayed,
            quotas,
            changes: changes.finish()?,
            ended,
            digest,
            gap,
            beginning,
            verification: Verification::Missing,
            ended_nodes: 0,
        })
    }
}
