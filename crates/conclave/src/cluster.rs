//! Discovery of the members for commands: the options `--admin`, `--config` and `--data`, and the admin addresses that they lead to.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use admin::Report;
use admin::client::{Credentials, get_json};
use admin::source::{Source, of_report};
use anyhow::{Context as _, bail};
use settings::translation::{Address, LOOPBACK_HOST};

use crate::config::{self, ADMIN, Configuration};

/// The default folder of `conclave dev`.
const DEV_FOLDER: &str = "conclave-data";

// The options of every command that asks members. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct Cluster {
    /// Admin address of a member (repeatable). The other members are found through it
    #[arg(long, value_name = "HOST:PORT", global = true)]
    admin: Vec<String>,
    /// Configuration file of a member. Its certificate proves the role operator, unless there are --credentials [default: the
    /// environment variable CONCLAVE_CONFIG, without --admin and --data]
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) config: Option<PathBuf>,
    /// File with the line `user:password` of an operator or reader [default: the environment variable CONCLAVE_CREDENTIALS]
    #[arg(long, value_name = "FILE", global = true)]
    credentials: Option<PathBuf>,
    /// CA file (PEM) of the members' certificates, so that the password is sent by TLS [default: CONCLAVE_ADMIN_CA, or that of --config]
    #[arg(long, value_name = "FILE", global = true)]
    admin_ca: Option<PathBuf>,
    /// Folder of `conclave dev` [default: conclave-data, without --admin and --config]
    #[arg(long, value_name = "DIR", global = true)]
    data: Option<PathBuf>,
}

impl Cluster {
    /// The file of `--config`, or that of `CONCLAVE_CONFIG` if no option names a cluster. An image sets the variable also for
    /// `conclave dev`, without the file.
    pub(crate) fn config(&self) -> Option<&Path> {
        let is_named = !self.admin.is_empty() || self.data.is_some();
        let inherited = crate::config_variable::file().filter(|file| !is_named && (file.exists() || !has_dev_folder()));
        self.config.as_deref().or(inherited)
    }

    /// All members that the arguments lead to.
    pub(crate) async fn find(&self) -> anyhow::Result<Vec<Source>> {
        find(&self.admin, self.config(), self.data.as_deref()).await
    }

    /// The same with the member on this machine first, which may take orders only from here. `--admin` counts too: an address that
    /// is asked in place of the listed one is local.
    pub(crate) async fn find_own_first(&self) -> anyhow::Result<Vec<Source>> {
        let mut sources = self.find().await?;
        sources.sort_by_key(|source| source.data.is_none() && source.listed.is_none());
        Ok(sources)
    }

    /// The account of `--credentials`, or else the certificate of the member of `--config`.
    pub(crate) fn credentials(&self) -> anyhow::Result<Option<Credentials>> {
        let configuration = self.config().map(config::load).transpose()?.map(|loaded| loaded.configuration);
        let Some(file) = self.account_file() else {
            let encryption = configuration.map(|own| own.encryption()).transpose().context("peers.tls_*")?;
            return Ok(encryption.flatten().map(Credentials::Member));
        };
        let of_members = configuration.and_then(|own| Some(own.base.join(own.peers_tls.client_authorities?)));
        let authority = self.admin_ca.clone().or_else(|| variable("CONCLAVE_ADMIN_CA")).or(of_members);
        account("--credentials", &file, authority).map(Some)
    }

    /// The same for a command that also works for a user who cannot read the member's key.
    pub(crate) fn optional_credentials(&self) -> anyhow::Result<Option<Credentials>> {
        self.credentials().or_else(|error| if self.account_file().is_some() { Err(error) } else { Ok(None) })
    }

    fn account_file(&self) -> Option<PathBuf> {
        self.credentials.clone().or_else(|| variable("CONCLAVE_CREDENTIALS"))
    }
}

fn has_dev_folder() -> bool {
    Path::new(DEV_FOLDER).join("m1.toml").exists()
}

/// The account of `CONCLAVE_CREDENTIALS`, for a member that has no certificate.
pub(crate) fn account_of_environment() -> anyhow::Result<Option<Credentials>> {
    const NAME: &str = "CONCLAVE_CREDENTIALS";
    variable(NAME).map(|file| account(NAME, &file, variable("CONCLAVE_ADMIN_CA"))).transpose()
}

