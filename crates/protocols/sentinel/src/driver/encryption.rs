//! TLS towards servers: the files, their reload, and the check of a server's certificate. Knows no command.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use tls::MaybeTls;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tracing::{info, warn};

use super::DriverSettings;

/// The shortest time between two looks at the files.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The client's side of TLS. New connections use files that have changed.
pub(super) struct Encryption {
    files: Files,
    loaded: Mutex<Loaded>,
}

struct Files {
    authorities: PathBuf,
    /// The member's certificate and its key.
    identity: Option<[PathBuf; 2]>,
    verifies_names: bool,
}

struct Loaded {
    connector: TlsConnector,
    stamps: Vec<Option<(SystemTime, u64)>>,
    checked: Instant,
}

impl Encryption {
    /// Reads the files, which are relative to `base`. `None`: TLS is off.
    pub(super) fn open(settings: &DriverSettings, base: &Path) -> Result<Option<Encryption>, String> {
        let Some(authorities) = &settings.tls_authorities else { return Ok(None) };
        let identity = settings.tls_certificate.as_ref().zip(settings.tls_key.as_ref());
        let files = Files {
            authorities: base.join(authorities),
            identity: identity.map(|(certificate, key)| [base.join(certificate), base.join(key)]),
            verifies_names: settings.tls_verify_names,
        };
        let loaded = Loaded { stamps: files.stamps(), connector: files.load()?, checked: Instant::now() };
        Ok(Some(Encryption { files, loaded: Mutex::new(loaded) }))
    }

    /// The handshake with the server at `host`.
    pub(super) async fn connect(&self, host: &str, socket: TcpStream) -> io::Result<MaybeTls> {
        let name = match ServerName::try_from(host.to_owned()) {
            Ok(name) => name,
            Err(_) => ServerName::IpAddress(socket.peer_addr()?.ip().into()),
        };
        let stream = self.connector().connect(name, socket).await?;
        Ok(MaybeTls::Encrypted(Box::new(stream.into())))
    }

    fn connector(&self) -> TlsConnector {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if loaded.checked.elapsed() >= RELOAD_INTERVAL {
            loaded.checked = Instant::now();
            let stamps = self.files.stamps();
            if stamps != loaded.stamps {
                loaded.stamps = stamps;
                match self.files.load() {
                    Ok(connector) => {
                        loaded.connector = connector;
                        info!("certificates for Redis servers reloaded");
                    }
                    Err(error) => {
                        warn!(%error, "certificates for Redis servers not reloaded, the old ones stay in use");
                    }
                }
            }
        }
        loaded.connector.clone()
    }
}

/// Whether TLS itself has failed, such as by a refused certificate. A closed connection is no such error.
pub(super) fn is_refusal(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.downcast_ref::<Error>().is_some())
}

/// The text of an error of TLS. Redis accepts certificates of X.509 version 1, and its own script makes them with OpenSSL 3.0.
pub(super) fn describe(error: &impl ToString) -> String {
    let text = error.to_string();
    if text.contains("UnsupportedCertVersion") {
        "the certificate has X.509 version 1. Issue it again with an extension, such as subjectAltName".to_owned()
    } else {
        text
    }
}

impl Files {
    fn stamps(&self) -> Vec<Option<(SystemTime, u64)>> {
        let stamp = |file: &PathBuf| {
            let metadata = std::fs::metadata(file).ok()?;
            Some((metadata.modified().ok()?, metadata.len()))
        };
        self.identity.iter().flatten().chain([&self.authorities]).map(stamp).collect()
    }

    fn load(&self) -> Result<TlsConnector, String> {
        const AUTHORITIES: &str = "sentinel.server_tls_authorities";
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(AUTHORITIES, &self.authorities)?);
        if roots.is_empty() {
            return Err(unreadable(AUTHORITIES, &self.authorities, "no valid CA certificate found"));
        }
        let provider = Arc::new(ring::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let verifier = Verifier { roots, algorithms, verifies_names: self.verifies_names };
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let builder = builder.expect("ring supports the default versions").dangerous();
        let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
        let config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some([certificate, key]) => {
                let chain = certificates("sentinel.server_tls_certificate", certificate)?;
                let key = PrivateKeyDer::from_pem_file(key)
                    .map_err(|error| unreadable("sentinel.server_tls_key", key, &error.to_string()))?;
                builder.with_client_auth_cert(chain, key).map_err(|error| {
                    format!(
                        "cannot use sentinel.server_tls_certificate with sentinel.server_tls_key: {}",
                        describe(&error)
                    )
                })?
            }
        };
        Ok(TlsConnector::from(Arc::new(config)))
    }
}

fn unreadable(key: &str, file: &Path, reason: &str) -> String {
    format!("{key}: cannot read {}: {reason}", file.display())
}

fn certificates(key: &str, file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    match CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>) {
        Ok(found) if found.is_empty() => Err(unreadable(key, file, "no certificate found")),
        found => found.map_err(|error| unreadable(key, file, &error.to_string())),
    }
}

/// The rules of rustls, with an optional check of the name. Masters list their replicas by IP addresses, which few certificates have.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
    verifies_names: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(server)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, others, now, self.algorithms.all)?;
        if self.verifies_names {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, server, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, server, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
