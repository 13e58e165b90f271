//! One key of the configuration, and tables of them. Knows values and the structure they fill, no file.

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

/// Tables of keys, one after another.
pub type Keys<T> = &'static [&'static [SettingKey<T>]];

/// A line of such a table.
pub const fn key<T>(name: &'static str, kind: Kind<T>, presence: Presence, help: &'static str) -> SettingKey<T> {
    SettingKey { name, kind, presence, help }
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
