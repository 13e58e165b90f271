//! The keys of `zoo.cfg`, each with what it is here, or why it is nothing. Translates no value.

/// How a key of theirs is translated.
pub(super) enum Translation {
    /// To this key of ours, the value in milliseconds.
    Milliseconds(&'static str),
    /// To this key of ours, a plain number.
    Count(&'static str),
    /// To this key of ours, a number of bytes, perhaps hexadecimal.
    Bytes(&'static str),
    /// To this key of ours, yes or no.
    Flag(&'static str),
    /// To this key of ours, text as it stands.
    Text(&'static str),
    /// To this key of ours, a number of connections, which is unlimited from 0 down.
    Limit(&'static str),
    /// It keeps somebody out who would be let in here, because of this.
    Restriction(&'static str),
    /// Handled with others.
    Elsewhere,
    /// No counterpart, because of this.
    None(&'static str),
    /// Nobody misses it, because of this.
    Needless(&'static str),
}

use Translation::{Bytes, Count, Elsewhere, Flag, Limit, Milliseconds, Needless, None as No, Restriction, Text};

const ELECTIONS: &str = "the timing.* keys control elections";
const FILES: &str = "old log and snapshot files are removed automatically; see limits.snapshot_log_bytes";
const DISK: &str = "fsync is always on: every write is synced before it is acknowledged";
const QUORUM: &str = "members connect to each other on one port, members.peer, without options";
const ADMIN: &str = "the admin address, members.admin, serves /commands";
const THROTTLE: &str = "zookeeper.outstanding_requests and limits.queue_* throttle requests";
const METRICS: &str = "the admin address, members.admin, serves /metrics and /metrics/zookeeper";
const CACHES: &str = "there is no response cache, and only one watch manager";
const DIGEST: &str =
    "digests must use SHA-1. Create digests of other algorithms again, in access lists (ACLs) and superDigest";
const REVOCATION: &str = "CRL and OCSP are not supported, so Conclave accepts revoked certificates";
const QUORUM_SASL: &str = "members authenticate each other by certificates; see peers.tls_authorities";

/// Four-letter words that are answered.
pub(super) const WHITELIST: &str = "4lw.commands.whitelist";

/// Their keys, by the names they have in a file. The prefix `zookeeper.` of system properties is left out.
pub(super) const KEYS: &[(&str, Translation)] = &[
    ("tickTime", Elsewhere),
    ("minSessionTimeout", Milliseconds("zookeeper.session_timeout_min")),
    ("maxSessionTimeout", Milliseconds("zookeeper.session_timeout_max")),
    ("maxClientCnxns", Limit("zookeeper.connections_per_address")),
    ("maxCnxns", Limit("zookeeper.connections")),
    ("globalOutstandingLimit", Count("zookeeper.outstanding_requests")),
    ("jute.maxbuffer", Bytes("zookeeper.max_request_bytes")),
    ("znode.container.checkIntervalMs", Milliseconds("zookeeper.container_check")),
    (WHITELIST, Elsewhere),
    ("extendedTypesEnabled", Flag("zookeeper.extended_types")),
    ("enforceQuota", Flag("zookeeper.enforce_quotas")),
    ("DigestAuthenticationProvider.superDigest", Text("zookeeper.super_digest")),
    ("DigestAuthenticationProvider.digestAlg", No(DIGEST)),
    ("X509AuthenticationProvider.superUser", Text("zookeeper.super_x509")),
    ("superUser", Text("zookeeper.super_sasl")),
    ("client.portUnification", Elsewhere),
    ("ssl.keyStore.location", Elsewhere),
    ("ssl.trustStore.location", Elsewhere),
    ("ssl.clientAuth", Elsewhere),
    ("ssl.quorum.keyStore.location", Elsewhere),
    ("ssl.quorum.trustStore.location", Elsewhere),
    ("portUnification", Elsewhere),
    ("clientPort", Elsewhere),
    ("clientPortAddress", Elsewhere),
    ("secureClientPort", Elsewhere),
    ("secureClientPortAddress", Elsewhere),
    ("dataDir", Elsewhere),
    ("dataLogDir", No("log and snapshots share the data folder")),
    ("initLimit", Needless(ELECTIONS)),
    ("syncLimit", Needless(ELECTIONS)),
    ("connectToLearnerMasterLimit", Needless(ELECTIONS)),
    ("electionAlg", Needless(ELECTIONS)),
    ("cnxTimeout", Needless(ELECTIONS)),
    ("electionPortBindRetry", Needless(ELECTIONS)),
    ("maxTimeToWaitForEpoch", Needless(ELECTIONS)),
    ("leaderServes", No("every member serves clients. members.priority sets the leader preference")),
    ("peerType", No("`conclave member add --learner` adds an observer (learner)")),
    ("standaloneEnabled", No("a single server is a cluster with one member")),
    ("reconfigEnabled", Flag("zookeeper.reconfig")),
    ("dynamicConfigFile", Elsewhere),
    ("skipACL", Elsewhere),
    ("quorumListenOnAllIPs", Elsewhere),
    ("autopurge.snapRetainCount", Needless(FILES)),
    ("autopurge.purgeInterval", Needless(FILES)),
    ("snapCount", Needless(FILES)),
    ("snapSizeLimitInKb", Needless(FILES)),
    ("txnLogSizeLimitInKb", Needless(FILES)),
    ("preAllocSize", Needless(FILES)),
    ("commitLogCount", Needless(FILES)),
    ("snapshot.compression.method", Needless(FILES)),
    ("snapshot.trust.empty", Needless(FILES)),
    ("forceSync", No(DISK)),
    ("fsync.warningthresholdms", No(DISK)),
    ("flushDelay", No(DISK)),
    ("maxBatchSize", No(DISK)),
    ("syncEnabled", No("observers (learners) always write the log to disk")),
    ("digest.enabled", Needless("the corruption check is always on")),
    ("observerMasterPort", No(QUORUM)),
    ("tcpKeepAlive", No(QUORUM)),
    ("sslQuorum", Elsewhere),
    ("quorum.auth.enableSasl", No(QUORUM_SASL)),
    ("quorum.auth.learnerRequireSasl", No(QUORUM_SASL)),
    ("quorum.auth.serverRequireSasl", Elsewhere),
    ("ssl.keyStore.type", Elsewhere),
    ("ssl.trustStore.type", Elsewhere),
    ("ssl.quorum.keyStore.type", Elsewhere),
    ("ssl.quorum.trustStore.type", Elsewhere),
    ("ssl.keyStore.passwordPath", No("the PEM file must contain the key without a password")),
    ("ssl.trustStore.passwordPath", No("certificates in PEM files have no password")),
    ("ssl.crl", Restriction(REVOCATION)),
    ("ssl.ocsp", Restriction(REVOCATION)),
    ("ssl.quorum.crl", Restriction(REVOCATION)),
    ("ssl.quorum.ocsp", Restriction(REVOCATION)),
    ("sslQuorumReloadCertFiles", Needless("changed certificates are always reloaded")),
    ("client.certReload", Needless("changed certificates are always reloaded")),
    ("clientPortListenBacklog", No("the operating system limits the listen backlog")),
    ("version", Elsewhere),
    ("kerberos.removeHostFromPrincipal", Elsewhere),
    ("kerberos.removeRealmFromPrincipal", Elsewhere),
    ("security.auth_to_local", Text("zookeeper.kerberos_auth_to_local")),
    ("sasl.serverconfig", Elsewhere),
    ("jaasLoginRenew", No("members need no ticket of their own, and read a changed keytab at once")),
    ("requireClientAuthScheme", No("ZooKeeper ignores it too. zookeeper.required_schemes demands a login")),
    ("allowSaslFailedClients", No("a failed SASL login always closes the connection")),
    (
        "authProvider.1",
        No(
            "SASL and X.509 need no provider; see zookeeper.sasl_users, zookeeper.tls_client_authorities, or --jaas for Kerberos",
        ),
    ),
    ("authProvider.sasl", No("SASL needs no provider; see zookeeper.sasl_users, or --jaas for Kerberos")),
    ("authProvider.x509", No("X.509 needs no provider; see zookeeper.tls_client_authorities")),
    ("localSessionsEnabled", No("local sessions are not supported: all sessions are global")),
    ("localSessionsUpgradingEnabled", No("local sessions are not supported: all sessions are global")),
    ("readonlymode.enabled", Flag("zookeeper.read_only_mode")),
    ("enforce.auth.schemes", Elsewhere),
    ("enforce.auth.enabled", Elsewhere),
    ("sessionRequireClientSASLAuth", Elsewhere),
    ("ensembleAuthName", Text("zookeeper.ensemble_names")),
    ("admin.enableServer", No(ADMIN)),
    ("admin.serverPort", No(ADMIN)),
    ("admin.serverAddress", No(ADMIN)),
    ("admin.commandURL", No(ADMIN)),
    ("admin.idleTimeout", No(ADMIN)),
    ("metricsProvider.className", No(METRICS)),
    ("metricsProvider.httpHost", No(METRICS)),
    ("metricsProvider.httpPort", No(METRICS)),
    ("metricsProvider.exportJvmInfo", No(METRICS)),
    ("requestThrottleLimit", No(THROTTLE)),
    ("requestThrottleStallTime", No(THROTTLE)),
    ("largeRequestMaxBytes", No(THROTTLE)),
    ("largeRequestThreshold", No(THROTTLE)),
    ("connectionMaxTokens", No(THROTTLE)),
    ("maxResponseCacheSize", Needless(CACHES)),
    ("maxGetChildrenResponseCacheSize", Needless(CACHES)),
    ("watchManagerName", Needless(CACHES)),
    ("serverCnxnFactory", Needless("there is only one connection factory")),
    ("ssl.keyStore.password", No("the PEM file must contain the key without a password")),
    ("ssl.trustStore.password", No("certificates in PEM files have no password")),
    ("ssl.quorum.keyStore.password", No("the PEM file must contain the key without a password")),
    ("ssl.quorum.trustStore.password", No("certificates in PEM files have no password")),
    ("audit.enable", No("set audit.file, and audit.level = \"writes\"")),
];

/// The effect of a setting that decides on access and has no counterpart. Its loss gets a warning.
pub(super) fn lost_access_rule(name: &str, value: &str) -> Option<&'static str> {
    const PROVIDERS: &str = "other authentication providers than digest, ip, sasl and x509 are not supported";
    let is_true = value.eq_ignore_ascii_case("true");
    let class = value
        .strip_prefix("org.apache.zookeeper.server.auth.")
        .and_then(|class| class.strip_suffix("AuthenticationProvider"));
    let is_supported = matches!(class, Some("SASL" | "X509" | "Digest" | "IP" | "Ensemble"));

    Some(match name.replace("ssl.quorum.", "ssl.").as_str() {
        "DigestAuthenticationProvider.enabled" if !is_true => "members always accept digest logins",
        "SASLAuthenticationProvider.superPassword" => {
            "add the user super to zookeeper.sasl_users, and set zookeeper.super_sasl"
        }
        "letAnySaslUserDoX" => "a sasl entry of an access list (ACL) matches only its own user",
        "ssl.protocol" | "ssl.enabledProtocols" | "ssl.ciphersuites" | "ssl.context.supplier.class" => {
            "members accept TLS 1.2 and 1.3, with their own cipher suites"
        }
        "ssl.clientHostnameVerification" if is_true => {
            "members do not compare a client's certificate with its host name"
        }
        "com.sun.net.ssl.checkRevocation" if is_true => REVOCATION,
        "admin.forceHttps" | "admin.needClientAuth" if is_true => {
            "the admin address has its own TLS and accounts: see security.md"
        }
        "ssl.authProvider" if value != "x509" => PROVIDERS,
        _ if name.starts_with("authProvider.") && !is_supported => PROVIDERS,
        _ if name.starts_with("superUser.") => "zookeeper.super_sasl names only one superuser",
        _ => return None,
    })
}
