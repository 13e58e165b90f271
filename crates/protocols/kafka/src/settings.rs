//! The keys of the section `[kafka]`, and the values that they fill. Reads no file and opens no port.

use std::collections::BTreeSet;
use std::time::Duration;

use frontend::ListenerSettings;
use settings::{GIB, KIB, Keys, Kind, MIB, Number, Presence, SettingKey, key, milliseconds, seconds};

use crate::auth::sasl::MECHANISM_NAMES;

/// The section `[kafka]` of a member's configuration.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The settings for decisions.
    pub(crate) rules: Rules,
    /// The cluster ID; without it, one is made from the name of the ensemble.
    pub(crate) cluster_id: Option<String>,
    /// The listener name under which brokers look for the leader's address.
    pub(crate) listener_name: String,
    /// The `node.id` of the member with ID 0. That of the others is higher by their IDs.
    pub(crate) first_controller_id: u32,
    /// Limits and TLS of the port.
    pub(crate) listener: ListenerSettings,
    /// The largest AlterPartition, if that is more than the largest request.
    pub(crate) alter_partition_bytes: usize,
    /// How long a client may take to finish a request or to read an answer.
    pub(crate) transfer_timeout: Duration,
    /// The size at which the log is replaced by a snapshot.
    pub(crate) log_bytes: usize,
    /// How often leaders are looked at: `leader.imbalance.check.interval.seconds`.
    pub(crate) rebalance_interval: Duration,
    /// Whether a broker is fenced as soon as its process is known to be gone.
    pub(crate) fast_fencing: bool,
    /// The time between two comparisons of the offsets of in-sync replicas. Zero: there are none.
    pub(crate) replica_check_interval: Duration,
    /// The file with the users of SASL. With it, clients must authenticate.
    pub(crate) sasl_users: Option<String>,
    /// `sasl.enabled.mechanisms`. With any of them, clients must authenticate.
    pub(crate) sasl_mechanisms: BTreeSet<String>,
    /// The file with the SCRAM users that a new cluster begins with.
    pub(crate) first_scram_users: Option<String>,
    /// `ssl.principal.mapping.rules`
    pub(crate) tls_principal_rules: Option<String>,
    /// `metadata.max.idle.interval.ms`. Zero: a quiet log gets no records.
    pub(crate) idle_interval: Duration,
    /// `controller.quota.window.size.seconds`
    pub(crate) mutation_quota_window: Duration,
    /// `controller.quota.window.num`
    pub(crate) mutation_quota_windows: u32,
    /// How the active controller asks the brokers for sizes.
    pub(crate) broker_client: BrokerClientSettings,
}

/// The member as a client of the brokers. Files are relative to the configuration file.
#[derive(Clone, Debug)]
pub(crate) struct BrokerClientSettings {
    /// The name of the brokers' listener. Without it, no broker is asked.
    pub(crate) listener: Option<String>,
    /// With this file, connections use TLS.
    pub(crate) tls_authorities: Option<String>,
    pub(crate) tls_certificate: Option<String>,
    pub(crate) tls_key: Option<String>,
    /// With this file, connections use SASL.
    pub(crate) sasl_user_file: Option<String>,
    /// One of [`MECHANISM_NAMES`].
    pub(crate) sasl_mechanism: &'static str,
}

