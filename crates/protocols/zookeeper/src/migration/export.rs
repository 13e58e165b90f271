//! `conclave export zookeeper`: what a backup holds for ZooKeeper's clients, as the data folder of a ZooKeeper server.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use state::{LeaseId, State};
use zookeeper_data::{AccessEntry, Lifetime, SnapshotWriter, ZnodeNumbers};

use crate::tables::{AccessList, Kind, NODES, Node, Tree, path};

/// Convert the ZooKeeper nodes of a backup to the data folder of a ZooKeeper server
#[derive(clap::Parser)]
#[command(name = "zookeeper")]
pub(crate) struct ExportArguments {}

/// Writes the folder, and gives a report.
pub(crate) fn export(_: &ExportArguments, state: &State, folder: &Path) -> Result<String, String> {
    if Tree(state).node(path::ROOT).is_none() {
        return Err("the backup has no ZooKeeper nodes: no ZooKeeper client ever connected".to_owned());
    }
    let written =
        write_folder(folder, state).map_err(|error| format!("cannot write to {}: {error}", folder.display()))?;
    let mut report = format!(
        "{} nodes up to zxid {:#x}. Before you start any server, replace version-2 in dataDir of each, and keep myid\n",
        written.nodes,
        state.revision()
    );
    if written.left_out > 0 {
        report += &format!("left out: {} ephemeral nodes, because sessions are not exported\n", written.left_out);
    }
    if written.has_ttl {
        report +=
            "note: without -Dzookeeper.extendedTypesEnabled=true, the servers delete the nodes with a time to live\n";
    }
    Ok(report)
}

/// What was written.
#[derive(Clone, Copy, Debug, Default)]
struct Written {
    nodes: usize,
    left_out: usize,
    has_ttl: bool,
}

fn write_folder(folder: &Path, state: &State) -> io::Result<Written> {
    let inner = folder.join("version-2");
    fs::create_dir_all(&inner)?;
    let name = format!("snapshot.{:x}", state.revision());
    // Hashes of passwords stand in it.
    let file = File::options().write(true).create_new(true).mode(0o600).open(inner.join(name))?;
    let (file, written) = write_nodes(BufWriter::new(file), state)?;
    file.sync_all()?;
    File::open(&inner)?.sync_all()?;
    File::open(folder)?.sync_all()?;
    Ok(written)
}

fn write_nodes(output: BufWriter<File>, state: &State) -> io::Result<(File, Written)> {
    let tree = Tree(state);
    let mut lists = BTreeSet::new();
    each_node(tree, |path, _| {
        lists.insert(access(tree, path));
        Ok(())
    })?;
    let mut writer = SnapshotWriter::begin(output, lists)?;
    let mut written = Written::default();
    each_node(tree, |path, node| {
        if node.owner() != LeaseId::NONE {
            written.left_out += 1;
            return Ok(());
        }
        written.nodes += 1;
        written.has_ttl |= matches!(node.value.kind, Kind::Ttl(_));
        let name = if path == path::ROOT { "" } else { path };
        writer.node(name, tree.data(path, node).as_deref(), &access(tree, path), &numbers(tree, path, node))
    })?;
    let file = writer.finish()?.into_inner().map_err(io::IntoInnerError::into_error)?;
    Ok((file, written))
}

/// Walks over all nodes that a server takes over, parents first. The list of members is not one of them.
fn each_node<'a>(tree: Tree<'a>, mut take: impl FnMut(&str, &Node<'a>) -> io::Result<()>) -> io::Result<()> {
    let root = tree.node(path::ROOT).expect("the root was found before");
    take(path::ROOT, &root)?;
    let mut rows = tree.0.prefix(NODES, &[]);
    while let Some((key, _)) = rows.next() {
        let path = path::from_node_key(key);
        if path != path::ROOT && path != path::CONFIG {
            take(&path, &tree.node(&path).expect("its row is there"))?;
        }
    }
    Ok(())
}

fn access(tree: Tree<'_>, path: &str) -> Vec<AccessEntry> {
    let list = tree.access(path).unwrap_or_else(AccessList::open).list;
    let entry = |access: crate::wire::Access| AccessEntry {
        permissions: access.permissions,
        scheme: access.identity.scheme,
        id: access.identity.id,
    };
    list.into_iter().map(entry).collect()
}

fn numbers(tree: Tree<'_>, path: &str, node: &Node<'_>) -> ZnodeNumbers {
    let stat = tree.stat(path, node);
    let lifetime = match node.value.kind {
        Kind::Plain => Lifetime::Persistent,
        Kind::Container => Lifetime::Container,
        Kind::Ttl(milliseconds) => Lifetime::Ttl(milliseconds),
    };
    ZnodeNumbers {
        created_zxid: stat.created_zxid.cast_unsigned(),
        modified_zxid: stat.modified_zxid.cast_unsigned(),
        children_zxid: stat.children_zxid.cast_unsigned(),
        created_time: stat.created_time,
        modified_time: stat.modified_time,
        version: stat.version,
        children_created: tree.children(path).sequence(),
        access_version: stat.access_version,
        owner: lifetime.owner(),
    }
}
