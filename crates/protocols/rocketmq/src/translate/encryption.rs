//! Translation of RocketMQ's TLS settings. No connection that was encrypted or authenticated becomes open.

use settings::translation::{Document, SourceSettings};

const MODE: &str = "tls.server.mode";
const CLIENT_AUTH: &str = "tls.server.need.client.auth";
const CERTIFICATE: &str = "tls.server.certPath";
const KEY: &str = "tls.server.keyPath";
const AUTHORITIES: &str = "tls.server.trustCertPath";

/// Whether the servers refuse connections without TLS.
pub(super) fn is_enforced(settings: &SourceSettings) -> bool {
    settings.value(MODE).is_some_and(|mode| mode.eq_ignore_ascii_case("enforcing"))
}

/// One of these words, in any letter case. The first is the default.
fn word(settings: &SourceSettings, name: &str, words: [&'static str; 3], document: &mut Document<'_>) -> &'static str {
    let Some(setting) = settings.get(name) else { return words[0] };
    words.into_iter().find(|word| word.eq_ignore_ascii_case(&setting.value)).unwrap_or_else(|| {
        document.refuse(setting, &format!("must be one of {}", words.join(", ")));
        words[0]
    })
}

/// Connections of clients, and those between the members, which are listed already.
pub(super) fn translate(settings: &SourceSettings, document: &mut Document<'_>) {
    let mode = word(settings, MODE, ["permissive", "enforcing", "disabled"], document);
    let demand = word(settings, CLIENT_AUTH, ["none", "optional", "require"], document);

    if mode == "disabled" {
        for setting in [CERTIFICATE, KEY, AUTHORITIES, CLIENT_AUTH].iter().filter_map(|name| settings.get(name)) {
            document.remark(setting, &format!("ignored with {MODE}=disabled"));
        }
        return;
    }

    if settings.get(MODE).is_none() {
        document.remarks.push(format!(
            "{MODE} is not given, so clients may connect without TLS. If JAVA_OPT sets it, translate again with -D{MODE}=VALUE"
        ));
    }

    let (Some(certificate), Some(key)) = (settings.value(CERTIFICATE), settings.value(KEY)) else {
        if mode == "enforcing"
            || demand != "none"
            || [CERTIFICATE, KEY, AUTHORITIES].iter().any(|name| settings.get(name).is_some())
        {
            return document.problems.push(format!(
                "TLS needs {CERTIFICATE} and {KEY}: name the file tls.properties too, or add them with -D"
            ));
        }
        return document.remarks.push(format!(
            "{CERTIFICATE} is not given, so clients with TLS fail. Name the file tls.properties too, or set rocketmq.tls_certificate"
        ));
    };

    document.put("rocketmq.tls_certificate", certificate);
    document.put("rocketmq.tls_key", key);
    if mode == "enforcing" {
        document.put("rocketmq.tls_mode", "required");
    }

    if !settings.value("tls.test.mode.enable").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
        document.remarks.push(
            "tls.test.mode.enable is not false, so RocketMQ ignored the certificates and asked no client for one. Members use these settings"
                .to_owned(),
        );
    }

    let authorities = clients(settings, demand, document);
    match authorities {
        _ if mode != "enforcing" || document.members.len() < 2 => {}
        // The port between members would otherwise let in what the clients' port keeps out.
        Some(authorities) if demand == "require" => {
            document.put("peers.tls_certificate", certificate);
            document.put("peers.tls_key", key);
            document.put("peers.tls_authorities", authorities);
            document.remarks.push(
                "peers.tls_*: members use the same certificates for each other. docs/security.md says what these must contain".to_owned(),
            );
        }
        _ => document.remarks.push(format!(
            "{MODE}=enforcing does not cover members.peer: set peers.tls_certificate, peers.tls_key and peers.tls_authorities"
        )),
    }
}

/// The file with the authorities of client certificates, if clients are asked for one.
fn clients<'a>(settings: &'a SourceSettings, demand: &str, document: &mut Document<'_>) -> Option<&'a str> {
    let Some(authorities) = settings.get(AUTHORITIES) else {
        if demand != "none" {
            document
                .problems
                .push(format!("{CLIENT_AUTH}={demand}: add {AUTHORITIES}, the CA file for client certificates"));
        }
        return None;
    };
    if demand == "none" {
        document
            .remark(authorities, &format!("ignored without {CLIENT_AUTH}. Clients present no certificate, as before"));
        return None;
    }
    document.put("rocketmq.tls_client_authorities", &authorities.value);
    if demand == "optional" {
        document.put("rocketmq.tls_client_optional", "true");
    }
    Some(&authorities.value)
}
