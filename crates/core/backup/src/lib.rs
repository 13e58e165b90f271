//! Backup and disaster recovery. A new ensemble can start from a backup file, from a continuous backup, or from the
//! data folders of an ensemble that lost its majority.
//!
//! | module | job |
//! |---|---|
//! | [`backup_file`] | a backup as a file |
//! | [`bootstrap`] | a member's data folder from the state of a backup |
//! | [`archive`] | the continuous backup: kept by a running member, and restored to any moment |
//! | [`beginning`] | the first snapshot and the first record of a new ensemble |
//! | [`initial_revision`] | a new ensemble that begins at a chosen revision |
//! | [`survivor`] | a new ensemble from the data folders that are left, when the majority is lost |
//!
//! This crate must not depend on any protocol, or on the syntax of the configuration file.

mod archive;
mod backup_file;
mod beginning;
mod bootstrap;
mod initial_revision;
mod options;
mod survivor;

use std::sync::Arc;

use node::{Options, Protocol, Running, StartError};

pub use archive::{
    AGE_HEADER, ArchiveSnapshot, ArchiveSpan, ArchiveSpans, FolderStore, ObjectStore, Place, Progress, RestoreError,
    RestorePoint, Restored, Until, restore as restore_archive, spans as archive_spans, states as archive_states,
};
pub use backup_file::{
    Backup, REVISIONS_AHEAD, backup_head, backup_pieces, check_backup, check_backup_from, read_backup, read_backup_from,
};
pub use beginning::Beginning;
pub use bootstrap::{bootstrap_from, check_target};
pub use initial_revision::begin_at;
pub use options::BackupOptions;
pub use state::State;
pub use state::snapshot::Outline;
pub use survivor::{
    History, LostEntries, Survivor, check_former_folders, finish_new_ensemble, force_new_ensemble, read_survivor,
};

/// Starts a member like [`node::start`], with a continuous backup if `backup` is set.
///
/// # Errors
/// As [`node::start`].
pub async fn start(
    mut options: Options,
    protocols: Vec<Arc<dyn Protocol>>,
    backup: Option<BackupOptions>,
) -> Result<Running, StartError> {
    let Some(mut backup) = backup else { return node::start(options, protocols).await };
    options.limits.bootstrap_checks_backup = backup.checked_before_bootstrap.is_some();
    // An object is in memory several times, and no budget counts it.
    let affordable = usize::try_from(options.limits.memory_margin_bytes() / 8).unwrap_or(usize::MAX);
    backup.object_bytes = backup.object_bytes.min(affordable.max(1 << 20));

    let (queue, entries) = node::applied_queue();
    let own = options.clone().numbered().id;
    let mut running = node::start_with(options, protocols, Some(queue)).await?;
    running
        .stops_with(archive::ArchiveWorker::start(own, backup, entries, running.handle()).map_err(StartError::Thread)?);
    Ok(running)
}
