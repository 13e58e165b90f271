//! Connection setup between two members, in plain text or with TLS.

use std::io;
use std::time::Duration;

use tls::{MaybeTls, MutualTls};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::handshake::HandshakeError;
use crate::{Encryption, Resolver, connect_to_any};

/// Timeout for resolving a host name. A slower answer serves the next attempt.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for connecting, for each resolved address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// An address of a peer, and whether to use TLS there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Route {
    /// `host:port`.
    pub(super) address: String,
    pub(super) encrypted: bool,
}

/// The routes to try, in the order of `addresses`. If TLS is optional, each address is tried with TLS and then without.
pub(super) fn routes(addresses: impl Iterator<Item = String>, encryption: Option<&Encryption>) -> Vec<Route> {
    let forms: &[bool] = match encryption {
        None => &[false],
        Some(Encryption { optional: false, .. }) => &[true],
        Some(_) => &[true, false],
    };
    let routes =
        addresses.flat_map(|address| forms.iter().map(move |&encrypted| Route { address: address.clone(), encrypted }));
    routes.collect()
}

/// Connects to a peer.
pub(super) async fn dial(
    route: &Route,
    resolver: &Resolver,
    encryption: Option<&Encryption>,
) -> Result<MaybeTls, HandshakeError> {
    let found = resolver.resolve(&route.address, RESOLVE_TIMEOUT).await.map_err(io::Error::from)?;
    let limit = CONNECT_TIMEOUT.saturating_mul(u32::try_from(found.len()).unwrap_or(u32::MAX));
    let socket = timeout(limit, connect_to_any(&found)).await.map_err(|_| HandshakeError::TimedOut)??;
    socket.set_nodelay(true)?;
    match encryption.filter(|_| route.encrypted) {
        Some(encryption) => encrypt(&encryption.mutual, &route.address, socket).await,
        None => Ok(MaybeTls::Plain(socket)),
    }
}

async fn encrypt(mutual: &MutualTls, address: &str, socket: TcpStream) -> Result<MaybeTls, HandshakeError> {
    let encrypted =
        timeout(HANDSHAKE_TIMEOUT, mutual.connect(address, socket)).await.map_err(|_| HandshakeError::TimedOut)?;
    encrypted.map_err(HandshakeError::Handshake)
}

/// Sets up an inbound connection. It uses TLS if its first bytes are a TLS handshake.
pub(super) async fn take(socket: TcpStream, encryption: Option<&Encryption>) -> Result<MaybeTls, HandshakeError> {
    socket.set_nodelay(true)?;
    let encrypted =
        timeout(HANDSHAKE_TIMEOUT, tls::begins_encrypted(&socket)).await.map_err(|_| HandshakeError::TimedOut)?;
    if !encrypted? {
        return Ok(MaybeTls::Plain(socket));
    }
    let mutual = &encryption.ok_or(HandshakeError::Encrypted)?.mutual;
    let encrypted = timeout(HANDSHAKE_TIMEOUT, mutual.accept(socket)).await.map_err(|_| HandshakeError::TimedOut)?;
    encrypted.map_err(HandshakeError::Handshake)
}
