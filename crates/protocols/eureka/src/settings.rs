//! The keys of the section `[eureka]`, and what they fill. Reads no file and opens no port.

use std::time::Duration;

use frontend::ListenerSettings;
use settings::{KIB, Keys, MIB, SettingKey, milliseconds, seconds};

use crate::serve::lists::{self, ListSettings};
use crate::serve::peers::{self, PeerSettings};
use crate::wire;

/// The longest namespace and group, as in the other protocols of the registry.
const NAME_BYTES_MAX: usize = 128;

/// The default of `eureka.max_request_bytes`.
const USUAL_REQUEST_BYTES: usize = 64 << 10;

settings::section! {
    /// The section `[eureka]` of a member's configuration.
    #[derive(Clone, Debug)]
    pub(crate) struct Settings {
        listener: ListenerSettings = ListenerSettings::new(USUAL_REQUEST_BYTES);
        body: wire::Limits = wire::Limits::default();
        lists: ListSettings = ListSettings::default();
        peers: PeerSettings = PeerSettings::default();
    }
    const OWN_KEYS: "eureka" in Settings[] {
        /// User for Basic authentication. Without it, clients need no password. Spring: `spring.security.user.name`.
        user: Option<String> = None => OptionalText;
        /// File with the passwords of `eureka.user`, one on each line. Reloaded when it changes.
        password_file: Option<String> = None => OptionalText [Passwords];
        /// Further path below which all calls are served, such as `/registry`. Spring: `server.servlet.context-path`.
        context_path: Option<String> = None => OptionalText;
        /// Time for a client to begin its first request, and to send the body of a request.
        receive_timeout: Duration = seconds(30) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Time without a request after which a connection is closed. Keep it above the clients' renewal interval.
        idle_timeout: Duration = seconds(120) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Number of threads that serve connections. One needs the least CPU time.
        /// Raise it if that thread is always busy, as with many TLS handshakes.
        threads: usize = 1 => Count(1, 1024) [Tuning, Local];
        /// Maximum number of connections that stay open between requests. Further ones close after their answer.
        kept_connections: usize = 2048 => Count(0, 10_000_000) [Tuning, Local];
        /// Time after which a connection with an unread answer is closed, if other connections wait for memory.
        unread_timeout: Duration = seconds(10) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Time for which a write or a renewal waits for an election. Beyond it the client gets 503 and tries its next URL.
        leader_timeout: Duration = seconds(2) => Time(milliseconds(1), seconds(60)) [Tuning];
        /// ID of the Nacos namespace whose services are Eureka's applications. Use the same value on all members.
        namespace: String = "public".to_owned() => Text;
        /// Nacos group of these services. Use the same value on all members.
        group: String = "DEFAULT_GROUP".to_owned() => Text;
        /// Longest time for which expired instances stay listed while at least 15 % of all are silent. 0s turns this self-preservation off.
        hold_time: Duration = seconds(900) => Time(seconds(0), seconds(86_400));
        /// Maximum number of applications. The Nacos services of all namespaces count too.
        applications: u64 = 200_000 => Count(1, 100_000_000) [Tuning];
        /// Maximum number of instances of one application.
        instances_per_application: u64 = 10_000 => Count(1, 1_000_000) [Tuning];
        /// Maximum size of the metadata of an instance, keys and values together.
        metadata_bytes: usize = 32 << 10 => Bytes(KIB, 128 * KIB) [Tuning];
    }
}

impl Settings {
    /// The problems of values that the kinds of their keys let through.
    pub(crate) fn problems(&self) -> Vec<String> {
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
        if let Some(path) =
            self.context_path.as_ref().filter(|path| !path.starts_with('/') || path.contains(['?', ' ']))
        {
            problems.push(format!("eureka.context_path = {path:?} is invalid: write a path such as /registry"));
        }
        problems.extend(self.peers.problems());
        problems
    }

    /// The size of the largest request. The default makes room for the largest metadata.
    pub(crate) fn request_bytes(&self) -> usize {
        match self.listener.max_request_bytes {
            USUAL_REQUEST_BYTES => USUAL_REQUEST_BYTES.max(2 * self.metadata_bytes),
            stated => stated,
        }
    }

    /// The limits that the leader applies.
    pub(crate) fn limits(&self) -> registry::Limits {
        registry::Limits {
            services: self.applications,
            service_instances: self.instances_per_application,
            hold_milliseconds: u64::try_from(self.hold_time.as_millis()).unwrap_or(u64::MAX),
            session_instances: 0,
            override_milliseconds: None,
        }
    }
}

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[LISTENER_KEYS, OWN_KEYS, BODY_KEYS, lists::KEYS, peers::KEYS];

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("eureka", listener, {
    max_request_bytes(4 * KIB, MIB): "The default grows to twice `eureka.metadata_bytes`. A batch of a Eureka server may have 64 times as much.",
});

const BODY_KEYS: &[SettingKey<Settings>] = settings::keys! {
    /// Maximum number of keys in the metadata of an instance.
    "eureka.metadata_entries": body.metadata_entries => Count(1, 100_000) [Tuning];
    /// Maximum depth of the XML or JSON of a registration.
    "eureka.body_depth": body.depth => Count(8, 64) [Tuning];
};
