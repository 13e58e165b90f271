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
pub(crate) struct Pair {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn new(name: &str) -> anyhow::Result<Authority> {
        Authority::lasting(name, AUTHORITY_DAYS)
    }

    pub(crate) fn lasting(name: &str, days: i64) -> anyhow::Result<Authority> {
        let mut parameters = parameters(name, Vec::new(), days)?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(Authority(CertifiedIssuer::self_signed(parameters, KeyPair::generate()?)?))
    }

    pub(crate) fn own(&self) -> Pair {
        Pair { certificate: self.0.pem(), key: self.0.key().serialize_pem() }
    }

    /// A certificate for a client. With `hosts`, it is also one for a server.
    pub(crate) fn issue(&self, name: &str, hosts: Vec<String>) -> anyhow::Result<Pair> {
        self.issue_lasting(name, hosts, CERTIFICATE_DAYS)
    }

    pub(crate) fn issue_lasting(&self, name: &str, hosts: Vec<String>, days: i64) -> anyhow::Result<Pair> {
        let server = (!hosts.is_empty()).then_some(ExtendedKeyUsagePurpose::ServerAuth);
        let mut parameters = parameters(name, hosts, days)?;
        let key = KeyPair::generate()?;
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
