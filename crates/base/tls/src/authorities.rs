//! The trusted authorities with their dates. rustls does not check the dates of an authority, so each handshake gets only those that
//! are valid at its time.

use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::{CertificateError, Error, RootCertStore};

use crate::chain::Refusal;
use crate::der;
use crate::expiry::ValidityPeriod;

/// Certificates that may sign others.
#[derive(Debug)]
pub(crate) struct Authorities {
    store: RootCertStore,
    /// In the order of the store.
    dates: Vec<ValidityPeriod>,
}

impl Authorities {
    /// # Errors
    /// One of the certificates cannot be read.
    pub(crate) fn new<'a>(certificates: impl Iterator<Item = &'a CertificateDer<'a>>) -> Result<Authorities, Error> {
        let mut store = RootCertStore::empty();
        let mut dates = Vec::new();
        for certificate in certificates {
            store.add(certificate.clone())?;
            dates.push(ValidityPeriod::of(certificate).ok_or(CertificateError::BadEncoding)?);
        }
        Ok(Authorities { store, dates })
    }

    /// The authorities that are valid at this time.
    pub(crate) fn valid_at(&self, now: UnixTime) -> RootCertStore {
        let valid = self.store.roots.iter().zip(&self.dates).filter(|(_, dates)| dates.include(now));
        valid.map(|(root, _)| root.clone()).collect()
    }

    /// The reason to give for a chain that leads to no valid authority, if it names one that is not valid at this time.
    pub(crate) fn out_of_date(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Option<Refusal> {
        let issuers = || others.iter().chain([own]).filter_map(|certificate| der::issuer_of(certificate));
        let mut invalid = self.store.roots.iter().zip(&self.dates).filter(|(_, dates)| !dates.include(now));
        let (_, dates) = invalid.find(|(root, _)| issuers().any(|issuer| issuer == root.subject.as_ref()))?;
        Some(Refusal::AuthorityTime(dates.subject.clone()))
    }
}
