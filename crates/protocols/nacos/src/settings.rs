//! The keys of the section `[nacos]`, and what they fill. Reads no file and opens no port.

use std::time::Duration;

use frontend::ListenerSettings;
use settings::{KIB, Keys, MIB, SettingKey, seconds};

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

settings::section! {
    /// Limits and timeouts of one connection.
    #[derive(Clone, Copy, Debug)]
    pub(crate) struct ConnectionSettings {}
    const CONNECTION_KEYS: "nacos" in Settings[connection] {
        /// Maximum number of concurrent calls on one gRPC connection. Further calls wait in the client.
        max_streams as "max_streams_per_connection": u32 = 1024 => Count(2, 1_000_000) [Tuning];
        /// Maximum size of the unread requests of one gRPC connection. Beyond it, calls with unread responses are cancelled.
        max_waiting_request_bytes: usize = 16 << 20 => Bytes(2 * MIB, 1024 * MIB) [Tuning];
        /// Maximum size of a gRPC client's set-up with its labels, and of the headers of a call.
        max_setup_bytes: usize = 16 << 10 => Bytes(KIB, MIB) [Tuning];
        /// Time for a client to send its first request, its set-up, or the rest of a request.
        receive_timeout: Duration = seconds(30) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Time after which unread responses are cancelled, if other connections wait for memory.
        unread_timeout: Duration = seconds(10) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Time of silence after which a gRPC client gets a `ClientDetectionRequest`.
        keepalive_interval: Duration = seconds(20) => Time(seconds(1), seconds(3600));
        /// Time for the answer to that request. Beyond it the connection is closed, and its instances are removed.
        keepalive_timeout: Duration = seconds(5) => Time(seconds(1), seconds(3600));
        /// Time for a client to acknowledge a push. Beyond it the push is repeated.
        push_timeout: Duration = seconds(3) => Time(seconds(1), seconds(3600));
        /// Maximum number of attempts of one push. Beyond it the connection is closed, so that the client connects again.
        push_attempts: usize = 50 => Count(1, 1_000_000);
        /// Maximum number of unacknowledged pushes on one connection. Further pushes wait.
        pushes_in_flight: usize = 128 => Count(1, 100_000) [Tuning];
        /// Maximum number of waiting pushes on one connection. Beyond it the connection is closed.
        waiting_pushes: usize = 200_000 => Count(1, 100_000_000) [Tuning];
        /// Pause between two rounds in which a member with too many gRPC clients asks some to move. 0s turns this off.
        balance_interval: Duration = seconds(10) => Time(seconds(0), seconds(3600)) [Tuning];
    }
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
    max_request_bytes(64 * KIB, 64 * MIB): "Nacos: `nacos.remote.server.grpc.sdk.max-inbound-message-size`.",
    tls_certificate: "Nacos: `nacos.remote.server.rpc.tls.certChainFile`.",
    tls_key: "Nacos: `nacos.remote.server.rpc.tls.certPrivateKey`.",
    tls_client_authorities: "Nacos: `nacos.remote.server.rpc.tls.trustCollectionCertFile`.",
    tls_mode: "It applies to both ports. Nacos: `-Dnacos.remote.server.rpc.tls.compatibility`.",
});
