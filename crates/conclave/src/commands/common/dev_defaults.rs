//! The folder and the environment variables of `conclave dev`, by which the other commands find its cluster.

use std::path::PathBuf;

/// The folder without `--data` and its variable.
pub(crate) const FOLDER: &str = "conclave-data";

/// The file in the folder with the operator's line `user:password`. Commands that find the folder use it.
/// `dev` deletes this file, so it has a name that no file of a user has.
pub(crate) const CREDENTIALS: &str = "conclave-dev.credentials";

/// The folder without `--data`.
pub(crate) fn folder() -> PathBuf {
    dev_variable("data").unwrap_or_else(|| FOLDER.to_owned()).into()
}

/// The variable that stands for an option of `dev`. An empty one is not set.
pub(crate) fn dev_variable(option: &str) -> Option<String> {
    std::env::var(name_of(option)).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// The name of that variable.
pub(crate) fn name_of(option: &str) -> String {
    format!("CONCLAVE_DEV_{}", option.to_uppercase())
}
