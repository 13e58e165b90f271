//! The check `certificates`: whether the files fit together, are valid for this member's hosts, and for how long.

use std::sync::Arc;

use admin::time_format;
use frontend::TlsFiles;
use settings::Mark;
use tls::{Acceptor, ValidityPeriod, WARNING_SECONDS};

use super::finding::{Check, Finding, Severity};
use crate::config::{ADMIN, Configuration, PEER, common};

pub(super) async fn check(configuration: Arc<Configuration>) -> Vec<Finding> {
    let mut findings = check_files(&configuration, time_format::now());
    // The handshake would tell the same once more.
    if findings.iter().all(|finding| finding.severity != Severity::Error) {
        findings.extend(check_peers(&configuration).await);
    }
    findings
}

/// The files of clients' ports, and the dates in all files.
fn check_files(configuration: &Configuration, now: u64) -> Vec<Finding> {
    let stated = common(configuration);
    let mut findings = Vec::new();
    for (key, file) in &stated {
        let Some((section, _)) = key.split_once('.') else { continue };
        // The keys of `[tls]` are those of a listener, without their prefix.
        let prefix = if section == "tls" { "" } else { "tls_" };
        let is_of_port = section == "tls" || Configuration::is_marked(key, Mark::PortTls);
        let is_authority = Configuration::is_marked(key, Mark::Authorities);
        let is_certificate = Configuration::is_marked(key, Mark::Certificate);
        let has_dates = is_authority || is_certificate;
        if !is_of_port || !has_dates {
            continue;
        }

        let dates = match ValidityPeriod::in_file(&configuration.base.join(file)) {
            Ok(dates) => dates,
            Err(problem) => {
                let message = format!("{key} = {file:?}: {problem}. Correct the path or the file");
                findings.push(Finding::error(Check::Certificates, message));
                continue;
            }
        };

        let place = format!("{key} = {file:?}");
        if is_authority {
            findings.extend(judge_authorities(&place, &dates, now));
        } else {
            // A chain is as good as its worst certificate.
            findings.extend(dates.iter().filter_map(|dates| judge(&place, dates, now)).min());
        }

        if is_certificate && section != "peers" {
            let part = |name: &str| stated.get(&format!("{section}.{prefix}{name}")).cloned();
            let key = part("key");
            let client_authorities = part("client_authorities");
            let files = TlsFiles { certificate: Some(file.clone()), key, client_authorities, client_optional: false };
            let acceptor = files.settings(&configuration.base).map(Acceptor::new);
            if let Some(Err(problem)) = acceptor {
                findings.push(Finding::error(Check::Certificates, format!("{section}.{prefix}*: {problem}")));
            }
        }
    }
    findings
}

/// Each authority that is out of date locks its own clients out. That is only a warning while another one is valid.
fn judge_authorities(place: &str, all: &[ValidityPeriod], now: u64) -> Vec<Finding> {
    let judged = |dates: &ValidityPeriod| judge(&format!("{place} ({})", dates.subject), dates, now);
    let is_valid = |dates: &ValidityPeriod| judged(dates).is_none_or(|finding| finding.severity != Severity::Error);
    let severity = if all.iter().any(is_valid) { Severity::Warning } else { Severity::Error };
    all.iter().filter_map(judged).map(|finding| Finding { severity, ..finding }).collect()
}

/// `now` is in milliseconds since 1970.
fn judge(place: &str, dates: &ValidityPeriod, now: u64) -> Option<Finding> {
    let [begin, end] = [dates.begin_seconds, dates.end_seconds].map(|seconds| seconds.saturating_mul(1000));
    let date = time_format::date(end);
    if end <= now {
        Some(Finding::error(Check::Certificates, format!("{place} ended on {date}: renew the certificate")))
    } else if now < begin {
        let message = format!("{place} is not valid before {}: check the clock", time_format::date(begin));
        Some(Finding::error(Check::Certificates, message))
    } else if end - now <= WARNING_SECONDS * 1000 {
        let message = format!("{place} ends in {}, on {date}: renew the certificate", time_format::span(end - now));
        Some(Finding::warning(Check::Certificates, message))
    } else {
        None
    }
}

