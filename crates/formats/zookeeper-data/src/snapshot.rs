//! Reads a snapshot: sessions, access lists and nodes, each part sealed with a checksum. What it says of transactions may be newer than its
//! name.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use crate::change::ChangingNode;
use crate::collect::Collector;
use crate::compression;
use crate::digest::Digest;
use crate::error::{DataError, invalid, unknown};
use crate::jute::JuteReader;
use crate::tree::{AccessEntry, DataTree, Znode, ZnodeNumbers};

/// `ZKSN`.
const MAGIC: i32 = 0x5a4b_534e;
const VERSION: i32 = 2;
/// The number of the access list that lets everybody do anything.
pub(crate) const OPEN_LIST: i64 = -1;
/// Ends the nodes, and each seal.
pub(crate) const END: &str = "/";
/// A checksum, and the end.
const SEAL_BYTES: usize = 13;
/// The digest with its transaction, and the last transaction alone.
const DIGEST_BYTES: usize = 20;
const ZXID_BYTES: usize = 8;

/// What a snapshot says besides its nodes.
pub(crate) struct Snapshot {
    /// The digest of the tree after this transaction.
    pub(crate) digest: Option<(u64, Digest)>,
    /// The last transaction of which the snapshot may hold parts.
    pub(crate) reaches: u64,
}

impl Snapshot {
    /// Reads a snapshot to its end, and collects sessions and nodes.
    pub(crate) fn read(file: &Path, collector: &mut Collector) -> Result<Snapshot, DataError> {
        let source = compression::open(file).map_err(|reason| DataError::at(file, 0, reason))?;
        let mut input = JuteReader::new(source);
        read(&mut input, collector).map_err(|reason| DataError::at(file, input.offset, reason))
    }
}

fn read<R: Read>(input: &mut JuteReader<R>, collector: &mut Collector) -> io::Result<Snapshot> {
    if input.int()? != MAGIC {
        return Err(invalid("the file does not begin as a snapshot of ZooKeeper"));
    }
    match input.int()? {
        VERSION => {}
        newer @ 3..=9 => return Err(unknown(format!("the snapshot has version {newer}"))),
        _ => return Err(invalid("the version of the snapshot is wrong")),
    }
    input.long()?;

    collector.sessions = read_sessions(input)?;
    read_nodes(input, |path, node| collector.found(&path, node))?;
    read_seal(input)?;

    let mut digest = None;
    let mut reaches = 0;
    let mut rest = input.rest(2 * SEAL_BYTES + DIGEST_BYTES + ZXID_BYTES)?;
    // The parts that newer versions add, told apart by their lengths.
    if rest.len() >= DIGEST_BYTES + SEAL_BYTES {
        let part = take_sealed(input, &mut rest, DIGEST_BYTES)?;
        let mut part = JuteReader::new(&part[..]);
        let zxid = part.long()?.cast_unsigned();
        let version = part.int()?;
        let sum = part.long()?.cast_unsigned();
        // A server that applied nothing yet writes zeros.
        if zxid > 0 {
            digest = Some((zxid, Digest { version, sum }));
            reaches = zxid;
        }
    }
    if rest.len() == ZXID_BYTES + SEAL_BYTES {
        let part = take_sealed(input, &mut rest, ZXID_BYTES)?;
        reaches = reaches.max(JuteReader::new(&part[..]).long()?.cast_unsigned());
    }

    match rest.len() {
        0 => Ok(Snapshot { digest, reaches }),
        length => Err(invalid(format!("{length} unknown bytes follow the seal"))),
    }
}

/// Reads sessions, access lists and nodes into a tree in memory.
pub(crate) fn read_tree<R: Read>(input: &mut JuteReader<R>) -> io::Result<DataTree> {
    let mut tree = DataTree::with_sessions(read_sessions(input)?);
    read_nodes(input, |path, ChangingNode { data, access, numbers }| {
        if tree.nodes.contains_key(&path) {
            return Err(invalid(format!("node {path} is there twice")));
        }
        match access {
            Some(access) => tree.insert(path, Znode { data, access, numbers }),
            None => tree.insert_without_access(path, Znode { data, access: Arc::new([]), numbers }),
        }
        Ok(())
    })?;
    Ok(tree)
}

/// The timeouts of sessions by their IDs.
fn read_sessions<R: Read>(input: &mut JuteReader<R>) -> io::Result<BTreeMap<i64, i32>> {
    Ok(input.list(|input| Ok((input.long()?, input.int()?)))?.into_iter().collect())
}

/// Passes on the path of each node, and the node.
fn read_nodes<R: Read>(
    input: &mut JuteReader<R>,
    mut take: impl FnMut(String, ChangingNode) -> io::Result<()>,
) -> io::Result<()> {
    let lists = input.list(|input| Ok((input.long()?, AccessEntry::read_list(input)?.into())))?;
    let mut lists: BTreeMap<i64, Arc<[AccessEntry]>> = lists.into_iter().collect();
    lists.insert(OPEN_LIST, Arc::new([AccessEntry::open()]));
    loop {
        let path = input.text()?;
        if path == END {
            return Ok(());
        }
        let data = input.buffer()?;
        let access = lists.get(&input.long()?).cloned();
        take(path, ChangingNode { data, access, numbers: ZnodeNumbers::read(input)? })?;
    }
}

/// Checks the checksum of everything before.
fn read_seal<R: Read>(input: &mut JuteReader<R>) -> io::Result<()> {
    let expected = i64::from(input.checksum.checksum());
    if input.long()? != expected || input.text()? != END {
        return Err(invalid("the checksum is wrong"));
    }
    Ok(())
}

/// Takes so many bytes and their seal from what is left of the file. The checksum covers everything before them as well.
fn take_sealed<R: Read>(before: &mut JuteReader<R>, rest: &mut Vec<u8>, length: usize) -> io::Result<Vec<u8>> {
    let part: Vec<u8> = rest.drain(..length + SEAL_BYTES).collect();
    let mut input = JuteReader::new(&part[..]);
    input.checksum = before.checksum;
    for _ in 0..length {
        input.byte()?;
    }
    read_seal(&mut input)?;
    before.checksum = input.checksum;
    before.offset += input.offset;
    Ok(part)
}
