//! `/import`: how far live imports are, and what their followers ask of the leader.

use std::sync::Arc;

use axum::Extension;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use frontend::migration::live::{self, Stage, import_status, refusal};
use frontend::security::audit::{Audit, Kind};
use node::{Reason, StreamId};
use serde::{Deserialize, Serialize};

use crate::{Caller, ProtocolOptions, Shared, starting};

/// A protocol in the answer of `/import`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportLine {
    /// The protocol's name.
    pub protocol: String,
    /// The configuration of this member keeps the port closed until the import is over.
    pub awaits_import: bool,
    /// `none`, `following`, `equal` once both sides were compared, or `open`.
    pub stage: String,
    /// The revision that the data have reached.
    pub revision: u64,
}

pub(crate) async fn show(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    if let Err(unconfirmed) = handle.caught_up_soon().await {
        return (StatusCode::SERVICE_UNAVAILABLE, format!("{unconfirmed}\n")).into_response();
    }
    let view = handle.view();
    let line = |protocol: &ProtocolOptions| {
        let found = import_status(&view, protocol.id);
        let stage = match found.as_ref().map(|found| found.stage) {
            None => "none",
            Some(Stage::Following) => "following",
            Some(Stage::Equal) => "equal",
            Some(Stage::Open) => "open",
        };
        ImportLine {
            protocol: protocol.front_end.name.to_owned(),
            awaits_import: protocol.awaits_import,
            stage: stage.to_owned(),
            revision: found.map_or(0, |found| found.revision),
        }
    };
    Json(shared.admin.all_protocols().map(line).collect::<Vec<_>>()).into_response()
}

pub(crate) async fn order(
    State(shared): State<Arc<Shared>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    let limit = handle.limits().request_bytes;
    let Ok(order) = to_bytes(request.into_body(), limit).await else {
        return refusal(&format!("a change is larger than limits.request_bytes = {limit}: raise it on all members"))
            .into_response();
    };

    if let Some(protocol) = live::load::begun_by(&order)
        && let Err(answer) = crate::backups::load::admit(handle, protocol).await
    {
        return answer;
    }

    let audit = live::audited(&order).map_or_else(Audit::default, |(id, operation)| {
        let protocol = shared.admin.all_protocols().find(|protocol| protocol.id == id);
        let name = protocol.map_or_else(|| format!("protocol {}", id.0), |protocol| protocol.front_end.name.to_owned());
        caller.audit(Kind::Admin).operation(operation).subject(name)
    });
    let decided =
        handle.submit(live::PROTOCOL, StreamId::NONE, crate::backups::load::exempt(&shared.admin, handle, order)).await;
    audit.decided(&decided, |reply| !live::is_refusal(&reply.bytes));

    match decided {
        Ok(reply) => reply.bytes.into_response(),
        // The same order would be refused again until an operator acts.
        Err(failure) => match failure.reason() {
            Reason::TooLarge { .. }
            | Reason::ChangesTooMuch { .. }
            | Reason::UnknownProtocol(_)
            | Reason::OverQuota { .. }
            | Reason::NoSpace { .. } => refusal(&failure.reason().to_string()).into_response(),
            _ => (StatusCode::SERVICE_UNAVAILABLE, format!("{failure}\n")).into_response(),
        },
    }
}
