//! Validity periods of certificates, and the warnings in the log before they expire.

use std::path::Path;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_rustls::rustls::pki_types::UnixTime;
use tracing::warn;
use x509_parser::certificate::Validity;
use x509_parser::prelude::FromDer as _;

use crate::bundle::Bundle;
use crate::der;
use crate::files::{AUTHORITY, Settings, TlsError};
use crate::peer::Peer;

const DAY_SECONDS: u64 = 86_400;

/// A certificate that expires within this time gets a warning.
pub const WARNING_SECONDS: u64 = 14 * DAY_SECONDS;

/// When a certificate is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidityPeriod {
    /// Its subject, as in [`Peer::subject`].
    pub subject: String,
    /// Its first second, since 1970.
    pub begin_seconds: u64,
    /// Its last second.
    pub end_seconds: u64,
}

impl ValidityPeriod {
    /// `None` if the bytes are no certificate.
    pub(crate) fn of(certificate: &[u8]) -> Option<ValidityPeriod> {
        let (_, validity) = Validity::from_der(der::validity_onwards(certificate)?).ok()?;
        let [begin_seconds, end_seconds] =
            [validity.not_before, validity.not_after].map(|time| u64::try_from(time.timestamp()).unwrap_or(0));
        let subject = Peer::read(certificate).map(|peer| peer.subject).unwrap_or_default();
        Some(ValidityPeriod { subject, begin_seconds, end_seconds })
    }

    pub(crate) fn include(&self, now: UnixTime) -> bool {
        (self.begin_seconds..=self.end_seconds).contains(&now.as_secs())
    }

    /// The [`Bundle::periods`] of a PEM file.
    ///
    /// # Errors
    /// The file cannot be read, or holds no certificate.
    pub fn in_file(file: &Path) -> Result<Vec<ValidityPeriod>, TlsError> {
        Ok(Bundle::read(file)?.periods())
    }
}

/// A sentence for each certificate in these files that has expired, or expires soon. Broken files are reported when they are loaded.
pub(crate) fn warnings(settings: &Settings, now: UnixTime) -> Vec<String> {
    let authorities = settings.client_authorities.iter().map(|file| (file, AUTHORITY));
    let mut found = Vec::new();
    for (file, what) in authorities.chain([(&settings.certificate, "certificate")]) {
        for ValidityPeriod { subject, end_seconds, .. } in ValidityPeriod::in_file(file).unwrap_or_default() {
            let state = match end_seconds.checked_sub(now.as_secs()) {
                None => "has expired".to_owned(),
                Some(left) if left <= WARNING_SECONDS => format!("expires soon, in {} h", left / 3600),
                Some(_) => continue,
            };
            found.push(format!("{what} {state}: renew {subject:?} in {}", file.display()));
        }
    }
    found
}

/// Logs the warnings of this moment.
fn warn_now(settings: &Settings) {
    for warning in warnings(settings, UnixTime::now()) {
        warn!("{warning}");
    }
}

/// Warns now, and once a day until the result is dropped. Connections may stay for months, so no handshake can be waited for.
pub(crate) fn warn_daily(settings: &Settings) -> JoinSet<()> {
    warn_now(settings);
    let mut task = JoinSet::new();
    let settings = settings.clone();
    // Without a runtime there are no connections either.
    if let Ok(runtime) = Handle::try_current() {
        let daily = async move {
            loop {
                tokio::time::sleep(Duration::from_secs(DAY_SECONDS)).await;
                warn_now(&settings);
            }
        };
        task.spawn_on(daily, &runtime);
    }
    task
}
