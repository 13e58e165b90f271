//! The keys of the section `[counter]`. Reads no file and opens no port.

use frontend::ListenerSettings;
use settings::{KIB, Keys, Kind, Number, Presence, SettingKey, key};

#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) listener: ListenerSettings,
    pub(crate) watches: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { listener: ListenerSettings { connections: 10_000, ..ListenerSettings::new(1024) }, watches: 1000 }
    }
}

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("counter", listener, {
    connections: "",
    connections_per_address: "",
    max_request_bytes(64, 64 * KIB): "A request is one line.",
    tls_certificate: "",
    tls_key: "",
    tls_client_authorities: "",
    tls_client_optional: "",
    tls_mode: "",
});

pub(crate) const KEYS: Keys<Settings> = &[
    LISTENER_KEYS,
    &[key(
        "counter.watches",
        Kind::Count(Number::Word(|settings| &mut settings.watches), 1, 1_000_000),
        Presence::Default,
        "Maximum number of watches of one connection.",
    )],
];
