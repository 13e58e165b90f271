//! `conclave import PROTOCOL`: converts the data of another system to a backup. The protocol reads that format.

use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use backup::{backup_head, check_backup};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use frontend::{ImportRows, Scratch};

use crate::commands::common::output_file;
use crate::protocols;

// What the program adds to each command of `conclave import`. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct ImportFiles {
    /// Backup to write, for `conclave snapshot restore`. It appears when it is complete and checked
    #[arg(long, value_name = "BACKUP")]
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
pub(crate) fn run(read: &ImportRows, arguments: &ArgMatches) -> anyhow::Result<String> {
    if matches!(arguments.try_get_one(DRY_RUN), Ok(Some(true))) {
        let (_, report) = read(arguments, &protocols::all(), &Scratch::new(&std::env::temp_dir()))?;
        return Ok(report + "dry run: nothing was written\n");
    }

    let ImportFiles { output } = ImportFiles::from_arg_matches(arguments)?;
    output_file::write_whole(&output, |unfinished| {
        let folder = unfinished.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let scratch = Scratch::new(folder);
        // Before anything is read, so that an output that cannot be written is refused at once.
        let file = output_file::create(unfinished).map_err(|problem| scratch.explain(&problem))?;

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
