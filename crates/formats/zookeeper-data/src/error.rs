//! Errors in reading a data folder.

use std::io;
use std::path::{Path, PathBuf};

/// Why a data folder cannot be read, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// The system refuses to read a file.
    #[error("cannot read {}: {reason}{}", file.display(), advice(reason))]
    Unreadable {
        /// The file or folder.
        file: PathBuf,
        /// What the system says.
        reason: io::Error,
    },
    /// The bytes of a file are not what a server writes.
    #[error("{} is damaged at byte {offset}: {problem}. Use the data folder of another server", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// Where the damaged part begins. In a compressed file it counts the unpacked bytes.
        offset: u64,
        /// What is wrong.
        problem: String,
    },
    /// A newer server wrote the file.
    #[error(
        "cannot read {} from byte {offset} on: {problem}. ZooKeeper 3.4 to 3.9 are supported, and a newer version wrote this file", file.display()
    )]
    Newer {
        /// The file.
        file: PathBuf,
        /// Where the unknown part begins, as for damage.
        offset: u64,
        /// What is unknown.
        problem: String,
    },
    /// A temporary file cannot be written or read.
    #[error("{0}")]
    Scratch(io::Error),
    /// None of the servers accepts others.
    #[error(
        "no leader found ({0}). Pass the first port of each server.N line in zoo.cfg: only the leader listens there"
    )]
    NoLeader(String),
    /// The leader does not send its whole tree.
    #[error(
        "cannot copy from the leader at {address}: {problem}. If its quorum port needs TLS or SASL, stop a server and import its \
         data folder"
    )]
    Leader {
        /// Where the leader listens for other servers.
        address: String,
        /// What is wrong.
        problem: String,
    },
    /// A file instead of a folder.
    #[error("{} is a file: use the folder that dataDir names in zoo.cfg", .0.display())]
    File(PathBuf),
    /// A transaction log that was compressed by hand.
    #[error("{} is compressed: unpack it with `gunzip`", .0.display())]
    Packed(PathBuf),
    /// There is neither a snapshot nor a log.
    #[error("no snapshot and no transaction log in {}: use the folder that dataDir names in zoo.cfg", .0.display())]
    Empty(PathBuf),
    /// There is a snapshot, and no log.
    #[error(
        "no transaction log in {}: the newest changes may be missing. Pass the folder that dataLogDir names in zoo.cfg as \
         --log-dir, or this folder if dataLogDir is not set", .0.display()
    )]
    NoLogs(PathBuf),
    /// Logs that the snapshot needs are not there.
    #[error(
        "the transaction logs end at zxid {end:#x}, and the snapshot {} needs them up to {needed:#x}. \
         If dataLogDir is set in zoo.cfg, pass it as --log-dir. If the server ran while its folder was copied, copy it again",
        snapshot.display()
    )]
    LogsEndEarly {
        /// The snapshot.
        snapshot: PathBuf,
        /// The last transaction there is.
        end: u64,
        /// The newest transaction of which the snapshot holds a part.
        needed: u64,
    },
    /// A transaction is missing between two others.
    #[error(
        "transactions are missing between zxid {before:#x} and {after:#x} in {}: a log file is missing. \
         Use the data folder of another server", file.display()
    )]
    Gap {
        /// The log in which the later one stands.
        file: PathBuf,
        /// The last one before the gap.
        before: u64,
        /// The first one behind it.
        after: u64,
    },
    /// The tree is not the one that the server had.
    #[error(
        "the digest of the tree differs from the server's at zxid {0:#x}: data are missing or damaged. \
         Use the data of another server"
    )]
    Digest(u64),
    /// The tree contradicts itself.
    #[error("node {path}: {problem}. Use the data folder of another server")]
    Inconsistent {
        /// The node.
        path: String,
        /// What is wrong.
        problem: &'static str,
    },
}

impl DataError {
    /// What reading `file` ended with: damage, a newer version, or a refusal of the system.
    pub(crate) fn at(file: &Path, offset: u64, reason: io::Error) -> DataError {
        let problem = match reason.kind() {
            io::ErrorKind::UnexpectedEof => "the file ends too early".to_owned(),
            io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => reason.to_string(),
            io::ErrorKind::Unsupported => {
                return DataError::Newer { file: file.to_owned(), offset, problem: reason.to_string() };
            }
            // Nothing that is read takes room.
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => return DataError::Scratch(reason),
            _ => return DataError::Unreadable { file: file.to_owned(), reason },
        };
        DataError::Damaged { file: file.to_owned(), offset, problem }
    }
}

fn advice(reason: &io::Error) -> &'static str {
    match reason.kind() {
        io::ErrorKind::PermissionDenied => ". Run the command as the owner of the folder",
        _ => "",
    }
}

/// The bytes are not what they should be.
pub(crate) fn invalid(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}

/// The bytes are whole, but no known server writes them.
pub(crate) fn unknown(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, problem.into())
}
