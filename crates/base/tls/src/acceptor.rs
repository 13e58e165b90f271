//! Encrypts the connections of clients with the certificate of the day. It knows connections, no file.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::{self, CertificateError, ServerConfig};

use crate::expiry;
use crate::files::{Settings, TlsError};
use crate::peer::Peer;
use crate::reloading::Reloading;

/// An encrypted connection.
pub type Encrypted<S> = tokio_rustls::server::TlsStream<S>;

/// Encrypts accepted connections. New connections use changed files within a second, and open ones stay.
#[derive(Debug)]
pub struct Acceptor {
    config: Reloading<ServerConfig>,
    /// The task that warns of certificates that expire.
    _warnings: JoinSet<()>,
}

impl Acceptor {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// [`TlsError`], if they are not there or do not fit together.
    pub fn new(settings: Settings) -> Result<Acceptor, TlsError> {
        Acceptor::looking_every(settings, reload::INTERVAL)
    }

    pub(crate) fn looking_every(settings: Settings, interval: Duration) -> Result<Acceptor, TlsError> {
        let warnings = expiry::warn_daily(&settings);
        let config = Reloading::new(settings.certificate_files(), interval, move || settings.load())?;
        Ok(Acceptor { config, _warnings: warnings })
    }

    /// Performs the handshake. How long it may take is the caller's to limit.
    ///
    /// # Errors
    /// The peer speaks no TLS, offers nothing acceptable, or cannot show the certificate that is asked for.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, connection: S) -> io::Result<Encrypted<S>> {
        TlsAcceptor::from(self.config.get()).accept(connection).await
    }
}

/// The reason why a handshake failed, if the client's certificate is refused or missing. The client learns little of it, so the log
/// should name it.
#[must_use]
pub fn certificate_refusal(error: &io::Error) -> Option<String> {
    match error.get_ref()?.downcast_ref::<rustls::Error>()? {
        // rustls shows only the names of types here.
        rustls::Error::InvalidCertificate(CertificateError::Other(reason)) => Some(reason.to_string()),
        reason @ (rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => {
            Some(reason.to_string())
        }
        _ => None,
    }
}

/// Who the client has proven to be; `None` if it showed no certificate.
pub fn peer_of<S>(connection: &Encrypted<S>) -> Option<Peer> {
    let (_, session) = connection.get_ref();
    Peer::read(session.peer_certificates()?.first()?)
}
