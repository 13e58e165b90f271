//! `conclave export kafka`: the metadata of a backup as a snapshot for Kafka's own controllers.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Parser;
use plumbing::address::{HostPort, bare};
use state::{LeaseId, State};
use uuid::Uuid;

use super::listed;
use crate::command::Voter;
use crate::prepare::{remove_throttles, skip_ahead};
use crate::records::Endpoint;
use crate::tables::balance::Move;
use crate::tables::snapshot::snapshot_for;
use crate::tables::{QUORUM, Quorum, Tables, row_value};

/// Export the metadata for Kafka controllers
///
/// The output is a folder `__cluster_metadata-0`. Format the controllers by `kafka-storage format` with the same cluster ID and the
/// same `--initial-controllers`. Then replace their folder `__cluster_metadata-0` by the output.
#[derive(Parser)]
#[command(name = "kafka")]
pub(super) struct ExportArguments {
    /// Controllers as in `kafka-storage format --initial-controllers`: ID@HOST:PORT:DIRECTORY,...
    #[arg(long, value_name = "CONTROLLERS")]
    pub(super) initial_controllers: String,
    /// Name of the controllers' listener
    #[arg(long, default_value = "CONTROLLER")]
    pub(super) listener_name: String,
}

pub(super) fn export(wanted: &ExportArguments, state: &State, folder: &Path) -> Result<String, String> {
    let (state, quorum) = ahead(state).ok_or("the backup has no metadata of Kafka brokers")?;
    let controllers = wanted.initial_controllers.split(',').map(|text| controller(text.trim(), &wanted.listener_name));
    let controllers = controllers.collect::<Result<Vec<_>, _>>()?;
    let file = folder.join(format!("{:020}-{:010}.checkpoint", quorum.end_offset, quorum.epoch));
    let written = fs::create_dir(folder).and_then(|()| {
        let mut output = File::create_new(&file)?;
        output.write_all(&snapshot_for(&state, &controllers))?;
        output.sync_all()
    });
    written.map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(format!(
        "Cluster {} up to offset {}, epoch {}, for {} controllers\n{}",
        quorum.cluster_id,
        quorum.end_offset,
        quorum.epoch,
        controllers.len(),
        warning_of_moves(Tables(&state))
    ))
}

/// A line about the moves of Conclave that are under way. Cancelling them could delete the replica of one that has ended since the backup.
pub(crate) fn warning_of_moves(tables: Tables<'_>) -> String {
    let mut moves = tables.moves();
    moves.retain(|row| tables.partition(row.topic_id, row.partition).is_some_and(|found| row.is_under_way(&found)));
    if moves.is_empty() {
        return String::new();
    }
    format!(
        "WARNING: these partitions go on moving without a throttle: {}. To avoid that, run `conclave kafka balance stop` and export a \
         new backup\n",
        listed(moves.iter().map(Move::name))
    )
}

/// The same beyond all that brokers may know from the time after the backup. They refuse controllers that know less than they do.
pub(crate) fn ahead(state: &State) -> Option<(State, Quorum)> {
    let mut state = state.clone();
    let mut quorum = Tables(&state).quorum()?;
    let mut transaction = state.begin(0);
    skip_ahead(&mut transaction, &mut quorum);
    // Kafka's own controllers would never remove them.
    remove_throttles(&mut transaction);
    transaction.put(QUORUM, &[], &row_value(&quorum), LeaseId::NONE);
    transaction.finish();
    Some((state, quorum))
}

/// A controller as `kafka-storage` takes it: `3000@10.0.0.1:9093:3Db5QLSqSZieL3rJBUUegA`.
pub(super) fn controller(text: &str, listener_name: &str) -> Result<Voter, String> {
    let parse = || {
        let (id, rest) = text.split_once('@')?;
        let (address, directory) = rest.rsplit_once(':')?;
        let HostPort { host, port } = HostPort::parse(address)?;
        let directory = URL_SAFE_NO_PAD.decode(directory).ok()?;
        let endpoint =
            Endpoint { name: listener_name.to_owned(), host: bare(host).to_owned(), port, security_protocol: 0 };
        Some(Voter { id: id.parse().ok()?, directory: Uuid::from_slice(&directory).ok()?, endpoints: vec![endpoint] })
    };
    parse().ok_or_else(|| format!("invalid controller {text:?}: use ID@HOST:PORT:DIRECTORY, as for kafka-storage"))
}
