//! Translates etcd's TLS settings. A port that needed TLS or a client certificate still needs it.

use settings::translation::{
    Document, SYSTEM_AUTHORITIES, SourceSetting, SourceSettings, system_authorities, yes_or_no,
};

use super::addresses::Url;

/// Whether the flag says yes. What says neither yes nor no is refused.
fn says(settings: &SourceSettings, flag: &str, document: &mut Document<'_>) -> bool {
    let Some(setting) = settings.get(flag) else { return false };
    let answer = yes_or_no(&setting.value);
    if answer.is_none() {
        document.refuse(setting, "must be true or false");
    }
    answer == Some(true)
}

/// Those of these flags that are set, for an error about all of them.
fn named(settings: &SourceSettings, flags: &[&str]) -> String {
    let named: Vec<String> = flags.iter().filter_map(|flag| settings.get(flag)).map(SourceSetting::named).collect();
    named.join(", ")
}

/// Whether the URLs of a flag are encrypted: one of them is enough, as there is one kind of port here. `None` if they do not say.
pub(super) fn is_encrypted(settings: &SourceSettings, flag: &str) -> Option<bool> {
    let urls: Vec<bool> =
        settings.value(flag)?.split(',').filter_map(|url| Url::read(url).ok()?.is_encrypted).collect();
    if urls.is_empty() { None } else { Some(urls.contains(&true)) }
}

/// Connections of clients. Authorities alone are enough for etcd to demand certificates; so is the demand alone, and then the
/// system's authorities count.
pub(super) fn clients(settings: &SourceSettings, document: &mut Document<'_>) {
    let demands = says(settings, "client-cert-auth", document);
    let makes_its_own = says(settings, "auto-tls", document);
    let files = ["cert-file", "key-file", "trusted-ca-file"].map(|flag| settings.get(flag));
    let is_encrypted = is_encrypted(settings, "listen-client-urls");

    if is_encrypted == Some(false) {
        let demand = if demands { settings.get("client-cert-auth") } else { None };
        let own = if makes_its_own { settings.get("auto-tls") } else { None };
        for setting in files.into_iter().flatten().chain(demand).chain(own) {
            document.remark(
                setting,
                "ignored, because --listen-client-urls uses http://. Clients connect without TLS, as before",
            );
        }
        return;
    }

    match files {
        [Some(certificate), Some(key), authorities] => {
            document.set("etcd.tls_certificate", &certificate.value, certificate);
            document.set("etcd.tls_key", &key.value, key);
            if let Some(authorities) = authorities {
                document.set("etcd.tls_client_authorities", &authorities.value, authorities);
            } else if demands {
                document.put("etcd.tls_client_authorities", &system_authorities());
                document.remarks.push(format!("--client-cert-auth without --trusted-ca-file: {SYSTEM_AUTHORITIES}"));
            }
        }
        [None, None, None] if !demands && !makes_its_own && is_encrypted.is_none() => {}
        _ => {
            let flags =
                ["client-cert-auth", "auto-tls", "cert-file", "key-file", "trusted-ca-file", "listen-client-urls"];
            document.problems.push(format!(
                "{}: TLS for clients needs a server certificate. Set both --cert-file and --key-file",
                named(settings, &flags)
            ));
        }
    }
}

/// Connections between members. Here both sides always know each other by certificates of one authority.
pub(super) fn peers(settings: &SourceSettings, document: &mut Document<'_>) {
    let switches = ["peer-auto-tls", "peer-client-cert-auth"];
    let switched_on: Vec<&SourceSetting> =
        switches.iter().filter(|flag| says(settings, flag, document)).filter_map(|flag| settings.get(flag)).collect();
    let flags = ["peer-cert-file", "peer-key-file", "peer-trusted-ca-file"];
    let files: Vec<&SourceSetting> = flags.iter().filter_map(|flag| settings.get(flag)).collect();
    let urls = ["listen-peer-urls", "initial-advertise-peer-urls"];
    let is_encrypted = urls.iter().find_map(|flag| is_encrypted(settings, flag));

    if is_encrypted == Some(false) {
        for setting in files.into_iter().chain(switched_on) {
            document
                .remark(setting, "ignored, because the peer URLs use http://. Members connect without TLS, as before");
        }
    } else if let [certificate, key, authorities] = files[..] {
        document.set("peers.tls_certificate", &certificate.value, certificate);
        document.set("peers.tls_key", &key.value, key);
        document.set("peers.tls_authorities", &authorities.value, authorities);
    } else if !files.is_empty() || is_encrypted.is_some() || !switched_on.is_empty() {
        document.problems.push(format!(
            "{}: TLS between members needs certificates of one certificate authority (CA). Set --peer-cert-file, --peer-key-file and \
             --peer-trusted-ca-file",
            named(settings, &[&switches[..], &flags[..], &urls[..]].concat())
        ));
    }
}
