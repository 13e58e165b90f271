//! The files by which a port encrypts, as the configuration names them. Each protocol has these keys in its section, and members
//! have them for each other.

use std::path::Path;

use tls::ClientCertificates;

/// See the keys `*.tls_*`. Files are relative to the folder of the configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate with its chain (PEM).
    pub certificate: Option<String>,
    /// Its private key (PEM).
    pub key: Option<String>,
    /// The authorities that sign the certificates of clients (PEM). Without them, clients present none.
    pub client_authorities: Option<String>,
    /// Clients may come without a certificate.
    pub client_optional: bool,
}

impl TlsFiles {
    /// What [`tls::Acceptor`] and [`tls::MutualTls`] need; `None` if no certificate is named.
    #[must_use]
    pub fn settings(&self, base: &Path) -> Option<tls::Settings> {
        let certificate = self.certificate.as_ref()?;
        let key = self.key.as_ref()?;
        let clients = match (&self.client_authorities, self.client_optional) {
            (None, _) => ClientCertificates::Ignored,
            (Some(_), true) => ClientCertificates::Optional,
            (Some(_), false) => ClientCertificates::Required,
        };
        Some(tls::Settings {
            certificate: base.join(certificate),
            key: base.join(key),
            client_authorities: self.client_authorities.as_ref().map(|file| base.join(file)),
            clients,
            application_protocols: Vec::new(),
        })
    }

    /// The keys that are missing beside others, in sentences. The keys begin with `prefix`, as in `PREFIX.tls_key`.
    #[must_use]
    pub fn check(&self, prefix: &str) -> Vec<String> {
        let mut found = Vec::new();
        if self.certificate.is_some() != self.key.is_some() {
            let missing = if self.key.is_none() { "tls_key" } else { "tls_certificate" };
            found.push(format!(
                "{prefix}.{missing} is missing: {prefix}.tls_certificate and {prefix}.tls_key are required together"
            ));
        }
        if self.client_authorities.is_some() && self.certificate.is_none() {
            found.push(format!("{prefix}.tls_client_authorities requires {prefix}.tls_certificate"));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_used_together_and_relative_to_the_configuration() {
        let name = |name: &str| Some(name.to_owned());
        let mut files = TlsFiles { certificate: name("a.pem"), ..TlsFiles::default() };
        assert_eq!(files.settings(Path::new("/etc")).map(|settings| settings.certificate), None);
        assert_eq!(
            files.check("x"),
            ["x.tls_key is missing: x.tls_certificate and x.tls_key are required together".to_owned()]
        );
        files.key = name("/keys/a.pem");
        files.client_authorities = name("ca.pem");
        assert_eq!(files.check("x"), [""; 0]);
        let settings = files.settings(Path::new("/etc")).expect("a certificate and its key are named");
        assert_eq!(settings.certificate, Path::new("/etc/a.pem"));
        assert_eq!(settings.key, Path::new("/keys/a.pem"));
        assert_eq!(settings.clients, ClientCertificates::Required);
        let alone = TlsFiles { client_authorities: name("ca.pem"), ..TlsFiles::default() };
        assert_eq!(alone.check("x"), ["x.tls_client_authorities requires x.tls_certificate".to_owned()]);
    }
}
