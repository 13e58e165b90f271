//! Encryption, authentication and authorization of a controller. Nothing that was encrypted or guarded becomes open.

use std::path::Path;

use settings::translation::{Document, SYSTEM_AUTHORITIES, SourceSettings, system_authorities};

use super::listener::Listener;
use super::source::{LISTENER, items};
use crate::auth::sasl::MECHANISM_NAMES;

const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Whether ACLs apply.
pub(super) fn authorizer(settings: &SourceSettings, document: &mut Document<'_>) {
    match settings.get("authorizer.class.name") {
        Some(setting) if setting.value == STANDARD_AUTHORIZER => document.put("kafka.authorization", "true"),
        Some(setting) => document.refuse(
            setting,
            &format!("not supported: members check only Kafka's ACLs. Move the rules into ACLs, and use {STANDARD_AUTHORIZER}"),
        ),
        None => document.remarks.push(
            "authorizer.class.name is not set. If the brokers have an authorizer, set kafka.authorization = true and \
             kafka.super_users"
                .to_owned(),
        ),
    }
}

/// The mechanisms of a listener with SASL. Returns whether PLAIN is one of them.
pub(super) fn mechanisms(settings: &SourceSettings, document: &mut Document<'_>) -> bool {
    let supported = MECHANISM_NAMES.join(", ");
    let Some(setting) = settings.get("sasl.enabled.mechanisms") else {
        document.problems.push(format!(
            "sasl.enabled.mechanisms is not set, which means GSSAPI: not supported. Move the brokers to one of {supported}"
        ));
        return false;
    };
    let (known, unknown): (Vec<&str>, Vec<&str>) =
        items(&setting.value).partition(|name| MECHANISM_NAMES.contains(name));
    // Brokers log in as the controller does. The other mechanisms can be left out: that locks clients out, and lets none in.
    let of_brokers = settings.value("sasl.mechanism.controller.protocol").unwrap_or("GSSAPI");
    if known.is_empty() || unknown.contains(&of_brokers) {
        document.refuse(setting, &format!("not supported. Move the brokers to one of {supported}"));
        return false;
    }
    if !unknown.is_empty() {
        document.remark(setting, &format!("clients can no longer log in by {}: not supported", unknown.join(" or ")));
    }
    document.set("kafka.sasl_mechanisms", &known.join(","), setting);
    known.contains(&"PLAIN")
}

/// The certificates of a listener with TLS. `all` has the settings under their whole names.
pub(super) fn encryption(
    settings: &SourceSettings,
    all: &SourceSettings,
    listener: &Listener,
    document: &mut Document<'_>,
) {
    let Some(key) = pem(settings, "keystore", &["key", "certificate.chain"], document) else {
        return document
            .problems
            .push(format!("ssl.keystore.location is missing, and the listener {} has TLS", listener.name));
    };
    // The file holds the key as well; so may ours.
    document.put("kafka.tls_certificate", &key);
    document.put("kafka.tls_key", &key);
    if let Some(password) = settings.get("ssl.key.password") {
        document.remarks.push(format!("{}: save the key in {key} without a password", password.named()));
    }

    let Some(setting) = settings.get("ssl.client.auth") else { return };
    let own = format!("{LISTENER}{}.ssl.client.auth", listener.name.to_lowercase());
    if listener.has_sasl && all.get(&own).is_none() {
        return document.remark(setting, &format!("ignored, as by Kafka: with SASL, only {own} counts"));
    }
    match &*setting.value.to_lowercase() {
        "none" => return,
        "requested" => document.put("kafka.tls_client_optional", "true"),
        "required" => {}
        _ => return document.refuse(setting, "must be required, requested or none"),
    }

    let authorities = pem(settings, "truststore", &["certificates"], document).unwrap_or_else(|| {
        document.remarks.push(format!("ssl.truststore.location is not set: {SYSTEM_AUTHORITIES}"));
        system_authorities()
    });
    document.put("kafka.tls_client_authorities", &authorities);
}

/// The file in PEM that a store is, or that the operator is to make of it. `inline` are the settings that hold PEM themselves.
fn pem(settings: &SourceSettings, store: &str, inline: &[&str], document: &mut Document<'_>) -> Option<String> {
    let part = |name: &str| settings.get(&format!("ssl.{store}.{name}"));
    let texts: Vec<String> = inline.iter().filter_map(|name| Some(part(name)?.named())).collect();
    if !texts.is_empty() {
        let file = format!("kafka-{store}.pem");
        document.remarks.push(format!("{}: save the PEM text as {file}, beside this file", texts.join(" and ")));
        return Some(file);
    }
    let location = part("location")?;
    if part("type").is_some_and(|kind| kind.value.eq_ignore_ascii_case("PEM")) {
        return Some(location.value.clone());
    }
    // Without a type it is JKS or PKCS12 whatever its name is, so the new file must get another one.
    let file = Path::new(&location.value);
    let is_taken = file.extension().is_some_and(|extension| extension == "pem");
    let converted = file.with_extension(if is_taken { "converted.pem" } else { "pem" }).display().to_string();
    let how = "convert this JKS or PKCS12 file with `keytool -importkeystore` and `openssl pkcs12 -nodes`";
    document.remark(location, &format!("{how}, and save it as {converted}"));
    Some(converted)
}

/// Controllers talk to each other through the listener, with its guards. Members have a port of their own for that.
pub(super) fn peers(listener: &Listener, document: &mut Document<'_>) {
    let is_guarded = listener.has_tls || listener.has_sasl || document.has("kafka.authorization");
    if !is_guarded || document.members.len() < 2 {
        return;
    }
    // Not the listener's files: its authorities sign the certificates of brokers and tools too.
    document.require_peer_tls("The controllers guarded their quorum");
}
