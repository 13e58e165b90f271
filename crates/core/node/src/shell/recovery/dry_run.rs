//! Dry run of recovery, for `conclave preflight`. It takes the steps of a start on read-only folders, up to the first write.

use std::path::Path;
use std::sync::Arc;

use log::identity::{IdentityError, read_identity};
use log::{Folder, OpenError, Operation};
use member::DurableMark;

use super::error::RecoveryError;
use super::log_repair::Promises;
use super::{Start, check_founded, is_damage};
use crate::shell::data_folder::{LOG_FOLDER, PEERS_FOLDER, SNAPSHOT_FOLDER};
use crate::shell::snapshots::folder::Snapshots;
use crate::{Options, Protocol};

/// Checks the data folder of the stopped member `name`, and changes nothing. It reads the snapshots only if the log is damaged.
///
/// # Errors
/// The error with which the start would fail.
pub fn check_data_folder(options: Options, name: &str, protocols: &[Arc<dyn Protocol>]) -> Result<(), RecoveryError> {
    match run(&options.numbered(), name, protocols) {
        Err(RecoveryError::Log { source, .. }) if is_write(&source) => Ok(()),
        result => result,
    }
}

fn run(options: &Options, name: &str, protocols: &[Arc<dyn Protocol>]) -> Result<(), RecoveryError> {
    check_founded(&options.data)?;
    let folder = options.data.join(LOG_FOLDER);
    let snapshot_folder = options.data.join(SNAPSHOT_FOLDER);
    let mut log = inspect(&folder)?;
    let mut snapshots = inspect(&snapshot_folder)?;
    inspect(&options.data.join(PEERS_FOLDER))?;

    let start = Start::new(&folder, options, name, 0);
    if let Some(snapshots) = &mut snapshots {
        start.check_log_exists(log.as_mut(), snapshots)?;
    }
    let Some(mut log) = log else { return Ok(()) };
    // A start finds this only after its first write.
    if matches!(read_identity(&mut log), Ok(None))
        && Promises::read(&mut log).is_ok_and(|promises| promises.mark != DurableMark::default())
    {
        return Err(start.refused(IdentityError::Unclaimed { file: "a used log".to_owned() }));
    }

    let Err(refused) = start.open(log) else { return Ok(()) };
    if !is_damage(&refused.error) {
        return Err(start.refused(refused.error));
    }

    let Some(snapshots) = snapshots else { return Ok(()) };
    let specs = protocols.iter().flat_map(|protocol| protocol.tables()).copied().collect();
    let mut snapshots = Snapshots::read_only(snapshots, specs);
    let found = snapshots.find_newest();
    let (newest, _) = found.map_err(|source| RecoveryError::Snapshots { folder: snapshot_folder, source })?;
    start.replace_damaged_log(refused, &snapshots, &newest, &mut None).map(drop)
}

/// `None` for a folder that the start would create.
fn inspect(folder: &Path) -> Result<Option<Folder>, RecoveryError> {
    if folder.symlink_metadata().is_err() {
        return Ok(None);
    }
    Ok(Some(Folder::inspect(folder)?))
}

/// Whether the error comes from a write, which a read-only folder refuses.
fn is_write(error: &IdentityError) -> bool {
    let (IdentityError::Failed(failure) | IdentityError::Log(OpenError::Failed(failure))) = error else { return false };
    !matches!(failure.operation, Operation::List | Operation::Open | Operation::Measure | Operation::Read)
}
