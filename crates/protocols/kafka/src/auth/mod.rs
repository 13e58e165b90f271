//! Authentication: the users and principal rules of the configuration.

pub(crate) mod principal;
pub(crate) mod sasl;

use std::path::Path;

use crate::auth::principal::PrincipalRules;
use crate::auth::sasl::Users;
use crate::records::UserScramCredentialRecord;
use crate::settings::Settings;
use frontend::security::credentials::Reloaded;

const USERS_KEY: &str = "kafka.sasl_users";

/// The most users of `kafka.first_scram_users`. Each start derives their credentials.
const FIRST_USERS: usize = 100;

/// The users that the configuration names.
pub(crate) struct AuthConfig {
    /// The users of `kafka.sasl_users`, if clients must authenticate by SASL. Those of the cluster count beside them.
    pub(crate) users: Option<Reloaded<Users>>,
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
        let reader = |key: &'static str, file: &String| {
            let file = base.join(file);
            move || Users::read(key, &file).map_err(|error| error.to_string())
        };
        let users =
            settings.sasl_users.as_ref().map(|file| Reloaded::open(USERS_KEY, reader(USERS_KEY, file))).transpose()?;
        let first = settings.first_scram_users.as_ref().map(|file| reader("kafka.first_scram_users", file)());
        let first = first.transpose()?.unwrap_or_default();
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
