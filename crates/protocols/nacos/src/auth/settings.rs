//! The keys of `[nacos]` for authentication, accounts and locks. Reads no file.

use std::time::Duration;

use settings::{Kind, Number, Presence, SettingKey, key};

use crate::settings::Settings;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);
const YEAR: Duration = Duration::from_secs(365 * 86_400);

#[derive(Clone, Debug)]
pub(crate) struct AuthSettings {
    /// `None`: on once the administrator exists or has a password file.
    pub(crate) authentication: Option<bool>,
    pub(crate) admin_password_file: Option<String>,
    pub(crate) token_ttl: Duration,
    pub(crate) password_cost: u32,
    pub(crate) logins_waiting: usize,
    pub(crate) max_accounts: u64,
    pub(crate) max_grants: u64,
    pub(crate) max_locks: u64,
    pub(crate) lock_duration: Duration,
    pub(crate) max_lock_duration: Duration,
}

impl Default for AuthSettings {
    fn default() -> AuthSettings {
        AuthSettings {
            authentication: None,
            admin_password_file: None,
            token_ttl: Duration::from_secs(18_000),
            password_cost: 10,
            logins_waiting: 1000,
            max_accounts: 10_000,
            max_grants: 256,
            max_locks: 100_000,
            lock_duration: Duration::from_secs(30),
            max_lock_duration: Duration::from_secs(1800),
        }
    }
}

pub(crate) const KEYS: &[SettingKey<Settings>] = &[
    key(
        "nacos.authentication",
        Kind::OptionalFlag(|settings| &mut settings.auth.authentication, "auto"),
        Presence::Default,
        "Whether clients must log in. By default they must with nacos.admin_password_file, or if the administrator exists.",
    ),
    key(
        "nacos.admin_password_file",
        Kind::OptionalText(|settings| &mut settings.auth.admin_password_file),
        Presence::Default,
        "File with the first password of the administrator `nacos`. Setting it turns authentication on.",
    ),
    key(
        "nacos.token_ttl",
        Kind::Time(|settings| &mut settings.auth.token_ttl, SECOND, YEAR),
        Presence::Default,
        "Lifetime of an access token.",
    ),
    key(
        "nacos.password_cost",
        Kind::Count(Number::Half(|settings| &mut settings.auth.password_cost), 4, 16),
        Presence::Default,
        "Cost of bcrypt for new passwords. Each step doubles the work.",
    ),
    key(
        "nacos.logins_waiting",
        Kind::Count(Number::Word(|settings| &mut settings.auth.logins_waiting), 1, 1_000_000),
        Presence::Default,
        "Maximum number of passwords that wait for their check. Further logins are refused.",
    ),
    key(
        "nacos.max_accounts",
        Kind::Count(Number::Wide(|settings| &mut settings.auth.max_accounts), 1, 100_000),
        Presence::Default,
        "Maximum number of users and roles together.",
    ),
    key(
        "nacos.max_grants",
        Kind::Count(Number::Wide(|settings| &mut settings.auth.max_grants), 1, 2000),
        Presence::Default,
        "Maximum number of roles of one user, and of permissions of one role.",
    ),
    key(
        "nacos.max_locks",
        Kind::Count(Number::Wide(|settings| &mut settings.auth.max_locks), 1, 10_000_000),
        Presence::Default,
        "Maximum number of locks that are held at once.",
    ),
    key(
        "nacos.lock_duration",
        Kind::Time(|settings| &mut settings.auth.lock_duration, SECOND, DAY),
        Presence::Default,
        "Duration of a lock whose client names none.",
    ),
    key(
        "nacos.max_lock_duration",
        Kind::Time(|settings| &mut settings.auth.max_lock_duration, SECOND, DAY),
        Presence::Default,
        "Maximum duration of a lock. A longer one is shortened.",
    ),
];
