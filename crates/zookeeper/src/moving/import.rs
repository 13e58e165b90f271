//! `conclave import zookeeper`: the data of a ZooKeeper server as rows. Every number that clients see stays: zxids, versions, sequence
//! numbers, and the sessions with their ephemeral nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use server::{Import, ImportError, ImportedRows};
use state::{Lease, LeaseId, RowNumbers, TableId};
use zkdata::{
    AccessEntry, DataError, Lifetime, NodesRead, Origin, Proof, ServerNode, ServerNodes, Znode, ZnodeNumbers,
};

use super::password;
use crate::path;
use crate::prepare::PROTOCOL;
use crate::quota::{self, Usage};
use crate::tables::{
    ACCESS, AccessList, CHILDREN, Children, Kind, NODES, NodeValue, PASSING, QUOTAS, SESSIONS, Session, session_key,
};
use crate::wire::{Access, Identity, permission};

/// Refused nodes that the error names.
const NAMED_MAX: usize = 10;

/// Convert the data of ZooKeeper servers to a backup
#[derive(clap::Parser)]
#[command(name = "zookeeper")]
pub(crate) struct ImportArguments {
    /// Data folder of a stopped server (`dataDir` in zoo.cfg). Of several servers, take the one with the newest zxid
    #[arg(required_unless_present = "quorum")]
    source: Option<PathBuf>,
    /// Folder of the transaction logs (`dataLogDir`), if it is another one
    #[arg(long, value_name = "DIR", requires = "source")]
    log_dir: Option<PathBuf>,
    /// Copy from running servers instead: for each one, the first port of its server.N line in zoo.cfg
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', conflicts_with = "source")]
    quorum: Vec<String>,
}

/// Reads the data into rows, and returns them with a report.
pub(crate) fn import(arguments: &ImportArguments, import: Import) -> Result<(ImportedRows, String), String> {
    let scratch = import.scratch();
    let read = match &arguments.source {
        Some(folder) => zkdata::read_folder(folder, arguments.log_dir.as_deref(), scratch),
        None => zkdata::copy_from_leader(&arguments.quorum).and_then(|copied| copied.into_nodes(scratch)),
    };
    rows_of(&read.map_err(|error| error.to_string())?, import)
}

fn describe(data: &ServerNodes, read: &NodesRead) -> String {
    let mut report: String = data.skipped.iter().map(|skipped| format!("skipped: {skipped}\n")).collect();
    let (nodes, sessions, zxid) = (read.nodes, data.sessions.len(), data.zxid);
    let from = match &data.origin {
        Origin::Snapshot(snapshot) => format!("{} and {} later transactions", snapshot.display(), data.replayed),
        Origin::Logs => format!("{} transactions", data.replayed),
        Origin::Leader(address) => format!("the leader at {address}"),
    };
    let proof = match read.proof {
        Proof::Digest(_) => "the digest of the server matches",
        Proof::Missing => "there was no digest to compare",
    };
    report += &format!("{nodes} nodes and {sessions} sessions up to zxid {zxid:#x}, from {from}; {proof}\n");
    if read.ended > 0 {
        report += &format!("left out: {} ephemeral nodes of sessions that had ended\n", read.ended);
    }
    report
}

/// The rows of a server's nodes, with a report.
pub(super) fn rows_of(data: &ServerNodes, import: Import) -> Result<(ImportedRows, String), String> {
    // Clients refuse a server below the newest zxid that they saw. No row is from before the first revision.
    let revision = data.zxid.max(data.epoch_zxid).max(1);
    let usages = data.quotas.iter().filter_map(|path| quota::limited_at(path));
    let mut rows = Rows {
        import,
        revision,
        time: data.time,
        usages: usages.map(|subject| (subject.to_owned(), Usage::default())).collect(),
        limited: BTreeSet::new(),
        refused: Vec::new(),
        refusals: 0,
    };
    for (id, timeout) in &data.sessions {
        rows.put_session(*id, *timeout).map_err(|reason| format!("cannot import session {id:#x}: {reason}"))?;
    }
    let read = data.each_node(&mut |node| rows.take(node)).map_err(|error| error.to_string())?;
    if rows.refusals > 0 {
        return Err(format!("cannot import {} nodes:\n{}", rows.refusals, rows.refused.join("\n")));
    }
    let time = u64::try_from(rows.time).unwrap_or_default();
    let finished = rows.put_quotas().and_then(|()| rows.import.finish(revision, time));
    Ok((finished.map_err(|error| error.to_string())?, describe(data, &read)))
}

/// The list of servers is not that of the new ensemble, so it begins empty.
fn empty_configuration() -> Znode {
    let readable = Access::world(permission::READ);
    let Access { permissions, identity: Identity { scheme, id } } = readable;
    let numbers = ZnodeNumbers { access_version: -1, ..ZnodeNumbers::default() };
    Znode { data: Some(Vec::new()), access: [AccessEntry { permissions, scheme, id }].into(), numbers }
}

/// The rows in the making.
struct Rows {
    import: Import,
    revision: u64,
    /// The time of the newest change, in milliseconds since 1970.
    time: i64,
    /// What subtrees use that may have a quota.
    usages: BTreeMap<String, Usage>,
    /// The subtrees that have one.
    limited: BTreeSet<String>,
    /// The first nodes that cannot be rows, with the reasons.
    refused: Vec<String>,
    refusals: usize,
}

