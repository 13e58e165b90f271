//! The keys of the section `[kafka]`, and the values that they fill. Reads no file and opens no port.

use std::collections::BTreeSet;
use std::time::Duration;

use frontend::ListenerSettings;
use settings::{GIB, KIB, Keys, Kind, MIB, Mark, Presence, SettingKey, key, marked_key, milliseconds, seconds};

use crate::auth::sasl::MECHANISM_NAMES;
use crate::releases::RELEASES;

settings::section! {
    /// The section `[kafka]` of a member's configuration.
    #[derive(Clone, Debug)]
    pub(crate) struct Settings {
        /// The settings for decisions.
        rules: Rules = Rules::default();
        /// Limits and TLS of the port.
        listener: ListenerSettings = ListenerSettings { connections: 10_000, ..ListenerSettings::new(2 << 20) };
        /// How the active controller asks the brokers for sizes.
        broker_client: BrokerClientSettings = BrokerClientSettings::default();
    }
    const PORT: "kafka" in Settings[] {
        /// Cluster ID of the brokers, as in their `meta.properties`. Without it, the ID follows from `ensemble`.
        cluster_id: Option<String> = None => OptionalText;
        /// Listener name of the controllers: the first one in `controller.listener.names` of the brokers.
        listener_name: String = "CONTROLLER".to_owned() => Text;
        /// Controller IDs are this number plus the ID of the member. They must differ from each `node.id` of a broker.
        first_controller_id: u32 = 3000 => Count(0, 1_000_000_000);
        /// Maximum size of a broker's changes of in-sync sets, if above `kafka.max_request_bytes`.
        /// A partition with three replicas takes 54 bytes.
        alter_partition_bytes: usize = 16 << 20 => Bytes(64 * KIB, GIB) [Tuning];
        /// Time in which a client must finish a request that it has begun, or read an answer. After it the connection is closed.
        receive_timeout: Duration = seconds(30) => Time(milliseconds(100), seconds(3600)) [Tuning];
        /// Size of the metadata log after which its older half is dropped. Brokers that need it get a snapshot.
        log_bytes: usize = 64 << 20 => Bytes(64 * KIB, GIB);
        /// Interval at which preferred leaders and unclean elections are checked (`leader.imbalance.check.interval.seconds`).
        rebalance_interval: Duration = seconds(300) => Time(seconds(1), seconds(86_400));
        /// Interval at which a quiet metadata log gets an empty record (`metadata.max.idle.interval.ms`). 0ms means never.
        idle_interval: Duration = seconds(0) => Time(seconds(0), seconds(86_400));
        /// Length of a window of the quota `controller_mutation_rate` (`controller.quota.window.size.seconds`).
        mutation_quota_window: Duration = seconds(1) => Time(seconds(1), seconds(86_400));
        /// Number of windows whose unused `controller_mutation_rate` a client can spend at once (`controller.quota.window.num`).
        mutation_quota_windows: u32 = 11 => Count(1, 1_000_000);
        /// Fence a broker as soon as its connections are closed and its port refuses connections, without waiting for the session timeout.
        fast_fencing: bool = true => Flag;
        /// Interval at which the active controller asks the brokers for the offsets of in-sync replicas, to report stalled ones.
        /// 0ms means never.
        replica_check_interval: Duration = seconds(2) => Time(seconds(0), seconds(86_400)) [Tuning];
        /// Rules that map the subject of a client certificate to a user (`ssl.principal.mapping.rules`).
        /// Without them, the user is the subject.
        tls_principal_rules: Option<String> = None => OptionalText;
        /// File with a line `user:password` for each SASL user.
        /// With it, brokers and tools must authenticate by PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
        sasl_users: Option<String> = None => OptionalText [Passwords];
        /// SASL mechanisms by which brokers and tools must authenticate (`sasl.enabled.mechanisms`).
        /// With none, `kafka.sasl_users` enables all.
        sasl_mechanisms: BTreeSet<String> = BTreeSet::new() => Words(&MECHANISM_NAMES);
        /// File with a line `user:password` for each SCRAM user of a new cluster (`kafka-storage format --add-scram`).
        first_scram_users: Option<String> = None => OptionalText [File];
    }
}

