//! TLS towards the servers of other systems, with or without a client certificate. It knows files and connections, no protocol.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, Error};

use crate::authorities::Authorities;
use crate::files::{AUTHORITY, TlsError, certificates, no_authority, private_key};
use crate::mutual::MaybeTls;
use crate::reloading::Reloading;
use crate::servers::ServerVerifier;
use crate::signatures::provider;

/// The client's side of TLS. New connections use changed files within a second.
#[derive(Clone, Debug)]
pub struct Connector(Reloading<ClientConfig>);

impl Connector {
    /// Trusts the CA certificates in `authorities`. `identity` names the client certificate and its key. All files are PEM.
    ///
    /// # Errors
    /// A file cannot be read, or the key does not match the certificate.
    pub fn new(authorities: &Path, identity: Option<(&Path, &Path)>) -> Result<Connector, TlsError> {
        Connector::with_names(authorities, identity, true)
    }

    /// The same. Without `verifies_names`, a server's certificate need not name its host.
    ///
    /// # Errors
    /// As [`Connector::new`].
    pub fn with_names(
        authorities: &Path,
        identity: Option<(&Path, &Path)>,
        verifies_names: bool,
    ) -> Result<Connector, TlsError> {
        let authorities = authorities.to_owned();
        let identity = identity.map(|(certificate, key)| (certificate.to_owned(), key.to_owned()));
        let files = identity.iter().map(|(certificate, _)| certificate).chain([&authorities]).cloned().collect();
        Reloading::new(files, reload::INTERVAL, move || load(&authorities, identity.as_ref(), verifies_names))
            .map(Connector)
    }

    /// The handshake with a server whose certificate must name `host`. The caller limits its time.
    ///
    /// # Errors
    /// The server speaks no TLS, or its certificate is not trusted or is for another host.
    pub async fn connect(&self, host: &str, connection: TcpStream) -> io::Result<MaybeTls> {
        let name = match ServerName::try_from(host.to_owned()) {
            Ok(name) => name,
            // No certificate can have such a name.
            Err(_) => ServerName::IpAddress(connection.peer_addr()?.ip().into()),
        };
        let connected = TlsConnector::from(self.0.get()).connect(name, connection).await?;
        Ok(MaybeTls::Encrypted(Box::new(connected.into())))
    }
}

fn load(
    authorities: &Path,
    identity: Option<&(PathBuf, PathBuf)>,
    verifies_names: bool,
) -> Result<ClientConfig, TlsError> {
    let all = certificates(authorities, AUTHORITY)?;
    // A system's file may hold some certificates that rustls cannot read.
    let is_readable = |one| Authorities::new(std::iter::once(one)).is_ok();
    let has_readable = all.iter().any(is_readable);
    let trusted = Authorities::new(all.iter().filter(|one| !has_readable || is_readable(one)));
    let authorities = trusted.map_err(|error| no_authority(authorities, &error))?;

    let provider = Arc::new(provider());
    let servers =
        ServerVerifier { authorities, algorithms: provider.signature_verification_algorithms, verifies_names };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(servers));

    let config = match identity {
        None => builder.with_no_client_auth(),
        Some((certificate, key)) => builder
            .with_client_auth_cert(certificates(certificate, "certificate")?, private_key(key)?)
            .map_err(|error| TlsError::Unfit { certificate: certificate.to_owned(), reason: error.to_string() })?,
    };
    Ok(config)
}

/// Whether TLS itself has failed, such as by a refused certificate. A closed connection is no such error.
#[must_use]
pub fn is_refusal(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.downcast_ref::<Error>().is_some())
}
