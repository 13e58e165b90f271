//! Backups: the state of one moment as a file, every moment since as a continuous archive, and a new ensemble that begins with
//! either of them or with what is left of a lost one.
//!
//! | module | what it does |
//! |---|---|
//! | [`founding`] | a backup as a file, and the data folders of a new ensemble that begins with it |
//! | [`archive`] | the continuous backup: kept by a running member, and restored to any moment |
//! | [`beginning`] | a new ensemble that begins at a chosen revision |
//! | [`survivor`] | a new ensemble from one member, when the majority is lost |
//!
//! It may not know any protocol's words.

mod archive;
mod beginning;
mod founding;
mod options;
mod survivor;

use std::sync::Arc;

use node::{Options, Protocol, Running, StartError};

pub use archive::{
    ArchiveMoment, ArchiveState, FolderVault, RestoreError, Restored, Until, Vault, restore as restore_archive,
    states as archive_states,
};
pub use beginning::begin_at;
pub use founding::{Backup, REVISIONS_AHEAD, backup_head, backup_pieces, check_backup, found_with, read_backup};
pub use options::BackupOptions;
pub use survivor::{Survivor, finish_founding, found_anew, read_survivor};

/// Starts a member that keeps a continuous backup, if it is to keep one: see [`node::start`].
///
/// # Errors
/// As [`node::start`].
pub async fn start(
    options: Options,
    protocols: Vec<Arc<dyn Protocol>>,
    backup: Option<BackupOptions>,
) -> Result<Running, StartError> {
    let Some(backup) = backup else { return node::start(options, protocols).await };
    let (queue, entries) = node::applied_queue();
    let own = options.clone().numbered().id;
    let mut running = node::start_with(options, protocols, Some(queue)).await?;
    running.stops_with(archive::Keeper::start(own, backup, entries, running.handle()).map_err(StartError::Thread)?);
    Ok(running)
}
