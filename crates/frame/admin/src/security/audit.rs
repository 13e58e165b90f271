//! `/audit`: the newest administrative lines of this member's audit log, for the consoles of all members. Reads no file.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Json;
use frontend::security::audit::RecentLines;
use serde::{Deserialize, Serialize};

use crate::{Admin, Shared};

/// The answer of `/audit`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditReport {
    /// The member that answers.
    pub member: String,
    /// Its start, in milliseconds since 1970. It has no earlier line.
    pub started_unix_milliseconds: u64,
    /// `None` with `audit.level = "off"`.
    pub recent: Option<RecentLines>,
}

impl AuditReport {
    /// The report of this member. Checks no role.
    #[must_use]
    pub fn of(admin: &Admin) -> AuditReport {
        AuditReport {
            member: admin.member().to_owned(),
            started_unix_milliseconds: admin.started_unix_milliseconds(),
            recent: frontend::security::audit::recent(),
        }
    }
}

pub(crate) async fn show(State(shared): State<Arc<Shared>>) -> Json<AuditReport> {
    Json(AuditReport::of(&shared.admin))
}
