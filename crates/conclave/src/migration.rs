//! `conclave import` and `conclave export`: data of other systems as a backup, and a backup as their data. The protocols read and
//! write that data; it knows no format.

use std::fs;
use std::io::{BufWriter, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Error};
use backup::{backup_head, backup_pieces, check_backup};
use clap::{ArgMatches, FromArgMatches as _};
use frontend::{ExportData, ImportData, ImportRows, Imported, Scratch};
use node::{NodeId, View};

use crate::{protocols, snapshot};

// What the program adds to each command of `conclave import`. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct ImportFiles {
    /// Backup to write, for `conclave snapshot restore`. It appears when it is complete and checked
    #[arg(long, value_name = "BACKUP")]
    output: PathBuf,
}

// The same for `conclave export`.
#[derive(clap::Args)]
pub(crate) struct ExportFiles {
    /// Backup of `conclave snapshot save`, or a snapshot in a data folder
    backup: PathBuf,
    /// File or folder to write. It appears when it is complete
    #[arg(long, value_name = "PATH")]
    output: PathBuf,
}

/// Writes the backup, and returns a report.
pub(crate) fn import(read: &ImportData, arguments: &ArgMatches) -> anyhow::Result<String> {
    let ImportFiles { output } = ImportFiles::from_arg_matches(arguments)?;
    into(&output, |unfinished| {
        let imported = read(arguments, &protocols::all()).map_err(Error::msg)?;
        let report = imported.report.clone();
        write(imported, unfinished).with_context(|| format!("cannot write {}", unfinished.display()))?;
        let backup = snapshot::read(unfinished)?;
        Ok(format!("{report}{}\n", snapshot::describe(&output, &backup)))
    })
}

/// The same in memory that does not grow with the rows. Temporary files are beside the backup.
pub(crate) fn import_rows(read: &ImportRows, arguments: &ArgMatches) -> anyhow::Result<String> {
    let ImportFiles { output } = ImportFiles::from_arg_matches(arguments)?;
    into(&output, |unfinished| {
        let folder = unfinished.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let scratch = Scratch::new(folder);
        // Before anything is read, so that an output that cannot be written is refused at once.
        let file = snapshot::create(unfinished).map_err(|problem| scratch.explain(&problem))?;
        let (rows, report) = read(arguments, &protocols::all(), &scratch).map_err(Error::msg)?;
        let write = || {
            let mut file = BufWriter::new(file);
            file.write_all(&backup_head())?;
            let written = rows.write(|block| file.write_all(block))?;
            file.into_inner()?.sync_all()?;
            Ok(written)
        };
        let written = write().map_err(|problem| scratch.explain(&problem))?;
        check_backup(unfinished).with_context(|| format!("cannot read {} again", unfinished.display()))?;
        let (output, revision) = (output.display(), rows.revision());
        Ok(format!(
            "{report}{output}: OK, revision {revision}, {} bytes of data, hash {:032x}\n",
            written.bytes, written.hash
        ))
    })
}

/// Writes the other system's data, and returns a report.
pub(crate) fn export(name: &str, write: &ExportData, arguments: &ArgMatches) -> anyhow::Result<String> {
    let ExportFiles { backup, output } = ExportFiles::from_arg_matches(arguments)?;
    into(&output, |unfinished| {
        let read = snapshot::read_protocol(&backup, name)?;
        Ok(write(arguments, &read.state, unfinished).map_err(Error::msg)? + &snapshot::warnings(&backup, &read))
    })
}

/// Has a file or folder written beside its name, and names it when it is complete. After an error nothing is left.
fn into(output: &Path, write: impl FnOnce(&Path) -> anyhow::Result<String>) -> anyhow::Result<String> {
    // Without a slash at the end, so that the unfinished name lies beside this one.
    let output = output.components().as_path();
    let unfinished = snapshot::unfinished(output)?;
    let cannot_remove = || format!("cannot remove {}", unfinished.display());
    remove(&unfinished).with_context(cannot_remove)?;
    let report = match write(&unfinished) {
        Ok(report) => report,
        Err(error) => {
            remove(&unfinished).with_context(cannot_remove)?;
            return Err(error);
        }
    };
    snapshot::finish(&unfinished, output)?;
    Ok(report)
}

fn remove(path: &Path) -> std::io::Result<()> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// The state becomes a backup of an ensemble that has one entry.
fn write(imported: Imported, path: &Path) -> std::io::Result<()> {
    let view = View { state: imported.state, index: 1, term: 1, members: Arc::default() };
    let mut file = BufWriter::new(snapshot::create(path)?);
    for piece in backup_pieces(&view, NodeId(1)) {
        file.write_all(&piece)?;
    }
    file.into_inner()?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_command_leaves_nothing_and_a_name_in_use_stays() {
        let folder = tempfile::tempdir().unwrap();
        let output = folder.path().join("output");
        let failed = into(&output, |unfinished| {
            fs::create_dir(unfinished)?;
            fs::write(unfinished.join("half"), "half")?;
            Err(Error::msg("damaged"))
        });
        assert_eq!(failed.unwrap_err().to_string(), "damaged");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);

        let written = into(&output, |unfinished| Ok(fs::write(unfinished, "whole").map(|()| "report".to_owned())?));
        assert_eq!((written.unwrap().as_str(), fs::read(&output).unwrap().as_slice()), ("report", &b"whole"[..]));
        let again = into(&output, |_| panic!("it must not be written"));
        assert!(again.unwrap_err().to_string().ends_with("output already exists; nothing was changed"));
    }
}
