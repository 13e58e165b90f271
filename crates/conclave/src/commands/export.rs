//! `conclave export`: converts a backup to the data of another system. The protocol writes that format.

use std::path::PathBuf;

use clap::{ArgMatches, FromArgMatches as _};
use frontend::ExportData;

use crate::commands::common::{backup_file, output_file};

// What the program adds to each command of `conclave export`. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct ExportFiles {
    /// Backup of `conclave snapshot save`, snapshot in a data folder, or - for standard input
    backup: PathBuf,
    /// File or folder to write. It appears when it is complete
    #[arg(long, value_name = "PATH")]
    output: PathBuf,
}

/// Writes the other system's data, and returns a report.
pub(crate) fn run(name: &str, write: &ExportData, arguments: &ArgMatches) -> anyhow::Result<String> {
    let ExportFiles { backup, output } = ExportFiles::from_arg_matches(arguments)?;
    output_file::write_whole(&output, |unfinished| {
        let read = backup_file::read_protocol(&backup, name)?;
        Ok(write(arguments, &read.state, unfinished)? + &backup_file::warnings(&backup, &read.state))
    })
}
