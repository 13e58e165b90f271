//! Submits the steps of loads that were committed or given up, so that they end without their command.

use std::time::Duration;

use node::{Context, Handle, NodeId, Protocol as _, ProtocolId, StreamId};
use state::{Row, State};
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::record::{Load, Phase};
use super::request::{Report, Request};
use crate::migration::live::{LiveImport, PROTOCOL};
use crate::while_leading;

/// A load whose command sends nothing for this long is given up.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);

/// The pause after a request that failed.
const PAUSE: Duration = Duration::from_millis(100);

/// Bytes that one step writes at most, unless it is a single row.
const STEP_BYTES: usize = 512 << 10;

/// Finishes the loads of these protocols whenever this member leads. Ends when the member stops.
pub async fn finish_loads(member: &Handle, protocols: &[ProtocolId]) {
    // No member serves a protocol without a name, so only the leader does this work.
    while_leading(member, "", || lead(member, protocols)).await;
}

async fn lead(member: &Handle, protocols: &[ProtocolId]) {
    let step = Request::Step { bytes: STEP_BYTES.min(member.limits().change_bytes / 2) as u64 };
    let mut last_failure = String::new();
    loop {
        let view = member.view();
        let loads: Vec<_> = protocols.iter().map(|protocol| (*protocol, Load::of(&view, *protocol))).collect();
        let versions: Vec<_> = protocols.iter().map(|protocol| (*protocol, version(&view, *protocol))).collect();
        drop(view);

        let stepping = loads.iter().filter(|(_, load)| load.phase.has_steps());
        let mut requests: Vec<_> = stepping.map(|(protocol, _)| step.encode(*protocol)).collect();
        if requests.is_empty() {
            let changed = member.wait_for_state(move |state| {
                versions.iter().any(|(protocol, seen)| version(state, *protocol) != *seen)
            });
            let staging = loads.iter().filter(|(_, load)| load.phase == Phase::Staging);
            requests = staging.map(|(protocol, load)| Request::Discard { run: load.run }.encode(*protocol)).collect();
            let idle_timeout = if requests.is_empty() { Duration::MAX } else { ABANDONED_AFTER };
            if timeout(idle_timeout, changed).await.is_ok() {
                continue;
            }
        }

        for request in requests {
            let reply = member.submit(PROTOCOL, StreamId::NONE, request).await.map_err(|failure| failure.to_string());
            if let Err(failure) = reply.and_then(|reply| Report::read(&reply.bytes)) {
                if failure != last_failure {
                    warn!("a step of `conclave snapshot load` failed, and is tried again: {failure}");
                    last_failure = failure;
                }
                sleep(PAUSE).await;
            }
        }
    }
}

fn version(state: &State, protocol: ProtocolId) -> Option<u64> {
    Load::row(state, protocol).map(Row::version)
}

/// Finishes the load of a protocol in the state of a backup that was saved between the commit and the end of that load.
///
/// # Errors
/// This program does not have the protocol, or the backup was saved while the protocol was [cleared](super::is_cleared).
pub fn finish_in_backup(imports: &LiveImport, state: &mut State, protocol: ProtocolId) -> Result<(), String> {
    if Load::of(state, protocol).phase.is_cleared() {
        return Err(
            "it was saved while `conclave snapshot load --clear-first` was unfinished. Use another backup".to_owned()
        );
    }

    let step = Request::Step { bytes: u64::MAX }.encode(protocol);
    while Load::of(state, protocol).phase.is_closed() {
        let context = Context { random: node::random(), origin: NodeId(0), term: 0, expiry: None };
        let mut transaction = state.begin(state.time_milliseconds());
        let answer = imports.prepare(&context, &mut transaction, &step);
        transaction.finish();
        Report::read(&answer)?;
    }
    Ok(())
}
