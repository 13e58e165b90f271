//! The certificates of one PEM file: their dates, their fingerprint, and the CAs that two files share.

use std::path::Path;

use data_encoding::HEXUPPER;
use ring::digest::{SHA256, digest};
use tokio_rustls::rustls::pki_types::CertificateDer;

use crate::der;
use crate::expiry::ValidityPeriod;
use crate::files::{TlsError, certificates};

/// A chain of certificates, or a list of CAs. It is never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bundle(Vec<CertificateDer<'static>>);

impl Bundle {
    /// Reads a PEM file.
    ///
    /// # Errors
    /// The file cannot be read, or holds no certificate.
    pub fn read(file: &Path) -> Result<Bundle, TlsError> {
        certificates(file, "certificate").map(Bundle)
    }

    /// The dates of its certificates. A certificate is left out if a renewed one continues it without a gap: one with the same
    /// subject and the same key.
    #[must_use]
    pub fn periods(&self) -> Vec<ValidityPeriod> {
        let all: Vec<_> = self.0.iter().filter_map(|der| Some((ValidityPeriod::of(der)?, der::key_of(der)?))).collect();
        let is_renewed = |old: &ValidityPeriod, old_key: &[u8]| {
            let continues =
                |new: &ValidityPeriod| new.begin_seconds <= old.end_seconds && old.end_seconds < new.end_seconds;
            all.iter().any(|(new, key)| new.subject == old.subject && *key == old_key && continues(new))
        };
        all.iter().filter(|(dates, key)| !is_renewed(dates, key)).map(|(dates, _)| dates.clone()).collect()
    }

    /// The fingerprint of the first certificate of a chain.
    #[must_use]
    pub fn first_fingerprint(&self) -> String {
        fingerprint(&self.0[0])
    }

    /// One fingerprint of all certificates, whatever their order.
    #[must_use]
    pub fn set_fingerprint(&self) -> String {
        let mut all: Vec<&[u8]> = self.0.iter().map(|certificate| &**certificate).collect();
        all.sort_unstable();
        all.dedup();
        fingerprint(&all.concat())
    }

    /// Whether a client that one of these CAs has certified is trusted by `others` too: they hold that CA, or its issuer.
    #[must_use]
    pub fn is_trusted_by(&self, others: &Bundle) -> bool {
        self.0.iter().any(|own| {
            let issuer = der::issuer_of(own).filter(|issuer| der::subject_of(own) != Some(*issuer));
            others.0.iter().any(|other| {
                der::key_of(own) == der::key_of(other) || (issuer.is_some() && issuer == der::subject_of(other))
            })
        })
    }
}

/// SHA-256 in hexadecimal digits.
#[must_use]
pub fn fingerprint(bytes: &[u8]) -> String {
    HEXUPPER.encode(digest(&SHA256, bytes).as_ref())
}
