//! The keys of the section `[zookeeper]`, and what they fill. Reads no file and opens no port.

mod options;

use settings::{GIB, KIB, Keys, Kind, MIB, Number, Presence, SettingKey, key, milliseconds, seconds};

pub use options::{Rules, ZooKeeperOptions};

use crate::serve::WORD_CHOICES;

/// The section `[zookeeper]` of a member's configuration.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZooKeeperSettings {
    /// What the front end goes by, but for what lies in files.
    pub(crate) options: ZooKeeperOptions,
    /// What the leader decides by.
    pub(crate) rules: Rules,
    /// The file with the users of SASL.
    pub(crate) sasl_users: Option<String>,
    /// The file with the users whose digests satisfy `required_schemes`.
    pub(crate) digest_users: Option<String>,

    /// Where connections are always encrypted: `host:port`, or several separated by commas.
    pub(crate) tls_listen: Option<String>,
    /// Whether the ports stay closed until a live import is over.
    pub(crate) awaits_import: bool,
}

/// All keys.
pub(crate) const KEYS: Keys<ZooKeeperSettings> = &[LISTENER_KEYS, TABLE];

const LISTENER_KEYS: &[SettingKey<ZooKeeperSettings>] = frontend::listener_keys!("zookeeper", options.listener, {
    connections: "ZooKeeper: `maxCnxns`.",
    connections_per_address: "ZooKeeper: `maxClientCnxns`.",
    max_request_bytes(KIB, 64 * MIB) or "packet_limit": "Beyond it the connection is closed. ZooKeeper: `jute.maxbuffer`.",
    tls_certificate: "ZooKeeper: `ssl.keyStore.location`.",
    tls_key: "",
    tls_client_authorities: "ZooKeeper: `ssl.trustStore.location`.",
    tls_client_optional: "ZooKeeper: `ssl.clientAuth=want`.",
    tls_mode: "The default is `off`. `optional` is `client.portUnification`, `required` is `secureClientPort` without `clientPort`.",
    tls_required: "",
    tls_on_plain_port: "",
});