/// Connects this member's certificate with itself, as its peers do at their addresses for it.
async fn check_peers(configuration: &Configuration) -> Vec<Finding> {
    let refused = |problem: String| Finding::error(Check::Certificates, problem);
    let mutual = match configuration.encryption() {
        Ok(None) => return Vec::new(),
        Ok(Some(encryption)) => encryption.mutual,
        Err(problem) => return vec![refused(format!("peers.tls_*: {problem}"))],
    };
    let own = configuration.own();
    let mut findings = Vec::new();
    for port in [PEER, ADMIN] {
        let Some(address) = own.addresses.get(port) else { continue };
        if let Err(problem) = mutual.check_own_certificate(address).await {
            let place = format!("{address} (members.{port} of {})", own.name);
            findings.push(refused(format!("peers.tls_certificate is refused at {place}: {problem:#}")));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};

    use super::*;
    use crate::config::parse;

    /// A member with a certificate for `host` that ends in `year`.
    fn member(folder: &Path, host: &str, year: i32) -> Arc<Configuration> {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap();
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::new(vec![host.to_owned()]).unwrap();
        parameters.not_after = date_time_ymd(year, 1, 1);
        let certificate = parameters.signed_by(&key, &authority).unwrap().pem();
        for (name, text) in [("all.pem", authority.pem()), ("m1.pem", certificate), ("m1.key", key.serialize_pem())] {
            fs::write(folder.join(name), text).unwrap();
        }
        let text = "ensemble = \"e\"\nmember = \"m1\"\ndata = \"d\"\n[[members]]\nid = 1\nname = \"m1\"\npeer = \"10.0.0.1:1\"\n\
                    etcd = \"10.0.0.1:2\"\nadmin = \"10.0.0.1:3\"\n[peers]\ntls_certificate = \"m1.pem\"\ntls_key = \"m1.key\"\n\
                    tls_authorities = \"all.pem\"\n";
        Arc::new(parse(&folder.join("m1.toml"), text).unwrap().configuration)
    }

    async fn found(host: &str, year: i32) -> Vec<String> {
        let folder = tempfile::tempdir().unwrap();
        let findings = check(member(folder.path(), host, year)).await;
        findings.into_iter().map(|finding| finding.message).collect()
    }

    #[tokio::test]
    async fn certificates_are_checked_as_peers_do() {
        assert_eq!(found("10.0.0.1", 4000).await, [""; 0]);
        let wrong = found("10.0.0.2", 4000).await;
        assert_eq!(wrong.len(), 2, "{wrong:?}");
        assert!(
            wrong[0].starts_with("peers.tls_certificate is refused at 10.0.0.1:1 (members.peer of m1)"),
            "{wrong:?}"
        );
        let ended = ["peers.tls_certificate = \"m1.pem\" ended on 2001-01-01: renew the certificate"];
        assert_eq!(found("10.0.0.1", 2001).await, ended);
    }

    #[tokio::test]
    async fn files_that_are_missing_are_told() {
        let folder = tempfile::tempdir().unwrap();
        let configuration = member(folder.path(), "10.0.0.1", 4000);
        fs::remove_file(folder.path().join("m1.pem")).unwrap();
        let findings = check(configuration).await;
        assert!(findings.len() == 1 && findings[0].message.contains("No such file"), "{findings:?}");
    }

    const NOW: u64 = 100 * 86_400_000;

    fn days(subject: &str, begin: u64, end: u64) -> ValidityPeriod {
        ValidityPeriod { subject: subject.to_owned(), begin_seconds: begin * 86_400, end_seconds: end * 86_400 }
    }

    #[test]
    fn each_authority_is_judged_and_one_valid_authority_is_enough() {
        let judged = |all: &[ValidityPeriod]| judge_authorities("k", all, NOW);
        let old = days("CN=old", 0, 99);
        let early = days("CN=early", 101, 900);
        let valid = days("CN=valid", 0, 900);
        let ended = "k (CN=old) ended on 1970-04-10: renew the certificate";
        assert_eq!(judged(&[old.clone(), valid]), [Finding::warning(Check::Certificates, ended)]);
        let not_yet = "k (CN=early) is not valid before 1970-04-12: check the clock";
        assert_eq!(judged(&[old, early]), [ended, not_yet].map(|text| Finding::error(Check::Certificates, text)));
    }

    #[test]
    fn an_end_that_is_near_is_a_warning() {
        let judged = |end| judge("k = \"f\"", &days("", 0, end), NOW);
        let message = "k = \"f\" ends in 6 days 0 h, on 1970-04-17: renew the certificate";
        assert_eq!(judged(106), Some(Finding::warning(Check::Certificates, message)));
        assert_eq!(judged(115), None);
    }
}
