//! The folder of a development ensemble: used by one at a time, emptied only of what `dev` itself put there.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};

/// A development ensemble's folder, ours until this value is dropped.
pub(super) struct Folder {
    pub(super) path: PathBuf,
    /// Held open: the lock ends with it.
    _lock: File,
}

const LOCK: &str = "dev.lock";

impl Folder {
    /// Opens the folder, making it if needed. `fresh` removes what earlier runs left in it.
    pub(super) fn open(path: &Path, fresh: bool) -> anyhow::Result<Folder> {
        let shown = path.display();
        fs::create_dir_all(path).map_err(|error| explained(&error, "cannot create", path))?;
        check_nothing_foreign(path)?;
        let lock = File::create(path.join(LOCK)).map_err(|error| explained(&error, "cannot write to", path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                bail!("{shown} is in use by a running cluster: stop it, or use another folder with --data")
            }
            Err(TryLockError::Error(error)) => {
                return Err(error).context(format!("cannot lock {shown}"));
            }
        }
        if fresh {
            clear(path).with_context(|| format!("cannot delete the old data in {shown}"))?;
        }
        Ok(Folder { path: path.to_owned(), _lock: lock })
    }
}

/// The error of an `action` on the data folder. A denial gets its remedy.
fn explained(error: &std::io::Error, action: &str, path: &Path) -> anyhow::Error {
    let failed = format!("{action} data folder {}: {error}", path.display());
    if error.kind() != std::io::ErrorKind::PermissionDenied {
        return anyhow::anyhow!(failed);
    }
    let user = rustix::process::geteuid().as_raw();
    anyhow::anyhow!("{failed}. Give it to user {user} with `chown -R {user}`, or use another folder with --data")
}

/// Whether `dev` makes things of this name: `m1`, `m1.toml`, `m1.log`, the lock, the credentials.
fn is_ours(name: &str) -> bool {
    let stem = name.strip_suffix(".toml").or_else(|| name.strip_suffix(".log")).unwrap_or(name);
    let number = stem.strip_prefix('m').is_some_and(|digits| matches!(digits, "1" | "2" | "3" | "4" | "5"));
    number || name == LOCK || name == super::CREDENTIALS
}

fn check_nothing_foreign(path: &Path) -> anyhow::Result<()> {
    let shown = path.display();
    for entry in fs::read_dir(path).with_context(|| format!("cannot read data folder {shown}"))? {
        let name = entry?.file_name();
        if !name.to_str().is_some_and(is_ours) {
            bail!("{shown} is not a folder of `conclave dev`: found {name:?}. Use another folder with --data");
        }
    }
    Ok(())
}

fn clear(path: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_name() == LOCK {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
