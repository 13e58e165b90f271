//! Verifies servers by `backup.s3_authorities` and the system's authorities.
//!
//! OpenSSL marks self-signed certificates with `CA:TRUE`, which rustls refuses for a server. So a certificate that the file itself holds
//! needs no chain. Its name, its dates and the signature of the handshake are still checked.

use std::sync::Arc;

use rustls_platform_verifier::Verifier;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::crypto::ring::default_provider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

/// The settings of TLS for a client that also trusts these certificates.
pub(super) fn configuration(pem: &str) -> Result<ClientConfig, Error> {
    let verifier = Arc::new(ServerVerifier::new(pem)?);
    let builder =
        ClientConfig::builder_with_provider(Arc::new(default_provider())).with_safe_default_protocol_versions()?;
    let mut configuration = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    configuration.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(configuration)
}

#[derive(Debug)]
struct ServerVerifier {
    listed: Vec<CertificateDer<'static>>,
    chains: Verifier,
}

impl ServerVerifier {
    fn new(pem: &str) -> Result<ServerVerifier, Error> {
        let listed: Result<Vec<CertificateDer<'static>>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
        let listed = listed.map_err(|_| CertificateError::BadEncoding)?;
        let chains = Verifier::new_with_extra_roots(listed.clone(), Arc::new(default_provider()))?;
        Ok(ServerVerifier { listed, chains })
    }
}

fn check_dates(certificate: &[u8], now: UnixTime) -> Result<(), CertificateError> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < parsed.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > parsed.validity().not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    Ok(())
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.listed.iter().any(|listed| listed[..] == server[..]) {
            return self.chains.verify_server_cert(server, others, name, ocsp_response, now);
        }
        check_dates(server, now)?;
        verify_server_name(&ParsedCertificate::try_from(server)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, server, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, server, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn self_signed() -> rcgen::Certificate {
        let mut parameters = rcgen::CertificateParams::new(vec!["store".to_owned()]).unwrap();
        parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        parameters.not_before = rcgen::date_time_ymd(2020, 1, 1);
        parameters.not_after = rcgen::date_time_ymd(2030, 1, 1);
        parameters.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap()
    }

    #[test]
    fn a_listed_certificate_is_trusted_only_for_its_name_and_dates() {
        let listed = self_signed();
        let verifier = ServerVerifier::new(&listed.pem()).unwrap();
        let verify = |server: &rcgen::Certificate, name: &str, year: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 365 * 86_400));
            verifier.verify_server_cert(server.der(), &[], &ServerName::try_from(name).unwrap(), &[], now).err()
        };
        assert_eq!(verify(&listed, "store", 2025), None);
        assert_eq!(verify(&listed, "store", 2019), Some(Error::from(CertificateError::NotValidYet)));
        assert_eq!(verify(&listed, "store", 2031), Some(Error::from(CertificateError::Expired)));
        assert!(verify(&listed, "other", 2025).is_some());
        assert!(verify(&self_signed(), "store", 2025).is_some());
    }
}
