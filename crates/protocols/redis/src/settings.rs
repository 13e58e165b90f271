//! The keys of the section `[redis]`. Reads no file and opens no port.

use frontend::ListenerSettings;
use resp::PortSettings;
use settings::{KIB, Keys, MIB, SettingKey};

use crate::prepare::{LIMIT_KEYS, Limits};

/// The default of `redis.max_request_bytes`.
const USUAL_REQUEST_BYTES: usize = 256 << 10;
/// The room for the other words of a command, beside its key and its largest value or script.
const OTHER_WORDS_BYTES: usize = 16 << 10;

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
            listener: ListenerSettings::new(USUAL_REQUEST_BYTES),
            port: PortSettings::default(),
            limits: Limits::default(),
        }
    }
}

impl Settings {
    /// The size of the largest request. The default makes room for a value or a script that exceeds it.
    pub(crate) fn request_bytes(&self) -> usize {
        let largest = self.limits.max_value_bytes.max(self.limits.max_script_bytes);
        match self.listener.max_request_bytes {
            USUAL_REQUEST_BYTES if largest > USUAL_REQUEST_BYTES => {
                largest + self.limits.max_key_bytes + OTHER_WORDS_BYTES
            }
            stated => stated,
        }
    }
}

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[LISTENER_KEYS, PORT_KEYS, LIMIT_KEYS];

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("redis", listener, {
    connections: "Redis: `maxclients`.",
    max_request_bytes(16 * KIB, 16 * MIB): "Beyond it the connection is closed. A transaction with its watched keys has the same limit. \
        The default grows with `redis.max_value_bytes` and `redis.max_script_bytes`.",
    tls_certificate: "Redis: `tls-cert-file`.",
    tls_key: "Redis: `tls-key-file`.",
    tls_client_authorities: "Redis: `tls-ca-cert-file`.",
    tls_client_optional: "Redis: `tls-auth-clients optional`.",
});

const PORT_KEYS: &[SettingKey<Settings>] = resp::port_keys!("redis", port);
