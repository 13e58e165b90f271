//! The keys of `[nacos]` for authentication, accounts and locks. Reads no file.

use std::time::Duration;

use settings::seconds;

use crate::settings::Settings;

const DAY: Duration = Duration::from_secs(86_400);
const YEAR: Duration = Duration::from_secs(365 * 86_400);

settings::section! {
    #[derive(Clone, Debug)]
    pub(crate) struct AuthSettings {}
    pub(crate) const KEYS: "nacos" in Settings[auth] {
        /// Whether clients must log in. By default they must with nacos.admin_password_file, or if the administrator exists.
        authentication: Option<bool> = None => OptionalFlag("auto");
        /// File with the first password of the administrator `nacos`. Setting it turns authentication on.
        admin_password_file: Option<String> = None => OptionalText [File];
        /// Lifetime of an access token.
        token_ttl: Duration = seconds(18_000) => Time(seconds(1), YEAR);
        /// File with the `token.secret.key` of the Nacos servers that the members replace. Each side then accepts the other's tokens.
        previous_token_key_file: Option<String> = None => OptionalText [File];
        /// Last day on which members use that key, as `YYYY-MM-DD` in UTC. It is required with the file.
        previous_token_key_until: Option<String> = None => OptionalText;
        /// Cost of bcrypt for new passwords. Each step doubles the work.
        password_cost: u32 = 10 => Count(4, 16) [Tuning];
        /// Maximum number of passwords that wait for their check. Further logins are refused.
        logins_waiting: usize = 1000 => Count(1, 1_000_000) [Tuning];
        /// Maximum number of users and roles together.
        max_accounts: u64 = 10_000 => Count(1, 100_000);
        /// Maximum number of roles of one user, and of permissions of one role.
        max_grants: u64 = 256 => Count(1, 2000);
        /// Maximum number of locks that are held at once.
        max_locks: u64 = 100_000 => Count(1, 10_000_000) [Tuning];
        /// Duration of a lock whose client names none.
        lock_duration: Duration = seconds(30) => Time(seconds(1), DAY);
        /// Maximum duration of a lock. A longer one is shortened.
        max_lock_duration: Duration = seconds(1800) => Time(seconds(1), DAY);
    }
}

impl AuthSettings {
    /// The end of the previous key, in seconds since 1970.
    pub(super) fn previous_key_end(&self) -> Option<u64> {
        super::previous_key::end_of(self.previous_token_key_until.as_deref()?)
    }

    /// The problem of a value that the kind of its key lets through.
    pub(crate) fn check(&self) -> Option<String> {
        let is_needed = self.previous_token_key_file.is_some() || self.previous_token_key_until.is_some();
        (is_needed && self.previous_key_end().is_none()).then(|| {
            "nacos.previous_token_key_until is missing or invalid: write the last day of the previous key as \"YYYY-MM-DD\"".to_owned()
        })
    }
}