settings::section! {
    /// The member as a client of the brokers. Files are relative to the configuration file.
    #[derive(Clone, Debug)]
    pub(crate) struct BrokerClientSettings {
        /// One of [`MECHANISM_NAMES`].
        sasl_mechanism: &'static str = "SCRAM-SHA-512";
    }
    const BROKER_CLIENT: "kafka" in Settings[broker_client] {
        /// Name of a listener of the brokers, such as `PLAINTEXT`. The active controller asks there for the sizes of replicas and disks.
        listener as "broker_listener": Option<String> = None => OptionalText;
        /// File with the CA certificates of that listener. Required if it uses `SSL` or `SASL_SSL`.
        tls_authorities as "broker_tls_authorities": Option<String> = None => OptionalText [Authorities];
        /// File with the member's client certificate for that listener, if the brokers have `ssl.client.auth=required`.
        tls_certificate as "broker_tls_certificate": Option<String> = None => OptionalText [Certificate];
        /// File with the private key of `kafka.broker_tls_certificate`.
        tls_key as "broker_tls_key": Option<String> = None => OptionalText [PrivateKey];
        /// File with one line `user:password` for that listener, if it uses SASL. The user needs `Describe` on the cluster.
        sasl_user_file as "broker_sasl_user_file": Option<String> = None => OptionalText [File];
    }
}

impl BrokerClientSettings {
    /// A sentence for each key that has no effect without another one.
    pub(crate) fn check(&self) -> Vec<String> {
        let listener = ("listener", &self.listener);
        let authorities = ("tls_authorities", &self.tls_authorities);
        let certificate = ("tls_certificate", &self.tls_certificate);
        let key = ("tls_key", &self.tls_key);
        let user = ("sasl_user_file", &self.sasl_user_file);
        let needs = [
            (authorities, listener),
            (user, listener),
            (certificate, authorities),
            (certificate, key),
            (key, certificate),
        ];
        let unmet = needs.into_iter().filter(|((_, set), (_, needed))| set.is_some() && needed.is_none());
        unmet.map(|((set, _), (needed, _))| format!("kafka.broker_{set} requires kafka.broker_{needed}")).collect()
    }
}

settings::section! {
    /// The settings that the leader decides by. The same on all members.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(crate) struct Rules {
        /// One of [`RELEASES`].
        first_release: &'static str = "4.0";
    }
    const RULES: "kafka" in Settings[rules] {
        /// Time without a heartbeat after which a broker is fenced (`broker.session.timeout.ms`).
        session_timeout: Duration = seconds(9) => Time(milliseconds(500), seconds(600));
        /// Partitions of a new topic that names no number (`num.partitions`). The same on all members.
        partitions: u32 = 1 => Count(1, 10_000);
        /// Replicas of a new topic that names no number (`default.replication.factor`). The same on all members.
        replication_factor: u32 = 1 => Count(1, 32_767);
        /// Cluster-wide `min.insync.replicas` that a new cluster begins with. It overrides the value in the brokers' files.
        /// The same on all members.
        min_in_sync as "min_in_sync_replicas": u32 = 1 => Count(1, 32_767);
        /// Clients can delete topics (`delete.topic.enable`). The same on all members.
        delete_topics: bool = true => Flag;
        /// Topics can turn on tiered storage (`remote.log.storage.system.enable`). All brokers need that setting too.
        /// The same on all members.
        tiered_storage: bool = false => Flag;
        /// Bounds for the settings of groups, separated by commas, as in `group.consumer.max.session.timeout.ms=90000`.
        /// The same on all members.
        group_limits: Option<String> = None => OptionalText;
        // Registrations pass the quota.
        /// Maximum size of all registrations of brokers. Each takes about 300 bytes. Beyond it, new brokers are refused.
        /// The same on all members.
        registration_bytes: Option<usize> = None => OptionalBytes(64 * KIB, GIB, "no limit") [Tuning];
        /// Give partitions back to their preferred leaders (`auto.leader.rebalance.enable`). The same on all members.
        rebalance_leaders: bool = true => Flag;
        /// Elect a replica that may lack records if no other is left (`unclean.leader.election.enable`). The same on all members.
        unclean_elections: bool = false => Flag;
        /// Check requests by ACLs, as `StandardAuthorizer` does (`authorizer.class.name`). If unset, any ACLs hold for clients.
        /// The same on all members.
        authorization: Option<bool> = None => OptionalFlag("auto");
        /// Principals that need no ACL (`super.users`), separated by semicolons, as in `User:admin;User:broker`. The same on all members.
        super_users: Option<String> = None => OptionalText;
        /// Allow requests for resources without an ACL (`allow.everyone.if.no.acl.found`). The same on all members.
        allow_without_acl: bool = false => Flag;
    }
}

