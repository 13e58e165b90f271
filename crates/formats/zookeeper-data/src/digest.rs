//! The digest of a tree: a wrapping sum over its nodes. Servers from 3.6 on write it into snapshots and behind each transaction, so it
//! proves a replay.

use flate2::Crc;

use crate::tree::{Znode, ZnodeNumbers};

/// The version of the calculation below. Digests of other versions are not compared.
pub(crate) const VERSION: i32 = 2;

/// A digest that a file names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digest {
    pub(crate) version: i32,
    pub(crate) sum: u64,
}

/// What a node adds to the sum.
pub(crate) fn of_node(path: &str, node: &Znode) -> u64 {
    of_parts(path, node.data.as_deref(), &node.numbers)
}

/// The same by its parts. Nodes below `/zookeeper` add nothing, since each server counts quotas by itself.
pub(crate) fn of_parts(path: &str, data: Option<&[u8]>, numbers: &ZnodeNumbers) -> u64 {
    if path.starts_with("/zookeeper/") {
        return 0;
    }
    let mut crc = Crc::new();
    crc.update(path.as_bytes());
    crc.update(data.unwrap_or_default());
    for zxid in [numbers.created_zxid, numbers.modified_zxid, numbers.children_zxid] {
        crc.update(&zxid.to_be_bytes());
    }
    for time in [numbers.created_time, numbers.modified_time] {
        crc.update(&time.to_be_bytes());
    }
    for version in [numbers.version, numbers.children_created, numbers.access_version] {
        crc.update(&version.to_be_bytes());
    }
    crc.update(&numbers.owner.to_be_bytes());
    u64::from(crc.sum())
}
