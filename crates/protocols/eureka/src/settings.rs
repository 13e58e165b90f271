//! The keys of the section `[eureka]`, and what they fill. Reads no file and opens no port.

use std::time::Duration;

use frontend::ListenerSettings;
use settings::{KIB, Keys, Kind, MIB, Number, Presence, SettingKey, key, milliseconds, seconds};

use crate::serve::lists::{self, ListSettings};
use crate::wire;

/// The longest namespace and group, as in the other protocols of the registry.
const NAME_BYTES_MAX: usize = 128;

/// The section `[eureka]` of a member's configuration.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) listener: ListenerSettings,
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) user: Option<String>,
    pub(crate) password_file: Option<String>,
    pub(crate) hold_time: Duration,
    pub(crate) applications: u64,
    pub(crate) instances_per_application: u64,
    pub(crate) metadata_bytes: usize,
    pub(crate) body: wire::Limits,
    pub(crate) receive_timeout: Duration,
    pub(crate) idle_timeout: Duration,
    pub(crate) kept_connections: usize,
    pub(crate) threads: usize,
    pub(crate) unread_timeout: Duration,
    pub(crate) leader_timeout: Duration,
    pub(crate) lists: ListSettings,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            listener: ListenerSettings::new(64 << 10),
            namespace: "public".to_owned(),
            group: "DEFAULT_GROUP".to_owned(),
            user: None,
            password_file: None,
            hold_time: Duration::from_secs(900),
            applications: 200_000,
            instances_per_application: 10_000,
            metadata_bytes: 8 << 10,
            body: wire::Limits::default(),
            receive_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(120),
            kept_connections: 2048,
            threads: 1,
            unread_timeout: Duration::from_secs(10),
            leader_timeout: Duration::from_secs(2),
            lists: ListSettings::default(),
        }
    }
}

impl Settings {
    /// The problems of values that the kinds of their keys let through.
    pub(crate) fn check(&self) -> Vec<String> {
        let mut problems = self.listener.check("eureka");
        if self.user.is_some() != self.password_file.is_some() {
            problems.push("only one of eureka.user and eureka.password_file is set: set both, or neither".to_owned());
        }
        if self.user.as_ref().is_some_and(|user| user.contains(':')) {
            problems.push("eureka.user has a colon, which Basic authentication does not allow: remove it".to_owned());
        }
        for (key, name) in [("namespace", &self.namespace), ("group", &self.group)] {
            if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
                problems.push(format!(
                    "eureka.{key} = {name:?} is invalid: use at most {NAME_BYTES_MAX} bytes and no control characters"
                ));
            }
        }
        problems
    }

    /// The limits that the leader applies.
    pub(crate) fn limits(&self) -> registry::Limits {
        registry::Limits {
            services: self.applications,
            service_instances: self.instances_per_application,
            hold_milliseconds: u64::try_from(self.hold_time.as_millis()).unwrap_or(u64::MAX),
            session_instances: 0,
        }
    }
}

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[LISTENER_KEYS, CONNECTION_KEYS, INSTANCE_KEYS, lists::KEYS];

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("eureka", listener, {
    connections: "",
    connections_per_address: "",
    max_request_bytes(4 * KIB, MIB): "Only a registration has a body.",
    tls_certificate: "",
    tls_key: "",
    tls_client_authorities: "",
    tls_client_optional: "",
    tls_mode: "",
});

const CONNECTION_KEYS: &[SettingKey<Settings>] = &[
    key(
        "eureka.user",
        Kind::OptionalText(|s| &mut s.user),
        Presence::Default,
        "User for Basic authentication. Without it, clients need no password. Spring: `spring.security.user.name`.",
    ),
    key(
        "eureka.password_file",
        Kind::OptionalText(|s| &mut s.password_file),
        Presence::Default,
        "File with the password of `eureka.user`. It is read at the start.",
    ),
    key(
        "eureka.receive_timeout",
        Kind::Time(|s| &mut s.receive_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time for a client to begin its first request, and to send the body of a request.",
    ),
    key(
        "eureka.idle_timeout",
        Kind::Time(|s| &mut s.idle_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time without a request after which a connection is closed. Keep it above the clients' renewal interval.",
    ),
    key(
        "eureka.threads",
        Kind::Count(Number::Word(|s| &mut s.threads), 1, 1024),
        Presence::Default,
        "Number of threads that serve connections. One needs the least CPU time. Raise it if that thread is always busy, as with many TLS handshakes.",
    ),
    key(
        "eureka.kept_connections",
        Kind::Count(Number::Word(|s| &mut s.kept_connections), 0, 10_000_000),
        Presence::Default,
        "Maximum number of connections that stay open between requests. Further ones close after their answer.",
    ),
    key(
        "eureka.unread_timeout",
        Kind::Time(|s| &mut s.unread_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time after which a connection with an unread answer is closed, if other connections wait for memory.",
    ),
    key(
        "eureka.leader_timeout",
        Kind::Time(|s| &mut s.leader_timeout, milliseconds(1), seconds(60)),
        Presence::Default,
        "Time for which a write or a renewal waits for an election. Beyond it the client gets 503 and tries its next URL.",
    ),
];

const INSTANCE_KEYS: &[SettingKey<Settings>] = &[
    key(
        "eureka.namespace",
        Kind::Text(|s| &mut s.namespace),
        Presence::Default,
        "ID of the Nacos namespace whose services are Eureka's applications. Use the same value on all members.",
    ),
    key(
        "eureka.group",
        Kind::Text(|s| &mut s.group),
        Presence::Default,
        "Nacos group of these services. Use the same value on all members.",
    ),
    key(
        "eureka.hold_time",
        Kind::Time(|s| &mut s.hold_time, seconds(0), seconds(86_400)),
        Presence::Default,
        "Longest time for which expired instances stay listed while at least 15 % of all are silent. 0s turns this self-preservation off.",
    ),
    key(
        "eureka.applications",
        Kind::Count(Number::Wide(|s| &mut s.applications), 1, 100_000_000),
        Presence::Default,
        "Maximum number of applications. The Nacos services of all namespaces count too.",
    ),
    key(
        "eureka.instances_per_application",
        Kind::Count(Number::Wide(|s| &mut s.instances_per_application), 1, 1_000_000),
        Presence::Default,
        "Maximum number of instances of one application.",
    ),
    key(
        "eureka.metadata_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.metadata_bytes), KIB, 128 * KIB),
        Presence::Default,
        "Maximum size of the metadata of an instance, keys and values together.",
    ),
    key(
        "eureka.metadata_entries",
        Kind::Count(Number::Word(|s| &mut s.body.metadata_entries), 1, 100_000),
        Presence::Default,
        "Maximum number of keys in the metadata of an instance.",
    ),
    key(
        "eureka.body_depth",
        Kind::Count(Number::Word(|s| &mut s.body.depth), 8, 64),
        Presence::Default,
        "Maximum depth of the XML or JSON of a registration.",
    ),
];