impl BrokerClientSettings {
    /// A sentence for each key that has no effect without another one.
    pub(crate) fn check(&self) -> Vec<String> {
        let (listener, authorities) = (("listener", &self.listener), ("tls_authorities", &self.tls_authorities));
        let (certificate, key) = (("tls_certificate", &self.tls_certificate), ("tls_key", &self.tls_key));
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

/// The settings that the leader decides by. The same on all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rules {
    /// `broker.session.timeout.ms`
    pub(crate) session_timeout: Duration,
    /// `num.partitions`
    pub(crate) partitions: u32,
    /// `default.replication.factor`
    pub(crate) replication_factor: u32,
    /// `auto.leader.rebalance.enable`
    pub(crate) rebalance_leaders: bool,
    /// `unclean.leader.election.enable`
    pub(crate) unclean_elections: bool,
    /// Whether ACLs apply: `authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer`.
    /// `None`: they apply to clients if the cluster has any.
    pub(crate) authorization: Option<bool>,
    /// `super.users`, separated by semicolons as in `User:admin;User:broker`.
    pub(crate) super_users: Option<String>,
    /// `allow.everyone.if.no.acl.found`
    pub(crate) allow_without_acl: bool,
    /// `min.insync.replicas`
    pub(crate) min_in_sync: u32,
    /// `delete.topic.enable`
    pub(crate) delete_topics: bool,
    /// Bounds for the settings of groups, as in `group.consumer.max.session.timeout.ms=90000`, separated by commas.
    pub(crate) group_limits: Option<String>,
    /// The most bytes of all registrations of brokers, which pass the quota.
    pub(crate) registration_bytes: Option<usize>,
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

    fn shared(&self) -> [(&'static str, String); 14] {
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
            ("socket.request.max.bytes", self.listener.max_request_bytes.to_string()),
            ("unclean.leader.election.enable", rules.unclean_elections.to_string()),
        ]
    }
}

impl Default for Rules {
    fn default() -> Rules {
        Rules {
            session_timeout: Duration::from_secs(9),
            partitions: 1,
            replication_factor: 1,
            rebalance_leaders: true,
            unclean_elections: false,
            authorization: None,
            super_users: None,
            allow_without_acl: false,
            min_in_sync: 1,
            delete_topics: true,
            group_limits: None,
            registration_bytes: None,
        }
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            rules: Rules::default(),
            cluster_id: None,
            listener_name: "CONTROLLER".to_owned(),
            first_controller_id: 3000,
            listener: ListenerSettings { connections: 10_000, ..ListenerSettings::new(2 << 20) },
            alter_partition_bytes: 16 << 20,
            transfer_timeout: Duration::from_secs(30),
            log_bytes: 64 << 20,
            rebalance_interval: Duration::from_secs(300),
            fast_fencing: true,
            replica_check_interval: Duration::from_secs(2),
            sasl_users: None,
            sasl_mechanisms: BTreeSet::new(),
            first_scram_users: None,
            tls_principal_rules: None,
            idle_interval: Duration::ZERO,
            mutation_quota_window: Duration::from_secs(1),
            mutation_quota_windows: 11,
            broker_client: BrokerClientSettings {
                listener: None,
                tls_authorities: None,
                tls_certificate: None,
                tls_key: None,
                sasl_user_file: None,
                sasl_mechanism: "SCRAM-SHA-512",
            },
        }
    }
}

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[PORT, LISTENER, RULES, BROKER_CLIENT];

const LISTENER: &[SettingKey<Settings>] = frontend::listener_keys!("kafka", listener, {
    connections: "A broker has about five.",
    connections_per_address: "Kafka: `max.connections.per.ip`.",
    max_request_bytes(64 * KIB, 64 * MIB) or "request_bytes": "Beyond it the connection is closed. Kafka: `socket.request.max.bytes`.",
    tls_certificate: "Brokers then map the controller listener to `SSL`.",
    tls_key: "",
    tls_client_authorities: "Kafka: `ssl.client.auth=required`.",
    tls_client_optional: "Kafka: `ssl.client.auth=requested`.",
});

