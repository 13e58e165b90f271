//! The keys of the section `[zookeeper]`, and what they fill. Reads no file and opens no port.

mod options;

use settings::{KIB, Keys, MIB, SettingKey};

pub use options::{Rules, ZooKeeperOptions};

settings::section! {
    /// The section `[zookeeper]` of a member's configuration.
    #[derive(Clone, Debug)]
    pub(crate) struct ZooKeeperSettings {
        /// What the front end goes by, but for what lies in files.
        options: ZooKeeperOptions = ZooKeeperOptions::default();
        /// What the leader decides by.
        rules: Rules = Rules::default();
    }
    const OWN_KEYS: "zookeeper" in ZooKeeperSettings[] {
        /// File with a line `user:password` for each user that satisfies `required_schemes` by `digest`. Without it, any password does.
        digest_users: Option<String> = None => OptionalText [Passwords];
        /// File with a line `user:password` for each SASL DIGEST-MD5 user.
        sasl_users: Option<String> = None => OptionalText [Passwords];
        /// Keytab file with the keys of the service (JAAS: `keyTab`). With it, clients can log in by Kerberos (SASL GSSAPI).
        kerberos_keytab_file: Option<String> = None => OptionalText [File];
        /// Principal of the service, as `service[/host][@REALM]` (JAAS: `principal`). Without it, each `zookeeper/HOST` of the keytab.
        kerberos_principal: Option<String> = None => OptionalText [Local];
        /// Address of a port for TLS connections only (`secureClientPort`).
        tls_listen: Option<String> = None => OptionalText [Listen];
        /// The ports stay closed until `conclave import open zookeeper`, after a live import. The line may stay.
        awaits_import: bool = false => Flag [Local];
    }
}

/// All keys.
pub(crate) const KEYS: Keys<ZooKeeperSettings> = &[LISTENER_KEYS, options::KEYS, options::RULE_KEYS, OWN_KEYS];

const LISTENER_KEYS: &[SettingKey<ZooKeeperSettings>] = frontend::listener_keys!("zookeeper", options.listener, {
    connections: "ZooKeeper: `maxCnxns`.",
    connections_per_address: "ZooKeeper: `maxClientCnxns`.",
    max_request_bytes(KIB, 64 * MIB): "Beyond it the connection is closed. ZooKeeper: `jute.maxbuffer`. For ClickHouse, the default is 4MiB.",
    tls_certificate: "ZooKeeper: `ssl.keyStore.location`.",
    tls_client_authorities: "ZooKeeper: `ssl.trustStore.location`.",
    tls_client_optional: "ZooKeeper: `ssl.clientAuth=want`.",
    tls_mode: "`optional` is `client.portUnification`, `required` is `secureClientPort` without `clientPort`.",
    older: [tls_required, tls_on_plain_port],
});
