//! The keys of the section `[redis]`. Reads no file and opens no port.

use frontend::ListenerSettings;
use resp::PortSettings;
use settings::{KIB, Keys, MIB, SettingKey};

use crate::prepare::{LIMIT_KEYS, Limits};

/// The section `[redis]` of a member's configuration.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) listener: ListenerSettings,
    pub(crate) port: PortSettings,
    pub(crate) limits: Limits,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            listener: ListenerSettings::new(256 << 10),
            port: PortSettings::default(),
            limits: Limits::default(),
        }
    }
}

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[LISTENER_KEYS, PORT_KEYS, LIMIT_KEYS];

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("redis", listener, {
    connections: "Redis: `maxclients`.",
    max_request_bytes(16 * KIB, 16 * MIB): "Beyond it the connection is closed. A transaction with its watched keys has the same limit.",
    tls_certificate: "Redis: `tls-cert-file`.",
    tls_key: "Redis: `tls-key-file`.",
    tls_client_authorities: "Redis: `tls-ca-cert-file`.",
    tls_client_optional: "Redis: `tls-auth-clients optional`.",
});

const PORT_KEYS: &[SettingKey<Settings>] = resp::port_keys!("redis", port);
