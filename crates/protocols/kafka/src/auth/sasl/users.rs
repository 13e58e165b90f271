//! The users of the configuration: a file with a line `user:password` for each.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use frontend::security::credentials::{Passwords, is_one_of};
use ring::rand::{SecureRandom as _, SystemRandom};
use settings::users::{UsersError, passwords};

use super::Hash;
use crate::records::UserScramCredentialRecord;

/// Users with their passwords. Deliberately without `Debug`: nothing prints them.
#[derive(Default, PartialEq)]
pub(crate) struct Users(BTreeMap<String, User>);

struct User {
    passwords: Vec<String>,
    /// The same for all its passwords, because SCRAM tells it before the client proves one.
    salt: [u8; 16],
    /// Made at the first login by each mechanism, since they take milliseconds.
    sha_256: OnceLock<Vec<UserScramCredentialRecord>>,
    sha_512: OnceLock<Vec<UserScramCredentialRecord>>,
}

impl PartialEq for User {
    fn eq(&self, other: &User) -> bool {
        self.passwords == other.passwords
    }
}

impl Users {
    /// The users in the file that `key` names.
    ///
    /// # Errors
    /// A sentence with key, file and line. It has no password.
    pub(crate) fn read(key: &str, file: &Path) -> Result<Users, UsersError> {
        Users::new(passwords(key, file)?).map_err(|cause| UsersError::new(key, file, cause))
    }

    /// The users with these passwords.
    ///
    /// # Errors
    /// There are none.
    pub(super) fn new(all: Passwords) -> Result<Users, String> {
        let random = SystemRandom::new();
        let mut users = BTreeMap::new();
        for (name, passwords) in all {
            let mut salt = [0; 16];
            random.fill(&mut salt).map_err(|_| "the system has no random numbers".to_owned())?;
            users.insert(name, User { passwords, salt, sha_256: OnceLock::new(), sha_512: OnceLock::new() });
        }
        if users.is_empty() {
            // Removing the key alone would open the port.
            let other =
                "To accept only the SCRAM users of the cluster, replace kafka.sasl_users by kafka.sasl_mechanisms";
            return Err(format!("the file has no user: add a line `user:password`. {other}"));
        }
        Ok(Users(users))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// What both SCRAM mechanisms need to know of all users, by the last password of each. Each user takes milliseconds.
    pub(crate) fn credentials(&self) -> Vec<UserScramCredentialRecord> {
        let both = |name| [Hash::Sha256, Hash::Sha512].map(|hash| self.credentials_of(name, hash).pop());
        self.0.keys().flat_map(|name| both(name)).flatten().collect()
    }

    /// Whether this is a password of the user. `None` if the file does not have the user.
    pub(crate) fn verify(&self, name: &str, password: &str) -> Option<bool> {
        self.0.get(name).map(|user| !password.is_empty() && is_one_of(password.as_bytes(), &user.passwords))
    }

    /// What SCRAM needs to know of each password of a user.
    pub(super) fn credentials_of(&self, name: &str, hash: Hash) -> Vec<UserScramCredentialRecord> {
        let Some(user) = self.0.get(name) else { return Vec::new() };
        let kept = match hash {
            Hash::Sha256 => &user.sha_256,
            Hash::Sha512 => &user.sha_512,
        };
        kept.get_or_init(|| user.passwords.iter().map(|password| hash.credential(name, password, &user.salt)).collect())
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_users_is_refused_and_the_error_names_the_other_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "# bob:secret\n").unwrap();
        let error = Users::read("kafka.sasl_users", file.path()).err().unwrap().to_string();
        assert!(error.starts_with("kafka.sasl_users = ") && error.contains("has no user"), "{error}");
        assert!(error.ends_with("replace kafka.sasl_users by kafka.sasl_mechanisms"), "{error}");
    }
}
