//! Routes that the program adds to the admin address, and an address of their own for them.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::http::request::Parts;
use tls::Acceptor;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::connections::{self, Security, Server};
use crate::{Admin, Role};

/// Pages that check their own callers. Each request has a [`Connection`] in its extensions.
pub trait Mount: Send + Sync {
    /// Whether a request is for [`Mount::pages`].
    fn takes(&self, head: &Parts) -> bool;

    /// The largest body of such a request, in bytes. 64 KiB are always allowed.
    fn body_limit(&self, head: &Parts) -> usize;

    /// Answers every request that it takes. No role and no host name is checked before.
    fn pages(&self) -> Router;

    /// Further routes of the admin address, for operators.
    fn operator_routes(&self) -> Router;

    /// Further routes of the admin address that check the [`crate::Caller`] themselves, and write their own audit lines.
    fn command_routes(&self) -> Router;

    /// Paths and their descriptions, for the index.
    fn index(&self) -> &'static [(&'static str, &'static str)];
}

/// The connection of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connection {
    /// The address of its other end, which may be a proxy.
    pub address: SocketAddr,
    /// The role of the other end.
    pub role: Role,
    /// It uses TLS.
    pub is_encrypted: bool,
}

/// In the extensions of a request to an address of [`serve_mount`].
#[derive(Clone, Copy, Debug)]
pub struct OwnAddress;

/// Serves only the pages of `mount`, until `shutdown` becomes true. With `acceptor`, it takes only TLS.
///
/// Every client has the role monitor. The connections count against the limit of the admin address.
pub async fn serve_mount(
    listener: TcpListener,
    acceptor: Option<Acceptor>,
    admin: Arc<Admin>,
    mount: Arc<dyn Mount>,
    shutdown: watch::Receiver<bool>,
) {
    let router = mount.pages();
    let mount = Some((mount.pages(), mount));
    let server = Server { admin, router, mount, security: Security::Own(acceptor), stop: shutdown };
    connections::serve(listener, server).await;
}
