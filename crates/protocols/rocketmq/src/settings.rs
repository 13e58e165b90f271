//! The keys of the section `[rocketmq]`, and what they fill. Reads no file and opens no port.

use std::time::Duration;

use frontend::{ListenerSettings, TlsPolicy};
use settings::{KIB, Keys, Kind, MIB, Number, Presence, SettingKey, key, seconds};

use crate::prepare::Limits;

/// The section `[rocketmq]` of a member's configuration.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a key of its own")]
pub(crate) struct RocketMqSettings {
    pub(crate) listener: ListenerSettings,
    pub(crate) frame_timeout: Duration,
    pub(crate) limits: Limits,
    pub(crate) idle_timeout: Duration,
    pub(crate) disconnect_timeout: Duration,
    pub(crate) order_messages: bool,
    pub(crate) order_to_brokers: bool,
    pub(crate) acting_master: bool,
    /// The most bytes of encoded routes that are kept.
    pub(crate) route_cache_bytes: usize,
    pub(crate) delete_topics_with_registration: bool,
    pub(crate) list_all_topics: bool,
    pub(crate) list_topics: bool,
    pub(crate) previous_controllers: Option<String>,
    pub(crate) probe_after: Duration,
    pub(crate) fast_failover: bool,
}

impl Default for RocketMqSettings {
    fn default() -> RocketMqSettings {
        RocketMqSettings {
            listener: ListenerSettings { default_tls_mode: TlsPolicy::Optional, ..ListenerSettings::new(16 << 20) },
            frame_timeout: Duration::from_secs(30),
            limits: Limits::default(),
            idle_timeout: Duration::from_secs(120),
            disconnect_timeout: Duration::from_secs(2),
            order_messages: false,
            order_to_brokers: true,
            acting_master: false,
            route_cache_bytes: 32 << 20,
            delete_topics_with_registration: false,
            list_all_topics: true,
            list_topics: true,
            previous_controllers: None,
            probe_after: Duration::ZERO,
            fast_failover: true,
        }
    }
}

impl RocketMqSettings {
    /// The addresses of `rocketmq.previous_controllers`.
    pub(crate) fn previous_controllers(&self) -> impl Iterator<Item = &str> {
        let addresses = self.previous_controllers.iter().flat_map(|addresses| addresses.split([';', ',']));
        addresses.map(str::trim).filter(|address| !address.is_empty())
    }
}

const LISTENER_KEYS: &[SettingKey<RocketMqSettings>] = frontend::listener_keys!("rocketmq", listener, {
    connections: "",
    connections_per_address: "",
    max_request_bytes(64 * KIB, 64 * MIB) or "frame_bytes": "Beyond it the connection is closed. RocketMQ: `com.rocketmq.remoting.frameMaxLength`.",
    tls_certificate: "RocketMQ: `tls.server.certPath`.",
    tls_key: "RocketMQ: `tls.server.keyPath`.",
    tls_client_authorities: "RocketMQ: `tls.server.trustCertPath`.",
    tls_client_optional: "RocketMQ: `tls.server.need.client.auth=optional`.",
    tls_mode: "With a certificate, the default is `optional`. RocketMQ: `tls.server.mode`.",
    tls_required: "",
});

/// All keys.
pub(crate) const KEYS: Keys<RocketMqSettings> = &[LISTENER_KEYS, OWN_KEYS];

const OWN_KEYS: &[SettingKey<RocketMqSettings>] = &[
    key(
        "rocketmq.frame_timeout",
        Kind::Time(|s| &mut s.frame_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time for a client to send the rest of a request, or to read an answer. Beyond it the connection is closed.",
    ),
    key(
        "rocketmq.brokers",
        Kind::Count(Number::Word(|s| &mut s.limits.brokers), 1, 1_000_000),
        Presence::Default,
        "Maximum number of brokers in routes, and of broker sets of the controller.",
    ),
    key(
        "rocketmq.topics",
        Kind::Count(Number::Word(|s| &mut s.limits.topics), 1, 100_000_000),
        Presence::Default,
        "Maximum number of topics, counted once for each broker set. Further topics get no route.",
    ),
    key(
        "rocketmq.route_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.limits.route_bytes), 64 * KIB, 65_536 * MIB),
        Presence::Default,
        "Maximum size of all topics and static topics. Further topics get no route.",
    ),
    key(
        "rocketmq.route_cache_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.route_cache_bytes), KIB, 1024 * MIB),
        Presence::Default,
        "Memory for the encoded routes of topics. Further routes are encoded for each request.",
    ),
    key(
        "rocketmq.idle_timeout",
        Kind::Time(|s| &mut s.idle_timeout, seconds(1), seconds(86_400)),
        Presence::Default,
        "Time without a request after which a connection is closed (`serverChannelMaxIdleTimeSeconds`).",
    ),
    key(
        "rocketmq.disconnect_timeout",
        Kind::Time(|s| &mut s.disconnect_timeout, seconds(1), seconds(110)),
        Presence::Default,
        "Time that a broker stays in routes while it has no connection to any member and does not answer.",
    ),
    key(
        "rocketmq.order_messages",
        Kind::Flag(|s| &mut s.order_messages),
        Presence::Default,
        "Routes tell the order of queues (`orderMessageEnable`).",
    ),
    key(
        "rocketmq.order_to_brokers",
        Kind::Flag(|s| &mut s.order_to_brokers),
        Presence::Default,
        "The answer to a registration tells the order of queues (`returnOrderTopicConfigToBroker`).",
    ),
    key(
        "rocketmq.acting_master",
        Kind::Flag(|s| &mut s.acting_master),
        Presence::Default,
        "Routes show a slave as read-only master while its set has no master (`supportActingMaster`).",
    ),
    key(
        "rocketmq.delete_topics_with_registration",
        Kind::Flag(|s| &mut s.delete_topics_with_registration),
        Presence::Default,
        "A topic loses its route when the broker's registration lacks it (`deleteTopicWithBrokerRegistration`).",
    ),
    key(
        "rocketmq.list_all_topics",
        Kind::Flag(|s| &mut s.list_all_topics),
        Presence::Default,
        "Clients may list all topics (`enableAllTopicList`).",
    ),
    key(
        "rocketmq.list_topics",
        Kind::Flag(|s| &mut s.list_topics),
        Presence::Default,
        "Clients may list the topics of a cluster, and unit topics (`enableTopicList`).",
    ),
    key(
        "rocketmq.previous_controllers",
        Kind::OptionalText(|s| &mut s.previous_controllers),
        Presence::Default,
        "Addresses of RocketMQ's own controllers during a move, separated by semicolons. The leader imports their broker sets.",
    ),
    key(
        "rocketmq.probe_after",
        Kind::Time(|s| &mut s.probe_after, seconds(0), seconds(120)),
        Presence::Default,
        "Time without a heartbeat after which a broker must answer within 1 s. 0 waits for its `controllerHeartBeatTimeoutMills`.",
    ),
    key(
        "rocketmq.fast_failover",
        Kind::Flag(|s| &mut s.fast_failover),
        Presence::Default,
        "Probe a broker whose connections are closed, and replace it without waiting for its timeouts if its port refuses connections.",
    ),
];
