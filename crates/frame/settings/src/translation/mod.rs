//! Configurations of other systems as ours, for `conclave config from-*`. A protocol knows its original; what all translations
//! share is here. A translation never opens what was closed, drops nothing without a remark, repeats no secret in one, and passes
//! the check that every member makes when it starts.
//!
//! | module | what it holds |
//! |---|---|
//! | [`setting`], [`values`] | a value with its place, and how the originals read it |
//! | [`document`], [`request_limits`] | our configuration as it grows, and its check |
//! | [`members`] | members and listen addresses, from hosts and ports |
//! | [`authorities`] | the certificate authorities that a system trusts |
//! | [`properties`] | the file format of servers in Java |
//!
//! It knows no protocol. The keys that every translation sets have their names here; [`Schema`] knows all others.

pub mod authorities;
pub mod document;
pub mod members;
pub mod properties;
pub mod request_limits;
pub mod setting;
pub mod testing;
pub mod values;

use std::collections::BTreeMap;

pub use authorities::{SYSTEM_AUTHORITIES, system_authorities};
pub use document::{Document, LOOPBACK_HOST, ListedMember};
pub use members::{EVERY_INTERFACE, dual_stack, machine, on_hosts};
pub use request_limits::{REQUEST_BYTES_MAX, raise_request_limits};
pub use setting::{SourceSetting, SourceSettings};
pub use values::{Address, host_of, is_any, is_loopback, note, whole, yes_or_no};

/// The whole configuration: every key of the program and of all protocols. The program provides it.
pub trait Schema: Sync {
    /// The protocols, in the order in which the members' addresses are listed.
    fn client_ports(&self) -> Vec<ClientPort>;

    /// `text` as a value of this key, or the nearest one within its range; and whether it was within.
    ///
    /// # Errors
    /// The text is no such value, or there is no such key; the sentence does not begin with the key.
    fn clamped(&self, key: &str, text: &str) -> Result<(String, bool), String>;

    /// The default of this key, in the form that a configuration file takes.
    fn default_value(&self, key: &str) -> String;

    /// The lines that state these values in a configuration file, by section. Plain keys are in the section "".
    fn lines(&self, values: &BTreeMap<String, String>) -> BTreeMap<String, String>;

    /// Checks a configuration as a member does when it starts.
    ///
    /// # Errors
    /// All that is wrong with it.
    fn check(&self, text: &str) -> Result<(), String>;

    /// Whether the peer port of this configuration bypasses a login, so that a member refuses to start.
    fn has_peer_bypass(&self, _text: &str) -> bool {
        false
    }
}

/// The port of a member for the clients of one protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientPort {
    /// The protocol's name in keys: `members.NAME`, `listen.NAME`.
    pub name: &'static str,
    /// The protocol's name for people.
    pub title: &'static str,
    /// The port that its clients expect.
    pub port: u16,
}
