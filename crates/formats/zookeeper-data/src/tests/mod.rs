//! Files as servers write them, damaged ones, and snapshots that were taken while the tree changed.

mod files;
mod fuzzy;
mod records;

use std::collections::BTreeMap;
use std::path::Path;

use external_sort::Scratch;

use crate::tree::AccessEntry;
use crate::{DataError, Lifetime, NodesRead, ServerNode, ServerNodes, Znode, read_folder};

/// Files with few changes in memory at a time.
fn scratch() -> Scratch {
    Scratch::with_buffer(&std::env::temp_dir(), 300)
}

/// All nodes in memory.
#[derive(Debug)]
struct Collected {
    data: ServerNodes,
    nodes: BTreeMap<String, Znode>,
    lifetimes: BTreeMap<String, Lifetime>,
    read: NodesRead,
}

fn collected(data: ServerNodes) -> Result<Collected, DataError> {
    let mut nodes = BTreeMap::new();
    let mut lifetimes = BTreeMap::new();
    let read = data.each_node(&mut |ServerNode { path, node, lifetime, children, .. }| {
        let below = nodes.keys().filter(|below: &&String| crate::tree::parent(below) == path && **below != path);
        assert_eq!(below.count(), children as usize, "{path}");
        nodes.insert(path.clone(), node);
        lifetimes.insert(path, lifetime);
        Ok(())
    })?;
    Ok(Collected { data, nodes, lifetimes, read })
}

fn read_whole(data: &Path, logs: Option<&Path>) -> Result<Collected, DataError> {
    collected(read_folder(data, logs, &scratch())?)
}

fn list(id: &str) -> Vec<AccessEntry> {
    vec![AccessEntry { permissions: 31, scheme: "digest".to_owned(), id: id.to_owned() }]
}

/// A text or buffer with its length.
fn counted(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], bytes].concat()
}

/// A record without its checksum: what a session did at a zxid. Its time is the zxid.
fn transaction(session: i64, zxid: u64, kind: i32, body: &[u8]) -> Vec<u8> {
    let head = [&session.to_be_bytes()[..], &[0; 4], &zxid.to_be_bytes(), &zxid.to_be_bytes(), &kind.to_be_bytes()];
    [&head.concat(), body].concat()
}

/// The creation of a node that everybody may change.
fn creation(path: &str, is_ephemeral: bool, parent_children_created: i32) -> Vec<u8> {
    let access = [&1_i32.to_be_bytes()[..], &31_i32.to_be_bytes(), &counted(b"world"), &counted(b"anyone")].concat();
    let tail = [&[u8::from(is_ephemeral)][..], &parent_children_created.to_be_bytes()].concat();
    [counted(path.as_bytes()), counted(b"data"), access, tail].concat()
}
