//! Digests that stand for watched paths. An event takes its path from the changed row, so a watch needs no copy.
//!
//! The hash has a secret key for each process, so no client can choose paths with the same digest. A digest has 127 random bits.
//! With ten million watches and a trillion changed paths, the chance that any two are confused is below 1 in 10^19.

use std::hash::{BuildHasher, DefaultHasher, Hash, Hasher, RandomState};
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use state::TableId;

use crate::tables::{NODES, path};

static SECRET: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// This bit keeps the tokens of digests apart from those of the session and of subtrees.
const HIGHEST_BIT: u64 = 1 << 63;

/// Identifies a path. The mailbox knows only the token, so it can deliver a change of another path, which the check tells apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Digest {
    pub(super) token: u64,
    pub(super) check: u64,
}

impl Digest {
    /// All digests that have this one's token.
    pub(super) fn with_same_token(self) -> RangeInclusive<Digest> {
        Digest { check: 0, ..self }..=Digest { check: u64::MAX, ..self }
    }
}

pub(super) fn digest_of_path(path: &str) -> Digest {
    let mut hasher = hashed(path.as_bytes(), b'/');
    let token = hasher.finish() | HIGHEST_BIT;
    // One more byte gives an independent hash, without a second pass over the path.
    hasher.write_u8(1);
    Digest { token, check: hasher.finish() }
}

/// The token of the path to which a row of nodes or of counters belongs.
pub(super) fn token_of_row(table: TableId, key: &[u8]) -> u64 {
    let separator = if table == NODES && key != path::ROOT.as_bytes() { path::SEPARATOR } else { b'/' };
    hashed(key, separator).finish() | HIGHEST_BIT
}

fn hashed(key: &[u8], separator: u8) -> DefaultHasher {
    let mut parts = key.rsplitn(2, |&byte| byte == separator);
    let mut hasher = SECRET.build_hasher();
    [parts.next(), parts.next()].hash(&mut hasher);
    hasher
}