const TABLE: &[SettingKey<ZooKeeperSettings>] = &[
    key(
        "zookeeper.tick",
        Kind::Time(|s| &mut s.options.tick, milliseconds(10), seconds(60)),
        Presence::Default,
        "Basic time unit (`tickTime`), for the limits of session timeouts.",
    ),
    key(
        "zookeeper.session_timeout_min",
        Kind::OptionalTime(|s| &mut s.options.session_timeout_min, milliseconds(20), seconds(3600), "two ticks"),
        Presence::Default,
        "Minimum session timeout (`minSessionTimeout`).",
    ),
    key(
        "zookeeper.session_timeout_max",
        Kind::OptionalTime(|s| &mut s.options.session_timeout_max, milliseconds(20), seconds(86_400), "twenty ticks"),
        Presence::Default,
        "Maximum session timeout (`maxSessionTimeout`).",
    ),
    key(
        "zookeeper.outstanding_requests",
        Kind::Count(Number::Word(|s| &mut s.options.outstanding_requests), 1, 1_000_000),
        Presence::Default,
        "Maximum number of unanswered requests of one connection (`globalOutstandingLimit`). Further requests wait in the client.",
    ),
    key(
        "zookeeper.output_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.options.output_bytes), 64 * KIB, GIB),
        Presence::Default,
        "Maximum size of queued responses for one slow client. Further requests wait until it reads.",
    ),
    key(
        "zookeeper.watch_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.options.watch_bytes), 64 * KIB, 64 * GIB),
        Presence::Default,
        "Memory for the watches from one client address. Further watches are refused.",
    ),
    key(
        "zookeeper.total_watch_bytes",
        Kind::OptionalBytes(|s| &mut s.options.total_watch_bytes, 64 * KIB, 1024 * GIB, "that of 16 addresses"),
        Presence::Default,
        "Memory for the watches from all client addresses together. Further watches are refused.",
    ),
    key(
        "zookeeper.handshake_timeout",
        Kind::Time(|s| &mut s.options.handshake_timeout, milliseconds(100), seconds(600)),
        Presence::Default,
        "Timeout for the first request of a connection. Later requests and responses have this time or the session timeout, whichever is longer.",
    ),
    key(
        "zookeeper.leaderless_timeout",
        Kind::Time(|s: &mut ZooKeeperSettings| &mut s.options.leaderless_timeout, milliseconds(100), seconds(600)),
        Presence::Default,
        "Time without a leader after which all connections close. Each closes earlier, after a sixth of its session timeout.",
    )
    .or("zookeeper.leaderless_patience"),
    key(
        "zookeeper.container_check",
        Kind::Time(|s| &mut s.options.container_check, milliseconds(10), seconds(86_400)),
        Presence::Default,
        "Interval at which empty containers and expired nodes are deleted (`znode.container.checkIntervalMs`).",
    ),
    key(
        "zookeeper.super_digest",
        Kind::OptionalText(|s| &mut s.options.super_digest),
        Presence::Default,
        "Superuser as `user:hash` (`DigestAuthenticationProvider.superDigest`).",
    ),
    key(
        "zookeeper.list_bytes",
        Kind::OptionalBytes(|s| &mut s.options.list_bytes, KIB, GIB, "no limit"),
        Presence::Default,
        "Maximum size of a list of children. Clients have their own limit: `jute.maxbuffer`.",
    ),
    key(
        "zookeeper.keeper_answer_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.options.keeper_answer_bytes), KIB, GIB),
        Presence::Default,
        "Maximum size of other lists, and of several reads in one request. ClickHouse Keeper clients read whole replica queues at once.",
    ),
    key(
        "zookeeper.words",
        Kind::Words(|s| &mut s.options.words, &WORD_CHOICES),
        Presence::Default,
        "Allowed four-letter words (`4lw.commands.whitelist`), separated by commas; `*` allows all. \
         `auto` allows all, but with TLS between members or `required_schemes` not cons, crst, dump, srst, stmk, wchc and wchp.",
    ),
    key(
        "zookeeper.linearizable_reads",
        Kind::Flag(|s| &mut s.options.linearizable_reads),
        Presence::Default,
        "Linearizable reads, as if a `sync` preceded each read.",
    ),
    key(
        "zookeeper.reconfig",
        Kind::Flag(|s| &mut s.options.reconfig),
        Presence::Default,
        "Clients may change the membership (`reconfigEnabled`). The ACL of `/zookeeper/config` applies: by default only `super` may.",
    ),
    key(
        "zookeeper.advertised_addresses",
        Kind::OptionalText(|s| &mut s.options.advertised_addresses),
        Presence::Default,
        "Client addresses in `/zookeeper/config`: `none`, `members`, or a list `1=host:port,2=host:port`. `auto` is `members` with `reconfig`, else `none`.",
    ),
    key(
        "zookeeper.read_only_mode",
        Kind::Flag(|s| &mut s.options.read_only_mode),
        Presence::Default,
        "Serve read-only clients without a quorum (`readonlymode.enabled`).",
    ),
    key(
        "zookeeper.skip_access_lists",
        Kind::Flag(|s| &mut s.options.skip_access_lists),
        Presence::Default,
        "Disable access control lists (`skipACL`). The same on all members.",
    ),
    key(
        "zookeeper.required_schemes",
        Kind::Words(|s| &mut s.options.required_schemes, &["digest", "sasl", "x509"]),
        Presence::Default,
        "Authentication schemes, one of which is mandatory (`enforce.auth.schemes`), separated by commas.",
    ),
    key(
        "zookeeper.digest_users",
        Kind::OptionalText(|s| &mut s.digest_users),
        Presence::Default,
        "File with a line `user:password` for each user that satisfies `required_schemes` by `digest`. Without it, any password does.",
    ),
    key(
        "zookeeper.ensemble_names",
        Kind::OptionalText(|s| &mut s.options.ensemble_names),
        Presence::Default,
        "Names of this ensemble for `addauth ensemble` (`ensembleAuthName`), separated by commas. Clients that expect another name are disconnected.",
    ),
    key(
        "zookeeper.extended_types",
        Kind::Flag(|s| &mut s.rules.extended_types),
        Presence::Default,
        "Allow TTL nodes (`extendedTypesEnabled`). The same on all members.",
    ),
    key(
        "zookeeper.enforce_quotas",
        Kind::Flag(|s| &mut s.rules.enforce_quotas),
        Presence::Default,
        "Enforce hard quotas (`enforceQuota`). The same on all members.",
    ),
    key(
        "zookeeper.super_x509",
        Kind::OptionalText(|s| &mut s.options.super_x509),
        Presence::Default,
        "Superuser by certificate subject (`X509AuthenticationProvider.superUser`).",
    ),
    key(
        "zookeeper.super_sasl",
        Kind::OptionalText(|s| &mut s.options.super_sasl),
        Presence::Default,
        "Superuser by SASL name (`superUser`).",
    ),
    key(
        "zookeeper.sasl_users",
        Kind::OptionalText(|s| &mut s.sasl_users),
        Presence::Default,
        "File with a line `user:password` for each SASL DIGEST-MD5 user.",
    ),
    key(
        "zookeeper.tls_listen",
        Kind::OptionalText(|s| &mut s.tls_listen),
        Presence::Default,
        "Address of a port for TLS connections only (`secureClientPort`).",
    ),
    key(
        "zookeeper.awaits_import",
        Kind::Flag(|s| &mut s.awaits_import),
        Presence::Default,
        "The ports stay closed until `conclave import open zookeeper`, after a live import. The line may stay.",
    ),
];
