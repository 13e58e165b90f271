//! The users of the configuration: a file with a line `user:password` for each.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use ring::rand::{SecureRandom as _, SystemRandom};
use settings::users::{UsersError, passwords};

use super::{Hash, is_equal};
use crate::records::UserScramCredentialRecord;

/// Users with their passwords. Deliberately without `Debug`: nothing prints them.
#[derive(Default)]
pub(crate) struct Users(BTreeMap<String, User>);

struct User {
    password: String,
    salt: [u8; 16],
    /// Made at the first login by each mechanism, since they take milliseconds.
    sha_256: OnceLock<UserScramCredentialRecord>,
    sha_512: OnceLock<UserScramCredentialRecord>,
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
    pub(super) fn new(passwords: BTreeMap<String, String>) -> Result<Users, String> {
        let random = SystemRandom::new();
        let mut users = BTreeMap::new();
        for (name, password) in passwords {
            let mut salt = [0; 16];
            random.fill(&mut salt).map_err(|_| "the system has no random numbers".to_owned())?;
            users.insert(name, User { password, salt, sha_256: OnceLock::new(), sha_512: OnceLock::new() });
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

    /// What both SCRAM mechanisms need to know of all users. Each user takes milliseconds.
    pub(crate) fn credentials(&self) -> Vec<UserScramCredentialRecord> {
        let both = |name| [Hash::Sha256, Hash::Sha512].map(|hash| self.credential(name, hash));
        self.0.keys().flat_map(|name| both(name)).flatten().collect()
    }

    /// Whether this is the user's password. `None` if the file does not have the user.
    pub(crate) fn verify(&self, name: &str, password: &str) -> Option<bool> {
        self.password(name).map(|known| !password.is_empty() && is_equal(password.as_bytes(), known.as_bytes()))
    }

    pub(super) fn password(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|user| &*user.password)
    }

    /// What SCRAM needs to know of a user.
    pub(super) fn credential(&self, name: &str, hash: Hash) -> Option<UserScramCredentialRecord> {
        let user = self.0.get(name)?;
        let kept = match hash {
            Hash::Sha256 => &user.sha_256,
            Hash::Sha512 => &user.sha_512,
        };
        Some(kept.get_or_init(|| hash.credential(name, &user.password, &user.salt)).clone())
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
