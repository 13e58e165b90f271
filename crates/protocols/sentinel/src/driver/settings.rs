//! The keys for the connections to servers. Reads no file.

use settings::{KIB, Kind, MIB, Number, Presence, SettingKey, key};

use crate::settings::Settings;

/// The driver's part of the section `[sentinel]`.
#[derive(Clone, Debug)]
pub(crate) struct DriverSettings {
    pub(crate) connections: usize,
    pub(crate) reply_bytes: usize,
    pub(crate) tls_authorities: Option<String>,
    pub(crate) tls_certificate: Option<String>,
    pub(crate) tls_key: Option<String>,
    pub(crate) tls_verify_names: bool,
}

impl Default for DriverSettings {
    fn default() -> DriverSettings {
        DriverSettings {
            connections: 16_384,
            reply_bytes: 256 << 10,
            tls_authorities: None,
            tls_certificate: None,
            tls_key: None,
            tls_verify_names: true,
        }
    }
}

impl DriverSettings {
    /// The keys that are missing beside others, in sentences.
    pub(crate) fn check(&self) -> Vec<String> {
        let mut found = Vec::new();
        if self.tls_certificate.is_some() != self.tls_key.is_some() {
            found.push("sentinel.server_tls_certificate and sentinel.server_tls_key are required together".to_owned());
        }
        if self.tls_certificate.is_some() && self.tls_authorities.is_none() {
            found.push("sentinel.server_tls_certificate requires sentinel.server_tls_authorities".to_owned());
        }
        found
    }
}

/// The keys of [`DriverSettings`].
pub(crate) const KEYS: &[SettingKey<Settings>] = &[
    key(
        "sentinel.server_connections",
        Kind::Count(Number::Word(|s| &mut s.driver.connections), 1, 1_000_000),
        Presence::Default,
        "Maximum number of the leader's connections to servers: one for each server, and one for each set. \
         They count in `limits.client_connections`, and take at most half of it. Further servers are not monitored.",
    ),
    key(
        "sentinel.server_reply_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.driver.reply_bytes), 16 * KIB, 16 * MIB),
        Presence::Default,
        "Maximum size of a server's reply, such as `INFO`. Beyond it the connection is closed.",
    ),
    key(
        "sentinel.server_tls_authorities",
        Kind::OptionalText(|s| &mut s.driver.tls_authorities),
        Presence::Default,
        "CA certificates (PEM) that sign the certificates of servers. With this key, all connections to servers use TLS. \
         Sentinel: `tls-replication yes` and `tls-ca-cert-file`.",
    ),
    key(
        "sentinel.server_tls_certificate",
        Kind::OptionalText(|s| &mut s.driver.tls_certificate),
        Presence::Default,
        "Client certificate (PEM) that the member presents to servers. Sentinel: `tls-client-cert-file` or `tls-cert-file`.",
    ),
    key(
        "sentinel.server_tls_key",
        Kind::OptionalText(|s| &mut s.driver.tls_key),
        Presence::Default,
        "Private key (PEM) of `sentinel.server_tls_certificate`.",
    ),
    key(
        "sentinel.server_tls_verify_names",
        Kind::Flag(|s| &mut s.driver.tls_verify_names),
        Presence::Default,
        "A server's certificate must name its host or IP address. Sentinel does not check that.",
    ),
];
