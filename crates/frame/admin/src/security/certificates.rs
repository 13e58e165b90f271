//! The certificates that members have in use, and the problems of those that expire.

use std::collections::BTreeMap;
use std::path::PathBuf;

use frontend::view::Problem;
use serde::Serialize;
use tls::{Bundle, ValidityPeriod, WARNING_SECONDS};

use crate::{Admin, HostReport, Report};

/// A PEM file that the configuration names.
#[derive(Clone, Debug)]
pub struct CertificateFile {
    /// Its configuration key.
    pub key: String,
    /// Its path.
    pub path: PathBuf,
    /// It holds authorities, of which one valid one is enough. A chain ends with its first certificate that ends.
    pub has_authorities: bool,
}

impl CertificateFile {
    /// Adds the certificates in use to a report. `now` is in milliseconds since 1970.
    pub(crate) fn report_to(&self, host: &mut HostReport, now: u64) {
        let Some(bundle) = Bundle::in_use(&self.path) else { return };
        let periods = bundle.periods().into_iter();
        let end = |period: &ValidityPeriod| period.end_seconds;
        let period = if self.has_authorities { periods.max_by_key(end) } else { periods.min_by_key(end) };
        let Some(period) = period else { return };
        let fingerprint = if self.has_authorities { bundle.set_fingerprint() } else { bundle.first_fingerprint() };
        host.certificate_ends_unix_milliseconds.insert(self.key.clone(), period.end_seconds.saturating_mul(1000));
        host.certificate_fingerprints.insert(self.key.clone(), fingerprint);
        if is_expiring(&period, now / 1000) {
            host.expiring_certificates.push(self.key.clone());
        }
        if period.end_seconds < now / 1000 {
            host.expired_certificates.push(self.key.clone());
        }
    }
}

/// A program renews a short-lived certificate, so that one is a problem only in the last tenth of its life.
fn is_expiring(period: &ValidityPeriod, now_seconds: u64) -> bool {
    let lifetime = period.end_seconds.saturating_sub(period.begin_seconds);
    period.end_seconds.saturating_sub(now_seconds) <= WARNING_SECONDS.min(lifetime / 10)
}

/// The problems of the certificates that have expired, and of those that expire soon.
pub(crate) fn expiry(report: &Report) -> [Problem; 2] {
    let advice = "Renew them: see docs/certificates.md.";
    let mut expired = Problem::critical("certificates_expired", "certificates that have expired", advice);
    let mut expiring = Problem::warning("certificates_expiring", "certificates that expire soon", advice);
    if let Some(host) = &report.host {
        for key in &host.expiring_certificates {
            let problem = if host.expired_certificates.contains(key) { &mut expired } else { &mut expiring };
            problem.add(|| key.clone());
        }
    }
    [expired.local(), expiring.local()]
}

/// Open connections between members stay, so a wrong certificate or CA would show only at the next restart.
pub(crate) async fn own_refusal(admin: &Admin, member: &node::Handle) -> Option<String> {
    let encryption = admin.encryption.as_ref()?;
    let status = member.status();
    let address = &status.member(status.id)?.peer;
    encryption.mutual.check_own_certificate(address).await.err().map(|error| error.to_string())
}

pub(crate) fn refused(report: &Report) -> Option<Problem> {
    let cause = report.host.as_ref()?.certificate_refusal.as_ref()?;
    let advice =
        format!("Correct the certificate or peers.tls_authorities before any member restarts. The cause: {cause}");
    let text = "members whose certificate fails the next handshake between members";
    Some(Problem::warning("certificate_refused", text, &advice).with_count(1).local())
}

/// One content of a certificate file, and the members that use it.
#[derive(Debug, Serialize)]
pub struct CertificateRow {
    /// The configuration key of the file.
    pub key: String,
    /// See [`HostReport::certificate_fingerprints`].
    pub fingerprint: String,
    /// The time at which it expires.
    pub end_unix_milliseconds: u64,
    /// Their names.
    pub members: Vec<String>,
}

/// The certificates of these members, in the order of their keys.
pub(crate) fn rows(reports: &[&Report]) -> Vec<CertificateRow> {
    let mut rows: Vec<CertificateRow> = Vec::new();
    for (name, host) in hosts(reports) {
        for (key, fingerprint) in &host.certificate_fingerprints {
            match rows.iter_mut().find(|row| row.key == *key && row.fingerprint == *fingerprint) {
                Some(row) => row.members.push(name.to_owned()),
                None => rows.push(CertificateRow {
                    key: key.clone(),
                    fingerprint: fingerprint.clone(),
                    end_unix_milliseconds: host.certificate_ends_unix_milliseconds.get(key).copied().unwrap_or(0),
                    members: vec![name.to_owned()],
                }),
            }
        }
    }
    rows.sort_by(|one, other| one.key.cmp(&other.key));
    rows
}

fn hosts<'a>(reports: &[&'a Report]) -> BTreeMap<&'a str, &'a HostReport> {
    reports.iter().filter_map(|report| Some((report.name.as_str(), report.host.as_ref()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_expires_soon_in_its_last_two_weeks_or_its_last_tenth() {
        const DAY: u64 = 86_400;
        let cases = [(825, 810, false), (825, 811, true), (825, 900, true), (10, 8, false), (10, 9, true)];
        for (days, today, expected) in cases {
            let period = ValidityPeriod { subject: String::new(), begin_seconds: 0, end_seconds: days * DAY };
            assert_eq!(is_expiring(&period, today * DAY), expected, "day {today} of {days}");
        }
    }
}
