//! The files of `zookeeper.sasl_users` and `zookeeper.digest_users`: a line `user:password` for each user, and comments that begin
//! with `#`. No error shows a password.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::identity::digest_identity;

/// A file of users cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UsersError {
    #[error("cannot read {key} = {}: {reason}", file.display())]
    Unreadable { key: &'static str, file: PathBuf, reason: String },
    #[error("{}:{line}: invalid line in {key}: {advice}", file.display())]
    Invalid { key: &'static str, file: PathBuf, line: usize, advice: &'static str },
}

/// The passwords in the file of `zookeeper.sasl_users`, by user.
pub(crate) fn passwords(file: &Path) -> Result<BTreeMap<String, String>, UsersError> {
    read("zookeeper.sasl_users", file, |user, password| Ok((user.to_owned(), password.to_owned())))
}

/// The users in the file of `zookeeper.digest_users`, each as `user:hash`. A user may have several passwords.
pub(crate) fn digests(file: &Path) -> Result<BTreeSet<String>, UsersError> {
    read("zookeeper.digest_users", file, |user, password| {
        if [user, password].iter().any(|part| part.is_empty() || part.trim() != *part) {
            return Err("user and password must not be empty, or begin or end with a blank");
        }
        Ok(digest_identity(format!("{user}:{password}").as_bytes()).id)
    })
}

fn read<Entry, All: FromIterator<Entry>>(
    key: &'static str,
    file: &Path,
    entry: impl Fn(&str, &str) -> Result<Entry, &'static str>,
) -> Result<All, UsersError> {
    let text =
        settings::text::read(file).map_err(|reason| UsersError::Unreadable { key, file: file.to_owned(), reason })?;
    let lines = (1..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty() && !text.trim().starts_with('#'));
    let entries = lines.map(|(line, text)| {
        let parts = text.split_once(':').ok_or("use `user:password`");
        let read = parts.and_then(|(user, password)| entry(user, password));
        read.map_err(|advice| UsersError::Invalid { key, file: file.to_owned(), line, advice })
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file_with(text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }

    #[test]
    fn a_file_as_an_editor_saves_it_has_the_users_of_the_clean_one() {
        let file = file_with("\u{feff}user:pass\r\n\r\n  # former:secret\r\n");
        assert_eq!(passwords(file.path()).unwrap(), [("user".to_owned(), "pass".to_owned())].into());
        assert_eq!(digests(file.path()).unwrap(), ["user:smGaoVKd/cQkjm7b88GyorAUz20=".to_owned()].into());
    }

    #[test]
    fn a_line_that_no_client_would_match_is_named_without_its_password() {
        for line in ["ada: secret", "ada:secret ", "ada :secret", "ada:", ":secret", "secret"] {
            let error = digests(file_with(&format!("bob:his\n{line}\n")).path()).unwrap_err().to_string();
            assert!(
                error.contains(":2: invalid line in zookeeper.digest_users") && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
