//! The keys of the section `[redis]`. Reads no file and opens no port.

use frontend::ListenerSettings;
use resp::PortSettings;
use settings::{KIB, Keys, Kind, MIB, Number, Presence, SettingKey, key};

use crate::prepare::Limits;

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
    connections_per_address: "",
    max_request_bytes(16 * KIB, 16 * MIB): "Beyond it the connection is closed. A transaction with its watched keys has the same limit.",
    tls_certificate: "Redis: `tls-cert-file`.",
    tls_key: "Redis: `tls-key-file`.",
    tls_client_authorities: "Redis: `tls-ca-cert-file`.",
    tls_client_optional: "Redis: `tls-auth-clients optional`.",
    tls_mode: "",
});

const PORT_KEYS: &[SettingKey<Settings>] = resp::port_keys!("redis", port);

const LIMIT_KEYS: &[SettingKey<Settings>] = &[
    key(
        "redis.max_key_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.limits.max_key_bytes), 64, 64 * KIB),
        Presence::Default,
        "Maximum size of a key, and of the channel of `PUBLISH`.",
    ),
    key(
        "redis.max_value_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.limits.max_value_bytes), KIB, MIB),
        Presence::Default,
        "Maximum size of a string, a message, or a whole hash, list or sorted set.",
    ),
    key(
        "redis.max_elements",
        Kind::Count(Number::Word(|s| &mut s.limits.max_elements), 0, 100_000),
        Presence::Default,
        "Maximum number of elements in a hash, list or sorted set. With 0, it follows from the limits of work, steps and memory: 4096 by default.",
    ),
    key(
        "redis.max_reply_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.limits.max_reply_bytes), 64 * KIB, 16 * MIB),
        Presence::Default,
        "Maximum size of the reply to a command, a transaction or a script.",
    ),
    key(
        "redis.max_work",
        Kind::Count(Number::Word(|s| &mut s.limits.max_work), 1024, 1_000_000),
        Presence::Default,
        "Maximum work of a command, a transaction or a script, in the unit of `limits.step_rows`. Beyond it the request is rolled back.",
    ),
    key(
        "redis.max_scripts",
        Kind::Count(Number::Word(|s| &mut s.limits.max_scripts), 16, 100_000),
        Presence::Default,
        "Maximum number of cached scripts. Beyond it the oldest one is evicted, and its clients get `NOSCRIPT`.",
    ),
    key(
        "redis.max_script_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.limits.max_script_bytes), KIB, MIB),
        Presence::Default,
        "Maximum size of a script.",
    ),
    key(
        "redis.max_script_steps",
        Kind::Count(Number::Word(|s| &mut s.limits.max_script_steps), 1000, 16_000_000),
        Presence::Default,
        "Maximum number of steps of one run of a script. Beyond it the script is rolled back.",
    ),
    key(
        "redis.max_script_memory_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.limits.max_script_memory_bytes), 64 * KIB, 64 * MIB),
        Presence::Default,
        "Maximum memory of one run of a script. Beyond it the script is rolled back.",
    ),
];
