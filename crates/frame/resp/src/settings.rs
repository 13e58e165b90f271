//! The settings that each port with RESP has, and their configuration keys. Reads no file and opens no port.

use std::path::Path;
use std::time::Duration;

use crate::Password;

/// The settings of one port. [`port_keys!`](crate::port_keys) makes the keys that fill it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortSettings {
    /// The file with the password. Without it, clients need none.
    pub password_file: Option<String>,
    /// The user's name, if it is not `default`.
    pub user: Option<String>,
    /// The time for a client to send the rest of a command, or to read a reply.
    pub receive_timeout: Duration,
    /// The most channels and patterns of one connection.
    pub subscriptions: usize,
    /// The most bytes in the different patterns of all connections. Each message is compared with all of them.
    pub pattern_bytes: usize,
    /// The most bytes of messages that wait for one subscriber.
    pub subscriber_bytes: usize,
}

impl PortSettings {
    /// See [`Password::open`].
    pub fn password(&self, section: &str, base: &Path) -> Result<Password, String> {
        Password::open(section, self.user.as_deref(), self.password_file.as_deref(), base)
    }
}

impl Default for PortSettings {
    fn default() -> PortSettings {
        PortSettings {
            password_file: None,
            user: None,
            receive_timeout: Duration::from_secs(30),
            subscriptions: 10_000,
            pattern_bytes: 64 << 10,
            subscriber_bytes: 8 << 20,
        }
    }
}

impl PortSettings {
    /// Keys that are missing, in sentences. `section` is the protocol's name.
    #[must_use]
    pub fn check(&self, section: &str) -> Vec<String> {
        let lacks_password = self.user.is_some() && self.password_file.is_none();
        Vec::from_iter(
            lacks_password.then(|| format!("{section}.password_file is missing: {section}.user requires it")),
        )
    }
}

/// The table of the keys that fill a protocol's [`PortSettings`]. The arguments are the protocol's name and the field in its settings.
#[macro_export]
macro_rules! port_keys {
    ($section:literal, $field:ident) => {{
        use $crate::keys::{KIB, Kind, MIB, Mark, Presence, key, marked_key, seconds};
        &[
            marked_key(
                concat!($section, ".password_file"),
                Kind::OptionalText(|section| &mut section.$field.password_file),
                Presence::Default,
                &[Mark::Passwords],
                "File with the passwords for `AUTH`, one on each line. Reloaded when it changes. Without it, clients need none. Redis: `requirepass`.",
            ),
            key(
                concat!($section, ".user"),
                Kind::OptionalText(|section| &mut section.$field.user),
                Presence::Default,
                "User name that clients send with the password. Without it, the user is `default`.",
            ),
            marked_key(
                concat!($section, ".receive_timeout"),
                Kind::Time(|section| &mut section.$field.receive_timeout, seconds(1), seconds(3600)),
                Presence::Default,
                &[Mark::Tuning],
                "Time for a client to send the rest of a command, or to read a reply. Beyond it the connection is closed.",
            ),
            marked_key(
                concat!($section, ".subscriptions"),
                Kind::Count(|section| &mut section.$field.subscriptions, 1, 1_000_000),
                Presence::Default,
                &[Mark::Tuning],
                "Maximum number of channels and patterns of one connection.",
            ),
            marked_key(
                concat!($section, ".pattern_bytes"),
                Kind::Bytes(|section| &mut section.$field.pattern_bytes, KIB, 16 * MIB),
                Presence::Default,
                &[Mark::Tuning],
                "Maximum size of all different patterns of `PSUBSCRIBE` on one member.",
            ),
            key(
                concat!($section, ".subscriber_bytes"),
                Kind::Bytes(|section| &mut section.$field.subscriber_bytes, 64 * KIB, 1024 * MIB),
                Presence::Default,
                "Maximum size of the messages that wait for one subscriber. Beyond it the connection is closed.",
            ),
        ]
    }};
}
