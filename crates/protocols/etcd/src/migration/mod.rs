//! `conclave import etcd` and `conclave export etcd`: etcd's data as a state, and a state as a snapshot for etcd's tools. The program
//! reads and writes the backups.
//!
//! | module | what it knows |
//! |---|---|
//! | [`schema`] | etcd's buckets, and how their records are encoded |
//! | [`source`] | which file has the data, and whether it is complete |
//! | [`wal`] | etcd's write-ahead log, as far as it shows changes that the file does not have |
//! | [`import`] | records as rows |
//! | [`database`] | rows as records |
//! | [`export`] | the command that writes them to a file |
//! | [`follow`] | a running etcd, until its clients switch |

pub(crate) mod database;
mod export;
mod follow;
mod import;
pub(crate) mod load_rules;
mod schema;
mod source;
mod wal;

#[cfg(test)]
mod tests;

use std::fmt;

pub(crate) use export::export;
pub(crate) use follow::{check, check_source, follow, has_copied_all};
pub(crate) use import::import;
pub(crate) use source::is_database;

/// How much was imported or exported.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contents {
    /// The newest revision.
    pub(crate) revision: u64,
    pub(crate) keys: usize,
    pub(crate) leases: usize,
    pub(crate) users: usize,
    pub(crate) roles: usize,
}

impl fmt::Display for Contents {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Contents { revision, keys, leases, users, roles } = self;
        write!(formatter, "revision {revision}: keys {keys}, leases {leases}, users {users}, roles {roles}")
    }
}
