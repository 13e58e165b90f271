//! Verifies the chain from a client's certificate to a trusted authority, by the rules of Go's TLS. They accept certificates of X.509
//! version 1, which have no extensions, and certificates that are trusted themselves. Name constraints are not evaluated here: an
//! authority that has them signs for no client.

use std::fmt;
use std::sync::Arc;

use tokio_rustls::rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use tokio_rustls::rustls::{self, CertificateError, OtherError};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::FromDer as _;
use x509_parser::time::ASN1Time;
use x509_parser::x509::{X509Name, X509Version};

use crate::der;

/// The most signatures that are checked for one client. A client may send many certificates, and each check costs time.
const CHECKS_MAX: usize = 20;

/// The most characters of a name that a refusal repeats. The client chooses the name, and refusals are logged.
const NAME_MAX: usize = 256;

/// The reason why a certificate is refused.
#[derive(thiserror::Error, PartialEq, Eq)]
pub(crate) enum Refusal {
    #[error("invalid client certificate")]
    Malformed,
    #[error("the certificate of {0} has expired or is not yet valid")]
    Time(String),
    #[error("the CA certificate {0} has expired or is not yet valid")]
    AuthorityTime(String),
    #[error("the certificate of {0} is not for clients: its extended key usage lacks clientAuth")]
    Usage(String),
    #[error("the certificate of {0} has a critical extension that is not supported")]
    Extension(String),
    #[error("the certificate of {client} is signed by an unknown CA: {issuer}")]
    Issuer { client: String, issuer: String },
}

/// rustls shows errors of others only by their `Debug`.
impl fmt::Debug for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

impl From<Refusal> for rustls::Error {
    fn from(refusal: Refusal) -> rustls::Error {
        CertificateError::Other(OtherError(Arc::new(refusal))).into()
    }
}

/// A certificate with its parts.
struct Certificate<'a> {
    der: &'a [u8],
    parts: X509Certificate<'a>,
}

/// The certificates among which a chain is searched.
struct Search<'a> {
    authorities: Vec<Certificate<'a>>,
    others: Vec<Certificate<'a>>,
    now: ASN1Time,
    algorithms: &'a [&'static dyn SignatureVerificationAlgorithm],
}

