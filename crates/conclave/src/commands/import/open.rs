//! `conclave import open`: ends a live import, so that the members serve the protocol's clients.

use std::sync::Arc;

use anyhow::{Context as _, Error, bail};
use frontend::FrontEnd;
use frontend::migration::live::{self, Batch, ImportWriter, Stage};

use crate::commands::common::cluster::Cluster;
use crate::commands::common::cluster_client::{ClusterClient, connect_cluster};
use crate::{protocols, terminal};

/// Opens the ports of a protocol.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The protocol, as in `conclave import follow`
    protocol: String,
    /// Open although the last changes may be missing, for instance because the source is lost. Revisions jump ahead,
    /// so that clients read everything again
    #[arg(long)]
    new_history: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// Has the members serve the clients of a protocol.
pub(crate) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let name = &arguments.protocol;
    let front_end = protocols::named(name)?;
    let reached = Arc::new(connect_cluster(&arguments.cluster).await?);
    let checked = if arguments.new_history {
        Some("warning: --new-history: the last writes that the source acknowledged may be missing".to_owned())
    } else {
        check_source(front_end, &reached).await?
    };
    let has_copied_all = |position: &[u8]| (front_end.import.has_copied_all)(position);
    let opened = live::open(&*reached, protocols::protocol_id(front_end), arguments.new_history, has_copied_all);
    let revision = opened.await.map_err(Error::msg)?;
    terminal::print_line(&format!(
        "{name} clients are served from revision {revision} on. Each member opens its port as soon as the address is free"
    ));
    if let Some(line) = checked {
        terminal::print_line(&line);
    }
    Ok(())
}

/// Refuses a finished import whose source went on. Otherwise returns a line that says how far its data reach.
async fn check_source(front_end: &FrontEnd, reached: &Arc<ClusterClient>) -> anyhow::Result<Option<String>> {
    let protocol = protocols::protocol_id(front_end);
    let standing = live::fetch_status(&**reached, protocol).await.map_err(Error::msg)?;
    let Some(finished) = standing.filter(|standing| standing.stage == Stage::Equal) else { return Ok(None) };
    let why = match (front_end.import.check_source)(&finished).await {
        Ok(line) => return Ok(Some(line)),
        Err(why) => {
            format!("{why}. Nothing was opened: run `conclave import follow {} --finish` again", front_end.name)
        }
    };
    // The members note it, because a source that is stopped later cannot tell it again.
    let noted = async {
        let mut import_writer = ImportWriter::begin(reached.clone(), protocol).await?;
        if import_writer.status() == Some(&finished) {
            import_writer.write(&Batch::new(protocol), finished.revision, &finished.position, false).await?;
        }
        Ok::<(), String>(())
    };
    noted.await.map_err(Error::msg).with_context(|| why.clone())?;
    bail!(why)
}
