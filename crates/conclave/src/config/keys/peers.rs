//! The keys of the connections between members.

use settings::SettingKey;

use super::Configuration;

pub(super) const KEYS: &[SettingKey<Configuration>] = settings::keys! {
    /// Certificate file (PEM) of this member, for the host in `members.peer`. Enables TLS between members. Reloaded when it changes.
    "peers.tls_certificate": peers_tls.certificate => OptionalText [Certificate, PortTls];
    /// Private key file (PEM).
    "peers.tls_key": peers_tls.key => OptionalText [PrivateKey, PortTls];
    /// CA file (PEM) for the members' certificates. Every certificate of this CA can act as a member: sign nothing else with it.
    "peers.tls_authorities": peers_tls.client_authorities => OptionalText [Authorities, PortTls];
    /// Accept members without TLS as well. Each client of the peer port can then act as a member, and bypass all logins.
    "peers.tls_optional": peers_tls.client_optional => Flag;
};
