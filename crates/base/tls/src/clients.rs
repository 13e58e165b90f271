//! Verifies the certificates of clients. rustls decides first. It refuses old kinds of certificates that Go's TLS accepts, and so
//! etcd as well. A refused certificate is therefore verified again by the rules of Go's TLS (`chain`).

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved, RootCertStore, SignatureScheme,
};

use crate::authorities::Authorities;
use crate::chain::{self, Refusal};
use crate::der;

/// The verifier of one listener.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    /// rustls lets each of its authorities sign for clients, so it gets only those that may sign.
    signing: Authorities,
    authorities: Vec<CertificateDer<'static>>,
    /// The names of all authorities. A client chooses its certificate by them.
    names: Vec<DistinguishedName>,
    is_required: bool,
    algorithms: WebPkiSupportedAlgorithms,
    provider: Arc<CryptoProvider>,
}

impl ClientVerifier {
    /// Trusts these certificates. Those that are authorities may sign for clients; the others are clients themselves.
    ///
    /// # Errors
    /// One of the certificates cannot be read.
    pub(crate) fn new(
        authorities: Vec<CertificateDer<'static>>,
        is_required: bool,
        provider: &Arc<CryptoProvider>,
    ) -> Result<ClientVerifier, Error> {
        let mut all = RootCertStore::empty();
        for authority in &authorities {
            all.add(authority.clone())?;
        }
        let signing = Authorities::new(authorities.iter().filter(|authority| chain::may_sign(authority)))?;
        let algorithms = provider.signature_verification_algorithms;
        let provider = Arc::clone(provider);
        Ok(ClientVerifier { signing, authorities, names: all.subjects(), is_required, algorithms, provider })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.names
    }

    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let valid = self.signing.valid_at(now).into();
        let usual = WebPkiClientVerifier::builder_with_provider(valid, Arc::clone(&self.provider)).build();
        let refused = match usual.map(|usual| usual.verify_client_cert(client, others, now)) {
            Ok(Ok(verified)) => return Ok(verified),
            Ok(Err(refused)) => refused,
            // No authority is valid.
            Err(_) => CertificateError::UnknownIssuer.into(),
        };
        let Err(refusal) = chain::verify(&self.authorities, client, others, now, self.algorithms.all) else {
            return Ok(ClientCertVerified::assertion());
        };
        if matches!(refusal, Refusal::Issuer { .. })
            && let Some(out_of_date) = self.signing.out_of_date(client, others, now)
        {
            return Err(out_of_date.into());
        }
        Err(if has_alert(&refused) { refused } else { refusal.into() })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        client: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let unknown = || Error::from(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme);
        let (_, algorithms) =
            self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme).ok_or_else(unknown)?;
        let key = der::key_of(client).and_then(der::typed_key).ok_or(CertificateError::BadEncoding)?;
        let fitting = algorithms.iter().find(|algorithm| algorithm.public_key_alg_id().as_ref() == key.algorithm);
        let fitting = fitting.ok_or_else(unknown)?;
        fitting.verify_signature(key.bits, message, signed.signature()).map_err(|_| CertificateError::BadSignature)?;
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        client: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = der::key_of(client).ok_or(CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(message, &SubjectPublicKeyInfoDer::from(key), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Whether TLS has an alert for this reason.
fn has_alert(refused: &Error) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext, UnknownIssuer};
    matches!(
        refused,
        Error::InvalidCertificate(
            Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. } | UnknownIssuer
        )
    )
}
