//! A probe that tells whether a server speaks TLS. It sends no secret, and verifies no certificate.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore};

use crate::signatures::provider;

/// The first byte of a record with an alert.
const ALERT: u8 = 0x15;

/// Sends a ClientHello, and tells whether the reply is TLS too. The caller limits the time.
///
/// # Errors
/// The connection fails, or closes without a reply.
pub async fn is_offered(mut socket: TcpStream) -> io::Result<bool> {
    let config = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let mut client =
        ClientConnection::new(Arc::new(config), socket.peer_addr()?.ip().into()).map_err(io::Error::other)?;
    let mut hello = Vec::new();
    client.write_tls(&mut hello)?;
    socket.write_all(&hello).await?;
    Ok(matches!(socket.read_u8().await?, crate::FIRST_BYTE | ALERT))
}