/// The account in a file. `source` is the option or the variable that names the file.
fn account(source: &'static str, file: &Path, authority: Option<PathBuf>) -> anyhow::Result<Credentials> {
    let lines = settings::users::read(source, file)?;
    let [line] = &lines[..] else {
        bail!("{source} {} has {} users: it needs one line `user:password`", file.display(), lines.len());
    };
    let tls = authority.map(|file| tls::Connector::new(&file, None)).transpose().context("--admin-ca")?;
    Ok(Credentials::account(&line.name, &line.password, tls))
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// All members that the arguments lead to.
async fn find(admin: &[String], config: Option<&Path>, data: Option<&Path>) -> anyhow::Result<Vec<Source>> {
    for address in admin {
        if address.contains(',') {
            bail!("--admin {address} has several addresses: repeat --admin for each");
        }
        settings::check_address(address).map_err(|problem| anyhow::anyhow!("--admin {address} {problem}"))?;
    }
    let mut sources = Vec::new();
    // Addresses in the list of members, each with another one of the same member.
    let mut further: Vec<(String, String)> = Vec::new();
    if let Some(path) = config {
        let configuration = config::load(path)?.configuration;
        let listed = of_configuration(&configuration);
        sources.extend(crate::take_over::without_replaced(&configuration.data_folder(), listed).await);
        further.extend(listened(&configuration).map(|own| (configuration.own().addresses[ADMIN].clone(), own)));
    }
    let named = data.is_some() || config.is_some() || !admin.is_empty();
    let folder = data.or_else(|| (!named).then_some(Path::new(DEV_FOLDER)));
    if let Some(folder) = folder {
        if !named && !has_dev_folder() {
            bail!(
                "missing cluster: set --admin HOST:PORT, --config FILE, or --data DIR for `conclave dev` (there is no \
                 {DEV_FOLDER}/ here)"
            );
        }
        sources.extend(of_dev_folder(folder)?);
    }
    for address in admin {
        let others = match get_json::<Report>(address, "/status").await {
            Ok(report) => of_report(&report),
            Err(_) => Vec::new(),
        };
        let named = others.iter().find(|source| source.is_named);
        further.extend(named.map(|named| (named.admin.clone(), address.clone())));
        if named.is_none() {
            sources.push(Source { name: address.clone(), admin: address.clone(), is_named: true, ..Source::default() });
        }
        sources.extend(others);
    }
    let mut sources = merged(sources);
    for (listed, address) in further.into_iter().filter(|(listed, address)| listed != address) {
        let Some(source) = sources.iter_mut().find(|source| source.admin == listed) else { continue };
        let elsewhere = Source { admin: address, listed: Some(listed), ..source.clone() };
        // The listed address comes first: a load balancer behind the other one may choose another member each time.
        if source.status().await.is_err() && elsewhere.status().await.is_ok() {
            *source = elsewhere;
        }
    }
    Ok(sources)
}

/// Where a program on its machine reaches the member, if `listen.admin` is set.
fn listened(configuration: &Configuration) -> Option<String> {
    let address = Address::read(configuration.listen.get(ADMIN)?)?;
    Some(if address.is_any() { Address::on(LOOPBACK_HOST, address.port) } else { address }.to_string())
}

/// One source for each address, with all that is known of it.
fn merged(sources: Vec<Source>) -> Vec<Source> {
    let mut by_address: BTreeMap<String, Source> = BTreeMap::new();
    for source in sources {
        let known = by_address.entry(source.admin.clone()).or_insert_with(|| source.clone());
        known.is_named |= source.is_named;
        known.data = known.data.take().or(source.data);
        known.ensemble = known.ensemble.take().or(source.ensemble);
        if known.name == known.admin {
            known.name = source.name;
        }
    }
    let mut merged: Vec<Source> = by_address.into_values().collect();
    merged.sort_by(|one, other| one.name.cmp(&other.name));
    merged
}

/// The members that a configuration lists.
pub(crate) fn of_configuration(configuration: &Configuration) -> Vec<Source> {
    let source = |member: &config::Member| Source {
        name: member.name.clone(),
        admin: member.addresses[ADMIN].clone(),
        ensemble: Some(configuration.ensemble.clone()),
        data: (member.name == configuration.member).then(|| configuration.data_folder()),
        ..Source::default()
    };
    configuration.members.iter().map(source).collect()
}

fn of_dev_folder(folder: &Path) -> anyhow::Result<Vec<Source>> {
    let shown = folder.display();
    let mut sources = Vec::new();
    for entry in std::fs::read_dir(folder).with_context(|| format!("cannot read folder {shown}"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            sources.extend(of_configuration(&config::load(&path)?.configuration));
        }
    }
    if sources.is_empty() {
        bail!("{shown} is not a folder of `conclave dev`: it has no configuration files");
    }
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_with_one_address_are_merged() {
        let source = |name: &str, admin: &str, data: Option<&str>| Source {
            name: name.to_owned(),
            admin: admin.to_owned(),
            data: data.map(PathBuf::from),
            ..Source::default()
        };
        let found = merged(vec![
            source("h:2", "h:2", None),
            source("m1", "h:1", Some("d1")),
            source("m2", "h:2", None),
            source("m1", "h:1", None),
            source("m2", "h:2", Some("d2")),
        ]);
        assert_eq!(found, [source("m1", "h:1", Some("d1")), source("m2", "h:2", Some("d2"))]);
    }
}
