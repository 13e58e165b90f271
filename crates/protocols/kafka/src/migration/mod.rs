//! Migration from Kafka's own controllers to an ensemble, and the way back. Only metadata moves: records of topics stay with the brokers.
//!
//! Both directions use the folder `__cluster_metadata-0` of a controller: its newest snapshot, and the log behind it.
//!
//! | module | what it holds |
//! |---|---|
//! | [`folder`], [`batches`], [`replica`] | one controller's folder, its files, and the metadata in them |
//! | [`completeness`] | whether the folders hold every acknowledged change |
//! | [`adapt`], [`report`] | what the ensemble cannot serve as it is, and what the operator has to do |
//! | [`export`] | the way back |

mod adapt;
mod batches;
mod completeness;
mod export;
mod folder;
mod replica;
mod report;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use clap::Parser;
use frontend::{CommandError, Import, ImportError, ImportedRows, ProtocolCommand};
use state::{LeaseId, RowNumbers, State};

use self::export::{ExportArguments, export};
#[cfg(test)]
pub(crate) use self::export::{ahead, warning_of_moves};
use self::folder::Folder;
pub(crate) use self::folder::{Identity, METADATA_FOLDER};
use self::replica::Replica;
use crate::tables::{QUORUM, Quorum, SPECS, Tables, row_value};

/// Import the metadata of Kafka controllers: topics, partitions, settings, ACLs, quotas and users
///
/// Stop all controllers first. The brokers go on. Name the folders of all controllers, or of a majority: the newest log among them
/// has every acknowledged change. Each is `__cluster_metadata-0` in `metadata.log.dir` or `log.dirs`, with `meta.properties` beside it.
#[derive(Parser)]
#[command(name = "kafka")]
struct ImportArguments {
    /// Folders `__cluster_metadata-0` of the stopped controllers
    #[arg(required = true, value_name = "FOLDER")]
    folders: Vec<PathBuf>,
    /// Cluster ID, if `meta.properties` does not stand beside the folder
    #[arg(long)]
    cluster_id: Option<String>,
    /// Import although acknowledged changes may be missing: for a rehearsal, or if the other folders are lost
    #[arg(long)]
    allow_incomplete: bool,
    /// Import a cluster of a newer Kafka, and lower its features to the levels that Conclave knows
    #[arg(long)]
    lower_features: bool,
}

/// The commands `conclave import kafka` and `conclave export kafka`.
pub(crate) fn commands() -> Vec<ProtocolCommand> {
    let import = ProtocolCommand::import::<ImportArguments>(|wanted, rows| {
        let Metadata { state, report } = read(wanted, SystemTime::now()).map_err(CommandError::Data)?;
        Ok((copy_rows(&state, rows)?, report))
    });
    let export = ProtocolCommand::export::<ExportArguments>(|wanted, state, folder| {
        export(wanted, state, folder).map_err(CommandError::Data)
    });
    vec![import, export]
}

/// The metadata of controllers, as the ensemble can serve it.
struct Metadata {
    state: State,
    /// Lines for people.
    report: String,
}

/// The records of a log change rows that earlier ones made, so the metadata is put together in memory first. It has no leases.
fn copy_rows(state: &State, mut import: Import) -> Result<ImportedRows, ImportError> {
    for table in &SPECS {
        let mut rows = state.prefix(table.id, &[]);
        while let Some((key, row)) = rows.next() {
            let created = row.created();
            let modified = row.modified();
            let version = row.version();
            import.put(
                table.id,
                key,
                &[row.value()],
                RowNumbers { created, modified, version, lease: LeaseId::NONE },
            )?;
        }
    }
    import.finish(state.revision(), state.time_milliseconds())
}

fn read(wanted: &ImportArguments, now: SystemTime) -> Result<Metadata, String> {
    let folders = wanted.folders.iter().map(|path| Folder::open(path)).collect::<Result<Vec<_>, _>>()?;
    let _locks = folders.iter().map(Folder::lock).collect::<Result<Vec<_>, _>>()?;
    let cluster_id = cluster_id(&folders, wanted.cluster_id.as_deref())?;
    let replicas = folders.iter().map(|folder| Replica::read(folder, State::new(&SPECS)));
    let mut replicas = replicas.collect::<Result<Vec<_>, _>>()?;
    // As in an election: the later epoch wins, and then the longer log.
    replicas.sort_by_key(|replica| (replica.epoch, replica.end_offset, replica.has_led()));
    let newest = replicas.last().expect("the command line has a folder");
    if Tables(&newest.state).metadata_version() == 0 {
        return Err(format!("{} has no metadata: use the folder of a controller that has led", newest.folder));
    }
    let mut lines = completeness::check(newest, &replicas, wanted.allow_incomplete, now)?;
    let mut state = newest.state.clone();
    lines.extend(adapt::adapt(&mut state, wanted.lower_features)?);
    let epoch = newest.epoch;
    let end_offset = newest.end_offset;
    let quorum = Quorum { cluster_id, epoch, start_offset: end_offset, end_offset, ..Quorum::default() };
    let mut transaction = state.begin(0);
    transaction.put(QUORUM, &[], &row_value(&quorum), LeaseId::NONE);
    transaction.finish();
    lines.extend(report::report(Tables(&state), &quorum, &newest.voters));
    Ok(Metadata { state, report: lines.join("\n") + "\n" })
}

/// The one ID that the command line and all folders name.
fn cluster_id(folders: &[Folder], stated: Option<&str>) -> Result<String, String> {
    let mut known = stated.map(|id| (id, "--cluster-id".to_owned()));
    for folder in folders {
        match (folder.identity.cluster_id.as_deref(), &known) {
            (Some(id), Some((other, place))) if id != *other => {
                return Err(format!("{folder} belongs to cluster {id}, but {place} names cluster {other}"));
            }
            (Some(id), None) => known = Some((id, folder.to_string())),
            (None, _) if stated.is_none() => {
                return Err(format!(
                    "{folder}: no meta.properties with a cluster.id stands beside it. Copy that file too, or use --cluster-id"
                ));
            }
            _ => {}
        }
    }
    Ok(known.expect("the first folder has an ID, or one is stated").0.to_owned())
}

/// The voters in the metadata log of a controller, which may run. Empty if the folder is not there or cannot be read.
pub(crate) fn voters_in(folder: &Path) -> BTreeSet<i32> {
    let voters = Folder::open(folder).and_then(|folder| Ok(Replica::read(&folder, State::new(&SPECS))?.voters));
    voters.unwrap_or_default()
}

/// IDs or names for people. A long list is cut.
fn listed<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    const SHOWN: usize = 20;
    let mut items = items.into_iter();
    let shown: Vec<String> = items.by_ref().take(SHOWN).map(|item| item.to_string()).collect();
    match items.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
