//! `conclave import zookeeper`: the data of a ZooKeeper server as rows of a backup, with sessions and their ephemeral nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use frontend::{Import, ImportError, ImportedRows};
use state::{Lease, LeaseId};
use zookeeper_data::{DataError, NodesRead, Origin, ServerNode, ServerNodes, Verification};

use super::LOGINS;
use super::rows::{NODE_TABLES, SourceNode, TableRow};
use crate::prepare::PROTOCOL;
use crate::tables::path;
use crate::tables::quota::{self, Usage};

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
        Some(folder) => zookeeper_data::read_folder(folder, arguments.log_dir.as_deref(), scratch),
        None => zookeeper_data::copy_from_leader(&arguments.quorum, super::dial::connect)
            .and_then(|copied| copied.into_nodes(scratch)),
    };
    rows_of(&read.map_err(|error| error.to_string())?, import)
}

fn describe(data: &ServerNodes, read: &NodesRead) -> String {
    let mut report: String = data.skipped.iter().map(|skipped| format!("skipped: {skipped}\n")).collect();

    let nodes = read.nodes;
    let sessions = data.sessions.len();
    let zxid = data.zxid;
    let from = match &data.origin {
        Origin::Snapshot(snapshot) => format!("{} and {} later transactions", snapshot.display(), data.replayed),
        Origin::Logs => format!("{} transactions", data.replayed),
        Origin::Leader(address) => format!("the leader at {address}"),
    };
    let verification = match read.verification {
        Verification::Digest(_) => "the digest of the server matches",
        Verification::Missing => "there was no digest to compare",
    };
    report += &format!("{nodes} nodes and {sessions} sessions up to zxid {zxid:#x}, from {from}; {verification}\n");

    if matches!(data.origin, Origin::Leader(_)) {
        report += "note: the servers still run, and their later writes are missing. `conclave import follow` copies those, too\n";
    } else if data.epoch_zxid > 0 {
        report += "note: these are the data of one server of an ensemble. If another server has a higher zxid, import that one\n";
    }
    if read.ended > 0 {
        report += &format!("left out: {} ephemeral nodes of sessions that had ended\n", read.ended);
    }
    format!("{report}note: {LOGINS}\n")
}

/// The rows of a server's nodes, with a report.
pub(super) fn rows_of(data: &ServerNodes, import: Import) -> Result<(ImportedRows, String), String> {
    // Clients refuse a server below the newest zxid that they saw. No row is from before the first revision.
    let revision = data.zxid.max(data.epoch_zxid).max(1);
    let usages = data.quotas.iter().filter_map(|path| quota::limited_at(path));
    let mut rows = Rows {
        import,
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

/// The rows in the making.
struct Rows {
    import: Import,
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
        let ServerNode { path, node, lifetime, children, subtree_nodes, subtree_bytes } = node;
        self.time = self.time.max(node.numbers.modified_time);
        if let Some(subject) = quota::limited_at(&path) {
            self.limited.insert(subject.to_owned());
        }
        if let Some(usage) = self.usages.get_mut(&path) {
            let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
            *usage = Usage { count: number(subtree_nodes), bytes: number(subtree_bytes) };
        }
        match self.put_node(&SourceNode::new(&path, &node, lifetime, children)) {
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

    fn put(&mut self, row: &TableRow) -> Result<(), ImportError> {
        self.import.put(row.table, &row.key, &[&row.value], row.numbers)
    }

    fn put_session(&mut self, id: i64, timeout: i32) -> Result<(), ImportError> {
        let timeout_milliseconds = u32::try_from(timeout).unwrap_or_default();
        let span = u64::from(timeout_milliseconds);
        let lease = Lease { ttl_milliseconds: span, remaining_milliseconds: span, owner: PROTOCOL.0 };
        self.import.grant(LeaseId(id), lease)?;
        self.put(&TableRow::session(id, timeout_milliseconds))
    }

    fn put_node(&mut self, node: &SourceNode<'_>) -> Result<(), ImportError> {
        for table in NODE_TABLES {
            if let Some(row) = node.row(table).map_err(ImportError::Refused)? {
                self.put(&row)?;
            }
        }
        Ok(())
    }

    /// What subtrees with a quota use.
    fn put_quotas(&mut self) -> Result<(), ImportError> {
        for subject in std::mem::take(&mut self.limited) {
            self.put(&TableRow::quota(&subject, self.usages.get(&subject).copied().unwrap_or_default()))?;
        }
        Ok(())
    }
}
