//! Reads the nodes of a server from its data folder: the newest whole snapshot, and every log behind it.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use external_sort::Scratch;

use crate::collect::Collector;
use crate::error::{DataError, invalid};
use crate::log::LogReader;
use crate::nodes::{Gap, ServerNodes};
use crate::replay::{COUNTER, Replay};
use crate::snapshot::Snapshot;
use crate::transaction::Transaction;
use crate::tree::DataTree;

/// Servers keep their files in this folder of `dataDir` and `dataLogDir`.
const VERSION_FOLDER: &str = "version-2";
const SNAPSHOT: &str = "snapshot.";
const LOG: &str = "log.";
/// The epoch of the last leader that a server followed, as a decimal number. A standalone server has no such file.
const EPOCH: &str = "currentEpoch";

/// Transactions that are held in memory. Servers take a snapshot after as many (`snapCount`).
const BEHIND_MAX: usize = 100_000;

/// The tree of a server in memory.
#[derive(Debug)]
pub struct ServerData {
    /// Nodes and sessions.
    pub tree: DataTree,
    /// The last transaction.
    pub zxid: u64,
    /// Its time, in milliseconds since 1970; 0 if the logs hold none.
    pub time: i64,
    /// What the replay began with.
    pub origin: Origin,
    /// Newer snapshots that are damaged, most often because the server was killed while it wrote them. The logs replace them.
    pub skipped: Vec<DataError>,
    /// Transactions that were replayed.
    pub replayed: u64,
    /// Ephemeral nodes that were left out, since their sessions had ended.
    pub ended: usize,
    /// What proves the tree.
    pub verification: Verification,
}

impl ServerData {
    /// Moves the tree to temporary files.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn into_nodes(self, scratch: &Scratch) -> Result<ServerNodes, DataError> {
        Collector::of_tree(self, scratch).map_err(DataError::Scratch)
    }
}

/// What a replay begins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// This snapshot.
    Snapshot(PathBuf),
    /// Nothing: the server has only logs.
    Logs,
    /// The tree of the running leader at this address.
    Leader(String),
}

/// Whether the tree was compared with the one of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// The digest is the server's after this transaction.
    Digest(u64),
    /// There was no digest to compare: the server is older than 3.6, digests are turned off, or no transaction came while a running server
    /// was copied.
    Missing,
}

/// Reads the folder that `dataDir` names, and the one that `dataLogDir` names if it is another. Memory is taken for sessions, and not for
/// nodes.
///
/// # Errors
/// A file is damaged or missing, or temporary files cannot be written.
pub fn read_folder(data: &Path, logs: Option<&Path>, scratch: &Scratch) -> Result<ServerNodes, DataError> {
    require_folders(data, logs)?;
    let data = version_folder(data);
    let nodes = read_files(data.clone(), logs, scratch)?;
    Ok(ServerNodes { epoch_zxid: epoch_zxid(&data)?, ..nodes })
}

/// The data folder of a server that belongs to an ensemble.
#[derive(Clone, Debug)]
pub struct ServerFolder {
    data: PathBuf,
    logs: PathBuf,
}

impl ServerFolder {
    /// Checks the folders that `dataDir` and `dataLogDir` name. The server may run.
    ///
    /// # Errors
    /// They cannot be read, or have no transaction log.
    pub fn open(data: &Path, logs: Option<&Path>) -> Result<ServerFolder, DataError> {
        require_folders(data, logs)?;
        let logs = version_folder(logs.unwrap_or(data));
        let data = version_folder(data);
        epoch_zxid(&data)?;
        match (list(&data, SNAPSHOT)?.is_empty(), list(&logs, LOG)?.is_empty()) {
            (true, true) => Err(DataError::Empty(data)),
            (false, true) => Err(DataError::NoLogs(logs)),
            (_, false) => Ok(ServerFolder { data, logs }),
        }
    }

    /// The zxid at which the last leader of the server began.
    ///
    /// # Errors
    /// The file with the epoch cannot be read.
    pub fn epoch_zxid(&self) -> Result<u64, DataError> {
        epoch_zxid(&self.data)
    }

    /// Reads all nodes of the stopped server into memory.
    ///
    /// # Errors
    /// As for [`read_folder`].
    pub fn read(&self, scratch: &Scratch) -> Result<Replay, DataError> {
        Replay::of_nodes(&read_folder(&self.data, Some(&self.logs), scratch)?)
    }

    /// The transactions of the stopped server behind this one. `None` unless the logs prove that they go on from it without a gap.
    ///
    /// # Errors
    /// A log is damaged.
    pub fn transactions_behind(&self, known: u64) -> Result<Option<Vec<Transaction>>, DataError> {
        // A server that got a tree from its leader has a snapshot instead of the transactions.
        let snapshot = list(&self.data, SNAPSHOT)?.pop().map_or(0, |(zxid, _)| zxid);
        if snapshot > known {
            return Ok(None);
        }

        let mut is_found = snapshot == known || (known & COUNTER == 0 && self.epoch_zxid()? >= known);
        let logs = list(&self.logs, LOG)?;
        let first = logs.iter().rposition(|(begin, _)| *begin <= known).unwrap_or_default();
        let mut behind = Vec::new();
        let mut last = known;
        for (_, log) in &logs[first..] {
            let mut reader = LogReader::open(log)?;
            while let Some((_, transaction)) = reader.next()? {
                is_found |= transaction.zxid == known;
                if transaction.zxid <= last {
                    continue;
                }
                if (transaction.zxid > last + 1 && transaction.zxid & COUNTER > 1) || behind.len() == BEHIND_MAX {
                    return Ok(None);
                }
                last = transaction.zxid;
                behind.push(transaction);
            }
        }
        Ok(is_found.then_some(behind))
    }
}

