//! The pages of protocols. Each runs on its protocol's threads, so a page that blocks or panics hurts no other page. Knows no protocol.

use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use frontend::Pages;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tower_service::Service as _;

use super::access;
use super::host_check::{self, Hosts};

/// The pages of all protocols that are open.
#[derive(Default)]
pub(super) struct ProtocolPages(Mutex<Added>);

#[derive(Default)]
struct Added {
    /// Each protocol's name, pages and lines of the index.
    protocols: Vec<(&'static str, Router, &'static str)>,
    /// All of those pages.
    router: Router,
}

impl ProtocolPages {
    /// Adds or replaces a protocol's pages. The guarded and the private ones answer only under these host names.
    pub(super) fn set(
        &self,
        name: &'static str,
        pages: Pages,
        runtime: &Handle,
        hosts: &Hosts,
        needs_certificate: bool,
    ) {
        let Pages { anywhere, mut guarded, private, index } = pages;
        if private.has_routes() {
            guarded = guarded.merge(private.route_layer(from_fn_with_state(needs_certificate, access::guard)));
        }
        if guarded.has_routes() {
            guarded = guarded.route_layer(from_fn_with_state(hosts.clone(), host_check::guard));
        }
        let mut router = anywhere.merge(guarded);
        if router.has_routes() {
            router = router.route_layer(from_fn_with_state(runtime.clone(), run_on));
        }
        let mut added = self.added();
        added.protocols.retain(|(other, ..)| *other != name);
        added.protocols.push((name, router, index));
        added.router = added.protocols.iter().fold(Router::new(), |all, (_, router, _)| all.merge(router.clone()));
    }

    /// A line for each page.
    pub(super) fn index(&self) -> String {
        let format = |line: &str| {
            let (path, what) = line.trim().split_once("  ").unwrap_or((line, ""));
            format!("  {path:<16} {}\n", what.trim())
        };
        self.added().protocols.iter().flat_map(|(.., index)| index.lines()).map(format).collect()
    }

    /// The page, or the status 404.
    pub(super) async fn answer(&self, request: Request) -> Response {
        let mut router = self.added().router.clone();
        let Ok(response) = router.call(request).await;
        response
    }

    fn added(&self) -> MutexGuard<'_, Added> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes the whole page on the protocol's runtime. The task is cancelled if the client leaves.
async fn run_on(State(runtime): State<Handle>, request: Request, next: Next) -> Response {
    let page = async move {
        #[cfg(debug_assertions)]
        frontend::Scope::current().inspect(|scope| scope.faults.page.trigger());
        let (head, body) = next.run(request).await.into_parts();
        to_bytes(body, usize::MAX).await.map(|bytes| Response::from_parts(head, Body::from(bytes)))
    };
    let mut task = JoinSet::new();
    task.spawn_on(page, &runtime);
    match task.join_next().await {
        Some(Ok(Ok(response))) => response,
        Some(Err(error)) if error.is_cancelled() => {
            (StatusCode::SERVICE_UNAVAILABLE, "the protocol's server is not running: retry\n").into_response()
        }
        _ => (StatusCode::INTERNAL_SERVER_ERROR, "the page failed: see the member's log\n").into_response(),
    }
}
