//! Fault injection, in debug builds only: `POST /debug/damage` flips one bit of this member's state, `POST /debug/crash` arms a
//! crash site, and `POST /debug/panic` makes a protocol or the member panic.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};

use crate::Shared;

pub(crate) async fn damage(State(shared): State<Arc<Shared>>) -> StatusCode {
    match shared.admin.handle.get() {
        Some(handle) => {
            handle.damage();
            StatusCode::NO_CONTENT
        }
        None => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// The body is the site: `NAME`, or `NAME:N`.
pub(crate) async fn crash(site: String) -> Response {
    match node::crash_sites::arm(&site) {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(problem) => (StatusCode::BAD_REQUEST, problem).into_response(),
    }
}

/// The body is `PROTOCOL:SITE` with a site of [`frontend::isolation::faults::Faults`], or `member:task`. The site `threads` blocks them instead.
pub(crate) async fn panic(State(shared): State<Arc<Shared>>, site: String) -> StatusCode {
    assert!(site != "member:task", "a test asked for this panic");
    let (name, site) = site.split_once(':').unwrap_or_default();
    let Some(scope) = shared.admin.slots.iter().map(|slot| &slot.scope).find(|scope| scope.name == name) else {
        return StatusCode::BAD_REQUEST;
    };
    match site {
        "decision" => scope.faults.decision.arm(),
        "connection" => scope.faults.connection.arm(),
        "poison" => scope.faults.poison.arm(),
        "member" => scope.faults.member.notify_one(),
        "page" => scope.faults.page.arm(),
        "serving" => scope.faults.serving.notify_one(),
        "threads" => scope.faults.block_threads().await,
        _ => return StatusCode::BAD_REQUEST,
    }
    StatusCode::NO_CONTENT
}