fn require_folders(data: &Path, logs: Option<&Path>) -> Result<(), DataError> {
    let file = [Some(data), logs].into_iter().flatten().find(|folder| folder.is_file());
    file.map_or(Ok(()), |file| Err(DataError::File(file.to_owned())))
}

/// The zxid at which the last leader of a server began. Clients see it before this leader has logged any transaction.
fn epoch_zxid(data: &Path) -> Result<u64, DataError> {
    let file = data.join(EPOCH);
    let mut text = String::new();
    match fs::File::open(&file).and_then(|opened| opened.take(64).read_to_string(&mut text)) {
        Err(reason) if reason.kind() == io::ErrorKind::NotFound => return Ok(0),
        read => read.map_err(|reason| DataError::at(&file, 0, reason))?,
    };
    let epoch = text.trim().parse::<i32>().ok().and_then(|epoch| u64::try_from(epoch).ok());
    epoch.map(|epoch| epoch << 32).ok_or_else(|| DataError::at(&file, 0, invalid("the epoch is not a number")))
}

fn read_files(data: PathBuf, logs: Option<&Path>, scratch: &Scratch) -> Result<ServerNodes, DataError> {
    let mut snapshots = list(&data, SNAPSHOT)?;
    let may_be_elsewhere = logs.is_none();
    let mut logs = list(&logs.map_or_else(|| data.clone(), version_folder), LOG)?;
    // Of a log that somebody compressed, the file itself may be left. It comes first.
    logs.dedup_by_key(|(zxid, _)| *zxid);
    if snapshots.is_empty() && logs.is_empty() {
        return Err(DataError::Empty(data));
    }

    snapshots.reverse();
    let mut skipped = Vec::new();
    for (zxid, file) in &snapshots {
        let mut collector = Collector::new(scratch).map_err(DataError::Scratch)?;
        match Snapshot::read(file, &mut collector) {
            // What came behind the snapshot stands only in logs.
            Ok(_) if may_be_elsewhere && logs.is_empty() => return Err(DataError::NoLogs(data)),
            Ok(snapshot) => {
                collector.begin_replay(*zxid, snapshot.digest);
                replay(&mut collector, &logs)?;
                let needed = snapshot.reaches.max(collector.newest);
                if needed > collector.zxid {
                    return Err(DataError::LogsEndEarly { snapshot: file.clone(), end: collector.zxid, needed });
                }
                require_newest(&collector, &snapshots)?;
                return collector.finish(Origin::Snapshot(file.clone()), skipped, None).map_err(DataError::Scratch);
            }
            Err(damage @ DataError::Damaged { .. }) => skipped.push(damage),
            Err(error) => return Err(error),
        }
    }

    // Without a snapshot, the logs have to begin with the server's first transaction.
    let begins_with_logs = logs.first().is_some_and(|(zxid, _)| *zxid & COUNTER <= 1);
    if !begins_with_logs && !skipped.is_empty() {
        return Err(skipped.remove(0));
    }

    let mut collector = Collector::new(scratch).map_err(DataError::Scratch)?;
    collector.built_in().map_err(DataError::Scratch)?;
    replay(&mut collector, &logs)?;
    require_newest(&collector, &snapshots)?;
    let beginning = logs.first().map(|(after, file)| Gap { file: file.clone(), before: 0, after: *after });
    collector.finish(Origin::Logs, skipped, beginning).map_err(DataError::Scratch)
}

/// Refuses a tree that is older than the newest snapshot, even a damaged one: the server had applied the transaction that its name
/// has. With a counter of 0, the name is that of an epoch without transactions.
fn require_newest(collector: &Collector, snapshots: &[(u64, PathBuf)]) -> Result<(), DataError> {
    match snapshots.first() {
        Some((needed, snapshot)) if *needed > collector.zxid && needed & COUNTER > 0 => {
            Err(DataError::LogsEndEarly { snapshot: snapshot.clone(), end: collector.zxid, needed: *needed })
        }
        _ => Ok(()),
    }
}

/// Users pass either `dataDir` or the folder in it.
fn version_folder(folder: &Path) -> PathBuf {
    let inner = folder.join(VERSION_FOLDER);
    if inner.is_dir() { inner } else { folder.to_owned() }
}

/// The files that begin so, by the transaction in their names.
fn list(folder: &Path, prefix: &str) -> Result<Vec<(u64, PathBuf)>, DataError> {
    let zxid = |name: &str| {
        let name = name.strip_prefix(prefix)?;
        let digits = name.strip_suffix(".gz").or_else(|| name.strip_suffix(".snappy")).unwrap_or(name);
        u64::from_str_radix(digits, 16).ok()
    };
    let read = || {
        let mut files = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if let Some(zxid) = entry.file_name().to_str().and_then(zxid) {
                files.push((zxid, entry.path()));
            }
        }
        files.sort();
        Ok(files)
    };
    read().map_err(|reason: io::Error| DataError::Unreadable { file: folder.to_owned(), reason })
}

/// Collects all transactions behind the snapshot.
fn replay(collector: &mut Collector, logs: &[(u64, PathBuf)]) -> Result<(), DataError> {
    let first = logs.iter().rposition(|(begin, _)| *begin <= collector.zxid + 1).unwrap_or_default();
    for (_, log) in &logs[first..] {
        let mut reader = LogReader::open(log)?;
        while let Some((_, transaction)) = reader.next()? {
            collector.note_gap(transaction.zxid, log);
            collector.apply(transaction).map_err(DataError::Scratch)?;
        }
    }
    Ok(())
}
