//! The account with which a command or a joining member logs in at an admin address.

use std::path::{Path, PathBuf};

use admin::client::Credentials;
use anyhow::{Context as _, bail};

/// The account of `CONCLAVE_CREDENTIALS`, for a member that has no certificate.
pub(crate) fn of_environment() -> anyhow::Result<Option<Credentials>> {
    const NAME: &str = "CONCLAVE_CREDENTIALS";
    variable(NAME).map(|file| read(NAME, &file, variable("CONCLAVE_ADMIN_CA"))).transpose()
}

/// The account in a file. `source` is the option or the variable that names the file.
pub(crate) fn read(source: &'static str, file: &Path, authority: Option<PathBuf>) -> anyhow::Result<Credentials> {
    let lines = settings::users::read(source, file)?;
    let [line] = &lines[..] else {
        bail!("{source} {} has {} users: it needs one line `user:password`", file.display(), lines.len());
    };
    let tls = authority.map(|file| tls::Connector::new(&file, None)).transpose().context("--admin-ca")?;
    Ok(Credentials::account(&line.name, &line.password, tls))
}

/// The value of an environment variable. An empty one is not set.
pub(crate) fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from)
}
