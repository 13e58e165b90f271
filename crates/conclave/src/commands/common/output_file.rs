//! Files that a command writes: only their owner reads them, and they get their name when they are complete.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};

/// Where a file or folder is written before it gets its name. The name must be free.
pub(crate) fn unfinished(path: &Path) -> anyhow::Result<PathBuf> {
    if path.exists() {
        bail!("{} already exists; nothing was changed", path.display());
    }
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(".unfinished");
    Ok(PathBuf::from(unfinished))
}

/// Gives a complete file or folder its name, for good.
pub(crate) fn finish(unfinished: &Path, path: &Path) -> anyhow::Result<()> {
    fs::rename(unfinished, path).with_context(|| format!("cannot rename the backup to {}", path.display()))?;
    let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let synced = File::open(folder).and_then(|folder| folder.sync_all());
    synced.with_context(|| format!("cannot sync the folder of {}", path.display()))
}

/// A new file that nobody else reads: what people may see only with a password stands in it, and the hashes of passwords.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    match fs::remove_file(path) {
        // What is left of a backup that was broken off.
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    File::options().read(true).write(true).create_new(true).mode(0o600).open(path)
}

/// Has a file or folder written beside its name, and names it when it is complete. After an error nothing is left.
pub(crate) fn write_whole(
    output: &Path,
    write: impl FnOnce(&Path) -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    // Without a slash at the end, so that the unfinished name lies beside this one.
    let output = output.components().as_path();
    let unfinished = unfinished(output)?;
    let cannot_remove = || format!("cannot remove {}", unfinished.display());
    remove(&unfinished).with_context(cannot_remove)?;
    let report = match write(&unfinished) {
        Ok(report) => report,
        Err(error) => {
            remove(&unfinished).with_context(cannot_remove)?;
            return Err(error);
        }
    };
    finish(&unfinished, output)?;
    Ok(report)
}

fn remove(path: &Path) -> std::io::Result<()> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn nobody_else_reads_a_backup_not_even_where_one_was_broken_off_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup.unfinished");
        fs::write(&path, "half of an older one").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        let file = create(&path).unwrap();
        let found = file.metadata().unwrap();
        assert_eq!((found.permissions().mode() & 0o777, found.len()), (0o600, 0));
    }

    #[test]
    fn a_failed_command_leaves_nothing_and_a_name_in_use_stays() {
        let folder = tempfile::tempdir().unwrap();
        let output = folder.path().join("output");
        let failed = write_whole(&output, |unfinished| {
            fs::create_dir(unfinished)?;
            fs::write(unfinished.join("half"), "half")?;
            anyhow::bail!("damaged")
        });
        assert_eq!(failed.unwrap_err().to_string(), "damaged");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);

        let written =
            write_whole(&output, |unfinished| Ok(fs::write(unfinished, "whole").map(|()| "report".to_owned())?));
        assert_eq!((written.unwrap().as_str(), fs::read(&output).unwrap().as_slice()), ("report", &b"whole"[..]));
        let again = write_whole(&output, |_| panic!("it must not be written"));
        assert!(again.unwrap_err().to_string().ends_with("output already exists; nothing was changed"));
    }
}
