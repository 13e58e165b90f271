//! `/load`: what `conclave snapshot load` would replace, and the room that it has. Its orders go to `/import`.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use frontend::migration::live::load::{DataUsage, beyond_quota, freed_bytes, refill_limit_bytes};
use frontend::migration::live::refusal;
use node::{Handle, ProtocolId, Reason, StreamId};
use serde::{Deserialize, Serialize};

use crate::{Admin, Shared, starting};

/// The answer of `/load`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// The data of all protocols, without the old versions that give way.
    pub state_bytes: u64,
    /// `quota.hard_bytes`.
    pub quota_hard_bytes: u64,
    /// Bytes that this quota adds for each row.
    pub quota_row_bytes: u64,
    /// Bytes that each protocol may hold although the quota is full.
    pub quota_reserve_bytes: u64,
    /// `NAME.quota_bytes` by the name, where it is set.
    pub protocol_quotas: BTreeMap<String, u64>,
    /// `limits.request_bytes`.
    pub request_bytes: usize,
    /// The data of each protocol, by its name.
    pub protocols: BTreeMap<String, DataUsage>,
    /// The part of `state_bytes` that a load frees if it clears first, by the protocol's name.
    #[serde(default)]
    pub freed_bytes: BTreeMap<String, u64>,
    /// The size of all data that such a load may lead to.
    #[serde(default)]
    pub refill_limit_bytes: u64,
}

pub(crate) async fn show(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    let view = match handle.confirmed_view().await {
        Ok(view) => view,
        Err(unconfirmed) => return (StatusCode::SERVICE_UNAVAILABLE, format!("{unconfirmed}\n")).into_response(),
    };

    let holdings = |data: &frontend::Dataset| {
        (data.name.to_owned(), DataUsage::of(&view, data.protocol.id(), data.protocol.tables(), data.load_rules))
    };
    let front_ends: Vec<_> = shared.admin.front_ends().collect();
    let datasets = frontend::datasets(&front_ends);
    let quota = handle.quota();
    let versions = |data: &frontend::Dataset| quota.old_version_bytes(&view, data.protocol.as_ref());
    let freed = |data: &frontend::Dataset| {
        (data.name.to_owned(), freed_bytes(&view, data, &quota).saturating_sub(versions(data)))
    };

    let quotas = handle.limits().protocol_quotas.iter();
    let report = LoadReport {
        quota_reserve_bytes: quota.reserve_bytes,
        protocol_quotas: quotas.filter_map(|own| Some((own.name.to_owned(), own.bytes?))).collect(),
        state_bytes: quota.counted_bytes(&view) - datasets.iter().map(versions).sum::<u64>(),
        quota_hard_bytes: quota.hard_bytes,
        quota_row_bytes: quota.row_bytes,
        request_bytes: handle.limits().request_bytes,
        protocols: datasets.iter().map(holdings).collect(),
        freed_bytes: datasets.iter().map(freed).collect(),
        refill_limit_bytes: refill_limit_bytes(&view, &datasets, &quota),
    };
    Json(report).into_response()
}

/// Exempts the rows for a cleared protocol from the quota, up to their own limit. Any other order stays as it is.
pub(crate) fn exempt(admin: &Admin, handle: &Handle, order: Bytes) -> Bytes {
    let view = handle.view();
    let quota = handle.quota();
    let datasets = frontend::datasets(&admin.front_ends().collect::<Vec<_>>());
    // The exemption would also pass a full disk.
    if quota.counted_bytes(&view) > refill_limit_bytes(&view, &datasets, &quota) || handle.status().shortage.is_some() {
        return order;
    }
    beyond_quota(&view, &order).unwrap_or(order)
}

/// Makes sure that all members can take the rows of a protocol before its load begins. The error is the answer to the order.
pub(crate) async fn admit(handle: &Handle, protocol: ProtocolId) -> Result<(), Response> {
    // The protocol refuses an empty request, but first the leader checks that all members have its tables.
    match handle.submit(protocol, StreamId::NONE, Bytes::new()).await {
        Ok(_) => Ok(()),
        Err(failure) if matches!(failure.reason(), Reason::UnknownProtocol(_)) => {
            Err(refusal(&failure.reason().to_string()).into_response())
        }
        Err(failure) => Err((StatusCode::SERVICE_UNAVAILABLE, format!("{failure}\n")).into_response()),
    }
}
