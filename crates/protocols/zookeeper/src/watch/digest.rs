//! Digests that stand for watched paths. An event takes its path from the changed row, so a watch needs no copy. Knows no watch.
//!
//! The hash has a secret key for each process, so no client can choose paths with the same digest. Only paths of one connection
//! could be confused. With 100,000 watched paths, the chance of any such pair is below one in a billion.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use state::TableId;

use crate::tables::{NODES, path};

static SECRET: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Digests are tokens of the mailbox. This bit keeps them apart from the token of the session.
const HIGHEST_BIT: u64 = 1 << 63;

pub(super) fn digest_of_path(path: &str) -> u64 {
    digest(path.as_bytes(), b'/')
}

/// The digest of the path to which a row of nodes or of counters belongs.
pub(super) fn digest_of_row(table: TableId, key: &[u8]) -> u64 {
    digest(key, if table == NODES && key != path::ROOT.as_bytes() { path::SEPARATOR } else { b'/' })
}

fn digest(key: &[u8], separator: u8) -> u64 {
    let mut parts = key.rsplitn(2, |&byte| byte == separator);
    SECRET.hash_one([parts.next(), parts.next()]) | HIGHEST_BIT
}
