//! The keys of the cluster's own access: the roles of the admin address, the certificate that listeners inherit, and the audit log.

use frontend::security::audit::Level;
use settings::{GIB, Kind, MIB, Presence, SettingKey, key};

use super::Configuration;

const LEVELS: [(&str, Level); 3] = [("off", Level::Off), ("admin", Level::Admin), ("writes", Level::Writes)];

pub(super) const CHOICES: &[SettingKey<Configuration>] = &[
    key(
        "audit.level",
        Kind::Choice(
            |c| LEVELS[c.audit.level as usize].0,
            |c, word| {
                c.audit.level = LEVELS.iter().find(|(name, _)| *name == word).map_or(Level::Admin, |(_, level)| *level);
            },
            &["off", "admin", "writes"],
        ),
        Presence::Default,
        "Lines of the audit log. `admin` has logins, refusals, users, rights, members, backups and loads. `writes` adds all changes of data.",
    ),
    key(
        "admin.anonymous_role",
        Kind::Choice(
            |c| if c.is_local_role_stated { "local" } else { c.anonymous_role.map_or("auto", admin::Role::name) },
            |c, word| {
                c.anonymous_role = admin::Role::ALL.into_iter().find(|role| role.name() == word);
                c.is_local_role_stated = word == "local";
            },
            &["auto", "local", "monitor", "reader", "operator"],
        ),
        Presence::Default,
        "Role of clients of the admin address without a member's certificate or an account. `local` is `operator` on the member's machine, \
         else `monitor`. `auto` is `monitor` if members require TLS or have accounts, else `local`.",
    ),
];

pub(super) const KEYS: &[SettingKey<Configuration>] = settings::keys! {
    /// File with a line `user:password` for each operator of the command line and the console. Reloaded when it changes.
    "admin.operators_file": accounts.operators => OptionalText [File];
    /// The same for users with the role `reader`.
    "admin.readers_file": accounts.readers => OptionalText [File];
    /// Path of the audit log, with lines of JSON, or `-` for standard output. Without it, the lines go into the member's log.
    "audit.file": audit.file => OptionalText;
    /// Size at which that file replaces the one with the ending `.1`.
    "audit.file_bytes": audit.file_bytes => Bytes(MIB, 1024 * GIB);
    /// Certificate file with its chain (PEM) for each port that names none. Client ports then require TLS, unless their `tls_mode` is set.
    "tls.certificate": tls.certificate => OptionalText [Certificate];
    /// Private key file (PEM).
    "tls.key": tls.key => OptionalText [PrivateKey];
    /// CA file (PEM) for client certificates, for each protocol that inherits the certificate and names no such file.
    "tls.client_authorities": tls.client_authorities => OptionalText [Authorities];
    /// Start although only one of the protocols that share the registry has a login. The other's clients then bypass that login.
    "registry.login_optional": is_registry_login_optional => Flag [Local];
};
