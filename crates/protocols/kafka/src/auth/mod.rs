//! Authentication: the users and principal rules of the configuration, read once at the start. Knows no connection.

pub(crate) mod principal;
pub(crate) mod sasl;

use std::path::Path;

use crate::auth::principal::PrincipalRules;
use crate::auth::sasl::Users;
use crate::records::UserScramCredentialRecord;
use crate::settings::Settings;

/// The most users of `kafka.first_scram_users`. Each start derives their credentials.
const FIRST_USERS: usize = 100;

/// The users that the configuration names.
pub(crate) struct AuthConfig {
    /// The users of `kafka.sasl_users`, if clients must authenticate by SASL. Those of the cluster count beside them.
    pub(crate) users: Option<Users>,
    pub(crate) principals: PrincipalRules,
    /// The credentials that a new cluster begins with.
    pub(crate) first_users: Vec<UserScramCredentialRecord>,
}

impl AuthConfig {
    /// Reads the files, which are relative to `base`.
    ///
    /// # Errors
    /// A sentence that names the key.
    pub(crate) fn read(settings: &Settings, base: &Path) -> Result<AuthConfig, String> {
        let read = |key: &str, file: Option<&String>| {
            file.map(|file| Users::read(key, &base.join(file))).transpose().map_err(|error| error.to_string())
        };
        let users = read("kafka.sasl_users", settings.sasl_users.as_ref())?;
        let first = read("kafka.first_scram_users", settings.first_scram_users.as_ref())?.unwrap_or_default();
        if first.len() > FIRST_USERS {
            return Err(format!(
                "kafka.first_scram_users has {} users: the limit is {FIRST_USERS}. Create the others with `kafka-configs`",
                first.len()
            ));
        }
        Ok(AuthConfig {
            users: settings.has_sasl().then(|| users.unwrap_or_default()),
            principals: PrincipalRules::parse(settings.tls_principal_rules.as_deref())?,
            first_users: first.credentials(),
        })
    }
}
