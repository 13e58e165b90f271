//! The pages of protocols. A protocol that awaits a live import adds its pages, and a load replaces them, while the admin address is served. Knows no
//! protocol.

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
    /// The pages of each protocol, with their lines in the index.
    protocols: Vec<(&'static str, Router, String)>,
    /// All of them together.
    router: Router,
}

impl ProtocolPages {
    /// Sets a protocol's pages. The guarded and the private ones answer only under these host names.
    pub(super) fn set(&self, protocol: &'static str, pages: Pages, hosts: &Hosts, needs_certificate: bool) {
        let Pages { anywhere, mut guarded, private, index } = pages;
        if private.has_routes() {
            guarded = guarded.merge(private.route_layer(from_fn_with_state(needs_certificate, door::guard)));
        }
        if guarded.has_routes() {
            guarded = guarded.route_layer(from_fn_with_state(hosts.clone(), site::guard));
        }
        let mut lines = String::new();
        for line in index.lines() {
            let (path, what) = line.trim().split_once("  ").unwrap_or((line, ""));
            lines.push_str(&format!("  {path:<16} {}\n", what.trim()));
        }
        let mut added = self.added();
        added.protocols.retain(|(name, ..)| *name != protocol);
        added.protocols.push((protocol, anywhere.merge(guarded), lines));
        added.router = added.protocols.iter().fold(Router::new(), |all, (_, router, _)| all.merge(router.clone()));
    }

    /// A line for each page.
    pub(super) fn index(&self) -> String {
        self.added().protocols.iter().map(|(.., lines)| lines.as_str()).collect()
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
