//! `/load`: what `conclave snapshot load` would replace, and the room that it has. Its orders go to `/import`. Knows no row.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use frontend::live::load::DataUsage;
use frontend::live::refusal;
use node::{Handle, ProtocolId, Reason, StreamId};
use serde::{Deserialize, Serialize};

use crate::{Shared, starting};

/// The answer of `/load`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// The data of all protocols.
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
    let quotas = handle.limits().protocol_quotas.iter();
    let report = LoadReport {
        quota_reserve_bytes: handle.quota().reserve_bytes,
        protocol_quotas: quotas.filter_map(|quota| Some((quota.name.to_owned(), quota.bytes?))).collect(),
        state_bytes: handle.quota().counted_bytes(&view),
        quota_hard_bytes: handle.quota().hard_bytes,
        quota_row_bytes: handle.quota().row_bytes,
        request_bytes: handle.limits().request_bytes,
        protocols: frontend::datasets(&front_ends).iter().map(holdings).collect(),
    };
    Json(report).into_response()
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
