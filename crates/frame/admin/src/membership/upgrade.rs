//! `/upgrade`: which version each member runs, and the order to finish an upgrade. When it can be finished, the leader decides.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Json, Response};
use node::{Handle, Status, UpgradeStage};
use serde::{Deserialize, Serialize};

use super::members::Failed;
use crate::{Shared, starting};

/// The answer of `/upgrade`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeReport {
    /// The ensemble's name.
    pub ensemble: String,
    /// The peer protocol that all members use. Members with an older version are refused.
    pub peer_protocol: u16,
    /// The upgrade is finished: the members use everything that the version of this member offers.
    pub finished: bool,
    /// Why the upgrade cannot be finished at present.
    pub waits: Option<String>,
    /// When the leader finishes the upgrade by itself, at the earliest. Only the leader tells it.
    pub finishes_unix_milliseconds: Option<u64>,
    /// All members.
    pub members: Vec<VersionLine>,
}

/// One member, as known by the member that answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionLine {
    /// The member's ID.
    pub id: u64,
    /// The member's name.
    pub name: String,
    /// The member that answers has a connection to it.
    pub connected: bool,
    /// The version of its program.
    pub version: Option<String>,
    /// The newest peer protocol that it supports.
    pub newest_peer_protocol: Option<u16>,
}

/// An order that is posted to `/upgrade`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UpgradeOrder {
    /// Use everything that the new version offers, and refuse older ones.
    Finish,
}

impl UpgradeReport {
    fn of(status: &Status) -> UpgradeReport {
        let line = |member: &node::MemberStatus| VersionLine {
            id: node::id_of(member.id),
            name: member.name.clone(),
            connected: member.connected,
            version: member.release.as_ref().map(|(version, _)| version.clone()),
            newest_peer_protocol: member.release.as_ref().map(|(_, newest)| *newest),
        };
        let waits = match &status.upgrade {
            UpgradeStage::Waits(reason) => Some(reason.clone()),
            _ => None,
        };
        UpgradeReport {
            ensemble: status.ensemble.clone(),
            peer_protocol: status.peer_version,
            finished: status.upgrade == UpgradeStage::Finished,
            waits,
            finishes_unix_milliseconds: status.upgrade.finishes_unix_milliseconds(),
            members: status.members.iter().map(line).collect(),
        }
    }
}

pub(crate) async fn show(State(shared): State<Arc<Shared>>) -> Response {
    match shared.admin.status() {
        Some(status) => Json(UpgradeReport::of(&status)).into_response(),
        None => starting(&shared.admin),
    }
}

pub(crate) async fn order(State(shared): State<Arc<Shared>>, Json(order): Json<UpgradeOrder>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    let UpgradeOrder::Finish = order;
    match finish(handle).await {
        Ok(report) => Json(report).into_response(),
        Err(failed) => failed.into_response(),
    }
}

async fn finish(handle: &Handle) -> Result<UpgradeReport, Failed> {
    let report = UpgradeReport::of(&handle.status());
    if report.finished {
        return Ok(report);
    }
    // A leader of an older version would report success, and raise nothing.
    if let Some(why) = report.waits {
        return Err(node::Refused::Invalid(why).into());
    }
    handle.finish_upgrade().await??;
    // The status follows the answer.
    let mut changes = handle.status_changes();
    let finished = changes.wait_for(|status| UpgradeReport::of(status).finished).await;
    let status = finished.map_err(|_| node::Failure::Unknown(node::Reason::Stopping))?;
    Ok(UpgradeReport::of(&status))
}
