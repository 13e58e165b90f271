//! Certificates in files, and clients that trust them.

use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::within;

/// A certificate authority. Its folder has `authority.pem`, and `NAME.pem` with `NAME.key` for each certificate.
pub struct Authority {
    folder: TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Default for Authority {
    fn default() -> Authority {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer =
            CertifiedIssuer::self_signed(parameters, KeyPair::generate().expect("a key")).expect("an authority");
        let authority = Authority { folder: tempfile::tempdir().expect("the temporary folder is writable"), issuer };
        std::fs::write(authority.file("authority.pem"), authority.issuer.pem()).expect("it can be written");
        authority
    }
}

impl Authority {
    /// The folder of its files.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The path of one of its files.
    #[must_use]
    pub fn file(&self, name: &str) -> String {
        self.folder().join(name).display().to_string()
    }

    /// Writes a certificate for this host, with `name` as its common name. Returns the paths of the certificate and its key.
    #[allow(clippy::must_use_candidate, reason = "a test may name the files itself")]
    pub fn sign(&self, name: &str, host: &str, organization: Option<&str>) -> [String; 2] {
        let mut parameters = CertificateParams::new([host.to_owned()]).expect("the host is valid");
        parameters.distinguished_name = DistinguishedName::new();
        if let Some(organization) = organization {
            parameters.distinguished_name.push(DnType::OrganizationName, organization);
        }
        parameters.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("a key");
        let files = self.files(name);
        let certificate = parameters.signed_by(&key, &self.issuer).expect("a certificate");
        std::fs::write(&files[0], certificate.pem()).expect("it can be written");
        std::fs::write(&files[1], key.serialize_pem()).expect("it can be written");
        files
    }

    /// Connects to a server with a certificate for `localhost`. `client` names the client's certificate, and `protocol` is for ALPN.
    pub async fn connect(&self, address: &str, client: Option<&str>, protocol: Option<&str>) -> TlsStream<TcpStream> {
        let socket = TcpStream::connect(address).await.expect("the port is open");
        self.handshake(socket, client, protocol).await.expect("the handshake succeeds")
    }

    /// The same on this connection, for a handshake that may fail.
    pub async fn handshake(
        &self,
        socket: TcpStream,
        client: Option<&str>,
        protocol: Option<&str>,
    ) -> std::io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        roots.add(self.issuer.der().clone()).expect("the authority is valid");
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let builder =
            builder.with_safe_default_protocol_versions().expect("ring has them").with_root_certificates(roots);
        let mut config = match client.map(|name| self.files(name)) {
            Some([certificate, key]) => {
                let chain = vec![CertificateDer::from_pem_file(certificate).expect("it was signed")];
                let key = PrivateKeyDer::from_pem_file(key).expect("it was signed");
                builder.with_client_auth_cert(chain, key).expect("the key fits")
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols.extend(protocol.map(Vec::from));
        let handshake = TlsConnector::from(Arc::new(config)).connect("localhost".try_into().expect("a name"), socket);
        within(handshake).await
    }

    fn files(&self, name: &str) -> [String; 2] {
        ["pem", "key"].map(|extension| self.file(&format!("{name}.{extension}")))
    }
}