const PORT: &[SettingKey<Settings>] = &[
    key(
        "kafka.cluster_id",
        Kind::OptionalText(|s| &mut s.cluster_id),
        Presence::Default,
        "Cluster ID of the brokers, as in their `meta.properties`. Without it, the ID follows from `ensemble`.",
    ),
    key(
        "kafka.listener_name",
        Kind::Text(|s| &mut s.listener_name),
        Presence::Default,
        "Listener name of the controllers: the first one in `controller.listener.names` of the brokers.",
    ),
    key(
        "kafka.first_controller_id",
        Kind::Count(Number::Half(|s| &mut s.first_controller_id), 0, 1_000_000_000),
        Presence::Default,
        "Controller IDs are this number plus the ID of the member. They must differ from each `node.id` of a broker.",
    ),
    key(
        "kafka.alter_partition_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.alter_partition_bytes), 64 * KIB, GIB),
        Presence::Default,
        "Maximum size of a broker's changes of in-sync sets, if above `kafka.max_request_bytes`. A partition with three replicas takes 54 bytes.",
    ),
    key(
        "kafka.transfer_timeout",
        Kind::Time(|s| &mut s.transfer_timeout, milliseconds(100), seconds(3600)),
        Presence::Default,
        "Time in which a client must finish a request that it has begun, or read an answer. After it the connection is closed.",
    ),
    key(
        "kafka.log_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.log_bytes), 64 * KIB, GIB),
        Presence::Default,
        "Size of the metadata log after which its older half is dropped. Brokers that need it get a snapshot.",
    ),
    key(
        "kafka.rebalance_interval",
        Kind::Time(|s| &mut s.rebalance_interval, seconds(1), seconds(86_400)),
        Presence::Default,
        "Interval at which preferred leaders and unclean elections are checked (`leader.imbalance.check.interval.seconds`).",
    ),
    key(
        "kafka.idle_interval",
        Kind::Time(|s| &mut s.idle_interval, Duration::ZERO, seconds(86_400)),
        Presence::Default,
        "Interval at which a quiet metadata log gets an empty record (`metadata.max.idle.interval.ms`). 0ms means never.",
    ),
    key(
        "kafka.mutation_quota_window",
        Kind::Time(|s| &mut s.mutation_quota_window, seconds(1), seconds(86_400)),
        Presence::Default,
        "Length of a window of the quota `controller_mutation_rate` (`controller.quota.window.size.seconds`).",
    ),
    key(
        "kafka.mutation_quota_windows",
        Kind::Count(Number::Half(|s| &mut s.mutation_quota_windows), 1, 1_000_000),
        Presence::Default,
        "Number of windows whose unused `controller_mutation_rate` a client can spend at once (`controller.quota.window.num`).",
    ),
    key(
        "kafka.fast_fencing",
        Kind::Flag(|s| &mut s.fast_fencing),
        Presence::Default,
        "Fence a broker as soon as its connections are closed and its port refuses connections, without waiting for the session timeout.",
    ),
    key(
        "kafka.replica_check_interval",
        Kind::Time(|s| &mut s.replica_check_interval, Duration::ZERO, seconds(86_400)),
        Presence::Default,
        "Interval at which the active controller asks the brokers for the offsets of in-sync replicas, to report stalled ones. 0ms means never.",
    ),
    key(
        "kafka.tls_principal_rules",
        Kind::OptionalText(|s| &mut s.tls_principal_rules),
        Presence::Default,
        "Rules that map the subject of a client certificate to a user (`ssl.principal.mapping.rules`). Without them, the user is the subject.",
    ),
    key(
        "kafka.sasl_users",
        Kind::OptionalText(|s| &mut s.sasl_users),
        Presence::Default,
        "File with a line `user:password` for each SASL user. With it, brokers and tools must authenticate by PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.",
    ),
    key(
        "kafka.sasl_mechanisms",
        Kind::Words(|s| &mut s.sasl_mechanisms, &MECHANISM_NAMES),
        Presence::Default,
        "SASL mechanisms by which brokers and tools must authenticate (`sasl.enabled.mechanisms`). With none, `kafka.sasl_users` enables all.",
    ),
    key(
        "kafka.first_scram_users",
        Kind::OptionalText(|s| &mut s.first_scram_users),
        Presence::Default,
        "File with a line `user:password` for each SCRAM user of a new cluster (`kafka-storage format --add-scram`).",
    ),
];