/// A setting of a member under its name in Kafka, as tools show it.
pub(crate) struct ControllerSetting {
    pub(crate) name: &'static str,
    pub(crate) value: String,
    /// The value is that of a member without this key.
    pub(crate) is_default: bool,
}

impl Settings {
    /// Whether clients must authenticate by SASL.
    pub(crate) fn has_sasl(&self) -> bool {
        self.sasl_users.is_some() || !self.sasl_mechanisms.is_empty()
    }

    /// Whether clients can choose this mechanism of SASL.
    pub(crate) fn has_mechanism(&self, name: &str) -> bool {
        self.sasl_mechanisms.is_empty() || self.sasl_mechanisms.contains(name)
    }

    /// The settings of the member with this controller ID that Kafka's controllers have as well.
    pub(crate) fn of_controller(&self, id: i32) -> Vec<ControllerSetting> {
        let fixed = [("node.id", id.to_string()), ("process.roles", "controller".to_owned())];
        let fixed = fixed.map(|(name, value)| ControllerSetting { name, value, is_default: false });
        let shared =
            self.shared().into_iter().zip(Settings::default().shared()).map(|((name, value), (_, default))| {
                let is_default = value == default;
                ControllerSetting { name, value, is_default }
            });
        fixed.into_iter().chain(shared).collect()
    }

    fn shared(&self) -> [(&'static str, String); 15] {
        let rules = &self.rules;
        let authorizer = if rules.authorization == Some(true) {
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        } else {
            ""
        };
        [
            ("authorizer.class.name", authorizer.to_owned()),
            ("auto.leader.rebalance.enable", rules.rebalance_leaders.to_string()),
            ("broker.session.timeout.ms", rules.session_timeout.as_millis().to_string()),
            ("controller.listener.names", self.listener_name.clone()),
            ("controller.quota.window.num", self.mutation_quota_windows.to_string()),
            ("controller.quota.window.size.seconds", self.mutation_quota_window.as_secs().to_string()),
            ("default.replication.factor", rules.replication_factor.to_string()),
            ("delete.topic.enable", rules.delete_topics.to_string()),
            ("leader.imbalance.check.interval.seconds", self.rebalance_interval.as_secs().to_string()),
            ("metadata.max.idle.interval.ms", self.idle_interval.as_millis().to_string()),
            ("min.insync.replicas", rules.min_in_sync.to_string()),
            ("num.partitions", rules.partitions.to_string()),
            ("remote.log.storage.system.enable", rules.tiered_storage.to_string()),
            ("socket.request.max.bytes", self.listener.max_request_bytes.to_string()),
            ("unclean.leader.election.enable", rules.unclean_elections.to_string()),
        ]
    }
}

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[PORT, LISTENER, RULES, FIRST_RELEASE, BROKER_CLIENT, BROKER_MECHANISM];

const LISTENER: &[SettingKey<Settings>] = frontend::listener_keys!("kafka", listener, {
    connections: "A broker has about five.",
    connections_per_address: "Kafka: `max.connections.per.ip`.",
    max_request_bytes(64 * KIB, 64 * MIB): "Beyond it the connection is closed. Kafka: `socket.request.max.bytes`.",
    tls_certificate: "Brokers then map the controller listener to `SSL`.",
    tls_client_authorities: "Kafka: `ssl.client.auth=required`.",
    tls_client_optional: "Kafka: `ssl.client.auth=requested`.",
});

const FIRST_RELEASE: &[SettingKey<Settings>] = &[marked_key(
    "kafka.first_release",
    Kind::Choice(|s| s.rules.first_release, |s, release| s.rules.first_release = release, &RELEASES),
    Presence::Default,
    &[Mark::Local],
    "Kafka release whose features a new cluster begins with (`kafka-storage format --release-version`). Older brokers are refused. \
     The same on all members.",
)];

const BROKER_MECHANISM: &[SettingKey<Settings>] = &[key(
    "kafka.broker_sasl_mechanism",
    Kind::Choice(|s| s.broker_client.sasl_mechanism, |s, name| s.broker_client.sasl_mechanism = name, &MECHANISM_NAMES),
    Presence::Default,
    "SASL mechanism for that listener.",
)];
