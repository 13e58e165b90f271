//! `conclave snapshot restore`: makes a backup the data folder of a member of a new cluster.

use std::path::Path;

use crate::commands::common::backup_file::{SecretKey, warnings};
use crate::commands::restore;
use crate::{config, terminal};

pub(super) fn run(file: &Path, config: &Path, key: &SecretKey, target: &restore::Target) -> anyhow::Result<()> {
    let configuration = config::load(config)?.configuration;
    let backup = key.read(file)?;
    let before = backup.state.revision();
    let warnings = warnings(file, &backup.state);
    let (folder, advice) = restore::found(&configuration, target, backup, "file")?;
    terminal::print(&format!("restored revision {before} to {}; {advice}{warnings}", folder.display()));
    Ok(())
}
