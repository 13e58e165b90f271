//! The users of a file with a line `user:password` for each password.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use super::{Reloaded, is_one_of};

/// The passwords of each user. A user with several lines has several, so a password can rotate.
pub type Passwords = BTreeMap<String, Vec<String>>;

/// Such a file.
#[derive(Clone, Debug, Default)]
pub struct UserFile(Reloaded<Passwords>);

/// Users that never change.
impl From<Passwords> for UserFile {
    fn from(passwords: Passwords) -> UserFile {
        UserFile(passwords.into())
    }
}

impl UserFile {
    /// Reads the file that `key` names.
    ///
    /// # Errors
    /// A sentence that names the key, the file and the line, and shows no password.
    pub fn read(key: &'static str, file: &Path) -> Result<UserFile, String> {
        let file = file.to_owned();
        Reloaded::open(key, move || settings::users::passwords(key, &file).map_err(|error| error.to_string()))
            .map(UserFile)
    }

    /// The present content.
    #[must_use]
    pub fn get(&self) -> Arc<Passwords> {
        self.0.get()
    }

    /// Whether this is a password of the user.
    #[must_use]
    pub fn accepts(&self, user: &str, password: &str) -> bool {
        self.get().get(user).is_some_and(|passwords| is_one_of(password.as_bytes(), passwords))
    }
}
