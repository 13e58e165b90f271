//! `conclave export etcd`: a backup as a snapshot for etcd's tools.

use std::fs::File;
use std::io::BufWriter;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use frontend::{CommandError, CommandResult};
use state::State;

use super::database;

/// Convert a backup to a snapshot that `etcdutl snapshot restore` takes
#[derive(clap::Parser)]
#[command(name = "etcd")]
pub(crate) struct ExportArguments {}

/// Writes the snapshot to a new file.
pub(crate) fn export(_: &ExportArguments, state: &State, path: &Path) -> CommandResult {
    write(state, path)
        .with_context(|| format!("cannot write {}", path.display()))
        .map_err(|error| CommandError::Data(format!("{error:#}")))
}

fn write(state: &State, path: &Path) -> anyhow::Result<String> {
    // Hashes of passwords stand in it.
    let create = |_| File::options().write(true).create_new(true).mode(0o600).open(path).map(BufWriter::new);
    let (file, contents) = database::write(state, create)?;
    file.into_inner()?.sync_all()?;
    Ok(format!("{contents}\n"))
}
