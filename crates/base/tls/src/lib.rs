//! TLS for every listener, and between members: certificates from files, taken up again when the files change, and who the
//! peer has proven to be.
//!
//! - [`Acceptor`] turns accepted connections of clients into encrypted ones.
//! - [`MutualTls`] does that for both ends, which trust the same authorities.
//! - [`Connector`] connects to the servers of other systems.
//! - [`Peer`] is what a client's certificate says of the client.
//! - [`Bundle`] holds the certificates of one file.
//! - [`ValidityPeriod`] are the times at which certificates begin and expire.
//!
//! It knows files and connections; it may not know a protocol, a port, or what an identity may do.

mod acceptor;
mod authorities;
mod bundle;
mod chain;
mod clients;
mod connector;
mod der;
mod expiry;
mod files;
mod mutual;
mod peer;
mod probe;
mod reloading;
mod servers;
mod signatures;
#[cfg(test)]
mod tests;

pub use acceptor::{Acceptor, Encrypted, certificate_refusal, peer_of};
pub use bundle::{Bundle, fingerprint};
pub use connector::{Connector, is_refusal};
pub use expiry::{ValidityPeriod, WARNING_SECONDS};
pub use files::{ClientCertificates, Settings, TlsError};
pub use mutual::{Decryptor, Encryptor, MaybeTls, MutualTls};
pub use peer::Peer;
pub use probe::is_offered;

/// The first byte of every TLS connection: a handshake record. No length of a sane frame and no letter begins so.
const FIRST_BYTE: u8 = 0x16;

/// Whether what comes on a connection that was accepted is encrypted. Waits for its first byte, and takes nothing of it.
///
/// # Errors
/// Those of the socket.
pub async fn begins_encrypted(socket: &tokio::net::TcpStream) -> std::io::Result<bool> {
    let mut first = [0];
    let count = socket.peek(&mut first).await?;
    Ok(count == 1 && first == [FIRST_BYTE])
}
