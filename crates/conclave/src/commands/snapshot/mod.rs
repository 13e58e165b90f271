//! `conclave snapshot`: saves a backup of a running cluster, checks it, restores it to a new cluster, or loads it into a running one.
//!
//! [`progress`] and [`room`] serve [`load`].

mod load;
mod progress;
mod restore;
mod room;
mod save;
mod verify;

use std::path::PathBuf;

use crate::commands::common::backup_file::{SecretKey, pipe};
use crate::commands::common::cluster::Cluster;
use crate::commands::restore::Target;

/// Saves, checks, restores and loads backups.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(clap::Subcommand)]
enum Task {
    /// Save a backup of a running cluster. It has every write that was acknowledged before the command began
    Save {
        #[command(flatten)]
        cluster: Cluster,
        /// Accept the data of a member without a quorum. Newer acknowledged writes may be missing
        #[arg(long)]
        stale: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
        /// File to write, or - for standard output. It gets only a complete and checked backup
        file: PathBuf,
    },
    /// Check a backup, or a snapshot in a data folder
    Verify {
        /// The file, or - for standard input
        file: PathBuf,
        #[command(flatten)]
        key: SecretKey,
    },
    /// Restore a backup to the empty data folder of a member of a new cluster. Run it for each member, with the same
    /// file
    Restore {
        /// The backup, or - for standard input
        file: PathBuf,
        /// Configuration file of the new member
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        #[command(flatten)]
        key: SecretKey,
        #[command(flatten)]
        target: Target,
    },
    /// Load the data of one protocol from a backup into a running cluster. The other protocols go on
    Load(load::Arguments),
}

/// Does what was asked for.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    match arguments.task {
        Task::Save { cluster, stale, json, file } if pipe::is_named(&file) => {
            save::to_output(&cluster, save::Flags { stale, json }).await
        }
        Task::Save { cluster, stale, json, file } => save::run(&cluster, save::Flags { stale, json }, &file).await,
        Task::Verify { file, key } => verify::run(&file, &key),
        Task::Restore { file, config, key, target } => restore::run(&file, &config, &key, &target),
        Task::Load(arguments) => load::run(&arguments).await,
    }
}
