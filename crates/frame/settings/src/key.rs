//! One key of the configuration with its properties, and tables of keys.

use std::time::Duration;

use crate::{KeyDescription, Kind};

/// One key: its name, where its value goes, what it may be, and what it is for.
pub struct SettingKey<T: 'static> {
    /// The dotted name, as in `timing.heartbeat`.
    pub name: &'static str,
    /// What may stand there and where it goes.
    pub kind: Kind<T>,
    /// Whether it must be stated.
    pub presence: Presence,
    /// Its further properties.
    pub marks: &'static [Mark],
    /// What it means, in a sentence or two.
    pub help: &'static str,
}

impl<T> SettingKey<T> {
    /// The key for people and for files.
    #[must_use]
    pub fn describe(&self) -> KeyDescription {
        KeyDescription {
            name: self.name,
            allowed: self.kind.allowed(),
            quoted: self.kind.quoted(),
            presence: self.presence,
            marks: self.marks,
            help: self.help,
        }
    }
}

/// What happens if a key is not stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It must be stated, on each member for itself.
    Own,
    /// It must be stated, alike on all members.
    Common,
    /// Without it, the member listens at its address in the list of members. Each member for itself.
    Listen,
    /// It has a default. Each member for itself.
    OwnDefault,
    /// It has a default. May be stated alike on all members.
    Default,
}

/// A property that a key declares. The program reads these, so that nothing follows from the spelling of a key's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// A number that no guide, package or translator names. The manual has only its name, and `conclave config keys` the rest.
    Tuning,
    /// Each protocol has such a key, so the manual has one row for all of them.
    EveryProtocol {
        /// The name of that row, as in `PROTOCOL.tls_key`.
        name: &'static str,
        /// Its help, without the notes of a protocol.
        help: &'static str,
    },
    /// Members may differ in it without a warning: it describes the machine or a listener, or counts only at the first start.
    Local,
    /// The value has addresses on which the member listens. It implies [`Mark::Local`].
    Listen,
    /// The value is the hash of a password. Members compare it, but do not show it.
    PasswordHash,
    /// The value names a file that the member reads. The next four imply it.
    File,
    /// The file has the passwords of clients. Members compare its lines.
    Passwords,
    /// The file has the member's certificate.
    Certificate,
    /// The file has the private key of that certificate.
    PrivateKey,
    /// The file has certificates of CAs.
    Authorities,
    /// The file is for TLS on one of the member's ports, and not for its connections to other servers.
    PortTls,
}

/// Tables of keys, one after another.
pub type Keys<T> = &'static [&'static [SettingKey<T>]];

/// A line of such a table.
pub const fn key<T>(name: &'static str, kind: Kind<T>, presence: Presence, help: &'static str) -> SettingKey<T> {
    marked_key(name, kind, presence, &[], help)
}

/// The same for a key with further properties.
pub const fn marked_key<T>(
    name: &'static str,
    kind: Kind<T>,
    presence: Presence,
    marks: &'static [Mark],
    help: &'static str,
) -> SettingKey<T> {
    SettingKey { name, kind, presence, marks, help }
}

/// A span of time, for the ends of a range.
#[must_use]
pub const fn milliseconds(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// A span of time, for the ends of a range.
#[must_use]
pub const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// 1024 bytes.
pub const KIB: u64 = 1 << 10;
/// 1024 KiB.
pub const MIB: u64 = 1 << 20;
/// 1024 MiB.
pub const GIB: u64 = 1 << 30;
