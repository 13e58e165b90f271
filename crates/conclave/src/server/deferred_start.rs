//! Protocols that get their data by a live import. Their ports are closed until it is over, and then open while the member runs: clients
//! never see a part of the data, and the system that is replaced can keep its addresses until the end.

use std::time::Duration;

use anyhow::{Error, bail};
use frontend::FrontEnd;
use frontend::migration::live::{Stage, import_status};
use node::{Handle, ProtocolId, View};
use tokio::time::sleep;
use tracing::info;

use crate::config::Configuration;
use crate::protocols::protocol_id;

/// How often a member looks whether an import is over.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Whether this protocol's ports open only after an import.
pub(crate) fn awaits(configuration: &Configuration, front_end: &FrontEnd) -> bool {
    configuration.protocols.of(front_end).awaits_import()
}

/// Waits until the import of this protocol is over.
pub(crate) async fn until_imported(front_end: &FrontEnd, member: &Handle) {
    let protocol = protocol_id(front_end);
    let name = front_end.name;
    let is_over = || is_open(&member.view(), protocol) == Some(true);
    if !is_over() {
        info!("the port for {name} stays closed until `conclave import open {name}`");
    }
    while !is_over() {
        sleep(POLL_INTERVAL).await;
    }
    info!("the import is over: opening the port for {name}");
}

/// Checks the other protocols, if the member has caught up: before that, its state tells of the past.
///
/// # Errors
/// One of them is served although its import is not over.
pub(crate) fn check(configuration: &Configuration, member: &Handle) -> anyhow::Result<()> {
    for front_end in configuration.served().filter(|front_end| !awaits(configuration, front_end)) {
        if member.has_caught_up() && is_open(&member.view(), protocol_id(front_end)) == Some(false) {
            let name = front_end.name;
            bail!("the live import of {name} is not over: set {name}.awaits_import = true");
        }
    }
    Ok(())
}

/// Resolves if [`check`] fails once the member has caught up.
pub(crate) async fn until_refused(configuration: &Configuration, member: Handle) -> Error {
    member.clone().until_caught_up().await;
    match check(configuration, &member) {
        Ok(()) => std::future::pending().await,
        Err(error) => error,
    }
}

/// Whether the import of a protocol's data is over. `None`: there was none.
pub(crate) fn is_open(view: &View, protocol: ProtocolId) -> Option<bool> {
    import_status(view, protocol).map(|standing| standing.stage == Stage::Open)
}
