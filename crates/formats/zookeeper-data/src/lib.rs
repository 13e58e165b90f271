//! The data of ZooKeeper servers, 3.4 to 3.9: reads a data folder or a running server into a tree, and writes a snapshot that a server starts
//! from.
//!
//! | module | what it does |
//! |---|---|
//! | [`folder`] | chooses the files of a data folder |
//! | [`observer`] | copies the tree of running servers, and receives their transactions |
//! | [`collect`], [`change`] | what a snapshot and transactions say of each node, in temporary files |
//! | [`nodes`] | the nodes that these changes lead to, compared with the digest of the server |
//! | [`replay`] | applies transactions to a tree in memory, and proves the result |
//! | [`snapshot`] | reads a snapshot, with its seals |
//! | [`log`] | reads the records of a transaction log |
//! | [`transaction`] | the content of a record |
//! | [`tree`] | the tree, and what a transaction changes in it |
//! | [`digest`] | the checksum over all nodes, by which servers compare their trees |
//! | [`writer`] | writes a snapshot |
//! | [`jute`], [`compression`] | jute, and the compressed forms of snapshots |
//!
//! A snapshot is *fuzzy*: the server writes it while it applies transactions, so it holds parts of later ones. Only the replay of all
//! logs behind it makes a consistent tree.
//!
//! It may not know Conclave: no state, no tables. Whatever the files hold, the answer is a tree or an error.

mod change;
mod collect;
mod compression;
mod digest;
mod error;
mod folder;
mod jute;
mod log;
mod nodes;
mod observer;
mod replay;
mod snapshot;
#[cfg(test)]
mod tests;
mod transaction;
mod tree;
mod writer;

pub use error::DataError;
pub use folder::{Origin, ServerData, ServerFolder, Verification, read_folder};
pub use nodes::{NodesRead, ServerNode, ServerNodes};
pub use observer::{CatchUp, Connect, Observer, copy_from_leader};
pub use replay::Replay;
pub use transaction::Transaction;
pub use tree::{AccessEntry, DataTree, Lifetime, TreeChanges, Znode, ZnodeNumbers};
pub use writer::SnapshotWriter;
