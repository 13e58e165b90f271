//! `conclave snapshot verify`: checks a backup block by block, and describes it.

use std::path::Path;

use crate::commands::common::backup_file::{Checked, SecretKey, pipe, warnings};
use crate::terminal;

pub(super) fn run(file: &Path, key: &SecretKey) -> anyhow::Result<()> {
    let name = pipe::shown(file);
    let checked = key.read_with(file, Checked::read)?;
    terminal::print(&format!("{}\n{}", checked.describe(&name), warnings(file, checked.standings.state())));
    Ok(())
}
