//! Connection setup between two members, in plain text or with TLS. It may not know who speaks on it, or what is said.

use std::io;
use std::time::Duration;

use tls::{MaybeTls, MutualTls};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::handshake::HandshakeError;
use crate::Encryption;

/// The addresses that a name stands for must be known within this time.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(30);
/// An attempt to connect to one of them is given up after this time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A handshake is given up after this time.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// Where and how to try a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Route {
    /// `host:port`.
    pub(super) address: String,
    pub(super) encrypted: bool,
}

/// How to try a peer that may be at these addresses, the best first.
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

/// Dials. Each address that a name stands for has its own time, and finding them out has more: where one of the servers for
/// names is gone, the system asks the next only after seconds.
pub(super) async fn dial(route: &Route, encryption: Option<&Encryption>) -> Result<MaybeTls, HandshakeError> {
    let found = timeout(RESOLVE_TIMEOUT, lookup_host(&route.address)).await.map_err(|_| HandshakeError::Late)??;
    let mut problem = HandshakeError::Broken(io::Error::other("host name not found"));
    for address in found {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(socket)) => {
                socket.set_nodelay(true)?;
                return match encryption.filter(|_| route.encrypted) {
                    Some(encryption) => encrypt(&encryption.mutual, &route.address, socket).await,
                    None => Ok(MaybeTls::Plain(socket)),
                };
            }
            Ok(Err(broken)) => problem = broken.into(),
            Err(_) => problem = HandshakeError::Late,
        }
    }
    Err(problem)
}

async fn encrypt(mutual: &MutualTls, address: &str, socket: TcpStream) -> Result<MaybeTls, HandshakeError> {
    let encrypted =
        timeout(HANDSHAKE_TIMEOUT, mutual.connect(address, socket)).await.map_err(|_| HandshakeError::Late)?;
    encrypted.map_err(HandshakeError::Handshake)
}

/// Takes a connection that somebody dialled, encrypted if it begins so.
pub(super) async fn take(socket: TcpStream, encryption: Option<&Encryption>) -> Result<MaybeTls, HandshakeError> {
    socket.set_nodelay(true)?;
    let encrypted =
        timeout(HANDSHAKE_TIMEOUT, tls::begins_encrypted(&socket)).await.map_err(|_| HandshakeError::Late)?;
    if !encrypted? {
        return Ok(MaybeTls::Plain(socket));
    }
    let mutual = &encryption.ok_or(HandshakeError::Encrypted)?.mutual;
    let encrypted = timeout(HANDSHAKE_TIMEOUT, mutual.accept(socket)).await.map_err(|_| HandshakeError::Late)?;
    encrypted.map_err(HandshakeError::Handshake)
}
