//! The pages of protocols. A protocol that awaits a live import adds its pages while the admin address is served. Knows no protocol.

use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::extract::Request;
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use server::Pages;
use tower_service::Service as _;

use super::door;
use super::site::{self, Hosts};

/// The pages of all protocols that are open.
#[derive(Default)]
pub(super) struct ProtocolPages(Mutex<Added>);

#[derive(Default)]
struct Added {
    router: Router,
    index: String,
}

impl ProtocolPages {
    /// Adds pages. The guarded and the private ones answer only under these host names.
    pub(super) fn add(&self, pages: Pages, hosts: &Hosts, needs_certificate: bool) {
        let Pages { anywhere, mut guarded, private, index } = pages;
        if private.has_routes() {
            guarded = guarded.merge(private.route_layer(from_fn_with_state(needs_certificate, door::guard)));
        }
        if guarded.has_routes() {
            guarded = guarded.route_layer(from_fn_with_state(hosts.clone(), site::guard));
        }
        let mut added = self.added();
        added.router = std::mem::take(&mut added.router).merge(anywhere).merge(guarded);
        for line in index.lines() {
            let (path, what) = line.trim().split_once("  ").unwrap_or((line, ""));
            added.index.push_str(&format!("  {path:<16} {}\n", what.trim()));
        }
    }

    /// A line for each page.
    pub(super) fn index(&self) -> String {
        self.added().index.clone()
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