impl Rows {
    fn take(&mut self, node: ServerNode) -> Result<(), DataError> {
        let ServerNode { path, mut node, lifetime, children, subtree_nodes, subtree_bytes } = node;
        if path == path::CONFIG {
            node = empty_configuration();
        }
        self.time = self.time.max(node.numbers.modified_time);
        if let Some(subject) = quota::limited_at(&path) {
            self.limited.insert(subject.to_owned());
        }
        if let Some(usage) = self.usages.get_mut(&path) {
            let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
            *usage = Usage { count: number(subtree_nodes), bytes: number(subtree_bytes) };
        }
        let put =
            self.put_node(&path, &node, lifetime).and_then(|()| self.put_children(&path, &node.numbers, children));
        match put {
            Ok(()) => {}
            Err(ImportError::Scratch(problem)) => return Err(DataError::Scratch(problem)),
            Err(reason) => {
                self.refusals += 1;
                if self.refused.len() < NAMED_MAX {
                    self.refused.push(format!("{}: {reason}", path::canonical(&path)));
                }
            }
        }
        Ok(())
    }

    fn put(
        &mut self,
        table: TableId,
        key: &[u8],
        value: &[u8],
        modified: u64,
        version: u64,
    ) -> Result<(), ImportError> {
        let numbers = RowNumbers { created: modified, modified, version, lease: LeaseId::NONE };
        self.import.put(table, key, &[value], numbers)
    }

    fn put_session(&mut self, id: i64, timeout: i32) -> Result<(), ImportError> {
        let timeout_milliseconds = u32::try_from(timeout).unwrap_or_default();
        let span = u64::from(timeout_milliseconds);
        let lease = Lease { ttl_milliseconds: span, remaining_milliseconds: span, owner: PROTOCOL.0 };
        self.import.grant(LeaseId(id), lease)?;
        let session = Session { timeout_milliseconds, password: password::of_session(id) };
        self.put(SESSIONS, &session_key(LeaseId(id)), &session.encode(), self.revision, 1)
    }

    /// The rows of a node, but for its counters.
    fn put_node(&mut self, path: &str, node: &Znode, lifetime: Lifetime) -> Result<(), ImportError> {
        path::validate(path::canonical(path)).map_err(|problem| ImportError::Refused(problem.to_owned()))?;
        let numbers = &node.numbers;
        let (kind, lease) = match lifetime {
            Lifetime::Persistent => (Kind::Plain, LeaseId::NONE),
            Lifetime::Session(session) => (Kind::Plain, LeaseId(session)),
            Lifetime::Container => (Kind::Container, LeaseId::NONE),
            Lifetime::Ttl(milliseconds) => (Kind::Ttl(milliseconds), LeaseId::NONE),
        };
        let value = NodeValue {
            created_time: time(numbers.created_time)?,
            modified_time: time(numbers.modified_time)?,
            kind,
            data: node.data.as_deref(),
        };
        let key = path::node_key(path).expect("a valid path has a slash, and the root has a key");
        let row = RowNumbers {
            created: numbers.created_zxid.max(1),
            modified: numbers.modified_zxid.max(1),
            // Changes are counted from 0, and rows from 1. A built-in node that changed has a version above 1.
            version: u64::from(numbers.version.cast_unsigned()) + 1,
            lease,
        };
        self.import.put(NODES, &key, &[&value.head(), node.data.as_deref().unwrap_or_default()], row)?;
        let path = path::canonical(path).as_bytes();
        if kind != Kind::Plain {
            self.put(PASSING, path, &[], row.created, 1)?;
        }
        let access = AccessList { version: numbers.access_version, list: list_of(&node.access) };
        if access != AccessList::open() {
            self.put(ACCESS, path, &access.encode(), row.created, 1)?;
        }
        Ok(())
    }

    /// The counters of a node's children.
    fn put_children(&mut self, path: &str, numbers: &ZnodeNumbers, count: u32) -> Result<(), ImportError> {
        let children = Children { creations: numbers.children_created.cast_unsigned(), count };
        if children == Children::default() && numbers.children_zxid == numbers.created_zxid {
            return Ok(());
        }
        // The version of a built-in node's counters tells whether a client ever changed its children.
        let version = if path::is_built_in(path) && numbers.children_zxid > 0 { 2 } else { 1 };
        let key = path::canonical(path).as_bytes();
        self.put(CHILDREN, key, &children.encode(), numbers.children_zxid.max(1), version)
    }

    /// What subtrees with a quota use.
    fn put_quotas(&mut self) -> Result<(), ImportError> {
        for subject in std::mem::take(&mut self.limited) {
            let usage = self.usages.get(&subject).copied().unwrap_or_default();
            self.put(QUOTAS, subject.as_bytes(), &usage.encode(), self.revision, 1)?;
        }
        Ok(())
    }
}

/// A time that fits into a row.
fn time(milliseconds: i64) -> Result<u64, ImportError> {
    let time = u64::try_from(milliseconds).ok().filter(|time| time >> 48 == 0);
    let problem = || format!("its time, {milliseconds} ms since 1970, is out of range");
    time.ok_or_else(|| ImportError::Refused(problem()))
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
