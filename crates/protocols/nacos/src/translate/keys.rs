//! The settings of a Nacos server, each with its counterpart or the reason why it has none.

use plumbing::pattern::matches;
use settings::translation::{Document, SourceSetting};

use self::Translation::{Elsewhere, Needless, Number, Only, Restriction, Unsupported};

#[derive(Clone, Copy)]
enum Translation {
    /// A whole number for this key of ours, with this unit.
    Number(&'static str, &'static str),
    /// It is translated together with others.
    Elsewhere,
    /// Members work only as with this value. With another one, this follows.
    Only(&'static str, &'static str),
    /// It has no effect, for this reason.
    Needless(&'static str),
    /// It has no counterpart, with this consequence.
    Unsupported(&'static str),
    /// With another value than this one, it refuses requests that members accept.
    Restriction(&'static str),
}

/// Names, separated by spaces. A name that ends with `*` stands for all that begin so. The first match counts.
const KEYS: &[(&str, Translation)] = &[
    ("server.port nacos.server.main.port server.address nacos.inetutils.ip-address nacos.server.ip", Elsewhere),
    ("nacos.standalone nacos.member.list nacos.core.member.lookup.type", Elsewhere),
    ("nacos.core.auth.enabled nacos.core.auth.admin.enabled nacos.core.auth.console.enabled", Elsewhere),
    ("nacos.core.auth.system.type server.ssl.enabled server.ssl.key-store server.ssl.client-auth", Elsewhere),
    ("nacos.remote.server.rpc.tls.enableTls nacos.remote.server.rpc.tls.enable", Elsewhere),
    ("nacos.remote.server.rpc.tls.certChainFile nacos.remote.server.rpc.tls.certPrivateKey", Elsewhere),
    ("nacos.remote.server.rpc.tls.mutualAuthEnable nacos.remote.server.rpc.tls.mutualAuth", Elsewhere),
    ("nacos.remote.server.rpc.tls.trustCollectionCertFile nacos.remote.server.rpc.tls.compatibility", Elsewhere),
    ("nacos.remote.server.rpc.tls.*", Unsupported("members use TLS 1.2 and 1.3, and a key without a password")),
    (
        "nacos.core.auth.plugin.nacos.token.expire.seconds nacos.core.auth.default.token.expire.seconds",
        Number("nacos.token_ttl", "s"),
    ),
    (
        "nacos.remote.server.grpc.sdk.max-inbound-message-size nacos.remote.server.grpc.maxinbound.message.size",
        Number("nacos.max_request_bytes", "B"),
    ),
    ("nacos.config.push.maxRetryTime", Number("nacos.push_attempts", "")),
    ("maxContent nacos.console.ui.enabled", Elsewhere),
    ("nacos.naming.push.pushTaskDelay", Number("nacos.push_delay", "ms")),
    ("nacos.naming.clean.expired-metadata.expired-time", Number("nacos.metadata_expiry", "ms")),
    (
        "nacos.naming.clean.expired-metadata.interval",
        Needless("an operator's values end exactly after nacos.metadata_expiry"),
    ),
    ("nacos.config.gray.version.max.count", Number("nacos.max_variants", "")),
    ("nacos.config.retention.days", Number("nacos.history_days", "")),
    ("nacos.config.fuzzy.watch.max.pattern.count", Number("nacos.max_config_patterns", "")),
    ("nacos.config.fuzzy.watch.max.pattern.match.config.count", Number("nacos.max_config_matches", "")),
    ("nacos.naming.fuzzy.watch.max.pattern.count", Number("nacos.service_patterns", "")),
    ("nacos.naming.fuzzy.watch.max.pattern.match.service.count", Number("nacos.service_pattern_matches", "")),
    ("nacos.lock.default_expire_time", Number("nacos.lock_duration", "ms")),
    ("nacos.lock.max_expire_time", Number("nacos.max_lock_duration", "ms")),
    ("server.servlet.contextPath nacos.server.contextPath", Elsewhere),
    ("server.contextPath", Only("/nacos", "Nacos ignores it too. The context path is server.servlet.contextPath")),
    (
        "nacos.server.grpc.port.offset",
        Only("1000", "the gRPC port is the main port plus 1000. Set that in the clients"),
    ),
    ("nacos.naming.expireInstance", Only("true", "an instance without beats always expires")),
    ("nacos.naming.empty-service.auto-clean", Only("true", "empty services are deleted, unless an operator made them")),
    (
        "nacos.core.config.plugin.whitelist.enabled nacos.core.config.plugin.fileformatcheck.enabled",
        Restriction("false"),
    ),
    ("nacos.functionMode", Restriction("all")),
    ("nacos.core.auth.plugin.nacos.token.secret.key nacos.core.auth.default.token.secret.key", Elsewhere),
    (
        "nacos.core.auth.server.identity.* nacos.core.auth.enable.userAgentAuthWhite nacos.security.ignore.urls",
        Unsupported("no header or path bypasses authentication"),
    ),
    ("nacos.core.auth.caching.* nacos.core.auth.plugin.nacos.token.cache.*", Needless("members hold all accounts")),
    (
        "db.* spring.datasource.* spring.sql.*",
        Needless("members need no database. `conclave import nacos` copies the data"),
    ),
    (
        "nacos.core.protocol.* nacos.core.member.* nacos.core.snowflake.* nacos.naming.distro.* nacos.naming.data.* \
         nacos.remote.server.grpc.cluster.* nacos.remote.peer.* nacos.inetutils.*",
        Needless("members replicate all data with their own Raft"),
    ),
    ("nacos.core.api.compatibility.*", Needless("members serve the HTTP APIs v1, v2 and v3")),
    ("nacos.core.param.check.*", Needless("members take the names that Nacos 2.2 takes")),
    (
        "nacos.prometheus.*",
        Needless("members always list targets for Prometheus. With authentication, it needs a user"),
    ),
    (
        "nacos.preferHostnameOverIp embeddedStorage",
        Needless("the configuration lists the members, and they need no database"),
    ),
    (
        "server.max-http-header-size server.max-http-request-header-size",
        Unsupported("members take a URL of up to 64 KiB"),
    ),
    ("nacos.naming.push.*", Unsupported("see nacos.push_timeout and nacos.push_attempts")),
    ("nacos.naming.client.expired.time", Unsupported("see nacos.session_timeout")),
    ("server.tomcat.* server.error.*", Needless("members have no Tomcat and write no access log")),
    ("management.*", Unsupported("members serve metrics only to Prometheus, at /nacos/actuator/prometheus")),
    ("nacos.naming.empty-service.* nacos.naming.clean.*", Unsupported("empty services end after 60 s")),
    ("nacos.remote.server.grpc.sdk.*", Unsupported("see nacos.keepalive_interval and nacos.keepalive_timeout")),
    ("nacos.console.* nacos.deployment.type", Unsupported("the keys of the web console are in [console]")),
    ("nacos.core.address-server.* address.server.*", Unsupported("the configuration lists the members")),
    ("nacos.plugin.control.*", Unsupported("rates are not limited. nacos.connections limits the connections")),
    (
        "nacos.core.auth.ldap.* nacos.core.config.plugin.* nacos.cmdb.* nacos.istio.* nacos.k8s.* nacos.ai.* \
         nacos.extension.*",
        Unsupported("members have no plugins"),
    ),
];

/// A name without the differences that Spring ignores: letter case, hyphens and underscores.
pub(super) fn plain(name: &str) -> String {
    name.replace(['-', '_'], "").to_lowercase()
}

fn find(name: &str) -> Option<Translation> {
    let row = KEYS.iter().find(|(names, _)| plain(names).split(' ').any(|pattern| matches(pattern, name)));
    row.map(|(_, translation)| *translation)
}

pub(super) fn is_known(name: &str) -> bool {
    find(name).is_some()
}

/// Whether the translation needs the value of this setting. That of the key of tokens stays on the server.
pub(super) fn is_translated(name: &str) -> bool {
    matches!(find(name), Some(Number(..) | Elsewhere | Restriction(_))) && !name.ends_with(".secret.key")
}

/// Whether a wrong guess of this setting opens nothing and splits no cluster, so that the default of its placeholder is taken.
pub(super) fn takes_default(name: &str) -> bool {
    let harmless = "server.port server.servlet.contextPath nacos.server.contextPath nacos.server.main.port maxContent nacos.core.auth.system.type";
    matches!(find(name), Some(Number(..))) || plain(harmless).split(' ').any(|known| known == name)
}

/// Translates one setting by itself. Remarks leave out values without an effect, which may be secrets.
pub(super) fn translate(name: &str, setting: &SourceSetting, document: &mut Document<'_>) {
    let remark = match find(name) {
        Some(Number(key, unit)) => {
            return match setting.value.parse::<u64>() {
                Ok(number) => document.set(key, &format!("{number}{unit}"), setting),
                Err(_) => document.refuse(setting, "must be a whole number"),
            };
        }
        Some(Restriction(open)) if !setting.value.eq_ignore_ascii_case(open) => {
            return document.refuse(setting, "members lack this check. To continue without it, remove the setting");
        }
        Some(Elsewhere | Restriction(_)) => return,
        Some(Only(value, _)) if setting.value.trim_end_matches('/') == value => return,
        Some(Only(_, consequence) | Unsupported(consequence)) => format!("not supported: {consequence}"),
        Some(Needless(reason)) => return document.note_needless(&setting.name, reason),
        None => "ignored: unknown key".to_owned(),
    };
    document.remarks.push(format!("{}: {remark}", setting.named()));
}
