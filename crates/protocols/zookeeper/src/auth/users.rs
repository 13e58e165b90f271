//! The files of `zookeeper.sasl_users` and `zookeeper.digest_users`. No error shows a password.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use settings::users::{self, UserLine, UsersError};

use crate::auth::digest_identity;

/// The passwords in the file of `zookeeper.sasl_users`, by user.
pub(crate) fn passwords(file: &Path) -> Result<BTreeMap<String, String>, UsersError> {
    users::passwords("zookeeper.sasl_users", file)
}

/// The users in the file of `zookeeper.digest_users`, each as `user:hash`. A user may have several passwords.
pub(crate) fn digests(file: &Path) -> Result<BTreeSet<String>, UsersError> {
    let lines = users::read("zookeeper.digest_users", file)?;
    let digest = |UserLine { name, password, .. }| digest_identity(format!("{name}:{password}").as_bytes()).id;
    Ok(lines.into_iter().map(digest).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_as_an_editor_saves_it_has_the_users_of_the_clean_one() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff}user: \"pass\" \r\n\r\n  # former:secret\r\n").unwrap();
        assert_eq!(passwords(file.path()).unwrap(), [("user".to_owned(), "pass".to_owned())].into());
        assert_eq!(digests(file.path()).unwrap(), ["user:smGaoVKd/cQkjm7b88GyorAUz20=".to_owned()].into());
    }
}
