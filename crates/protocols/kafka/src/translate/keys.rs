//! The settings of Kafka's `server.properties`, each with what it is here, or why it is nothing.
//!
//! `docs/reference/kafka-migration.md` has the same table.

/// How a setting of theirs is translated.
#[derive(Clone, Copy)]
pub(super) enum Translation {
    /// To this key of ours, a whole number.
    Count(&'static str),
    /// To this key of ours, a number of connections.
    Limit(&'static str),
    /// To this key of ours, a whole number of this unit.
    Time(&'static str, &'static str),
    /// To this key of ours, true or false.
    Flag(&'static str),
    /// To this key of ours, text as it stands.
    Text(&'static str),
    /// Translated together with others, to these keys of ours.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test compares the keys with the manual"))]
    Elsewhere(&'static [&'static str]),
    /// An item of `kafka.group_limits`.
    GroupLimit,
    /// Without a counterpart, and the cluster is less safe without it: any value but this one fails, because of this.
    Guard(&'static str, &'static str),
    /// No counterpart, because of this.
    No(&'static str),
    /// Only brokers read it.
    Brokers,
}

use Translation::{Brokers, Count, Elsewhere, Flag, GroupLimit, Guard, Limit, No, Text, Time};
use plumbing::pattern::matches;

/// The largest `int` of Java, which stands for no limit.
pub(super) const UNLIMITED: &str = "2147483647";

const PRINCIPAL_BUILDER: &str = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";

/// Names, separated by blanks, and their translation. `*` stands for any text. The first row with a name counts.
pub(super) const KEYS: &[(&str, Translation)] = &[
    (
        "process.roles node.id broker.id controller.quorum.voters controller.quorum.bootstrap.servers advertised.listeners",
        Elsewhere(&["members.kafka"]),
    ),
    (
        "controller.listener.names listeners listener.security.protocol.map",
        Elsewhere(&["kafka.listener_name", "listen.kafka"]),
    ),
    ("metadata.log.dir log.dirs log.dir", Elsewhere(&["kafka.cluster_id"])),
    ("num.partitions", Count("kafka.partitions")),
    ("default.replication.factor", Count("kafka.replication_factor")),
    ("min.insync.replicas", Count("kafka.min_in_sync_replicas")),
    ("delete.topic.enable", Flag("kafka.delete_topics")),
    ("remote.log.storage.system.enable", Flag("kafka.tiered_storage")),
    ("unclean.leader.election.enable", Flag("kafka.unclean_elections")),
    ("auto.leader.rebalance.enable", Flag("kafka.rebalance_leaders")),
    ("leader.imbalance.check.interval.seconds", Time("kafka.rebalance_interval", "s")),
    ("broker.session.timeout.ms", Time("kafka.session_timeout", "ms")),
    ("metadata.max.idle.interval.ms", Time("kafka.idle_interval", "ms")),
    ("controller.quota.window.size.seconds", Time("kafka.mutation_quota_window", "s")),
    ("controller.quota.window.num", Count("kafka.mutation_quota_windows")),
    (
        "group.*.min.*.ms group.*.max.*.ms group.*.max.*.replicas group.*.min.*.limit group.*.max.*.limit \
         group.share.min.partition.max.record.locks group.share.max.partition.max.record.locks",
        GroupLimit,
    ),
    ("max.connections", Limit("kafka.connections")),
    ("max.connections.per.ip", Limit("kafka.connections_per_address")),
    ("socket.request.max.bytes", Elsewhere(&["kafka.max_request_bytes"])),
    ("authorizer.class.name", Elsewhere(&["kafka.authorization"])),
    ("super.users", Text("kafka.super_users")),
    ("allow.everyone.if.no.acl.found", Flag("kafka.allow_without_acl")),
    ("sasl.enabled.mechanisms", Elsewhere(&["kafka.sasl_mechanisms"])),
    ("sasl.jaas.config", Elsewhere(&["kafka.sasl_users"])),
    (
        "ssl.keystore.location ssl.keystore.type ssl.keystore.password ssl.keystore.key ssl.keystore.certificate.chain \
         ssl.key.password",
        Elsewhere(&["kafka.tls_certificate", "kafka.tls_key"]),
    ),
    (
        "ssl.client.auth ssl.truststore.location ssl.truststore.type ssl.truststore.password ssl.truststore.certificates",
        Elsewhere(&["kafka.tls_client_authorities", "kafka.tls_client_optional"]),
    ),
    ("ssl.principal.mapping.rules", Text("kafka.tls_principal_rules")),
    (
        "create.topic.policy.class.name alter.config.policy.class.name",
        Guard("", "members run no Java classes, so they accept what the policy refused"),
    ),
    (
        "principal.builder.class",
        Guard(PRINCIPAL_BUILDER, "members run no Java classes, so ACLs would see other principals"),
    ),
    (
        "sasl.server.callback.handler.class ssl.engine.factory.class",
        Guard("", "members run no Java classes, and check passwords and certificates themselves"),
    ),
    ("client.quota.callback.class", Guard("", "members run no Java classes, and apply the quotas in the metadata")),
    ("max.connections.per.ip.overrides", Guard("", "all addresses have the same limit")),
    ("max.connection.creation.rate", Guard(UNLIMITED, "members accept connections at any rate")),
    ("connections.max.reauth.ms", Guard("0", "a client stays logged in as long as it is connected")),
    ("ssl.enabled.protocols", Guard("TLSv1.2,TLSv1.3", "members always accept TLS 1.2 and TLS 1.3")),
    ("ssl.cipher.suites", Guard("", "members accept all ciphers of TLS 1.3, and ECDHE with AES-GCM or ChaCha20")),
    (
        "delegation.token.secret.key delegation.token.master.key",
        Guard("", "clients cannot create, renew or expire delegation tokens"),
    ),
    ("delegation.token.*", No("there are no delegation tokens")),
    (
        "sasl.kerberos.* sasl.oauthbearer.*",
        No("members have only PLAIN and SCRAM, and brokers keep these for their clients"),
    ),
    (
        "sasl.mechanism.controller.protocol sasl.client.* sasl.login.* ssl.endpoint.identification.algorithm",
        No("members authenticate each other by certificates, with the keys of [peers]"),
    ),
    (
        "sasl.server.max.receive.size connection.failed.authentication.delay.ms",
        No("a login has at most 64 KiB for each request, and a failed one waits 100 ms"),
    ),
    (
        "ssl.protocol ssl.provider ssl.*.algorithm ssl.secure.random.implementation ssl.allow.* security.providers",
        No("members do not use the TLS of Java, and load changed certificate files by themselves"),
    ),
    ("config.providers config.providers.*", No("the translation needs the values themselves in place of ${...}")),
    ("connections.max.idle.ms", No("idle connections stay open")),
    ("unclean.leader.election.interval.ms", No("unclean elections are checked at kafka.rebalance_interval")),
    ("quota.window.*", No("members apply only the quota controller_mutation_rate")),
    ("controller.quorum.auto.join.enable", No("members join by `conclave member add`")),
    ("controller.quorum.*", No("the keys of [timing] control elections")),
    (
        "metadata.log.* metadata.max.retention.* internal.metadata.*",
        No("kafka.log_bytes limits the metadata log, and snapshots are made when brokers need them"),
    ),
    (
        "num.io.threads num.network.threads background.threads queued.max.* socket.*",
        No("members choose threads and buffers themselves, and the keys of [limits] bound the queues"),
    ),
    (
        "metric.reporters metrics.* kafka.metrics.* controller.performance.*",
        No("the admin address serves /metrics/kafka, and there is no JMX"),
    ),
    ("early.start.listeners server.max.startup.time.ms", No("a member serves as soon as it has read its data")),
    ("unstable.*", No("members serve only released versions of requests and features")),
    (
        "log.* compression.* message.max.bytes max.decompressed.message.bytes",
        No("brokers apply their own values, and the answer to a new topic shows Kafka's defaults in their place"),
    ),
    (
        "add.partitions.* alter.log.* auto.create.topics.enable broker.* controlled.shutdown.* controller.socket.timeout.ms \
         cordoned.log.dirs delete.records.* errors.* fetch.* follower.* group.* initial.broker.* inter.broker.* \
         max.incremental.* max.request.* num.recovery.* num.replica.* offset.* offsets.* producer.* remote.* replica.* \
         replication.* request.timeout.ms sasl.mechanism.inter.broker.protocol security.inter.broker.protocol share.* \
         telemetry.* transaction.* transactional.*",
        Brokers,
    ),
];

/// The translation of the setting with this name, if Kafka has one.
pub(super) fn find(name: &str) -> Option<Translation> {
    let row = KEYS.iter().find(|(names, _)| names.split_whitespace().any(|pattern| matches(pattern, name)));
    row.map(|(_, translation)| *translation)
}
