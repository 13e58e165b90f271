//! A certificate authority, and the certificates that it signs.

use std::net::IpAddr;

use anyhow::{Context as _, bail, ensure};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose,
};
use time::{Duration, OffsetDateTime};
use x509_parser::asn1_rs::Tag;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};

const AUTHORITY_DAYS: i64 = 3650;

/// Apple's systems refuse a server's certificate with a longer life.
const CERTIFICATE_DAYS: i64 = 825;

/// A certificate and its private key, in PEM.
pub(crate) struct Pair {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

/// The names in a certificate.
pub(super) struct Holder {
    subject: DistinguishedName,
    /// Host names, and IP addresses without brackets.
    hosts: Vec<String>,
}

impl Holder {
    pub(super) fn named(name: &str) -> Holder {
        let mut subject = DistinguishedName::new();
        subject.push(DnType::CommonName, name);
        Holder { subject, hosts: Vec::new() }
    }

    /// The holder of the first certificate in a PEM text.
    pub(super) fn of(certificate: &str) -> anyhow::Result<Holder> {
        read(certificate, |certificate| {
            let host = |name: &GeneralName<'_>| match *name {
                // Members refuse a certificate that has such a name.
                GeneralName::DNSName(name) if name.ends_with('.') => None,
                GeneralName::DNSName(name) => Some(name.to_owned()),
                GeneralName::IPAddress(bytes) => {
                    let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                    Some(short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?.to_string())
                }
                _ => None,
            };
            let names = certificate.subject_alternative_name()?;
            let hosts = names.iter().flat_map(|names| &names.value.general_names).filter_map(host).collect();
            Ok(Holder { subject: subject(certificate)?, hosts })
        })
    }

    /// Adds a host, and says whether it is new. A name in a certificate has no brackets and no final dot.
    pub(super) fn add_host(&mut self, host: &str) -> bool {
        let host = host.trim_matches(['[', ']']).trim_end_matches('.').to_owned();
        let is_new = !self.hosts.contains(&host);
        if is_new {
            self.hosts.push(host);
        }
        is_new
    }

    fn parameters(self, days: i64) -> anyhow::Result<CertificateParams> {
        let mut parameters = CertificateParams::new(self.hosts)?;
        parameters.distinguished_name = self.subject;
        // The clock of a member may be behind.
        parameters.not_before = OffsetDateTime::now_utc() - Duration::days(1);
        parameters.not_after = parameters.not_before + Duration::days(days);
        Ok(parameters)
    }
}

pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
}

impl Authority {
    pub(crate) fn new(name: &str) -> anyhow::Result<Authority> {
        Authority::lasting(name, AUTHORITY_DAYS)
    }

    pub(crate) fn lasting(name: &str, days: i64) -> anyhow::Result<Authority> {
        let mut parameters = Holder::named(name).parameters(days)?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        Ok(Authority { certificate: parameters.self_signed(&key)?.pem(), issuer: Issuer::new(parameters, key) })
    }

    /// An existing CA, which OpenSSL may have made.
    pub(super) fn load(certificate: &str, key: &str) -> anyhow::Result<Authority> {
        let key = KeyPair::from_pem(key).context("its key is no PKCS #8 key without a password")?;
        let parameters = read(certificate, |own| {
            ensure!(*own.public_key().subject_public_key.data == *key.public_key_raw(), "its key is for another CA");
            ensure!(own.validity().is_valid(), "it is not valid now: replace it with --new-ca");
            let mut parameters = CertificateParams::default();
            parameters.distinguished_name = subject(own)?;
            for extension in own.extensions() {
                if let ParsedExtension::SubjectKeyIdentifier(identifier) = extension.parsed_extension() {
                    parameters.key_identifier_method = KeyIdMethod::PreSpecified(identifier.0.to_vec());
                }
            }
            Ok(parameters)
        })?;
        Ok(Authority { issuer: Issuer::new(parameters, key), certificate: certificate.to_owned() })
    }

    pub(crate) fn own(&self) -> Pair {
        Pair { certificate: self.certificate.clone(), key: self.issuer.key().serialize_pem() }
    }

    /// A certificate with a new key, for a client. If the holder has hosts, it is also one for a server.
    pub(super) fn sign(&self, holder: Holder) -> anyhow::Result<Pair> {
        self.sign_lasting(holder, CERTIFICATE_DAYS)
    }

    pub(crate) fn issue_lasting(&self, name: &str, hosts: Vec<String>, days: i64) -> anyhow::Result<Pair> {
        self.sign_lasting(Holder { hosts, ..Holder::named(name) }, days)
    }

    fn sign_lasting(&self, holder: Holder, days: i64) -> anyhow::Result<Pair> {
        let server = (!holder.hosts.is_empty()).then_some(ExtendedKeyUsagePurpose::ServerAuth);
        let mut parameters = holder.parameters(days)?;
        let key = KeyPair::generate()?;
        parameters.extended_key_usages = server.into_iter().chain([ExtendedKeyUsagePurpose::ClientAuth]).collect();
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Python's strict check demands it.
        parameters.use_authority_key_identifier_extension = true;
        Ok(Pair { certificate: parameters.signed_by(&key, &self.issuer)?.pem(), key: key.serialize_pem() })
    }
}

/// Whether a certificate names this CA as its issuer. Both are in PEM.
pub(super) fn is_from(certificate: &str, authority: &str) -> bool {
    let compare = |own: &X509Certificate<'_>| read(authority, |ca| Ok(own.issuer().as_raw() == ca.subject().as_raw()));
    read(certificate, compare).unwrap_or(false)
}

fn read<T>(text: &str, take: impl FnOnce(&X509Certificate<'_>) -> anyhow::Result<T>) -> anyhow::Result<T> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(text.as_bytes()).ok().context("it is no PEM file")?;
    take(&pem.parse_x509().ok().context("it is no certificate")?)
}

/// The subject with the same bytes: clients compare issuers by them, and access lists name users by them.
fn subject(certificate: &X509Certificate<'_>) -> anyhow::Result<DistinguishedName> {
    let mut subject = DistinguishedName::new();
    for attribute in certificate.subject().iter_attributes() {
        let kind: Vec<u64> = attribute.attr_type().iter().into_iter().flatten().collect();
        let text = std::str::from_utf8(attribute.attr_value().data)?;
        let value = match attribute.attr_value().header.tag() {
            Tag::Utf8String => DnValue::Utf8String(text.to_owned()),
            Tag::PrintableString => DnValue::PrintableString(text.try_into()?),
            Tag::Ia5String => DnValue::Ia5String(text.try_into()?),
            _ => bail!("its subject has an unsupported type of string: sign with OpenSSL"),
        };
        subject.push(DnType::from_oid(&kind), value);
    }
    let parts = certificate.subject().iter().count();
    let is_whole = subject.iter().count() == parts && certificate.subject().iter_attributes().count() == parts;
    ensure!(is_whole, "its subject repeats or joins attributes: sign with OpenSSL");
    Ok(subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_in_a_certificate_has_no_final_dot() {
        let authority = Authority::new("ca").unwrap();
        let faulty = authority.issue_lasting("m1", vec!["n1.test.".to_owned()], 9).unwrap();
        let mut holder = Holder::of(&faulty.certificate).unwrap();
        assert_eq!(["n1.test.", "n1.test", "[fd00::1]"].map(|host| holder.add_host(host)), [true, false, true]);
        let renewed = authority.sign(holder).unwrap();
        assert_eq!(Holder::of(&renewed.certificate).unwrap().hosts, ["n1.test", "fd00::1"]);
    }
}
