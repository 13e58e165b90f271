//! `conclave config install`: changes the files of a member on its machine, for the scripts of `conclave config init`.
//!
//! Operators edit these files on the machines, and a script can be old. So a script names the versions that its folder has replaced,
//! and a file with any other content stops the command. For example, the script of a first renewal knows the first certificate. It
//! cannot know that of the second renewal, so it never brings its own back.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, fchown, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};

use super::edit;
use crate::config::{invalid_files, unreadable_files, unusable_certificates};
use crate::terminal;

/// The folder in which the new files are checked, beside the configuration file.
const STAGE: &str = ".install";

/// Installs files beside a configuration file.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// New certificates, keys and password files. They keep their names
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Configuration file of the member on this machine
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Refuse unless the member has this name
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Add the addresses and the secure settings of this protocol to the configuration file
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// SHA-256 of a file that may be replaced (repeatable). Any other file that differs stops the command
    #[arg(long, value_name = "HASH")]
    replaces: Vec<String>,
}

/// The new content of a file, by its path.
type Change = (PathBuf, Vec<u8>);

/// Changes nothing unless the member could start with the new files.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let config = std::path::absolute(&arguments.config)?;
    let folder = config.parent().context("--config names no file")?;
    let lock = File::open(folder).with_context(|| format!("cannot open {}", folder.display()))?;
    lock.lock()?;

    let changes = changes(&arguments, &config, folder)?;
    if changes.is_empty() {
        terminal::print_line(&format!("{}: up to date", folder.display()));
        return Ok(());
    }

    let stage = folder.join(STAGE);
    let installed = install(&changes, &config, &stage).await;
    fs::remove_dir_all(&stage).ok();
    installed?;
    lock.sync_all()?;
    if changes.iter().any(|(path, _)| *path == config) {
        terminal::print_line("The new port opens when you restart the member.");
    }
    Ok(())
}

/// The configuration file comes last, so that it never names a missing file.
fn changes(arguments: &Arguments, config: &Path, folder: &Path) -> anyhow::Result<Vec<Change>> {
    let configuration = crate::config::load(config)?.configuration;
    let own = &configuration.member;
    if let Some(other) = arguments.member.as_ref().filter(|name| *name != own) {
        bail!("this machine is the member {own}, and these files are for {other}: nothing was changed");
    }

    let mut changes = Vec::new();
    for file in &arguments.files {
        let new = fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        let path = folder.join(file.file_name().context("a file has no name")?);
        match fs::read(&path) {
            Ok(present) if present == new => continue,
            Ok(present) => ensure!(
                arguments.replaces.iter().any(|hash| hash.eq_ignore_ascii_case(&tls::fingerprint(&present))),
                "{} was changed on this machine, or is newer than the script: nothing was changed. To keep it, copy it to {own}/ in \
                 the folder of `conclave config init`, and run that command again. To replace it, move it away",
                path.display()
            ),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
        changes.push((path, new));
    }

    if let Some(name) = &arguments.protocol {
        let text = fs::read_to_string(config)?;
        let new = edit::add_protocol(&text, &configuration, crate::protocols::named(name)?)?;
        if new != text {
            changes.push((config.to_owned(), new.into_bytes()));
        }
    }
    Ok(changes)
}

/// Builds the folder as it would be, checks it, and moves each new file into place.
async fn install(changes: &[Change], config: &Path, stage: &Path) -> anyhow::Result<()> {
    let staged = |path: &Path| stage.join(path.file_name().unwrap_or_default());
    // An interrupted run leaves it behind.
    fs::remove_dir_all(stage).ok();
    fs::DirBuilder::new().mode(0o700).create(stage).with_context(|| format!("cannot create {}", stage.display()))?;
    for (path, content) in changes {
        let like = fs::metadata(path).or_else(|_| fs::metadata(config))?;
        let mut file = File::create_new(staged(path))?;
        fchown(&file, Some(like.uid()), Some(like.gid()))?;
        // Only the group of the member may read a new secret, even if all users may read its configuration.
        let mode = if path.exists() { like.mode() } else { 0o640 };
        file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(mode))?;
        file.write_all(content)?;
        file.sync_all()?;
    }
    for entry in fs::read_dir(stage.parent().unwrap_or(stage))? {
        let path = entry?.path();
        if !staged(&path).exists() {
            symlink(&path, staged(&path))?;
        }
    }

    check(&staged(config)).await.context("the member could not start with the new files, so nothing was changed")?;

    for (path, _) in changes {
        fs::rename(staged(path), path).with_context(|| format!("cannot write {}", path.display()))?;
        terminal::print_line(&format!("{}: installed", path.display()));
    }
    Ok(())
}

async fn check(config: &Path) -> anyhow::Result<()> {
    let configuration = crate::config::load(config)?.configuration;
    let mut problems = unusable_certificates(&configuration).await;
    problems.extend(invalid_files(&configuration, &unreadable_files(&configuration)));
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    Ok(())
}
