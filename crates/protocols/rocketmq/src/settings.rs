//! The keys of the section `[rocketmq]`, and what they fill. Reads no file and opens no port.

use std::time::Duration;

use frontend::{ListenerSettings, TlsPolicy};
use settings::{KIB, Keys, MIB, SettingKey, seconds};

use crate::prepare::Limits;

settings::section! {
    /// The section `[rocketmq]` of a member's configuration.
    #[derive(Clone, Debug)]
    pub(crate) struct RocketMqSettings {
        listener: ListenerSettings = ListenerSettings { default_tls_mode: TlsPolicy::Optional, ..ListenerSettings::new(16 << 20) };
        limits: Limits = Limits::default();
    }
    const OWN_KEYS: "rocketmq" in RocketMqSettings[] {
        /// Time for a client to send the rest of a request, or to read an answer. Beyond it the connection is closed.
        receive_timeout: Duration = seconds(30) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Memory for the encoded routes of topics. Further routes are encoded for each request.
        route_cache_bytes: usize = 32 << 20 => Bytes(KIB, 1024 * MIB) [Tuning];
        /// Time without a request after which a connection is closed (`serverChannelMaxIdleTimeSeconds`).
        idle_timeout: Duration = seconds(120) => Time(seconds(1), seconds(86_400));
        /// Time that a broker stays in routes while it has no connection to any member and does not answer.
        disconnect_timeout: Duration = seconds(2) => Time(seconds(1), seconds(110)) [Tuning];
        /// Routes tell the order of queues (`orderMessageEnable`).
        order_messages: bool = false => Flag;
        /// The answer to a registration tells the order of queues (`returnOrderTopicConfigToBroker`).
        order_to_brokers: bool = true => Flag;
        /// Routes show a slave as read-only master while its set has no master (`supportActingMaster`).
        acting_master: bool = false => Flag;
        /// A topic loses its route when the broker's registration lacks it (`deleteTopicWithBrokerRegistration`).
        delete_topics_with_registration: bool = false => Flag;
        /// Clients may list all topics (`enableAllTopicList`).
        list_all_topics: bool = true => Flag;
        /// Clients may list the topics of a cluster, and unit topics (`enableTopicList`).
        list_topics: bool = true => Flag;
        /// Addresses of RocketMQ's own controllers during a move, separated by semicolons. The leader imports their broker sets.
        previous_controllers: Option<String> = None => OptionalText;
        /// Time without a heartbeat after which a broker must answer within 1 s. 0 waits for its `controllerHeartBeatTimeoutMills`.
        probe_after: Duration = seconds(0) => Time(seconds(0), seconds(120));
        /// Probe a broker whose connections are closed, and replace it without waiting for its timeouts if its port refuses connections.
        fast_failover: bool = true => Flag;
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
    max_request_bytes(64 * KIB, 64 * MIB): "Beyond it the connection is closed. RocketMQ: `com.rocketmq.remoting.frameMaxLength`.",
    tls_certificate: "RocketMQ: `tls.server.certPath`.",
    tls_key: "RocketMQ: `tls.server.keyPath`.",
    tls_client_authorities: "RocketMQ: `tls.server.trustCertPath`.",
    tls_client_optional: "RocketMQ: `tls.server.need.client.auth=optional`.",
    tls_mode: "With its own certificate, `auto` is `optional`. RocketMQ: `tls.server.mode`.",
});

/// All keys.
pub(crate) const KEYS: Keys<RocketMqSettings> = &[LISTENER_KEYS, LIMIT_KEYS, OWN_KEYS];

const LIMIT_KEYS: &[SettingKey<RocketMqSettings>] = settings::keys! {
    /// Maximum number of brokers in routes, and of broker sets of the controller.
    "rocketmq.brokers": limits.brokers => Count(1, 1_000_000) [Tuning];
    /// Maximum number of topics, counted once for each broker set. Further topics get no route.
    "rocketmq.topics": limits.topics => Count(1, 100_000_000) [Tuning];
    /// Maximum size of all topics and static topics. Further topics get no route.
    "rocketmq.route_bytes": limits.route_bytes => Bytes(64 * KIB, 65_536 * MIB) [Tuning];
};