/// Verifies the certificate of a client, which sent `others` along.
pub(crate) fn verify(
    authorities: &[CertificateDer<'_>],
    client: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    now: UnixTime,
    algorithms: &[&'static dyn SignatureVerificationAlgorithm],
) -> Result<(), Refusal> {
    let client = Certificate::read(client).ok_or(Refusal::Malformed)?;
    let now = i64::try_from(now.as_secs()).ok().and_then(|now| ASN1Time::from_timestamp(now).ok());
    let now = now.ok_or_else(|| Refusal::Time(client.name()))?;
    client.check(now)?;
    if authorities.iter().any(|authority| authority.as_ref() == client.der) {
        return Ok(());
    }
    let search = Search { authorities: read_all(authorities), others: read_all(others), now, algorithms };
    if search.leads_to_authority(&[&client], &mut 0) {
        return Ok(());
    }
    Err(Refusal::Issuer { client: client.name(), issuer: shown(client.parts.issuer()) })
}

/// A name as text, cut off where it is very long.
fn shown(name: &X509Name<'_>) -> String {
    name.to_string().chars().take(NAME_MAX).collect()
}

/// Whether a trusted certificate may sign for clients. If it cannot be read here, rustls decides.
pub(crate) fn may_sign(authority: &CertificateDer<'_>) -> bool {
    Certificate::read(authority).is_none_or(|authority| authority.may_sign(true, 0))
}

/// Certificates that cannot be read are left out.
fn read_all<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<Certificate<'a>> {
    certificates.iter().filter_map(|certificate| Certificate::read(certificate)).collect()
}

impl Search<'_> {
    /// Whether the last certificate of the chain is signed by an authority, directly or through other certificates.
    fn leads_to_authority(&self, chain: &[&Certificate<'_>], checks: &mut usize) -> bool {
        let Some(last) = chain.last() else { return false };
        let authorities = self.authorities.iter().map(|authority| (authority, true));
        for (signer, is_authority) in authorities.chain(self.others.iter().map(|other| (other, false))) {
            if !last.names_as_issuer(signer)
                || chain.iter().any(|link| link.is_of_same_key(signer))
                || !signer.may_sign(is_authority, chain.len() - 1)
                || signer.limits_names()
                || signer.check(self.now).is_err()
            {
                continue;
            }
            *checks += 1;
            if *checks > CHECKS_MAX {
                return false;
            }
            if last.is_signed_by(signer, self.algorithms)
                && (is_authority || self.leads_to_authority(&[chain, &[signer]].concat(), checks))
            {
                return true;
            }
        }
        false
    }
}

impl<'a> Certificate<'a> {
    fn read(der: &'a [u8]) -> Option<Certificate<'a>> {
        let (rest, parts) = X509Certificate::from_der(der).ok()?;
        let is_sound = rest.is_empty()
            && parts.tbs_certificate.signature == parts.signature_algorithm
            // No extension stands there twice.
            && parts.extensions_map().is_ok()
            && !parts.extensions().iter().any(|extension| extension.parsed_extension().error().is_some());
        is_sound.then_some(Certificate { der, parts })
    }

    fn name(&self) -> String {
        shown(self.parts.subject())
    }

    /// Checks the rules that hold for clients and for authorities.
    fn check(&self, now: ASN1Time) -> Result<(), Refusal> {
        if !self.parts.validity().is_valid_at(now) {
            return Err(Refusal::Time(self.name()));
        }
        for extension in self.parts.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::ExtendedKeyUsage(usage) if !usage.any && !usage.client_auth => {
                    return Err(Refusal::Usage(self.name()));
                }
                ParsedExtension::ExtendedKeyUsage(_)
                | ParsedExtension::KeyUsage(_)
                | ParsedExtension::BasicConstraints(_)
                | ParsedExtension::SubjectAlternativeName(_)
                | ParsedExtension::CertificatePolicies(_) => {}
                // Also key identifiers: Go refuses critical ones.
                _ if extension.critical => return Err(Refusal::Extension(self.name())),
                _ => {}
            }
        }
        Ok(())
    }

    /// Whether this certificate may sign others. `between` counts the certificates between it and the client's.
    fn may_sign(&self, is_authority: bool, between: usize) -> bool {
        // A certificate of version 1 cannot say that it is an authority. It is one only where the configuration names it.
        let mut may_sign = is_authority && self.parts.version() != X509Version::V3;
        for extension in self.parts.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::BasicConstraints(constraints) => {
                    let reaches = |most: u32| usize::try_from(most).is_ok_and(|most| between <= most);
                    may_sign = constraints.ca && constraints.path_len_constraint.is_none_or(reaches);
                }
                ParsedExtension::KeyUsage(usage) if !usage.key_cert_sign() => return false,
                _ => {}
            }
        }
        may_sign
    }

    /// Whether this certificate has name constraints. rustls evaluates them.
    fn limits_names(&self) -> bool {
        let extensions = self.parts.extensions().iter();
        extensions
            .map(x509_parser::extensions::X509Extension::parsed_extension)
            .any(|parsed| matches!(parsed, ParsedExtension::NameConstraints(_)))
    }

    fn names_as_issuer(&self, signer: &Certificate<'_>) -> bool {
        self.parts.issuer().as_raw() == signer.parts.subject().as_raw()
    }

    fn is_of_same_key(&self, other: &Certificate<'_>) -> bool {
        self.parts.subject().as_raw() == other.parts.subject().as_raw()
            && self.parts.public_key().raw == other.parts.public_key().raw
    }

    fn is_signed_by(
        &self,
        signer: &Certificate<'_>,
        algorithms: &[&'static dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let (Some((signed, signature)), Some(key)) =
            (der::signature_of(self.der), der::typed_key(signer.parts.public_key().raw))
        else {
            return false;
        };
        let fitting = algorithms.iter().find(|algorithm| {
            algorithm.signature_alg_id().as_ref() == signature.algorithm
                && algorithm.public_key_alg_id().as_ref() == key.algorithm
        });
        fitting.is_some_and(|algorithm| algorithm.verify_signature(key.bits, signed, signature.bits).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    #[test]
    fn a_refusal_repeats_only_the_start_of_a_very_long_name() {
        let mut parameters = CertificateParams::default();
        parameters.distinguished_name.push(DnType::CommonName, "a".repeat(10_000));
        let client = parameters.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let refusal = verify(&[], client.der(), &[], UnixTime::now(), &[]).unwrap_err().to_string();
        assert!(refusal.contains("unknown CA: CN=aaa") && refusal.len() < 3 * NAME_MAX, "{refusal}");
    }
}
