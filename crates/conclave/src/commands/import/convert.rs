//! `conclave import` and `conclave export`: data of other systems as a backup, and a backup as their data. The protocols read and
//! write that data; it knows no format.

use std::fs;
use std::io::{BufWriter, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use crate::{protocols, snapshot};
use anyhow::Context as _;
use backup::{backup_head, check_backup};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use frontend::{ExportData, ImportRows, Scratch};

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
    /// Backup of `conclave snapshot save`, snapshot in a data folder, or - for standard input
    backup: PathBuf,
    /// File or folder to write. It appears when it is complete
    #[arg(long, value_name = "PATH")]
    output: PathBuf,
}

/// The flag of an import that only reads and reports.
const DRY_RUN: &str = "dry_run";

/// Adds `--output`, which a dry run does not need.
pub(crate) fn with_output(command: Command) -> Command {
    let has_dry_run = command.get_arguments().any(|argument| argument.get_id() == DRY_RUN);
    let command = ImportFiles::augment_args(command);
    if has_dry_run {
        command.mut_arg("output", |output| output.required(false).required_unless_present(DRY_RUN))
    } else {
        command
    }
}

/// Writes the backup, and returns a report. Memory does not grow with the rows: temporary files are beside the backup.
pub(crate) fn import(read: &ImportRows, arguments: &ArgMatches) -> anyhow::Result<String> {
    if matches!(arguments.try_get_one(DRY_RUN), Ok(Some(true))) {
        let (_, report) = read(arguments, &protocols::all(), &Scratch::new(&std::env::temp_dir()))?;
        return Ok(report + "dry run: nothing was written\n");
    }

    let ImportFiles { output } = ImportFiles::from_arg_matches(arguments)?;
    into(&output, |unfinished| {
        let folder = unfinished.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let scratch = Scratch::new(folder);
        // Before anything is read, so that an output that cannot be written is refused at once.
        let file = snapshot::create(unfinished).map_err(|problem| scratch.explain(&problem))?;

        let (rows, report) = read(arguments, &protocols::all(), &scratch)?;

        let write = || {
            let mut file = BufWriter::new(file);
            file.write_all(&backup_head())?;
            let written = rows.write(|block| file.write_all(block))?;
            file.into_inner()?.sync_all()?;
            Ok(written)
        };
        let written = write().map_err(|problem| scratch.explain(&problem))?;

        check_backup(unfinished).with_context(|| format!("cannot read {} again", unfinished.display()))?;
        let output = output.display();
        let revision = rows.revision();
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
        Ok(write(arguments, &read.state, unfinished)? + &snapshot::warnings(&backup, &read.state))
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
            anyhow::bail!("damaged")
        });
        assert_eq!(failed.unwrap_err().to_string(), "damaged");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);

        let written = into(&output, |unfinished| Ok(fs::write(unfinished, "whole").map(|()| "report".to_owned())?));
        assert_eq!((written.unwrap().as_str(), fs::read(&output).unwrap().as_slice()), ("report", &b"whole"[..]));
        let again = into(&output, |_| panic!("it must not be written"));
        assert!(again.unwrap_err().to_string().ends_with("output already exists; nothing was changed"));
    }
}
