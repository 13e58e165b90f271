//! TLS settings of a `zoo.cfg`, for clients and between servers. Nothing that was encrypted or guarded becomes open.

use std::path::Path;

use settings::translation::{Document, SYSTEM_AUTHORITIES, SourceSetting, SourceSettings, system_authorities};

use super::{is_on, open_port, says};

/// The file in PEM that a store of keys or certificates is, or is to be converted to.
fn pem(settings: &SourceSettings, store: &str, document: &mut Document<'_>) -> Option<String> {
    let setting = settings.get(&format!("{store}.location"))?;
    let file = Path::new(&setting.value);
    let says_pem = settings.value(&format!("{store}.type")).is_some_and(|kind| kind.eq_ignore_ascii_case("pem"));
    if says_pem || file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("pem")) {
        return Some(setting.value.clone());
    }
    let converted = file.with_extension("pem").display().to_string();
    document.remark(
        setting,
        &format!(
            "convert it to PEM with `keytool -importkeystore` and `openssl pkcs12 -nodes`, and save it as {converted}"
        ),
    );
    Some(converted)
}

fn stores<'a>(settings: &'a SourceSettings, prefix: &str) -> Vec<&'a SourceSetting> {
    let names = ["keyStore.location", "trustStore.location"];
    names.iter().filter_map(|name| settings.get(&format!("{prefix}.{name}"))).collect()
}

/// Connections of clients. They must show a certificate unless `ssl.clientAuth` says otherwise.
pub(super) fn clients(settings: &SourceSettings, document: &mut Document<'_>) {
    let port = open_port(settings, "secureClientPort");
    let is_unified = is_on(settings, "client.portUnification", document);
    if port.is_none() && !is_unified {
        for setting in stores(settings, "ssl") {
            document.remark(
                setting,
                "ignored, because TLS for clients is off without secureClientPort or client.portUnification",
            );
        }
        return;
    }

    let Some(key) = pem(settings, "ssl.keyStore", document) else {
        return document.problems.push(
            "TLS for clients needs a key store: add ssl.keyStore.location to this file, or pass --jvm-flags".to_owned(),
        );
    };
    // For a server without a plain port, the translation of the ports replaces this mode.
    if is_unified {
        document.put("zookeeper.tls_mode", "optional");
    }
    // The file holds the key as well; so may ours.
    document.put("zookeeper.tls_certificate", &key);
    document.put("zookeeper.tls_key", &key);

    match settings.value("ssl.clientAuth").map(str::to_lowercase).as_deref() {
        Some("none") => {
            if let Some(setting) = settings.get("ssl.trustStore.location") {
                document.remark(setting, "ignored with ssl.clientAuth=none. Clients present no certificate, as before");
            }
            return;
        }
        Some("want") => document.put("zookeeper.tls_client_optional", "true"),
        None | Some("need") => {}
        Some(other) => document.problems.push(format!("ssl.clientAuth={other}: must be `need`, `want` or `none`")),
    }

    let authorities = pem(settings, "ssl.trustStore", document).unwrap_or_else(|| {
        document.remarks.push(format!("ssl.trustStore.location is not set: {SYSTEM_AUTHORITIES}"));
        system_authorities()
    });
    document.put("zookeeper.tls_client_authorities", &authorities);
}

/// Connections between servers. Here both sides always know each other by certificates.
pub(super) fn peers(settings: &SourceSettings, document: &mut Document<'_>) {
    if !is_on(settings, "sslQuorum", document) {
        for setting in stores(settings, "ssl.quorum") {
            document.remark(setting, "ignored without sslQuorum=true. Members connect without TLS, as before");
        }
        if is_on(settings, "quorum.auth.serverRequireSasl", document) {
            document.problems.push(
                "quorum.auth.serverRequireSasl=true: SASL between members is not supported. Set sslQuorum=true with a key store and a \
                 trust store, or remove this line to continue without authentication between members"
                    .to_owned(),
            );
        }
        return;
    }

    let key = pem(settings, "ssl.quorum.keyStore", document);
    let authorities = pem(settings, "ssl.quorum.trustStore", document);
    let (Some(key), Some(authorities)) = (key, authorities) else {
        return document.problems.push(
            "sslQuorum=true: TLS between members needs a key store and a trust store. Add ssl.quorum.keyStore.location and \
             ssl.quorum.trustStore.location to this file, or pass --jvm-flags"
                .to_owned(),
        );
    };

    document.put("peers.tls_certificate", &key);
    document.put("peers.tls_key", &key);
    document.put("peers.tls_authorities", &authorities);
    let is_optional = is_on(settings, "portUnification", document);
    if is_optional {
        document.put("peers.tls_optional", "true");
    }

    match settings.get("quorum.auth.serverRequireSasl").filter(|setting| says(setting, document)) {
        Some(setting) if is_optional => document.refuse(
            setting,
            "SASL between members is not supported, and portUnification=true admits members without a certificate. Remove one of both",
        ),
        Some(setting) => document.remark(setting, "ignored: members authenticate by their certificates instead"),
        None => {}
    }
}
