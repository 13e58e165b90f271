//! The keys of the section `[nacos]`, and what they fill. Reads no file and opens no port.

use std::time::Duration;

use frontend::ListenerSettings;
use settings::{KIB, Keys, Kind, MIB, Number, Presence, SettingKey, key, seconds};

use crate::serve::config::settings::ConfigSettings;

/// The section `[nacos]` of a member's configuration.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) listener: ListenerSettings,
    pub(crate) connection: ConnectionSettings,
    pub(crate) http: crate::serve::http::limits::HttpSettings,
    pub(crate) auth: crate::auth::AuthSettings,
    pub(crate) config: ConfigSettings,
    pub(crate) naming: crate::serve::naming::NamingSettings,
}

/// Limits and timeouts of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionSettings {
    pub(crate) max_streams: u32,
    pub(crate) max_waiting_request_bytes: usize,
    pub(crate) max_setup_bytes: usize,
    pub(crate) receive_timeout: Duration,
    pub(crate) unread_timeout: Duration,
    pub(crate) keepalive_interval: Duration,
    pub(crate) keepalive_timeout: Duration,
    pub(crate) push_timeout: Duration,
    pub(crate) push_attempts: usize,
    pub(crate) pushes_in_flight: usize,
    pub(crate) waiting_pushes: usize,
    pub(crate) balance_interval: Duration,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            listener: ListenerSettings::new(10 << 20),
            connection: ConnectionSettings::default(),
            http: crate::serve::http::limits::HttpSettings::default(),
            auth: crate::auth::AuthSettings::default(),
            config: ConfigSettings::default(),
            naming: crate::serve::naming::NamingSettings::default(),
        }
    }
}

impl Default for ConnectionSettings {
    fn default() -> ConnectionSettings {
        ConnectionSettings {
            max_streams: 1024,
            max_waiting_request_bytes: 16 << 20,
            max_setup_bytes: 16 << 10,
            receive_timeout: Duration::from_secs(30),
            unread_timeout: Duration::from_secs(10),
            keepalive_interval: Duration::from_secs(20),
            keepalive_timeout: Duration::from_secs(5),
            push_timeout: Duration::from_secs(3),
            push_attempts: 50,
            pushes_in_flight: 128,
            waiting_pushes: 200_000,
            balance_interval: Duration::from_secs(10),
        }
    }
}

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[
    LISTENER_KEYS,
    CONNECTION_KEYS,
    crate::serve::http::limits::KEYS,
    crate::auth::KEYS,
    crate::serve::config::settings::KEYS,
    crate::serve::naming::KEYS,
];

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("nacos", listener, {
    connections: "",
    connections_per_address: "",
    max_request_bytes(64 * KIB, 64 * MIB): "Nacos: `nacos.remote.server.grpc.sdk.max-inbound-message-size`.",
    tls_certificate: "Nacos: `nacos.remote.server.rpc.tls.certChainFile`.",
    tls_key: "Nacos: `nacos.remote.server.rpc.tls.certPrivateKey`.",
    tls_client_authorities: "Nacos: `nacos.remote.server.rpc.tls.trustCollectionCertFile`.",
    tls_client_optional: "",
    tls_mode: "It applies to both ports. Nacos: `-Dnacos.remote.server.rpc.tls.compatibility`.",
});

const CONNECTION_KEYS: &[SettingKey<Settings>] = &[
    key(
        "nacos.max_streams_per_connection",
        Kind::Count(Number::Half(|s| &mut s.connection.max_streams), 2, 1_000_000),
        Presence::Default,
        "Maximum number of concurrent calls on one gRPC connection. Further calls wait in the client.",
    ),
    key(
        "nacos.max_waiting_request_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.connection.max_waiting_request_bytes), 2 * MIB, 1024 * MIB),
        Presence::Default,
        "Maximum size of the unread requests of one gRPC connection. Beyond it, calls with unread responses are cancelled.",
    ),
    key(
        "nacos.max_setup_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.connection.max_setup_bytes), KIB, MIB),
        Presence::Default,
        "Maximum size of a gRPC client's set-up with its labels, and of the headers of a call.",
    ),
    key(
        "nacos.receive_timeout",
        Kind::Time(|s| &mut s.connection.receive_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time for a client to send its first request, its set-up, or the rest of a request.",
    ),
    key(
        "nacos.unread_timeout",
        Kind::Time(|s| &mut s.connection.unread_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time after which unread responses are cancelled, if other connections wait for memory.",
    ),
    key(
        "nacos.keepalive_interval",
        Kind::Time(|s| &mut s.connection.keepalive_interval, seconds(1), seconds(3600)),
        Presence::Default,
        "Time of silence after which a gRPC client gets a `ClientDetectionRequest`.",
    ),
    key(
        "nacos.keepalive_timeout",
        Kind::Time(|s| &mut s.connection.keepalive_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time for the answer to that request. Beyond it the connection is closed, and its instances are removed.",
    ),
    key(
        "nacos.push_timeout",
        Kind::Time(|s| &mut s.connection.push_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time for a client to acknowledge a push. Beyond it the push is repeated.",
    ),
    key(
        "nacos.push_attempts",
        Kind::Count(Number::Word(|s| &mut s.connection.push_attempts), 1, 1_000_000),
        Presence::Default,
        "Maximum number of attempts of one push. Beyond it the connection is closed, so that the client connects again.",
    ),
    key(
        "nacos.pushes_in_flight",
        Kind::Count(Number::Word(|s| &mut s.connection.pushes_in_flight), 1, 100_000),
        Presence::Default,
        "Maximum number of unacknowledged pushes on one connection. Further pushes wait.",
    ),
    key(
        "nacos.waiting_pushes",
        Kind::Count(Number::Word(|s| &mut s.connection.waiting_pushes), 1, 100_000_000),
        Presence::Default,
        "Maximum number of waiting pushes on one connection. Beyond it the connection is closed.",
    ),
    key(
        "nacos.balance_interval",
        Kind::Time(|s| &mut s.connection.balance_interval, seconds(0), seconds(3600)),
        Presence::Default,
        "Pause between two rounds in which a member with too many gRPC clients asks some to move. 0s turns this off.",
    ),
];
