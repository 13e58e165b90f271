//! From files to the configuration of either end. It knows names of files and their content, no connection.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, InconsistentKeys, ServerConfig, SupportedProtocolVersion};

use crate::authorities::Authorities;
use crate::clients::ClientVerifier;
use crate::der;
use crate::servers::ServerVerifier;
use crate::signatures::provider;

/// Whether clients show certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientCertificates {
    /// They are not asked.
    Ignored,
    /// They may; one that cannot be verified ends the connection all the same.
    Optional,
    /// They must.
    #[default]
    Required,
}

/// Where the files lie, all of them in PEM, and what is asked of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The server's certificate, followed by those that lead from it to the authority.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// Certificates of the authorities whose clients are trusted; needed unless clients are not asked.
    pub client_authorities: Option<PathBuf>,
    /// Whether clients show certificates.
    pub clients: ClientCertificates,
    /// Protocols offered within the handshake (ALPN), the preferred one first; none if empty.
    pub application_protocols: Vec<&'static str>,
}

/// Why there can be no encryption with these files.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read or holds nothing of the kind it should.
    #[error("cannot read {what} from {}: {reason}", file.display())]
    File {
        /// The file.
        file: PathBuf,
        /// What it should hold.
        what: &'static str,
        /// What is wrong, in words.
        reason: String,
    },
    /// Clients are to be verified, but no authority is named.
    #[error("client certificates require a CA file")]
    NoAuthorities,
    /// The parts do not fit together.
    #[error("certificate {} does not match its key or CA: {reason}", certificate.display())]
    Unfit {
        /// The certificate's file.
        certificate: PathBuf,
        /// What is wrong, in words.
        reason: String,
    },
}

impl Settings {
    /// The files that hold certificates.
    pub(crate) fn certificate_files(&self) -> Vec<PathBuf> {
        std::iter::once(&self.certificate).chain(&self.client_authorities).cloned().collect()
    }

    /// Reads the files, for who is dialled.
    pub(crate) fn load(&self) -> Result<ServerConfig, TlsError> {
        let provider = Arc::new(provider());
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| self.unfit(&error))?;
        let builder = match self.clients {
            ClientCertificates::Ignored => builder.with_no_client_auth(),
            asked => builder.with_client_cert_verifier(self.verifier(asked, &provider)?),
        };

        let (chain, key) = self.own()?;
        let key = provider.key_provider.load_private_key(key).map_err(|error| self.unfit(&error))?;
        let certified = chain.first().and_then(|certificate| der::key_of(certificate));
        if key.public_key().is_some_and(|public| Some(public.as_ref()) != certified) {
            return Err(self.unfit(&InconsistentKeys::KeyMismatch.into()));
        }

        let own = SingleCertAndKey::from(CertifiedKey::new(chain, key));
        let mut config = builder.with_cert_resolver(Arc::new(own));
        config.alpn_protocols =
            self.application_protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        if self.clients != ClientCertificates::Ignored {
            // A resumed session shows no certificate, so it would outlast the dates of the client's chain.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        Ok(config)
    }

    /// Reads the files, for who dials and shows the same certificate.
    pub(crate) fn load_connecting(
        &self,
        provider: Arc<CryptoProvider>,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<ClientConfig, TlsError> {
        let servers = ServerVerifier {
            authorities: self.authorities()?,
            algorithms: provider.signature_verification_algorithms,
            verifies_names: true,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .map_err(|error| self.unfit(&error))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(servers));
        let (chain, key) = self.own()?;
        let mut config = builder.with_client_auth_cert(chain, key).map_err(|error| self.unfit(&error))?;
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn own(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
        Ok((certificates(&self.certificate, "certificate")?, private_key(&self.key)?))
    }

    fn unfit(&self, reason: &tokio_rustls::rustls::Error) -> TlsError {
        TlsError::Unfit { certificate: self.certificate.clone(), reason: reason.to_string() }
    }

    fn authorities(&self) -> Result<Authorities, TlsError> {
        let file = self.client_authorities.as_ref().ok_or(TlsError::NoAuthorities)?;
        Authorities::new(certificates(file, AUTHORITY)?.iter()).map_err(|error| no_authority(file, &error))
    }

    fn verifier(
        &self,
        asked: ClientCertificates,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
        let file = self.client_authorities.as_ref().ok_or(TlsError::NoAuthorities)?;
        let authorities = certificates(file, AUTHORITY)?;
        let clients = ClientVerifier::new(authorities, asked == ClientCertificates::Required, provider);
        Ok(Arc::new(clients.map_err(|error| no_authority(file, &error))?))
    }
}

pub(crate) const AUTHORITY: &str = "CA certificate";

pub(crate) fn no_authority(file: &Path, reason: &dyn std::error::Error) -> TlsError {
    TlsError::File { file: file.to_owned(), what: AUTHORITY, reason: reason.to_string() }
}

pub(crate) fn certificates(file: &Path, what: &'static str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let refused = |reason: String| TlsError::File { file: file.to_owned(), what, reason };
    let read = CertificateDer::pem_file_iter(file).map_err(|error| refused(error.to_string()))?;
    let read: Vec<_> = read.collect::<Result<_, _>>().map_err(|error| refused(error.to_string()))?;
    if read.is_empty() { Err(refused("no certificate found".to_owned())) } else { Ok(read) }
}

pub(crate) fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let refused = |reason: String| TlsError::File { file: file.to_owned(), what: "private key", reason };
    PrivateKeyDer::from_pem_file(file).map_err(|error| refused(error.to_string()))
}
