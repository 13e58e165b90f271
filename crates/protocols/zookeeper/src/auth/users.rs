//! The files of `zookeeper.sasl_users` and `zookeeper.digest_users`. No error shows a password.

use std::collections::BTreeSet;
use std::path::Path;

use frontend::security::credentials::{Reloaded, UserFile};
use settings::users::{self, UserLine};

use crate::auth::digest_identity;

/// The passwords in the file of `zookeeper.sasl_users`, by user.
pub(crate) fn passwords(file: &Path) -> Result<UserFile, String> {
    UserFile::read("zookeeper.sasl_users", file)
}

/// The users in the file of `zookeeper.digest_users`, each as `user:hash`. A user may have several passwords.
pub(crate) fn digests(file: &Path) -> Result<Reloaded<BTreeSet<String>>, String> {
    const KEY: &str = "zookeeper.digest_users";
    let file = file.to_owned();
    let digest = |UserLine { name, password, .. }| digest_identity(format!("{name}:{password}").as_bytes()).id;
    Reloaded::open(KEY, move || {
        Ok(users::read(KEY, &file).map_err(|error| error.to_string())?.into_iter().map(digest).collect())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_as_an_editor_saves_it_has_the_users_of_the_clean_one() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff}user: \"pass\" \r\n\r\n  # former:secret\r\n").unwrap();
        assert_eq!(*passwords(file.path()).unwrap().get(), [("user".to_owned(), vec!["pass".to_owned()])].into());
        assert_eq!(*digests(file.path()).unwrap().get(), ["user:smGaoVKd/cQkjm7b88GyorAUz20=".to_owned()].into());
    }
}
