//! A new certificate authority, and the certificates that it signs. Knows no file.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use time::{Duration, OffsetDateTime};

const AUTHORITY_DAYS: i64 = 3650;

/// Apple's systems refuse a server's certificate with a longer life.
const CERTIFICATE_DAYS: i64 = 825;

/// A certificate and its private key, in PEM.
pub(super) struct Pair {
    pub(super) certificate: String,
    pub(super) key: String,
}

pub(super) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(super) fn new(name: &str) -> anyhow::Result<Authority> {
        let mut parameters = parameters(name, Vec::new(), AUTHORITY_DAYS)?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(Authority(CertifiedIssuer::self_signed(parameters, KeyPair::generate()?)?))
    }

    pub(super) fn own(&self) -> Pair {
        Pair { certificate: self.0.pem(), key: self.0.key().serialize_pem() }
    }

    /// A certificate for a client. With `hosts`, it is also one for a server.
    pub(super) fn issue(&self, name: &str, hosts: Vec<String>) -> anyhow::Result<Pair> {
        let server = (!hosts.is_empty()).then_some(ExtendedKeyUsagePurpose::ServerAuth);
        let (mut parameters, key) = (parameters(name, hosts, CERTIFICATE_DAYS)?, KeyPair::generate()?);
        parameters.extended_key_usages = server.into_iter().chain([ExtendedKeyUsagePurpose::ClientAuth]).collect();
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Python's strict check demands it.
        parameters.use_authority_key_identifier_extension = true;
        Ok(Pair { certificate: parameters.signed_by(&key, &self.0)?.pem(), key: key.serialize_pem() })
    }
}

fn parameters(name: &str, hosts: Vec<String>, days: i64) -> anyhow::Result<CertificateParams> {
    let mut parameters = CertificateParams::new(hosts)?;
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    // The clock of a member may be behind.
    parameters.not_before = OffsetDateTime::now_utc() - Duration::days(1);
    parameters.not_after = parameters.not_before + Duration::days(days);
    Ok(parameters)
}
