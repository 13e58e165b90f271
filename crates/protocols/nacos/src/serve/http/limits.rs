//! The keys of the section `[nacos]` that only the HTTP APIs use. Knows no request.

use std::time::Duration;

use settings::{KIB, Kind, MIB, Number, Presence, SettingKey, key, seconds};

use crate::settings::Settings;

/// Limits of the HTTP APIs.
#[derive(Clone, Debug)]
pub(crate) struct HttpSettings {
    /// Addresses and networks, separated by commas.
    pub(crate) trusted_proxies: Option<String>,
    pub(crate) max_long_poll: Duration,
    pub(crate) max_zip_bytes: usize,
    pub(crate) max_zip_entries: usize,
}

impl Default for HttpSettings {
    fn default() -> HttpSettings {
        HttpSettings {
            trusted_proxies: None,
            max_long_poll: Duration::from_secs(120),
            max_zip_bytes: 1536 << 10,
            max_zip_entries: 2000,
        }
    }
}

impl HttpSettings {
    /// The problem of a value that the kind of its key lets through.
    pub(crate) fn check(&self) -> Option<String> {
        let item = super::proxies::first_invalid(self.trusted_proxies.as_deref()?)?;
        Some(format!("nacos.trusted_proxies has {item:?}: write an IP address, or a network like 10.0.0.0/8"))
    }
}

pub(crate) const KEYS: &[SettingKey<Settings>] = &[
    key(
        "nacos.trusted_proxies",
        Kind::OptionalText(|s| &mut s.http.trusted_proxies),
        Presence::Default,
        "Addresses or networks (`10.0.0.0/8`) of HTTP proxies, separated by commas. Only their `X-Forwarded-For` and `X-Real-IP` name the client.",
    ),
    key(
        "nacos.max_long_poll",
        Kind::Time(|s| &mut s.http.max_long_poll, seconds(1), seconds(3600)),
        Presence::Default,
        "Maximum time for which a long poll is held. Beyond it the client gets an empty answer and polls again.",
    ),
    key(
        "nacos.max_zip_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.http.max_zip_bytes), KIB, 64 * MIB),
        Presence::Default,
        "Maximum unpacked size of an imported zip file. Raise `limits.request_bytes` and `limits.change_bytes` with it.",
    ),
    key(
        "nacos.max_zip_entries",
        Kind::Count(Number::Word(|s| &mut s.http.max_zip_entries), 1, 100_000),
        Presence::Default,
        "Maximum number of files in an imported zip file, and of IDs in an export, a clone or a deletion.",
    ),
];