const RULES: &[SettingKey<Settings>] = &[
    key(
        "kafka.session_timeout",
        Kind::Time(|s| &mut s.rules.session_timeout, milliseconds(500), seconds(600)),
        Presence::Default,
        "Time without a heartbeat after which a broker is fenced (`broker.session.timeout.ms`).",
    ),
    key(
        "kafka.partitions",
        Kind::Count(Number::Half(|s| &mut s.rules.partitions), 1, 10_000),
        Presence::Default,
        "Partitions of a new topic that names no number (`num.partitions`). The same on all members.",
    ),
    key(
        "kafka.replication_factor",
        Kind::Count(Number::Half(|s| &mut s.rules.replication_factor), 1, 32_767),
        Presence::Default,
        "Replicas of a new topic that names no number (`default.replication.factor`). The same on all members.",
    ),
    key(
        "kafka.min_in_sync_replicas",
        Kind::Count(Number::Half(|s| &mut s.rules.min_in_sync), 1, 32_767),
        Presence::Default,
        "Cluster-wide `min.insync.replicas` that a new cluster begins with. It overrides the value in the brokers' files. The same on all members.",
    ),
    key(
        "kafka.delete_topics",
        Kind::Flag(|s| &mut s.rules.delete_topics),
        Presence::Default,
        "Clients can delete topics (`delete.topic.enable`). The same on all members.",
    ),
    key(
        "kafka.group_limits",
        Kind::OptionalText(|s| &mut s.rules.group_limits),
        Presence::Default,
        "Bounds for the settings of groups, separated by commas, as in `group.consumer.max.session.timeout.ms=90000`. The same on all members.",
    ),
    key(
        "kafka.registration_bytes",
        Kind::OptionalBytes(|s| &mut s.rules.registration_bytes, 64 * KIB, GIB, "no limit"),
        Presence::Default,
        "Maximum size of all registrations of brokers. Each takes about 300 bytes. Beyond it, new brokers are refused. The same on all members.",
    ),
    key(
        "kafka.rebalance_leaders",
        Kind::Flag(|s| &mut s.rules.rebalance_leaders),
        Presence::Default,
        "Give partitions back to their preferred leaders (`auto.leader.rebalance.enable`). The same on all members.",
    ),
    key(
        "kafka.unclean_elections",
        Kind::Flag(|s| &mut s.rules.unclean_elections),
        Presence::Default,
        "Elect a replica that may lack records if no other is left (`unclean.leader.election.enable`). The same on all members.",
    ),
    key(
        "kafka.authorization",
        Kind::OptionalFlag(|s| &mut s.rules.authorization, "auto"),
        Presence::Default,
        "Check requests by ACLs, as `StandardAuthorizer` does (`authorizer.class.name`). If unset, any ACLs hold for clients. The same on all members.",
    ),
    key(
        "kafka.super_users",
        Kind::OptionalText(|s| &mut s.rules.super_users),
        Presence::Default,
        "Principals that need no ACL (`super.users`), separated by semicolons, as in `User:admin;User:broker`. The same on all members.",
    ),
    key(
        "kafka.allow_without_acl",
        Kind::Flag(|s| &mut s.rules.allow_without_acl),
        Presence::Default,
        "Allow requests for resources without an ACL (`allow.everyone.if.no.acl.found`). The same on all members.",
    ),
];

const BROKER_CLIENT: &[SettingKey<Settings>] = &[
    key(
        "kafka.broker_listener",
        Kind::OptionalText(|s| &mut s.broker_client.listener),
        Presence::Default,
        "Name of a listener of the brokers, such as `PLAINTEXT`. The active controller asks there for the sizes of replicas and disks.",
    ),
    key(
        "kafka.broker_tls_authorities",
        Kind::OptionalText(|s| &mut s.broker_client.tls_authorities),
        Presence::Default,
        "File with the CA certificates of that listener. Required if it uses `SSL` or `SASL_SSL`.",
    ),
    key(
        "kafka.broker_tls_certificate",
        Kind::OptionalText(|s| &mut s.broker_client.tls_certificate),
        Presence::Default,
        "File with the member's client certificate for that listener, if the brokers have `ssl.client.auth=required`.",
    ),
    key(
        "kafka.broker_tls_key",
        Kind::OptionalText(|s| &mut s.broker_client.tls_key),
        Presence::Default,
        "File with the private key of `kafka.broker_tls_certificate`.",
    ),
    key(
        "kafka.broker_sasl_user_file",
        Kind::OptionalText(|s| &mut s.broker_client.sasl_user_file),
        Presence::Default,
        "File with one line `user:password` for that listener, if it uses SASL. The user needs `Describe` on the cluster.",
    ),
    key(
        "kafka.broker_sasl_mechanism",
        Kind::Choice(
            |s| s.broker_client.sasl_mechanism,
            |s, name| s.broker_client.sasl_mechanism = name,
            &MECHANISM_NAMES,
        ),
        Presence::Default,
        "SASL mechanism for that listener.",
    ),
];
