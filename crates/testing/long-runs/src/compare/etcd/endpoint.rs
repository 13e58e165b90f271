//! The address of a member, and the certificates with which clients log in there.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// A connection with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// The logins of a secure cluster.
#[derive(Clone)]
pub(crate) struct Logins {
    user: TlsConnector,
    root: TlsConnector,
}

impl Logins {
    /// Reads the folder `clients` of `conclave config init`. The user is `app`.
    pub(crate) fn read(clients: &Path) -> anyhow::Result<Logins> {
        Ok(Logins { user: connector(clients, "etcd-app")?, root: connector(clients, "etcd-root")? })
    }
}

fn connector(clients: &Path, name: &str) -> anyhow::Result<TlsConnector> {
    let mut authorities = RootCertStore::empty();
    authorities.add(CertificateDer::from_pem_file(clients.join("members-ca.pem"))?)?;
    let certificate = CertificateDer::from_pem_file(clients.join(format!("{name}.pem")))?;
    let key = PrivateKeyDer::from_pem_file(clients.join(format!("{name}.key")))?;

    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions()?.with_root_certificates(authorities);
    let mut settings = builder.with_client_auth_cert(vec![certificate], key)?;
    settings.alpn_protocols.push(b"h2".into());
    Ok(TlsConnector::from(Arc::new(settings)))
}

/// One member, as its clients reach it.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) address: String,
    /// `None` without TLS and users.
    logins: Option<Logins>,
}

impl Endpoint {
    pub(crate) fn new(address: &str, logins: Option<Logins>) -> Endpoint {
        Endpoint { address: address.to_owned(), logins }
    }

    /// The same member for a client with all rights.
    pub(crate) fn for_root(&self) -> Endpoint {
        let logins = self.logins.clone().map(|Logins { root, .. }| Logins { user: root.clone(), root });
        Endpoint::new(&self.address, logins)
    }

    pub(super) async fn connect(&self) -> anyhow::Result<Box<dyn Socket>> {
        let address: SocketAddr = self.address.parse()?;
        let socket = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        socket.set_nodelay(true)?;
        Ok(match &self.logins {
            Some(logins) => Box::new(logins.user.connect(address.ip().into(), socket).await?),
            None => Box::new(socket),
        })
    }
}
